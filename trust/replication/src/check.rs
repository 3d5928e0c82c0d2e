//! The invariants of the state machine, for tests and simulations.
//!
//! The invariants of downloads, lookups and peers are checked in their own modules.

use std::collections::BTreeSet;

use protocol::message::Request;

use super::{
    Replicator, Source,
    limits::{FEED_REQUESTS_MAX, OUTBOX_ITEMS_MAX, VERIFICATIONS_MAX},
};

impl Replicator {
    /// Panics if an invariant does not hold. Call this method after [`Replicator::handle`].
    pub fn check(&self) {
        self.links.check(&self.follow);
        self.unknown.check();
        self.check_requests();
        self.check_feeds();
        self.check_downloads();
        self.check_lookups();
        let is_gossip = |source: &Source| matches!(source, Source::Gossip { .. });
        let gossip = self.tasks.values().filter(|task| is_gossip(&task.source)).count();
        assert!(gossip <= VERIFICATIONS_MAX, "{gossip} gossip messages are being verified");
        assert!(self.outbox.len() <= OUTBOX_ITEMS_MAX, "{} items in the outbox", self.outbox.len());
        let next_tick = self.next_tick();
        assert!(
            next_tick.is_none_or(|due| due > self.now),
            "at {:?}, the next tick is due at {next_tick:?}",
            self.now
        );
    }

    /// Checks that all pending requests are to connected peers, and that the per-peer request
    /// counters are correct.
    fn check_requests(&self) {
        for request in self.pending_requests.values() {
            assert!(self.links.get(&request.node).is_some(), "a request to a disconnected peer");
        }
        for (node, link) in self.links.iter() {
            let requests = || self.pending_requests.values().filter(|sent| sent.node == *node);
            assert_eq!(link.pending as usize, requests().count(), "requests to {node:?}");
            let about_archives =
                requests().filter(|sent| matches!(sent.request, Request::Have { .. })).count();
            assert_eq!(
                usize::from(link.availability_pending),
                about_archives,
                "requests to {node:?} for availability"
            );
        }
        let ids = self.pending_requests.keys().chain(self.tasks.keys());
        assert!(ids.copied().all(|id| id < self.next_id), "the next id is in use");
    }

    fn check_feeds(&self) {
        let unfollowed = self.feeds.values().filter(|head| !self.follow.contains(&head.attester));
        assert_eq!(
            self.unfollowed_statements,
            unfollowed.map(|head| head.len).fold(0, u64::saturating_add),
            "the number of unfollowed statements"
        );
        let in_progress = self.feeds_in_progress();
        assert!(
            self.incomplete_feeds.iter().all(|attester| self.follow.contains(attester)),
            "an unknown feed is among the incomplete ones"
        );
        assert!(
            in_progress.len() >= FEED_REQUESTS_MAX || self.incomplete_feeds.is_subset(&in_progress),
            "an incomplete feed is not requested, although there is a free slot"
        );
        // If the requested entries are already stored locally, the request only checks for a fork,
        // so it needs no slot.
        let mut requested = BTreeSet::new();
        for sent in self.pending_requests.values() {
            if let Request::Statements { attester, from } = sent.request
                && from >= self.feed_len(&attester)
            {
                assert!(requested.insert(attester), "a feed is requested from two peers");
            }
        }
        assert!(requested.len() <= FEED_REQUESTS_MAX, "{} feeds are requested", requested.len());
    }
}
