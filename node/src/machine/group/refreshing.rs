//! The operations by which a call learns what the group says.
//!
//! A command begins with one of the `refresh` methods, and so does each step of a node's task. All
//! other code works with the version that this has left. It may still download archives, and old
//! votes with [`Call::load_votes`].

use std::sync::Arc;

use attest::judgement::TrustState;
use mirror::Mirrors;
use net::control::NodeClient;
use store::Store;
use sync::{Connection, Depth, News, Outstanding, Patience, SyncState, supplier::Suppliers};

use super::updates;
use crate::machine::{Call, LocalNode, Project, Reach, Result, Standing, notice::Notice};

#[doc(hidden)]
impl Call {
    /// Asks the group's mirrors and nodes for new versions and statements.
    pub fn refresh(&self, depth: Depth) -> Result<()> {
        self.refresh_with(depth, Patience::Normal)
    }

    /// Like [`Call::refresh`], unless the command has done that.
    pub fn refresh_once(&self) -> Result<()> {
        if self.machine.group()?.is_none() {
            return Ok(());
        }
        self.with(|request| request.depth = Depth::Reports).load_votes(&self.machine.store()?)
    }

    /// Like [`Call::refresh`], if the group's set is the project. The user's own project may not
    /// need the group at all.
    pub fn refresh_for(&self, project: &Project, depth: Depth) -> Result<()> {
        if !project.means_set() {
            return Ok(());
        }
        self.refresh(depth)
    }

    /// Like [`Call::refresh_for`], for a program, which may come from the group's set even in the
    /// directory of a project.
    pub fn refresh_for_program(&self, project: &Project) -> Result<()> {
        if project.file.is_some() || project.root.is_some() {
            return Ok(());
        }
        self.refresh_once()
    }

    /// Like [`Call::refresh`], for a command that accepts no bytes. If no source answers within a
    /// second, tells the age of the store's knowledge, and returns an offline call.
    pub fn refresh_for_listing(&self) -> Result<Self> {
        self.refresh_with(Depth::Reports, Patience::Listing)?;
        Ok(self.after_listing_refresh())
    }

    /// Like [`Call::refresh_for_listing`], without the warnings about the group.
    pub fn refresh_quietly_for_listing(&self) -> Result<Self> {
        self.unattended().refresh_with(Depth::Reports, Patience::Listing)?;
        Ok(self.after_listing_refresh())
    }

    /// Returns what the group's users wait for, if this machine is a member's or an admin's.
    pub fn outstanding(&self, trust: &TrustState) -> Result<Option<Outstanding>> {
        Ok(self.offline_client().outstanding(trust)?)
    }

    /// Returns `true` if the command has asked the group for news.
    pub fn has_refreshed(&self) -> bool {
        self.request.sync_state.last().is_some()
    }

    /// Like [`Call::refresh`], for each turn of a loop. A recent refresh is not repeated.
    pub fn refresh_unless_recent(&self, store: &Arc<Store>, depth: Depth) -> Result<()> {
        self.tell_news(self.client()?.refresh_unless_recent(store, depth)?)
    }

    /// Downloads the old votes that the command's refresh has skipped.
    ///
    /// A command for the user's own project cannot know at its start whether it needs the group,
    /// and must not wait for it in vain. Its refresh happens here, when it first needs a vote.
    pub fn load_votes(&self, store: &Arc<Store>) -> Result<()> {
        if self.request.refreshes_itself {
            return self.ask_mirrors(store);
        }
        self.tell_news(self.client()?.load(store, self.request.depth)?)
    }
}

impl Call {
    fn refresh_with(&self, depth: Depth, patience: Patience) -> Result<()> {
        if self.machine.group()?.is_none() {
            return Ok(());
        }
        self.tell_news(self.client()?.refresh(&self.machine.store()?, depth, patience)?)
    }

    fn after_listing_refresh(&self) -> Self {
        if !self.request.sync_state.last().is_some_and(|last| last.is_cut_off()) {
            return self.clone();
        }

        let answered_at = self.offline_client().answered_at();
        self.machine.tell(Notice::OldKnowledge { answered_at });
        self.offline().with(|request| {
            request.is_group_silent = true;
            request.sync_state = SyncState::default();
        })
    }

    /// Returns the mirrors of the last refresh.
    pub(crate) fn mirrors(&self) -> Option<Arc<Mirrors>> {
        self.request.sync_state.last()?.mirrors()
    }

    /// Repeats the refresh with the timeouts of a fetch, if a mirror's fault may have passed.
    /// Returns `true` if it has.
    pub(crate) fn insist(&self, store: &Arc<Store>, depth: Depth) -> Result<bool> {
        let Some(news) = self.client()?.insist(store, depth)? else { return Ok(false) };
        self.tell_news(news).map(|()| true)
    }

    fn tell_news(&self, news: News) -> Result<()> {
        let Some((replaced, current)) = news.replaced.zip(self.machine.group()?) else {
            return Ok(());
        };
        updates::tell(self, Some(&replaced), &current)
    }

    /// Returns a call that downloads even long feeds completely, to audit or to relay them.
    #[must_use]
    pub fn with_whole_feeds(&self) -> Self {
        self.with(|request| request.depth = Depth::WholeFeeds)
    }

    /// Replaces all excerpts with whole feeds, for an operation that searches the store's
    /// statements.
    pub fn require_whole_feeds(&self, store: &Arc<Store>) -> Result<()> {
        if self.offline_client().partial_feed(store)?.is_none() {
            return Ok(());
        }

        self.with_whole_feeds().load_votes(store)?;
        Ok(self.offline_client().check_whole_feeds(store)?)
    }

    /// Returns the state of the group, without using the network.
    pub fn standing(&self, store: &Arc<Store>) -> Result<Option<Standing>> {
        Ok(self.judging_client(None)?.standing(store)?)
    }

    /// Fails if the group can accept nothing. Its set may then be outdated, with known faults.
    pub(crate) fn check_quorum(&self, store: &Arc<Store>) -> Result<()> {
        Ok(self.standing(store)?.map_or(Ok(()), |standing| standing.check_quorum())?)
    }

    /// Returns a client for the running node, or starts a temporary node if `reach` allows it. A
    /// temporary node runs until it is dropped. Waits some seconds for statements from
    /// mirrors and peers.
    pub fn node(
        &self,
        store: &Arc<Store>,
        reach: Reach,
    ) -> Result<(Option<NodeClient>, Option<LocalNode>)> {
        let client = self.client()?;
        let connection = client.connect(store, reach, self.request.depth)?;
        if reach != Reach::Offline {
            self.load_votes(store)?;
        }

        client.wait_for_peers(&connection)?;
        Ok((connection.node, connection.temporary_node))
    }

    /// Like [`Call::node`], but does not wait.
    pub fn connect(
        &self,
        store: &Arc<Store>,
        reach: Reach,
    ) -> Result<(Option<NodeClient>, Option<LocalNode>)> {
        let Connection { node, temporary_node } =
            self.client()?.connect(store, reach, self.request.depth)?;
        Ok((node, temporary_node))
    }

    /// Returns the mirrors and the peers of `node`. The mirrors come first, unless one is failing.
    pub fn suppliers(&self, store: &Arc<Store>, node: Option<&NodeClient>) -> Result<Suppliers> {
        Ok(self.client()?.suppliers(store, node)?)
    }

    /// Reports the peers that a node is not connected to. Their votes may be missing.
    pub fn report_absent(&self, node: &NodeClient) -> Result<()> {
        Ok(self.offline_client().report_absent(node)?)
    }

    /// Returns the names of the peers that a node is not connected to.
    pub fn absent(&self, node: &NodeClient) -> Result<Vec<String>> {
        Ok(self.offline_client().absent(node)?)
    }
}
