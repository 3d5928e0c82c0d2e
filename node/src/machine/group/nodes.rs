//! Asks the group's nodes for votes and for new versions, as `contact.rs` asks its mirrors.

use std::time::Duration;

use net::{
    control::{ControlError, NodeClient},
    tickets,
};
use protocol::secret::Secret;
use trust::group::{Chain, Document, GroupError};

use crate::{
    machine::{
        Call, Event, Machine, Result,
        group::{rival_versions, versions},
        notice::Notice,
    },
    supplier::Supplier as _,
};

/// Time that nodes get to connect if a mirror has already answered.
const CONNECT_TIME: Duration = Duration::from_secs(2);

/// Interval at which a waiting command checks whether a node of the group has connected.
const COMPANY_INTERVAL: Duration = Duration::from_millis(20);

/// The result of asking the nodes.
#[derive(Clone, Copy, Default)]
pub(super) struct NodesAsked {
    /// `true` if a node of the group has answered, or if the group lists this machine's own node.
    pub(super) has_answer: bool,
    /// `true` if no peer at all has connected, from the group or from outside.
    pub(super) is_alone: bool,
    /// `true` if a named node has not connected.
    pub(super) has_absent: bool,
}

impl Call {
    /// Waits until the store has the votes that the peers of `node` have.
    pub(super) fn ask_nodes(&self, node: &NodeClient, has_mirror: bool) -> Result<NodesAsked> {
        let is_synced = self.block_on(wait_for_votes(node, has_mirror))??;
        let status = self.block_on(node.status())??;
        let is_alone = status.peers.is_empty();
        if !is_synced && !is_alone {
            self.machine.notify(Event::NotSynced);
        }
        self.report_absent(node)?;

        let company = self.block_on(self.machine.handle().company())?;
        let has_answer = !company.nodes.is_empty() || self.machine.is_listed()?;
        if !has_answer && !has_mirror && self.machine.group_has_nodes()? {
            self.machine.tell(Notice::NoNodeAnswers);
        }

        Ok(NodesAsked { has_answer, is_alone, has_absent: !status.absent.is_empty() })
    }

    /// Returns `true` as soon as a node of the group is connected, if this call has just waited in
    /// vain for another one. A command can start several temporary nodes, and should wait only
    /// once.
    pub(crate) fn reaches_survivor(&self, node: &NodeClient) -> Result<bool> {
        if !self
            .last_contact()
            .is_some_and(|contact| contact.nodes.has_answer && contact.nodes.has_absent)
        {
            return Ok(false);
        }

        let handle = self.machine.handle();
        let survivor = async {
            while handle.company().await.nodes.is_empty() {
                tokio::time::sleep(COMPANY_INTERVAL).await;
            }
        };
        self.block_on(async {
            tokio::select! {
                () = survivor => true,
                _ = node.statements() => false,
            }
        })
    }

    /// Adds the versions after `known` that peers have. They must agree with those that mirrors
    /// have already added. `secret` is that of a link.
    pub(super) fn advance_by_nodes(
        &self,
        chain: &mut Chain,
        known: u64,
        secret: Option<Secret>,
    ) -> Result<()> {
        let handle = self.machine.handle();
        let mut number = known;
        while number <= chain.current().terms().number {
            number += 1;
            let files = self.block_on(handle.versions(number, secret))?;
            let offers = versions::parse_offers(&files);
            for offer in offers.filter(|offer| offer.terms().number == number) {
                // Any other error only shows that the peer has joined another group.
                if let Err(fork @ GroupError::Fork(_)) = chain.adopt(offer.clone(), attest::now()) {
                    let rival =
                        chain.versions().iter().find(|version| version.terms().number == number);
                    if self.machine.group()?.is_some()
                        && let Some(rival) = rival
                    {
                        rival_versions::remember(&self.machine, [rival.clone(), offer])?;
                    }
                    return Err(fork.into());
                }
            }
        }
        Ok(())
    }
}

/// Returns `false` if the peers have stopped sending before everything has arrived.
async fn wait_for_votes(
    node: &NodeClient,
    has_mirror: bool,
) -> Result<bool, crate::supplier::UpdateError> {
    if has_mirror
        && !node.wait_for_sync(CONNECT_TIME).await?
        && node.status().await?.peers.is_empty()
    {
        return Ok(false);
    }

    // The feeds of a large set take a newcomer several waits. Each wait must bring a full message,
    // so that a peer cannot hold up the command by sending a trickle.
    loop {
        let before = followed_statements(node).await?;
        let is_synced = node.statements().await?;
        let expected = before + protocol::limits::MESSAGE_ITEMS_MAX as u64;
        if is_synced || followed_statements(node).await? < expected {
            return Ok(is_synced);
        }
    }
}

/// Returns the number of statements in the feeds that the node follows.
async fn followed_statements(node: &NodeClient) -> Result<u64, ControlError> {
    let feeds = node.status().await?.feeds;
    Ok(feeds.statements.saturating_sub(feeds.unfollowed_statements))
}

impl Machine {
    pub(crate) fn group_has_nodes(&self) -> Result<bool> {
        Ok(self.group()?.is_some_and(|group| tickets::knows_nodes(self.home(), &group)))
    }

    /// Returns `true` if the group's document names this store's node.
    pub(super) fn is_listed(&self) -> Result<bool> {
        self.group()?.map_or(Ok(false), |group| self.is_listed_in(&group))
    }

    pub(super) fn is_listed_in(&self, group: &Document) -> Result<bool> {
        if !self.keys().has_node() {
            return Ok(false);
        }
        Ok(group.lists(self.keys().node()?.verifying_key().as_bytes()))
    }
}
