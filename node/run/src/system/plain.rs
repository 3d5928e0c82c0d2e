//! Protects the files of a module that uses only plain WASI.
//!
//! WASI has no locks. SQLite therefore locks `FILE` by creating the directory `FILE.lock`, which
//! native programs do not look for. This module holds a real lock while that directory exists.
//! Other programs cannot lock at all, so they must not update a file that is locked.

use std::{
    collections::BTreeMap,
    fs::File,
    io::Read as _,
    path::{Path, PathBuf},
};

use platform::{
    paths::Real as _,
    posix::{
        fs::{FileType, Mode, OFlags, lstat},
        io::{Errno, into_file},
    },
};

use super::{descriptors::Descriptors, lookup::Entry};
use crate::resolve::{access_mode, open_exactly};

/// Maximum number of new files that are remembered for [`inherit_mode`].
pub(super) const CREATED_MAX: usize = 65_536;

/// The first bytes of a database whose users take locks by directory.
const SQLITE: &[u8] = b"SQLite format 3\0";

/// The locks that a program holds, by the path of their directory.
pub(super) type Locks = BTreeMap<PathBuf, File>;

/// Locks the file that `directory` stands for, if the program has that file open. The lock lasts
/// until the result is dropped. Another holder looks like an existing directory, so SQLite retries.
pub(super) fn lock_for(directory: &Path, opened: &mut Descriptors) -> Result<Option<File>, Errno> {
    if directory.extension().is_none_or(|extension| extension != "lock") {
        return Ok(None);
    }
    let Ok(path) = directory.with_extension("").real() else { return Ok(None) };
    if !path.is_file() || !opened.paths().any(|opened_path| *opened_path == path) {
        return Ok(None);
    }
    let (file, is_exclusive) = match open(&path, true) {
        Ok(file) => (file, true),
        Err(_) => (open(&path, false).map_err(|_| Errno::PERM)?, false),
    };
    match platform::records::try_lock(&file, is_exclusive) {
        Ok(true) => Ok(Some(file)),
        Ok(false) => Err(Errno::EXIST),
        // The file system has no locks, so native programs hold none either.
        Err(_) => Ok(None),
    }
}

/// Fails if another program has locked a file that is about to be updated.
pub(super) fn check_unlocked(path: &Path, own: &Locks) -> Result<(), Errno> {
    if !path.is_file() || own.contains_key(&path.with_added_extension("lock")) {
        return Ok(());
    }
    let Ok(file) = open(path, false) else { return Ok(()) };
    let mut start = Vec::new();
    let is_refused = platform::records::is_locked(&file)
        && file.take(SQLITE.len() as u64).read_to_end(&mut start).is_ok()
        // A new database has no header until its first transaction ends.
        && start != SQLITE && start.iter().any(|byte| *byte != 0);
    if is_refused { Err(Errno::AGAIN) } else { Ok(()) }
}

/// Gives a new file the mode of the one that it replaces, as its program would do if it could.
pub(super) fn inherit_mode(new: &Entry, replaced: &Entry) {
    if let Ok(old) = lstat(&replaced.path)
        && FileType::from_raw_mode(old.st_mode) == FileType::RegularFile
    {
        // Some file systems have no modes.
        let _ = new.set_mode(Mode::from_raw_mode(old.st_mode & 0o777));
    }
}

/// Gives a new file the ACL of the one that it replaces, unless the program has chosen another mode.
pub(super) fn inherit_acl(new: &Path, replaced: &Path) {
    let mode = |path: &Path| lstat(path).map(|stat| stat.st_mode);
    if mode(new) == mode(replaced)
        && let [Ok(from), Ok(to)] = [replaced, new].map(|path| open(path, false))
    {
        platform::acl::copy(&from, &to);
    }
}

fn open(path: &Path, writes: bool) -> Result<File, Errno> {
    open_exactly(path, access_mode(true, writes) | OFlags::NONBLOCK, Mode::empty())
        .and_then(into_file)
}
