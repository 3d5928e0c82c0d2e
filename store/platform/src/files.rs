//! Questions about files that the standard library cannot answer on every system.

use std::{
    fs::{File, Metadata},
    io,
    os::unix::fs::MetadataExt as _,
    path::Path,
};

/// Returns `true` if this process may write to a path.
pub fn is_writable(path: &Path) -> bool {
    rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_ok()
}

/// Returns `true` if a file belongs neither to this user nor to the administrator.
pub fn is_foreign(file: &Metadata) -> bool {
    ![0, rustix::process::geteuid().as_raw()].contains(&file.uid())
}

/// Returns the free disk space at a path, in bytes, or `None` if it is unknown.
pub fn free_space(path: &Path) -> Option<u64> {
    let stat = rustix::fs::statvfs(path).ok()?;
    Some(stat.f_bavail.saturating_mul(stat.f_frsize))
}

/// Opens an existing file or directory for an exclusive lock. On NFS, a file must be open for writing.
pub fn open_for_lock(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).open(path).or_else(|_| File::open(path))
}
