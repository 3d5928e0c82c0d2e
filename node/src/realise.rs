//! Makes the outputs of derivations available by executing the tasks of a [`Schedule`].
//!
//! ```text
//! take ─▶ task ─┬▶ build (worker process) or fetch (thread) ─▶ record on disk ─┬▶ finished
//!               └▶ download of outputs that enough attesters agree on ─────────┘
//! ```
//!
//! A later run finds everything that has been recorded, so a crash costs at most the builds that
//! were running.

mod memo;
mod placement;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    ops::ControlFlow,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use attest::{AttestError, Attested, Attester, Retractions, sharing};
use bom::graph::foreign_registry;
use eval::Derivations;
use exec::{BuildError, Builder, Limits};
use fetch::FetchError;
use net::control::NodeClient;
use protocol::{
    action::{Action, FetchAction},
    derivation::{Derivation, Fetch},
    execution_proof::TranscriptHash,
    graph::GraphNode,
    id::{ActionId, DerivationId, NarHash},
    key::AttesterKey,
    location::Location,
    name::Name,
    nar,
    output::{Output, Outputs},
};
use store::{Fact, LookupError, Realisation, Store, failed};
use tokio::{sync::Semaphore, task::JoinSet};
use tracing::debug;
use trust::verdict::Verdict;

use crate::{
    running::{ActionLock, Activity},
    schedule::{Counts, Known, Schedule, ScheduleError, Task},
    substitute::{self, SubstituteError, Substituter},
    supplier::{DOWNLOADS_MAX, on_thread},
};

pub(crate) use placement::{Helpers, OwnCluster};
use placement::{Placed, Placement};

/// Receives events while derivations are being realised. The methods are called from several
/// threads.
pub trait Observer: Send + Sync {
    /// Handles an event that concerns a derivation.
    fn on_event(&self, derivation: &DerivationId, event: Event<'_>);
    /// Handles a change in the overall progress.
    fn on_progress(&self, counts: &Counts<'_>);
    /// Handles the end of a build of a [`crate::Machine`], whether or not it has succeeded.
    fn on_end(&self) {}
    /// Handles the new place of a build that other machines may execute. The text may be foreign.
    fn on_place(&self, _derivation: &DerivationId, _place: &str) {}
    /// Handles a fault of another machine, after which the build continues. The text may be foreign.
    fn on_warning(&self, _derivation: &DerivationId, _message: &str) {}
}

/// An event during the execution of a derivation.
#[derive(Debug)]
pub enum Event<'e> {
    /// The execution has begun.
    Began {
        /// Name of the derivation.
        name: &'e Name,
        action: ActionId,
        /// `true` for a fetch or a download of outputs, `false` for a build.
        fetches: bool,
    },
    /// Another process is executing the same action.
    Waiting {
        pid: u32,
    },
    /// Another process has produced the outputs. Contains the time that this process spent waiting.
    Reused(Duration),
    /// The progress of a build.
    Building(exec::Progress<'e>),
    /// The resources that a successful build has used.
    Used(exec::Usage),
    /// The progress of a fetch.
    Fetching(fetch::Progress),
    /// The progress of a download from peers.
    Substituting {
        /// Number of bytes downloaded.
        done: u64,
        /// Total number of bytes.
        total: u64,
    },
    /// The outputs were downloaded. Contains the elapsed time.
    Substituted(Duration),
    /// The outputs could not be downloaded. The action is executed instead.
    NotSubstituted(&'e SubstituteError),
    /// The outputs are accepted even though some voters got different outputs, and the policy calls
    /// for an alarm.
    Alarm {
        /// Name of the derivation.
        name: &'e Name,
        verdict: &'e Verdict,
    },
    /// The execution succeeded. Contains the elapsed time.
    Ended(Duration),
    Failed(&'e RealiseError),
    /// The outputs are attested, or contradict an earlier attestation.
    Attested(&'e Attested),
    /// The outputs are in the store, but could not be attested.
    NotAttested(&'e AttestError),
}

/// An error that can occur while executing a derivation.
#[derive(Debug, thiserror::Error)]
pub enum RealiseError {
    #[error(transparent)]
    Build(#[from] BuildError),
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error(transparent)]
    Substitute(#[from] SubstituteError),
    #[error("cannot store the result")]
    Store(#[source] store::AddArchiveError),
    #[error("cannot archive the fetched file")]
    Archive(#[source] nar::WriteError),
    #[error("cannot read the result from the store")]
    ReadBack(#[source] store::GetError),
    #[error("the attested result of the fetch has no output `out`")]
    NoFile,
    /// An earlier execution produced the same outputs, but had a different transcript.
    #[error("two executions gave the same outputs, but the program made different system calls")]
    Transcript,
    #[error("cannot read earlier results")]
    Lookup(#[source] LookupError),
    #[error("cannot record the result")]
    Record(#[source] store::RecordError),
    #[error("cannot {what}")]
    Io {
        /// The failed operation, as a verb with its object.
        what: &'static str,
        #[source]
        source: io::Error,
    },
}

/// Options for realising derivations.
#[derive(Debug, Clone)]
pub struct RealiseOptions {
    /// Maximum number of concurrent executions.
    pub jobs: usize,
    /// Execute the roots even if their outputs are known, and compare the results.
    pub again: bool,
    /// After a failure, continue with the derivations that do not depend on the failed one.
    pub keep_going: bool,
    /// Let large modules start with baseline code.
    pub baseline: bool,
    /// Limits for each build.
    pub limits: Limits,
    /// Directory in which the files of failed builds are kept. If `None`, the files are deleted.
    pub keep_failed: Option<PathBuf>,
    pub fetch: fetch::Config,
    /// Source of outputs from other builders. If `None`, no such outputs are used.
    pub substituter: Option<Arc<Substituter>>,
    /// Key that signs the results. Without a key, nothing is attested.
    pub attester: Option<Attester>,
    /// Share the roots and everything that they depend on.
    pub share: bool,
}

/// A failed execution.
#[derive(Debug)]
pub struct Failed {
    pub derivation: DerivationId,
    pub name: Name,
    pub action: ActionId,
    pub error: RealiseError,
}

/// The result of [`Realiser::realise`].
#[derive(Debug, Default)]
pub struct Realised {
    /// Action and outputs of each root that succeeded.
    pub roots: BTreeMap<DerivationId, (ActionId, Outputs)>,
    /// Actions that were executed.
    pub executed: Vec<ActionId>,
    /// Actions whose outputs were downloaded.
    pub substituted: Vec<ActionId>,
    pub failed: Vec<Failed>,
    /// Number of executed actions that are private, and therefore not signed.
    pub private: usize,
}

/// The action and the outputs of a derivation, where known.
pub type State = (Option<ActionId>, Option<Outputs>);

/// Looks up outputs in the store and among the results that enough attesters agree on.
struct Knowledge<'s> {
    store: &'s Store,
    retractions: Retractions,
    substituter: Option<&'s Substituter>,
    observer: &'s dyn Observer,
    helpers: &'s Helpers,
}

impl Known for Knowledge<'_> {
    type Error = LookupError;

    fn outputs(
        &self,
        action: &Action,
        node: &GraphNode<'_>,
    ) -> Result<Option<Outputs>, LookupError> {
        if let Some(known) = self.retractions.valid_result(self.store, &action.id())? {
            return Ok(Some(known.outputs));
        }

        let Some(substituter) = self.substituter.filter(|substituter| substituter.accepts(action))
        else {
            return self.helpers.result(action, node.derivation.name());
        };
        let name = node.derivation.name();
        let verdict = substituter.judge(action, name)?;
        // Outputs that are already in the store are used without a download. The check that
        // normally follows a download is therefore done here.
        let is_wrong_file = |outputs: &Outputs| match action {
            Action::Fetch(fetch) if outputs.values().all(|output| self.has(&output.nar)) => {
                substitute::verify(self.store, fetch, outputs).is_err()
            }
            Action::Fetch(_) | Action::Build(_) => false,
        };
        let is_private =
            |output: &Output| self.has(&output.nar) && !self.store.is_shared_nar(&output.nar);
        let is_hidden =
            |outputs: &Outputs| substituter.hides_private && outputs.values().any(is_private);
        let accepted = verdict
            .accepted()
            .filter(|outputs| !is_hidden(outputs))
            .filter(|outputs| !is_wrong_file(outputs))
            .cloned();
        if accepted.is_some() && verdict.reasoning.alarm {
            self.observer.on_event(&node.id, Event::Alarm { name, verdict: &verdict });
        }
        accepted.map_or_else(|| self.helpers.result(action, name), |outputs| Ok(Some(outputs)))
    }

    fn has(&self, nar: &NarHash) -> bool {
        self.store.contains(nar)
    }
}

/// Realises derivations in one store.
pub struct Realiser {
    builder: Arc<Builder>,
    options: Arc<RealiseOptions>,
    observer: Arc<dyn Observer>,
    helpers: Arc<Helpers>,
    slots: Arc<Semaphore>,
}

impl Realiser {
    pub fn new(builder: Builder, options: RealiseOptions, observer: Arc<dyn Observer>) -> Self {
        let builder = Arc::new(builder.with_baseline(options.baseline));
        let slots = Semaphore::new(options.jobs.min(Semaphore::MAX_PERMITS)).into();
        Self { builder, options: Arc::new(options), observer, helpers: Arc::default(), slots }
    }

    pub(crate) fn with_helpers(self, helpers: Arc<Helpers>) -> Self {
        Self { helpers, ..self }
    }

    /// Returns the known actions and outputs of the roots. Nothing is executed.
    ///
    /// # Errors
    ///
    /// Returns an error if the graph is invalid or the store fails.
    pub fn known(
        &self,
        derivations: &Derivations,
        roots: &BTreeSet<DerivationId>,
    ) -> Result<BTreeMap<DerivationId, State>, ScheduleError<LookupError>> {
        let known = self.knowledge().map_err(ScheduleError::Known)?;
        if let Some(roots) = self.recall(roots, &known, false) {
            let state = |(id, (action, outputs))| (id, (Some(action), Some(outputs)));
            return Ok(roots.into_iter().map(state).collect());
        }
        let mut schedule = Schedule::new(derivations, roots, false, self.can_download())?;
        schedule.begin(&known)?;
        let state = |id| match schedule.state(id) {
            Some((action, outputs)) => (action.map(Action::id), outputs.cloned()),
            None => (None, None),
        };
        Ok(roots.iter().map(|id| (*id, state(id))).collect())
    }

    /// Makes the outputs of `roots` available. Failed executions are listed in the result.
    ///
    /// # Errors
    ///
    /// Returns an error if the graph is invalid, the store fails, or a build is not deterministic.
    pub async fn realise(
        &self,
        derivations: &Derivations,
        roots: &BTreeSet<DerivationId>,
    ) -> Result<Realised, ScheduleError<LookupError>> {
        let known = self.knowledge().map_err(ScheduleError::Known)?;
        if !self.options.again
            && let Some(roots) = self.recall(roots, &known, true)
        {
            return Ok(Realised { roots, ..Realised::default() });
        }
        let mut schedule =
            Schedule::new(derivations, roots, self.options.again, self.can_download())?;
        schedule.begin(&known)?;
        let mut running = JoinSet::new();
        let mut realised = Realised::default();
        // A download waits for the network, so it is no job.
        let mut downloads = 0;
        // If a compiler is missing, all other downloads would be in vain.
        let mut compilers = schedule.advance_peer_archives();
        loop {
            while running.len() - downloads < self.helpers.jobs().unwrap_or(self.options.jobs)
                && downloads < DOWNLOADS_MAX
                && (compilers == 0 || running.is_empty())
                && (realised.failed.is_empty() || self.options.keep_going)
            {
                let Some(task) = schedule.take() else { break };
                let derivation = derivations[&task.derivation].clone();
                downloads += usize::from(task.substitute.is_some());
                let registry = foreign_registry(derivations, &task.derivation);
                running.spawn(self.execution(task, derivation, registry));
            }
            self.observer.on_progress(&schedule.counts());
            let Some(ended) = running.join_next().await else { break };
            let (task, result) =
                ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()));
            downloads -= usize::from(task.substitute.is_some());
            compilers = compilers.saturating_sub(1);
            match result {
                Ok(outputs) => {
                    let completed = match task.substitute {
                        Some(_) => &mut realised.substituted,
                        None => &mut realised.executed,
                    };
                    completed.push(task.action.id());
                    schedule.finished(task.node, outputs, &known)?;
                }
                Err(RealiseError::Substitute(_))
                    if known.substituter.is_none_or(|substituter| !substituter.has_mirrors()) =>
                {
                    schedule.download_failed(task.node, &known)?
                }
                Err(RealiseError::Substitute(_))
                    if known
                        .substituter
                        .is_some_and(|substituter| substituter.may_execute_instead(&task)) =>
                {
                    schedule.execute_instead(task.node, &known)?
                }
                Err(error) => realised.failed.push(Failed {
                    derivation: task.derivation,
                    name: derivations[&task.derivation].name().clone(),
                    action: task.action.id(),
                    error,
                }),
            }
        }
        realised.roots = self.stored_roots(&schedule, roots);
        let is_up_to_date = schedule.counts().done == 0 && realised.failed.is_empty();
        if !is_up_to_date || !self.is_signing_complete(&schedule, &known, roots) {
            realised.private = self.sign_all(&schedule, &known, &realised.executed)?;
        }
        self.remember(roots, &realised.roots, self.options.share && is_shared(&schedule, &known));
        Ok(realised)
    }

    /// Returns the roots whose outputs are known and in the store.
    fn stored_roots(&self, schedule: &Schedule<'_>, roots: &BTreeSet<DerivationId>) -> memo::Roots {
        let mut stored = memo::Roots::new();
        for root in roots {
            if let Some((Some(action), Some(outputs))) = schedule.state(root)
                && outputs.values().all(|output| self.builder.store().contains(&output.nar))
            {
                stored.insert(*root, (action.id(), outputs.clone()));
            }
        }
        stored
    }

    /// Returns `true` if nothing is left to share and the roots need no new signature. This spares
    /// an up-to-date build from reading the statements about all of its dependencies.
    fn is_signing_complete(
        &self,
        schedule: &Schedule<'_>,
        known: &Knowledge<'_>,
        roots: &BTreeSet<DerivationId>,
    ) -> bool {
        let is_signed = |root| {
            let Some((Some(action), _)) = schedule.state(root) else { return false };
            let Ok(Some(built)) = known.retractions.valid_result(known.store, &action.id()) else {
                return false;
            };
            let signed = sign(self.builder.store(), &self.options, action, &built);
            matches!(signed, Ok(None | Some(Attested::Known | Attested::Private)))
        };
        (!self.options.share || is_shared(schedule, known)) && roots.iter().all(is_signed)
    }

    /// Signs all recorded results that are now eligible for signing. An earlier result can become
    /// eligible when it is shared, or when another attester signs a statement about it. Returns the
    /// number of `executed` actions that are private.
    fn sign_all(
        &self,
        schedule: &Schedule<'_>,
        known: &Knowledge<'_>,
        executed: &[ActionId],
    ) -> Result<usize, ScheduleError<LookupError>> {
        if self.options.attester.is_none() && !self.options.share {
            return Ok(0);
        }
        let executed: BTreeSet<_> = executed.iter().collect();
        let mut private = 0;
        let mut has_failed = false;
        for (derivation, action) in schedule.actions() {
            let result = known.retractions.valid_result(known.store, &action.id());
            let Some(built) = result.map_err(ScheduleError::Known)? else { continue };
            match sign(self.builder.store(), &self.options, action, &built) {
                Ok(Some(Attested::Private)) => {
                    private += usize::from(executed.contains(&built.action))
                }
                Ok(_) => {}
                // Continue, because the remaining results must still be shared.
                Err(_) if has_failed => {}
                Err(error) => {
                    self.observer.on_event(derivation, Event::NotAttested(&error));
                    has_failed = true;
                }
            }
        }
        Ok(private)
    }

    fn knowledge(&self) -> Result<Knowledge<'_>, LookupError> {
        let store: &Store = self.builder.store();
        let own = self.options.attester.as_ref().map(Attester::public);
        let retractions = Retractions::load(store, own.as_ref())?;
        let substituter = self.options.substituter.as_deref();
        Ok(Knowledge {
            store,
            retractions,
            substituter,
            observer: &*self.observer,
            helpers: &self.helpers,
        })
    }

    /// Returns `true` if missing outputs can be downloaded from peers.
    fn can_download(&self) -> bool {
        self.options.substituter.as_ref().is_some_and(|substituter| substituter.can_download())
    }

    /// Executes a task, or downloads its outputs, and records the result. If different outputs are
    /// already on record, nothing is recorded, and the schedule reports the difference.
    ///
    /// `registry` is that of a crate whose name the default registry must not learn.
    fn execution(
        &self,
        task: Task,
        derivation: Derivation,
        registry: Option<String>,
    ) -> impl Future<Output = (Task, Result<Outputs, RealiseError>)> + Send + 'static {
        let builder = self.builder.clone();
        let mut options = self.options.clone();
        if registry.is_some() {
            Arc::make_mut(&mut options).fetch.offline = true;
        }
        let observer = self.observer.clone();
        let helpers = self.helpers.clone();
        let slots = self.slots.clone();
        async move {
            let id = task.derivation;
            let fetches = task.substitute.is_some() || matches!(task.action, Action::Fetch(_));
            let (name, action) = (derivation.name(), task.action.id());
            debug!(%name, %action, is_download = fetches, "beginning a step");
            observer.on_event(&id, Event::Began { name, action, fetches });
            let lock = match claim(builder.store(), &options, &task, name, &*observer).await {
                ControlFlow::Continue(lock) => lock,
                ControlFlow::Break(result) => return (task, result),
            };
            let begun = Instant::now();
            if fetches {
                lock.show(Activity::Fetching);
            }
            let placement = Placement {
                builder: &builder,
                helpers: &helpers,
                slots: &slots,
                options: &options,
                observer: &observer,
                task: &task,
                derivation: &derivation,
                lock: &lock,
            };
            let executed = if let (Some(outputs), Some(substituter)) =
                (&task.substitute, &options.substituter)
            {
                let downloaded =
                    download(builder.store(), substituter, &task, outputs, &*observer).await;
                match (downloaded, &task.action) {
                    (Err(error), _) => return (task, Err(error.into())),
                    (Ok(()), Action::Build(_)) => {
                        let outputs = outputs.clone();
                        return (task, Ok(outputs));
                    }
                    // Downloading the file from a peer is equivalent to fetching it from its
                    // origin, so this counts as an execution.
                    (Ok(()), Action::Fetch(_)) => {
                        fetched(builder.store(), outputs.clone()).map(Placed::Here)
                    }
                }
            } else {
                let executed = placement.execute().await.inspect(|_| placement.show_notices());
                executed.map_err(|error| with_registry(error, registry))
            };
            let mut result = executed.and_then(|placed| match placed {
                Placed::Here(executed) => placement.record(executed, begun.elapsed()),
                Placed::Elsewhere(outputs) => Ok(outputs),
            });
            // Other users need votes on fetches too. Builders get the file from this machine.
            if fetches && result.is_ok() {
                result = placement.at_builders().await.and(result);
            }
            debug!(%name, is_ok = result.is_ok(), took = ?begun.elapsed(), "a step has ended");
            if result.is_err() {
                failed::mark(builder.store(), &task.action);
            }
            let event = match &result {
                Ok(_) => Event::Ended(begun.elapsed()),
                Err(error) => Event::Failed(error),
            };
            observer.on_event(&id, event);
            (task, result)
        }
    }
}

fn is_shared(schedule: &Schedule<'_>, known: &Knowledge<'_>) -> bool {
    schedule.actions().all(|(_, action)| known.store.is_shared_action(&action.id()))
}

/// Locks a task's action. Finishes the task early if another process has produced the outputs in
/// the meantime.
async fn claim(
    store: &Store,
    options: &RealiseOptions,
    task: &Task,
    name: &Name,
    observer: &dyn Observer,
) -> ControlFlow<Result<Outputs, RealiseError>, ActionLock> {
    let begun = Instant::now();
    let action = task.action.id();
    let waiting = |pid| observer.on_event(&task.derivation, Event::Waiting { pid });
    let found = ActionLock::acquire(store, &action, name, waiting).await.and_then(|lock| {
        let own = options.attester.as_ref().map(Attester::public);
        Ok((lock, Retractions::load(store, own.as_ref())?.valid_result(store, &action)?))
    });
    let is_complete =
        |outputs: &Outputs| outputs.values().all(|output| store.contains(&output.nar));
    match found.map_err(RealiseError::Lookup) {
        Ok((_, Some(built))) if !options.again && is_complete(&built.outputs) => {
            observer.on_event(&task.derivation, Event::Reused(begun.elapsed()));
            ControlFlow::Break(Ok(built.outputs))
        }
        Ok((lock, _)) => ControlFlow::Continue(lock),
        Err(error) => {
            observer.on_event(&task.derivation, Event::Failed(&error));
            ControlFlow::Break(Err(error))
        }
    }
}

/// Downloads the accepted outputs of a task.
async fn download(
    store: &Arc<Store>,
    substituter: &Substituter,
    task: &Task,
    outputs: &Outputs,
    observer: &dyn Observer,
) -> Result<(), SubstituteError> {
    let begun = Instant::now();
    let id = &task.derivation;
    let progress = |done, total| observer.on_event(id, Event::Substituting { done, total });
    let downloaded = substituter.download_outputs(store, &task.action, outputs, progress).await;
    match &downloaded {
        Ok(()) => observer.on_event(id, Event::Substituted(begun.elapsed())),
        Err(_) if !substituter.may_execute_instead(task) => {}
        Err(error) => observer.on_event(id, Event::NotSubstituted(error)),
    }
    downloaded
}

/// Shares a result if requested, and signs it unless it is private. Returns `None` if there
/// is no key.
fn sign(
    store: &Arc<Store>,
    options: &RealiseOptions,
    action: &Action,
    built: &Realisation,
) -> Result<Option<Attested>, AttestError> {
    if options.share {
        sharing::share(store, action, &built.outputs).map_err(LookupError::from)?;
    }
    options.attester.as_ref().map(|key| attest::attest(store, key, built)).transpose()
}

/// The result of an execution.
#[derive(PartialEq, Eq)]
pub(crate) struct Executed {
    pub(crate) outputs: Outputs,
    pub(crate) transcript: TranscriptHash,
}

/// Returns the result of a fetch. The fetched file must be in the store, and must already have been
/// checked.
pub(crate) fn fetched(store: &Store, outputs: Outputs) -> Result<Executed, RealiseError> {
    let Some(output) = outputs.get(&Name::out()) else { return Err(RealiseError::NoFile) };
    let archive = store.open_nar(&output.nar).map_err(RealiseError::ReadBack)?;
    Ok(Executed { transcript: TranscriptHash::from_fetched_archive(archive.bytes()), outputs })
}

/// Names the registry of a crate that is missing on this machine.
fn with_registry(error: RealiseError, registry: Option<String>) -> RealiseError {
    match (error, registry) {
        (RealiseError::Fetch(FetchError::Offline { name }), Some(registry)) => RealiseError::Io {
            what: "find the crate in Cargo's cache",
            source: std::io::Error::other(format!(
                "`{name}` comes from the registry `{}`, which Assize does not ask; run `cargo fetch` in the project first",
                protocol::plain::escape_line(&registry)
            )),
        },
        (error, _) => error,
    }
}

async fn fetch_file(
    builder: &Builder,
    realise_options: &Arc<RealiseOptions>,
    task: &Task,
    fetch: &Fetch,
    observer: &Arc<dyn Observer>,
) -> Result<Executed, RealiseError> {
    let progress =
        |done, total| observer.on_event(&task.derivation, Event::Substituting { done, total });
    if let Some(outputs) = named_archive(builder.store(), realise_options, fetch, progress).await {
        return fetched(builder.store(), outputs);
    }
    // If this future is dropped, the guard is dropped, too. The thread then stops before it
    // reads the next part of the file.
    let cancel = Cancel(Arc::new(AtomicBool::new(false)));
    let flag = cancel.0.clone();
    let store = builder.store().clone();
    let options = realise_options.clone();
    let fetch = fetch.clone();
    let observer = observer.clone();
    let id = task.derivation;
    let work = move || obtain(&store, &fetch, &options.fetch, &flag, &*observer, &id);
    let obtained = on_thread(work).await;

    // A member counts only its own votes, but the others may have kept a file that the web has lost.
    if obtained.is_err()
        && !realise_options.fetch.offline
        && let Some(substituter) = &realise_options.substituter
        && substituter.is_for_group
        && let Some(outputs) = substituter
            .claimed_file(builder.store(), &task.action, realise_options.fetch.limit)
            .await
    {
        return fetched(builder.store(), outputs);
    }
    obtained
}

/// Looks for the archive in a `nar:` location, first in the store and then at suppliers. This needs
/// no votes, because the file is checked against its hash (SPEC §5.3).
async fn named_archive(
    store: &Store,
    options: &RealiseOptions,
    fetch: &Fetch,
    progress: impl Fn(u64, u64),
) -> Option<Outputs> {
    let Output { nar, size } = fetch.locations.iter().find_map(|text| match text.parse() {
        Ok(Location::Archive(archive)) => Some(archive),
        _ => None,
    })?;
    if !store.contains(&nar) && !options.fetch.offline && size <= options.fetch.limit {
        let missing = [(nar, size)].into();
        let downloaded = match options.substituter.as_ref() {
            Some(substituter) => substituter.download(&missing, progress).await,
            None => {
                substitute::download(
                    NodeClient::connect(store.home()).ok().as_ref(),
                    &missing,
                    progress,
                )
                .await
            }
        };
        downloaded.ok()?;
    }
    let archive = store.open_nar(&nar).ok()?;
    let action = FetchAction { sri: fetch.sri.clone(), executable: fetch.executable };
    let output = Output { nar, size: archive.bytes().len() as u64 };
    fetch::output_matches(&action, &archive).then(|| [(Name::out(), output)].into())
}

/// Sets its flag when it is dropped.
struct Cancel(Arc<AtomicBool>);

impl Drop for Cancel {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Fetches a file, and adds it to the store as an archive.
fn obtain(
    store: &Store,
    fetch: &Fetch,
    config: &fetch::Config,
    cancel: &AtomicBool,
    observer: &dyn Observer,
    id: &DerivationId,
) -> Result<Executed, RealiseError> {
    let io = |what| move |source| RealiseError::Io { what, source };
    let work = store.home().join("fetch");
    fs::create_dir_all(&work).map_err(io("create the directory for fetched files"))?;
    let mut is_by_hash = false;
    let mut progress = |progress| {
        if let fetch::Progress::Trying { location } = &progress {
            is_by_hash = fetch::origin::is_by_hash(location);
        }
        observer.on_event(id, Event::Fetching(progress));
    };
    let path = fetch::fetch(fetch, config, &work, &mut progress, cancel)?;
    if is_by_hash {
        observer.on_warning(
            id,
            "only a public archive has a file with this hash; a new version needs a new hash",
        );
    }
    let mut file = fs::File::open(&path).map_err(io("open the fetched file"))?;
    let len = file.metadata().map_err(io("open the fetched file"))?.len();
    let mut archive = store.temp().map_err(io("create a temporary file"))?;
    if fetch.sri.algorithm() == protocol::sri::Algorithm::GoModule {
        std::io::copy(&mut file, &mut archive).map_err(io("copy the fetched module"))?;
    } else {
        nar::dump_file(&mut archive, fetch.executable, len, file).map_err(RealiseError::Archive)?;
    }
    let admitted = store.add_archive_file(archive, None).map_err(RealiseError::Store)?;
    fs::remove_file(&path).map_err(io("remove the fetched file"))?;
    fetched(
        store,
        Outputs::from([(Name::out(), Output { nar: admitted.hash, size: admitted.size })]),
    )
}

/// Records an execution. Returns `None` and records nothing if different outputs are already on
/// record and `own` has not retracted them.
pub(crate) fn record(
    store: &Store,
    own: Option<&AttesterKey>,
    action: &Action,
    derivation: Option<DerivationId>,
    name: &Name,
    executed: &Executed,
    took: Duration,
) -> Result<Option<Realisation>, RealiseError> {
    let id = action.id();
    let retractions = Retractions::load(store, own).map_err(RealiseError::Lookup)?;
    let known = retractions.valid_result(store, &id).map_err(RealiseError::Lookup)?;
    if let Some(known) = known {
        if known.outputs != executed.outputs {
            return Ok(None);
        }
        if known.transcript.is_some_and(|before| before != executed.transcript) {
            return Err(RealiseError::Transcript);
        }
    }
    let realisation = Realisation {
        action: id,
        derivation,
        name: name.clone(),
        outputs: executed.outputs.clone(),
        finished: attest::now(),
        duration: took,
        transcript: Some(executed.transcript),
    };
    let facts = [Fact::Action(action.clone()), Fact::Built(realisation.clone())];
    store.record_all(&facts).map_err(RealiseError::Record)?;
    Ok(Some(realisation))
}
