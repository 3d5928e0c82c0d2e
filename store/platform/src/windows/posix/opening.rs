//! Turns paths into descriptors, and back.

use std::{
    ffi::OsString,
    fs::File,
    os::windows::{ffi::OsStringExt as _, fs::OpenOptionsExt as _, io::AsRawHandle as _},
    path::{Path, PathBuf},
};

use windows_sys::Win32::{
    Foundation::{GENERIC_READ, GENERIC_WRITE},
    Storage::FileSystem as api,
};

use super::{
    io::{Errno, OwnedFd, Result},
    types::{Mode, OFlags},
};

pub const PASS_THROUGH: OFlags = OFlags::PATH;

pub(super) const WRITES: OFlags = OFlags::WRONLY.union(OFlags::RDWR);

/// Maximum length of a path, in UTF-16 units.
const PATH_UNITS_MAX: usize = 8192;

pub(super) fn path_of(fd: &OwnedFd) -> Result<PathBuf> {
    let mut units = [0; PATH_UNITS_MAX];
    // SAFETY: The call writes at most this number of units.
    let len = unsafe {
        api::GetFinalPathNameByHandleW(
            fd.disk()?.as_raw_handle(),
            units.as_mut_ptr(),
            PATH_UNITS_MAX as u32,
            0,
        )
    };
    crate::windows::checked(len.cast_signed())?;
    Ok(OsString::from_wide(units.get(..len as usize).ok_or(Errno::NAMETOOLONG)?).into())
}

pub fn open(path: &Path, mut flags: OFlags, _: Mode) -> Result<OwnedFd> {
    let path = if path == Path::new("/dev/null") { "NUL".as_ref() } else { path };
    let is_new = flags.contains(OFlags::CREATE | OFlags::EXCL);
    match path.metadata().map(|metadata| metadata.is_dir()) {
        Ok(_) if is_new => return Err(Errno::EXIST),
        Ok(true) if flags.intersects(WRITES | OFlags::CREATE | OFlags::TRUNC) => {
            return Err(Errno::ISDIR);
        }
        Ok(true) => flags |= OFlags::DIRECTORY,
        Ok(false) if flags.contains(OFlags::DIRECTORY) => return Err(Errno::NOTDIR),
        _ => {}
    }
    let reads = if flags.intersects(OFlags::WRONLY | OFlags::PATH) {
        api::FILE_READ_ATTRIBUTES
    } else {
        GENERIC_READ
    };
    let writes = if flags.intersects(WRITES | OFlags::TRUNC) { GENERIC_WRITE } else { 0 };
    let syncs = if flags.intersects(OFlags::SYNC | OFlags::DSYNC) {
        api::FILE_FLAG_WRITE_THROUGH
    } else {
        0
    };
    // With this flag, an administrator's program could ignore the permissions of a file.
    let kind = if flags.contains(OFlags::DIRECTORY) { api::FILE_FLAG_BACKUP_SEMANTICS } else { 0 };
    let mut options = File::options();
    options.write(true).access_mode(reads | writes).custom_flags(kind | syncs);
    options
        .create(flags.contains(OFlags::CREATE))
        .create_new(is_new)
        .truncate(flags.contains(OFlags::TRUNC));
    Ok(OwnedFd::from_file(options.open(path)?, flags))
}

pub fn open_exactly(path: &Path, flags: OFlags, mode: Mode) -> Result<OwnedFd> {
    if path.ancestors().any(Path::is_symlink) { Err(Errno::LOOP) } else { open(path, flags, mode) }
}
