//! Pins, unpacks and prints the requested outputs of a build or a download.

use std::path::PathBuf;

use node::crates::CrateName;
use node::machine::{
    RequestedOutput,
    build::unpacking::{self, DeliveryError},
};
use report::{
    exit::{CliError, Code},
    output,
};
use store::Store;

use crate::{context::Context, targets::Targets};

/// The options that control what happens to the outputs.
#[derive(clap::Args, Debug)]
pub(crate) struct OutputArgs {
    /// Unpack the output into a new directory, or replace an earlier output that is unchanged
    #[arg(short, long, value_name = "DIR")]
    output: Option<PathBuf>,

    /// Make the outputs a GC root with this name, which protects them from garbage collection
    #[arg(long, value_name = "NAME")]
    pin: Option<String>,
}

impl OutputArgs {
    /// Fails if the output directory is taken. Called before the build, which can take a long time.
    pub(crate) fn check(&self, context: &Context) -> Result<(), CliError> {
        self.output
            .iter()
            .try_for_each(|to| unpacking::check(context.machine.home(), to))
            .map_err(explain)
    }

    /// Pins and unpacks the outputs as requested, and prints them.
    pub(crate) fn deliver(
        &self,
        context: &Context,
        store: &Store,
        targets: &Targets,
        outputs: &[RequestedOutput],
    ) -> Result<(), CliError> {
        if let Some(name) = &self.pin {
            store.pin(name, &outputs.iter().map(|output| output.nar).collect())?;
        }
        if let Some(to) = &self.output {
            // A missing or damaged archive has an exit code of its own.
            outputs.iter().try_for_each(|output| store.open_nar(&output.nar).map(drop))?;
            unpacking::deliver(store, outputs, targets.layout, to).map_err(explain)?;
            if targets.crates.iter().any(CrateName::is_native) {
                context.tell(
                    "note: native programs have no sandbox, so they can reach all that you can",
                );
            }
        }
        print(context, outputs)
    }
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

fn explain(error: DeliveryError) -> CliError {
    CliError::from_error(Code::Failed, &error).hint(match error {
        DeliveryError::Io(..) => "choose a new directory, on a disk with free space",
        DeliveryError::SameProgram { .. } => "give each of the two crates a directory of its own",
        _ => "remove it, or choose a new directory with `-o DIR`",
    })
}
