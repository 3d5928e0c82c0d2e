//! The in-toto statements about a whole graph: a builder's (SPEC §12.1), and those of a user who has
//! only counted votes (SPEC §12.4).

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXLOWER;
use protocol::{
    action::Action,
    id::ActionId,
    intoto::{
        OutputFile,
        parts::{self, PROVENANCE_TYPE, STATEMENT_TYPE},
    },
    key::AttesterKey,
    name::Name,
    output::Outputs,
    statement::Signed,
};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

const SUMMARY_TYPE: &str = "https://slsa.dev/verification_summary/v1";

/// The builder in provenance whose signer does not claim to have built anything.
const VOTES: &str = "urn:assize:votes";

/// Returns a builder's statement. `graph` follows the action's own inputs.
pub fn own_provenance(
    vote: &Signed,
    action: Option<&Action>,
    files: &[OutputFile],
    graph: Vec<Value>,
) -> Value {
    let mut statement = parts::statement(vote, action, files);
    let inputs = statement.pointer_mut("/predicate/buildDefinition/resolvedDependencies");
    if let Some(Value::Array(inputs)) = inputs {
        inputs.extend(graph);
    }
    statement
}

/// Outputs that the policy accepts in every step.
pub struct Accepted {
    pub action: ActionId,
    pub outputs: Outputs,
    pub files: Vec<OutputFile>,
    /// The builders whose votes count in every step, each with its key in the last one.
    pub builders: BTreeMap<Name, AttesterKey>,
    /// The number of their operators. Builders of one operator are not independent.
    pub operators: usize,
    /// The voters that have got other outputs in any step.
    pub dissenters: BTreeSet<Name>,
    /// The rule for the last step.
    pub rule: String,
}

/// The circumstances of a verdict.
pub struct Verification {
    pub verifier: AttesterKey,
    /// The time, as in `1970-01-01T00:00:00Z`.
    pub time: String,
    pub package_url: String,
    /// The policy, or `None` for the default one.
    pub policy: Option<Value>,
}

impl Accepted {
    /// Returns provenance that names the votes as its builder, and so not its signer.
    pub fn provenance(&self, graph: &[Value]) -> Value {
        let predicate = json!({
            "buildDefinition": {
                "buildType": "urn:assize:graph",
                "externalParameters": { "action": self.action },
                "resolvedDependencies": graph,
            },
            "runDetails": { "builder": { "id": VOTES, "builderDependencies": self.builders() } },
        });
        self.statement(PROVENANCE_TYPE, &predicate)
    }

    pub fn summary(&self, verification: &Verification) -> Value {
        let Verification { verifier, time, package_url, policy } = verification;
        let mut policy = json!(policy);
        policy.sort_all_objects();
        let predicate = json!({
            "verifier": { "id": format!("urn:assize:{verifier}") },
            "timeVerified": time,
            "resourceUri": package_url,
            "policy": {
                "uri": "urn:assize:policy",
                "digest": { "sha256": HEXLOWER.encode(&Sha256::digest(policy.to_string())) },
            },
            "verificationResult": "PASSED",
            "verifiedLevels": self.levels(),
            "urn:assize:verdict": {
                "action": self.action,
                "rule": self.rule,
                "builders": self.builders(),
                "dissenters": self.dissenters,
            },
        });
        self.statement(SUMMARY_TYPE, &predicate)
    }

    /// Verifiers compare levels as texts, so each lower count is listed too.
    fn levels(&self) -> Vec<String> {
        let counts = (1..=self.operators).map(|count| format!("ASSIZE_REPRODUCED_BY_{count}"));
        std::iter::once("ASSIZE_ACCEPTED".into()).chain(counts).collect()
    }

    fn builders(&self) -> Value {
        let describe = |(name, key)| json!({ "name": name, "uri": format!("urn:assize:{key}") });
        self.builders.iter().map(describe).collect()
    }

    fn statement(&self, kind: &str, predicate: &Value) -> Value {
        json!({
            "_type": STATEMENT_TYPE,
            "subject": parts::subjects(&self.outputs, &self.files),
            "predicateType": kind,
            "predicate": predicate,
        })
    }
}
