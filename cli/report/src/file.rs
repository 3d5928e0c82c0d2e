//! Reads and writes files for commands. The path `-` means stdin or stdout.

use std::{
    fs::File,
    io::{self, Read, Write},
    path::Path,
};

use node::staging::Staging;
use platform::files::{Readers, temporary_in};

use crate::{
    exit::{CliError, Code},
    output::Stdout,
};

/// Free disk space, in bytes, below which a warning is shown. A large compiler and its outputs need
/// about this much.
pub const DISK_FREE_MIN: u64 = 4 << 30;

/// Returns `true` if the path means stdin or stdout.
pub fn is_standard(path: &Path) -> bool {
    path == Path::new("-")
}

/// Writes a file for others, atomically. If an error occurs, the old content is kept. A new file
/// gets the mode that the umask allows.
pub fn write<T>(
    path: &Path,
    content: impl FnOnce(&mut dyn Write) -> Result<T, CliError>,
) -> Result<T, CliError> {
    write_for(path, Readers::Like(path), content)
}

/// Like [`write`], but only the user can read the file.
pub fn write_private(path: &Path, content: &[u8]) -> Result<(), CliError> {
    write_for(path, Readers::Owner, |file| Ok(file.write_all(content)?))
}

fn write_for<T>(
    path: &Path,
    readers: Readers<'_>,
    content: impl FnOnce(&mut dyn Write) -> Result<T, CliError>,
) -> Result<T, CliError> {
    if is_standard(path) {
        return content(&mut Stdout);
    }
    let cannot = |error: io::Error| {
        CliError::new(Code::Failed, format!("cannot write `{}`: {error}", path.display()))
            .hint("choose a file in an existing directory, on a disk with free space")
    };
    let staging = Staging::beside(path).map_err(cannot)?;
    let file = temporary_in(staging.path(), readers).map_err(cannot)?;
    let mut writer = io::BufWriter::with_capacity(1 << 20, file);
    let result = content(&mut writer)?;
    let file = writer.into_inner().map_err(|error| cannot(error.into_error()))?;
    platform::files::replace(file, path).map_err(cannot)?;
    Ok(result)
}

/// Reads a whole file of at most `limit` bytes.
pub fn read(path: &Path, limit: u64) -> Result<Vec<u8>, CliError> {
    let cannot = |error: io::Error| {
        CliError::new(Code::NotFound, format!("cannot read `{}`: {error}", path.display()))
    };
    let mut from: Box<dyn Read> = if is_standard(path) {
        Box::new(io::stdin())
    } else {
        Box::new(File::open(path).map_err(cannot)?)
    };
    let mut bytes = Vec::new();
    // A file's length avoids reading it in vain. Other sources must be read to find out.
    let mut is_long = !is_standard(path)
        && path.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() > limit);
    if !is_long {
        is_long =
            from.by_ref().take(limit + 1).read_to_end(&mut bytes).map_err(cannot)? as u64 > limit;
    }
    if is_long {
        return Err(CliError::new(
            Code::Failed,
            format!("`{}` is larger than the limit of {limit} bytes", path.display()),
        ));
    }
    Ok(bytes)
}

/// Like [`read`], for text in any encoding that editors use.
pub fn read_text(path: &Path, limit: u64) -> Result<String, CliError> {
    protocol::text::decode(&read(path, limit)?)
        .map(Into::into)
        .map_err(|error| CliError::unreadable(path, &error.into()))
}
