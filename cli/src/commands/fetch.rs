//! `assize fetch`: downloads outputs that enough trusted builders agree on.

use std::{
    collections::{BTreeMap, BTreeSet},
    process::ExitCode,
    sync::Arc,
    time::{Duration, Instant},
};

use node::{
    control::NodeClient,
    eval::Evaluation,
    judgement::TrustState,
    provenance::{JudgedProvenance, ProvenanceJudge},
    substitute::{self, Substituter},
};
use protocol::{
    action::{Action, FetchAction},
    derivation::{Derivation, Kind},
    id::{ActionId, NarHash},
    output::Outputs,
};
use replication::limits::REBUILD_REQUEST_INTERVAL;
use serde_json::json;
use store::Store;
use trust::{
    resolve::{NodeState, OutputSource, Resolution},
    verdict::{Outcome, Verdict},
};

use crate::{
    build_output::{OutputArgs, RequestedOutput, outputs_of_action, requested_outputs},
    context::{Context, Project},
    exit::{CliError, Code},
    network::{self, Reach},
    output::{self, Style},
    policy::read_policy,
    progress::Meter,
    provenance::{self, ListedSource},
    target,
    verdict::summary,
};

/// Minimum interval between checks for new votes.
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Intervals between identical rebuild requests. The first interval is short, because a node that
/// has just started may not have reached any rebuilders yet. Each interval is twice as long as the
/// previous one, up to the maximum.
const REQUEST_INTERVAL_MIN: Duration = REBUILD_REQUEST_INTERVAL;
const REQUEST_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Maximum number of verdicts to show.
const VERDICTS_SHOWN_MAX: usize = 8;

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
    /// Attributes of the project, or actions (`act:…`)
    #[arg(value_name = "ATTR|act:…")]
    targets: Vec<String>,

    #[command(flatten)]
    project: Project,

    /// Wait until enough builders agree, or for at most SECONDS if given
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = "31536000")]
    wait: Option<u32>,

    /// Use another policy: a preset such as `one` or `strict`, or a JSON file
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

/// The verdicts, and the resulting downloads.
struct Plan {
    /// The requested outputs, if all of them are accepted.
    outputs: Option<Vec<RequestedOutput>>,
    /// The requested archives that are missing from the store, with their sizes.
    download: BTreeMap<NarHash, u64>,
    /// The verdict for each target, or for the dependencies that it is waiting for. `None` if the
    /// output was built here.
    lines: Vec<(String, Option<Verdict>)>,
    /// Actions whose outputs are not accepted yet.
    pending: BTreeSet<ActionId>,
    /// The targets that are fetches, with their accepted outputs.
    fetches: Vec<(FetchAction, Outputs)>,
    /// The sources of the requested actions.
    sources: Vec<ListedSource>,
    /// The reasons why the inputs of a requested action are not accepted.
    gaps: Vec<String>,
}

/// Asks rebuilders for missing votes. The request is repeated, because rebuilders forget it after a
/// while.
struct RebuildRequester<'s> {
    node: Option<&'s NodeClient>,
    /// The actions in the last request, and the time it was sent.
    last: Option<(BTreeSet<ActionId>, Instant)>,
    pause: Duration,
}

impl<'s> RebuildRequester<'s> {
    fn new(substitutes: &'s Substituter) -> Self {
        Self { node: substitutes.node(), last: None, pause: REQUEST_INTERVAL_MIN }
    }

    fn request(&mut self, context: &Context, wanted: BTreeSet<ActionId>) -> Result<(), CliError> {
        let Some(node) = self.node else { return Ok(()) };
        let same = self.last.as_ref().is_some_and(|(before, _)| *before == wanted);
        let pause = if same { self.pause } else { REQUEST_INTERVAL_MIN };
        if self.last.as_ref().is_none_or(|(_, when)| when.elapsed() > pause) {
            self.pause =
                if same { (2 * pause).min(REQUEST_INTERVAL_MAX) } else { REQUEST_INTERVAL_MIN };
            let request = network::rebuild_request(context, wanted.iter().copied())?;
            context.block_on(node.publish_rebuild_request(request))??;
            self.last = Some((wanted, Instant::now()));
        }
        Ok(())
    }

    /// Cancels the request. If no peer receives the cancellation, the request expires on its own.
    fn cancel(&self, context: &Context) {
        if let (Some(node), Some(_)) = (self.node, &self.last)
            && let Ok(request) = network::rebuild_request(context, [])
        {
            let _ = context.block_on(node.publish_rebuild_request(request));
        }
    }
}

impl Fetch {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        self.to.check()?;
        let (actions, mut attributes): (Vec<_>, Vec<_>) =
            self.targets.iter().cloned().partition(|target| target.starts_with("act:"));
        if attributes.is_empty() && actions.is_empty() {
            attributes.push(String::new());
        }
        let (_, evaluation) =
            context.evaluate_all(&self.project, &attributes, node::eval::Mode::Build)?;
        let store = context.store()?;
        let actions = actions
            .iter()
            .map(|text| target::find(context, &store, &self.project, text)?.require_action())
            .collect::<Result<Vec<_>, _>>()?;
        let reach = if self.offline { Reach::Offline } else { Reach::LocalNetwork };
        let (substitutes, _local) = context.substitutes(&store, reach)?;
        let plan = self.wait_for_votes(context, &store, &substitutes, &evaluation, &actions)?;
        self.print_plan(context, &plan)?;
        let Some(outputs) = &plan.outputs else { return not_accepted(&plan.lines) };
        if !plan.download.is_empty() {
            context.tell(&format!(
                "{} to download, {}",
                output::count(plan.download.len(), "archive"),
                output::bytes(substitute::total(&plan.download))
            ));
        }
        if !self.dry_run {
            download(context, &store, &substitutes, &plan)?;
            self.to.deliver(context, &store, outputs)?;
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Returns the plan as soon as all outputs are accepted, or when the time given by `--wait`
    /// runs out. Meanwhile, asks rebuilders for the missing votes.
    fn wait_for_votes(
        &self,
        context: &Context,
        store: &Arc<Store>,
        substitutes: &Substituter,
        evaluation: &Evaluation,
        actions: &[ActionId],
    ) -> Result<Plan, CliError> {
        let policy = self.policy.as_deref().map(read_policy).transpose()?;
        let begun = Instant::now();
        let mut notified = false;
        let mut requester = RebuildRequester::new(substitutes);
        let mut judge = ProvenanceJudge::new(store.clone(), substitutes.node().cloned());
        loop {
            let judgement = context.judgement(store, policy.clone())?;
            let checked_at = Instant::now();
            let mut plan = Plan::make(store, &judgement, evaluation)?;
            for action in actions {
                let judged = provenance::judge(context, &mut judge, &judgement, *action)?;
                plan.add_action(store, &judgement, action, judged)?;
            }
            let waited = self.wait.is_none_or(|most| begun.elapsed().as_secs() >= u64::from(most));
            if plan.outputs.is_some() || waited {
                requester.cancel(context);
                return Ok(plan);
            }
            if !std::mem::replace(&mut notified, true) {
                plan.explain(context);
                context
                    .tell("waiting for more votes, and asking rebuilders to build what is missing");
            }
            requester.request(context, plan.pending)?;
            std::thread::sleep(CHECK_INTERVAL_MIN.max(4 * checked_at.elapsed()));
        }
    }

    /// Prints the verdicts. With `--dry-run --json`, prints the whole plan on stdout instead.
    fn print_plan(&self, context: &Context, plan: &Plan) -> Result<(), CliError> {
        if !(self.dry_run && context.json) {
            plan.explain(context);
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

impl Plan {
    /// Decides which outputs of an evaluation are accepted, based on the known statements.
    fn make(
        store: &Store,
        judgement: &TrustState,
        evaluation: &Evaluation,
    ) -> Result<Self, CliError> {
        let roots: BTreeSet<_> = evaluation.roots.iter().map(|root| root.derivation).collect();
        let resolution = judgement.resolve(&evaluation.derivations, &roots)?;
        let lines = verdicts(&resolution);
        let execute = resolution.nodes.iter().filter_map(|node| match &node.state {
            NodeState::Execute { action, .. } => Some(*action),
            NodeState::Accepted { .. } | NodeState::Blocked { .. } => None,
        });
        let pending = execute.collect();
        let mut accepted = true;
        let mut known = BTreeMap::new();
        let mut fetches = Vec::new();
        for node in resolution.nodes.iter().filter(|node| node.root) {
            let NodeState::Accepted { action, outputs, .. } = &node.state else {
                accepted = false;
                continue;
            };
            known.insert(node.derivation, (*action, outputs.clone()));
            let derivation = evaluation.derivations.get(&node.derivation);
            if let Some(Kind::Fetch(fetch)) = derivation.map(Derivation::kind) {
                let fetch = FetchAction { sri: fetch.sri.clone(), executable: fetch.executable };
                fetches.push((fetch, outputs.clone()));
            }
        }
        let outputs = requested_outputs(evaluation, &known);
        let download = missing(store, &outputs);
        let outputs = accepted.then_some(outputs);
        let (sources, gaps) = (Vec::new(), Vec::new());
        Ok(Self { outputs, download, lines, pending, fetches, sources, gaps })
    }

    /// Adds an action that was requested by its id.
    fn add_action(
        &mut self,
        store: &Store,
        judgement: &TrustState,
        action: &ActionId,
        judged: JudgedProvenance,
    ) -> Result<(), CliError> {
        let open = judged.open_verdicts();
        let lines = open.iter().map(|(id, verdict)| (id.to_string(), Some((*verdict).clone())));
        self.lines.extend(lines);
        if let Some(decided) = &judged.outputs {
            let outputs: Vec<_> = outputs_of_action(action, decided).collect();
            self.download.extend(missing(store, &outputs));
            if let Some(Action::Fetch(fetch)) = store.action(action)? {
                self.fetches.push((fetch, decided.clone()));
            }
            if let Some(all) = &mut self.outputs {
                all.extend(outputs);
            }
        } else {
            self.outputs = None;
            self.pending.extend(open.keys());
            self.gaps.extend(provenance::gaps(&judged));
        }
        self.sources.extend(provenance::list(judgement, judged.sources)?);
        Ok(())
    }

    /// Prints the verdicts. If any output is not accepted yet, the accepted outputs are omitted.
    fn explain(&self, context: &Context) {
        let needed = |verdict: &Option<Verdict>| {
            self.outputs.is_some()
                || !matches!(verdict, Some(Verdict { outcome: Outcome::Accepted { .. }, .. }))
        };
        let lines: Vec<_> = self.lines.iter().filter(|(_, verdict)| needed(verdict)).collect();
        for (name, verdict) in lines.iter().take(VERDICTS_SHOWN_MAX) {
            let line = match verdict {
                None => format!("{} {name}: built here", Style::Good.paint("✔")),
                Some(verdict) => {
                    let (style, sign, text) = summary(name, verdict);
                    format!("{}{text}", style.paint(sign))
                }
            };
            context.tell(&line);
        }
        if lines.len() > VERDICTS_SHOWN_MAX {
            context.tell(&format!("and {} more", lines.len() - VERDICTS_SHOWN_MAX));
        }
        self.gaps.iter().for_each(|gap| context.tell(gap));
        provenance::describe(&self.sources).iter().for_each(|line| context.tell(line));
    }
}

/// Returns the outputs that are missing from the store, with their sizes.
fn missing(store: &Store, outputs: &[RequestedOutput]) -> BTreeMap<NarHash, u64> {
    let missing = outputs.iter().filter(|output| !store.contains(&output.nar));
    missing.map(|output| (output.nar, output.size)).collect()
}

/// Returns the verdicts to show: those for all roots, for dependencies that are accepted with an
/// alarm, and for dependencies that are not accepted even though all of their inputs are.
fn verdicts(resolution: &Resolution) -> Vec<(String, Option<Verdict>)> {
    let line = |node: &trust::resolve::ResolvedNode| match &node.state {
        NodeState::Accepted { by: OutputSource::Local, .. } if node.root => {
            Some((node.name.to_string(), None))
        }
        NodeState::Accepted { by: OutputSource::Quorum, verdict, .. }
            if node.root || verdict.reasoning.alarm =>
        {
            Some((node.name.to_string(), Some(verdict.clone())))
        }
        NodeState::Execute { verdict, .. } => Some((node.name.to_string(), Some(verdict.clone()))),
        NodeState::Accepted { .. } | NodeState::Blocked { .. } => None,
    };
    resolution.nodes.iter().filter_map(line).collect()
}

/// Returns the error for outputs that are not accepted.
fn not_accepted(lines: &[(String, Option<Verdict>)]) -> Result<ExitCode, CliError> {
    let disputed = |(_, verdict): &&(String, Option<Verdict>)| {
        matches!(verdict, Some(Verdict { outcome: Outcome::Disputed, .. }))
    };
    if let Some((name, _)) = lines.iter().find(disputed) {
        return Err(CliError::new(
            Code::Disputed,
            format!("`{name}` is disputed; nothing was downloaded"),
        )
        .hint("run `assize why` to see the votes, or `assize build` to find out who is right"));
    }
    Err(CliError::new(Code::Pending, "not enough trusted builders agree; nothing was downloaded")
        .hint(
            "run `assize fetch --wait` to wait for more votes, or `assize build` to build it here",
        ))
}

/// Downloads the missing archives. Checks fetched files against the hashes in their derivations.
fn download(
    context: &Context,
    store: &Store,
    substitutes: &Substituter,
    plan: &Plan,
) -> Result<(), CliError> {
    let bytes = substitute::total(&plan.download);
    let meter = Meter::new("downloading", bytes, context.quiet, context.json);
    let downloaded = context.block_on(async {
        substitutes.download(&plan.download, |done, _| meter.set(done)).await
    })?;
    drop(meter);
    downloaded.map_err(|error| {
        CliError::from_error(Code::Unreachable, &error)
            .hint("run `assize build` to build it here, or `assize peer add TICKET` to connect to a node that has the archive")
    })?;
    for (fetch, outputs) in &plan.fetches {
        substitute::verify(store, fetch, outputs).map_err(|error| {
            CliError::from_error(Code::HashMismatch, &error).hint(
                "run `assize why` to see who signed this, or `assize build` to fetch the file from its origin",
            )
        })?;
    }
    Ok(())
}
