//! `assize audit`: finds disagreements between attesters, compares their outputs and reproduces
//! builds.

mod diff;
mod filter;
mod list;
mod report;
mod reproduce;
mod show;
mod target;

use std::process::ExitCode;

use crate::context::Context;

use ::report::{compat, exit::CliError};

/// Find out who disagrees about a build, where the outputs differ, and who is right
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize audit list", "assize audit list --package lua"))]
pub(crate) enum AuditCommand {
    List(list::List),
    Show(show::Show),
    Diff(diff::Diff),
    Reproduce(reproduce::Reproduce),
    #[command(name = compat::SETTLE, hide = true)]
    Settle(reproduce::Reproduce),
    Report(report::Report),
}

impl AuditCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        context.call().latest_group()?;
        match self {
            Self::List(command) => command.run(context)?,
            Self::Show(command) => command.run(context)?,
            Self::Diff(command) => command.run(context)?,
            Self::Reproduce(command) => return command.run(context, "reproduced"),
            Self::Settle(command) => return command.run(context, compat::SETTLED),
            Self::Report(command) => command.run(context)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}
