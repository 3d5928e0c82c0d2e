//! Asks the mirrors and the nodes for new versions of the group and for new votes. `round.rs` has
//! the order of the requests, and `versions.rs` adopts a version.

mod branches;
mod mirrors;
mod nodes;
mod round;
pub(crate) mod versions;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use attest::key::Doubt;
use net::{control::NodeClient, driver::NodeStatus, peers::PeersFile};
use store::Store;
use trust::group::{Document, GroupError};

pub use self::mirrors::CurrentMirrors;
pub(crate) use self::mirrors::advance;
use self::round::{Round, Task};
use crate::{
    Depth, Error, Event, GroupClient, LastRefresh, Patience, Result, SyncState, state::lock,
};

/// Maximum age of a refresh that is not repeated.
const RECENT_AGE_MAX: Duration = Duration::from_secs(30);

/// Maximum time for which [`Patience::Listing`] waits for an answer.
const LISTING_TIMEOUT: Duration = Duration::from_secs(1);

/// The change that a refresh has brought.
#[must_use]
#[derive(Default)]
pub struct News {
    /// The version before the refresh, if the client has adopted a later one.
    pub replaced: Option<Document>,
}

impl GroupClient {
    /// Asks all mirrors and nodes, stores their new statements, and adopts their new versions.
    /// Fails if the group has split.
    pub fn refresh(&self, store: &Arc<Store>, depth: Depth, patience: Patience) -> Result<News> {
        let before = self.files.document()?;
        let was_split = self.settings.offline || self.files.split()?.is_some();
        let run = || self.run_round(store, depth, Task::Refresh(patience));
        match run() {
            // The admins may have ended a split that this machine sees only now.
            Err(Error::Group(GroupError::Fork(_))) if !was_split => run()?,
            result => result?,
        }

        if depth == Depth::Reports && self.passes_over_replaced_set()? {
            _ = self.load(store, Depth::Votes)?;
        }

        let current = self.files.document()?.map(|current| current.id());
        Ok(News { replaced: before.filter(|before| Some(before.id()) != current) })
    }

    /// Like [`GroupClient::load`], but also refreshes if the last refresh is half a minute old.
    /// Loops call this, so that short steps do not flood the sources.
    pub fn refresh_unless_recent(&self, store: &Arc<Store>, depth: Depth) -> Result<News> {
        if self.state.last().is_some_and(|last| last.at.elapsed() >= RECENT_AGE_MAX) {
            return self.refresh(store, depth, Patience::Normal);
        }
        self.load(store, depth)
    }

    /// Downloads the old votes that the last refresh has skipped, and adopts no version. If there
    /// was no refresh yet, this is the first one.
    pub fn load(&self, store: &Arc<Store>, depth: Depth) -> Result<News> {
        let Some(last) = self.state.last() else {
            return self.refresh(store, depth, Patience::Normal);
        };

        if !self.settings.offline && last.depth < self.possible_depth(depth)? {
            self.run_round(store, depth, Task::Deepen(last))?;
        }
        Ok(News::default())
    }

    /// Downloads the feed of [`crate::Terms::author`], and adopts no version of the group.
    pub fn load_author(&self, store: &Arc<Store>, depth: Depth) -> Result<()> {
        let membership = self.files.membership()?;
        let sources = self.prepare_refresh(membership.as_ref(), Patience::Normal)?;
        self.run_round(store, depth, Task::Deepen(sources))
    }

    /// Repeats the last refresh with the timeouts of a fetch, if a mirror's fault may have passed.
    /// Returns `None` if there is no reason to. Only an operation that lacks votes waits so long.
    pub fn insist(&self, store: &Arc<Store>, depth: Depth) -> Result<Option<News>> {
        let last = self.state.last().filter(|last| last.patience != Patience::Long);
        let Some(mirror) = last.and_then(|last| last.mirrors?.unreached()) else { return Ok(None) };

        self.notify(Event::WaitingForMirror(&mirror));
        self.refresh(store, depth, Patience::Long).map(Some)
    }

    /// Returns the last time at which a source of the group has answered, if that is known.
    pub fn answered_at(&self) -> Option<u64> {
        let bytes = self.cache.get(self.answer_key().as_bytes())?;
        Some(u64::from_le_bytes(bytes.try_into().ok()?))
    }

    fn answer_key(&self) -> String {
        format!("last answer for {:?}", self.files.directory)
    }

    /// Returns `depth`, unless that is too little for this machine.
    pub(crate) fn possible_depth(&self, depth: Depth) -> Result<Depth> {
        if depth == Depth::Reports && !self.relies_on_results()? {
            return Ok(Depth::Votes);
        }
        Ok(depth)
    }

    /// Returns a client that uses the sources of an unfinished refresh.
    pub(crate) fn with_sources(&self, sources: &LastRefresh) -> Self {
        let state = SyncState::default();
        state.set(Some(sources.clone()));
        Self { state, ..self.clone() }
    }

    fn run_round(&self, store: &Arc<Store>, depth: Depth, task: Task) -> Result<()> {
        let is_refresh = matches!(task, Task::Refresh(_));
        let Some(mut last) = Round::new(self, store, depth, task).run()? else { return Ok(()) };

        if last.light.is_none() {
            last.light = Some(self.load_light_feeds(store, last.mirrors.clone())?);
        }
        if is_refresh {
            last.at = Instant::now();
        }
        if is_refresh && last.mirrors.is_some() && !last.is_cut_off() {
            self.cache.put(self.answer_key().as_bytes(), &attest::now().to_le_bytes());
        }
        self.state.set(Some(last));
        self.record_news(store)
    }

    /// Updates the admitted nodes, the agreed rule and the confirmed sets from the members' new
    /// statements.
    fn record_news(&self, store: &Arc<Store>) -> Result<()> {
        let Some(group) = self.files.membership()? else { return Ok(()) };
        self.settle_remembered(store, &group)?;
        let mut standing = self.standing_in(&group, store)?;
        self.record_admission(&standing)?;
        self.forget_ended_disputes(store, &group, &standing.trust)?;

        // The old members may have acknowledged a set before they have approved their successors.
        self.confirm_sets(&standing.trust, &group.chain)?;
        if self.advance_agreement(&standing.trust, &group.chain)? {
            standing = self.standing_in(&group, store)?;
            self.confirm_sets(&standing.trust, &group.chain)?;
        }

        self.notify(Event::Standing(&standing));
        if let Some(held) = self.held_set(&standing.trust)? {
            self.notify(Event::HeldSet(&held));
        }
        Ok(())
    }

    /// Lets a member sign again after a reboot, if its feed reaches others only through mirrors,
    /// and all of them have answered (SPEC §10.7). `node` is the status of the running node.
    pub fn confirm_feed(&self, last: &LastRefresh, node: Option<&NodeStatus>) -> Result<()> {
        let keys = self.files.keys();
        if keys.has_node()
            && keys.doubt()? == Some(Doubt::Rebooted)
            && self.terms.author.is_none()
            && lock(&last.faults).is_empty()
            && self.files.member_name()?.is_some()
            && !self.files.has_nodes()?
            && PeersFile::new(&self.files.home).read()?.peers.is_empty()
            // The peers of a running node may still supply entries of this key's feed.
            && node.is_none_or(|node| node.synced_key.is_some() && node.feeds.missing == 0)
        {
            keys.change_doubt(|doubt| doubt.filter(|doubt| *doubt != Doubt::Rebooted))?;
        }
        Ok(())
    }

    /// Returns the status of the store's node, or `None` if no node listens on its socket.
    fn running_status(&self) -> Result<Option<NodeStatus>> {
        let Ok(node) = NodeClient::connect(&self.files.home) else { return Ok(None) };
        Ok(self.block_on(node.status())?.map(Some)?)
    }
}
