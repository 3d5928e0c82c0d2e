//! Reads a file that a build is said to have produced.

use std::{fs, io, path::Path};

use report::exit::CliError;

/// Maximum size of such a file, in bytes.
const BYTES_MAX: u64 = 1 << 30;

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, CliError> {
    let read = |found: fs::Metadata| match found.len() {
        _ if !found.is_file() => Err(io::Error::other("it is not a regular file")),
        ..=BYTES_MAX => fs::read(path),
        _ => Err(io::Error::other(format!("it is larger than {BYTES_MAX} bytes"))),
    };
    fs::metadata(path).and_then(read).map_err(|error| CliError::unreadable(path, &error))
}
