//! Downloads the outputs that enough trusted builders agree on, and builds nothing.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use attest::judgement::TrustState;
use eval::{Evaluation, Mode};
use local::ignored::differences::Difference;
use net::control::NodeClient;
use protocol::{
    action::{Action, FetchAction},
    derivation::{Derivation, Kind},
    id::{ActionId, DerivationId, NarHash},
    output::Outputs,
};
use replication::limits::REBUILD_REQUEST_INTERVAL;
use serde_json::Value;
use store::Store;
use sync::Connection;
use trust::{
    resolve::{NodeState, OutputSource, Resolution},
    verdict::{Outcome, Verdict},
};

use crate::{
    machine::{
        Call, Error, ListedSource, LocalNode, PackageError, PackageOrigin, Project, ProjectError,
        Reach, RequestedOutput, Result,
        build::{moved_fetches::Stage, outputs::outputs_of_action},
        list_sources,
        own_vote::needs_own_vote,
        project::{
            evaluation::{Resolved, common_origin, roots},
            read_outputs,
        },
        purpose::Purpose,
        requested_outputs,
    },
    provenance::{JudgedProvenance, ProvenanceJudge},
    running, substitute,
};

/// Minimum interval between checks for new votes.
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Intervals between identical rebuild requests. The first interval is short, because a node that
/// has just started may not have reached any rebuilders yet. Each interval is twice as long as the
/// previous one, up to the maximum.
const REQUEST_INTERVAL_MIN: Duration = REBUILD_REQUEST_INTERVAL;
const REQUEST_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Time for which a fetch waits for this machine's own vote while nothing is being built here. The
/// rebuilder of a running node may be about to begin.
const OWN_VOTE_TIMEOUT: Duration = Duration::from_secs(5);

/// The outputs that [`Call::plan_fetch`] judges.
pub struct FetchRequest {
    pub evaluation: Evaluation,
    /// Further actions, which are judged together with everything that they were built from.
    pub actions: Vec<ActionId>,
    /// Replaces the configured policy.
    pub policy: Option<Value>,
    /// Maximum time to wait for votes. Meanwhile, rebuilders are asked for the missing ones.
    pub wait: Duration,
}

/// The verdicts, and the resulting downloads. A temporary node runs until the plan is dropped.
#[derive(Default)]
pub struct FetchPlan {
    /// The requested outputs, if all of them are accepted.
    pub outputs: Option<Vec<RequestedOutput>>,
    /// The requested archives that are missing from the store, with their sizes.
    pub download: BTreeMap<NarHash, u64>,
    /// The verdict for each target, or for the dependencies that it is waiting for. `None` if the
    /// output was built here.
    pub lines: Vec<(String, Option<Verdict>)>,
    /// Actions whose outputs are not accepted yet.
    pub(crate) pending: BTreeSet<ActionId>,
    roots: BTreeMap<DerivationId, (ActionId, Outputs)>,
    /// The targets that are fetches, with their accepted outputs.
    fetches: Vec<(FetchAction, Outputs)>,
    /// The sources of the requested actions.
    pub sources: Vec<ListedSource>,
    /// The requested actions that are not accepted.
    pub unaccepted: Vec<JudgedProvenance>,
    /// The files by which the project differs from its commit, if votes are missing.
    #[doc(hidden)]
    pub uncommitted: Vec<Difference>,
    /// `true` if this machine has built an output that the policy does not accept.
    #[doc(hidden)]
    pub has_unaccepted_build: bool,
    /// The client that downloads from peers.
    node: Option<NodeClient>,
    /// The node that this client talks to, unless one was running already.
    temporary_node: Option<LocalNode>,
}

impl Call {
    /// Like [`Call::plan_fetch`], but evaluates `attributes` first, and builds nothing for that
    /// either. If the evaluation reads an output that is not accepted, returns the plan for that.
    pub fn plan_fetch_of(
        &self,
        store: &Arc<Store>,
        project: &Project,
        attributes: &[String],
        request: FetchRequest,
        on_wait: impl Fn(&FetchPlan),
    ) -> Result<FetchPlan> {
        let names = self.resolve_all(project, attributes, Mode::Build)?;
        self.plan_fetch_of_resolved(store, &names, request, on_wait)
    }

    fn plan_fetch_of_resolved(
        &self,
        store: &Arc<Store>,
        names: &[Resolved<'_>],
        mut request: FetchRequest,
        on_wait: impl Fn(&FetchPlan),
    ) -> Result<FetchPlan> {
        let origin = common_origin(names);
        let call = self.without_builds().with_policy(request.policy.clone());
        let end = Instant::now() + request.wait;
        // The node of an earlier round serves the later ones.
        let mut temporary_node = None;
        for _ in 0..read_outputs::ROUNDS_MAX {
            request.wait = end.saturating_duration_since(Instant::now());
            request.evaluation = match call.evaluate_resolved(names, Mode::Build) {
                Err(Error::Project(ProjectError::NotFetched(needed))) => *needed,
                evaluated => evaluated?,
            };
            let mut plan = call.plan_fetch_in(store, &origin, &request, &on_wait)?;
            plan.temporary_node = plan.temporary_node.or(temporary_node.take());
            let evaluation = &request.evaluation;
            if plan.outputs.is_none() {
                return Ok(plan);
            }
            if !evaluation.is_incomplete {
                call.check_addresses(store, evaluation, &roots(evaluation), Stage::AfterBuild)?;
                return call.check_reads(store, evaluation).map(|()| plan);
            }
            call.fetch(store, &plan, |_| {})?;
            let outputs = plan.roots.iter().map(|(id, (_, outputs))| (*id, outputs)).collect();
            call.machine.save_answers(store, evaluation, &outputs, true)?;
            temporary_node = plan.temporary_node;
        }
        Err(ProjectError::TooManyRounds(read_outputs::ROUNDS_MAX).into())
    }

    /// Downloads the accepted outputs that an evaluation reads, and waits for no votes.
    pub(crate) fn fetch_reads(&self, origin: &PackageOrigin, name: &str) -> Result<FetchPlan> {
        let request = FetchRequest {
            evaluation: Evaluation::default(),
            actions: Vec::new(),
            policy: self.request.policy.clone(),
            wait: Duration::ZERO,
        };
        let call = self.with_purpose(Purpose::Describe);
        let names = [Resolved { name, origin: origin.clone() }];
        call.plan_fetch_of_resolved(&self.machine.store()?, &names, request, |_| {})
    }

    /// Returns the plan as soon as all outputs are accepted, or when the time is up. `on_wait` is
    /// called before the first pause.
    pub fn plan_fetch(
        &self,
        store: &Arc<Store>,
        request: &FetchRequest,
        on_wait: impl FnOnce(&FetchPlan),
    ) -> Result<FetchPlan> {
        self.plan_fetch_in(store, &PackageOrigin::Detached, request, on_wait)
    }

    fn plan_fetch_in(
        &self,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        request: &FetchRequest,
        on_wait: impl FnOnce(&FetchPlan),
    ) -> Result<FetchPlan> {
        let FetchRequest { evaluation, actions, policy, wait } = request;
        let uncommitted = LazyCell::new(|| self.uncommitted_inputs(origin, evaluation));
        let (node, temporary_node) = self.node(store, Reach::LocalNetwork)?;
        let begun = Instant::now();
        let mut last_hope = begun;
        let node_is_temporary = !matches!(node, Some(NodeClient::Socket(_)));
        let mut on_wait = Some(on_wait);
        let mut requester = RebuildRequester::new(node.as_ref());
        let mut judge = ProvenanceJudge::new(store.clone(), node.clone());
        loop {
            if !actions.is_empty() {
                self.require_whole_feeds(store)?;
            }
            let judgement = self.judgement(store, policy.clone())?;
            let checked_at = Instant::now();
            let resolution = judgement.resolve(&evaluation.derivations, &roots(evaluation))?;
            self.machine.report_dissent(&judgement, &resolution)?;
            let mut plan = FetchPlan::from_resolution(store, &resolution, evaluation);
            for action in actions {
                let judged = self.block_on(judge.judge(&judgement, *action))??;
                self.machine.report_provenance(store, &judgement, &judged)?;
                plan.add_action(store, &judgement, action, judged)?;
            }

            if self.request.purpose != Purpose::Describe
                && plan.outputs.is_none()
                && self.insist(store, self.request.depth)?
            {
                continue;
            }
            if plan.outputs.is_none() {
                plan.uncommitted.clone_from(&uncommitted);
                plan.has_unaccepted_build = has_built_any(store, &plan.pending)?;
            }

            if !plan.needs_own_vote() || !running::list(store.home())?.is_empty() {
                last_hope = Instant::now();
            }
            // No further vote can end a dispute.
            let is_hopeless = plan.disputed().is_some()
                || plan.has_unknown_files()
                || last_hope.elapsed() > OWN_VOTE_TIMEOUT
                || plan.needs_own_vote() && node_is_temporary;
            if plan.outputs.is_some() || begun.elapsed() >= *wait || is_hopeless {
                requester.cancel(self);
                return Ok(FetchPlan { node, temporary_node, ..plan });
            }
            if let Some(on_wait) = on_wait.take() {
                on_wait(&plan);
            }
            requester.request(self, plan.pending)?;
            let pause = CHECK_INTERVAL_MIN.max(4 * checked_at.elapsed());
            self.block_on(async { tokio::time::sleep(pause).await })?;
            self.refresh_unless_recent(store, self.request.depth)?;
        }
    }

    /// Downloads the missing archives of an accepted plan. `progress` receives the number of bytes
    /// so far.
    pub fn fetch(
        &self,
        store: &Arc<Store>,
        plan: &FetchPlan,
        progress: impl Fn(u64),
    ) -> Result<()> {
        plan.accepted()?;
        let node = plan.node.as_ref();
        self.block_on(
            self.suppliers(store, node)?.download(&plan.download, |done, _| progress(done)),
        )?
        .map_err(PackageError::Download)?;
        for (fetch, outputs) in &plan.fetches {
            substitute::verify(store, fetch, outputs).map_err(PackageError::WrongFile)?;
        }
        Ok(())
    }
}

impl FetchPlan {
    /// Returns `true` if files differ from their commit, and nobody has built a step that waits. No
    /// builder has such files, so no vote can come.
    fn has_unknown_files(&self) -> bool {
        let mut verdicts = self.lines.iter().flat_map(|(_, verdict)| verdict);
        !self.uncommitted.is_empty()
            && !self.has_unaccepted_build
            && verdicts.any(|verdict| verdict.reasoning.sides.is_empty())
    }

    pub(super) fn with_connection(self, connection: Connection) -> Self {
        Self { node: connection.node, temporary_node: connection.temporary_node, ..self }
    }

    /// Returns the requested outputs, or the reason why they are not accepted.
    pub fn accepted(&self) -> Result<&[RequestedOutput]> {
        match (&self.outputs, self.disputed()) {
            (Some(outputs), _) => Ok(outputs),
            (None, Some(name)) => Err(PackageError::Disputed(name.clone()).into()),
            (None, None) => Err(PackageError::Pending.into()),
        }
    }

    /// Returns the name of the first step that is disputed.
    fn disputed(&self) -> Option<&String> {
        self.lines.iter().find_map(|(name, verdict)| {
            (verdict.as_ref()?.outcome == Outcome::Disputed).then_some(name)
        })
    }

    fn needs_own_vote(&self) -> bool {
        let mut verdicts = self.lines.iter().filter_map(|(_, verdict)| verdict.as_ref());
        verdicts.any(needs_own_vote)
    }

    /// Decides which outputs of an evaluation are accepted, based on the known statements.
    fn from_resolution(store: &Store, resolution: &Resolution, evaluation: &Evaluation) -> Self {
        let lines = verdicts(resolution);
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
        Self { outputs, download, lines, pending, fetches, roots: known, ..Self::default() }
    }

    /// Adds an action that was requested by its id.
    fn add_action(
        &mut self,
        store: &Store,
        judgement: &TrustState,
        action: &ActionId,
        mut judged: JudgedProvenance,
    ) -> Result<()> {
        self.sources.extend(list_sources(judgement, std::mem::take(&mut judged.sources))?);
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
            self.unaccepted.push(judged);
        }

        Ok(())
    }
}

fn has_built_any(store: &Store, actions: &BTreeSet<ActionId>) -> Result<bool> {
    for action in actions {
        if store.realisation(action)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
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
    fn new(node: Option<&'s NodeClient>) -> Self {
        Self { node, last: None, pause: REQUEST_INTERVAL_MIN }
    }

    fn request(&mut self, call: &Call, wanted: BTreeSet<ActionId>) -> Result<()> {
        let Some(node) = self.node else { return Ok(()) };
        let same = self.last.as_ref().is_some_and(|(before, _)| *before == wanted);
        let pause = if same { self.pause } else { REQUEST_INTERVAL_MIN };
        if self.last.as_ref().is_none_or(|(_, when)| when.elapsed() > pause) {
            self.pause =
                if same { (2 * pause).min(REQUEST_INTERVAL_MAX) } else { REQUEST_INTERVAL_MIN };
            let request = call.machine.rebuild_request(wanted.iter().copied())?;
            call.block_on(node.publish_rebuild_request(request))??;
            self.last = Some((wanted, Instant::now()));
        }
        Ok(())
    }

    /// Cancels the request. If no peer receives the cancellation, the request expires on its own.
    fn cancel(&self, call: &Call) {
        if let (Some(node), Some(_)) = (self.node, &self.last)
            && let Ok(request) = call.machine.rebuild_request([])
        {
            let _ = call.block_on(node.publish_rebuild_request(request));
        }
    }
}

/// Returns the outputs that are missing from the store, with their sizes.
pub(super) fn missing(store: &Store, outputs: &[RequestedOutput]) -> BTreeMap<NarHash, u64> {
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
