//! Directories that can hold all that an archive can.

use std::{
    ffi::OsStr,
    fs::{self, File},
    io::{self, Write as _},
    os::unix::{
        ffi::OsStrExt as _,
        fs::{FileTypeExt as _, MetadataExt as _},
    },
};

use cap_std::fs::{
    Dir, DirBuilder, DirBuilderExt as _, FileTypeExt as _, OpenOptions, OpenOptionsExt as _,
};
use rustix::fs::{Mode, OFlags, openat};

use crate::types::Kind;

/// Returns the name that has these bytes in an archive, if this system can store it.
pub fn host_name(bytes: &[u8]) -> io::Result<&OsStr> {
    Ok(OsStr::from_bytes(bytes))
}

/// Returns `true` for a file that stands for a symlink. Its content is the target.
pub fn is_stand_in(_: &fs::Metadata) -> bool {
    false
}

pub fn entry_kind(file_type: cap_std::fs::FileType) -> Kind {
    match file_type {
        _ if file_type.is_file() => Kind::File,
        _ if file_type.is_dir() => Kind::Directory,
        _ if file_type.is_symlink() => Kind::Symlink,
        _ if file_type.is_fifo() => Kind::Other("fifo"),
        _ if file_type.is_socket() => Kind::Other("socket"),
        _ if file_type.is_char_device() || file_type.is_block_device() => Kind::Other("device"),
        _ => Kind::Other("special file"),
    }
}

/// Returns the name of a file type that cannot be packed.
pub fn special_file_name(file_type: fs::FileType) -> &'static str {
    match file_type {
        _ if file_type.is_fifo() => "fifo",
        _ if file_type.is_socket() => "socket",
        _ if file_type.is_char_device() || file_type.is_block_device() => "device",
        _ => "special file",
    }
}

/// As in Nix, the owner's permission decides.
pub fn is_executable(file: &fs::Metadata) -> bool {
    file.mode() & 0o100 != 0
}

/// `name` must be one component, here and below.
pub fn open_file(parent: &Dir, name: &OsStr) -> io::Result<File> {
    open(parent, name, OFlags::NONBLOCK)
}

pub fn open_directory(parent: &Dir, name: &OsStr) -> io::Result<Dir> {
    open(parent, name, OFlags::DIRECTORY).map(Dir::from_std_file)
}

fn open(parent: &Dir, name: &OsStr, flags: OFlags) -> io::Result<File> {
    Ok(openat(parent, name, flags | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?.into())
}

pub fn create_file(
    parent: &Dir,
    name: &OsStr,
    content: &[u8],
    is_executable: bool,
) -> io::Result<()> {
    let mode = if is_executable { 0o755 } else { 0o644 };
    parent
        .open_with(name, OpenOptions::new().write(true).create_new(true).mode(mode))?
        .write_all(content)
}

pub fn create_directory(parent: &Dir, name: &OsStr) -> io::Result<()> {
    parent.create_dir_with(name, DirBuilder::new().mode(0o755))
}

pub fn create_symlink(parent: &Dir, name: &OsStr, target: &[u8]) -> io::Result<()> {
    parent.symlink_contents(OsStr::from_bytes(target), name)
}
