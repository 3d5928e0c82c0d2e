//! Selects the outputs that were requested.

use std::collections::BTreeMap;

use eval::Evaluation;
use protocol::{
    id::{ActionId, DerivationId, NarHash},
    name::Name,
    output::Outputs,
};
use run::program;

use crate::machine::{PackageError, Result, label};

/// A requested output.
#[derive(Debug, Clone, serde::Serialize)]
pub struct RequestedOutput {
    pub attribute: String,
    pub output: String,
    pub nar: NarHash,
    pub size: u64,
    pub action: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub derivation: Option<String>,
    /// The number of executions that produced this output. The caller of a repeated build sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checked: Option<u16>,
}

impl RequestedOutput {
    /// Returns `true` if this is the default output, `out`.
    pub fn is_default(&self) -> bool {
        self.output == Name::out().as_str()
    }
}

/// Returns the requested outputs. If none are named, returns all outputs of the derivation.
pub fn requested_outputs(
    evaluation: &Evaluation,
    realised: &BTreeMap<DerivationId, (ActionId, Outputs)>,
) -> Vec<RequestedOutput> {
    let mut wanted = Vec::new();
    for root in &evaluation.roots {
        let Some((action, outputs)) = realised.get(&root.derivation) else { continue };
        let chosen: BTreeMap<_, _> = match &root.output {
            Some(name) => outputs.iter().filter(|(output, _)| *output == name).collect(),
            None => outputs.iter().collect(),
        };
        for (name, output) in chosen {
            wanted.push(RequestedOutput {
                attribute: label(root),
                output: name.to_string(),
                nar: output.nar,
                size: output.size,
                action: action.to_string(),
                derivation: Some(root.derivation.to_string()),
                checked: None,
            });
        }
    }
    wanted
}

/// Returns all outputs of an action that was requested by its id.
pub(super) fn outputs_of_action(
    action: &ActionId,
    outputs: &Outputs,
) -> impl Iterator<Item = RequestedOutput> {
    outputs.iter().map(|(name, output)| RequestedOutput {
        attribute: action.to_string(),
        output: name.to_string(),
        nar: output.nar,
        size: output.size,
        action: action.to_string(),
        derivation: None,
        checked: None,
    })
}

/// Like [`program::choose_output`], but fails if there are no outputs.
pub fn choose_output(outputs: &Outputs, name: Option<&Name>) -> Result<NarHash> {
    let output = program::choose_output(outputs, name);
    Ok(output.ok_or(PackageError::NoOutputs)?.nar)
}
