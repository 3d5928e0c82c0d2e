//! The questions that a machine asks its node, beyond the released commands.

use std::collections::BTreeSet;

use protocol::id::NarHash;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(crate) enum Query {
    /// Dials the nodes of these tickets, which the user has named.
    Introduce(Vec<String>),
    /// Asks the peers for a version of their group. `secret` is that of a link.
    Versions {
        number: u64,
        secret: Option<[u8; 32]>,
    },
    /// Asks the peers for the ends of the feeds that the node skips.
    Tails,
    /// A running node of an earlier version knows only this name.
    #[serde(rename = "Company")]
    GroupPeers,
    /// Asks the nodes of the group which of these archives they have.
    Holdings(BTreeSet<NarHash>),
    Shortage(NarHash),
    /// Lets the next download of `nar` ask for a patch.
    Base {
        nar: NarHash,
        base: NarHash,
    },
}

/// The peers of a node that have joined its group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupPeers {
    /// Their peer ids.
    pub nodes: Vec<String>,
    /// Grows whenever a peer announces a later version of the group than the store has.
    pub announcements: u64,
}

/// The reason why an archive has not arrived, although it may exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Shortage {
    #[error("all peers are unreachable")]
    Alone,
    #[error("a node has announced it, but is unreachable, directly and through relays")]
    Unreachable,
    #[error("the peers that have it are busy")]
    Busy,
}

/// A failed download. It travels inside `ControlError::Socket`, because the released errors have no
/// variant for it.
#[derive(Debug, thiserror::Error)]
#[error("cannot download {nar}: {shortage}")]
pub struct Unavailable {
    pub nar: NarHash,
    pub shortage: Shortage,
}
