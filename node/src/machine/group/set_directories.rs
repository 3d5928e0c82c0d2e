//! Finds the directory of a group's package set in the cache, and the set of such a directory.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{MutexGuard, PoisonError},
    time::Duration,
};

use local::tree::Tree;
use protocol::id::NarHash;
use tokio::time::Instant;
use trust::group::PackageSet;

use crate::{
    machine::{Call, MemberError, Result},
    release,
};

/// Minimum interval between two checks of one set's files in the cache.
const SET_CHECK_INTERVAL: Duration = Duration::from_secs(10);

impl Call {
    /// Returns the project directory of a group's set.
    pub(crate) fn set_directory(&self, set: &PackageSet) -> Result<PathBuf> {
        // Finding a set checks all its files, which a round must not repeat for each package.
        let place = self.set_place(&set.nar);
        self.checked_sets().retain(|_, time| time.elapsed() < SET_CHECK_INTERVAL);
        if self.checked_sets().contains_key(&set.nar) && place.exists() {
            return Ok(place);
        }

        let tree: Tree =
            self.tree_from_peers(set.archive()).map_err(|error| MemberError::Set(error.into()))?;
        let root = release::request(&tree, "", eval::Mode::List)?.root;
        if root == place {
            self.checked_sets().insert(set.nar, Instant::now());
        }
        Ok(root)
    }

    fn checked_sets(&self) -> MutexGuard<'_, BTreeMap<NarHash, Instant>> {
        self.machine.checked_sets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the directory that [`Call::set_directory`] would return, without downloading the
    /// set.
    pub(crate) fn set_place(&self, nar: &NarHash) -> PathBuf {
        self.machine.cache().trees().join(nar.to_hex()).join(release::PROJECT)
    }

    /// Returns the set of the group whose project directory is `root`, even if that does not exist
    /// yet.
    pub(crate) fn set_at(&self, root: &Path) -> Result<Option<PackageSet>> {
        let Some(group) = self.machine.group()? else { return Ok(None) };
        if !self.machine.is_set(root) {
            return Ok(None);
        }

        let mut sets = self
            .offline_client()
            .known_sets()?
            .into_iter()
            .chain(group.terms().packages.iter().cloned());
        Ok(sets.find(|set| self.set_place(&set.nar) == root))
    }

    /// Returns `true` if `root` is a set of a group, and the request leaves the policy as it is.
    pub(crate) fn is_judged_by_group(&self, root: &Path) -> bool {
        self.request.policy.is_none() && self.group_tree(root).is_some()
    }

    /// Returns the source tree if `root` is the project of a group's set, which may be an earlier
    /// one.
    pub(crate) fn group_tree<'r>(&self, root: &'r Path) -> Option<&'r Path> {
        let tree = root.parent()?;
        let is_from_group = tree.parent() == Some(&self.machine.cache().trees())
            && self.request.authorship.publisher().is_none()
            && crate::sets::is_source_tree(tree);
        if is_from_group { Some(tree) } else { None }
    }
}
