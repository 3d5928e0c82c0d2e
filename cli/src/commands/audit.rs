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
use node::sync::Depth;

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
        let call = context.call();
        if context.machine.group()?.is_some() {
            call.refresh(Depth::WholeFeeds)?;
            call.require_whole_feeds(&context.machine.store()?)?;
        }

        let done = |()| ExitCode::SUCCESS;
        let code = match self {
            Self::List(command) => command.run(context).map(done),
            Self::Show(command) => command.run(context).map(done),
            Self::Diff(command) => command.run(context).map(done),
            Self::Reproduce(command) => command.run(context, "reproduced"),
            Self::Settle(command) => command.run(context, compat::SETTLED),
            Self::Report(command) => command.run(context).map(done),
        };

        // An audit is about an action, but its user wants to know about the programs that they run.
        node::machine::votes::programs::warn_of_commands(&call, None);
        code
    }
}
