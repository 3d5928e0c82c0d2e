//! Inputs to the replication state machine.

use std::{collections::BTreeSet, net::IpAddr};

use protocol::{
    evidence::{Equivocation, UnverifiedEvidence},
    id::NarHash,
    key::AttesterKey,
    message::{FeedHead, Gossip, Request, Response},
    rebuild_request::{RebuildRequest, UnverifiedRebuildRequest},
};

use super::{DownloadError, LookupKey, NodeId};

/// An event that the state machine must handle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The first connection to a node was opened. Additional connections to the same node are not
    /// reported.
    Connected {
        /// The new peer.
        node: NodeId,
        /// The peer's IPv4 address, or the first address in its IPv6 /64 network. `None`
        /// if the peer has no direct address, for example because it is connected through a
        /// relay. Some limits are shared by all peers with the same address.
        address: Option<IpAddr>,
    },
    /// The last connection to a peer was closed.
    Disconnected {
        /// The peer.
        node: NodeId,
    },
    /// A peer has sent a request.
    RequestReceived {
        /// The peer.
        node: NodeId,
        /// Identifies the request in the effect that responds to it.
        reply_to: u64,
        /// The request.
        request: Request,
    },
    /// The result of an [`Effect::SendRequest`](super::Effect::SendRequest).
    ResponseReceived {
        /// The id of the request.
        request_id: u64,
        /// The response, or `None` if the peer did not respond or its response cannot be decoded.
        response: Option<Response>,
    },
    /// A peer has relayed a gossip message.
    GossipReceived {
        /// The peer that relayed the message, which is not necessarily the author.
        node: NodeId,
        /// Identifies the message in [`Effect::Relay`](super::Effect::Relay).
        message: u64,
        /// The message, or `None` if it cannot be decoded.
        gossip: Option<Gossip>,
    },
    /// The result of an [`Effect::Ingest`](super::Effect::Ingest).
    Ingested {
        /// The id of the batch.
        task: u64,
        /// The result for each item, in order.
        results: Vec<IngestResult>,
        /// The new heads of all feeds in the batch.
        heads: Vec<FeedHead>,
    },
    /// The owner of this node has signed or imported evidence, which is already in the store.
    LocalAppend {
        /// The evidence.
        items: Vec<UnverifiedEvidence>,
        /// The new heads of the affected feeds.
        heads: Vec<FeedHead>,
    },
    /// The evidence kept separately for an unknown key has been removed, because the store itself
    /// now holds evidence about that key.
    UnknownRemoved {
        /// The key.
        attester: AttesterKey,
    },
    /// The store has a revocation with an anchor (SPEC §10.6). The entries up to the anchor are
    /// needed even if the key has equivocated.
    Anchored {
        /// The revoked key.
        attester: AttesterKey,
        /// Sequence number of the anchor.
        seq: u64,
    },
    /// A peer has relayed a rebuild request.
    RebuildRequestReceived {
        /// The peer that relayed the request, which is not necessarily the author.
        node: NodeId,
        /// Identifies the message in [`Effect::Relay`](super::Effect::Relay).
        message: u64,
        /// The rebuild request, or `None` if it cannot be decoded.
        request: Option<UnverifiedRebuildRequest>,
    },
    /// This node's owner wants to publish a rebuild request.
    LocalRebuildRequest {
        /// The signed request.
        request: RebuildRequest,
    },
    /// This node wants to ask its peers for an action or a log.
    Lookup {
        /// The subject of the lookup.
        lookup: LookupKey,
    },
    /// The set of followed attesters has changed.
    Follow {
        /// All attesters to follow from now on.
        attesters: BTreeSet<AttesterKey>,
    },
    /// This node wants an archive.
    Download {
        /// The hash of the archive.
        nar: NarHash,
        /// The size of the archive in bytes.
        size: u64,
        /// The indexes of the pieces that have not been stored yet.
        missing: BTreeSet<u64>,
    },
    /// This node no longer wants an archive.
    CancelDownload {
        /// The hash of the archive.
        nar: NarHash,
    },
    /// The result of an [`Effect::DownloadPiece`](super::Effect::DownloadPiece).
    PieceFinished {
        /// The task from [`Effect::DownloadPiece`](super::Effect::DownloadPiece).
        task: u64,
        /// The result.
        result: PieceResult,
    },
    /// The result of an [`Effect::AddArchive`](super::Effect::AddArchive).
    ArchiveAdded {
        /// The hash of the archive.
        nar: NarHash,
        /// `Ok` if the archive is in the store.
        result: Result<(), DownloadError>,
    },
    /// An [`Effect::Search`](super::Effect::Search) has ended. The node is connecting to the nodes
    /// that were found.
    SearchEnded {
        /// The hash of the archive.
        nar: NarHash,
    },
    /// Time has passed, but nothing else has happened.
    Tick,
}

/// The result of verifying and storing a statement or proof from a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IngestResult {
    /// The item is new and was stored.
    New,
    /// The item was already in the store.
    Known,
    /// The item contradicts a stored statement. Both were stored as a proof of equivocation.
    Equivocation(Equivocation),
    /// The item has a valid signature, but earlier entries of its feed are missing.
    Missing {
        /// The owner of the feed.
        attester: AttesterKey,
        /// The sequence number of the item.
        seq: u64,
    },
    /// The item has a valid signature, but cannot be appended to its feed. For example, the feed
    /// may have ended.
    Refused,
    /// The item has an invalid signature, or is an invalid proof. This means that the sender
    /// relayed the item without verifying it.
    Forged,
    /// This machine could not store the item.
    Failed,
}

/// The result of a piece request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PieceResult {
    /// The piece was received, verified and stored.
    Received {
        /// Number of bytes transferred, after compression.
        bytes: u64,
    },
    /// The peer does not have the archive.
    Absent,
    /// The peer is busy.
    Busy,
    /// The received data is not part of the archive.
    Corrupt,
    /// The piece did not arrive, or arrived incomplete.
    Failed,
    /// This machine could not store the piece.
    Disk,
}
