//! Prepares a file or a directory beside its final path, so that one rename can deliver it.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use access::pins::STAGING_PREFIX as PREFIX;
use platform::{files, locks};
use tempfile::TempDir;

/// A temporary directory. If its process is killed, the next one in the same place removes it.
pub struct Staging {
    directory: TempDir,
    /// Shows that the directory is in use. `None` on a file system without locks.
    _lock: Option<File>,
}

impl Staging {
    /// Creates a directory on the file system of `path`, whose parent must exist.
    pub fn beside(path: &Path) -> io::Result<Self> {
        remove_abandoned(path);
        loop {
            let directory = tempfile::Builder::new().prefix(PREFIX).tempdir_in(parent(path))?;
            let lock = locks::hold(directory.path()).ok();
            // Before the lock, another process may have taken the directory for an abandoned one.
            if directory.path().try_exists()? {
                return Ok(Self { directory, _lock: lock });
            }
        }
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the path at which the caller prepares what [`Staging::replace`] delivers.
    pub fn content(&self) -> PathBuf {
        self.path().join("new")
    }

    /// Moves the content to `to`, and deletes what was there. If a directory is involved, and the
    /// file system cannot swap two paths, `to` is absent for a moment.
    pub fn replace(self, to: &Path) -> io::Result<()> {
        let new = self.content();
        let is_directory = |path: &Path| path.symlink_metadata().map(|found| found.is_dir());
        if !is_directory(to).is_ok_and(|is| is || is_directory(&new).unwrap_or(false)) {
            return files::rename(new, to);
        }
        files::exchange(&new, to).or_else(|_| {
            let old = self.path().join("old");
            files::rename(to, &old)?;
            files::rename(&new, to).inspect_err(|_| _ = files::rename(&old, to))
        })
    }
}

/// Removes the directories that killed processes have left beside a path.
pub fn remove_abandoned(path: &Path) {
    for entry in fs::read_dir(parent(path)).into_iter().flatten().flatten() {
        if entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes())
            && entry.metadata().is_ok_and(|found| found.is_dir() && !files::is_foreign(&found))
            && let Ok(_lock) = locks::try_hold(&entry.path())
        {
            // A leftover must not keep the caller from writing.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
