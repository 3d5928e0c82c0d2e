//! Lets a node skip each feed if it lacks many of its entries. A user who relies on the members' signed
//! results needs only the end of each feed (SPEC §26.4).

use protocol::{key::AttesterKey, time::Time};

use super::{NodeId, Replicator};

/// A peer's copy of a followed feed that this node does not request.
#[derive(Debug, Clone, Copy)]
pub struct Skipped {
    pub node: NodeId,
    pub attester: AttesterKey,
    /// The number of entries that the peer has announced.
    pub len: u64,
}

#[doc(hidden)]
impl Replicator {
    /// Sets the maximum number of missing entries for which a followed feed is requested. With a limit,
    /// no other feed is requested at all.
    pub fn limit_gaps(&mut self, gap_max: Option<u64>, now: Time) {
        if std::mem::replace(&mut self.gap_max, gap_max) != gap_max {
            self.on_follow(self.follow.clone(), now);
        }
    }

    /// Returns the copies that exceed that limit.
    pub fn skipped(&self) -> Vec<Skipped> {
        let mut skipped = Vec::new();
        for (node, link) in self.links.iter() {
            for (attester, head) in &link.announced {
                if head.len > self.feed_len(attester) && !self.is_within_reach(attester, head.len) {
                    skipped.push(Skipped { node: *node, attester: *attester, len: head.len });
                }
            }
        }
        skipped
    }

    /// Returns `true` if a copy with `len` entries has new ones, and not too many.
    pub(super) fn is_within_reach(&self, attester: &AttesterKey, len: u64) -> bool {
        let gap = len.saturating_sub(self.feed_len(attester));
        gap > 0 && self.gap_max.is_none_or(|max| gap <= max)
    }
}
