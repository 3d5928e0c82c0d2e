//! `assize attest import`: imports statements and proofs from a file.

use std::path::PathBuf;

use report::{exit::CliError, output};

use crate::{context::Context, evidence_file::import_file};

/// Import statements and evidence from a file, checking every signature
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize attest import builds.evidence"))]
pub(crate) struct Import {
    /// File from `assize attest export` or `assize key revoke`, or `-` for stdin
    file: PathBuf,
}

impl Import {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let summary = import_file(context, &context.machine.store()?, &self.file)?;
        match context.json {
            true => output::json("import", &summary)?,
            false => output::say(&summary.to_string())?,
        }
        Ok(())
    }
}
