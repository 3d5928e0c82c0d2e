//! File operations shared by all parts of the store, and their error type.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The error type for file operations.
#[derive(Debug, Clone, thiserror::Error)]
#[error("cannot {operation} {}", path.display())]
pub struct DiskError {
    /// The operation that failed, as a verb phrase such as `read`.
    pub operation: &'static str,
    pub path: PathBuf,
    /// The error from the operating system. It is shared, because one failed write can affect
    /// several callers.
    #[source]
    pub source: Arc<io::Error>,
}

impl DiskError {
    pub(crate) fn new(operation: &'static str, path: &Path, source: io::Error) -> Self {
        Self { operation, path: path.to_owned(), source: Arc::new(source) }
    }

    /// Returns `true` if the disk is full, a quota is exhausted, or the file has reached a size
    /// limit.
    pub fn is_full(&self) -> bool {
        use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
        matches!(self.source.kind(), StorageFull | QuotaExceeded | FileTooLarge)
    }
}

/// Adds the failed operation and the path to an [`io::Error`].
pub(crate) trait IoContext<T> {
    fn context(self, operation: &'static str, path: &Path) -> Result<T, DiskError>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn context(self, operation: &'static str, path: &Path) -> Result<T, DiskError> {
        self.map_err(|e| DiskError::new(operation, path, e))
    }
}

/// Syncs a directory, which makes its entries durable.
pub(crate) fn sync_dir(path: &Path) -> Result<(), DiskError> {
    #[cfg(test)]
    crate::power::on_directory_sync(path, false);
    platform::files::sync_directory(path).context("sync", path)?;
    #[cfg(test)]
    crate::power::on_directory_sync(path, true);
    Ok(())
}

/// Makes a file's contents and metadata durable.
///
/// The store syncs files only through [`sync_dir`], [`sync_file`] and [`sync_content`], so that
/// `power.rs` can observe every sync.
pub(crate) fn sync_file(file: &File) -> io::Result<()> {
    #[cfg(test)]
    crate::power::on_file_sync(file, false);
    file.sync_all()?;
    #[cfg(test)]
    crate::power::on_file_sync(file, true);
    Ok(())
}

/// Makes a file's contents and length durable.
pub(crate) fn sync_content(file: &File) -> io::Result<()> {
    #[cfg(test)]
    crate::power::on_file_sync(file, false);
    file.sync_data()?;
    #[cfg(test)]
    crate::power::on_file_sync(file, true);
    Ok(())
}

/// Creates a private directory and its missing parents, and syncs the parents. Without
/// these syncs, a crash could lose the directory, and with it files that were already synced.
pub(crate) fn create_dir(path: &Path) -> Result<(), DiskError> {
    let new: Vec<_> =
        path.ancestors().take_while(|at| !at.as_os_str().is_empty() && !at.is_dir()).collect();
    // The sandbox of man forbids the call, even for a directory that exists.
    if !new.is_empty() {
        platform::files::private_directory()
            .recursive(true)
            .create(path)
            .context("create", path)?;
    }
    let parent = |at: &&Path| match at.parent() {
        Some(parent) if parent.as_os_str().is_empty() => Path::new(".").to_owned(),
        Some(parent) => parent.to_owned(),
        None => Path::new("/").to_owned(),
    };
    new.iter().map(parent).try_for_each(|parent| sync_dir(&parent))
}

/// Returns the entries of a directory, or an empty list if the directory does not exist.
pub(crate) fn list(path: &Path) -> Result<Vec<fs::DirEntry>, DiskError> {
    let entries = match fs::read_dir(path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        other => other.context("list", path)?,
    };
    entries.collect::<Result<_, _>>().context("list", path)
}

/// Moves `path` into the directory `quarantine` under an unused name, and returns the new path.
pub(crate) fn quarantine(path: &Path, quarantine: &Path) -> Result<PathBuf, DiskError> {
    let to = free_name(path, quarantine);
    platform::files::rename(path, &to).context("move", path)?;
    Ok(to)
}

/// Copies the file `path` into the directory `quarantine` under an unused name, and returns the new
/// path.
pub(crate) fn save_copy(path: &Path, quarantine: &Path) -> Result<PathBuf, DiskError> {
    let to = free_name(path, quarantine);
    fs::copy(path, &to).context("copy", path)?;
    Ok(to)
}

/// Returns an unused path in `dir`: the name of `path`, followed by a number if that name is taken.
fn free_name(path: &Path, dir: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default();
    let plain = dir.join(name);
    let numbered = (1u32..).map(|n| {
        let mut name = name.to_owned();
        name.push(format!(".{n}"));
        dir.join(name)
    });
    let mut candidates = std::iter::once(plain).chain(numbered);
    candidates.find(|p| p.symlink_metadata().is_err()).unwrap_or_default()
}

/// Calls `each` for every entry below `dir` that is not a directory. Files that disappear during
/// the walk are skipped.
pub(crate) fn walk(
    dir: &Path,
    each: &mut dyn FnMut(&Path, &fs::Metadata),
) -> Result<(), DiskError> {
    let mut pending = vec![dir.to_owned()];
    while let Some(dir) = pending.pop() {
        for entry in list(&dir)? {
            match entry.metadata() {
                Ok(metadata) if metadata.is_dir() => pending.push(entry.path()),
                Ok(metadata) => each(&entry.path(), &metadata),
                Err(e) if e.kind() == io::ErrorKind::NotFound => {}
                Err(e) => return Err(e).context("read the metadata of", &entry.path()),
            }
        }
    }
    Ok(())
}
