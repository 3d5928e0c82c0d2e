//! Helpers that create rosters, claims, feeds and test cases from short strings.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
};

use proptest::test_runner::Config as ProptestConfig;
use protocol::{
    evidence::{Equivocation, Evidence, Revocation},
    execution_proof::ExecutionProof,
    feed::Head,
    id::{ActionId, NarHash},
    key::{AttesterKey, Context, Signature, SigningKey},
    name::Name,
    output::{Output, Outputs},
    statement::{Attestation, Body, Failure, FailureKind, Platform, Signed, Statement, succession},
};
use serde_json::Value;
use trust::{
    key_status::KeyStatuses,
    ledger::{ActionClaim, CheckedProofs, Claims, Execution, Voters},
    policy::Policy,
    roster::{Attester, Roster},
    verdict::{Outcome, Verdict, judge},
};

/// The time at which all cases are judged.
pub(crate) const NOW: u64 = 1_800_000_000;

/// Returns a configuration that tests each property with `cases` cases, unless `PROPTEST_CASES`
/// sets a different number.
pub(crate) fn cases(cases: u32) -> ProptestConfig {
    match std::env::var_os("PROPTEST_CASES") {
        Some(_) => ProptestConfig::default(),
        None => ProptestConfig { cases, ..ProptestConfig::default() },
    }
}

pub(crate) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

/// Returns an attester's signing key. The attester need not be in a roster.
pub(crate) fn signing_key(attester: &str) -> SigningKey {
    let mut seed = [0; 32];
    seed[..attester.len()].copy_from_slice(attester.as_bytes());
    SigningKey::from_bytes(&seed)
}

/// Returns an attester's public key. The key is cached because the oracle needs it a
/// million times.
pub(crate) fn key(attester: &str) -> AttesterKey {
    static KEYS: Mutex<BTreeMap<String, AttesterKey>> = Mutex::new(BTreeMap::new());
    let mut keys = KEYS.lock().unwrap();
    *keys
        .entry(attester.to_owned())
        .or_insert_with(|| AttesterKey::from_signing_key(&signing_key(attester)))
}

pub(crate) fn action(n: u8) -> ActionId {
    ActionId::from_bytes([n; 32])
}

/// Returns the outputs that a digit stands for.
pub(crate) fn outputs(digit: char) -> Outputs {
    Outputs::from([(Name::out(), Output { nar: NarHash::from_bytes([digit as u8; 32]), size: 96 })])
}

pub(crate) fn digit(outputs: &Outputs) -> char {
    outputs[&Name::out()].nar.as_bytes()[0] as char
}

/// Parses `arch/os/engine`. Omitted parts take default values.
pub(crate) fn platform(text: &str) -> Platform {
    let mut parts = text.split('/').filter(|part| !part.is_empty());
    let mut next = |default| name(parts.next().unwrap_or(default));
    Platform { arch: next("x86_64"), os: next("linux"), engine: next("wasmtime-48.0.8") }
}

/// Parses a roster such as `alice friends colleagues op=acme until=5, bob friends`.
pub(crate) fn roster(text: &str) -> Roster {
    let mut roster = Roster::default();
    for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        let mut words = entry.split_whitespace();
        let attester_name = words.next().unwrap();
        let mut attester = Attester::new(key(attester_name));
        for word in words {
            match word.split_once('=') {
                Some(("op", operator)) => attester.operator = Some(name(operator)),
                Some(("until", until)) => attester.until = Some(until.parse().unwrap()),
                Some(other) => panic!("{other:?}"),
                None => drop(attester.groups.insert(name(word))),
            }
        }
        roster.add(name(attester_name), attester).unwrap();
    }
    roster
}

/// Parses claims about action 1. `alice:1@aarch64/linux/v8` means that alice got the outputs `1` on
/// that platform. A `+` after the digit adds an execution proof.
pub(crate) fn claims(text: &str) -> Vec<ActionClaim> {
    let claim = |word: &str| {
        let (word, at) = word.split_once('@').unwrap_or((word, ""));
        let (attester, result) = word.split_once(':').unwrap();
        let execution_proof = result.ends_with('+').then(|| ExecutionProof::from_bytes([7; 32]));
        let outputs = outputs(result.chars().next().unwrap());
        let result = trust::ledger::ClaimedResult::Built {
            outputs,
            execution_proof,
            platform: platform(at),
        };
        ActionClaim { action: action(1), attester: key(attester), seq: 0, result }
    };
    text.split_whitespace().map(claim).collect()
}

/// An attester's feed, with the key that signs its statements.
pub(crate) struct Feed {
    key: SigningKey,
    head: Head,
}

impl Feed {
    pub(crate) fn new(attester: &str) -> Self {
        Self { key: signing_key(attester), head: Head::empty(key(attester)) }
    }

    pub(crate) fn append(&mut self, body: Body) -> Signed {
        let statement = Statement {
            attester: self.head.attester(),
            seq: self.head.len(),
            prev: self.head.last(),
            time: 0,
            body,
        };
        let signed = statement.sign(&self.key).unwrap();
        self.head = self.head.follow(&signed).unwrap();
        signed
    }

    /// Signs the claim that action `n` produced the outputs `digit`.
    pub(crate) fn built(&mut self, n: u8, digit: char) -> Signed {
        let (outputs, platform) = (outputs(digit), platform(""));
        self.append(Body::Built(Attestation {
            action: action(n),
            outputs,
            execution_proof: None,
            platform,
        }))
    }

    pub(crate) fn failed(&mut self, n: u8) -> Signed {
        let (step, ending, platform) = (1, FailureKind::Trap, platform(""));
        self.append(Body::Failed(Failure { action: action(n), step, kind: ending, platform }))
    }

    pub(crate) fn retract(&mut self, first: u64, last: u64) -> Signed {
        self.append(Body::Retract { first, last })
    }

    pub(crate) fn succeed(&mut self, successor: &str) -> Signed {
        let both = succession(&self.head.attester(), &key(successor));
        let consent = Signature::sign(&signing_key(successor), Context::Succession, &both);
        self.append(Body::Succeed { successor: key(successor), consent })
    }

    pub(crate) fn revoke(&self, since: u64) -> Evidence {
        Evidence::Revocation(Revocation::sign(&self.key, since))
    }
}

pub(crate) fn equivocation(one: &Signed, other: &Signed) -> Evidence {
    Evidence::Equivocation(Equivocation::new(one.clone(), other.clone()).unwrap())
}

pub(crate) fn statement(signed: &Signed) -> Evidence {
    Evidence::Statement(signed.clone())
}

/// A test case for [`judge`].
#[derive(Default)]
pub(crate) struct Case {
    pub(crate) roster: Roster,
    pub(crate) policy: Value,
    pub(crate) claims: Vec<ActionClaim>,
    pub(crate) evidence: Vec<Evidence>,
    pub(crate) own: Option<Execution>,
    pub(crate) checked: CheckedProofs,
}

impl Case {
    pub(crate) fn new(attesters: &str, policy: Value, claimed: &str) -> Self {
        Self { roster: roster(attesters), policy, claims: claims(claimed), ..Self::default() }
    }

    /// Creates a case from signed statements. All of them are evidence, and those about an action
    /// are also claims.
    pub(crate) fn signed<'s>(
        attesters: &str,
        policy: Value,
        statements: impl IntoIterator<Item = &'s Signed>,
    ) -> Self {
        let mut case = Self::new(attesters, policy, "");
        for signed in statements {
            case.claims.extend(ActionClaim::from_statement(signed));
            case.evidence.push(statement(signed));
        }
        case
    }

    pub(crate) fn with(mut self, evidence: Evidence) -> Self {
        self.evidence.push(evidence);
        self
    }

    /// Adds this machine's own execution.
    pub(crate) fn with_own_execution(mut self, digit: char) -> Self {
        self.own =
            Some(Execution { outputs: outputs(digit), platform: platform(""), transcript: None });
        self
    }

    /// Adds the results of execution proof checks for other actions.
    pub(crate) fn with_checked_proofs(mut self, checked: CheckedProofs) -> Self {
        self.checked = checked;
        self
    }

    pub(crate) fn voters(&self) -> Voters {
        let standings: KeyStatuses = self.evidence.iter().collect();
        let voters = Voters::new(&self.roster, Some(key("self")), &standings, NOW);
        voters.check();
        voters.with_checked_proofs(self.checked.clone())
    }

    pub(crate) fn claims(&self) -> Claims {
        let names = BTreeSet::from([Name::out()]);
        let claims =
            self.voters().claims(&action(1), Some(&names), &self.claims, self.own.as_ref());
        claims.check();
        claims
    }

    pub(crate) fn judge(&self) -> Verdict {
        let policy = Policy::compile(&self.policy, &self.roster, NOW).unwrap();
        judge(&self.claims(), &policy.for_package(&name("lua")))
    }

    /// Returns `accepted 1`, `pending`, `disputed` or `untrusted`.
    pub(crate) fn outcome(&self) -> String {
        outcome_text(&self.judge())
    }

    /// Returns all votes, such as `alice:1 bob:2`.
    pub(crate) fn votes(&self) -> String {
        let claims = self.claims();
        let votes = claims.votes().map(|(who, claim)| format!("{who}:{}", digit(&claim.outputs)));
        votes.collect::<Vec<_>>().join(" ")
    }

    /// Returns the reasons why claims do not count, as JSON, for each voter.
    pub(crate) fn reasons(&self) -> BTreeMap<String, BTreeSet<String>> {
        let mut reasons: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for excluded in self.claims().excluded {
            let reason = serde_json::to_string(&excluded.reason).unwrap();
            reasons.entry(excluded.voter.to_string()).or_default().insert(reason);
        }
        reasons
    }
}

pub(crate) fn outcome_text(verdict: &Verdict) -> String {
    match &verdict.outcome {
        Outcome::Accepted { outputs } => format!("accepted {}", digit(outputs)),
        Outcome::Pending => "pending".into(),
        Outcome::Disputed => "disputed".into(),
        Outcome::Untrusted => "untrusted".into(),
    }
}

/// Checks the outcome of `claims` for a policy and a roster.
#[track_caller]
pub(crate) fn check(attesters: &str, policy: Value, claims: &str, expected: &str) {
    let case = Case::new(attesters, policy, claims);
    assert_eq!(case.outcome(), expected, "{}", case.judge());
}
