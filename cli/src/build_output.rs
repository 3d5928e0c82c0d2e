//! Pins, unpacks and prints the requested outputs of a build or a download.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use node::eval::Evaluation;
use protocol::{
    id::{ActionId, DerivationId, NarHash},
    name::Name,
    output::Outputs,
};
use store::Store;

use crate::{
    context::{Context, label},
    exit::{CliError, Code},
    output,
};

/// The options that control what happens to the outputs.
#[derive(clap::Args, Debug)]
pub(crate) struct OutputArgs {
    /// Unpack the output into a new directory
    #[arg(short, long, value_name = "DIR")]
    output: Option<PathBuf>,

    /// Pin the outputs under this name, which protects them from garbage collection
    #[arg(long, value_name = "NAME")]
    pin: Option<String>,
}

impl OutputArgs {
    /// Returns an error if the output directory already exists. Called before the build,
    /// which can take a long time.
    pub(crate) fn check(&self) -> Result<(), CliError> {
        match self.output.as_ref().filter(|to| to.symlink_metadata().is_ok()) {
            None => Ok(()),
            Some(to) => {
                let what = format!("`{}` already exists", to.display());
                Err(CliError::new(Code::Failed, what).hint("choose a new directory with `-o DIR`"))
            }
        }
    }

    /// Pins and unpacks the outputs as requested, and prints them.
    pub(crate) fn deliver(
        &self,
        context: &Context,
        store: &Store,
        outputs: &[RequestedOutput],
    ) -> Result<(), CliError> {
        if let Some(name) = &self.pin {
            store.pin(name, &outputs.iter().map(|output| output.nar).collect())?;
        }
        if let Some(to) = &self.output {
            unpack(store, outputs, to)?;
        }
        print(context, outputs)
    }
}

/// A requested output.
#[derive(Debug, serde::Serialize)]
pub(crate) struct RequestedOutput {
    attribute: String,
    output: String,
    #[serde(serialize_with = "as_text")]
    pub(crate) nar: NarHash,
    pub(crate) size: u64,
    action: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    derivation: Option<String>,
    /// The number of executions that produced this output. Set by `--check` and `--rebuild`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) checked: Option<u16>,
}

impl RequestedOutput {
    /// Returns `true` if this is the default output, `out`.
    pub(crate) fn is_default(&self) -> bool {
        self.output == Name::out().as_str()
    }
}

fn as_text<S: serde::Serializer>(value: &NarHash, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(value)
}

/// Returns the requested outputs. If none are named, returns all outputs of the derivation.
pub(crate) fn requested_outputs(
    evaluation: &Evaluation,
    realised: &BTreeMap<DerivationId, (ActionId, Outputs)>,
) -> Vec<RequestedOutput> {
    let mut wanted = Vec::new();
    for root in &evaluation.roots {
        let Some((action, outputs)) = realised.get(&root.derivation) else { continue };
        let chosen: BTreeMap<_, _> = match &root.output {
            Some(name) => outputs.iter().filter(|(n, _)| *n == name).collect(),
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
pub(crate) fn outputs_of_action(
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

/// Prints one line for each output.
pub(crate) fn print(context: &Context, outputs: &[RequestedOutput]) -> Result<(), CliError> {
    if context.json {
        return Ok(output::json("build", &outputs)?);
    }
    for requested in outputs {
        let RequestedOutput { attribute, output, nar, size, .. } = requested;
        let name = match requested.is_default() {
            true => attribute.clone(),
            false => format!("{attribute}.{output}"),
        };
        output::say(&format!("{nar}  {name}  {}", output::bytes(*size)))?;
    }
    Ok(())
}

/// Unpacks a single output into `to`. If there are several outputs, unpacks each into its own
/// subdirectory of `to`.
fn unpack(store: &Store, outputs: &[RequestedOutput], to: &Path) -> Result<(), CliError> {
    let unpack_one = |nar: &NarHash, to: &Path| {
        store.open_nar(nar)?.unpack(to).map_err(|e| {
            CliError::from_error(Code::Failed, &e)
                .hint("choose a new directory, on a disk with free space")
        })
    };
    if let [only] = outputs {
        unpack_one(&only.nar, to)?;
        return Ok(());
    }
    std::fs::create_dir_all(to)?;
    for output in outputs {
        let name = format!("{}.{}", output.attribute, output.output).replace('/', "%2F");
        unpack_one(&output.nar, &to.join(name))?;
    }
    Ok(())
}
