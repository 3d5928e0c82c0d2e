//! Small files that are edited both by hand and by commands. A file is read and replaced as a
//! whole, by one process at a time.

use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    path::Path,
};

use platform::files::{Readers, temporary_in};
use tempfile::NamedTempFile;

use crate::staging::Staging;

/// Reads a text file of at most `limit` bytes. Returns `None` if there is no such file.
pub fn read(path: &Path, limit: u64) -> io::Result<Option<String>> {
    let mut bytes = Vec::new();
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?.take(limit.saturating_add(1)).read_to_end(&mut bytes)?,
    };
    if bytes.len() as u64 > limit {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("the file is larger than the limit of {limit} bytes"),
        ));
    }
    Ok(Some(protocol::text::decode(&bytes)?.into()))
}

/// Replaces a file with the text that `change` returns, atomically and durably. A lock file named
/// by `lock`, in the same directory, prevents concurrent changes by other processes. `failed`
/// creates an error from a verb such as "write" and the I/O error.
pub fn change<T, E>(
    path: &Path,
    lock: &str,
    failed: impl Fn(&'static str, io::Error) -> E,
    change: impl FnOnce() -> Result<(T, String), E>,
) -> Result<T, E> {
    let dir = path.parent().unwrap_or(Path::new("/"));
    let created = platform::files::private_directory().recursive(true).create(dir);
    created.map_err(|error| failed("create the directory of", error))?;
    let _lock =
        platform::locks::create_and_hold(&dir.join(lock)).map_err(|error| failed("lock", error))?;
    let (result, text) = change()?;
    write(path, text.as_bytes()).map_err(|error| failed("write", error))?;
    Ok(result)
}

/// Replaces a file atomically and durably. Only its owner can read the new file.
pub fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("/"));
    write_through(temporary_in(directory, Readers::Owner)?, path, content)
}

/// Like [`write`], but for a file in a project, which keeps its permissions.
pub fn write_source(path: &Path, text: &str) -> io::Result<()> {
    let staging = Staging::beside(path)?;
    write_through(temporary_in(staging.path(), Readers::Like(path))?, path, text.as_bytes())
}

fn write_through(mut file: NamedTempFile, path: &Path, content: &[u8]) -> io::Result<()> {
    file.write_all(content)?;
    file.as_file().sync_all()?;
    platform::files::replace(file, path)?;
    platform::files::sync_directory(path.parent().unwrap_or(Path::new("/")))
}
