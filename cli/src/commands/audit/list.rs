//! `assize audit list`: lists disagreements.

use report::{disputes::equivocation, exit::CliError, output};

use super::filter::Filter;
use crate::context::Context;

/// List all disagreements, most serious first
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize audit list", "assize audit list --severity dissent"))]
pub(crate) struct List {
    #[command(flatten)]
    filter: Filter,
}

impl List {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let found = self.filter.find_matching(context, &context.machine.store()?)?;
        if context.json {
            return Ok(output::json("disagreements", &found)?);
        }
        found
            .equivocations
            .iter()
            .try_for_each(|equivocator| equivocation(equivocator).print_data())?;
        found.disputes.iter().try_for_each(|finding| finding.line().print_data())?;
        let n = found.equivocations.len() + found.disputes.len();
        let count = output::count(n, "disagreement");
        context.tell(&match found.disputes.first() {
            None if n == 0 => "no disagreements found".into(),
            None => {
                format!("{count} found; run `assize audit report -o report.html` for the evidence")
            }
            Some(first) => {
                format!("{count} found; run `assize audit show {}` for details", first.action)
            }
        });
        Ok(())
    }
}
