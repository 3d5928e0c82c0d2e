//! The verdicts of a simulated node. The `trust` crate recomputes them after each change.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{evidence::Evidence, id::ActionId, key::AttesterKey, name::Name, output::Outputs};
use serde_json::json;
use trust::{
    key_status::KeyStatuses,
    ledger::{self, ActionClaim, ExclusionReason, Voters},
    policy,
    rebuild::RebuildCandidate,
    roster::{Attester, Roster},
    verdict::{Outcome, Verdict, decide, judge},
};

use crate::{
    builds::Execution,
    disk::Disk,
    notary::{VerifiedEvidence, VerifiedStatement},
    scenario::{Attribute, Dissent, Policy, ProofRule},
    variant::Variant,
};

/// The time at which all verdicts are computed, in seconds since the Unix epoch. It is constant,
/// because nothing expires in a simulation.
pub(crate) const VERDICT_TIME: u64 = 1_800_000_000;

/// An attester in the roster.
#[derive(Debug, Clone)]
pub(crate) struct RosterEntry {
    pub(crate) name: Name,
    pub(crate) key: AttesterKey,
    pub(crate) operator: Name,
}

/// The roster and the policy, which are the same for all nodes in a world.
#[derive(Debug)]
pub(crate) struct Rules {
    policy: policy::Policy,
    roster: Roster,
    voters: Arc<Voters>,
    package: Name,
    pub(crate) settings: Policy,
    pub(crate) attesters: BTreeMap<AttesterKey, RosterEntry>,
    variant: Option<Variant>,
}

/// The state from which one node computes its verdicts.
#[derive(Debug, Clone)]
pub(crate) struct Judge {
    rules: Arc<Rules>,
    key_statuses: KeyStatuses,
    voters: Arc<Voters>,
    records: BTreeMap<ActionId, Vec<Arc<VerifiedStatement>>>,
    executions: BTreeMap<ActionId, Arc<ledger::Execution>>,
    /// The outputs that the node currently accepts.
    pub(crate) accepted: BTreeMap<ActionId, Outputs>,
}

impl Rules {
    pub(crate) fn new(
        settings: &Policy,
        attesters: Vec<RosterEntry>,
        variant: Option<Variant>,
    ) -> Arc<Self> {
        let mut roster = Roster::default();
        for entry in &attesters {
            let attester =
                Attester { operator: Some(entry.operator.clone()), ..Attester::new(entry.key) };
            roster.add(entry.name.clone(), attester).expect("names and keys are unique");
        }
        let threshold = match variant {
            Some(Variant::ThresholdOffByOne) => settings.at_least.saturating_sub(1).max(1),
            _ => settings.at_least,
        };
        let distinct: Vec<_> =
            settings.distinct.iter().map(|attribute| attribute.as_str()).collect();
        let names: Vec<_> = attesters.iter().map(|entry| entry.name.as_str()).collect();
        let mut rule = json!({ "atLeast": threshold, "of": names });
        if !distinct.is_empty() {
            rule["distinct"] = json!(distinct);
        }
        let policy = json!({ "rule": rule, "dissent": settings.dissent.as_str(), "executionProof": settings.execution_proof.as_str() });
        let policy = policy::Policy::compile(&policy, &roster, VERDICT_TIME)
            .expect("the policy of a scenario is valid");
        let voters = Arc::new(Voters::new(&roster, None, &KeyStatuses::default(), VERDICT_TIME));
        let named = attesters.into_iter().map(|entry| (entry.key, entry)).collect();
        let package = Name::new("package").expect("`package` is a valid name");
        Arc::new(Self {
            policy,
            roster,
            voters,
            package,
            settings: settings.clone(),
            attesters: named,
            variant,
        })
    }
}

impl Judge {
    pub(crate) fn new(rules: &Arc<Rules>) -> Self {
        Self {
            rules: rules.clone(),
            key_statuses: KeyStatuses::default(),
            voters: rules.voters.clone(),
            records: BTreeMap::new(),
            executions: BTreeMap::new(),
            accepted: BTreeMap::new(),
        }
    }

    pub(crate) fn rules(&self) -> &Rules {
        &self.rules
    }

    /// Returns the result of this node's own execution of an action.
    pub(crate) fn execution(&self, action: &ActionId) -> Option<&ledger::Execution> {
        self.executions.get(action).map(|own| &**own)
    }

    /// Records the result of this node's own execution of an action.
    pub(crate) fn record_execution(
        &mut self,
        execution: &Execution,
        platform: protocol::statement::Platform,
    ) {
        let (outputs, transcript) = (execution.outputs.clone(), Some(execution.transcript()));
        let own = Arc::new(ledger::Execution { outputs, platform, transcript });
        self.executions.insert(execution.action, own);
    }

    /// Resets the state for a restart. Keeps only the results of the node's own executions.
    pub(crate) fn reset(&mut self) {
        *self = Self { executions: std::mem::take(&mut self.executions), ..Self::new(&self.rules) };
    }

    /// Applies new evidence. Returns the actions whose verdicts may have changed. If the evidence
    /// shows that a known key has a successor, the statements that the successor has already signed
    /// are read from `disk`.
    pub(crate) fn apply_evidence(
        &mut self,
        evidence: &[VerifiedEvidence],
        disk: &Disk,
    ) -> BTreeSet<ActionId> {
        let mut about = BTreeSet::new();
        let mut changed = false;
        for good in evidence {
            match good {
                VerifiedEvidence::Statement(verified) => match &verified.claim {
                    Some(record) => about.extend(self.record_claim(record, verified)),
                    None => {
                        self.key_statuses.apply(&Evidence::Statement(verified.signed.clone()));
                        changed = true;
                    }
                },
                VerifiedEvidence::Proof(proof) if self.ignores(proof) => {}
                VerifiedEvidence::Proof(proof) => {
                    self.key_statuses.apply(proof);
                    changed = true;
                }
            }
        }
        if changed {
            let before = self.followed();
            self.voters =
                Arc::new(Voters::new(&self.rules.roster, None, &self.key_statuses, VERDICT_TIME));
            for verified in self.followed().difference(&before).flat_map(|key| disk.entries(key)) {
                about.extend(
                    verified.claim.as_ref().and_then(|record| self.record_claim(record, verified)),
                );
            }
            about.extend(self.records.keys());
        }
        about
    }

    /// Returns the keys whose feeds the node must follow.
    pub(crate) fn followed(&self) -> BTreeSet<AttesterKey> {
        self.voters.keys().map(|(key, _)| *key).collect()
    }

    /// Records a statement if its attester is in the roster. Returns the action that the statement
    /// is about.
    fn record_claim(
        &mut self,
        claim: &ActionClaim,
        verified: &Arc<VerifiedStatement>,
    ) -> Option<ActionId> {
        self.voters.name_of(&claim.attester)?;
        // Statements from keys that the node does not follow are not in its store.
        let is_followed = self.rules.variant != Some(Variant::FollowsNobodyNew)
            || self.rules.attesters.contains_key(&claim.attester);
        if !is_followed {
            return None;
        }
        self.records.entry(claim.action).or_default().push(verified.clone());
        Some(claim.action)
    }

    fn ignores(&self, proof: &Evidence) -> bool {
        match proof {
            Evidence::Equivocation(_) => self.rules.variant == Some(Variant::EquivocatorCounts),
            Evidence::Revocation(_) => self.rules.variant == Some(Variant::RevokedCounts),
            Evidence::Statement(_) | Evidence::Head(_) => false,
        }
    }

    /// Returns the voters whose votes count for an action.
    pub(crate) fn voters(&self, action: &ActionId) -> BTreeSet<AttesterKey> {
        let sides = self.verdict(action).reasoning.sides;
        let votes = sides.into_iter().flat_map(|side| side.votes);
        votes.filter(|vote| vote.counts).filter_map(|vote| vote.key).collect()
    }

    /// Returns the outcome for an action.
    pub(crate) fn decide(&self, action: &ActionId) -> Outcome {
        decide(&self.claims(action), &self.rules.policy.for_package(&self.rules.package))
    }

    /// Returns the outcome for an action, together with the reasons for it.
    pub(crate) fn verdict(&self, action: &ActionId) -> Verdict {
        judge(&self.claims(action), &self.rules.policy.for_package(&self.rules.package))
    }

    /// Returns the information that determines how urgently a rebuilder should execute an action.
    /// `own` is the rebuilder's key, and `requesters` are the attesters that have requested
    /// the action. Returns `None` if the rebuilder has already signed a statement about the action.
    pub(crate) fn rebuild_candidate(
        &self,
        own: &AttesterKey,
        action: &ActionId,
        requesters: Option<&BTreeSet<AttesterKey>>,
    ) -> Option<RebuildCandidate> {
        let records = self.records.get(action).into_iter().flatten();
        let attesters = records.map(|verified| verified.signed.statement().attester).collect();
        RebuildCandidate::from_claims(
            own,
            action,
            &self.claims(action),
            &attesters,
            requesters,
            self.rules.attesters.keys().copied(),
        )
    }

    /// Returns the attesters that have copied another attester's result for an action, as far as
    /// this node can tell.
    pub(crate) fn copycats(&self, action: &ActionId) -> Vec<AttesterKey> {
        let excluded = self.claims(action).excluded;
        let copied =
            excluded.into_iter().filter(|claim| claim.reason == ExclusionReason::WrongProof);
        copied.filter_map(|claim| claim.key).collect()
    }

    /// Panics if a ledger invariant is violated.
    pub(crate) fn check_ledger(&self, action: &ActionId) {
        self.voters.check();
        self.claims(action).check();
    }

    fn claims(&self, action: &ActionId) -> ledger::Claims {
        let records = self
            .records
            .get(action)
            .into_iter()
            .flatten()
            .filter_map(|verified| verified.claim.as_ref());
        self.voters.claims(action, None, records, self.execution(action))
    }
}

impl Attribute {
    fn as_str(self) -> &'static str {
        match self {
            Self::Operator => "operator",
            Self::Arch => "arch",
        }
    }
}

impl Dissent {
    fn as_str(self) -> &'static str {
        match self {
            Self::Hold => "hold",
            Self::Alarm => "alarm",
        }
    }
}

impl ProofRule {
    fn as_str(self) -> &'static str {
        match self {
            Self::Any => "any",
            Self::Present => "present",
            Self::Verified => "verified",
        }
    }
}
