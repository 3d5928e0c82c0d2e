//! Directories without executable bits or symlinks. Two modification times stand for those, because
//! every file system keeps them, and a user's change to the file removes them.

use std::{
    ffi::OsStr,
    fs::{self, File},
    io::{self, Write as _},
    time::{Duration, UNIX_EPOCH},
};

use cap_std::fs::{Dir, OpenOptions};

use crate::types::Kind;

/// Times in 1984. FAT stores only even seconds.
const EXECUTABLE: Duration = Duration::from_secs(444_444_442);
const SYMLINK: Duration = Duration::from_secs(444_444_444);

pub fn host_name(bytes: &[u8]) -> io::Result<&OsStr> {
    let refuse = |what| {
        io::Error::new(io::ErrorKind::InvalidFilename, format!("Windows cannot store {what}"))
    };
    crate::names::windows_name(bytes).map(OsStr::new).map_err(refuse)
}

pub fn entry_kind(file_type: cap_std::fs::FileType) -> Kind {
    match file_type {
        _ if file_type.is_symlink() => Kind::Symlink,
        _ if file_type.is_dir() => Kind::Directory,
        _ => Kind::File,
    }
}

pub fn special_file_name(_: fs::FileType) -> &'static str {
    "special file"
}

pub fn is_executable(file: &fs::Metadata) -> bool {
    file.modified().ok() == Some(UNIX_EPOCH + EXECUTABLE)
}

pub fn is_stand_in(file: &fs::Metadata) -> bool {
    file.modified().ok() == Some(UNIX_EPOCH + SYMLINK)
}

/// A symlink that replaces the entry meanwhile cannot lead out of `parent`, here and below.
pub fn open_file(parent: &Dir, name: &OsStr) -> io::Result<File> {
    Ok(parent.open(name)?.into_std())
}

pub fn open_directory(parent: &Dir, name: &OsStr) -> io::Result<Dir> {
    parent.open_dir(name)
}

pub fn create_directory(parent: &Dir, name: &OsStr) -> io::Result<()> {
    parent.create_dir(name)
}

pub fn create_file(
    parent: &Dir,
    name: &OsStr,
    content: &[u8],
    is_executable: bool,
) -> io::Result<()> {
    create(parent, name, content, is_executable.then_some(EXECUTABLE))
}

pub fn create_symlink(parent: &Dir, name: &OsStr, target: &[u8]) -> io::Result<()> {
    create(parent, name, target, Some(SYMLINK))
}

fn create(parent: &Dir, name: &OsStr, content: &[u8], mark: Option<Duration>) -> io::Result<()> {
    let mut file =
        parent.open_with(name, OpenOptions::new().write(true).create_new(true))?.into_std();
    file.write_all(content)?;
    let Some(time) = mark.map(|since_epoch| UNIX_EPOCH + since_epoch) else { return Ok(()) };
    file.set_modified(time)?;
    if file.metadata()?.modified()? == time {
        Ok(())
    } else {
        Err(io::Error::other("this file system does not keep the times of files"))
    }
}
