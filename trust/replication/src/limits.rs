//! Replication limits (SPEC §17, §18, §20) and their rationale.

use std::time::Duration;

use protocol::limits::{
    MESSAGE_ITEMS_MAX, PIECE_BODY_BYTES_MAX, REBUILD_REQUEST_ACTIONS_MAX, RESPONSE_BYTES_MAX,
    RESPONSE_HEADS_MAX,
};

/// A maximum rate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RateLimit {
    /// Maximum number of units that can be used at once.
    pub burst: u64,
    /// Number of units that become available per second, up to `burst`.
    pub per_second: u64,
}

/// Timeout for a request.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Interval at which every connected peer is asked for its heads.
pub const HEADS_INTERVAL: Duration = Duration::from_secs(60);

/// Maximum number of `heads` responses read from one peer per [`HEADS_INTERVAL`]. An honest peer
/// rarely needs more than one response.
pub const HEADS_RESPONSES_MAX: u32 = 16;

/// Maximum number of concurrent feed requests.
pub const FEED_REQUESTS_MAX: usize = 8;

/// Maximum number of statement batches verified concurrently. At the limit, gossip is ignored. This
/// is safe because the statements can still be requested later.
pub const VERIFICATIONS_MAX: usize = 16;

/// Maximum number of concurrent feed requests for unknown keys. Even if unresponsive peers hold all
/// of these slots, the rest remain available for followed feeds.
pub const UNKNOWN_FEED_REQUESTS_MAX: usize = 4;

/// Maximum number of bytes that a node stores for unknown keys. These keys have no vote on the
/// node, which only relays their feeds.
pub const UNKNOWN_BYTES_MAX: u64 = 64 << 20;
/// Maximum number of bytes that a node stores for one unknown key. Large enough for 3,000 typical
/// statements. The last response may overshoot the limit.
pub const UNKNOWN_FEED_BYTES_MAX: u64 = 1 << 20;
/// Minimum number of bytes charged for an unknown key. Each key also needs a file, an in-memory
/// entry, and an entry in every list of heads.
pub const UNKNOWN_FEED_BYTES_MIN: u64 = 16 << 10;
/// Rate limit for evidence about unknown keys from all peers with the same address, in bytes.
pub const UNKNOWN_RATE: RateLimit = RateLimit { burst: 4 << 20, per_second: 4 << 10 };
/// Maximum number of addresses for which [`UNKNOWN_RATE`] is tracked separately. Any additional
/// addresses share a single limit.
pub const UNKNOWN_ADDRESSES_MAX: usize = 4096;

/// Maximum number of unknown keys that are remembered after their evidence has been evicted.
pub const REMOVED_FEEDS_MAX: usize = 4096;

/// Maximum number of bytes that a followed attester can add in a day. An attester that signs a
/// hundred thousand statements adds 30 MiB.
pub const FOLLOWED_BYTES_PER_DAY: u64 = 256 << 20;

/// Maximum number of statements and proofs waiting to be published. At the limit, new items are not
/// published. This is safe because peers can still request them.
pub const OUTBOX_ITEMS_MAX: usize = 4096;

/// Maximum number of statements and proofs in one gossip message. A message that is not full is
/// sent after [`GOSSIP_INTERVAL`].
pub const GOSSIP_ITEMS_MAX: usize = 64;
/// Minimum time between two gossip messages. Gossipsub silently drops messages that are sent more
/// frequently. This is also the maximum time that an incomplete message waits for more statements.
pub const GOSSIP_INTERVAL: Duration = Duration::from_millis(50);

/// Number of strikes that lead to a ban. Different kinds of misbehaviour count differently:
///
/// * A missing response counts as only one strike, because the cause may be a bad connection.
/// * Forged or invalid data counts as four strikes. An honest node never sends such data on
///   purpose, but it may have a bug.
/// * Data that is not part of the requested archive counts as twelve strikes.
pub const STRIKES_MAX: u32 = 12;

/// Time after which one strike expires.
pub const STRIKE_LIFE: Duration = Duration::from_secs(600);

/// Duration of a ban.
pub const BAN_DURATION: Duration = Duration::from_secs(600);
/// Maximum number of banned nodes that are remembered.
pub const BANNED_NODES_MAX: usize = 1024;

/// Maximum number of unknown keys whose announcements are remembered, per peer. Any additional keys
/// are dropped, but the peer announces them again a minute later.
pub const ANNOUNCED_UNKNOWN_MAX: usize = 1024;

/// Number of pending requests at which a peer is no longer asked for proofs against unknown keys.
pub const UNKNOWN_PROOF_REQUESTS_MAX: u32 = 64;

/// Rate limit for requests from one peer.
pub const REQUEST_RATE: RateLimit = RateLimit { burst: 512, per_second: 64 };

/// Rate limit for statements and proofs in gossip from one peer. Verifying a signature takes 40 µs.
pub const GOSSIP_RATE: RateLimit = RateLimit { burst: 20_000, per_second: 2_000 };

/// Maximum number of concurrent archive downloads.
pub const DOWNLOADS_MAX: usize = 4096;

/// Maximum number of concurrent piece requests across all peers. Each piece is held in memory while
/// it is being received.
pub const PIECE_REQUESTS_MAX: usize = 64;

/// Maximum number of concurrent piece requests per peer.
pub const PIECE_REQUESTS_PER_PEER_MAX: usize = 8;

/// Maximum number of peers that are asked for the same piece at the same time.
pub const PEERS_PER_PIECE_MAX: usize = 2;

/// Timeout for requesting one piece. It is long enough for a connection of 10 KiB per second, the
/// lowest usable speed.
pub const PIECE_TIMEOUT: Duration = Duration::from_secs(120);

/// Expected time for a peer of unknown speed to send a piece. If another peer has already
/// taken twice as long, the piece is also requested from the peer of unknown speed.
pub const SLOW_PIECE: Duration = Duration::from_secs(1);
/// Lower bound on a piece's expected transfer time. The bound matters only for very fast peers.
pub const SLOW_PIECE_MIN: Duration = Duration::from_millis(50);
/// Interval at which downloads are checked for slow pieces.
pub const SLOW_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Number of consecutive failures after which a peer gets no more requests for an archive.
pub const PIECE_FAILURES_MAX: u32 = 3;

/// Number of consecutive "busy" responses after which a peer gets no more requests for an archive.
/// At the lowest usable speed, a peer is busy for [`PIECE_TIMEOUT`] after each piece.
pub const PIECE_BUSY_MAX: u32 = 300;

/// Like [`PIECE_BUSY_MAX`], for a peer that has not even said whether it has the archive.
pub(crate) const AVAILABILITY_BUSY_MAX: u32 = 60;

/// Time for which a peer gets no new requests after a failure or a "busy" response.
pub const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Time allowed for a peer to connect after a search has found it.
pub const SEARCH_GRACE: Duration = Duration::from_secs(5);

/// Connection speed, in bytes per second, below which compression saves time.
pub const ZSTD_SPEED_MAX: u64 = 16 << 20;

/// Time for which a rebuild request is remembered. An attester that is waiting for a result repeats
/// its request every minute.
pub const REBUILD_REQUEST_LIFETIME: Duration = Duration::from_secs(900);
/// Minimum time between two rebuild requests from one attester.
pub const REBUILD_REQUEST_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of remembered rebuild requests from unknown keys. Each uses at most 9 KiB.
pub const UNKNOWN_REBUILD_REQUESTS_MAX: usize = 256;

/// Rate limit for rebuild requests in gossip from one peer. It is high enough for a thousand
/// attesters that repeat their requests every minute.
pub const REBUILD_REQUEST_RATE: RateLimit = RateLimit { burst: 1024, per_second: 32 };

/// Maximum number of concurrent action lookups.
pub const LOOKUPS_MAX: usize = 64;

// Checks the relations between the limits at compile time.
const _: () = {
    assert!(
        REQUEST_TIMEOUT.as_millis() < HEADS_INTERVAL.as_millis(),
        "a request for heads ends before the next one"
    );
    assert!(
        UNKNOWN_BYTES_MAX / UNKNOWN_FEED_BYTES_MIN <= RESPONSE_HEADS_MAX as u64,
        "the heads of all unknown keys fit into one response"
    );
    assert!(
        UNKNOWN_FEED_REQUESTS_MAX < FEED_REQUESTS_MAX,
        "unknown feeds cannot use up all requests"
    );
    assert!(
        RESPONSE_BYTES_MAX as u64 <= UNKNOWN_RATE.burst,
        "a response with statements of an unknown key is within the rate limit"
    );
    assert!(GOSSIP_ITEMS_MAX <= MESSAGE_ITEMS_MAX, "peers can decode a full gossip message");
    assert!(
        MESSAGE_ITEMS_MAX as u64 <= GOSSIP_RATE.burst,
        "peers accept the longest gossip message"
    );
    assert!(
        GOSSIP_ITEMS_MAX as u128 * 1000
            <= GOSSIP_RATE.per_second as u128 * GOSSIP_INTERVAL.as_millis(),
        "peers accept full gossip messages at the shortest interval"
    );
    assert!(
        PIECE_REQUESTS_PER_PEER_MAX < PIECE_REQUESTS_MAX,
        "one peer cannot use up all requests for pieces"
    );
    assert!(
        PIECE_BODY_BYTES_MAX <= (10 << 10) * PIECE_TIMEOUT.as_secs(),
        "a piece arrives in time at 10 KiB per second"
    );
    assert!(
        REBUILD_REQUEST_INTERVAL.as_secs() < 60 && 60 < REBUILD_REQUEST_LIFETIME.as_secs(),
        "a request that is repeated each minute is accepted, and never forgotten in between"
    );
    assert!(
        REBUILD_REQUEST_RATE.burst >= 1000 && REBUILD_REQUEST_RATE.per_second * 60 >= 1000,
        "a thousand attesters can repeat their rebuild requests each minute"
    );
    assert!(
        REBUILD_REQUEST_ACTIONS_MAX * 34 + 128 <= 9 << 10,
        "the longest rebuild request takes 9 KiB"
    );
};

/// Requests for proofs are queued while this many requests to the same peer are pending. Peers drop
/// requests beyond their own limit, and each signed head requires a separate request.
pub const PROOF_REQUESTS_MAX: u32 = 4;
