//! The types that all systems share.

use std::path::{Path, PathBuf};

/// The users who may read a new file.
#[derive(Debug, Clone, Copy)]
pub enum Readers<'p> {
    Owner,
    /// Those that the user's settings allow.
    Default,
    /// Those of this file if it exists, as far as the settings allow.
    Like(&'p Path),
}

/// The access that other users have to a file.
#[derive(Debug)]
pub struct Exposure {
    /// The owner as a phrase for messages, unless it is this user.
    pub foreign_owner: Option<String>,
    pub is_accessible: bool,
    pub is_writable: bool,
    /// The permissions, for messages.
    pub mode: u32,
}

/// A value that differs after a file was changed or replaced. Programs cannot set it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChangeStamp {
    /// The file's number, and its size.
    pub(crate) identity: (u64, u64),
    /// Seconds and nanoseconds.
    pub time: (i64, i64),
}

impl ChangeStamp {
    pub fn to_bytes(&self) -> impl Iterator<Item = u8> + use<> {
        let Self { identity: (number, size), time: (seconds, rest) } = *self;
        [number, size, seconds.cast_unsigned(), rest.cast_unsigned()]
            .into_iter()
            .flat_map(u64::to_le_bytes)
    }
}

/// The user's directories for Assize.
#[derive(Debug)]
pub struct Directories {
    pub store: PathBuf,
    pub cache: PathBuf,
    pub config: PathBuf,
}

/// A state that a node reports to its service manager.
#[derive(Debug, Clone, Copy)]
pub enum Service {
    Ready,
    /// Must be reported within each [`service_timeout`].
    Alive,
    Stopping,
}

/// The cause for which a process has ended without an exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Death {
    TimeUp,
    /// Killed from outside, which is also the system's answer to a lack of memory.
    Killed,
    Aborted,
    InvalidAddress,
    Other,
}

/// The type of a directory's entry. `Other` has a name for messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    File,
    Directory,
    Symlink,
    Other(&'static str),
}
