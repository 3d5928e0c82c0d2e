//! `assize fetch`: downloads outputs that enough trusted builders agree on.

use std::{
    collections::BTreeMap,
    process::ExitCode,
    sync::Arc,
    time::{Duration, Instant},
};

use node::{
    ignored::Gap,
    machine::{
        Call, FetchPlan, FetchRequest, build::signed_fetches::Awaited, own_vote::needs_own_vote,
    },
    substitute,
    sync::Depth,
};
use protocol::plain::escape_line;
use report::{
    checkout,
    exit::{CliError, Code},
    output::{self, Style},
    policy::read_policy,
    progress::Meter,
    provenance,
    verdict::{self, VERDICTS_SHOWN_MAX},
};
use serde_json::json;
use store::Store;
use trust::verdict::{Outcome, Verdict};

use crate::{
    args::{CommitArgs, ProjectArgs},
    build_output::OutputArgs,
    context::Context,
    targets::Targets,
};

const MEMBER_WAITS: &str = "asking the builders that trust this machine for their votes";

/// Download outputs that enough trusted builders agree on
///
/// Downloads only what you ask for, without its dependencies, and builds nothing. Uses the running
/// node, or a temporary one. To build what is missing, use `assize build`.
///
/// The builders must also agree on everything that went into an output. For an action (`act:…`),
/// the command also lists the sources. Review them, because votes do not prove that a source is
/// harmless.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize fetch lua", "assize fetch lua --wait 600"))]
pub(crate) struct Fetch {
    /// Attributes of the project, crates (`crate:NAME:x86_64-linux`), or actions (`act:…`)
    #[arg(value_name = "ATTR|act:…")]
    targets: Vec<String>,

    #[command(flatten)]
    project: ProjectArgs,

    #[command(flatten)]
    commit: CommitArgs,

    /// Wait until enough builders agree or the outputs are disputed, or for at most SECONDS if given
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = "31536000")]
    wait: Option<u32>,

    /// Require this policy even for what was built here: a preset such as `one`, a rule such as
    /// `2 of alice,bob`, or a JSON file
    #[arg(long, value_name = "POLICY")]
    policy: Option<String>,

    #[command(flatten)]
    to: OutputArgs,

    /// Only show the verdicts, and what would be downloaded
    #[arg(long, conflicts_with_all = ["output", "pin"])]
    dry_run: bool,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl Fetch {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        self.to.check(context)?;
        let (actions, mut attributes): (Vec<_>, Vec<_>) =
            self.targets.iter().cloned().partition(|target| target.starts_with("act:"));
        if attributes.is_empty() && actions.is_empty() {
            attributes.push(String::new());
        }

        let store = context.machine.store()?;
        let call =
            context.call().with_binding_policy(self.policy.is_some()).with_listed_crates_only();
        let targets = Targets::new(&call, self.project.get(), &self.targets)?;
        let plan = self.plan(context, &call, &store, &targets, &attributes, &actions)?;

        let group = context.machine.group()?;
        let is_alone = group.is_none() && context.machine.roster().read()?.is_empty();
        if is_alone && plan.outputs.is_none() && !context.json && !attributes.is_empty() {
            return Err(CliError::new(Code::Pending, "you trust no builders yet, so there is nothing to fetch")
                .hint("run `assize join LINK` to use a group's builds, or `assize build` to build it here"));
        }
        self.print_plan(context, &plan)?;
        let outputs = plan.accepted().map_err(|error| self.with_hint(error.into(), &plan))?;

        let bytes = substitute::total(&plan.download);
        if !plan.download.is_empty() && (self.dry_run || group.is_none()) {
            context.tell(&format!(
                "{} to download, {}",
                output::count(plan.download.len(), "archive"),
                output::bytes(bytes)
            ));
        }
        if !self.dry_run {
            let meter = Meter::new("downloading", bytes, context.quiet, context.json);
            call.fetch(&store, &plan, move |done| meter.set(done))?;
            self.to.deliver(context, &store, &targets, outputs)?;
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Refreshes the group, and waits for the verdicts as long as the user has asked.
    fn plan(
        &self,
        context: &Context,
        call: &Call,
        store: &Arc<Store>,
        targets: &Targets,
        attributes: &[String],
        actions: &[String],
    ) -> Result<FetchPlan, CliError> {
        let project = targets.project.clone();
        let policy = self.policy.as_deref().map(read_policy).transpose()?;
        let needs_graph = policy.is_some() || self.dry_run || !actions.is_empty();
        targets.refresh(call, if needs_graph { Depth::Votes } else { Depth::Reports })?;

        let wait = Duration::from_secs(self.wait.unwrap_or(0).into());
        let begun = Instant::now();
        call.await_urgent_set(&project, wait)?;
        let tell_missing = |awaited: &[Awaited]| {
            for Awaited { package, verdict, .. } in awaited.iter().take(VERDICTS_SHOWN_MAX) {
                context.tell(&waiting_line(package, &verdict::describe(verdict)));
            }
        };
        if !needs_graph
            && let Some(plan) = call.plan_signed_fetch(
                store,
                &project,
                attributes,
                wait.saturating_sub(begun.elapsed()),
                tell_missing,
            )?
        {
            return Ok(plan);
        }

        let actions = actions
            .iter()
            .map(|text| call.find_action(store, &project, text))
            .collect::<Result<Vec<_>, _>>()?;
        let wait = wait.saturating_sub(begun.elapsed());
        let request = FetchRequest { evaluation: Default::default(), actions, policy, wait };
        let own = context.machine.keys().attesters()?;
        let is_outsider =
            context.machine.group()?.is_some_and(|group| group.member(&own).is_none());
        Ok(call.plan_fetch_of(store, &project, attributes, request, |plan| {
            self.explain(context, plan);
            if !is_outsider {
                context.tell(MEMBER_WAITS);
            }
        })?)
    }

    fn with_hint(&self, error: CliError, plan: &FetchPlan) -> CliError {
        if error.code != Code::Pending {
            error
        } else if lacks_own_vote(plan) {
            error.hint("run `assize build` to build it here, because your policy needs the vote of this machine")
        } else if checkout::commit_helps(&plan.uncommitted) {
            error.hint("run `assize fetch --commit` to get the commit as it is in Git, or `assize build` to build your files")
        } else if !plan.uncommitted.is_empty() {
            error.hint(format!("run `{}`, and then this command again", checkout::remedy(Gap::Lfs)))
        } else if self.wait.is_some() {
            error.hint("run `assize build` to build it here, or wait longer if other builders have not voted")
        } else {
            error
        }
    }

    /// Prints the verdicts. If any output is not accepted yet, the accepted outputs are omitted.
    fn explain(&self, context: &Context, plan: &FetchPlan) {
        match self.summary(plan) {
            Some(line) => context.tell(&line),
            None => print_verdicts(context, plan),
        }

        if plan.has_unaccepted_build {
            context.tell(
                "note: built here, but that does not replace the votes that the policy needs",
            );
        }
        for note in checkout::describe(&plan.uncommitted) {
            context.tell(&format!("note: {note}"));
        }
        plan.unaccepted.iter().flat_map(provenance::gaps).for_each(|gap| context.tell(&gap));
        provenance::describe(&plan.sources).iter().for_each(|line| context.tell(line));
    }

    /// Returns one line for the user's packages, if their steps only lack votes. `--dry-run` asks for
    /// the steps.
    fn summary(&self, plan: &FetchPlan) -> Option<String> {
        let names_packages = !self.targets.is_empty()
            && self.targets.iter().all(|target| !target.starts_with("act:") && target != ".");
        if self.dry_run || !names_packages {
            return None;
        }

        let (accepted, open): (Vec<_>, Vec<_>) =
            plan.lines.iter().partition(|(_, verdict)| verdict.as_ref().is_none_or(is_accepted));
        let progress = verdict::slowest_step(open.iter().flat_map(|(_, verdict)| verdict))?;
        let waiting =
            self.targets.iter().filter(|target| accepted.iter().all(|(name, _)| name != *target));
        Some(waiting_line(&output::list(waiting), &progress))
    }

    /// Prints the verdicts. With `--dry-run --json`, prints the whole plan on stdout instead.
    fn print_plan(&self, context: &Context, plan: &FetchPlan) -> Result<(), CliError> {
        if !(self.dry_run && context.json) {
            self.explain(context, plan);
            return Ok(());
        }
        let lines: Vec<_> = plan
            .lines
            .iter()
            .map(|(name, verdict)| json!({ "name": name, "verdict": verdict }))
            .collect();
        let download: BTreeMap<_, _> =
            plan.download.iter().map(|(nar, size)| (nar.to_string(), size)).collect();
        let sources = &plan.sources;
        let data = json!({ "targets": lines, "download": download, "sources": sources });
        Ok(output::json("plan", &data)?)
    }
}

fn lacks_own_vote(plan: &FetchPlan) -> bool {
    plan.lines.iter().filter_map(|(_, verdict)| verdict.as_ref()).any(needs_own_vote)
}

fn is_accepted(verdict: &Verdict) -> bool {
    matches!(verdict.outcome, Outcome::Accepted { .. })
}

fn waiting_line(packages: &str, progress: &str) -> String {
    format!("{} {}: {progress}", Style::Busy.paint("·"), escape_line(packages))
}

fn print_verdicts(context: &Context, plan: &FetchPlan) {
    let needed = |verdict: &Option<Verdict>| {
        plan.outputs.is_some() || !verdict.as_ref().is_some_and(is_accepted)
    };
    let lines: Vec<_> = plan.lines.iter().filter(|(_, verdict)| needed(verdict)).collect();
    for (name, verdict) in lines.iter().take(VERDICTS_SHOWN_MAX) {
        let line = match verdict {
            None => format!("{} {name}: built here", Style::Good.paint("✔")),
            Some(verdict) => verdict::line(name, verdict),
        };
        context.tell(&line);
    }
    if lines.len() > VERDICTS_SHOWN_MAX {
        context.tell(&format!("and {} more", lines.len() - VERDICTS_SHOWN_MAX));
    }
}
