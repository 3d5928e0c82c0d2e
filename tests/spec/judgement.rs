//! Checks the test vectors for rosters, policies and verdicts. They are in
//! `tests/vectors/{roster,policy,verdict}/`, each with the expected result.
//!
//! `<name>.json` contains the case. `<name>.expect` contains `ok` with the notes about a policy, a
//! verdict with its reasons, or the error. With `ASSIZE_BLESS=1`, the test writes missing `.expect`
//! files. Review these files before you commit them.
//!
//! * For a roster, the case is a `trust.json` file.
//! * For a policy, the case contains the field `policy`, the roster that the policy refers to, and
//!   the current time.
//! * For a verdict, the case also contains the signed statements about one action with the output
//!   `out`. The secret key of attester `n` consists of 32 bytes with the value `n`. Attesters are
//!   numbered from 1.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use protocol::{
    evidence::{Equivocation, Evidence, Revocation},
    execution_proof::{ExecutionProof, TranscriptHash},
    feed::{Head, SignedHead},
    id::{ActionId, StatementId},
    key::{AttesterKey, Context, Signature, SigningKey},
    name::Name,
    output::{Output, Outputs},
    statement::{Attestation, Body, Failure, FailureKind, Platform, Signed, Statement, succession},
};
use serde_json::{Value, json};
use tests::{check_vectors, error_chain, from_hex};
use trust::{
    key_status::KeyStatuses,
    ledger::{ActionClaim, CheckedProofs, ClaimedResult, Execution, Voters},
    policy::Policy,
    roster::Roster,
    verdict::{Outcome, judge},
};

fn check_roster(text: &str) -> String {
    match Roster::parse(text) {
        Ok(roster) => {
            let again = Roster::parse(&roster.to_json()).unwrap();
            assert_eq!(again, roster);
            "ok".into()
        }
        Err(error) => error_chain(&error),
    }
}

/// Parses a case's roster and compiles its policy.
fn compile_policy(case: &Value) -> Result<(Roster, Policy), String> {
    let roster = Roster::parse(&case["roster"].to_string()).unwrap();
    let policy = Policy::compile(&case["policy"], &roster, case["now"].as_u64().unwrap());
    policy.map(|policy| (roster, policy)).map_err(|error| error_chain(&error))
}

fn check_policy(case: &Value) -> String {
    match compile_policy(case) {
        Ok((_, policy)) => {
            let lines = policy.notes().iter().map(|note| format!("\n{note}")).collect::<String>();
            format!("ok{lines}")
        }
        Err(error) => error,
    }
}

fn text_field<'v>(value: &'v Value, field: &str) -> &'v str {
    value[field].as_str().unwrap_or_else(|| panic!("`{field}` of {value}"))
}

fn find_key(text: &str) -> (AttesterKey, SigningKey) {
    static KEYS: LazyLock<BTreeMap<String, SigningKey>> = LazyLock::new(|| {
        let keys = (1..=u8::MAX).map(|n| SigningKey::from_bytes(&[n; 32]));
        keys.map(|key| (AttesterKey::from_signing_key(&key).to_string(), key)).collect()
    });
    let key = KEYS.get(text).unwrap_or_else(|| panic!("{text}"));
    (AttesterKey::from_signing_key(key), key.clone())
}

fn decode_hex(hex: &str) -> [u8; 32] {
    from_hex(hex).try_into().unwrap()
}

fn parse_outputs(value: &Value) -> Option<Outputs> {
    let parse_output = |value: &Value| {
        let name = value[0].as_str().unwrap();
        let nar = value[1].as_str().unwrap();
        let output = Output { nar: nar.parse().unwrap(), size: value[2].as_u64().unwrap() };
        (Name::new(name).unwrap(), output)
    };
    value.as_array().map(|list| list.iter().map(parse_output).collect())
}

fn parse_platform(value: &Value) -> Platform {
    let name = |n: usize, default: &str| Name::new(value[n].as_str().unwrap_or(default)).unwrap();
    Platform { engine: name(0, "wasmtime-48.0.8"), arch: name(1, "x86_64"), os: name(2, "linux") }
}

/// Signs a statement about `action`. The hash of the previous entry is a dummy, because verdicts do
/// not depend on it.
fn sign_statement(value: &Value, action: ActionId) -> Signed {
    let (attester, signing) = find_key(text_field(value, "by"));
    let seq = value["seq"].as_u64().unwrap();
    let body = if let Some(outputs) = parse_outputs(&value["built"]) {
        let proof =
            value["executionProof"].as_str().map(|hex| ExecutionProof::from_bytes(decode_hex(hex)));
        let platform = parse_platform(&value["platform"]);
        Body::Built(Attestation { action, outputs, execution_proof: proof, platform })
    } else if value["failed"] == "trap" {
        let platform = parse_platform(&value["platform"]);
        Body::Failed(Failure { action, step: 1, kind: FailureKind::Trap, platform })
    } else if let Some(range) = value["retract"].as_array() {
        Body::Retract { first: range[0].as_u64().unwrap(), last: range[1].as_u64().unwrap() }
    } else {
        let (successor, signing) = find_key(text_field(value, "succeed"));
        let consent =
            Signature::sign(&signing, Context::Succession, &succession(&attester, &successor));
        Body::Succeed { successor, consent }
    };
    let prev = StatementId::from_bytes(if seq == 0 { [0; 32] } else { [1; 32] });
    let time = value["time"].as_u64().unwrap_or(0);
    Statement { attester, seq, prev, time, body }.sign(&signing).unwrap()
}

fn list_field<'v>(value: &'v Value, field: &str) -> impl Iterator<Item = &'v Value> {
    value[field].as_array().into_iter().flatten()
}

/// Returns the head of a feed with `len` entries. `last` is `known` or `other` (SPEC §0.6).
fn head(statements: &[Signed], by: &Value, len: u64, last: &Value) -> Head {
    let (attester, _) = find_key(by.as_str().unwrap());
    let Some(seq) = len.checked_sub(1) else { return Head::empty(attester) };
    if last == "known" {
        return Head::after(entry(statements, &attester, seq).unwrap());
    }
    let other = json!({ "by": by, "seq": seq, "failed": "trap" });
    Head::after(&sign_statement(&other, ActionId::from_bytes([2; 32])))
}

fn entry<'s>(statements: &'s [Signed], by: &AttesterKey, seq: u64) -> Option<&'s Signed> {
    statements
        .iter()
        .find(|signed| signed.statement().attester == *by && signed.statement().seq == seq)
}

fn voters(case: &Value, roster: &Roster, statements: &[Signed]) -> Voters {
    let mut statuses: KeyStatuses = evidence(case, statements).iter().collect();
    statuses
        .check_anchors(|by, seq| Ok::<_, ()>(entry(statements, by, seq).map(Signed::id)))
        .unwrap();
    let now = case["now"].as_u64().unwrap();
    let voters = Voters::new(roster, Some(find_key(text_field(case, "self")).0), &statuses, now);
    let last = |key: &AttesterKey| {
        let heads = statements.iter().map(Head::after).filter(|head| head.attester() == *key);
        heads.max_by_key(Head::len).unwrap_or(Head::empty(*key))
    };
    let heads: Vec<_> = voters.keys().map(|(key, _)| last(key)).collect();
    voters.with_heads(heads, now)
}

fn evidence(case: &Value, statements: &[Signed]) -> Vec<Evidence> {
    let mut evidence: Vec<_> = statements.iter().cloned().map(Evidence::Statement).collect();
    for revocation in list_field(case, "revocations") {
        let (_, signing) = find_key(revocation[0].as_str().unwrap());
        let since = revocation[1].as_u64().unwrap();
        let anchor =
            revocation.get(2).map(|last| head(statements, &revocation[0], since, last).last());
        evidence.push(Evidence::Revocation(Revocation::try_sign(&signing, since, anchor).unwrap()));
    }
    for signed in list_field(case, "heads") {
        let (_, signing) = find_key(signed[0].as_str().unwrap());
        let head = head(statements, &signed[0], signed[1].as_u64().unwrap(), &signed[3]);
        evidence.push(Evidence::Head(
            SignedHead::sign(&signing, &head, signed[2].as_u64().unwrap()).unwrap(),
        ));
    }
    for by in list_field(case, "equivocations") {
        let fork = |nar: u8| {
            let nar = protocol::id::NarHash::from_bytes([nar; 32]).to_string();
            let statement = json!({ "by": by, "seq": 99, "built": [["out", nar, 1]] });
            sign_statement(&statement, ActionId::from_bytes([1; 32]))
        };
        evidence.push(Evidence::Equivocation(Equivocation::new(fork(1), fork(2)).unwrap()));
    }
    evidence
}

/// Returns the results of earlier execution proof checks. Each check covers a different
/// action, which this machine has also executed.
fn earlier_checks(case: &Value, voters: &Voters) -> CheckedProofs {
    let mut checked = CheckedProofs::default();
    let transcript = TranscriptHash::from_bytes([9; 32]);
    for (n, check) in list_field(case, "checked").enumerate() {
        let action = ActionId::from_bytes([n as u8; 32]);
        let attester = find_key(text_field(check, "by")).0;
        let outputs = parse_outputs(&check["built"]).unwrap();
        let proof_key =
            if check["right"] == true { attester } else { find_key(text_field(case, "self")).0 };
        let execution_proof = Some(transcript.execution_proof(&proof_key, &action));
        let result = ClaimedResult::Built {
            outputs: outputs.clone(),
            execution_proof,
            platform: parse_platform(&Value::Null),
        };
        let own = Execution {
            outputs,
            platform: parse_platform(&Value::Null),
            transcript: Some(transcript),
        };
        let record = ActionClaim { action, attester, seq: check["seq"].as_u64().unwrap(), result };
        checked.add(&voters.claims(&action, None, [&record], Some(&own)));
    }
    checked
}

fn check_verdict(case: &Value) -> String {
    let (roster, policy) = compile_policy(case).unwrap();
    let action = text_field(case, "action").parse().unwrap();
    let statements: Vec<_> =
        list_field(case, "statements").map(|value| sign_statement(value, action)).collect();
    let mut voters = voters(case, &roster, &statements);
    voters.check();
    if policy.needs_checked_proofs() {
        let known = earlier_checks(case, &voters);
        voters = voters.with_checked_proofs(known);
    }
    let signers = list_field(case, "signers").map(|key| find_key(key.as_str().unwrap()).0);
    let mut voters = voters.with_own_signers(signers.collect());
    let policy = match case.get("agreed") {
        None => policy,
        Some(agreed) => {
            let case_then = json!({ "roster": agreed["roster"], "policy": agreed["policy"], "now": case["now"] });
            let (members, rule) = compile_policy(&case_then).unwrap();
            let earlier = self::voters(case, &members, &statements);
            let policy = policy.with_agreed(rule, &earlier, &voters);
            voters = voters.with_agreed(earlier);
            policy
        }
    };
    let records: Vec<_> = statements.iter().filter_map(ActionClaim::from_statement).collect();
    let own = parse_outputs(&case["own"]).map(|outputs| {
        let transcript =
            case["transcript"].as_str().map(|hex| TranscriptHash::from_bytes(decode_hex(hex)));
        Execution { outputs, platform: parse_platform(&Value::Null), transcript }
    });
    let names = BTreeSet::from([Name::out()]);
    let claims = voters.claims(&action, Some(&names), &records, own.as_ref());
    claims.check();
    let verdict =
        judge(&claims, &policy.for_package(&Name::new(text_field(case, "package")).unwrap()));
    let mut lines = vec![verdict.to_string()];
    if let Outcome::Accepted { outputs } = &verdict.outcome {
        lines.extend(
            outputs.iter().map(|(name, output)| format!("{name} {} {}", output.nar, output.size)),
        );
    }
    for (voter, reason) in &claims.ineligible {
        lines.push(format!("{voter} cannot vote: {}", serde_json::to_string(reason).unwrap()));
    }
    for excluded in &verdict.reasoning.excluded {
        let seq = excluded.seq.unwrap();
        let why = serde_json::to_string(&excluded.reason).unwrap();
        lines.push(format!("{} at {seq} does not count: {why}", excluded.voter));
    }
    lines.join("\n")
}

#[test]
fn vectors_give_expected_results() {
    let checked = check_vectors(|_, kind, content| {
        let text = String::from_utf8(content).ok()?;
        let case = || serde_json::from_str(&text).unwrap();
        match kind {
            "roster" => Some(check_roster(&text)),
            "policy" => Some(check_policy(&case())),
            "verdict" => Some(check_verdict(&case())),
            _ => None,
        }
    });
    assert!(checked >= 100, "only {checked} vectors were found");
}
