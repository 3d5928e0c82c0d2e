//! The marks that record which actions and archives other nodes may see. Everything else is
//! private.
//!
//! The directory `shared/` contains an empty file for each shared item, named by its id. The marks
//! are files rather than facts, because a node has to check a mark for every piece that it sends.
//! Only leaving a private group removes marks. Public data cannot become private again.

use std::{
    fs::{File, OpenOptions},
    io,
    path::{Path, PathBuf},
};

use protocol::id::{ActionId, GroupId, NarHash};

use crate::{
    DiskError, Store,
    disk::{self, IoContext as _, sync_dir},
    home::Home,
    marks,
};

impl Store {
    /// Marks archives, and an action if one is given, as shared. New marks are synced.
    pub fn share<'n>(
        &self,
        action: Option<&ActionId>,
        nars: impl IntoIterator<Item = &'n NarHash>,
    ) -> Result<(), DiskError> {
        let dir = &self.home.shared;
        let mut is_changed = false;
        // Mark the action last, so that it is never shared without its archives.
        for id in nars.into_iter().map(NarHash::to_string).chain(action.map(ActionId::to_string)) {
            let path = marks::path(dir, &id);
            match OpenOptions::new().write(true).create_new(true).open(&path) {
                Err(e) if e.kind() == io::ErrorKind::AlreadyExists => {}
                created => is_changed |= created.context("create", &path).map(|_: File| true)?,
            }
        }
        if is_changed { sync_dir(dir) } else { Ok(()) }
    }

    /// Returns `true` if other nodes may see an action.
    pub fn is_shared_action(&self, id: &ActionId) -> bool {
        marks::exists(&self.home.shared, id)
    }

    /// Returns `true` if other nodes may download an archive. This does not imply that the archive
    /// is in the store.
    pub fn is_shared_nar(&self, hash: &NarHash) -> bool {
        marks::exists(&self.home.shared, hash)
    }
}

/// Returns the number of shared actions in the store at `home`. The store does not need to be open.
pub fn count_shared_actions(home: &Path) -> Result<usize, DiskError> {
    let all = disk::list(&Home::new(home).shared)?;
    Ok(all.iter().filter_map(|entry| marks::parse::<ActionId>(&entry.file_name())).count())
}

/// Makes everything private that the store in `home` has shared within a private group.
pub fn withhold(home: &Path, group: &GroupId) -> Result<(), DiskError> {
    move_marks(&Home::new(home).shared, &withheld(home, group))
}

/// Undoes [`withhold`], after the store has joined the group again.
pub fn share_again(home: &Path, group: &GroupId) -> Result<(), DiskError> {
    move_marks(&withheld(home, group), &Home::new(home).shared)
}

fn withheld(home: &Path, group: &GroupId) -> PathBuf {
    marks::path(home, group).with_extension("withheld")
}

fn move_marks(from: &Path, to: &Path) -> Result<(), DiskError> {
    if !from.exists() {
        return Ok(());
    }
    disk::create_dir(to)?;
    for mark in disk::list(from)? {
        platform::files::rename(mark.path(), to.join(mark.file_name()))
            .context("move", &mark.path())?;
    }
    sync_dir(to).and_then(|()| sync_dir(from))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_survive_reopening() {
        let home = tempfile::tempdir().unwrap();
        let [nar, other] = [1, 2].map(|n| NarHash::from_bytes([n; 32]));
        let [action, private] = [1, 2].map(|n| ActionId::from_bytes([n; 32]));
        assert_eq!(count_shared_actions(home.path()).unwrap(), 0);
        let store = Store::open(home.path(), |_| false).unwrap();
        for _ in 0..2 {
            store.share(Some(&action), [&nar]).unwrap();
        }
        drop(store);
        let store = Store::open(home.path(), |_| false).unwrap();
        assert!(store.is_shared_action(&action) && store.is_shared_nar(&nar));
        assert!(!store.is_shared_action(&private) && !store.is_shared_nar(&other));
        assert_eq!(count_shared_actions(home.path()).unwrap(), 1);
    }
}
