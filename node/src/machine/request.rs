//! The terms of a [`Call`], and the ways to derive a call with other terms.

use std::{path::PathBuf, sync::Arc, time::Duration};

use serde_json::Value;
use sync::{Depth, SyncState};
use tokio::time::Instant;
use trust::group::Document;

use super::{
    AuthorLink, BuildOptions, Call, Frontend, Machine,
    purpose::{Authorship, Purpose, SetChoice},
};

/// The terms of one call: its purpose, its voters, and the sources that it may ask.
#[derive(Clone, Default)]
pub(crate) struct Request {
    pub(crate) purpose: Purpose,
    /// Replaces the configured policy and that of the group.
    pub(crate) policy: Option<Value>,
    /// `true` if the user has typed the policy, so that no local build can waive it.
    pub(crate) is_binding: bool,
    /// `true` if the call builds, seeds or reports for the group. Each user then applies the rule
    /// that they have agreed to, so this machine's does not matter.
    pub(crate) is_for_others: bool,
    /// `true` if the call will download each package that it looks up.
    pub(crate) is_installing: bool,
    /// `true` if a version of a crate that this machine has chosen does not count.
    pub(crate) needs_listed_crates: bool,
    /// A further voter and mirror, for one package.
    pub(crate) author: Option<AuthorLink>,
    pub(crate) authorship: Authorship,
    /// The revision whose files replace those of the project's checkout.
    pub(crate) commit: Option<String>,
    /// `true` if nothing may be requested from servers or peers.
    pub(crate) offline: bool,
    /// `true` if the call is offline only because its group is silent. Other servers may answer.
    pub(crate) is_group_silent: bool,
    /// The part of the feeds that the call loads when it needs old votes.
    pub(crate) depth: Depth,
    /// The options for the outputs that evaluations read.
    pub(crate) reading: BuildOptions,
    /// The absolute path of a directory that serves as a further mirror.
    pub(crate) mirror_copy: Option<PathBuf>,
    pub(crate) limit: Limit,
    pub(crate) set_choice: SetChoice,
    /// The last refresh, which all calls of a command share.
    pub(crate) sync_state: SyncState,
    /// `true` in the calls of released programs: see `compat/refreshing.rs`.
    pub(crate) refreshes_itself: bool,
}

/// The conditions on which operations fail with [`super::Error::TimeUp`].
#[derive(Clone, Default)]
pub(crate) struct Limit {
    pub(crate) deadline: Option<Instant>,
    /// Returns `true` once nobody wants the result any more.
    pub(crate) is_withdrawn: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
}

impl Limit {
    pub(crate) async fn reached(&self) {
        let time_up = tokio::time::sleep_until(self.deadline.unwrap_or_else(Instant::now));
        tokio::select! {
            () = time_up, if self.deadline.is_some() => {}
            () = self.withdrawal() => {}
        }
    }

    async fn withdrawal(&self) {
        let Some(is_withdrawn) = &self.is_withdrawn else { return std::future::pending().await };
        while !is_withdrawn() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}

#[doc(hidden)]
impl Call {
    /// Returns a call with the default terms, whatever the machine's public fields say.
    pub fn new(machine: Machine) -> Self {
        Self { machine, request: Request::default() }
    }

    /// Returns a call with changed terms. This call keeps its own.
    pub(crate) fn with(&self, change: impl FnOnce(&mut Request)) -> Self {
        let mut call = self.clone();
        change(&mut call.request);
        call
    }

    pub fn with_purpose(&self, purpose: Purpose) -> Self {
        self.with(|request| request.purpose = purpose)
    }

    /// `policy` replaces the configured one and that of the group.
    pub fn with_policy(&self, policy: Option<Value>) -> Self {
        self.with(|request| request.policy = policy)
    }

    /// With `is_binding`, an execution on this machine is only one of the policy's votes.
    pub fn with_binding_policy(&self, is_binding: bool) -> Self {
        self.with(|request| request.is_binding = is_binding)
    }

    /// `directory` is absolute, and serves as a further mirror.
    pub fn with_mirror_copy(&self, directory: Option<PathBuf>) -> Self {
        self.with(|request| request.mirror_copy = directory)
    }

    /// `revision` names the commit whose files replace those of the project's checkout.
    pub fn with_commit(&self, revision: Option<String>) -> Self {
        self.with(|request| request.commit = revision)
    }

    /// `options` apply to the outputs that evaluations read.
    pub fn with_reading(&self, options: BuildOptions) -> Self {
        self.with(|request| request.reading = options)
    }

    pub fn with_set_choice(&self, choice: SetChoice) -> Self {
        self.with(|request| request.set_choice = choice)
    }

    /// Returns a call whose workers run this process's own image, even after its file has gone.
    pub fn with_own_image(&self) -> std::io::Result<Self> {
        let mut call = self.clone();
        call.machine.workers = platform::process::own_executable()?;
        Ok(call)
    }

    pub fn with_frontend(&self, frontend: Arc<dyn Frontend>) -> Self {
        Self {
            machine: Machine { frontend, ..self.machine.clone() },
            request: self.request.clone(),
        }
    }

    /// Returns a call that requests nothing from servers or peers.
    pub fn offline(&self) -> Self {
        self.with(|request| {
            request.offline = true;
            request.is_group_silent = false;
        })
    }

    pub fn is_offline(&self) -> bool {
        self.request.offline
    }

    /// Returns a call for servers outside the group, whose silence says nothing about them.
    pub(crate) fn beyond_group(&self) -> Self {
        self.with(|request| {
            request.offline &= !request.is_group_silent;
            request.is_group_silent = false;
        })
    }

    /// Returns a call that builds nothing, not even for its evaluations.
    pub(crate) fn without_builds(&self) -> Self {
        match self.request.purpose.may_build() {
            true => self.with_purpose(Purpose::Judge),
            false => self.clone(),
        }
    }

    /// Returns a call that uses only the store: it asks no source, and builds nothing.
    pub fn within_store(&self) -> Self {
        self.without_builds().offline().with(|request| request.sync_state = SyncState::default())
    }

    /// Returns a silent call that judges by the group's policy, and builds nothing.
    pub(crate) fn read_only_view(&self, group: &Document) -> Self {
        self.unattended().without_builds().with(|request| {
            request.policy = Some(group.terms().policy.clone());
            request.is_for_others = true;
            request.limit.deadline = None;
        })
    }

    /// Returns a call that shows nothing, and cannot be interrupted.
    pub fn unattended(&self) -> Self {
        Self { machine: self.machine.unattended(), request: self.request.clone() }
    }
}
