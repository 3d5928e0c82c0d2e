//! Items that only the other crates of Assize need. Any release may change them.

use std::{
    fs::File,
    path::{Path, PathBuf},
};

use protocol::id::{GroupId, NarHash};

use crate::{
    ArchiveInfo, DiskError, LookupError, Partial, Store,
    disk::{self, IoContext as _},
    home::Home,
    lock::{Access, FileLock},
    marks,
};

/// Returns the file of an incomplete archive, for reading the pieces that have arrived.
pub fn partial_file(partial: &Partial) -> &File {
    &partial.file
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
    disk::sync_dir(to).and_then(|()| disk::sync_dir(from))
}

/// Returns all archives in the store.
pub fn archives(store: &Store) -> Result<Vec<ArchiveInfo>, DiskError> {
    let (archives, _) = store.nars_here()?;
    Ok(archives)
}

/// Removes archives, unless they have been pinned or installed in the meantime. Like a garbage
/// collection, this fails with [`LookupError::InUse`] while a command or a build uses the store.
pub fn evict(store: &Store, nars: &[NarHash]) -> Result<(), LookupError> {
    let in_use = FileLock::open(store.home.clients_lock())?;
    if !in_use.try_lock(Access::Exclusive)? {
        return Err(LookupError::InUse);
    }
    let roots = store.roots()?;
    for nar in nars.iter().filter(|nar| !roots.contains(nar)) {
        store.unlink_nar(nar)?;
    }
    Ok(())
}

pub mod cores {
    pub use crate::cores::*;
}

pub mod failed {
    pub use crate::failed::*;
}
