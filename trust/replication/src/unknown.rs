//! Storage accounting for evidence about unknown keys. These keys have no vote on the node, which
//! only relays their feeds.

use std::collections::{BTreeMap, BTreeSet};

use protocol::key::AttesterKey;

use super::limits::{
    REMOVED_FEEDS_MAX, UNKNOWN_BYTES_MAX, UNKNOWN_FEED_BYTES_MAX, UNKNOWN_FEED_BYTES_MIN,
};

/// The space used by evidence about unknown keys, in bytes.
#[derive(Debug, Clone, Default)]
pub(super) struct UnknownFeeds {
    feeds: BTreeMap<AttesterKey, u64>,
    /// The sum of `feeds`, in which each key counts as at least [`UNKNOWN_FEED_BYTES_MIN`].
    total: u64,
    /// Keys whose evidence was removed to make room. They are not requested again.
    removed: BTreeSet<AttesterKey>,
}

impl UnknownFeeds {
    /// Returns `true` if more evidence about a key may be stored.
    pub(super) fn admits(&self, attester: &AttesterKey) -> bool {
        !self.removed.contains(attester)
            && self.feeds.get(attester).is_none_or(|bytes| *bytes < UNKNOWN_FEED_BYTES_MAX)
    }

    /// Returns `true` if the evidence about a key was removed to make room.
    pub(super) fn is_removed(&self, attester: &AttesterKey) -> bool {
        self.removed.contains(attester)
    }

    /// Returns the quota cost of adding `new` bytes of evidence about a key.
    pub(super) fn cost(&self, attester: &AttesterKey, new: u64) -> u64 {
        match self.feeds.get(attester) {
            Some(known) => counted(known.saturating_add(new)) - counted(*known),
            None => counted(new),
        }
    }

    /// Charges `new` bytes of evidence to a key.
    pub(super) fn count(&mut self, attester: AttesterKey, new: u64) {
        self.total += self.cost(&attester, new);
        *self.feeds.entry(attester).or_default() += new;
    }

    /// Charges new evidence to a key. Returns the keys whose evidence must be removed to make room.
    /// The largest feeds are removed first. This protects new attesters, whose feeds are short.
    pub(super) fn add(&mut self, attester: AttesterKey, new: u64) -> Vec<AttesterKey> {
        self.count(attester, new);
        let mut removed = Vec::new();
        while self.total > UNKNOWN_BYTES_MAX {
            let largest = self.feeds.iter().max_by_key(|(_, bytes)| **bytes);
            let Some(largest) = largest.map(|(attester, _)| *attester) else { break };
            self.forget(&largest);
            if self.removed.len() >= REMOVED_FEEDS_MAX {
                self.removed.clear();
            }
            self.removed.insert(largest);
            removed.push(largest);
        }
        removed
    }

    /// Stops counting a key, because it is now followed or because its evidence was removed.
    pub(super) fn forget(&mut self, attester: &AttesterKey) {
        self.total -= self.feeds.remove(attester).map_or(0, counted);
        self.removed.remove(attester);
    }

    /// Returns the total number of bytes.
    pub(super) fn total(&self) -> u64 {
        self.total
    }

    pub(super) fn check(&self) {
        assert!(self.total <= UNKNOWN_BYTES_MAX, "{} bytes of unknown keys", self.total);
        assert!(self.removed.len() <= REMOVED_FEEDS_MAX, "{} removed feeds", self.removed.len());
    }

    /// Checks that `total` matches `feeds`. This is too slow for simulations, which call `check`
    /// after every input.
    #[cfg(test)]
    fn check_total(&self) {
        self.check();
        let counted: u64 = self.feeds.values().map(|bytes| counted(*bytes)).sum();
        assert_eq!(self.total, counted, "the bytes of unknown keys");
        assert!(self.removed.iter().all(|key| !self.feeds.contains_key(key)), "a removed feed");
    }
}

/// Returns the number of bytes charged for a key that uses `bytes`.
fn counted(bytes: u64) -> u64 {
    bytes.max(UNKNOWN_FEED_BYTES_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: u64) -> AttesterKey {
        let mut bytes = [9; 32];
        bytes[..8].copy_from_slice(&n.to_be_bytes());
        AttesterKey::from_bytes(bytes)
    }

    /// Long feeds are evicted to make room for new ones, and are not requested again.
    #[test]
    fn largest_feed_is_removed_first() {
        let mut feeds = UnknownFeeds::default();
        let count = UNKNOWN_BYTES_MAX / UNKNOWN_FEED_BYTES_MAX;
        for n in 0..count {
            assert_eq!(feeds.add(key(n), UNKNOWN_FEED_BYTES_MAX - u64::from(n != 7)), []);
            feeds.check_total();
        }
        assert!(!feeds.admits(&key(7)) && feeds.admits(&key(8)) && feeds.admits(&key(count)));
        assert_eq!(feeds.add(key(count), 300), [key(7)]);
        assert_eq!(feeds.add(key(count), 300), []);
        feeds.check_total();
        assert!(!feeds.admits(&key(7)) && feeds.admits(&key(count)));
        feeds.forget(&key(7));
        assert!(feeds.admits(&key(7)), "the key was followed in the meantime");
    }

    /// Each key is charged a minimum size, which limits the number of keys.
    #[test]
    fn number_of_keys_is_limited() {
        let mut feeds = UnknownFeeds::default();
        let count = UNKNOWN_BYTES_MAX / UNKNOWN_FEED_BYTES_MIN;
        assert!((0..count).all(|n| feeds.add(key(n), 1).is_empty()));
        assert_eq!(feeds.add(key(count), 1).len(), 1);
        feeds.check_total();
    }
}
