//! Memory-mapped files. This is the only module in the crate with `unsafe` code.
//!
//! A mapping is sound only as long as nothing modifies or truncates the file. Three kinds of files
//! are mapped:
//!
//! * Archives in `cas/`. They are moved there only when they are complete. They have mode 0444, and
//!   are never opened for writing again. They are removed by unlinking, which does not affect
//!   mappings.
//! * Archives in `tmp/` and `partial/` (mode 0700) that are about to be moved to `cas/`. Their only
//!   writer has finished.
//! * Files that are opened with [`Archive::open`](crate::Archive::open). The caller guarantees that
//!   nothing writes to them.
//!
//! An external program that writes to the store's directory can crash this process (SIGBUS), or
//! change bytes between two reads. Anyone who controls the disk can do the same.
#![allow(unsafe_code)]

use std::{fs::File, ops::Deref, path::Path};

use crate::disk::{DiskError, IoContext as _};

/// The content of a mapped file.
#[derive(Debug)]
pub(crate) struct Map(memmap2::Mmap);

/// Maps the whole `file`, which must be one of the kinds of file listed in the module
/// documentation.
pub(crate) fn map_whole(file: &File, path: &Path) -> Result<Map, DiskError> {
    // SAFETY: nothing modifies or truncates the file, for the reasons given in the module
    // documentation.
    unsafe { memmap2::Mmap::map(file) }.map(Map).context("map", path)
}

impl Deref for Map {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}
