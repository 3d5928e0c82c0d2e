//! Remembers a client's last refresh, with its depth and its silent sources.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Instant,
};

use mirror::{Address, Fault, LightFeeds, Mirrors};
use protocol::id::{GroupId, NarHash};

/// The base of each archive that a command may download.
#[derive(Clone, Default)]
pub(crate) struct Bases(Arc<Mutex<BTreeMap<NarHash, NarHash>>>);

impl Bases {
    pub(crate) fn get(&self, nar: &NarHash) -> Option<NarHash> {
        lock(&self.0).get(nar).copied()
    }

    pub(crate) fn set(&self, nar: NarHash, base: NarHash) {
        lock(&self.0).insert(nar, base);
    }
}

/// The part of the members' feeds that a client downloads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Depth {
    /// The last report of each long feed. If this machine cannot rely on reports, it gets the
    /// votes.
    Reports,
    /// The parts of long feeds that its verdicts need.
    #[default]
    Votes,
    WholeFeeds,
}

/// The time that the sources get to answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Patience {
    /// One second, for a caller that accepts no bytes.
    Listing,
    Normal,
    /// The timeouts and retries of fetches.
    Long,
}

/// The last refresh of a group. All clones share it.
#[derive(Clone)]
pub struct SyncState {
    pub(crate) own: Arc<GroupState>,
    first: Arc<GroupState>,
    further: Arc<Mutex<BTreeMap<GroupId, Arc<GroupState>>>>,
}

#[derive(Default)]
pub(crate) struct GroupState {
    last: Mutex<Option<LastRefresh>>,
    pub(crate) bases: Bases,
    /// The archives that have been requested together with their details.
    pub(crate) early: Mutex<BTreeSet<NarHash>>,
}

impl Default for SyncState {
    fn default() -> Self {
        let first = Arc::<GroupState>::default();
        Self { own: first.clone(), first, further: Arc::default() }
    }
}

/// The sources that a refresh has asked, and their answers.
#[derive(Clone)]
pub struct LastRefresh {
    /// The time at which the sources were asked for new versions.
    pub(crate) at: Instant,
    pub(crate) depth: Depth,
    pub(crate) patience: Patience,
    /// `None` if the client is offline.
    pub(crate) mirrors: Option<Arc<Mirrors>>,
    /// `false` if the group has only nodes.
    pub(crate) has_mirrors: bool,
    /// The first fault of each mirror.
    pub(crate) faults: Arc<Mutex<Vec<Arc<Fault>>>>,
    pub(crate) light: Option<Arc<LightFeeds>>,
    pub(crate) nodes: NodesAsked,
}

/// The result of asking the nodes.
#[derive(Clone, Copy, Default)]
pub(crate) struct NodesAsked {
    /// `true` if a node of the group has answered, or if the group lists this machine's own node.
    pub(crate) has_answer: bool,
    /// `true` if no peer at all has connected, from the group or from outside.
    pub(crate) is_alone: bool,
    /// `true` if a named node has not connected.
    pub(crate) has_absent: bool,
}

/// A source that may have votes or archives which it has not sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unreached {
    Mirror(Address),
    Nodes,
}

impl SyncState {
    /// Returns the same command's state for a further group, or with `None` for the first one.
    #[must_use]
    pub fn for_group(&self, further: Option<GroupId>) -> Self {
        let own = match further {
            Some(id) => lock(&self.further).entry(id).or_default().clone(),
            None => self.first.clone(),
        };
        Self { own, ..self.clone() }
    }

    /// Returns `true` once for an archive that was downloaded before anyone could show progress.
    pub fn take_early(&self, nar: &NarHash) -> bool {
        lock(&self.own.early).remove(nar)
    }

    pub fn last(&self) -> Option<LastRefresh> {
        lock(&self.own.last).clone()
    }

    pub(crate) fn set(&self, last: Option<LastRefresh>) {
        *lock(&self.own.last) = last;
    }
}

impl LastRefresh {
    pub fn mirrors(&self) -> Option<Arc<Mirrors>> {
        self.mirrors.clone()
    }

    pub fn has_working_mirror(&self) -> bool {
        self.has_mirrors && self.mirrors.as_ref().is_some_and(|mirrors| !mirrors.is_cut_off())
    }

    /// Returns the first fault of each mirror, or `None` if the client is offline.
    pub fn faults(&self) -> Option<Vec<Arc<Fault>>> {
        self.mirrors.as_ref()?;
        Some(lock(&self.faults).clone())
    }

    /// Returns `true` if the client is online, but neither a mirror nor a node works.
    pub fn is_cut_off(&self) -> bool {
        self.mirrors.is_some() && !self.has_working_mirror() && !self.nodes.has_answer
    }

    pub fn unreached(&self) -> Option<Unreached> {
        if let Some(mirror) = self.mirrors.as_ref()?.unreached() {
            return Some(Unreached::Mirror(mirror));
        }
        if self.is_cut_off() { Some(Unreached::Nodes) } else { None }
    }
}

pub(crate) fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}
