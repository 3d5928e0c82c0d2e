//! Files and directories. Windows names them only by whole paths, so a native process that swaps in
//! a link at the right moment can redirect a call. A program cannot create symlinks.

use std::{
    ffi::{CString, OsStr},
    fs,
    io::Seek as _,
    os::windows::fs::FileTypeExt as _,
    path::PathBuf,
};

pub use std::io::SeekFrom;

pub use self::fsync as sync_data;
use super::io::{Errno, Object, OwnedFd, Result};
pub use super::{
    attributes::*,
    locks::{FlockOperation, flock, lock_record},
    opening::*,
    types::*,
};

pub fn fcntl_getfl(fd: &OwnedFd) -> Result<OFlags> {
    Ok(fd.state().flags)
}

pub fn fcntl_setfl(fd: &OwnedFd, flags: OFlags) -> Result<()> {
    match fd.object() {
        Object::Listener(listener) => listener.set_nonblocking(flags.contains(OFlags::NONBLOCK))?,
        Object::Connection(stream) => stream.set_nonblocking(flags.contains(OFlags::NONBLOCK))?,
        _ => {}
    }
    for flag in [OFlags::APPEND, OFlags::NONBLOCK] {
        fd.state().flags.set(flag, flags.contains(flag));
    }
    Ok(())
}

pub fn seek(fd: &OwnedFd, to: SeekFrom) -> Result<u64> {
    Ok(fd.disk()?.seek(to)?)
}

pub fn ftruncate(fd: &OwnedFd, len: u64) -> Result<()> {
    Ok(fd.disk()?.set_len(len)?)
}

pub fn allocate(fd: &OwnedFd, at: u64, len: u64) -> Result<()> {
    ftruncate(fd, fstat(fd)?.st_size.max(at.saturating_add(len)))
}

/// Only a handle that can write can sync.
pub fn fsync(fd: &OwnedFd) -> Result<()> {
    let file = fd.disk().map_err(|_| Errno::INVAL)?;
    Ok(if fcntl_getfl(fd)?.intersects(WRITES) {
        file.sync_all()
    } else {
        crate::windows::files::sync_directory(&path_of(fd)?)
    }?)
}

/// A C library asks for each inode that is zero.
pub fn list(directory: &OwnedFd, mut each: impl FnMut(&[u8], u64, FileType)) -> Result<()> {
    let entries = fs::read_dir(path_of(directory)?)?;
    for name in [".", ".."] {
        each(name.as_bytes(), 0, FileType::Directory);
    }
    for entry in entries {
        let entry = entry?;
        each(entry.file_name().as_encoded_bytes(), 0, FileType::from_std(entry.file_type()?));
    }
    Ok(())
}

pub fn mkdirat(directory: &OwnedFd, name: &OsStr, _: Mode) -> Result<()> {
    Ok(fs::create_dir(path_of(directory)?.join(name))?)
}

pub fn unlinkat(directory: &OwnedFd, name: &OsStr, flags: AtFlags) -> Result<()> {
    let path = path_of(directory)?.join(name);
    let kind = path.symlink_metadata()?.file_type();
    match (flags.contains(AtFlags::REMOVEDIR), kind.is_dir()) {
        (true, false) => Err(Errno::NOTDIR),
        (false, true) => Err(Errno::ISDIR),
        _ if kind.is_dir() || kind.is_symlink_dir() => Ok(fs::remove_dir(path)?),
        _ => Ok(fs::remove_file(path)?),
    }
}

pub fn renameat(from: &OwnedFd, old: &OsStr, to: &OwnedFd, new: &OsStr) -> Result<()> {
    let old = path_of(from)?.join(old);
    let new = path_of(to)?.join(new);
    if old.is_dir() && new.is_dir() && new.canonicalize()? != old.canonicalize()? {
        fs::remove_dir(&new)?;
    }
    // Windows would let the directory replace the file.
    if old.is_dir() && new.is_file() {
        Err(Errno::NOTDIR)
    } else {
        Ok(crate::windows::files::rename(old, new)?)
    }
}

pub fn linkat(from: &OwnedFd, old: &OsStr, to: &OwnedFd, new: &OsStr, _: AtFlags) -> Result<()> {
    Ok(fs::hard_link(path_of(from)?.join(old), path_of(to)?.join(new))?)
}

pub fn readlinkat(directory: &OwnedFd, name: &OsStr, _: [u8; 0]) -> Result<CString> {
    let path = path_of(directory)?.join(name);
    if !path.symlink_metadata()?.is_symlink() {
        return Err(Errno::INVAL);
    }
    let target =
        crate::windows::paths::to_program(&crate::windows::paths::simplified(fs::read_link(path)?));
    CString::new(target.into_os_string().into_encoded_bytes()).map_err(|_| Errno::INVAL)
}

pub fn symlinkat(_: PathBuf, _: &OwnedFd, _: &OsStr) -> Result<()> {
    Err(Errno::PERM)
}
