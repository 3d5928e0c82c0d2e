//! The peers that download the same archive as this node, and the order of pieces that lets them
//! help each other (SPEC §18.3).

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{
    swarm::{Holdings, PIECES_MAX, PieceSet},
    time::Time,
};

use super::NodeId;

/// Maximum number of pieces among which the rarest is chosen.
const CANDIDATES_MAX: usize = 256;

/// Interval at which a peer of the crowd is asked if this node has nothing new to report.
const QUIET_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Default)]
pub(super) struct Crowd {
    /// The pieces that this node can pass on. Those from an earlier process lack their proofs.
    pub(super) stored: PieceSet,
    /// The peers that have only a part of the archive.
    parts: BTreeMap<NodeId, Holdings>,
    reports: BTreeMap<NodeId, Report>,
}

/// The last holdings that were sent to a peer.
#[derive(Debug, Clone)]
struct Report {
    holdings: Holdings,
    at: Time,
}

impl Crowd {
    pub(super) fn insert(&mut self, node: NodeId, holdings: Holdings) {
        self.parts.insert(node, holdings);
    }

    /// Removes a peer that has finished its download, or given up. Returns `true` if it had a part.
    pub(super) fn remove(&mut self, node: &NodeId) -> bool {
        self.parts.remove(node).is_some()
    }

    pub(super) fn contains(&self, node: &NodeId) -> bool {
        self.parts.contains_key(node)
    }

    pub(super) fn forget_report(&mut self, node: &NodeId) {
        self.reports.remove(node);
    }

    /// Returns `true` if a source of the archive has this piece.
    pub(super) fn has(&self, source: &NodeId, piece: u64) -> bool {
        self.parts.get(source).is_none_or(|part| part.stored.contains(piece))
    }

    /// Returns the piece of a source that the fewest peers have or await. `salt` breaks ties, so
    /// that nodes which begin at once request different pieces.
    pub(super) fn rarest(&self, source: &NodeId, wanted: &BTreeSet<u64>, salt: u64) -> Option<u64> {
        let copies = |piece| {
            let has = |part: &&Holdings| part.stored.contains(piece) || part.coming.contains(piece);
            self.parts.values().filter(has).count()
        };
        let end = if self.contains(source) { PIECES_MAX } else { u64::MAX };
        let offered = wanted.range(..end).copied().filter(|piece| self.has(source, *piece));
        offered
            .take(CANDIDATES_MAX)
            .min_by_key(|piece| (copies(*piece), (piece + 1).wrapping_mul(salt)))
    }

    /// Returns `true` if a peer should get this node's holdings now. A peer outside the crowd gets
    /// them only once, because it reports by itself when it begins to download.
    pub(super) fn is_report_due(&self, node: &NodeId, holdings: &Holdings, now: Time) -> bool {
        self.reports.get(node).is_none_or(|last| {
            self.contains(node)
                && (last.holdings != *holdings || last.at.after(QUIET_INTERVAL) <= now)
        })
    }

    pub(super) fn reported(&mut self, node: NodeId, holdings: Holdings, now: Time) {
        self.reports.insert(node, Report { holdings, at: now });
    }
}
