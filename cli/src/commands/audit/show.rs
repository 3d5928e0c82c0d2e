//! `assize audit show`: shows all statements about an action.

use report::{
    exit::{CliError, Code},
    output::{self, Line},
};

use super::target::TargetArgs;
use crate::context::Context;

/// Show all statements about an action
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize audit show lua", "assize audit show lua --json"))]
pub(crate) struct Show {
    #[command(flatten)]
    target: TargetArgs,
    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Show {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let store = context.machine.store()?;
        let finding = self.target.find(context, &store)?.finding(&store)?;
        let (action, dispute) = (finding.action, finding.dispute());
        if dispute.sides.is_empty() {
            let what = format!("there are no statements about {action}");
            return Err(CliError::new(Code::NotFound, what).hint(
                if node::control::NodeClient::connect(context.machine.home()).is_ok()
                    || context.machine.group()?.is_some()
                {
                    "ask a builder to share this build"
                } else {
                    "run `assize node start` to receive statements from others"
                },
            ));
        }
        if context.json {
            return Ok(output::json("dispute", &finding)?);
        }
        finding.lines().iter().try_for_each(Line::print_data)?;
        if !dispute.severities.is_empty() {
            let hint = "run `assize audit diff` to compare the outputs, or `assize audit reproduce` to find out who is right";
            output::print_error(&output::hint(&context.kept.add_to(&context.hints.complete(hint))));
        }
        Ok(())
    }
}
