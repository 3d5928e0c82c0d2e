//! Converts between node keys and libp2p peer ids. A [`NodeId`] contains only the 32-byte Ed25519
//! key.

use libp2p::{
    PeerId,
    identity::{Keypair, PublicKey, ed25519},
};
use protocol::key::SigningKey;
use replication::NodeId;

/// The bytes that precede the key in an Ed25519 peer id. They are the header of a 36-byte identity
/// hash, followed by the protobuf-encoded key type and length. See the libp2p peer id
/// specification.
const PREFIX: [u8; 6] = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];

/// Converts a node key to a libp2p key pair.
pub(crate) fn keypair(key: &SigningKey) -> Keypair {
    let mut secret = key.to_bytes();
    Keypair::ed25519_from_bytes(&mut secret).expect("any 32 bytes are a valid secret key")
}

/// Returns the node key in a peer id, or `None` if the id contains another type of key. All nodes
/// in this network have Ed25519 keys.
pub(crate) fn from_peer_id(peer: &PeerId) -> Option<NodeId> {
    let bytes = peer.to_bytes();
    Some(NodeId(bytes.strip_prefix(&PREFIX)?.try_into().ok()?))
}

/// Returns the peer id of a node, or `None` if its key is not a point on the curve.
pub(crate) fn to_peer_id(node: &NodeId) -> Option<PeerId> {
    let key = ed25519::PublicKey::try_from_bytes(&node.0).ok()?;
    Some(PublicKey::from(key).to_peer_id())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converted_peer_id_restores_node_id() {
        let id = keypair(&SigningKey::from_bytes(&[7; 32])).public().to_peer_id();
        let node = from_peer_id(&id).unwrap();
        assert_eq!(node.0, *SigningKey::from_bytes(&[7; 32]).verifying_key().as_bytes());
        assert_eq!(to_peer_id(&node), Some(id));
        assert!(id.to_string().starts_with("12D3KooW"));
        let other = "QmYyQSo1c1Ym7orWxLYvCrM2EmxFTANf8wXmmE7DWjhx5N".parse().unwrap();
        assert_eq!(from_peer_id(&other), None);
    }
}
