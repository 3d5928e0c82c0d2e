//! `assize status`: lists the running builds.

use std::{process::ExitCode, time::Duration};

use node::{
    attest,
    running::{self, Activity, Running},
};
use report::{exit::CliError, output};

use crate::context::Context;

/// List the builds that are running, in any terminal or in the node
///
/// To follow a build's log, pass its action to `assize log --follow`.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize status", "assize status --json"))]
pub(crate) struct Status;

impl Status {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let all = running::list(context.machine.home())?;
        if context.json {
            output::json("running", &all)?;
            return Ok(ExitCode::SUCCESS);
        }
        if all.is_empty() {
            context.tell("no builds are running");
        }
        let width = all.iter().map(|running| running.name.len()).max().unwrap_or(0);
        for Running { name, action, pid, began, activity } in all {
            let time = output::duration(Duration::from_secs(attest::now().saturating_sub(began)));
            let activity = match activity {
                Activity::Preparing => "preparing".into(),
                Activity::Fetching => "fetching".into(),
                Activity::Compiling { percent } => format!("compiling, about {percent}%"),
                Activity::Executing { step, steps } => format!("step {step} of {steps}"),
            };
            let line = format!("{name:width$}  {activity:11}  {time}  process {pid}  {action}");
            output::say(&output::plain(&line))?;
        }
        Ok(ExitCode::SUCCESS)
    }
}
