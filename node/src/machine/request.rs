//! The terms of a [`Call`], and the ways to derive a call with other terms.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
};

use serde_json::Value;
use tokio::time::Instant;

use super::{
    AuthorLink, BuildOptions, Call,
    group::contact::Contact,
    purpose::{Authorship, Feeds, Purpose},
};

/// The terms of one call: its purpose, its voters, and the sources that it may ask.
#[derive(Clone, Default)]
pub(crate) struct Request {
    pub(crate) purpose: Purpose,
    /// Replaces the configured policy and that of the group.
    pub(crate) policy: Option<Value>,
    /// A further voter and mirror, for one package.
    pub(crate) author: Option<AuthorLink>,
    pub(crate) authorship: Authorship,
    /// `true` if nothing may be requested from servers or peers.
    pub(crate) offline: bool,
    pub(crate) feeds: Feeds,
    /// The options for the outputs that evaluations read.
    pub(crate) reading: BuildOptions,
    /// The absolute path of a directory that serves as a further mirror.
    pub(crate) mirror_copy: Option<PathBuf>,
    /// The time at which operations fail with [`super::Error::TimeUp`].
    pub(crate) deadline: Option<Instant>,
    /// The last answers of the mirrors and nodes. Requests that ask for the same feeds share them.
    pub(crate) contact: Arc<Mutex<Option<Contact>>>,
}

impl Call {
    /// Returns a call with changed terms. This call keeps its own.
    pub(crate) fn with(&self, change: impl FnOnce(&mut Request)) -> Self {
        let mut call = self.clone();
        change(&mut call.request);
        call
    }

    pub(crate) fn with_purpose(&self, purpose: Purpose) -> Self {
        self.with(|request| request.purpose = purpose)
    }

    pub(crate) fn with_policy(&self, policy: Option<Value>) -> Self {
        self.with(|request| request.policy = policy)
    }

    /// Returns a call that builds nothing, not even for its evaluations.
    pub(crate) fn without_builds(&self) -> Self {
        match self.request.purpose.may_build() {
            true => self.with_purpose(Purpose::Judge),
            false => self.clone(),
        }
    }

    /// Returns a call that uses only the store: it asks no source, and builds nothing.
    pub(crate) fn within_store(&self) -> Self {
        self.without_builds().with(|request| {
            request.offline = true;
            request.contact = Arc::default();
        })
    }

    /// Returns a call that shows nothing, and cannot be interrupted.
    pub(crate) fn unattended(&self) -> Self {
        Self { machine: self.machine.unattended(), request: self.request.clone() }
    }
}
