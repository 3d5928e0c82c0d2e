//! Reads the files in which a client keeps its group. Nothing here uses the network.

mod logins;
pub(crate) mod splits;

use std::path::PathBuf;

use attest::{
    group::{GroupFile, Membership},
    judgement::RosterFile,
    key::Keys,
};
use mirror::Address;
use protocol::name::Name;
use tracing::debug;
use trust::group::Document;

use crate::Result;

/// The places of one group's files, and of those that belong to the user.
#[derive(Debug, Clone)]
pub struct GroupFiles {
    /// The directory with the group's versions, its agreed rule, its logins and its checkpoints.
    pub directory: PathBuf,
    /// The directory of the store, with the user's keys, roster and peers.
    pub home: PathBuf,
}

impl GroupFiles {
    pub(crate) fn group_file(&self) -> GroupFile {
        GroupFile::new(&self.directory)
    }

    pub(crate) fn keys(&self) -> Keys {
        Keys::new(&self.home)
    }

    pub(crate) fn roster_file(&self) -> RosterFile {
        RosterFile::new(&self.home)
    }

    /// Returns the adopted versions, or `None` if no group has been joined.
    pub fn membership(&self) -> Result<Option<Membership>> {
        Ok(self.group_file().read()?)
    }

    /// Returns the last adopted version.
    pub fn document(&self) -> Result<Option<Document>> {
        Ok(self.membership()?.map(|membership| membership.chain.current().clone()))
    }

    /// Returns this machine's name in the group, if it is a member.
    pub fn member_name(&self) -> Result<Option<Name>> {
        let own = self.keys().attesters()?;
        Ok(self.document()?.and_then(|group| group.member(&own).cloned()))
    }

    /// Returns `true` if a node of the group is known.
    pub fn has_nodes(&self) -> Result<bool> {
        Ok(self.document()?.is_some_and(|group| net::tickets::knows_nodes(&self.directory, &group)))
    }

    /// Returns `true` if the group's document names this store's node.
    pub fn is_listed(&self) -> Result<bool> {
        self.document()?.map_or(Ok(false), |group| self.is_listed_in(&group))
    }

    pub fn is_listed_in(&self, group: &Document) -> Result<bool> {
        if !self.keys().has_node() {
            return Ok(false);
        }
        Ok(group.lists(self.keys().node()?.verifying_key().as_bytes()))
    }
}

/// Returns the mirror in the link by which the store has joined.
pub(crate) fn link_address(membership: &Membership) -> Option<Address> {
    parse_mirror(membership.address.as_ref()?)
}

/// Parses a stored address. An invalid one is skipped, because the group's other sources may work.
pub(crate) fn parse_mirror(text: &str) -> Option<Address> {
    let address = text.parse().ok();
    if address.is_none() {
        // The log must not contain the address, which may include a login.
        debug!("skipping a mirror with an invalid address");
    }
    address
}
