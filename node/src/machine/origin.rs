//! The places from which a package can come. `project/resolving.rs` finds the one for a name.

use std::path::{Path, PathBuf};

use eval::BUILD_FILE;
use trust::group::PackageSet;

use crate::{
    machine::Machine,
    release::{self, Reference},
};

/// The place from which a package comes. It decides who vouches for the package, what its build may
/// share, and which repositories its evaluation may read.
#[derive(Debug, Clone)]
pub enum PackageOrigin {
    /// The user's own project, as it is checked out or in the call's commit.
    Project(BuildFile),
    /// The packages that are embedded in this program.
    Builtin(BuildFile),
    /// A set that the group lists or has delivered. It is downloaded only when it is evaluated.
    Group(PackageSet),
    /// Another set that a project has pinned, or that an earlier version of Assize has embedded.
    Pinned(BuildFile),
    /// The source tree of a set that the group has not delivered, such as that of a draft.
    Undelivered(PathBuf),
    /// A signed release.
    Release(Reference),
    /// Derivations that have no build file of their own, or one that the user does not trust.
    Detached,
}

/// A build file, with the directory that its evaluation can read.
#[derive(Debug, Clone)]
pub struct BuildFile {
    /// A canonical path.
    pub root: PathBuf,
    /// The path in `root`.
    pub file: PathBuf,
}

impl BuildFile {
    pub(crate) fn in_directory(root: PathBuf) -> Self {
        Self { root, file: BUILD_FILE.into() }
    }
}

impl PackageOrigin {
    /// Returns `true` for a package set, whose files the user does not see.
    pub fn is_set(&self) -> bool {
        match self {
            Self::Builtin(_) | Self::Group(_) | Self::Pinned(_) | Self::Undelivered(_) => true,
            Self::Project(_) | Self::Release(_) | Self::Detached => false,
        }
    }

    /// Returns the directory of the user's own project.
    pub fn project_root(&self) -> Option<&Path> {
        if let Self::Project(files) = self { Some(&files.root) } else { None }
    }
}

#[doc(hidden)]
impl Machine {
    /// Returns the directory with an origin's build file, which need not exist yet.
    pub fn root_of(&self, origin: &PackageOrigin) -> Option<PathBuf> {
        match origin {
            PackageOrigin::Project(files)
            | PackageOrigin::Builtin(files)
            | PackageOrigin::Pinned(files) => Some(files.root.clone()),
            PackageOrigin::Group(set) => Some(self.set_place(&set.nar)),
            PackageOrigin::Undelivered(tree) => Some(tree.join(release::PROJECT)),
            PackageOrigin::Release(_) | PackageOrigin::Detached => None,
        }
    }
}

/// Returns `None` for the top-level value of a file, which an empty name and `.` select too.
pub(crate) fn selected(name: Option<&str>) -> Option<&str> {
    name.filter(|text| !matches!(*text, "" | "."))
}
