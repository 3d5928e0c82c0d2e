//! Files and directories.

use std::{ffi::OsStr, os::fd::OwnedFd, path::Path};

use nix::{
    fcntl::{FcntlArg, fcntl},
    libc,
    sys::stat,
};
pub use rustix::fs::{
    Access, AtFlags, FileType, FlockOperation, Mode, OFlags, SeekFrom, Stat, Timespec, Timestamps,
    UTIME_NOW, UTIME_OMIT, access, fchmod, fcntl_getfl, fcntl_setfl, flock, fstat, fsync,
    ftruncate, futimens, linkat, lstat, mkdirat, open, readlinkat, renameat, seek, stat, statat,
    symlinkat, unlinkat, utimensat,
};
use rustix::{
    fs::{self, CWD, Gid, Uid, openat},
    io::{Errno, Result},
};

use crate::unix::system::open_without_links;
pub use crate::unix::system::{PASS_THROUGH, sync_data};

/// The types of record locks, by their numbers in requests.
const TYPES: [libc::c_int; 3] = [libc::F_RDLCK as _, libc::F_WRLCK as _, libc::F_UNLCK as _];

fn from_nix(error: nix::Error) -> Errno {
    Errno::from_raw_os_error(error as i32)
}

pub fn allocate(fd: &OwnedFd, at: u64, len: u64) -> Result<()> {
    fs::fallocate(fd, fs::FallocateFlags::empty(), at, len)
}

/// Follows no symlink, like [`chownat`].
pub fn chmodat(directory: &OwnedFd, name: &OsStr, mode: Mode) -> Result<()> {
    let mode = stat::Mode::from_bits_truncate(mode.bits());
    stat::fchmodat(directory, name, mode, stat::FchmodatFlags::NoFollowSymlink).map_err(from_nix)
}

pub fn fchown(fd: &OwnedFd, user: Option<u32>, group: Option<u32>) -> Result<()> {
    fs::fchown(fd, user.map(Uid::from_raw), group.map(Gid::from_raw))
}

pub fn chownat(
    directory: &OwnedFd,
    name: &OsStr,
    user: Option<u32>,
    group: Option<u32>,
) -> Result<()> {
    fs::chownat(
        directory,
        name,
        user.map(Uid::from_raw),
        group.map(Gid::from_raw),
        AtFlags::SYMLINK_NOFOLLOW,
    )
}

/// Passes the name, the inode and the type of each entry.
pub fn list(directory: &OwnedFd, mut each: impl FnMut(&[u8], u64, FileType)) -> Result<()> {
    for entry in fs::Dir::read_from(directory)? {
        let entry = entry?;
        each(entry.file_name().to_bytes(), entry.ino(), entry.file_type());
    }
    Ok(())
}

/// Sets a record lock without waiting, or replaces the words by those of a lock that is in its way.
pub fn lock_record(
    fd: &OwnedFd,
    only_asks: bool,
    [kind, whence, start, len, holder]: [&mut i64; 5],
) -> Result<()> {
    let l_type = *TYPES.get(*kind as usize).ok_or(Errno::INVAL)? as _;
    let mut lock =
        libc::flock { l_type, l_whence: *whence as _, l_start: *start, l_len: *len, l_pid: 0 };
    fcntl(fd, if only_asks { FcntlArg::F_GETLK(&mut lock) } else { FcntlArg::F_SETLK(&lock) })
        .map_err(from_nix)?;
    *kind =
        TYPES.iter().position(|known| *known == i32::from(lock.l_type)).unwrap_or_default() as _;
    *whence = lock.l_whence.into();
    *start = lock.l_start;
    *len = lock.l_len;
    *holder = lock.l_pid.into();
    Ok(())
}

/// Opens an absolute path. A symlink anywhere in it gives [`Errno::LOOP`] or [`Errno::NOTDIR`].
pub fn open_exactly(path: &Path, flags: OFlags, mode: Mode) -> Result<OwnedFd> {
    let terminal = if flags.contains(PASS_THROUGH) { OFlags::empty() } else { OFlags::NOCTTY };
    let flags = flags | terminal | OFlags::CLOEXEC;
    let mode = if flags.contains(OFlags::CREATE) { mode } else { Mode::empty() };
    match open_without_links(path, flags, mode) {
        // macOS and Linux before 5.6 lack the call, and some containers forbid it.
        Err(Errno::NOSYS | Errno::PERM) => open_stepwise(path, flags, mode),
        result => result,
    }
}

/// Opens each directory of an absolute path in turn, and follows no symlink.
fn open_stepwise(path: &Path, flags: OFlags, mode: Mode) -> Result<OwnedFd> {
    let passing = PASS_THROUGH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let root = openat(CWD, "/", passing, Mode::empty())?;
    let mut names = path.parent().into_iter().flatten().skip(1);
    let parent = names.try_fold(root, |at, name| openat(at, name, passing, Mode::empty()))?;
    openat(parent, path.file_name().unwrap_or(".".as_ref()), flags | OFlags::NOFOLLOW, mode)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn opening_follows_no_symlink() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();
        std::fs::write(top.join("file"), "").unwrap();
        std::os::unix::fs::symlink(".", top.join("link")).unwrap();
        for open in [open_exactly, open_stepwise] {
            let opens = |path| open(&top.join(path), OFlags::RDONLY, Mode::empty()).is_ok();
            assert_eq!(["file", "/", "link", "link/file"].map(opens), [true, true, false, false]);
        }
    }
}
