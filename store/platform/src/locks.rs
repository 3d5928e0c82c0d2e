//! Locks between processes. Unlike those of the standard library, they never keep anyone from
//! reading or writing, and a second lock on an open file replaces the first.

use std::{
    fs::{File, TryLockError},
    io,
    path::Path,
};

use crate::family::files;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Shared,
    Exclusive,
}

pub fn lock(file: &File, access: Access) -> io::Result<()> {
    loop {
        match files::lock(file, access == Access::Exclusive, true).map_err(io::Error::from) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// A failure may release an earlier lock.
pub fn try_lock(file: &File, access: Access) -> Result<(), TryLockError> {
    files::lock(file, access == Access::Exclusive, false)
}

pub fn unlock(file: &File) {
    files::unlock(file)
}

/// Waits for an exclusive lock on an existing file or directory.
pub fn hold(path: &Path) -> io::Result<File> {
    exclusive(files::open_for_lock(path)?)
}

/// Like [`hold`], but does not wait.
pub fn try_hold(path: &Path) -> io::Result<File> {
    let file = files::open_for_lock(path)?;
    Ok(try_lock(&file, Access::Exclusive).map(|()| file)?)
}

/// Like [`hold`], but creates an empty file if there is none.
pub fn create_and_hold(path: &Path) -> io::Result<File> {
    exclusive(File::options().create(true).truncate(false).write(true).open(path)?)
}

fn exclusive(file: File) -> io::Result<File> {
    lock(&file, Access::Exclusive).map(|()| file)
}
