//! `assize audit reproduce`: executes an action on this machine and shows which attesters got the
//! same result.

mod traces;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::{
    machine::{BuildOptions, Reach, build::reproducing, votes::listings::Label},
    rebuild::{RebuildError, Rebuilder, Subject},
};
use protocol::{id::ActionId, name::Name, trace::Trace};
use report::{
    disputes::describe_result,
    exit::{CliError, Code},
    output::{self, Style},
    packages,
    rebuild::rebuild_error,
    standings,
    statements::describe_invalidation,
};
use serde_json::json;
use trust::{
    audit::{ActionResult, Dispute, Support},
    roster::SELF,
};

use self::traces::{Comparison, Tracer, read_trace};
use super::target::{Target, TargetArgs};
use crate::context::Context;

/// Build an action again on this machine, and show who got the same result
///
/// The recipe comes from the project or the group's set, or else from a peer. The inputs of the step
/// are downloaded if they are accepted, and built otherwise. Signs the result unless it is private. Exits with 0 if the build succeeds, with 100 if it fails,
/// and with 104 if the results differ between executions.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize audit reproduce lua", "assize audit reproduce lua --times 3"))]
pub(crate) struct Reproduce {
    #[command(flatten)]
    target: TargetArgs,
    /// Also ask rebuilders for their votes, which may arrive later
    #[arg(long, conflicts_with = "offline")]
    ask: bool,
    /// Build all inputs of the step here, even those that trusted builders agree on
    #[arg(long = "no-substitute")]
    builds_inputs: bool,
    /// Number of times to execute the build
    #[arg(long, default_value_t = 2, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    times: u32,
    /// Write all statements about the action to a file, which others can check with `assize attest
    /// verify`
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Write a trace of the execution to a file, for others to compare with their own
    #[arg(long, value_name = "FILE")]
    record: Option<PathBuf>,
    /// Compare with a trace from another machine, and show the first host call that differs
    #[arg(long, value_name = "FILE")]
    trace: Vec<PathBuf>,
    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Reproduce {
    pub(super) fn run(self, context: &Context, kind: &str) -> Result<ExitCode, CliError> {
        let store = context.machine.store()?;
        let call = context.call();
        let target = self.target.find(context, &store)?;
        let (node, _local) = call.node(&store, Reach::LocalNetwork)?;
        let limits = context.machine.config()?.watch.limits;
        let rebuilder = call.rebuilder(&store, node.clone(), limits)?;
        let options = BuildOptions { no_substitute: self.builds_inputs, ..BuildOptions::default() };
        let subject = subject(context, &rebuilder, &target, &options)?;
        let action = *subject.id();
        if self.ask
            && let Some(node) = &node
        {
            let request = context.machine.rebuild_request([action])?;
            call.block_on(node.publish_rebuild_request(request))??;
        }
        let traces = self
            .trace
            .iter()
            .map(|path| Ok((path.as_path(), read_trace(path, &action)?)))
            .collect::<Result<Vec<_>, CliError>>()?;
        let result = execute(context, &rebuilder, &subject, self.times)?;
        let trust = call.judgement(&store, None)?;
        let dispute = trust.dispute(&action)?;
        let tracer = Tracer { context, rebuilder: &rebuilder, subject: &subject, action: &action };
        let comparisons = self.compare_traces(&tracer, &traces)?;
        if let Some(to) = &self.output {
            let items = node::evidence::collect(&store, [action], [])?;
            context.write_file(to, |file| Ok(file.write_all(&node::evidence::encode(&items))?))?;
        }
        let attesters = dispute.compare_claims(result.as_ref());
        let not_counted = not_counted(&dispute, &attesters);
        let reproduced = Reproduced { result, attesters, not_counted, comparisons };
        match context.json {
            true => output::json(kind, &reproduced.to_json(&action))?,
            false => reproduced.print()?,
        }
        let wrong = reproduced.attesters.iter().filter(|(_, support)| support.is_wrong());
        for (name, _) in wrong.filter(|_| !context.json) {
            let advice = standings::distrust(&call, &trust, name)?;
            output::print_error(&output::hint(&format!(
                "unless {name} retracts that result, {advice}"
            )));
        }
        Ok(match reproduced.result {
            Some(ActionResult::Built(_)) => ExitCode::SUCCESS,
            Some(ActionResult::Failed { .. }) => Code::BuildFailed.into(),
            None => Code::NotDeterministic.into(),
        })
    }

    /// Executes the action once more if a trace is requested or given, and compares the traces.
    fn compare_traces<'t>(
        &self,
        tracer: &Tracer<'_>,
        traces: &[(&'t Path, Trace)],
    ) -> Result<Vec<Comparison<'t>>, CliError> {
        if self.record.is_none() && traces.is_empty() {
            return Ok(Vec::new());
        }
        tracer.context.tell("executing the action again to record a trace");
        let (own, _) = tracer.trace(None)?;
        if let Some(to) = &self.record {
            tracer.context.write_file(to, |file| Ok(file.write_all(&own.to_bytes())?))?;
        }
        traces.iter().map(|(path, trace)| tracer.compare(path, &own, trace)).collect()
    }
}

/// Returns the action with its recipe, and gets the inputs of a package's step.
fn subject(
    context: &Context,
    rebuilder: &Rebuilder,
    target: &Target,
    options: &BuildOptions,
) -> Result<Subject, CliError> {
    let call = context.call();
    let step = target.package.as_ref().and_then(|package| match target.action {
        Some(action) => Some((package, package.step_with_action(&action)?.derivation)),
        None => Some((package, package.root()?.derivation)),
    });
    let Some((package, step)) = step else {
        let action = target.finding(rebuilder.store())?.action;
        return call
            .block_on(rebuilder.find(action))?
            .map_err(|error| rebuild_error(&action, &error));
    };
    let subject = reproducing::prepare(&call, rebuilder.store(), package, &step, options)?;
    let title = packages::title(&Label::new(package, &target.action.unwrap_or(*subject.id())));
    if target.action.is_some_and(|action| action != *subject.id()) {
        context.tell(&output::plain(&format!(
            "note: this machine has got other inputs for {title} than its builders"
        )));
    } else if package.total > 1 {
        context.tell(&output::plain(&format!(
            "reproducing {title}, as one of the package's {} steps",
            package.total
        )));
    }
    Ok(subject)
}

/// Executes an action several times. The result is `None` if the executions differ.
fn execute(
    context: &Context,
    rebuilder: &Rebuilder,
    subject: &Subject,
    times: u32,
) -> Result<Option<ActionResult>, CliError> {
    let often = if times == 1 { "once".into() } else { format!("{times} times") };
    context.tell(&format!("executing {} {often}", subject.name()));
    match context.call().block_on(rebuilder.reproduce(subject.clone(), times, &|_| ()))? {
        Ok(rebuilt) => Ok(rebuilt.action_result()),
        Err(RebuildError::Unstable) => Ok(None),
        Err(error) => Err(rebuild_error(subject.id(), &error)),
    }
}

/// Returns the voters that are not in `counted`, and the reason why each was excluded.
fn not_counted(dispute: &Dispute, counted: &BTreeMap<Name, Support>) -> BTreeMap<Name, String> {
    let invalid = dispute.claimants().filter_map(|(claimant, _)| {
        Some((claimant.voter.clone()?, describe_invalidation(claimant.invalidated_by?)))
    });
    invalid.filter(|(name, _)| !counted.contains_key(name) && name.as_str() != SELF).collect()
}

/// The local result, and how it compares with other attesters' claims and traces.
struct Reproduced<'t> {
    /// `None` if the results differ between executions.
    result: Option<ActionResult>,
    attesters: BTreeMap<Name, Support>,
    not_counted: BTreeMap<Name, String>,
    comparisons: Vec<Comparison<'t>>,
}

impl Reproduced<'_> {
    fn to_json(&self, action: &ActionId) -> serde_json::Value {
        json!({
            "action": action.to_string(),
            "result": self.result,
            "attesters": self.attesters,
            "notCounted": self.not_counted,
            "traces": self.comparisons.iter().map(Comparison::to_json).collect::<Vec<_>>(),
        })
    }

    fn print(&self) -> Result<(), CliError> {
        match &self.result {
            None => output::say(&format!(
                "{} results differ between executions on this machine",
                Style::Error.paint("✘")
            ))?,
            Some(result) => describe_result(result)
                .iter()
                .try_for_each(|line| output::say(&format!("here: {line}")))?,
        }
        for (name, support) in &self.attesters {
            output::say(&describe_support(name, *support))?;
        }
        for (name, reason) in &self.not_counted {
            output::say(&format!("{} {name}: not counted: {reason}", Style::Busy.paint("!")))?;
        }
        self.comparisons
            .iter()
            .flat_map(Comparison::lines)
            .try_for_each(|line| output::say(&line))?;
        Ok(())
    }
}

/// Describes in one line how an attester's claim compares with the local result.
fn describe_support(name: &Name, support: Support) -> String {
    let (style, sign, text) = match support {
        Support::Proven => {
            (Style::Good, "✔", "got the same result, with a correct execution proof")
        }
        Support::Supported => (Style::Good, "✔", "got the same result, without an execution proof"),
        Support::Copied => (Style::Error, "✘", "copied the result: the execution proof is wrong"),
        Support::Refuted => {
            (Style::Error, "✘", "got a different result, which this machine could not reproduce")
        }
        Support::Undecided => (
            Style::Busy,
            "·",
            "undecided, because repeated executions on this machine gave different results",
        ),
    };
    format!("{} {name}: {text}", style.paint(sign))
}
