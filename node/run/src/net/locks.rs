//! Makes a program respect the file locks of native programs.
//!
//! WASI has no locks. SQLite therefore locks `FILE` by creating the directory `FILE.lock`, which
//! native programs do not look for. This module holds a real lock while that directory exists.
//! Other programs cannot lock at all, so they must not update a file that is locked.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use nix::{
    fcntl::{FcntlArg, fcntl},
    libc,
};

use super::Errno;

/// The first bytes of a database whose users take locks by directory.
const SQLITE: &[u8] = b"SQLite format 3\0";

/// The rights to read and to write.
const UPDATE: u64 = 1 << 1 | 1 << 6;

/// The paths of the descriptors that a program has opened, keyed by wasmtime-wasi descriptor
/// number.
pub(super) type Opened = BTreeMap<u32, PathBuf>;

/// The locks that a program holds, by the path of their directory.
pub(super) type Locks = BTreeMap<PathBuf, File>;

/// Locks the file that `directory` stands for, if the program has that file open. The lock lasts
/// until the result is dropped. Another holder looks like an existing directory, so SQLite retries.
pub(super) fn take(directory: &Path, opened: &Opened) -> Result<Option<(PathBuf, File)>, Errno> {
    let named = directory
        .extension()
        .filter(|it| *it == "lock")
        .and_then(|_| directory.with_extension("").canonicalize().ok());
    let is_open = |file: &PathBuf| {
        file.is_file() && opened.values().flat_map(|path| path.canonicalize()).any(|it| it == *file)
    };
    let Some(path) = named.filter(is_open) else { return Ok(None) };
    let (file, kind) = match open(&path, true) {
        Ok(file) => (file, libc::F_WRLCK),
        Err(_) => (open(&path, false).map_err(|_| Errno::Perm)?, libc::F_RDLCK),
    };
    // An ordinary record lock would end as soon as the program closed any descriptor of the file.
    match fcntl(&file, FcntlArg::F_OFD_SETLK(&whole_file(kind))) {
        Ok(_) => Ok(Some((directory.into(), file))),
        Err(nix::Error::EAGAIN | nix::Error::EACCES) => Err(Errno::Exist),
        // The file system has no locks, so native programs hold none either.
        Err(_) => Ok(None),
    }
}

/// Fails if a program asks for the `rights` to update a file that another program has locked.
pub(super) fn check_open(path: &Path, rights: u64, own: &Locks) -> Result<(), Errno> {
    if rights & UPDATE != UPDATE
        || !path.is_file()
        || own.contains_key(&path.with_added_extension("lock"))
    {
        return Ok(());
    }
    let Ok(file) = open(path, false) else { return Ok(()) };
    let mut lock = whole_file(libc::F_WRLCK);
    let mut start = Vec::new();
    let is_refused = fcntl(&file, FcntlArg::F_OFD_GETLK(&mut lock)).is_ok()
        && i32::from(lock.l_type) != libc::F_UNLCK
        && file.take(SQLITE.len() as u64).read_to_end(&mut start).is_ok()
        // A new database has no header until its first transaction ends.
        && start != SQLITE && start.iter().any(|byte| *byte != 0);
    if is_refused { Err(Errno::Again) } else { Ok(()) }
}

fn open(path: &Path, writes: bool) -> io::Result<File> {
    File::options()
        .read(true)
        .write(writes)
        .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK)
        .open(path)
}

fn whole_file(kind: libc::c_int) -> libc::flock {
    libc::flock { l_type: kind as _, l_whence: libc::SEEK_SET as _, l_start: 0, l_len: 0, l_pid: 0 }
}
