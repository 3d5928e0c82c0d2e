//! Keeps the sources of a running download up to date.

use std::time::Duration;

use protocol::{id::NarHash, limits::PIECE_BYTES, swarm::Holdings, time::Time};

use super::{Download, SearchState};
use crate::{Effect, NodeId, Replicator};

/// Time after which a download first looks for further sources, and the interval from then on.
pub(super) const WIDEN_DELAY: Duration = Duration::from_secs(1);
const WIDEN_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum time to wait for peers that themselves lack the missing pieces.
const STARVATION_TIMEOUT: Duration = Duration::from_secs(20);

impl Download {
    pub(super) fn add_source(&mut self, node: NodeId) {
        if !self.dropped.contains(&node) {
            self.sources.entry(node).or_default();
        }
    }

    pub(super) fn drop_source(&mut self, node: NodeId) {
        self.sources.remove(&node);
        self.crowd.remove(&node);
        self.dropped.insert(node);
    }

    pub(super) fn forget_peer(&mut self, node: &NodeId) {
        self.sources.remove(node);
        self.crowd.remove(node);
        self.crowd.forget_report(node);
        self.dropped.remove(node);
    }

    /// Returns `true` if no connected peer is likely to send another piece.
    pub(super) fn is_starved(&self, now: Time) -> bool {
        let is_useless = |source| self.crowd.rarest(source, &self.unrequested, 0).is_none();
        self.sources.is_empty()
            || self.requested.is_empty()
                && self.progress_at.after(STARVATION_TIMEOUT) <= now
                && self.sources.keys().all(is_useless)
    }

    fn holdings(&self) -> Holdings {
        Holdings {
            stored: self.crowd.stored.clone(),
            coming: self.requested.keys().copied().collect(),
        }
    }
}

impl Replicator {
    /// Asks the peers and the hash table again about each download that takes a while.
    pub(crate) fn widen_downloads(&mut self, effects: &mut Vec<Effect>) {
        for (nar, download) in &mut self.downloads.archives {
            // A download without sources has its own search, which must be able to end.
            if download.widen_at > self.now
                || download.is_starved(self.now)
                || download.search == SearchState::Verifying
            {
                continue;
            }
            download.widen_at = self.now.after(WIDEN_INTERVAL);
            let others =
                self.links.iter_mut().filter(|(node, _)| !download.sources.contains_key(node));
            for (_, link) in others {
                link.unqueried.insert(*nar);
            }
            effects.push(Effect::Search { nar: *nar });
        }
    }

    /// Asks a peer again about all downloads.
    pub(crate) fn query_again(&mut self, node: NodeId) {
        let Some(link) = self.links.get_mut(&node) else { return };
        link.unqueried = self.downloads.wanted();
        for download in self.downloads.archives.values_mut() {
            download.crowd.forget_report(&node);
        }
    }

    /// Handles a peer's part of an archive. `None` means that the peer is not downloading it.
    pub(crate) fn on_holdings(&mut self, node: NodeId, nar: NarHash, holdings: Option<Holdings>) {
        let Some(link) = self.links.get_mut(&node) else { return };
        let Some(download) = self.downloads.archives.get_mut(&nar) else { return };
        match holdings {
            Some(holdings) if !download.dropped.contains(&node) => {
                download.crowd.insert(node, holdings);
                download.add_source(node);
            }
            // The peer has probably finished.
            None if download.crowd.remove(&node) => {
                download.sources.remove(&node);
                link.unqueried.insert(nar);
            }
            Some(_) | None => {}
        }
    }

    /// Returns the archives about which a peer should get a report now.
    #[doc(hidden)]
    pub fn due_holdings(&self, node: NodeId) -> Vec<NarHash> {
        let is_due = |download: &Download| {
            download.size > PIECE_BYTES
                && download.crowd.is_report_due(&node, &download.holdings(), self.now)
        };
        let archives = self.downloads.archives.iter();
        archives.filter(|(_, download)| is_due(download)).map(|(nar, _)| *nar).collect()
    }

    /// Returns this node's part of an archive, and records that a peer gets it.
    #[doc(hidden)]
    pub fn holdings_for(&mut self, node: NodeId, nar: &NarHash) -> Option<Holdings> {
        self.links.get(&node)?;
        let download = self.downloads.archives.get_mut(nar)?;
        let holdings = download.holdings();
        download.crowd.reported(node, holdings.clone(), self.now);
        Some(holdings)
    }
}
