//! The nodes that a store remembers, in `nodes.json`. Deleting the file loses only addresses.

use std::{collections::BTreeMap, io, path::Path};

use libp2p::{Multiaddr, PeerId};
use local::records::Records;
use protocol::id::GroupId;
use serde::{Deserialize, Serialize};

pub(crate) type Book = BTreeMap<PeerId, Entry>;

/// A node that accepts connections.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Entry {
    pub(crate) addresses: Vec<Multiaddr>,
    /// `true` if the node has answered a dial.
    pub(crate) is_reached: bool,
    /// The first version of the store's group, if the node has joined it too.
    pub(crate) group: Option<GroupId>,
    /// The last hour in which the node was online, counted from the Unix epoch.
    pub(crate) seen: u64,
}

pub(crate) fn this_hour() -> u64 {
    attest::now() / 3600
}

pub fn file(home: &Path) -> Records {
    Records(home.join("nodes.json"))
}

/// A damaged file counts as empty, because a node must start without it.
pub(crate) fn read(home: &Path) -> Book {
    let entries = file(home).read().unwrap_or_default();
    entries.into_iter().filter_map(|(id, entry)| Some((id.parse().ok()?, entry))).collect()
}

pub(crate) fn write(home: &Path, book: &Book) -> io::Result<()> {
    let file = file(home);
    file.read_or_discard::<Entry>()?;
    file.change(|all| {
        *all = book.iter().map(|(id, entry)| (id.to_string(), entry.clone())).collect()
    })
}
