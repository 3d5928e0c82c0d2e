//! Directories that protect archives from garbage collection. The protection lasts for as long as
//! the directory exists.
//!
//! ```text
//! profile/lock           locked while the directories are changed or listed
//! profile/NAME/nar-…     an empty file for each protected archive
//! ```
//!
//! Unlike a pin, such a directory can be created without opening the store. The directory can also
//! be created atomically, together with any other files it contains.

use std::{
    collections::BTreeSet,
    fs::File,
    io,
    path::{Path, PathBuf},
};

use protocol::id::NarHash;

use crate::{
    DiskError,
    disk::{self, IoContext as _},
    home::Home,
    marks,
};

/// Returns the parent of all directories that protect archives in the store at `home`.
pub fn directory(home: &Path) -> PathBuf {
    home.join("profile")
}

/// Locks [`directory`], blocking until the lock is available. The caller must not wait for the
/// store while holding this lock.
pub fn lock(home: &Path) -> Result<File, DiskError> {
    disk::create_dir(&directory(home))?;
    let path = directory(home).join("lock");
    platform::locks::create_and_hold(&path).context("lock", &path)
}

/// Protects an archive from garbage collection by creating a marker file in `directory`. The caller
/// must sync the directory afterwards.
pub fn protect(directory: &Path, nar: &NarHash) -> io::Result<()> {
    File::create(marks::path(directory, nar)).map(drop)
}

/// Returns the path of an archive. A protected archive can be read without opening the store.
pub fn archive_path(home: &Path, nar: &NarHash) -> PathBuf {
    Home::new(home).nar(nar)
}

/// Returns all protected archives.
pub(crate) fn protected(home: &Path) -> Result<BTreeSet<NarHash>, DiskError> {
    let mut nars = BTreeSet::new();
    if directory(home).exists() {
        let _lock = lock(home)?;
        disk::walk(&directory(home), &mut |path, _| {
            nars.extend(path.file_name().and_then(marks::parse::<NarHash>));
        })?;
    }
    Ok(nars)
}
