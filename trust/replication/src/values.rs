//! The values that occur both in inputs and in effects.

use std::fmt;

use protocol::id::ActionId;

/// The id of a node on the network, which is its 32-byte Ed25519 public key. Node keys are separate
/// from attester keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub [u8; 32]);

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..4].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// The subject of a lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LookupKey {
    /// The definition of an action.
    Action(ActionId),
    /// The log of a peer's last execution of an action.
    Log(ActionId),
}

/// The reason for a failed download.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum DownloadError {
    /// No reachable peer has the archive.
    NotFound,
    /// This machine could not store the archive.
    Disk,
    /// All pieces were received, but the stored file is not a valid archive with the expected hash.
    Corrupt,
    /// The maximum number of downloads has been reached.
    TooMany,
}
