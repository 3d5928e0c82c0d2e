//! Operations on files that the standard library does not offer on every system.

use std::{fs::File, io, path::Path};

use tempfile::NamedTempFile;

pub use crate::family::files::*;
pub use crate::types::{ChangeStamp, Exposure, Readers};

/// Like [`rename`], for a caller that can do without. Windows moves no directory with open files.
pub use std::fs::rename as rename_at_once;

/// `false` if [`exposure`] finds nothing, whatever the permissions are.
pub const KNOWS_EXPOSURE: bool = cfg!(unix);

/// Gives a temporary file its final name, with [`rename`].
pub fn replace(file: NamedTempFile, path: impl AsRef<Path>) -> io::Result<File> {
    let (file, temporary) = file.keep()?;
    rename(&temporary, path).map(|()| file).inspect_err(|_| drop(std::fs::remove_file(&temporary)))
}
