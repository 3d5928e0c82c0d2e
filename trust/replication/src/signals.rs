//! Handles the messages with which the nodes of a group compare feeds and share downloads.

use protocol::{
    id::NarHash,
    swarm::{HeadsDigest, Holdings},
    time::Time,
};

use super::{Effect, Input, NodeId, Replicator};

/// An input that results from the messages of SPEC §17.5.
#[derive(Debug, Clone)]
pub enum Signal {
    /// A peer has sent the digest of its feeds.
    Digest { node: NodeId, digest: HeadsDigest },
    /// A peer has got this node's pass, so it may now have more to offer.
    Admitted { node: NodeId },
    /// A peer has sent its part of an archive, or `None` if it is not downloading the archive.
    Holdings { node: NodeId, nar: NarHash, holdings: Option<Holdings> },
    /// Running downloads may look for further sources.
    Widen,
}

#[doc(hidden)]
impl Replicator {
    /// Shuffles the order of pieces with a random number.
    pub fn shuffle(&mut self, salt: u64) {
        self.downloads.salt = salt;
    }

    /// Like [`Replicator::handle`].
    pub fn signal(&mut self, signal: Signal, now: Time) -> Vec<Effect> {
        self.now = now;
        let mut effects = Vec::new();
        match signal {
            Signal::Digest { node, digest } => self.on_digest(node, digest),
            Signal::Admitted { node } => self.query_again(node),
            Signal::Holdings { node, nar, holdings } => self.on_holdings(node, nar, holdings),
            Signal::Widen => self.widen_downloads(&mut effects),
        }
        effects.extend(self.handle(Input::Tick, now));
        effects
    }

    /// Counts a request against a peer's rate limit. Returns `false` if it must be dropped.
    pub fn allows_request(&mut self, node: NodeId, now: Time) -> bool {
        self.links.get_mut(&node).is_some_and(|link| link.requests.take(1, now))
    }
}
