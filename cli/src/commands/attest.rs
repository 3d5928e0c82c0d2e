//! `assize attest`: lists, signs, checks and exchanges statements about builds.

mod export;
mod forget;
mod import;
mod list;
mod publish;
mod rebuild;
mod retract;
mod verify;

use std::process::ExitCode;

use report::exit::CliError;

use crate::context::Context;

/// List, sign, retract and exchange statements about builds
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize attest list", "assize attest export -o builds.evidence"))]
pub(crate) enum AttestCommand {
    List(list::List),
    Publish(publish::Publish),
    Rebuild(rebuild::Rebuild),
    Retract(retract::Retract),
    Export(export::Export),
    Import(import::Import),
    Verify(verify::Verify),
    Forget(forget::Forget),
}

impl AttestCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        match self {
            Self::List(command) => command.run(context)?,
            Self::Publish(command) => command.run(context)?,
            Self::Rebuild(command) => return command.run(context),
            Self::Retract(command) => command.run(context)?,
            Self::Export(command) => command.run(context)?,
            Self::Import(command) => command.run(context)?,
            Self::Verify(command) => command.run(context)?,
            Self::Forget(command) => command.run(context)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}
