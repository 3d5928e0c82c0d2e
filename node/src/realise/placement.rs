//! Decides where a build runs: on the owner's cluster, at trusted builders, or here (SPEC §20.4,
//! §20.5). Whatever the others cannot do is done here.

use std::{io, sync::Arc, time::Duration};

use attest::{Attester, judgement::TrustState, sharing};
use cluster::Cluster;
use exec::{BuildError, Builder, Executor, Outcome, Progress, Watcher};
use protocol::{
    action::Action,
    derivation::{Derivation, Kind},
    name::Name,
    output::Outputs,
};
use store::{Fact, LookupError};
use tokio::sync::{Semaphore, SetOnce};
use trust::policy::Preset;

use super::{Event, Executed, Observer, RealiseError, RealiseOptions};
use crate::{
    builders::{self, Ballot, Builders},
    running::ActionLock,
    schedule::Task,
};

/// Maximum number of actions that wait for trusted builders at once.
const BALLOTS_MAX: usize = 64;

/// The time beyond the limit of a build that a builder may need for its inputs, in seconds.
const TRANSFER_SECONDS: u64 = 600;

/// The other machines that may execute builds.
#[derive(Default)]
pub(crate) enum Helpers {
    #[default]
    None,
    Cluster(Box<OwnCluster>),
    Builders(Box<Builders>),
}

pub(crate) struct OwnCluster {
    pub(crate) cluster: Cluster,
    pub(crate) trust: TrustState,
    /// Set if no further actions are sent.
    pub(crate) stopped: SetOnce<()>,
}

impl OwnCluster {
    fn may_build(&self, package: &Name) -> bool {
        let policy = self.trust.policy().for_package(package);
        let only_self = || {
            policy.rule().voters().iter().all(|voter| voter.name().as_str() == trust::roster::SELF)
        };
        !policy.preset().map_or_else(only_self, |preset| preset == Preset::LocalOnly)
    }

    /// Returns `true` unless a vote, or an earlier local execution, has other outputs.
    fn is_unopposed(
        &self,
        action: &Action,
        package: &Name,
        outputs: &Outputs,
    ) -> Result<bool, LookupError> {
        Ok(self
            .trust
            .judge(action, package)?
            .reasoning
            .sides
            .iter()
            .all(|side| side.outputs == *outputs))
    }
}

impl Helpers {
    /// Returns the number of actions that may be elsewhere at once.
    pub(super) fn jobs(&self) -> Option<usize> {
        match self {
            Self::Cluster(own) if !own.stopped.initialized() => {
                Some(own.cluster.settings().jobs.get().into())
            }
            Self::Builders(_) => Some(BALLOTS_MAX),
            _ => None,
        }
    }

    pub(crate) async fn cancel(&self) {
        if let Self::Cluster(own) = self {
            own.cluster.cancel().await;
        }
    }

    /// Returns an earlier result of the cluster, if it may replace a local build.
    pub(crate) fn result(
        &self,
        action: &Action,
        package: &Name,
    ) -> Result<Option<Outputs>, LookupError> {
        let Self::Cluster(own) = self else { return Ok(None) };
        let Some(outputs) =
            own.cluster.results.get(&action.id()).filter(|_| own.may_build(package))
        else {
            return Ok(None);
        };
        Ok(own.is_unopposed(action, package, &outputs)?.then_some(outputs))
    }
}

/// The result of a task.
pub(super) enum Placed {
    Here(Executed),
    /// Outputs that must be neither recorded as a local build nor signed.
    Elsewhere(Outputs),
}

/// One task, with all places where it could run.
pub(super) struct Placement<'p> {
    pub(super) builder: &'p Builder,
    pub(super) helpers: &'p Helpers,
    /// One permit for each local job.
    pub(super) slots: &'p Semaphore,
    pub(super) options: &'p Arc<RealiseOptions>,
    pub(super) observer: &'p Arc<dyn Observer>,
    pub(super) task: &'p Task,
    pub(super) derivation: &'p Derivation,
    pub(super) lock: &'p ActionLock,
}

impl Watcher for Placement<'_> {
    fn progress(&self, progress: Progress<'_>) {
        self.lock.showing(|progress: Progress<'_>| {
            self.observer.on_event(&self.task.derivation, Event::Building(progress))
        })(progress);
    }

    fn place(&self, place: &str) {
        self.observer.on_place(&self.task.derivation, place);
    }

    fn warn(&self, message: &str) {
        self.observer.on_warning(&self.task.derivation, message);
    }
}

fn unrecorded(source: io::Error) -> RealiseError {
    RealiseError::Io { what: "record the result of the cluster", source }
}

impl Placement<'_> {
    pub(super) fn show_notices(&self) {
        for notice in crate::notices::from_log(self.builder.store(), &self.task.action.id()) {
            self.warn(&format!("{}: {notice}", self.derivation.name()));
        }
    }

    pub(super) async fn execute(&self) -> Result<Placed, RealiseError> {
        if let Kind::Fetch(fetch) = self.derivation.kind() {
            let _slot = self.slots.acquire().await;
            return super::fetch_file(self.builder, self.options, self.task, fetch, self.observer)
                .await
                .map(Placed::Here);
        }
        let outcome = match self.helpers {
            Helpers::Cluster(own) if own.may_build(self.derivation.name()) => {
                self.on_cluster(own).await?
            }
            _ => match self.at_builders().await? {
                Some(outputs) => return Ok(Placed::Elsewhere(outputs)),
                None => self.here().await?,
            },
        };
        let Outcome { outputs, usage, transcript } = outcome;
        self.observer.on_event(&self.task.derivation, Event::Used(usage));
        Ok(match transcript {
            Some(transcript) => Placed::Here(Executed { outputs, transcript }),
            None => Placed::Elsewhere(outputs),
        })
    }

    /// Records and signs the result of a local execution, and returns its outputs.
    pub(super) fn record(
        &self,
        executed: Executed,
        took: Duration,
    ) -> Result<Outputs, RealiseError> {
        let Self { builder, options, observer, task, derivation, .. } = self;
        let own = options.attester.as_ref().map(Attester::public);
        let recorded = super::record(
            builder.store(),
            own.as_ref(),
            &task.action,
            Some(task.derivation),
            derivation.name(),
            &executed,
            took,
        )?;
        // A signing error does not make the execution fail, because the recorded result can be
        // signed later. `sign_all` tries again and reports the error once.
        if let Some(recorded) = recorded
            && let Ok(Some(attested)) =
                super::sign(builder.store(), options, &task.action, &recorded)
        {
            observer.on_event(&task.derivation, Event::Attested(&attested));
        }
        Ok(executed.outputs)
    }

    async fn run(&self, executor: &dyn Executor) -> Result<Outcome, BuildError> {
        let (Action::Build(action), Kind::Build(build)) =
            (&self.task.action, self.derivation.kind())
        else {
            unreachable!("a build resolves to a build")
        };
        let options = exec::Options {
            limits: self.options.limits.for_derivation(&build.limits),
            keep_failed: self.options.keep_failed.as_ref().map(|to| to.join(build.name.as_str())),
        };
        executor.run(action, &options, self).await
    }

    async fn here(&self) -> Result<Outcome, BuildError> {
        if !matches!(self.helpers, Helpers::None) {
            self.place("here");
        }
        let _slot = self.slots.acquire().await;
        self.run(self.builder).await
    }

    async fn on_cluster(&self, own: &OwnCluster) -> Result<Outcome, RealiseError> {
        let (action, package) = (&self.task.action, self.derivation.name());
        let result = tokio::select! {
            biased;
            () = own.stopped.wait() => return Ok(self.here().await?),
            result = self.run(&own.cluster) => result,
        };
        let remote = match result {
            Err(BuildError::Io { source, .. }) if source.kind() == std::io::ErrorKind::TimedOut => {
                self.warn(&format!("building `{package}` here, because {source}"));
                return Ok(self.here().await?);
            }
            Err(BuildError::Io { source, .. }) => {
                if own.stopped.set(()).is_ok() {
                    self.warn(&format!("building here, because the cluster has failed: {source}"));
                    own.cluster.cancel().await;
                }
                return Ok(self.here().await?);
            }
            // Only a local build leaves files to keep.
            Err(BuildError::Failed { .. }) if self.options.keep_failed.is_some() => {
                return Ok(self.here().await?);
            }
            result => result?,
        };
        if !own.cluster.draws_sample()
            && own.is_unopposed(action, package, &remote.outputs).map_err(RealiseError::Lookup)?
        {
            own.cluster.results.add(&action.id(), &remote.outputs).map_err(unrecorded)?;
            return Ok(remote);
        }
        let local = self.here().await;
        let differs = match &local {
            Ok(local) => local.outputs != remote.outputs,
            Err(BuildError::Failed { failure, .. }) => failure.reproducible_failure().is_some(),
            Err(_) => false,
        };
        if !differs {
            return Ok(local?);
        }
        let _ = own.stopped.set(());
        own.cluster.results.discard().map_err(unrecorded)?;
        let why =
            "a local execution has another result; all results of the cluster are now discarded";
        Err(RealiseError::Io { what: "trust the cluster", source: io::Error::other(why) })
    }

    /// Returns the outputs if trusted builders have made them accepted, and supplied them.
    pub(super) async fn at_builders(&self) -> Result<Option<Outputs>, RealiseError> {
        let (Helpers::Builders(builders), Some(substituter)) =
            (self.helpers, &self.options.substituter)
        else {
            return Ok(None);
        };
        let (store, action, package) =
            (self.builder.store(), &self.task.action, self.derivation.name());
        let share = |outputs: &Outputs| {
            sharing::share(store, action, outputs)
                .map_err(|error| RealiseError::Lookup(error.into()))
        };
        store.record_all(&[Fact::Action(action.clone())]).map_err(RealiseError::Record)?;
        share(&Outputs::new())?;
        let time_max =
            Duration::from_secs(self.options.limits.seconds.saturating_add(TRANSFER_SECONDS));
        let verdict = builders
            .vote(&Ballot { action, package, time_max, watcher: self })
            .await
            .map_err(RealiseError::Lookup)?;
        let Some(outputs) = verdict.accepted() else { return Ok(None) };
        if verdict.reasoning.alarm {
            self.observer
                .on_event(&self.task.derivation, Event::Alarm { name: package, verdict: &verdict });
        }
        if let Err(error) = substituter.download_outputs(store, action, outputs, |_, _| ()).await {
            self.warn(&error.to_string());
            return Ok(None);
        }
        // The store may have had the outputs as private archives.
        share(outputs)?;
        self.place(&builders::place(
            verdict.reasoning.sides[0].votes.iter().map(|vote| &vote.voter),
        ));
        Ok(Some(outputs.clone()))
    }
}
