//! The status of a node, and the events that it logs.

use std::collections::{BTreeMap, BTreeSet};

use libp2p::Multiaddr;
use protocol::{id::NarHash, key::AttesterKey};
use replication::{DownloadError, Status};
use serde::{Deserialize, Serialize};

use super::Driver;

/// The status of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeStatus {
    /// Version of Assize.
    pub version: String,
    /// Peer id of the node.
    pub node: String,
    /// Addresses on which the node listens, each ending with the node's peer id.
    pub addresses: Vec<Multiaddr>,
    pub reachable: Reachable,
    /// Time since the node was started, in seconds.
    pub uptime: u64,
    /// Connected peers by peer id, each with its address.
    pub peers: BTreeMap<String, Multiaddr>,
    /// Peer ids of the configured peers that are not connected.
    pub absent: BTreeSet<String>,
    /// Nodes on the local network by peer id, each with one of its addresses.
    pub neighbours: BTreeMap<String, Multiaddr>,
    /// State of the feeds and downloads.
    pub feeds: Status,
    /// This machine's key, set once its feed has caught up with the copies held by reachable peers.
    pub synced_key: Option<String>,
}

/// The reachability of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "is", rename_all_fields = "camelCase")]
pub enum Reachable {
    /// No other node has tried to connect yet.
    Unknown,
    /// Other nodes can connect directly.
    Yes {
        /// Addresses that have been tested successfully by other nodes, or that are configured.
        at: BTreeSet<Multiaddr>,
    },
    /// Other nodes can connect only through relays.
    Relayed {
        /// Addresses that go through relays.
        at: BTreeSet<Multiaddr>,
    },
    /// Other nodes have tried to connect, but have not succeeded.
    No {
        /// The addresses that they tried.
        tried: BTreeSet<Multiaddr>,
    },
}

/// An event to be logged by the node.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase", tag = "event", rename_all_fields = "camelCase")]
pub enum NodeEvent {
    /// The node is listening on an address.
    Listening {
        /// The address, ending with the node's peer id.
        address: Multiaddr,
    },
    /// The node's reachability has changed.
    Reachable { reachable: Reachable },
    /// A peer has connected.
    Connected {
        /// The peer id.
        node: String,
        address: Multiaddr,
    },
    /// A peer has disconnected.
    Disconnected {
        /// The peer id.
        node: String,
    },
    /// A peer has been banned for breaking the protocol.
    Banned {
        /// The peer id.
        node: String,
        /// The violation that led to the ban.
        reason: replication::Misbehaviour,
    },
    /// A key has signed two contradictory statements.
    Equivocation { attester: AttesterKey },
    /// An archive has been downloaded.
    Fetched { nar: NarHash },
    /// A download has failed.
    NotFetched { nar: NarHash, reason: DownloadError },
    /// An error that does not stop the node.
    Warning { message: String },
}

impl Driver {
    pub(super) fn status(&self) -> NodeStatus {
        let id = self.id();
        let with_id =
            |address: &Multiaddr| address.clone().with_p2p(id).unwrap_or_else(|other| other);
        let connected = self.connected.iter();
        let absent = self.dials.named().filter(|peer| !self.connected.contains_key(peer));
        NodeStatus {
            version: env!("CARGO_PKG_VERSION").into(),
            node: id.to_string(),
            addresses: self.swarm.listeners().map(with_id).collect(),
            reachable: self.reach.reachable(),
            uptime: self.began.elapsed().as_secs(),
            peers: connected.map(|(peer, link)| (peer.to_string(), link.address.clone())).collect(),
            absent: absent.map(|peer| peer.to_string()).collect(),
            neighbours: self
                .neighbours
                .iter()
                .map(|(peer, address)| (peer.to_string(), address.clone()))
                .collect(),
            feeds: self.replicator.status(),
            synced_key: self.confirm_own_feed().map(|key| key.to_string()),
        }
    }
}
