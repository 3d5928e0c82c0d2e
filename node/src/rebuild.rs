//! Rebuilds: executes actions from other attesters, to confirm or refute their results.
//!
//! ```text
//! action id ─ lookup ─▶ action ─▶ inputs ─ Builder ─┬▶ outputs: recorded, attested
//!                                   ▲               └▶ failure: signed
//!                                   └ sources are downloaded, all others are rebuilt: `inputs.rs`
//! ```
//!
//! Nothing is taken on trust. An action and its sources are checked against their hashes. The
//! result is determined on this machine alone, and does not depend on other attesters. A hostile
//! action can use up the resources that [`Limits`] allows, but only once.

mod inputs;
pub(crate) mod mirrored;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use attest::{
    AttestError, Attested, Attester, Retractions,
    judgement::{TrustState, TrustStateError},
    sharing,
};
use exec::{BuildError, Builder, Failure, Limits};
use mirror::Mirrors;
use net::control::{ControlError, NodeClient};
use protocol::{
    action::{Action, FetchAction},
    id::{ActionId, NarHash},
    key::AttesterKey,
    message::KnownAction,
    name::Name,
    output::{Output, Outputs},
    statement::{Body, FailureKind, Signed},
    trace::Trace,
};
use store::{LookupError, Realisation, Store, retention::RetentionMarks};
use sync::CurrentMirrors;
use tracing::warn;
use trust::{audit::ActionResult, limits::PROVENANCE_TIME_MAX};

use self::mirrored::Disclosure;
use crate::{
    provenance::ProvenanceError,
    realise::{self, Executed, RealiseError},
    running::ActionLock,
    substitute::{self, SubstituteError},
    supplier::{MirrorArchives, Suppliers, on_thread},
};

/// The result of a rebuild.
#[derive(Debug)]
pub enum Rebuilt {
    /// The action succeeded.
    Built {
        /// The recorded result.
        realisation: Realisation,
        /// The result of the attestation.
        attested: Attested,
    },
    /// The action failed, and would fail on any machine.
    Failed {
        failure: Failure,
        /// The signed statement about the failure, unless one already existed or the build is
        /// private.
        statement: Option<Box<Signed>>,
    },
}

impl Rebuilt {
    /// Returns the result in the form used in statements.
    pub fn action_result(&self) -> Option<ActionResult> {
        match self {
            Self::Built { realisation, .. } => {
                Some(ActionResult::Built(realisation.outputs.clone()))
            }
            Self::Failed { failure, .. } => failure
                .reproducible_failure()
                .map(|(step, ending)| ActionResult::Failed { step, kind: ending }),
        }
    }
}

/// An error that can occur during a rebuild.
#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    #[error(
        "no node or mirror has the sources of {action}; its builder must start a node, or push with `--sources`"
    )]
    Unknown { action: ActionId },
    #[error("cannot download the input {nar}: its size is unknown")]
    UnknownSize { nar: NarHash },
    #[error("the missing inputs take up {bytes} bytes, but at most {limit} are allowed")]
    TooLarge { bytes: u64, limit: u64 },
    /// The action is a fetch, and none of the attested archives contains the file with the expected
    /// hash.
    #[error("no builder in the roster has the file for the fetch {action}")]
    NoFile { action: ActionId },
    /// Some inputs are neither sources nor outputs of actions that could be found.
    #[error("no known action produces {}", names(.inputs))]
    NoOrigin {
        /// The inputs with their names. They may belong to an action that produced another input.
        inputs: BTreeMap<NarHash, Name>,
        /// The last error from an action that was executed to produce an input.
        #[source]
        cause: Option<Box<Self>>,
    },
    #[error("the executed actions do not produce the inputs of {action}")]
    WrongProducers {
        action: ActionId,
        /// The last error from any of the executed actions.
        #[source]
        cause: Option<Box<Self>>,
    },
    #[error("rebuilding the inputs of {action} took more than {} hours", PROVENANCE_TIME_MAX.as_secs() / 3600)]
    InputsTimedOut { action: ActionId },
    /// The caller of [`Rebuilder::rebuild_inputs`] has paused further executions.
    #[error("the rebuild of the inputs was paused")]
    Paused,
    /// The result could reveal the content of the input ([`sharing`]).
    #[error("{action} comes from another node, but its input {nar} is private")]
    PrivateInput { action: ActionId, nar: NarHash },
    #[error("{action} is a fetch, and only builds have traces")]
    NoTrace { action: ActionId },
    #[error(transparent)]
    Download(#[from] SubstituteError),
    #[error(transparent)]
    Node(#[from] ControlError),
    #[error(transparent)]
    Provenance(#[from] ProvenanceError),
    #[error(transparent)]
    TrustState(#[from] TrustStateError),
    #[error(transparent)]
    Build(#[from] BuildError),
    #[error(transparent)]
    Realise(#[from] RealiseError),
    #[error("two executions on this machine differ")]
    Unstable,
    #[error(transparent)]
    Attest(#[from] AttestError),
    #[error(transparent)]
    Lookup(#[from] LookupError),
}

impl RebuildError {
    /// Returns `true` if another attempt on this machine, with the same limits, would fail as well.
    pub fn is_final(&self) -> bool {
        match self {
            Self::TooLarge { .. }
            | Self::PrivateInput { .. }
            | Self::Provenance(ProvenanceError::TooLong { .. })
            | Self::NoTrace { .. }
            | Self::Unstable => true,
            Self::Build(error) => match error {
                BuildError::Failed { failure, .. } => !exec::is_host_fault(failure),
                BuildError::TimedOut { .. } | BuildError::Module { .. } => true,
                BuildError::Crashed { .. }
                | BuildError::Input { .. }
                | BuildError::AddArchive { .. }
                | BuildError::Communication(_)
                | BuildError::Io { .. } => false,
            },
            Self::Unknown { .. }
            | Self::UnknownSize { .. }
            | Self::NoFile { .. }
            | Self::NoOrigin { .. }
            | Self::WrongProducers { .. }
            | Self::InputsTimedOut { .. }
            | Self::Paused
            | Self::Provenance(_)
            | Self::TrustState(_)
            | Self::Download(_)
            | Self::Node(_)
            | Self::Realise(_)
            | Self::Attest(_)
            | Self::Lookup(_) => false,
        }
    }
}

/// Maximum size of cached machine code, in bytes. Above this size, the least recently used modules
/// are evicted before a rebuild. Otherwise, actions from peers could fill the disk.
const MODULES_BYTES_MAX: u64 = 8 << 30;

/// Maximum number of inputs in an error message.
const NAMES_MAX: usize = 8;

/// Returns the names and hashes of inputs for an error message.
fn names(inputs: &BTreeMap<NarHash, Name>) -> String {
    let shown = inputs.iter().take(NAMES_MAX).map(|(nar, name)| format!("`{name}` ({nar})"));
    let more = inputs.len().saturating_sub(NAMES_MAX);
    let more = (more > 0).then(|| format!("{more} others"));
    shown.chain(more).collect::<Vec<_>>().join(", ")
}

/// The archives that a rebuild may download.
struct Allowance {
    /// Maximum number of bytes.
    bytes: u64,
    /// Archives that an action needs as inputs. A fetch may download these even if no attester in
    /// the roster names them.
    needed: BTreeSet<NarHash>,
}

/// Executes actions from other attesters.
pub struct Rebuilder {
    builder: Builder,
    node: Option<NodeClient>,
    key: Attester,
    limits: Limits,
    mirrors: CurrentMirrors,
    /// `true` if the rebuilder chooses its own actions, so that a node may evict their archives.
    pub(crate) is_unattended: bool,
}

/// The result of one execution.
enum Execution {
    Built(Executed),
    /// The failure, followed by the step and the kind of failure for the statement.
    Failed(Failure, (u32, FailureKind)),
}

/// An action that can be rebuilt.
#[derive(Debug, Clone)]
pub struct Subject {
    id: ActionId,
    known: KnownAction,
    /// `true` if the action belongs to one of the owner's projects. All other actions come from
    /// peers, are shared, and must not use private inputs.
    is_own: bool,
}

impl Subject {
    /// Creates the subject for an action that this machine has evaluated. Its inputs must be in the
    /// store.
    pub(crate) fn evaluated(action: Action, name: Name) -> Self {
        let (id, sizes) = (action.id(), vec![0; action.inputs().count()]);
        Self { id, known: KnownAction { action, name: Some(name), sizes }, is_own: true }
    }

    pub fn id(&self) -> &ActionId {
        &self.id
    }

    /// Returns the name of the derivation. It may come from a peer, so it is only a hint.
    pub fn name(&self) -> Name {
        self.known.name.clone().unwrap_or_else(Name::unknown)
    }

    /// Marks the action as part of one of the owner's projects, so that it may use private
    /// inputs.
    #[must_use]
    pub fn into_own(self) -> Self {
        Self { is_own: true, ..self }
    }
}

impl Rebuilder {
    /// Creates a rebuilder. It asks peers through `node`, runs each build with `limits`, and signs
    /// with `key`.
    pub fn new(builder: Builder, node: Option<NodeClient>, key: Attester, limits: Limits) -> Self {
        Self {
            builder: builder.with_hashed_inputs(true),
            node,
            key,
            limits,
            mirrors: Arc::new(|| Ok(None)),
            is_unattended: false,
        }
    }

    pub(crate) fn with_mirrors(self, mirrors: CurrentMirrors) -> Self {
        Self { mirrors, ..self }
    }

    async fn mirrors(&self) -> Result<Option<Arc<Mirrors>>, RebuildError> {
        let current = self.mirrors.clone();
        let found = on_thread(move || current()).await;
        Ok(found
            .map_err(|source| BuildError::Io { operation: "find the group's mirrors", source })?)
    }

    pub fn store(&self) -> &Arc<Store> {
        self.builder.store()
    }

    pub fn attester(&self) -> AttesterKey {
        self.key.public()
    }

    pub fn node(&self) -> Option<&NodeClient> {
        self.node.as_ref()
    }

    /// Reloads the roster and the evidence against keys.
    pub(crate) fn trust_state(&self) -> Result<TrustState, TrustStateError> {
        let roster = attest::group::roster(self.store().home())?;
        TrustState::new(self.store().clone(), roster, None, Some(self.attester()))
    }

    /// Returns the allowance for a single execution.
    fn allowance(&self) -> Allowance {
        Allowance { bytes: self.limits.disk, needed: BTreeSet::new() }
    }

    /// Finds an action in the store, or asks the group's mirrors and the connected peers for it.
    pub async fn find(&self, id: ActionId) -> Result<Subject, RebuildError> {
        let store = self.store();
        let stored = store.action(&id)?;
        let is_own = self.own_build(&id)?.is_some();
        let is_whole = stored.iter().any(|action| action.inputs().all(|nar| store.contains(nar)));

        // Others are asked even about a known action, because they know the sizes of missing inputs.
        if !is_whole && let Some(known) = self.ask_for(id).await? {
            return Ok(Subject { id, known, is_own });
        }

        let usable = stored.filter(|_| is_whole || self.node.is_none());
        let action = usable.ok_or(RebuildError::Unknown { action: id })?;
        let name = store.realisation(&id)?.map(|built| built.name);
        let sizes = vec![0; action.inputs().count()];
        Ok(Subject { id, known: KnownAction { action, name, sizes }, is_own })
    }

    async fn ask_for(&self, id: ActionId) -> Result<Option<KnownAction>, RebuildError> {
        let from_peer = match &self.node {
            Some(node) => node.lookup(id).await?.map(|known| *known),
            None => None,
        };
        if from_peer.as_ref().is_some_and(|known| !known.sizes.contains(&0)) {
            return Ok(from_peer);
        }
        Ok(self.ask_mirrors_for(id).await?.or(from_peer))
    }

    async fn ask_mirrors_for(&self, id: ActionId) -> Result<Option<KnownAction>, RebuildError> {
        let Some(mirrors) = self.mirrors().await? else { return Ok(None) };
        Ok(on_thread(move || mirrors.action(&id)).await)
    }

    /// Returns the result of an action if this machine has executed it for one of its own projects.
    fn own_build(&self, id: &ActionId) -> Result<Option<Realisation>, LookupError> {
        Ok(self.store().realisation(id)?.filter(|built| built.derivation.is_some()))
    }

    /// Fails if an action from a peer has a private input that does not follow from the mirrors.
    async fn check_inputs(&self, subject: &Subject) -> Result<(), RebuildError> {
        let action = &subject.known.action;
        if subject.is_own || sharing::private_input(self.store(), action).is_none() {
            return Ok(());
        }

        if let Some(mirrors) = self.mirrors().await? {
            let (store, action) = (self.store().clone(), action.clone());
            on_thread(move || Disclosure::new(&store, &mirrors).share_inputs(&action)).await?;
        }
        match sharing::private_input(self.store(), action) {
            Some(nar) => Err(RebuildError::PrivateInput { action: subject.id, nar }),
            None => Ok(()),
        }
    }

    /// Executes an action, and signs the result. `progress` receives the progress of the build.
    /// Call [`Rebuilder::rebuild_inputs`] first. Otherwise, missing inputs are downloaded, and the
    /// result is only as trustworthy as those inputs.
    ///
    /// If the action has been executed here before, the recorded result is signed instead.
    ///
    /// # Errors
    ///
    /// If this returns an error, nothing has been signed.
    pub async fn rebuild(
        &self,
        subject: Subject,
        progress: &(dyn Fn(exec::Progress<'_>) + Send + Sync),
    ) -> Result<Rebuilt, RebuildError> {
        self.rebuild_within(subject, &mut self.allowance(), progress).await
    }

    async fn rebuild_within(
        &self,
        subject: Subject,
        allowance: &mut Allowance,
        progress: &(dyn Fn(exec::Progress<'_>) + Send + Sync),
    ) -> Result<Rebuilt, RebuildError> {
        let lock = self.lock(&subject).await?;
        let progress = &lock.showing(progress);
        let retractions = Retractions::load(self.store(), Some(&self.attester()))?;
        let on_record = retractions.valid_result(self.store(), &subject.id)?;
        if let Some(realisation) = on_record.filter(|known| known.transcript.is_some()) {
            let attested = attest::attest(self.store(), &self.key, &realisation)?;
            return Ok(Rebuilt::Built { realisation, attested });
        }
        let begun = Instant::now();
        let inputs = subject.known.action.inputs().copied();
        let absent = Vec::from_iter(inputs.filter(|nar| !self.store().contains(nar)));
        let execution = self.execute(&subject, allowance, progress).await;
        self.mark_repeated(&subject, absent, execution.as_ref().ok());
        self.conclude(&subject.id, subject.known, execution?, begun.elapsed())
    }

    /// Marks the `new` inputs and the outputs. Any other input may be the owner's, and only keeps the
    /// mark that it has. A failure is only logged, because the vote matters more than the room.
    fn mark_repeated(
        &self,
        subject: &Subject,
        mut new: Vec<NarHash>,
        execution: Option<&Execution>,
    ) {
        if !self.is_unattended || subject.is_own {
            return;
        }

        let marks = RetentionMarks::new(self.store().home());
        new.extend(subject.known.action.inputs().filter(|nar| marks.is_repeated(nar)));
        if let Some(Execution::Built(executed)) = execution {
            new.extend(executed.outputs.values().map(|output| output.nar));
        }
        new.retain(|nar| self.store().contains(nar));
        if let Err(error) = marks.touch_repeated(new) {
            warn!(%error, "cannot mark the archives of a repeated build");
        }
    }

    /// Executes an action `times` times (at least once), even if a result is already on record, and
    /// signs the result. If the results differ, signs a statement that the action is unstable.
    ///
    /// # Errors
    ///
    /// Returns [`RebuildError::Unstable`] if the results differ. After any other error, nothing has
    /// been signed.
    pub async fn reproduce(
        &self,
        subject: Subject,
        times: u32,
        progress: &(dyn Fn(exec::Progress<'_>) + Send + Sync),
    ) -> Result<Rebuilt, RebuildError> {
        let lock = self.lock(&subject).await?;
        let progress = &lock.showing(progress);
        let begun = Instant::now();
        let first = self.execute(&subject, &mut self.allowance(), progress).await?;
        for _ in 1..times {
            let again = self.execute(&subject, &mut self.allowance(), progress).await?;
            let same = match (&first, &again) {
                (Execution::Built(one), Execution::Built(other)) => one == other,
                (Execution::Failed(.., one), Execution::Failed(.., other)) => one == other,
                (Execution::Built(_), Execution::Failed(..))
                | (Execution::Failed(..), Execution::Built(_)) => false,
            };
            if !same {
                self.sign_failure(&subject.id, 0, FailureKind::Unstable)?;
                return Err(RebuildError::Unstable);
            }
        }
        let took = begun.elapsed() / times.max(1);
        let concluded = self.conclude(&subject.id, subject.known, first, took);
        if matches!(concluded, Err(RebuildError::Unstable)) {
            self.sign_failure(&subject.id, 0, FailureKind::Unstable)?;
        }
        concluded
    }

    /// Executes an action again to record its trace. If `call` is given, also returns the call at
    /// that position in the trace.
    ///
    /// # Errors
    ///
    /// Returns [`RebuildError::NoTrace`] if the action is a fetch.
    pub async fn trace(
        &self,
        subject: &Subject,
        call: Option<usize>,
        progress: &(dyn Fn(exec::Progress<'_>) + Send + Sync),
    ) -> Result<(Trace, Option<exec::Call>), RebuildError> {
        let Action::Build(build) = &subject.known.action else {
            return Err(RebuildError::NoTrace { action: subject.id });
        };
        let lock = self.lock(subject).await?;
        let progress = &lock.showing(progress);
        self.download_inputs(&subject.known, &mut self.allowance()).await?;
        Ok(self.builder.trace(build, self.limits, call, progress).await?)
    }

    async fn lock(&self, subject: &Subject) -> Result<ActionLock, LookupError> {
        ActionLock::acquire(self.store(), &subject.id, &subject.name(), |_| ()).await
    }

    async fn execute(
        &self,
        subject: &Subject,
        allowance: &mut Allowance,
        progress: &(dyn Fn(exec::Progress<'_>) + Send + Sync),
    ) -> Result<Execution, RebuildError> {
        let Subject { id, known, is_own } = subject;
        let build = match &known.action {
            Action::Fetch(fetch) => {
                let fetched = self.download_fetched_file(id, fetch, allowance).await?;
                // A peer that knows only hashes could name a private archive that contains the
                // file.
                let is_shared = |output: &Output| self.store().is_shared_nar(&output.nar);
                if !is_own && fetched.outputs.values().all(is_shared) {
                    self.share(&known.action)?;
                }
                return Ok(Execution::Built(fetched));
            }
            Action::Build(build) => build,
        };
        self.download_inputs(known, allowance).await?;
        self.check_inputs(subject).await?;
        if !is_own {
            self.share(&known.action)?;
        }
        let removed = self.builder.modules().remove_oldest(MODULES_BYTES_MAX);
        removed
            .map_err(|source| BuildError::Io { operation: "remove compiled modules", source })?;
        let options = exec::Options { limits: self.limits, keep_failed: None };
        match self.builder.build(build, &options, progress).await {
            Ok(built) => Ok(Execution::Built(Executed {
                outputs: built.outputs,
                transcript: built.transcript,
            })),
            Err(BuildError::Failed { failure, tail, kept }) => match failure.reproducible_failure()
            {
                Some(ending) => Ok(Execution::Failed(failure, ending)),
                None => Err(BuildError::Failed { failure, tail, kept }.into()),
            },
            Err(error) => Err(error.into()),
        }
    }

    /// Shares an action that a peer has sent.
    fn share(&self, action: &Action) -> Result<(), LookupError> {
        Ok(sharing::share_from_peer(self.store(), action)?)
    }

    /// Records and signs the result of an execution.
    fn conclude(
        &self,
        id: &ActionId,
        known: KnownAction,
        execution: Execution,
        took: Duration,
    ) -> Result<Rebuilt, RebuildError> {
        let executed = match execution {
            Execution::Built(executed) => executed,
            Execution::Failed(failure, (step, ending)) => {
                let statement = self.sign_failure(id, step, ending)?;
                return Ok(Rebuilt::Failed { failure, statement });
            }
        };
        // A peer must not replace the name that the owner's project gives to the action.
        let (derivation, name) = match self.own_build(id)? {
            Some(own) => (own.derivation, own.name),
            None => (None, known.name.unwrap_or_else(Name::unknown)),
        };
        let recorded = realise::record(
            self.store(),
            Some(&self.attester()),
            &known.action,
            derivation,
            &name,
            &executed,
            took,
        );
        let realisation = match recorded {
            Ok(recorded) => recorded.ok_or(RebuildError::Unstable)?,
            Err(RealiseError::Transcript) => return Err(RebuildError::Unstable),
            Err(error) => return Err(error.into()),
        };
        // After a failure, the next check of the installed programs sets the mark.
        let _ = crate::install_records::mark_refuted(self.store(), &[*id]);
        let attested = attest::attest(self.store(), &self.key, &realisation)?;
        Ok(Rebuilt::Built { realisation, attested })
    }

    /// Downloads the missing inputs of an action.
    async fn download_inputs(
        &self,
        known: &KnownAction,
        allowance: &mut Allowance,
    ) -> Result<(), RebuildError> {
        let inputs = known.action.inputs().zip(&known.sizes);
        let missing: BTreeMap<_, _> = inputs
            .filter(|(nar, _)| !self.store().contains(nar))
            .map(|(nar, size)| (*nar, *size))
            .collect();
        if let Some((nar, _)) = missing.iter().find(|(_, size)| **size == 0) {
            return Err(RebuildError::UnknownSize { nar: *nar });
        }
        self.download(&missing, allowance).await
    }

    async fn download(
        &self,
        missing: &BTreeMap<NarHash, u64>,
        allowance: &mut Allowance,
    ) -> Result<(), RebuildError> {
        let (bytes, limit) = (substitute::total(missing), allowance.bytes);
        allowance.bytes =
            limit.checked_sub(bytes).ok_or(RebuildError::TooLarge { bytes, limit })?;
        let mut suppliers = Suppliers::from(self.node.as_ref());
        if let Some(mirrors) = self.mirrors().await? {
            suppliers
                .0
                .insert(0, Arc::new(MirrorArchives { mirrors, store: self.store().clone() }));
        }
        Ok(suppliers.download(missing, |_, _| ()).await?)
    }

    /// Executes a fetch by downloading a copy of its file. The origin cannot be used, because an
    /// action does not record the file's locations. Attestations list the candidate archives. The
    /// hash in the action shows which candidate contains the right file.
    ///
    /// Unknown keys could name any number of large archives, so candidates are taken only from
    /// attesters in the roster. Archives that an action needs anyway are exempt.
    async fn download_fetched_file(
        &self,
        id: &ActionId,
        fetch: &FetchAction,
        allowance: &mut Allowance,
    ) -> Result<Executed, RebuildError> {
        let trust = self.trust_state()?;
        let mut candidates = BTreeSet::<Outputs>::new();
        for signed in self.store().claims(id)? {
            let Body::Built(built) = &signed.statement().body else { continue };
            let known = trust.voters().name_of(&signed.statement().attester).is_some();
            let is_needed = |output: &Output| allowance.needed.contains(&output.nar);
            if known || built.outputs.values().all(is_needed) {
                candidates.insert(built.outputs.clone());
            }
        }
        let mut failed = RebuildError::NoFile { action: *id };
        for outputs in candidates {
            let missing = outputs.values().filter(|output| !self.store().contains(&output.nar));
            let missing: BTreeMap<_, _> = missing.map(|output| (output.nar, output.size)).collect();
            match self.download(&missing, allowance).await {
                Ok(()) => {}
                Err(error) => {
                    failed = error;
                    continue;
                }
            }
            if substitute::verify(self.store(), fetch, &outputs).is_ok() {
                return Ok(realise::fetched(self.store(), outputs)?);
            }
            for nar in missing.keys() {
                self.store().discard(nar)?;
            }
        }
        Err(failed)
    }

    /// Signs a statement that an action fails, unless the action is private or the same statement
    /// has already been signed.
    fn sign_failure(
        &self,
        action: &ActionId,
        step: u32,
        ending: FailureKind,
    ) -> Result<Option<Box<Signed>>, RebuildError> {
        if self.store().claims(action)?.is_empty() && !self.store().is_shared_action(action) {
            return Ok(None);
        }
        Ok(self.key.sign_failure(self.store(), *action, step, ending)?.map(Box::new))
    }
}
