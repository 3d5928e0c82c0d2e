//! Finds the files of a group's package set in the cache, and downloads them if they are missing.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{MutexGuard, PoisonError},
    time::Duration,
};

use local::tree::Tree;
use protocol::id::NarHash;
use tokio::time::Instant;
use trust::group::PackageSet;

use crate::{
    machine::{Call, Machine, MemberError, PackageOrigin, Result},
    release,
};

/// Minimum interval between two checks of one set's files in the cache.
const SET_CHECK_INTERVAL: Duration = Duration::from_secs(10);

impl Call {
    /// Returns the source tree of a group's set.
    pub(crate) fn set_tree(&self, set: &PackageSet) -> Result<PathBuf> {
        // Finding a set checks all its files, which a round must not repeat for each package.
        let place = self.machine.cache().trees().join(set.nar.to_hex());
        self.checked_sets().retain(|_, time| time.elapsed() < SET_CHECK_INTERVAL);
        if self.checked_sets().contains_key(&set.nar) && place.exists() {
            return Ok(place);
        }

        let tree: Tree =
            self.tree_from_peers(set.archive()).map_err(|error| MemberError::Set(error.into()))?;
        if tree.path == place {
            self.checked_sets().insert(set.nar, Instant::now());
        }
        Ok(tree.path)
    }

    fn checked_sets(&self) -> MutexGuard<'_, BTreeMap<NarHash, Instant>> {
        self.machine.checked_sets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `true` if the cache has the files of a set.
    pub(crate) fn has_set_files(&self, set: &PackageSet) -> bool {
        self.machine.set_place(&set.nar).exists()
    }

    /// Returns the first of the sets that the group lists, or is known to have delivered.
    pub(crate) fn group_set(
        &self,
        is_wanted: impl Fn(&PackageSet) -> bool,
    ) -> Result<Option<PackageSet>> {
        let Some(group) = self.machine.group()? else { return Ok(None) };
        let delivered = self.offline_client().known_sets()?;
        Ok(delivered.into_iter().chain(group.terms().packages.iter().cloned()).find(is_wanted))
    }

    /// Returns a set of the group, or else the source tree in the cache.
    pub(crate) fn set_with_hash(&self, nar: &NarHash) -> Result<Option<PackageOrigin>> {
        if let Some(set) = self.group_set(|set| set.nar == *nar)? {
            return Ok(Some(PackageOrigin::Group(set)));
        }
        Ok(Tree::find(self.machine.cache(), nar).map(|tree| PackageOrigin::Undelivered(tree.path)))
    }

    /// Returns `true` for a set of the group, unless the call has a policy of its own.
    pub(crate) fn is_judged_by_group(&self, origin: &PackageOrigin) -> bool {
        self.request.policy.is_none() && matches!(origin, PackageOrigin::Group(_))
    }
}

impl Machine {
    /// Returns the directory of a set's build file, without downloading the set.
    pub(crate) fn set_place(&self, nar: &NarHash) -> PathBuf {
        self.cache().trees().join(nar.to_hex()).join(release::PROJECT)
    }
}
