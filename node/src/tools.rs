//! The tools that a project pins. They apply to all directories below that of their files.

pub mod declared;
pub(crate) mod files;
mod formats;
mod merging;
mod reading;
mod typed;
pub(crate) mod worktrees;

use std::{
    collections::{BTreeMap, BTreeSet},
    env, io,
    path::{Path, PathBuf},
};

use mirror::invitation::Invitation;
use protocol::{id::NarHash, name::Name, plain::escape_line};
use run::profile::{Owners, projects::generation_name};
use serde::Serialize;

pub use self::files::Stored;
use crate::sets::Pin;

/// The file that marks the top of a project. In format 1, it has all pinned tools.
pub const FILE: &str = access::pins::TOOLS_FILE;

/// The directory beside [`FILE`], with one file for each tool.
pub const DIRECTORY: &str = access::pins::TOOLS_DIRECTORY;

/// Maximum number of entries in that directory.
const ENTRIES_MAX: usize = 1000;

#[derive(Clone, PartialEq)]
pub struct Tools {
    pub directory: PathBuf,
    /// The packages, by attribute.
    pub tools: BTreeMap<String, Tool>,
    pub access: declared::Declared,
    /// The further commands, by whose names the project has asked for its tools.
    pub typed: Owners,
}

/// A pinned package. Its JSON has only what determines its commands.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Tool {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<Name>,
    pub nar: NarHash,
    #[serde(skip)]
    pub source: Source,
}

/// The place from which a tool comes.
#[derive(Debug, Clone, PartialEq)]
pub struct Source {
    pub set: Pin,
    /// The link of the group that builds the set.
    pub group: Option<String>,
    /// `true` if the user has named the version, so that the set may be a very old one.
    pub is_exact: bool,
}

/// The pinned builds of each tool on which the sides of a merge disagree.
pub type Conflicts = BTreeMap<String, Vec<Tool>>;

/// A reason why a project's pinned tools cannot be used. It travels inside an [`io::Error`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    #[error("cannot use `{}`: {}", shown(.path), escape_line(&.cause.to_string()))]
    Damaged { path: PathBuf, cause: io::Error },
    #[error("the directory `{}` with the project's pinned tools is missing", shown(.0))]
    NoDirectory(PathBuf),
    #[error("`{}` has the markers of a merge conflict", shown(.0))]
    Unmerged(PathBuf),
    #[error("the sides of a merge pin different versions or builds of a tool")]
    Conflicts(Conflicts),
}

fn shown(path: &Path) -> String {
    escape_line(&path.to_string_lossy())
}

impl Fault {
    pub fn inside(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }
}

impl From<Fault> for io::Error {
    fn from(fault: Fault) -> Self {
        Self::other(fault)
    }
}

/// Returns the nearest directory with a file of this name, from the current one upwards.
pub(crate) fn nearest(name: &str) -> Option<PathBuf> {
    // A shell can be in a directory that has been deleted, which belongs to no project.
    env::current_dir()
        .ok()?
        .ancestors()
        .find(|directory| directory.join(name).symlink_metadata().is_ok())
        .map(Path::to_owned)
}

impl Tool {
    /// Returns `true` if both are the same program, wherever each comes from.
    pub(crate) fn is_same_build(&self, other: &Self) -> bool {
        (&self.version, self.nar) == (&other.version, other.nar)
    }

    /// Returns the version, or else the first few characters of the hash.
    pub fn short(&self) -> String {
        match &self.version {
            Some(version) => version.to_string(),
            None => format!("{:.16}", self.nar.to_string()),
        }
    }
}

impl Source {
    /// Returns the version of the group that the link names.
    fn link_number(&self) -> Option<u64> {
        Some(self.group.as_ref()?.parse::<Invitation>().ok()?.version.number)
    }
}

impl Tools {
    /// Returns the tools that apply in the current directory. Fails during an unfinished merge.
    pub fn find() -> io::Result<Option<Self>> {
        Stored::find()?.map(Stored::into_tools).transpose()
    }

    pub fn path(&self) -> PathBuf {
        self.directory.join(FILE)
    }

    /// Returns the name of the generation that has exactly these tools, with this access.
    pub fn generation(&self) -> String {
        let sets = Vec::from_iter(self.tools.values().map(|tool| tool.source.set.nar));
        // With one set, the name is that of format 1, so tools stay active after an upgrade.
        let pins = match BTreeSet::from_iter(&sets).len() {
            1 => serde_json::json!([sets[0], self.tools]),
            _ => serde_json::json!([sets, self.tools]),
        };
        let pins =
            if self.access.is_empty() { pins } else { serde_json::json!([pins, self.access]) };
        let pins = if self.typed.is_empty() { pins } else { serde_json::json!([pins, self.typed]) };
        generation_name(&self.directory, &pins.to_string())
    }
}

/// Returns the link to the latest version of a group that any of these tools names.
pub(crate) fn newest_link<'t>(tools: impl IntoIterator<Item = &'t Tool>) -> Option<&'t String> {
    let linked = tools.into_iter().map(|tool| &tool.source).filter(|source| source.group.is_some());
    linked.max_by_key(|source| source.link_number())?.group.as_ref()
}
