//! Operations on files that the standard library does not offer on every system.

use std::{fs::File, io, path::Path};

use tempfile::NamedTempFile;

pub use crate::family::files::*;

/// Like [`rename`], for a caller that can do without. Windows moves no directory with open files.
pub use std::fs::rename as rename_at_once;

/// `false` if [`exposure`] finds nothing, whatever the permissions are.
pub const KNOWS_EXPOSURE: bool = cfg!(unix);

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
    pub(crate) identity: (u64, u64),
    /// Seconds and nanoseconds.
    pub time: (i64, i64),
}

/// Gives a temporary file its final name, with [`rename`].
pub fn replace(file: NamedTempFile, path: impl AsRef<Path>) -> io::Result<File> {
    let (file, temporary) = file.keep()?;
    rename(&temporary, path).map(|()| file).inspect_err(|_| drop(std::fs::remove_file(&temporary)))
}
