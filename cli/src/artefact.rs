//! Reads a file that a build is said to have produced.

use std::path::Path;

use node::internal::producers;
use report::exit::CliError;

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, CliError> {
    producers::read_file(path).map_err(|error| CliError::unreadable(path, &error))
}
