//! Reads one file of a project's pinned tools, which may come from a checkout that nobody has reviewed.

use std::{io, path::Path};

use local::document;

use super::Fault;

/// Maximum size of one file, in bytes.
const FILE_BYTES_MAX: u64 = 256 << 10;

pub(super) fn damaged(path: &Path) -> impl Fn(io::Error) -> io::Error {
    |cause| Fault::Damaged { path: path.into(), cause }.into()
}

pub(super) fn read_file(path: &Path) -> io::Result<Option<String>> {
    // A checkout can have a symlink to a secret, or to a device that never answers.
    if path.symlink_metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return Err(damaged(path)(io::Error::other("it is not a regular file")));
    }
    document::read(path, FILE_BYTES_MAX).map_err(damaged(path))
}
