//! The state of each connected peer, and the limits that apply to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use protocol::{
    id::{NarHash, StatementId},
    key::AttesterKey,
    message::{FeedHead, ProofsDigest},
    swarm::HeadsDigest,
};

use super::limits::{
    ANNOUNCED_UNKNOWN_MAX, BAN_DURATION, BANNED_NODES_MAX, GOSSIP_RATE, REBUILD_REQUEST_RATE,
    REQUEST_RATE, RateLimit, STRIKE_LIFE, STRIKES_MAX, UNKNOWN_ADDRESSES_MAX, UNKNOWN_RATE,
};
use super::{Misbehaviour, NodeId, Time};

const STRIKE_LIFE_MILLIS: u64 = STRIKE_LIFE.as_millis() as u64;

/// All connected peers.
#[derive(Debug, Clone, Default)]
pub(super) struct Links {
    links: BTreeMap<NodeId, Link>,
    /// The time at which each ban ends.
    banned: BTreeMap<NodeId, Time>,
    /// Bytes of evidence about unknown keys, keyed by the sender's address. These limits outlive
    /// the connections, so a peer gains nothing by reconnecting. Addresses that have used none of
    /// their quota are omitted. `None` stands for all peers without an address, and for any
    /// additional addresses once the map is full.
    unknown_bytes: BTreeMap<Option<IpAddr>, TokenBucket>,
}

/// The state of one connected peer.
#[derive(Debug, Clone)]
pub(super) struct Link {
    address: Option<IpAddr>,
    /// The announced heads of followed feeds.
    pub(super) announced: BTreeMap<AttesterKey, AnnouncedHead>,
    /// The announced lengths of unfollowed feeds for which this node is missing entries.
    pub(super) unknown: BTreeMap<AttesterKey, u64>,
    /// For each followed key, the proofs most recently requested from this peer.
    requested_proofs: BTreeMap<AttesterKey, ProofsDigest>,
    /// Like `requested_proofs`, but for unknown keys. Cleared when full.
    requested_unknown_proofs: BTreeMap<AttesterKey, ProofsDigest>,
    /// Keys whose proofs will be requested. The flag is `true` if the key is followed.
    pub(super) queued_proofs: BTreeSet<(bool, AttesterKey)>,
    /// Time of the next request for heads.
    pub(super) next_heads: Time,
    /// Earliest time to which lost news can move `next_heads`.
    pub(super) repair_after: Time,
    /// The digest in the peer's last greeting.
    pub(super) digest: Option<HeadsDigest>,
    /// `true` if the last request for heads has failed.
    pub(super) owes_heads: bool,
    /// Number of pages of heads that will still be accepted before `next_heads`, including the page
    /// already requested.
    pub(super) pages_left: u32,
    /// Number of requests awaiting a response.
    pub(super) pending: u32,
    /// The archives that the peer has not been asked about yet.
    pub(super) unqueried: BTreeSet<NarHash>,
    pub(super) availability_pending: bool,
    /// Number of consecutive busy responses to availability requests.
    pub(super) busy_count: u32,
    /// Number of requested pieces that have not arrived yet.
    pub(super) pieces: usize,
    /// Speed at which the peer sends, in bytes per second, or 0 if unknown.
    pub(super) speed: u64,
    /// Earliest time of the next request for archives or pieces.
    pub(super) resume_at: Time,
    strikes: u32,
    /// The number of `strikes` that were given for timeouts.
    timeouts: u32,
    /// Start of the period after which the next strike expires.
    strikes_since: Time,
    pub(super) requests: TokenBucket,
    pub(super) gossip: TokenBucket,
    pub(super) rebuild_requests: TokenBucket,
}

/// The head of a feed, as announced by a peer.
#[derive(Debug, Clone, Copy)]
pub(super) struct AnnouncedHead {
    pub(super) len: u64,
    /// The last entry, if the peer has announced its id.
    pub(super) last: Option<StatementId>,
}

impl AnnouncedHead {
    /// Returns `true` if the feed has the same length as the local copy, but a different last entry.
    pub(super) fn contradicts(&self, known: &FeedHead) -> bool {
        known.len > 0 && self.len == known.len && self.last.is_some_and(|last| last != known.last)
    }
}

impl Links {
    /// Adds a connected peer. `wanted` lists the archives to ask the peer about.
    pub(super) fn add(
        &mut self,
        node: NodeId,
        address: Option<IpAddr>,
        wanted: BTreeSet<NarHash>,
        now: Time,
    ) -> Result<(), Misbehaviour> {
        self.banned.retain(|_, until| *until > now);
        self.unknown_bytes.retain(|_, bucket| !bucket.is_full(now));
        if self.banned.contains_key(&node) {
            return Err(Misbehaviour::Banned);
        }
        self.links.entry(node).or_insert(Link {
            address,
            announced: BTreeMap::new(),
            unknown: BTreeMap::new(),
            requested_proofs: BTreeMap::new(),
            requested_unknown_proofs: BTreeMap::new(),
            queued_proofs: BTreeSet::new(),
            next_heads: now,
            repair_after: now,
            digest: None,
            owes_heads: false,
            pages_left: 0,
            pending: 0,
            unqueried: wanted,
            availability_pending: false,
            busy_count: 0,
            pieces: 0,
            speed: 0,
            resume_at: now,
            strikes: 0,
            timeouts: 0,
            strikes_since: now,
            requests: TokenBucket::new(REQUEST_RATE),
            gossip: TokenBucket::new(GOSSIP_RATE),
            rebuild_requests: TokenBucket::new(REBUILD_REQUEST_RATE),
        });
        Ok(())
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        self.links.remove(&node);
    }

    /// Returns the key in `unknown_bytes` to which a peer's evidence is charged.
    fn unknown_source(&self, node: &NodeId) -> Option<IpAddr> {
        let address = self.links.get(node)?.address;
        let has_place = self.unknown_bytes.len() < UNKNOWN_ADDRESSES_MAX
            || self.unknown_bytes.contains_key(&address);
        address.filter(|_| has_place)
    }

    fn unknown_bucket(&mut self, node: &NodeId) -> &mut TokenBucket {
        let source = self.unknown_source(node);
        self.unknown_bytes.entry(source).or_insert_with(|| TokenBucket::new(UNKNOWN_RATE))
    }

    /// Returns `true` if a peer may still send evidence about unknown keys.
    pub(super) fn may_send_unknown(&self, node: &NodeId, now: Time) -> bool {
        let bucket = self.unknown_bytes.get(&self.unknown_source(node));
        bucket.is_none_or(|bucket| bucket.has_any(now))
    }

    /// Counts `n` bytes of requested evidence about unknown keys, even if they exceed the limit.
    pub(super) fn charge_unknown(&mut self, node: &NodeId, n: u64, now: Time) {
        if n > 0 {
            self.unknown_bucket(node).charge(n, now);
        }
    }

    /// Counts `n` bytes of evidence about unknown keys if they are within the limit. Otherwise,
    /// returns `false`.
    pub(super) fn take_unknown(&mut self, node: &NodeId, n: u64, now: Time) -> bool {
        n == 0 || self.unknown_bucket(node).take(n, now)
    }

    /// Adds strikes for misbehaviour. Returns `true` if the peer must be disconnected.
    pub(super) fn strike(&mut self, node: NodeId, reason: Misbehaviour, now: Time) -> bool {
        let Some(link) = self.links.get_mut(&node) else { return false };
        link.expire_strikes(now);
        link.timeouts += u32::from(reason == Misbehaviour::Timeout);
        link.strikes += match reason {
            Misbehaviour::CorruptPiece => STRIKES_MAX,
            Misbehaviour::Forged | Misbehaviour::ProtocolViolation => 4,
            Misbehaviour::Timeout | Misbehaviour::Banned => 1,
        };
        let is_banned = link.strikes >= STRIKES_MAX;
        if is_banned && self.banned.len() < BANNED_NODES_MAX {
            self.banned.insert(node, now.after(BAN_DURATION));
        }
        is_banned
    }

    pub(super) fn get(&self, node: &NodeId) -> Option<&Link> {
        self.links.get(node)
    }

    pub(super) fn get_mut(&mut self, node: &NodeId) -> Option<&mut Link> {
        self.links.get_mut(node)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&NodeId, &Link)> {
        self.links.iter()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&NodeId, &mut Link)> {
        self.links.iter_mut()
    }

    pub(super) fn len(&self) -> usize {
        self.links.len()
    }

    pub(super) fn check(&self, followed: &BTreeSet<AttesterKey>) {
        assert!(self.banned.len() <= BANNED_NODES_MAX, "{} banned nodes", self.banned.len());
        let addresses = self.unknown_bytes.len();
        assert!(addresses <= UNKNOWN_ADDRESSES_MAX + 1, "{addresses} addresses");
        for (node, link) in &self.links {
            assert!(!self.banned.contains_key(node), "{node:?} is connected and banned");
            assert!(link.strikes < STRIKES_MAX, "{node:?} is connected with too many strikes");
            assert!(link.timeouts <= link.strikes, "{node:?} has more timeouts than strikes");
            assert!(
                link.announced.keys().all(|attester| followed.contains(attester)),
                "an announcement of {node:?} is in the wrong list"
            );
            assert!(link.unknown.len() <= ANNOUNCED_UNKNOWN_MAX, "{node:?} announces too much");
            assert!(
                link.requested_proofs.len() <= followed.len()
                    && link.requested_unknown_proofs.len() <= ANNOUNCED_UNKNOWN_MAX,
                "{node:?} is asked for too many proofs"
            );
        }
    }
}

impl Link {
    /// Returns the current number of strikes.
    pub(super) fn strikes(&self, now: Time) -> u32 {
        let forgotten = now.0.saturating_sub(self.strikes_since.0) / STRIKE_LIFE_MILLIS;
        self.strikes.saturating_sub(u32::try_from(forgotten).unwrap_or(u32::MAX))
    }

    /// Removes expired strikes. Otherwise, every peer would eventually be banned if its connection
    /// lasted long enough.
    fn expire_strikes(&mut self, now: Time) {
        self.strikes = self.strikes(now);
        self.timeouts = self.timeouts.min(self.strikes);
        let elapsed = now.0.saturating_sub(self.strikes_since.0) % STRIKE_LIFE_MILLIS;
        self.strikes_since = if self.strikes == 0 { now } else { Time(now.0 - elapsed) };
    }

    /// Forgives one timeout strike. Called when the peer delivers new entries, which suggests a bad
    /// connection rather than misbehaviour.
    pub(super) fn forgive_timeout(&mut self) {
        if self.timeouts > 0 {
            (self.timeouts, self.strikes) = (self.timeouts - 1, self.strikes.saturating_sub(1));
        }
    }

    /// Records the announced length of a feed that is not followed.
    pub(super) fn record_unknown(&mut self, attester: AttesterKey, len: u64) {
        if self.unknown.len() < ANNOUNCED_UNKNOWN_MAX || self.unknown.contains_key(&attester) {
            self.unknown.insert(attester, len);
        }
    }

    /// Forgets the announced head of a feed.
    pub(super) fn forget_head(&mut self, attester: &AttesterKey) {
        self.announced.remove(attester);
        self.unknown.remove(attester);
    }

    /// Returns `true` if the peer has not been asked for these proofs before, and records the
    /// request.
    pub(super) fn needs_proofs(&mut self, head: FeedHead, is_followed: bool) -> bool {
        let requested = if is_followed {
            &mut self.requested_proofs
        } else {
            if self.requested_unknown_proofs.len() >= ANNOUNCED_UNKNOWN_MAX {
                self.requested_unknown_proofs.clear();
            }
            &mut self.requested_unknown_proofs
        };
        requested.insert(head.attester, head.proofs) != Some(head.proofs)
    }

    /// Forgets a failed request for the proofs against a followed key, so that the request is
    /// retried.
    pub(super) fn forget_proofs(&mut self, attester: &AttesterKey) {
        self.requested_proofs.remove(attester);
    }

    /// Updates the recorded announcements after the set of followed attesters has changed. The peer
    /// will be asked for all heads again.
    pub(super) fn follow(&mut self, followed: &BTreeSet<AttesterKey>, now: Time) {
        self.announced.retain(|attester, _| followed.contains(attester));
        self.unknown.retain(|attester, _| !followed.contains(attester));
        self.requested_proofs.retain(|attester, _| followed.contains(attester));
        self.next_heads = now;
    }
}

/// The state of a rate limit.
#[derive(Debug, Clone, Copy)]
pub(super) struct TokenBucket {
    limit: RateLimit,
    /// Number of available units, multiplied by 1000. Negative after [`TokenBucket::charge`].
    available: i64,
    updated_at: Time,
}

impl TokenBucket {
    fn new(limit: RateLimit) -> Self {
        Self { limit, available: thousandths(limit.burst), updated_at: Time(0) }
    }

    /// Returns `true` if at least one unit is available.
    pub(super) fn has_any(&self, now: Time) -> bool {
        self.available_at(now) >= thousandths(1)
    }

    /// Returns `true` if the bucket is full, and therefore equivalent to a new one.
    fn is_full(&self, now: Time) -> bool {
        self.available_at(now) == thousandths(self.limit.burst)
    }

    /// Takes `n` units, even if they are not available yet.
    pub(super) fn charge(&mut self, n: u64, now: Time) {
        self.available = self.available_at(now).saturating_sub(thousandths(n));
        self.updated_at = now;
    }

    /// Takes `n` units if they are available.
    pub(super) fn take(&mut self, n: u64, now: Time) -> bool {
        let is_available = self.available_at(now) >= thousandths(n);
        self.charge(if is_available { n } else { 0 }, now);
        is_available
    }

    fn available_at(&self, now: Time) -> i64 {
        let passed = now.0.saturating_sub(self.updated_at.0);
        let new = passed.saturating_mul(self.limit.per_second);
        let new = i64::try_from(new).unwrap_or(i64::MAX);
        self.available.saturating_add(new).min(thousandths(self.limit.burst))
    }
}

fn thousandths(n: u64) -> i64 {
    i64::try_from(n.saturating_mul(1000)).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_bucket_limits_burst_and_rate() {
        let mut bucket = TokenBucket::new(RateLimit { burst: 3, per_second: 1 });
        assert!(bucket.take(2, Time(0)) && bucket.take(1, Time(0)) && !bucket.take(1, Time(999)));
        assert!(bucket.take(1, Time(1000)) && !bucket.take(1, Time(1999)));
        assert!(!bucket.take(4, Time(1_000_000)) && bucket.take(3, Time(1_000_000)));
        assert!(bucket.take(0, Time(0)), "a clock that goes backwards is harmless");
        bucket.charge(5, Time(1_000_000));
        assert!(!bucket.has_any(Time(1_002_999)) && bucket.has_any(Time(1_003_000)));
    }
}
