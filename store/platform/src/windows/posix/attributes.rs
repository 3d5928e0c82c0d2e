//! The attributes of files. Of a mode, only the owner's right to write is kept.

use std::{
    ffi::OsStr,
    fs::{self, File, FileTimes},
    os::windows::{fs::OpenOptionsExt as _, io::AsRawHandle as _},
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use windows_sys::Win32::Storage::FileSystem as api;

use super::{
    io::{Errno, Object, OwnedFd, Result},
    opening::{open, path_of},
    process::OWNER,
    types::*,
};
use crate::windows::files::{identity, information, times};

/// Opens a symlink itself.
fn open_entry(path: &Path, rights: u32) -> Result<File> {
    let flags = api::FILE_FLAG_BACKUP_SEMANTICS | api::FILE_FLAG_OPEN_REPARSE_POINT;
    Ok(File::options().access_mode(rights).custom_flags(flags).open(path)?)
}

fn blank(kind: FileType, mode: u32) -> Stat {
    Stat {
        st_mode: kind as u32 | mode,
        st_uid: OWNER,
        st_gid: OWNER,
        st_nlink: 1,
        st_blksize: 4096,
        ..Stat::default()
    }
}

fn describe(file: &File) -> Result<Stat> {
    let (metadata, information) = (file.metadata()?, information(file)?);
    let mode = if metadata.is_dir() {
        0o755
    } else if metadata.permissions().readonly() {
        0o444
    } else {
        0o644
    };
    let mut it = blank(FileType::of(metadata.file_type()), mode);
    (it.st_dev, it.st_ino) = identity(&information);
    (it.st_nlink, it.st_size, it.st_blocks) =
        (information.nNumberOfLinks, metadata.len(), metadata.len().div_ceil(512));
    [
        (it.st_atime, it.st_atime_nsec),
        (it.st_mtime, it.st_mtime_nsec),
        (it.st_ctime, it.st_ctime_nsec),
    ] = times(file)?;
    Ok(it)
}

/// Programs compare inodes to see if their output is their input, or is discarded.
pub fn fstat(fd: &OwnedFd) -> Result<Stat> {
    Ok(match fd.object() {
        // An inherited handle may lack the right to read attributes.
        Object::Disk(file) => describe(file).or_else(|e| {
            if fd.state().flags == OFlags::WRONLY {
                Ok(blank(FileType::RegularFile, 0o644))
            } else {
                Err(e)
            }
        })?,
        Object::Pipe(it) => {
            Stat { st_ino: it.as_raw_handle() as u64, ..blank(FileType::Fifo, 0o600) }
        }
        Object::Device(_) => Stat {
            st_ino: 1 + u64::from(super::io::is_terminal(fd)),
            ..blank(FileType::CharacterDevice, 0o666)
        },
        Object::Listener(_) | Object::Connection(_) => blank(FileType::Socket, 0o777),
    })
}

pub fn stat(path: &Path) -> Result<Stat> {
    fstat(&open(path, OFlags::PATH, Mode::empty())?)
}

pub fn lstat(path: &Path) -> Result<Stat> {
    describe(&open_entry(path, api::FILE_READ_ATTRIBUTES)?)
}

pub fn statat(directory: &OwnedFd, name: &OsStr, _: AtFlags) -> Result<Stat> {
    lstat(&path_of(directory)?.join(name))
}

pub fn access(path: &Path, wanted: Access) -> Result<()> {
    if Access::from_bits_truncate(stat(path)?.st_mode >> 6).contains(wanted) {
        Ok(())
    } else {
        Err(Errno::ACCESS)
    }
}

fn set_times(file: &File, times: &Timestamps) -> Result<()> {
    let time = |it: Timespec| match it.tv_nsec {
        UTIME_NOW => Some(SystemTime::now()),
        UTIME_OMIT => None,
        _ => UNIX_EPOCH.checked_add(Duration::try_from(it).ok()?),
    };
    let all = time(times.last_access).into_iter().fold(FileTimes::new(), FileTimes::set_accessed);
    Ok(file
        .set_times(time(times.last_modification).into_iter().fold(all, FileTimes::set_modified))?)
}

pub fn futimens(fd: &OwnedFd, times: &Timestamps) -> Result<()> {
    set_times(fd.disk()?, times)
        .or_else(|_| set_times(&open_entry(&path_of(fd)?, api::FILE_WRITE_ATTRIBUTES)?, times))
}

pub fn utimensat(directory: &OwnedFd, name: &OsStr, times: &Timestamps, _: AtFlags) -> Result<()> {
    set_times(&open_entry(&path_of(directory)?.join(name), api::FILE_WRITE_ATTRIBUTES)?, times)
}

fn set_mode(path: &Path, mode: Mode) -> Result<()> {
    let metadata = path.symlink_metadata()?;
    let mut permissions = metadata.permissions();
    permissions.set_readonly(!mode.contains(Mode::WUSR));
    if metadata.is_file() { Ok(fs::set_permissions(path, permissions)?) } else { Ok(()) }
}

pub fn fchmod(fd: impl std::borrow::Borrow<OwnedFd>, mode: Mode) -> Result<()> {
    set_mode(&path_of(fd.borrow())?, mode)
}

pub fn chmodat(directory: &OwnedFd, name: &OsStr, mode: Mode) -> Result<()> {
    set_mode(&path_of(directory)?.join(name), mode)
}

pub fn fchown(_: &OwnedFd, user: Option<u32>, group: Option<u32>) -> Result<()> {
    if user.into_iter().chain(group).all(|it| it == OWNER) { Ok(()) } else { Err(Errno::PERM) }
}

pub fn chownat(
    directory: &OwnedFd,
    name: &OsStr,
    user: Option<u32>,
    group: Option<u32>,
) -> Result<()> {
    statat(directory, name, AtFlags::empty()).and(fchown(directory, user, group))
}
