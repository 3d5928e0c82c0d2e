//! Pins, unpacks and prints the requested outputs of a build or a download.

use std::path::{Path, PathBuf};

use node::machine::RequestedOutput;
use protocol::id::NarHash;
use report::{
    Context,
    exit::{CliError, Code},
    output,
};
use store::Store;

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
