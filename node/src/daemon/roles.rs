//! Decides what a node does for its group, from the document and the owner's settings.

use std::path::PathBuf;

use net::driver::Reachable;
use protocol::name::Name;
use store::Store;
use tracing::debug;
use trust::group::Document;

use crate::{
    machine::{Call, Result},
    member::{inventory, pushing},
};

/// The disk space that work for others leaves free, in bytes.
pub const FREE_BYTES_MIN: u64 = 1 << 30;

/// The size up to which a node downloads for others unless its owner has stated one.
const SEED_BYTES_DEFAULT: u64 = 10 << 30;

/// The roles of a store's node in its group.
pub struct Roles {
    pub group: Document,
    /// This machine's name, if it is a member.
    pub member: Option<Name>,
    /// `true` for a member whose settings allow it to build and to sign.
    pub builds: bool,
    pub seeds: bool,
    /// Maximum size of the store's archives while the node seeds.
    pub seed_bytes: u64,
    /// `true` if the owner has stated that size. Otherwise, inner steps do not count towards it.
    pub is_size_stated: bool,
    pub mirror: Option<PathBuf>,
}

impl Roles {
    /// Returns `true` if the store keeps the sources of all sets. A former seed node does so until
    /// its owner sets the size to 0.
    pub(super) fn keeps_history(&self, store: &Store) -> Result<bool> {
        Ok(self.seeds || !self.is_size_stated && inventory::has_seeded(store)?)
    }

    /// Returns `None` if the store has joined no group.
    pub fn read(call: &Call) -> Result<Option<Self>> {
        let machine = &call.machine;
        let Some(group) = machine.group()? else { return Ok(None) };
        let whole = machine.whole_config()?;
        let config = whole.config();
        let member = machine.group_files().member_name()?;
        let stated = whole.node().seed_bytes;

        Ok(Some(Self {
            builds: member.is_some() && config.attests() && config.watch.seconds_per_day != Some(0),
            seeds: match stated {
                Some(bytes) => bytes > 0,
                None => machine.group_files().is_listed()? || is_reachable(call),
            },
            seed_bytes: stated.unwrap_or(SEED_BYTES_DEFAULT),
            is_size_stated: stated.is_some(),
            mirror: pushing::remembered(machine)?,
            group,
            member,
        }))
    }
}

/// Returns `true` if the store's node is running, and knows that others can connect to it.
fn is_reachable(call: &Call) -> bool {
    let Some(node) = call.machine.peers.client() else { return false };

    match call.block_on(node.status()).and_then(|status| Ok(status?)) {
        Ok(status) => matches!(status.reachable, Reachable::Yes { .. }),
        // The node may be stopping, which must not make a command such as `gc` fail.
        Err(error) => {
            debug!(%error, "cannot get the status of the node");
            false
        }
    }
}
