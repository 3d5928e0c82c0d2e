//! The limits of replication (SPEC §17, §18, §20), and the reasons for them.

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

/// Maximum number of responses with heads that are read from one peer in each [`HEADS_INTERVAL`].
/// An honest peer rarely needs more than one response.
pub const HEADS_RESPONSES_MAX: u32 = 16;

/// Maximum number of feeds that are requested at the same time.
pub const FEED_REQUESTS_MAX: usize = 8;

/// Maximum number of batches of statements that are verified at the same time. At the limit, gossip
/// is ignored, because its statements can still be requested.
pub const VERIFICATIONS_MAX: usize = 16;

/// Maximum number of feeds of unknown keys that are requested at the same time. Followed feeds can
/// use the other requests even if unresponsive peers hold these.
pub const UNKNOWN_FEED_REQUESTS_MAX: usize = 4;

/// Maximum number of bytes that a node stores for unknown keys. These keys have no vote on the node.
/// It only passes their feeds on to other nodes.
pub const UNKNOWN_BYTES_MAX: u64 = 64 << 20;
/// Maximum number of bytes that a node stores for one unknown key. Large enough for 3,000 typical
/// statements. The last response may exceed it.
pub const UNKNOWN_FEED_BYTES_MAX: u64 = 1 << 20;
/// Number of bytes with which an unknown key counts at least, because it also takes up a file, and
/// an entry in memory and in every list of heads.
pub const UNKNOWN_FEED_BYTES_MIN: u64 = 16 << 10;
/// Rate limit for evidence about unknown keys from all peers with the same address, in bytes.
pub const UNKNOWN_RATE: RateLimit = RateLimit { burst: 4 << 20, per_second: 4 << 10 };
/// Maximum number of addresses for which the use of [`UNKNOWN_RATE`] is remembered. Further addresses
/// share one limit.
pub const UNKNOWN_ADDRESSES_MAX: usize = 4096;

/// Maximum number of unknown keys that are remembered after their evidence was removed.
pub const REMOVED_FEEDS_MAX: usize = 4096;

/// Maximum number of bytes that a followed attester can add in a day. An attester that signs a
/// hundred thousand statements adds 30 MiB.
pub const FOLLOWED_BYTES_PER_DAY: u64 = 256 << 20;

/// Maximum number of statements and proofs waiting to be published. At the limit, new ones are not
/// published, because peers can still request them.
pub const OUTBOX_ITEMS_MAX: usize = 4096;

/// Maximum number of statements and proofs in one gossip message. A smaller message is sent after
/// [`GOSSIP_INTERVAL`].
pub const GOSSIP_ITEMS_MAX: usize = 64;
/// Minimum time between two gossip messages. Gossipsub silently drops messages that are sent more
/// frequently. This is also the maximum time that an incomplete message waits for more statements.
pub const GOSSIP_INTERVAL: Duration = Duration::from_millis(50);

/// Number of strikes that lead to a ban. Different kinds of misbehaviour count differently:
///
/// * A missing response is one strike because the connection may be bad.
/// * Forged or invalid data is four strikes. An honest node never sends such data on purpose, but
///   it may have a bug.
/// * Data that is not part of the requested archive is twelve strikes.
pub const STRIKES_MAX: u32 = 12;

/// Time after which one strike expires.
pub const STRIKE_LIFE: Duration = Duration::from_secs(600);

/// Duration of a ban.
pub const BAN_DURATION: Duration = Duration::from_secs(600);
/// Maximum number of banned nodes that are remembered.
pub const BANNED_NODES_MAX: usize = 1024;

/// Maximum number of unknown keys for which the announcements of one peer are remembered. The peer
/// announces the others again a minute later.
pub const ANNOUNCED_UNKNOWN_MAX: usize = 1024;

/// Maximum number of pending requests to one peer at which it is asked for proofs against an unknown
/// key.
pub const UNKNOWN_PROOF_REQUESTS_MAX: u32 = 64;

/// Rate limit for requests from one peer.
pub const REQUEST_RATE: RateLimit = RateLimit { burst: 512, per_second: 64 };

/// Rate limit for statements and proofs in gossip from one peer. Verifying a signature takes 40 µs.
pub const GOSSIP_RATE: RateLimit = RateLimit { burst: 20_000, per_second: 2_000 };

/// Maximum number of archives that are downloaded at the same time.
pub const DOWNLOADS_MAX: usize = 4096;

/// Maximum total number of pieces that are requested from all peers at the same time. Each piece is
/// held in memory while it arrives.
pub const PIECE_REQUESTS_MAX: usize = 64;

/// Maximum number of pieces that are requested from one peer at the same time.
pub const PIECE_REQUESTS_PER_PEER_MAX: usize = 8;

/// Maximum number of peers that are asked for the same piece at the same time.
pub const PEERS_PER_PIECE_MAX: usize = 2;

/// Timeout for requesting one piece. It allows for 10 KiB per second, which is the slowest usable
/// connection.
pub const PIECE_TIMEOUT: Duration = Duration::from_secs(120);

/// Time that a peer of unknown speed is expected to need for a piece. If another peer has already
/// taken twice as long, the piece is also requested from this one.
pub const SLOW_PIECE: Duration = Duration::from_secs(1);
/// Lower limit on the expected time for a piece. It applies to very fast peers.
pub const SLOW_PIECE_MIN: Duration = Duration::from_millis(50);
/// Interval at which downloads are checked for slow pieces.
pub const SLOW_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Number of consecutive failures after which a peer gets no more requests for an archive.
pub const PIECE_FAILURES_MAX: u32 = 3;

/// Number of consecutive "busy" responses after which a peer gets no more requests for an archive.
pub const PIECE_BUSY_MAX: u32 = 60;

/// Time for which a peer gets no new requests after a failure or a "busy" response.
pub const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Time that a peer has to connect after a search has found it.
pub const SEARCH_GRACE: Duration = Duration::from_secs(5);

/// Speed of a connection, in bytes per second, below which compression saves time.
pub const ZSTD_SPEED_MAX: u64 = 16 << 20;

/// Time for which a rebuild request is remembered. An attester that is waiting for a result repeats
/// its request every minute.
pub const REBUILD_REQUEST_LIFETIME: Duration = Duration::from_secs(900);
/// Minimum time between two rebuild requests from one attester.
pub const REBUILD_REQUEST_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of rebuild requests to remember from unknown keys. Each takes up to 9 KiB.
pub const UNKNOWN_REBUILD_REQUESTS_MAX: usize = 256;

/// Rate limit for rebuild requests in gossip from one peer. It is high enough for a thousand
/// attesters that repeat their requests every minute.
pub const REBUILD_REQUEST_RATE: RateLimit = RateLimit { burst: 1024, per_second: 32 };

/// Maximum number of actions that are looked up at the same time.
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
/// requests beyond their own limit, and every signed head needs one.
pub const PROOF_REQUESTS_MAX: u32 = 4;
