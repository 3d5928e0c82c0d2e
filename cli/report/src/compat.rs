//! Commands, options and JSON fields of earlier releases. Help texts and manuals show
//! only the current names.

use node::compat::{add_node_fields, alias, alias_variant};
use serde_json::Value;

/// The earlier name of `audit reproduce`, and the kind of its result.
pub const SETTLE: &str = "settle";
pub const SETTLED: &str = "settled";
/// The earlier name of `watch --accept-requests`.
pub const WISHES: &str = "wishes";
/// The earlier names of the severities `wrong-proof` and `unknown-keys`.
pub const WITNESS: &str = "witness";
pub const STRANGERS: &str = "strangers";

const PROOF: (&str, &str) = ("executionProof", "witness");
const INVALIDATION: (&str, &str) = ("invalidatedBy", "against");
const SOURCE: (&str, &str) = ("source", "because");

/// Adds the fields of release 0.1.0 to the data of an envelope.
pub fn add_fields(kind: &str, data: &mut Value) {
    match kind {
        "why" => at(data, "verdict", verdict),
        "resolution" => at(data, "nodes.*.state.*.verdict", verdict),
        "plan" => at(data, "targets.*.verdict", verdict),
        "policy" => at(data, "parts.*", |part| alias(part, &[SOURCE, PROOF])),
        "feeds" | "published" => at(data, "*", statement),
        "statement" => statement(data),
        "rebuilt" | "watch" => at(data, "statement", statement),
        "disagreements" => {
            at(data, "equivocations.*", |equivocation| {
                alias(equivocation, &[("entries", "places")])
            });
            at(data, "disputes.*.sides.*", side);
        }
        "dispute" => at(data, "sides.*", side),
        SETTLED => {
            at(data, "traces.*", |trace| alias(trace, &[("divergence", "parting")]));
            at(data, "result.failed", failure);
            alias(data, &[("result", "found"), ("attesters", "settled")]);
        }
        "df" => alias(data, &[("cache", "compiled")]),
        "status" | "node" => add_node_fields(data),
        _ => {}
    }
}

/// Changes the values at a dotted path, in which `*` stands for every element or field. Paths keep
/// the aliases away from names that users choose, such as those of outputs.
fn at(value: &mut Value, path: &str, change: fn(&mut Value)) {
    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
    let descend = |inner| at(inner, rest, change);
    match (first, value) {
        ("", value) => change(value),
        ("*", Value::Array(items)) => items.iter_mut().for_each(descend),
        ("*", Value::Object(fields)) => fields.values_mut().for_each(descend),
        (name, value) => value.get_mut(name).into_iter().for_each(descend),
    }
}

fn verdict(verdict: &mut Value) {
    at(verdict, "reasoning", |reasoning| {
        at(reasoning, "sides.*.votes.*", |vote| alias(vote, &[PROOF]));
        at(reasoning, "excluded.*", |claim| alias_variant(claim, "reason", "why"));
        at(reasoning, "rule", rule);
        alias(reasoning, &[SOURCE, PROOF, ("excluded", "uncounted"), ("unknownKeys", "strangers")]);
    });
}

fn rule(status: &mut Value) {
    at(status, "is.voter", |voter| alias_variant(voter, "status", "says"));
    at(status, "is.atLeast.of.*", rule);
}

fn statement(statement: &mut Value) {
    at(statement, "built", |built| alias(built, &[PROOF]));
    at(statement, "failed", failure);
    alias(statement, &[INVALIDATION]);
}

fn side(side: &mut Value) {
    at(side, "result.failed", failure);
    at(side, "claimants.*", |claimant| alias(claimant, &[("voter", "who"), PROOF, INVALIDATION]));
    alias(side, &[("result", "found"), ("claimants", "says")]);
}

fn failure(failure: &mut Value) {
    alias(failure, &[("kind", "ending")]);
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trust::{
        key_status::Invalidation,
        ledger::{ExclusionReason, Ineligible},
    };

    use super::*;

    #[test]
    fn earlier_fields_have_earlier_values() {
        let other = "timeout".parse().unwrap();
        let kind = protocol::statement::FailureKind::Trap;
        for (reason, old) in [
            (ExclusionReason::WrongProof, json!("wrongWitness")),
            (
                ExclusionReason::Failed { step: 1, kind },
                json!({ "failed": { "step": 1, "ending": "trap" } }),
            ),
            (
                ExclusionReason::Ineligible(Ineligible::Invalidated(Invalidation::Equivocated)),
                json!({ "mute": { "against": "equivocated" } }),
            ),
            (
                ExclusionReason::Ineligible(Ineligible::SameAs { other }),
                json!({ "mute": { "sameAs": { "other": "timeout" } } }),
            ),
        ] {
            let mut data =
                json!({ "verdict": { "reasoning": { "excluded": [{ "reason": reason }] } } });
            add_fields("why", &mut data);
            assert_eq!(
                data["verdict"]["reasoning"]["uncounted"],
                json!([{ "reason": reason, "why": old }])
            );
        }
    }
}
