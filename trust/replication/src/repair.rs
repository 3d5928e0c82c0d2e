//! Requests a peer's heads early if it may have news that gossip has not delivered (SPEC §17.3).

use std::time::Duration;

use protocol::swarm::HeadsDigest;

use super::{NodeId, Replicator, limits::HEADS_INTERVAL};

/// Time that gossip gets to deliver news before the heads are requested.
const REPAIR_DELAY: Duration = Duration::from_millis(500);

/// Minimum pause for each received head. A peer with many feeds thus costs 10 kB per second at most.
const PAUSE_PER_HEAD: Duration = Duration::from_millis(10);

/// Minimum pause after a request has failed.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(3);

impl Replicator {
    #[doc(hidden)]
    pub fn heads_digest(&mut self) -> HeadsDigest {
        *self.digest.get_or_insert_with(|| HeadsDigest::from_heads(self.feeds.values()))
    }

    pub(super) fn on_digest(&mut self, node: NodeId, theirs: HeadsDigest) {
        let ours = self.heads_digest();
        let Some(link) = self.links.get_mut(&node) else { return };
        let is_new = link.digest.replace(theirs) != Some(theirs);
        // A restored key signs again only when its peers have sent their heads (SPEC §10.7).
        if theirs == ours && !link.owes_heads {
            link.next_heads = self.now.after(HEADS_INTERVAL);
        } else if is_new {
            self.repair(node);
        }
    }

    pub(super) fn repair(&mut self, node: NodeId) {
        if let Some(link) = self.links.get_mut(&node) {
            let due = self.now.after(REPAIR_DELAY).max(link.repair_after);
            link.next_heads = link.next_heads.min(due);
        }
    }

    /// A peer announces each digest only once, so a failed request must not end the repair.
    pub(super) fn repair_after_failure(&mut self, node: NodeId) {
        if let Some(link) = self.links.get_mut(&node).filter(|link| link.digest.is_some()) {
            link.repair_after = link.repair_after.max(self.now.after(PAUSE_AFTER_FAILURE));
            self.repair(node);
        }
    }

    pub(super) fn pace_repairs(&mut self, node: NodeId, heads: usize) {
        if let Some(link) = self.links.get_mut(&node) {
            link.repair_after =
                link.repair_after.max(self.now).after(PAUSE_PER_HEAD * heads as u32);
        }
    }
}
