//! Describes statements about builds.

use protocol::statement::{Body, FailureKind, Signed};
use serde_json::{Value, json};
use trust::{date::Day, key_status::Invalidation};

/// Explains why a statement does not count.
pub fn describe_invalidation(invalidation: Invalidation) -> String {
    match invalidation {
        Invalidation::Equivocated => "equivocated: the key has lost all its votes".into(),
        Invalidation::Revoked { since } => format!("revoked from entry {since} on"),
        Invalidation::AnchorMissing { seq } => {
            format!("revoked, and entry {seq} is missing here or is not the owner's")
        }
        Invalidation::Ended { at } => format!("its feed ended at entry {at}"),
        Invalidation::Retracted { by } => format!("retracted by entry {by}"),
    }
}

/// Describes a statement in one line.
pub fn describe(signed: &Signed) -> String {
    match &signed.statement().body {
        _ if signed.is_unknown() => "a statement that only a newer version understands".into(),
        Body::Built(built) => {
            let outputs: Vec<_> = built
                .outputs
                .iter()
                .map(|(name, output)| format!("{name} {}", output.nar))
                .collect();
            format!("{} gave {}", built.action, outputs.join(", "))
        }
        Body::Failed(failed) => {
            let how = match failed.kind {
                FailureKind::Exit(code) => format!("exit code {code}"),
                FailureKind::Signal(signal) => format!("signal {signal}"),
                FailureKind::Trap => "a trap".into(),
                FailureKind::Unstable => "results that differ between executions".into(),
            };
            format!("{} failed in step {} with {how}", failed.action, failed.step)
        }
        Body::Release(release) => format!("releases {} {}", release.name, release.version),
        Body::Retract { first, last } if first == last => format!("retracts entry {first}"),
        Body::Retract { first, last } => format!("retracts entries {first} to {last}"),
        Body::Succeed { successor, .. } => format!("replaces the key with {successor}"),
    }
}

/// Describes a statement in one line, with its entry and its date.
pub fn describe_entry(signed: &Signed) -> String {
    let statement = signed.statement();
    format!("entry {}  {}  {}", statement.seq, Day::from_time(statement.time), describe(signed))
}

/// Converts a statement to JSON.
pub fn to_json(signed: &Signed) -> Value {
    let statement = signed.statement();
    let mut data = json!({
        "id": signed.id().to_string(),
        "attester": statement.attester,
        "seq": statement.seq,
        "time": statement.time,
    });
    let body = match &statement.body {
        _ if signed.is_unknown() => json!({ "unknown": true }),
        Body::Built(built) => json!({ "built": {
            "action": built.action.to_string(),
            "outputs": built.outputs,
            "executionProof": built.execution_proof.map(|proof| format!("{proof:?}")),
            "platform": built.platform,
        }}),
        Body::Failed(failed) => json!({ "failed": {
            "action": failed.action.to_string(), "step": failed.step, "kind": failed.kind,
            "platform": failed.platform,
        }}),
        Body::Release(release) => json!({ "release": release }),
        Body::Retract { first, last } => json!({ "retract": { "first": first, "last": last } }),
        Body::Succeed { successor, .. } => json!({ "succeed": { "successor": successor } }),
    };
    if let (Some(data), Value::Object(body)) = (data.as_object_mut(), body) {
        data.extend(body);
    }
    data
}
