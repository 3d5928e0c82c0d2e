//! Small files that are edited both by hand and by commands. A file is read and replaced as a
//! whole, by one process at a time.

use std::{
    fs::{DirBuilder, File, OpenOptions, Permissions},
    io::{self, Read as _, Write as _},
    os::unix::fs::{DirBuilderExt as _, PermissionsExt as _},
    path::Path,
};

/// Reads a text file of at most `limit` bytes. Returns `None` if there is no such file.
pub fn read(path: &Path, limit: u64) -> io::Result<Option<String>> {
    let mut bytes = Vec::new();
    match File::open(path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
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
    let mut directory = DirBuilder::new();
    let created = directory.recursive(true).mode(0o700).create(dir);
    created.map_err(|e| failed("create the directory of", e))?;
    let lock = OpenOptions::new().create(true).truncate(false).write(true).open(dir.join(lock));
    let lock = lock.map_err(|e| failed("lock", e))?;
    lock.lock().map_err(|e| failed("lock", e))?;
    let (result, text) = change()?;
    write(path, text.as_bytes()).map_err(|e| failed("write", e))?;
    Ok(result)
}

/// Replaces a file atomically and durably. Only its owner can read the new file.
pub fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    write_with_mode(path, content, 0o600)
}

/// Like [`write`], but for a file in a project, which keeps its permissions.
pub fn write_source(path: &Path, text: &str) -> io::Result<()> {
    let mode = path.metadata().map_or(0o666, |old| old.permissions().mode());
    write_with_mode(path, text.as_bytes(), mode)
}

fn write_with_mode(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let dir = path.parent().unwrap_or(Path::new("/"));
    let mut file =
        tempfile::Builder::new().permissions(Permissions::from_mode(mode)).tempfile_in(dir)?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    file.persist(path).map_err(|e| e.error)?;
    File::open(dir)?.sync_all()
}
