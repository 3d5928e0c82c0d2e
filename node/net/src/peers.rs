//! The configured peers, to which this node stays connected. They are listed in `peers.json`, which
//! is edited with `assize peer`.
//!
//! Being connected does not give a peer a vote. The attesters that may vote are listed in
//! `trust.json`.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use libp2p::{Multiaddr, PeerId, multiaddr::Protocol};
use local::document;
use protocol::{key::AttesterKey, limits::TICKET_ADDRESSES_MAX, ticket::Ticket};
use replication::NodeId;
use serde::{Deserialize, Serialize};

use super::node_id;

/// Maximum size of `peers.json` in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

const NODES_MAX: usize = 1024;
const ADDRESSES_PER_NODE_MAX: usize = 16;

/// An error that can occur while working with `peers.json` or a peer address.
#[derive(Debug, thiserror::Error)]
pub enum PeersError {
    #[error("cannot {what} `{path}`")]
    Io {
        /// The failed operation, as a verb.
        what: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot parse `{path}`")]
    Content {
        path: PathBuf,
        #[source]
        source: serde_json::Error,
    },
    #[error("`{0}` does not end with `/p2p/` and a peer id")]
    MissingPeerId(Multiaddr),
    #[error("{found} {what}, but at most {limit} are allowed")]
    TooMany {
        /// The items that were counted, as a plural noun.
        what: &'static str,
        found: usize,
        limit: usize,
    },
}

/// Peers with their addresses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Peers {
    /// The addresses of each peer, without the trailing peer id.
    #[serde(with = "by_id")]
    pub peers: BTreeMap<PeerId, Vec<Multiaddr>>,
    /// The attester key from each peer's ticket. A ticket can claim any key, so this field is used
    /// only for display.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub owners: BTreeMap<String, String>,
}

/// Serializes peer ids as text, and checks the limits when deserializing.
mod by_id {
    use std::collections::BTreeMap;

    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    use super::{ADDRESSES_PER_NODE_MAX, Multiaddr, NODES_MAX, PeerId};

    pub(super) fn serialize<S: Serializer>(
        peers: &BTreeMap<PeerId, Vec<Multiaddr>>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_map(peers.iter().map(|(id, addresses)| (id.to_string(), addresses)))
    }

    pub(super) fn deserialize<'d, D: Deserializer<'d>>(
        from: D,
    ) -> Result<BTreeMap<PeerId, Vec<Multiaddr>>, D::Error> {
        let read = BTreeMap::<String, Vec<Multiaddr>>::deserialize(from)?;
        if read.len() > NODES_MAX
            || read.values().any(|addresses| addresses.len() > ADDRESSES_PER_NODE_MAX)
        {
            let message = format!(
                "more than {NODES_MAX} nodes, or more than {ADDRESSES_PER_NODE_MAX} addresses for one node"
            );
            return Err(D::Error::custom(message));
        }
        let peer = |(id, addresses): (String, _)| match id.parse() {
            Ok(id) => Ok((id, addresses)),
            Err(_) => Err(D::Error::custom(format!("`{id}` is not a valid peer id"))),
        };
        read.into_iter().map(peer).collect()
    }
}

/// Splits an address into its trailing peer id and the part before it.
///
/// # Errors
///
/// Returns [`PeersError::MissingPeerId`] if the address does not end with a peer id, or consists
/// only of a peer id.
pub fn split(address: &Multiaddr) -> Result<(PeerId, Multiaddr), PeersError> {
    let mut rest = address.clone();
    match rest.pop() {
        Some(Protocol::P2p(peer)) if !rest.is_empty() => Ok((peer, rest)),
        _ => Err(PeersError::MissingPeerId(address.clone())),
    }
}

/// Returns the peer id of the node with this key, or `None` if the key is invalid.
pub fn id_of(key: &[u8; 32]) -> Option<PeerId> {
    node_id::to_peer_id(&NodeId(*key))
}

/// Returns the key of a node, or `None` if it is not an Ed25519 key.
pub fn key_of(id: &PeerId) -> Option<[u8; 32]> {
    node_id::from_peer_id(id).map(|node| node.0)
}

/// Returns an address without its trailing peer id.
pub fn without_node(address: &Multiaddr) -> Multiaddr {
    let mut rest = address.clone();
    match rest.pop() {
        Some(Protocol::P2p(_)) => rest,
        _ => address.clone(),
    }
}

/// Returns `true` if an address is a loopback address.
pub fn is_loopback(address: &Multiaddr) -> bool {
    address.iter().any(|part| match part {
        Protocol::Ip4(ip) => ip.is_loopback(),
        Protocol::Ip6(ip) => ip.is_loopback(),
        _ => false,
    })
}

impl Peers {
    /// Adds the node of a ticket. Returns `None` if the ticket has no usable address.
    pub fn add_ticket(&mut self, ticket: &Ticket) -> Result<Option<PeerId>, PeersError> {
        let Some(node) = id_of(&ticket.node) else { return Ok(None) };
        let address = |text: &String| text.parse::<Multiaddr>().ok()?.with_p2p(node).ok();
        let mut added = None;
        for address in ticket.addresses.iter().filter_map(address) {
            self.add(&address)?;
            self.owners.extend(ticket.attester.map(|key| (node.to_string(), key.to_string())));
            added = Some(node);
        }
        Ok(added)
    }

    /// Returns the ticket of a node whose owner claims this key.
    pub fn ticket_of(&self, owner: AttesterKey) -> Option<Ticket> {
        let (id, _) = self.owners.iter().find(|(_, key)| **key == owner.to_string())?;
        let (id, addresses) = self.peers.get_key_value(&id.parse().ok()?)?;
        let addresses = addresses.iter().take(TICKET_ADDRESSES_MAX).map(ToString::to_string);
        Some(Ticket { node: key_of(id)?, attester: Some(owner), addresses: addresses.collect() })
    }

    /// Adds an address that ends with a peer id. Returns `false` if the address is already known.
    pub fn add(&mut self, address: &Multiaddr) -> Result<bool, PeersError> {
        let (peer, rest) = split(address)?;
        if self.peers.len() == NODES_MAX && !self.peers.contains_key(&peer) {
            return Err(PeersError::TooMany {
                what: "nodes",
                found: NODES_MAX + 1,
                limit: NODES_MAX,
            });
        }
        let known = self.peers.entry(peer).or_default();
        if known.contains(&rest) {
            return Ok(false);
        }
        if known.len() == ADDRESSES_PER_NODE_MAX {
            return Err(PeersError::TooMany {
                what: "addresses",
                found: ADDRESSES_PER_NODE_MAX + 1,
                limit: ADDRESSES_PER_NODE_MAX,
            });
        }
        known.push(rest);
        Ok(true)
    }
}

/// The `peers.json` file.
#[derive(Debug, Clone)]
pub struct PeersFile {
    path: PathBuf,
}

impl PeersFile {
    /// Returns the `peers.json` file for the store in `home`.
    pub fn new(home: &Path) -> Self {
        Self { path: home.join("peers.json") }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the file. If it does not exist, there are no peers.
    pub fn read(&self) -> Result<Peers, PeersError> {
        let text = document::read(&self.path, FILE_BYTES_MAX)
            .map_err(|error| self.failed("read", error))?;
        let Some(text) = text else { return Ok(Peers::default()) };
        let format = protocol::format::Format { name: "peers", version: 1 };
        format.check_json(&text).map_err(|error| self.failed("read", error.into()))?;
        protocol::json::from_str(&text)
            .map_err(|source| PeersError::Content { path: self.path.clone(), source })
    }

    /// Updates the file atomically. Only one process at a time can do so.
    ///
    /// # Errors
    ///
    /// If this returns an error, the file is unchanged.
    pub fn change<T>(
        &self,
        change: impl FnOnce(&mut Peers) -> Result<T, PeersError>,
    ) -> Result<T, PeersError> {
        let failed = |what, error| self.failed(what, error);
        document::change(&self.path, "peers.lock", failed, || {
            let mut peers = self.read()?;
            let result = change(&mut peers)?;
            let text = serde_json::to_string_pretty(&peers)
                .expect("strings and lists of strings can be serialized");
            Ok((result, text + "\n"))
        })
    }

    fn failed(&self, what: &'static str, source: io::Error) -> PeersError {
        PeersError::Io { what, path: self.path.clone(), source }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const ID: &str = "12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5";

    #[test]
    fn address_without_peer_id_is_refused() {
        let id = ID;
        let address = |text: &str| text.parse::<Multiaddr>().unwrap();
        let mut peers = Peers::default();
        assert!(peers.add(&address(&format!("/ip4/1.2.3.4/tcp/5/p2p/{id}"))).unwrap());
        assert!(!peers.add(&address(&format!("/ip4/1.2.3.4/tcp/5/p2p/{id}"))).unwrap());
        assert!(peers.add(&address(&format!("/dns/example.org/udp/5/quic-v1/p2p/{id}"))).unwrap());
        assert_eq!(peers.peers[&id.parse().unwrap()].len(), 2);
        for bad in ["/ip4/1.2.3.4/tcp/5".to_owned(), format!("/p2p/{id}")] {
            assert_matches!(peers.add(&address(&bad)), Err(PeersError::MissingPeerId(_)), "{bad}");
        }
        for n in 2..ADDRESSES_PER_NODE_MAX {
            peers.add(&address(&format!("/ip4/1.2.3.4/tcp/{n}0/p2p/{id}"))).unwrap();
        }
        let more = peers.add(&address(&format!("/ip4/1.2.3.4/tcp/9/p2p/{id}")));
        assert_matches!(more, Err(PeersError::TooMany { what: "addresses", .. }));
    }

    #[test]
    fn invalid_file_is_refused() {
        let home = tempfile::tempdir().unwrap();
        let file = PeersFile::new(home.path());
        assert_eq!(file.read().unwrap(), Peers::default());
        let address = format!("/ip4/1.2.3.4/tcp/5/p2p/{ID}");
        assert!(file.change(|peers| peers.add(&address.parse().unwrap())).unwrap());
        assert_eq!(file.read().unwrap().peers.len(), 1);
        let many = vec!["\"/ip4/1.2.3.4/tcp/5\""; ADDRESSES_PER_NODE_MAX + 1].join(", ");
        for bad in [
            "{}",
            r#"{ "peers": { "nobody": [] } }"#,
            &format!("{{\"peers\": {{\"{ID}\": [{many}]}}}}"),
        ] {
            std::fs::write(file.path(), bad).unwrap();
            assert_matches!(file.read(), Err(PeersError::Content { .. }), "{bad}");
        }
    }
}
