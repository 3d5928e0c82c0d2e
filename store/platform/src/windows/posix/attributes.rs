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

/// Returns attributes with only a type and a mode.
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
    let metadata = file.metadata()?;
    let information = information(file)?;
    let mode = if metadata.is_dir() {
        0o755
    } else if metadata.permissions().readonly() {
        0o444
    } else {
        0o644
    };
    let mut stat = blank(FileType::from_std(metadata.file_type()), mode);
    (stat.st_dev, stat.st_ino) = identity(&information);
    stat.st_nlink = information.nNumberOfLinks;
    stat.st_size = metadata.len();
    stat.st_blocks = metadata.len().div_ceil(512);
    [
        (stat.st_atime, stat.st_atime_nsec),
        (stat.st_mtime, stat.st_mtime_nsec),
        (stat.st_ctime, stat.st_ctime_nsec),
    ] = times(file)?;
    Ok(stat)
}

/// Programs compare inodes to see if their output is their input, or is discarded.
pub fn fstat(fd: &OwnedFd) -> Result<Stat> {
    Ok(match fd.object() {
        // An inherited handle may lack the right to read attributes.
        Object::Disk(file) => describe(file).or_else(|error| {
            if fd.state().flags == OFlags::WRONLY {
                Ok(blank(FileType::RegularFile, 0o644))
            } else {
                Err(error)
            }
        })?,
        Object::Pipe(pipe) => {
            Stat { st_ino: pipe.as_raw_handle() as u64, ..blank(FileType::Fifo, 0o600) }
        }
        Object::Device(_) => Stat {
            st_ino: 1 + u64::from(super::io::is_terminal(fd)),
            ..blank(FileType::CharacterDevice, 0o666)
        },
        Object::Listener(_) | Object::Connection(_) => blank(FileType::Socket, 0o777),
    })
}

pub fn stat(path: impl AsRef<Path>) -> Result<Stat> {
    fstat(&open(path.as_ref(), OFlags::PATH, Mode::empty())?)
}

pub fn lstat(path: impl AsRef<Path>) -> Result<Stat> {
    describe(&open_entry(path.as_ref(), api::FILE_READ_ATTRIBUTES)?)
}

pub fn statat(directory: &OwnedFd, name: &OsStr, _: AtFlags) -> Result<Stat> {
    lstat(path_of(directory)?.join(name))
}

pub fn access(path: &Path, wanted: Access) -> Result<()> {
    if Access::from_bits_truncate(stat(path)?.st_mode >> 6).contains(wanted) {
        Ok(())
    } else {
        Err(Errno::ACCESS)
    }
}

fn set_times(file: &File, times: &Timestamps) -> Result<()> {
    let time = |spec: Timespec| match spec.tv_nsec {
        UTIME_NOW => Some(SystemTime::now()),
        UTIME_OMIT => None,
        _ => UNIX_EPOCH.checked_add(Duration::try_from(spec).ok()?),
    };
    let mut new = FileTimes::new();
    if let Some(accessed) = time(times.last_access) {
        new = new.set_accessed(accessed);
    }
    if let Some(modified) = time(times.last_modification) {
        new = new.set_modified(modified);
    }
    Ok(file.set_times(new)?)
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
    if user.into_iter().chain(group).all(|id| id == OWNER) { Ok(()) } else { Err(Errno::PERM) }
}

pub fn chownat(
    directory: &OwnedFd,
    name: &OsStr,
    user: Option<u32>,
    group: Option<u32>,
) -> Result<()> {
    statat(directory, name, AtFlags::empty()).and(fchown(directory, user, group))
}
