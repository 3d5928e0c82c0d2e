//! Decides which nodes may read what a store shares (SPEC §24.4).

use std::{
    io,
    path::{Path, PathBuf},
};

use local::records::Records;
use protocol::secret::Secret;
use trust::group::admission::Admission;

use crate::group::{GroupFile, Membership};
use crate::group_settings::LocalGroupSettings;

/// The readers of a store's shared archives, actions and logs, and of its group's documents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadAccess {
    Everyone,
    /// The nodes that know this secret, and those that the document lists.
    Group(Secret),
    /// The store cannot tell whether its group is private.
    Nobody,
}

/// The file `admission.json`. The machine renews it after each round of requests, so that the node's
/// event loop reads no feed.
pub struct AdmissionFile(pub Records);

impl AdmissionFile {
    const RECORD: &str = "group";

    pub fn new(home: &Path) -> Self {
        Self(Records(home.join("admission.json")))
    }

    /// Returns nothing for a damaged file, which the next round replaces.
    pub fn read(&self) -> Admission {
        match self.0.read_or_discard() {
            Ok(mut records) => records.remove(Self::RECORD).unwrap_or_default(),
            Err(error) => {
                tracing::warn!(kind = %error.kind(), "cannot read which nodes are admitted");
                Admission::default()
            }
        }
    }

    pub fn write(&self, admission: Admission) -> io::Result<()> {
        if self.read() == admission {
            return Ok(());
        }
        self.0.change(|all| _ = all.insert(Self::RECORD.into(), admission))
    }
}

/// Returns the file with the secrets of private mirrors, by their addresses.
pub fn logins(home: &Path) -> Records {
    Records(home.join("logins.json"))
}

/// Returns `true` if one of a group's mirrors is below the address of a login.
fn is_login_for(address: &str, group: &Membership) -> bool {
    let mut mirrors = group.chain.current().terms().mirrors.iter().chain(&group.address);
    mirrors.any(|mirror| mirror.starts_with(address))
}

impl ReadAccess {
    /// Returns the files on which the read access depends.
    pub fn files(home: &Path) -> [PathBuf; 4] {
        [
            GroupFile::new(home).path().into(),
            LocalGroupSettings::path(home),
            logins(home).0,
            AdmissionFile::new(home).0.0,
        ]
    }

    /// Finds out who may read. An unreadable file may belong to a private group, so an error
    /// results in [`ReadAccess::Nobody`].
    pub fn read(home: &Path) -> Self {
        Self::try_read(home).unwrap_or_else(|error| {
            // The error's text may quote the group's secret.
            tracing::warn!(kind = %error.kind(), "cannot tell who may read, so nothing is shared");
            Self::Nobody
        })
    }

    fn try_read(home: &Path) -> io::Result<Self> {
        let is_marked = LocalGroupSettings::read(home)?.private.is_some();
        let Some(group) = GroupFile::new(home).read().map_err(io::Error::other)? else {
            return Ok(if is_marked { Self::Nobody } else { Self::Everyone });
        };

        let document = group.chain.current();
        if let Some(secret) = document.secret() {
            return Ok(Self::Group(secret));
        }

        let logins = logins(home).read::<String>()?;
        let is_private = is_marked || logins.keys().any(|address| is_login_for(address, &group));
        if !is_private {
            return Ok(Self::Everyone);
        }
        Ok(document.secret_from_signature().map_or(Self::Nobody, Self::Group))
    }
}
