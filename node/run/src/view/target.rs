//! The purposes and the results of looking up a path.

use std::path::{Path, PathBuf};

use platform::posix::{
    fs::{self, FileType, Mode, OFlags, Stat},
    io::{Errno, OwnedFd, Result},
};

use crate::resolve::{access_mode, wants_directory};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Use {
    /// Reading attributes.
    Inspect,
    Read,
    Write,
    /// Renaming, replacing or removing.
    Move,
}

impl Use {
    pub(crate) fn changes(self) -> bool {
        matches!(self, Self::Write | Self::Move)
    }

    /// Returns `true` if a symlink at the end of `text` is followed. Fails if it names no entry.
    pub(crate) fn follows(self, text: &Path, is_asked: bool) -> Result<bool> {
        match text.as_os_str().as_encoded_bytes() {
            [] => Err(Errno::NOENT),
            [.., b'/', b'.'] if self == Self::Move => Err(Errno::INVAL),
            _ => Ok(is_asked || wants_directory(text) && !self.changes()),
        }
    }
}

#[derive(Debug)]
pub(crate) enum Target {
    /// A granted path.
    File {
        path: PathBuf,
        writable: bool,
    },
    /// A directory on the way to a granted file. The program can see only that it exists.
    Passage(PathBuf),
    /// The descriptor 0, 1 or 2.
    Stdio(u32),
    Stream(Stream),
}

impl Target {
    /// Fails if `text` names a file as a directory.
    pub(crate) fn spelled(self, text: &Path) -> Result<Self> {
        match self {
            Self::File { path, .. } if wants_directory(text) && path.is_file() => {
                Err(Errno::NOTDIR)
            }
            target => Ok(target),
        }
    }
}

/// A pipe, a device or a file in `/proc`, as it was when it was granted. Its path may contain symlinks.
#[derive(Debug, Clone)]
pub(crate) struct Stream {
    path: PathBuf,
    pub(crate) stat: Stat,
}

impl Stream {
    pub(crate) fn at(path: &Path) -> Option<Self> {
        let stat = fs::stat(path).ok()?;
        let is_stream = matches!(
            FileType::from_raw_mode(stat.st_mode),
            FileType::Fifo | FileType::CharacterDevice
        );
        is_stream.then(|| Self { path: path.into(), stat })
    }

    /// Returns a file in `/proc` that all users may read, and that belongs to no process.
    pub(super) fn about_machine(path: &Path) -> Option<Self> {
        let top = path.strip_prefix("/proc").ok()?.iter().next()?.to_str()?;
        let is_of_process =
            top.ends_with("self") || top.starts_with(|first: char| first.is_ascii_digit());
        let stat =
            fs::stat(path).ok().filter(|stat| stat.st_mode & 0o004 != 0 && path.is_file())?;
        (!is_of_process && path.iter().all(|name| name != ".."))
            .then(|| Self { path: path.into(), stat })
    }

    /// Fails if the stream has been replaced.
    pub(crate) fn open(&self, reads: bool, writes: bool) -> Result<OwnedFd> {
        let flags = access_mode(reads, writes) | OFlags::CLOEXEC | OFlags::NOCTTY;
        let fd = fs::open(&self.path, flags, Mode::empty())?;
        let identity = |stat: Stat| (stat.st_dev, stat.st_ino, stat.st_mode);
        if identity(fs::fstat(&fd)?) == identity(self.stat) { Ok(fd) } else { Err(Errno::PERM) }
    }
}
