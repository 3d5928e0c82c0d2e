//! Asks the group's nodes for votes and for new versions, as `mirrors.rs` asks its mirrors.

use std::time::Duration;

use net::control::{ControlError, NodeClient};
use protocol::secret::Secret;
use trust::group::{Chain, GroupError};

use super::{LISTING_TIMEOUT, LastRefresh, Patience, versions};
use crate::{
    Event, GroupClient, Result,
    state::NodesAsked,
    supplier::{Supplier as _, UpdateError},
};

/// Time that nodes get to connect if a mirror has already answered.
const CONNECT_TIME: Duration = Duration::from_secs(2);

/// Returns `true` if this machine has an address beside those of its loopback interface.
fn has_network() -> bool {
    if_addrs::get_if_addrs()
        .map_or(true, |all| all.iter().any(|one| !one.is_loopback() && !one.is_link_local()))
}

impl GroupClient {
    /// Waits until the store has the votes that the peers of `node` have.
    pub(super) fn ask_nodes(&self, node: &NodeClient, sources: &LastRefresh) -> Result<NodesAsked> {
        let has_mirror = sources.has_working_mirror();
        let is_synced = if sources.patience == Patience::Listing {
            let left = LISTING_TIMEOUT.saturating_sub(sources.at.elapsed());
            self.block_on(wait_for_connected_peers(node, left))??
        } else {
            self.block_on(wait_for_votes(node, has_mirror))??
        };

        let status = self.block_on(node.status())??;
        let is_alone = status.peers.is_empty();
        if !is_synced && !is_alone {
            self.notify(Event::NotSynced);
        }

        let group_peers = self.block_on(self.peers.handle().group_peers())?;
        let has_answer = !group_peers.nodes.is_empty() || self.files.is_listed()?;
        let is_cut_off = !has_answer && !has_mirror && self.files.has_nodes()?;
        if is_cut_off && !has_network() {
            self.notify(Event::Offline { answered_at: self.answered_at() });
        } else {
            self.report_absent(node)?;
            if is_cut_off {
                self.notify(Event::NoNodeAnswers);
            }
        }

        Ok(NodesAsked { has_answer, is_alone, has_absent: !status.absent.is_empty() })
    }

    /// Adds the versions after `known` that peers have. They must agree with those that mirrors
    /// have already added. `secret` is that of a link.
    pub(crate) fn advance_by_nodes(
        &self,
        chain: &mut Chain,
        known: u64,
        secret: Option<Secret>,
    ) -> Result<()> {
        let handle = self.peers.handle();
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
                    if self.files.document()?.is_some()
                        && let Some(rival) = rival
                    {
                        self.files.remember_split([rival.clone(), offer])?;
                    }
                    return Err(fork.into());
                }
            }
        }
        Ok(())
    }
}

/// Like [`wait_for_votes`], but gives up on the peers that have not connected within `timeout`.
async fn wait_for_connected_peers(
    node: &NodeClient,
    timeout: Duration,
) -> Result<bool, UpdateError> {
    if node.wait_for_sync(timeout).await? {
        return Ok(true);
    }

    // The node would wait for its other dials too, so only statements that are still on their way
    // justify more time.
    let status = node.status().await?;
    if status.peers.is_empty() || !status.absent.is_empty() && status.feeds.missing == 0 {
        return Ok(true);
    }
    wait_for_votes(node, false).await
}

/// Returns `false` if the peers have stopped sending before everything has arrived.
async fn wait_for_votes(node: &NodeClient, has_mirror: bool) -> Result<bool, UpdateError> {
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
