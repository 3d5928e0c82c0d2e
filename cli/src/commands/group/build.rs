//! `assize group build`: builds the packages that a member has not voted for.

use std::{path::PathBuf, process::ExitCode, time::Duration};

use node::member::{
    builds::{self, GroupBuild, GroupWork},
    reports::Reporter,
};
use protocol::{name::Name, plain::escape_line};
use report::{exit::CliError, output};
use serde_json::json;

use crate::{
    commands::{join, push::Push},
    context::Context,
};

/// Build the group's packages that a member has not voted for
///
/// A member's node does this by itself. The member's share comes first, then what lacks votes, and
/// then the rest. Never uses the result of another member, and continues after a failure. If the
/// disk gets full, removes the results of this run's steps.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize group build", "assize group build --as alice --for 5h"))]
pub(crate) struct Build {
    /// Packages to build [default: those that the group builds]
    #[arg(value_name = "ATTR")]
    attributes: Vec<String>,
    /// Member whose key file will sign the builds [default: this machine]
    #[arg(long = "as", value_name = "NAME")]
    member: Option<Name>,
    /// Stop after this time, such as 90m or 5h; the next run continues
    #[arg(long = "for", value_name = "TIME", value_parser = node::typed::duration)]
    time: Option<Duration>,
    /// Number of parallel builds [default: number of processors]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Push to this directory or s3://BUCKET/PREFIX after the share and at the end, also after a
    /// failure
    #[arg(long, value_name = "DESTINATION", conflicts_with = "member")]
    push: Option<PathBuf>,
    /// Also read from this copy of a mirror, such as a job's checkout
    #[arg(long, value_name = "DIR")]
    from: Option<PathBuf>,
}

impl Build {
    pub(super) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let copy = self.from.as_ref().map(std::path::absolute).transpose()?;
        let call = context.call().with_mirror_copy(copy);
        let work = GroupWork {
            member: self.member.as_ref(),
            only: &self.attributes,
            time: self.time,
            jobs: self.jobs.map(usize::from),
            publish: &|| self.push_early(context),
        };
        let built = builds::build(&call, &work);
        let has_signed = built.is_ok();
        let outcome = built.map_err(CliError::from).and_then(|built| report_build(context, built));

        // The votes for the finished packages are pushed even if the run has failed.
        if let Some(destination) = &self.push
            && context.machine.group()?.is_some()
        {
            Push::run_and_remember(destination, context)?;
        } else if outcome.is_ok()
            && let Some(group) = context.machine.group()?
        {
            join::tell_how_to_publish(context, &group);
        }

        // A push has put the report's pages on a mirror. Nodes must fetch them instead.
        if self.push.is_none()
            && has_signed
            && let Some(reporter) = Reporter::open(&call, &context.machine.store()?)?
        {
            reporter.deliver()?;
        }
        outcome
    }

    /// Publishes the votes so far, while other packages remain to be built.
    fn push_early(&self, context: &Context) {
        if let Some(destination) = &self.push {
            // The final push writes the same files, and reports the error if it persists.
            let _ = Push::to(destination.clone()).write(context);
        }
    }
}

fn report_build(
    context: &Context,
    GroupBuild { done, failed, left }: GroupBuild,
) -> Result<ExitCode, CliError> {
    let names = Vec::from_iter(failed.iter().map(|(name, _)| name));
    if context.json {
        output::json("groupBuild", &json!({ "done": done, "failed": names, "left": left }))?;
    } else {
        output::say(&format!("{} done, {} failed, {} left", done.len(), names.len(), left.len()))?;
    }

    let mut code = ExitCode::SUCCESS;
    for (name, error) in failed {
        code = CliError::from(error)
            .detail(format!("in `{}`", escape_line(&name)))
            .complete_hint(&context.hints)
            .report(context.json);
    }
    Ok(code)
}
