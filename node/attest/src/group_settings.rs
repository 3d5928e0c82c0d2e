//! The facts about a store's group that are in no document, in `ties.json`.

use std::{
    io,
    path::{Path, PathBuf},
};

use local::records::Records;
use protocol::id::GroupId;
use serde::{Deserialize, Serialize};

const RECORD: &str = "group";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LocalGroupSettings {
    /// The tickets in the link with which the store has joined.
    pub nodes: Vec<String>,
    /// The group's first version, if the group is private. A login in the environment of one
    /// command is unknown to a node, and `group.json` can be damaged.
    pub private: Option<GroupId>,
    /// The destination to which this member's node pushes.
    pub mirror: Option<PathBuf>,
}

impl LocalGroupSettings {
    pub fn path(home: &Path) -> PathBuf {
        home.join("ties.json")
    }

    pub fn read(home: &Path) -> io::Result<Self> {
        Ok(Records(Self::path(home)).read()?.remove(RECORD).unwrap_or_default())
    }

    /// Updates the file, unless `change` has no effect.
    pub fn change(home: &Path, change: impl Fn(&mut Self)) -> io::Result<()> {
        let old = Self::read(home)?;
        let mut new = old.clone();
        change(&mut new);
        if new == old {
            return Ok(());
        }
        Records(Self::path(home)).change(|all| change(all.entry(RECORD.into()).or_default()))
    }
}
