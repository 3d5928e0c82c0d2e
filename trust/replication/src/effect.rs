//! Effects produced by the replication state machine.

use protocol::{
    evidence::UnverifiedEvidence,
    id::NarHash,
    key::AttesterKey,
    message::{Gossip, Request, Response},
    rebuild_request::RebuildRequest,
};

use super::{DownloadError, LookupKey, NodeId};

/// An instruction from the state machine to its node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Send a request to a peer, then report the response with
    /// [`Input::ResponseReceived`](super::Input::ResponseReceived).
    SendRequest {
        /// The peer.
        node: NodeId,
        /// Identifies the request in [`Input::ResponseReceived`](super::Input::ResponseReceived).
        request_id: u64,
        /// The request.
        request: Request,
    },
    /// Respond to a request from a peer.
    SendResponse {
        /// The id from [`Input::RequestReceived`](super::Input::RequestReceived).
        reply_to: u64,
        /// The response.
        response: Response,
    },
    /// Respond to a request from a peer with data from the store.
    Serve {
        /// The id from [`Input::RequestReceived`](super::Input::RequestReceived).
        reply_to: u64,
        /// The data to look up.
        serve: Serve,
    },
    /// Verify and store evidence from a peer, then report the results with
    /// [`Input::Ingested`](super::Input::Ingested).
    Ingest {
        /// Identifies the batch in [`Input::Ingested`](super::Input::Ingested).
        task: u64,
        /// The evidence.
        items: Vec<UnverifiedEvidence>,
    },
    /// Remove everything that is stored about an unknown key, to make room for other keys.
    Forget {
        /// The key.
        attester: AttesterKey,
    },
    /// Tell the owner that a followed attester has reached its daily limit. The attester's
    /// statements are ignored until the next day.
    DailyLimitReached {
        /// The attester.
        attester: AttesterKey,
    },
    /// Publish a gossip message.
    Publish {
        /// The message.
        gossip: Gossip,
    },
    /// Publish a rebuild request from this node.
    PublishRebuildRequest {
        /// The signed request.
        request: RebuildRequest,
    },
    /// Report the result of an [`Input::Lookup`](super::Input::Lookup).
    LookupFinished {
        /// The subject of the lookup.
        lookup: LookupKey,
        /// The response from a peer, or `None` if no connected peer has the data.
        response: Option<Response>,
    },
    /// Relay, ignore or reject a received gossip message.
    Relay {
        /// The id of the message.
        message: u64,
        /// The decision.
        decision: Relay,
    },
    /// Request a piece of an archive from a peer, verify and store it, then report the result with
    /// [`Input::PieceFinished`](super::Input::PieceFinished).
    DownloadPiece {
        /// Identifies the piece in [`Input::PieceFinished`](super::Input::PieceFinished).
        task: u64,
        /// The peer.
        node: NodeId,
        /// The hash of the archive.
        nar: NarHash,
        /// The size of the archive in bytes.
        size: u64,
        /// Zero-based index of the piece.
        piece: u64,
        /// `true` if the peer may compress the piece.
        zstd: bool,
    },
    /// Stop downloading a piece, and do not report a result.
    CancelPiece {
        /// The task from [`Effect::DownloadPiece`].
        task: u64,
    },
    /// Verify an archive whose pieces have all arrived, and add it to the store. Then report the
    /// result with [`Input::ArchiveAdded`](super::Input::ArchiveAdded).
    AddArchive {
        /// The hash of the archive.
        nar: NarHash,
    },
    /// Search the network for an archive that no connected peer has, and connect to the nodes that
    /// have it. Report the end of the search with
    /// [`Input::SearchEnded`](super::Input::SearchEnded).
    Search {
        /// The hash of the archive.
        nar: NarHash,
    },
    /// Report that a download has failed.
    DownloadFailed {
        /// The hash of the archive.
        nar: NarHash,
        /// The reason for the failure.
        reason: DownloadError,
    },
    /// Close all connections to a peer.
    Disconnect {
        /// The peer.
        node: NodeId,
        /// The misbehaviour that led to the disconnection.
        reason: Misbehaviour,
    },
}

/// Data that a peer has requested from the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Serve {
    /// As many entries of a feed as fit into one response.
    Statements {
        /// The owner of the feed.
        attester: AttesterKey,
        /// The sequence number of the first entry.
        from: u64,
    },
    /// The hashes of those archives in `nars` that are in the store.
    Have {
        /// The hashes of the requested archives, sorted.
        nars: Vec<NarHash>,
    },
    /// The definition of an action, or the log of its last execution.
    Lookup(LookupKey),
    /// All proofs against a key.
    Proofs {
        /// The key.
        attester: AttesterKey,
    },
}

/// The decision about a received gossip message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relay {
    /// Relay the message.
    Accept,
    /// Do not relay the message. The sender is not at fault.
    Ignore,
    /// Do not relay the message. The sender is at fault.
    Reject,
}

/// A protocol violation by a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Misbehaviour {
    /// The peer relayed an item with an invalid signature, or an invalid proof.
    Forged,
    /// The peer sent a message that cannot be decoded, or a response that does not match its
    /// request.
    ProtocolViolation,
    /// The peer sent data that is not part of the requested archive.
    CorruptPiece,
    /// The peer did not respond in time.
    Timeout,
    /// The peer reconnected while it was still banned.
    Banned,
}
