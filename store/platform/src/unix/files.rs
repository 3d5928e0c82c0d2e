//! Files, their owners and their identities.

use std::{
    fs::{self, File, Metadata, OpenOptions, Permissions},
    io,
    os::unix::fs::{
        DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
    },
    path::Path,
};

pub use std::os::unix::fs::{FileExt as Positioned, symlink};

use rustix::{fs::OFlags, io::Errno, process::geteuid};
use tempfile::{NamedTempFile, TempDir};

use crate::types::{ChangeStamp, Exposure, Readers};

/// A pointer is a small file that names a path.
pub use std::{fs::read_link as read_pointer, os::unix::fs::symlink as create_pointer};

/// Replaces atomically. On Windows, waits some seconds for a file that [`is_busy`].
pub use std::fs::rename;

/// Swaps two existing paths at once. Some file systems cannot do that, such as NFS.
pub fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    use rustix::fs::{CWD, RenameFlags, renameat_with};
    Ok(renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
}

/// The smallest difference between two modification times, in nanoseconds.
pub const TIME_STEP: u64 = 1;

/// Returns `true` if a file cannot be changed only because a program has it open.
pub fn is_busy(_: &io::Error) -> bool {
    false
}

/// Opens a file or directory for reading, and for setting its times.
pub fn open_for_times(path: &Path) -> io::Result<File> {
    File::open(path)
}

pub(crate) fn lock(file: &File, is_exclusive: bool, waits: bool) -> Result<(), fs::TryLockError> {
    match (is_exclusive, waits) {
        (true, true) => file.lock().map_err(fs::TryLockError::Error),
        (false, true) => file.lock_shared().map_err(fs::TryLockError::Error),
        (true, false) => file.try_lock(),
        (false, false) => file.try_lock_shared(),
    }
}

pub(crate) fn unlock(file: &File) {
    let _ = file.unlock();
}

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

/// Creates a file that is removed unless it is persisted.
pub fn temporary_in(directory: &Path, readers: Readers<'_>) -> io::Result<NamedTempFile> {
    let mode = match readers {
        Readers::Owner => 0o600,
        Readers::Like(path) if path.is_file() => path.metadata()?.mode() & 0o777,
        Readers::Like(_) | Readers::Default => 0o666,
    };
    tempfile::Builder::new().permissions(Permissions::from_mode(mode)).tempfile_in(directory)
}

/// Creates a private directory that needs no disk, if the system has a place for it.
pub fn temporary_in_memory(prefix: &str) -> io::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    builder.prefix(prefix).permissions(Permissions::from_mode(0o700));
    builder.tempdir_in("/dev/shm").or_else(|_| builder.tempdir())
}

/// Returns the options for a file that only its owner can read, if it is created in a private
/// directory.
pub fn private_file() -> OpenOptions {
    let mut options = File::options();
    options.mode(0o600);
    options
}

/// Returns a builder for directories that only their owner can enter.
pub fn private_directory() -> fs::DirBuilder {
    let mut builder = fs::DirBuilder::new();
    builder.mode(0o700);
    builder
}

pub fn make_directory_private(path: &Path) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(0o700))
}

pub fn protect_from_changes(file: &File, is_executable: bool) -> io::Result<()> {
    file.set_permissions(Permissions::from_mode(if is_executable { 0o555 } else { 0o444 }))
}

pub fn set_executable(path: &Path, is_executable: bool) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(if is_executable { 0o755 } else { 0o644 }))
}

pub fn exposure(file: &Metadata) -> Exposure {
    let mode = file.mode() & 0o777;
    Exposure {
        foreign_owner: (file.uid() != geteuid().as_raw()).then(|| user_name(file.uid())),
        is_accessible: mode & 0o077 != 0,
        is_writable: mode & 0o022 != 0,
        mode,
    }
}

pub fn is_administrator() -> bool {
    geteuid().is_root()
}

/// Returns a user's name for use in messages, or the numeric id if the name is unknown.
fn user_name(uid: u32) -> String {
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let mut users = users.lines().map(|line| line.split(':').collect::<Vec<_>>());
    let user = users.find(|fields| fields.get(2).is_some_and(|id| id.parse() == Ok(uid)));
    user.map_or_else(|| format!("user {uid}"), |fields| format!("`{}`", fields[0]))
}

/// Opens a file for reading. Fails for a symlink, and does not wait for the writer of a pipe.
pub fn open_no_follow(path: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .custom_flags((OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed())
        .open(path)
}

/// Makes the entries of a directory durable.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Returns `true` if `path` still refers to the open file.
pub fn is_named(file: &File, path: &Path) -> io::Result<bool> {
    let file = file.metadata()?;
    Ok(path.metadata().is_ok_and(|named| (named.dev(), named.ino()) == (file.dev(), file.ino())))
}

pub fn change_stamp(path: &Path) -> io::Result<ChangeStamp> {
    path.metadata().map(stamp)
}

/// Like [`change_stamp`], but needs no search for the path.
pub fn entry_stamp(entry: &std::fs::DirEntry) -> io::Result<ChangeStamp> {
    entry.metadata().map(stamp)
}

fn stamp(file: std::fs::Metadata) -> ChangeStamp {
    ChangeStamp { identity: (file.ino(), file.len()), time: (file.ctime(), file.ctime_nsec()) }
}

/// Returns `true` if a message contains the system's words for a full disk.
pub fn mentions_full_disk(message: &str) -> bool {
    [Errno::NOSPC, Errno::DQUOT].iter().any(|errno| message.contains(&errno.to_string()))
}
