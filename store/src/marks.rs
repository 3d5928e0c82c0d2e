//! Files that are named by an id. NTFS would take `nar:…` for a hidden stream of the file `nar`, so
//! the name is `nar-…`. Release 0.2.0 writes colons even into a migrated store, and those count too.

use std::{
    ffi::OsStr,
    fmt::Display,
    io,
    path::{Path, PathBuf},
    str::FromStr,
};

use protocol::id::{ActionId, NarHash};

use crate::disk::{self, DiskError, IoContext as _};

pub(crate) fn path(directory: &Path, id: &impl Display) -> PathBuf {
    directory.join(id.to_string().replace(':', "-"))
}

pub(crate) fn exists(directory: &Path, id: &impl Display) -> bool {
    // In this order, a concurrent migration cannot hide the mark.
    directory.join(id.to_string()).exists() || path(directory, id).exists()
}

pub(crate) fn parse<T: FromStr>(name: &OsStr) -> Option<T> {
    name.to_str()?.replace('-', ":").parse().ok()
}

/// Renames the marks in a directory that have colons.
pub(crate) fn migrate(directory: &Path) -> Result<(), DiskError> {
    for entry in disk::list(directory)? {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.parse::<NarHash>().is_ok() || name.parse::<ActionId>().is_ok() {
            match platform::files::rename(entry.path(), path(directory, &name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                result => result.context("rename", &entry.path())?,
            }
        }
    }
    Ok(())
}
