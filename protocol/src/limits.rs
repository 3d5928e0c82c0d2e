//! The size and count limits of the data formats (SPEC §2), and the reasons for them.
//!
//! If one limit depends on another, an assertion below it checks the relation. The assertions rely
//! on the lengths of encoded values, which the tests of each format verify.

/// Length of an encoded hash or key, in bytes.
const HASH_BYTES: usize = 34;

/// Maximum length of an encoded derivation or action, in bytes. Link steps have the longest
/// encodings, because they list every object file. The limit is ten times the length of a link step
/// with 10,000 object files.
pub const DERIVATION_BYTES_MAX: usize = 4 << 20;

/// Maximum number of steps per derivation.
pub const STEPS_MAX: usize = 4096;

/// Maximum number of inputs per derivation.
pub const INPUTS_MAX: usize = 16_384;

/// Maximum number of outputs per derivation. Each output is a directory in the root of the guest's
/// file system.
pub const OUTPUTS_MAX: usize = 1024;

/// Maximum length of a wrapper, in bytes.
pub const WRAPPER_BYTES_MAX: usize = 64 << 10;

/// Maximum number of mounts in a wrapper.
pub const MOUNTS_MAX: usize = 64;

/// Maximum length of a name, in bytes.
pub const NAME_BYTES_MAX: usize = 128;

/// Maximum length of a guest path, in bytes (`PATH_MAX` on Linux).
pub const PATH_BYTES_MAX: usize = 4096;

/// Maximum length of a glob pattern ([`crate::glob`]), in bytes.
pub const GLOB_BYTES_MAX: usize = 1024;

/// Maximum length of a fetch location, in bytes.
pub const LOCATION_BYTES_MAX: usize = 4096;

/// Maximum depth of a node in an archive. The root has depth 0. Nix has the same limit, which
/// protects other tools that read archives recursively (CVE-2026-44028).
pub const NAR_DEPTH_MAX: usize = 64;

/// Maximum length of a directory entry name, in bytes (`NAME_MAX` on Linux, and also Nix's limit).
pub const NAR_NAME_BYTES_MAX: usize = 255;

/// Maximum length of a symlink target, in bytes (`PATH_MAX` on Linux without the NUL, and also
/// Nix's limit).
pub const NAR_TARGET_BYTES_MAX: usize = 4095;

/// Maximum number of nodes in an archive. The index takes 48 bytes per node.
pub const NAR_NODES_MAX: usize = 1 << 22;

/// Maximum length of an encoded statement, in bytes. Large enough for an attestation of
/// [`OUTPUTS_MAX`] outputs with names of maximum length.
pub const STATEMENT_BYTES_MAX: usize = 256 << 10;

/// Maximum length of the description and of the attribute in a release, in bytes.
pub const RELEASE_TEXT_BYTES_MAX: usize = 256;
const _: () = assert!(
    OUTPUTS_MAX * (NAME_BYTES_MAX + HASH_BYTES + 16) + 1024 <= STATEMENT_BYTES_MAX,
    "an attestation of all outputs fits"
);

/// Maximum length of an evidence file, in bytes. Large enough for three million statements with a
/// typical length of 300 bytes.
pub const EVIDENCE_BYTES_MAX: u64 = 1 << 30;

/// Maximum length of a graph file, in bytes. A browser keeps the whole graph in memory.
pub const GRAPH_FILE_BYTES_MAX: usize = 128 << 20;

/// Latest timestamp that a statement can have, in seconds since the Unix epoch. This is the end of
/// the year 9999, so that every timestamp can be displayed with a four-digit year.
pub const LATEST_TIME: u64 = 253_402_300_799;

/// Maximum length of a request, in bytes. Large enough to request [`REQUEST_ARCHIVES_MAX`]
/// archives.
pub const REQUEST_BYTES_MAX: usize = 9 << 10;

/// Maximum number of archives in one request.
pub const REQUEST_ARCHIVES_MAX: usize = 256;
const _: () = assert!(
    REQUEST_ARCHIVES_MAX * HASH_BYTES + 64 <= REQUEST_BYTES_MAX,
    "a request for all archives fits"
);

/// Size of a group in bytes. A group is the smallest part of an archive that can be verified on its
/// own. With smaller groups, hashing group by group would be slower than hashing the whole archive
/// at once.
pub const GROUP_BYTES: u64 = 16 << 10;

/// Size of a piece in bytes. Peers request and send archives in pieces. A dishonest peer can waste
/// at most one piece's worth of bandwidth. A piece that does not arrive is requested from another
/// peer.
pub const PIECE_BYTES: u64 = 1 << 20;

/// Maximum length of a piece in transit, in bytes, whether compressed or not. The piece consists of
/// 64 groups and the hash tree nodes that prove them. There are 63 nodes between the groups and at
/// most 44 nodes above them, each 64 bytes long.
pub const PIECE_BODY_BYTES_MAX: u64 = PIECE_BYTES + (16 << 10);
const _: () = {
    let nodes_between = PIECE_BYTES / GROUP_BYTES - 1;
    let nodes_above = (u64::BITS - PIECE_BYTES.ilog2()) as u64;
    let body = PIECE_BYTES + (nodes_between + nodes_above) * 64;
    assert!(body <= PIECE_BODY_BYTES_MAX, "a piece of the largest archive fits");
};

/// Maximum length of a piece request, and of the response that precedes the piece, in bytes.
pub const PIECE_MESSAGE_BYTES_MAX: usize = 64;

/// Maximum length of a response, in bytes. Large enough for an equivocation that consists of two
/// maximum-length statements.
pub const RESPONSE_BYTES_MAX: usize = 1 << 20;
const _: () =
    assert!(2 * STATEMENT_BYTES_MAX + 512 <= RESPONSE_BYTES_MAX, "an equivocation must fit");

/// Maximum length of a log excerpt in a response, in bytes. The excerpt is the end of the log,
/// where a failed execution reports its error.
pub const RESPONSE_LOG_BYTES_MAX: usize = 64 << 10;
const _: () = assert!(RESPONSE_LOG_BYTES_MAX + 64 <= RESPONSE_BYTES_MAX, "a log excerpt fits");

/// Maximum number of steps and calls in a trace. Each one takes 8 bytes. For comparison, a compiler
/// invocation makes about ten thousand calls.
pub const TRACE_MARKS_MAX: usize = 1 << 23;

/// Maximum length of a gossip message, in bytes. Larger items are not published, because gossip
/// sends every message several times. Peers must request them instead.
pub const GOSSIP_BYTES_MAX: usize = 32 << 10;

/// Maximum number of heads in one response. Each head consists of three hashes and a number.
pub const RESPONSE_HEADS_MAX: usize = 4096;
const _: () = assert!(
    RESPONSE_HEADS_MAX * (3 * HASH_BYTES + 10) + 64 <= RESPONSE_BYTES_MAX,
    "a response with all heads fits"
);

/// Maximum number of statements and proofs in one response or gossip message.
pub const MESSAGE_ITEMS_MAX: usize = 1024;

/// Maximum number of actions in one rebuild request.
pub const REBUILD_REQUEST_ACTIONS_MAX: usize = 256;
const _: () = assert!(
    REBUILD_REQUEST_ACTIONS_MAX * HASH_BYTES + 128 <= GOSSIP_BYTES_MAX,
    "a full rebuild request fits into one message"
);

/// Maximum number of addresses in a ticket.
pub const TICKET_ADDRESSES_MAX: usize = 8;
/// Maximum length of an address in a ticket, in bytes.
pub const ADDRESS_BYTES_MAX: usize = 256;

/// Maximum length of a ticket, in characters. Large enough for the longest addresses, and small
/// enough for a QR code.
pub const TICKET_BYTES_MAX: usize = 4096;
const _: () = {
    let bytes = TICKET_ADDRESSES_MAX * (ADDRESS_BYTES_MAX + 3) + 2 * HASH_BYTES + 16;
    // In base32, 5 bytes take 8 characters.
    assert!(bytes.div_ceil(5) * 8 + 5 <= TICKET_BYTES_MAX, "the longest addresses fit");
    assert!(TICKET_BYTES_MAX <= 4296, "a ticket fits into the largest QR code");
};

/// Maximum number of derivations in a dependency graph.
pub const GRAPH_DERIVATIONS_MAX: usize = 1 << 20;

/// Maximum nesting of arrays in a statement body or an evidence item of an unknown kind.
pub const UNKNOWN_DEPTH_MAX: usize = 12;
