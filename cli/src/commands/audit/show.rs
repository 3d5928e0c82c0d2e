//! `assize audit show`: shows all statements about an action.

use node::judgement::displayed_name;
use report::{
    Context,
    disputes::{Disagreement, describe},
    exit::{CliError, Code},
    output::{self, Line, Style},
};

use crate::args::ProjectArgs;

/// Show all statements about an action
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize audit show lua", "assize audit show lua --json"))]
pub(crate) struct Show {
    /// Attribute of the project, or action (`act:…`)
    #[arg(value_name = "ATTR|act:…")]
    target: String,
    #[command(flatten)]
    project: ProjectArgs,
}

impl Show {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let store = context.machine.store()?;
        let call = context.call();
        let action = call.find_action(&store, &self.project.get(), &self.target)?;
        let dispute = call.judgement(&store, None)?.dispute(&action)?;
        let package = displayed_name(&store, &action)?;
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
            let data = Disagreement { action: action.to_string(), package, dispute };
            return Ok(output::json("dispute", &data)?);
        }
        describe(&action, &package, &dispute).iter().try_for_each(Line::print_data)?;
        if !dispute.severities.is_empty() {
            output::print_error(&format!(
                "{}: run `assize audit diff {action}` to compare the outputs, or `assize audit reproduce {action}` to find out who is right",
                Style::Hint.paint("hint")
            ));
        }
        Ok(())
    }
}
