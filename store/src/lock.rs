//! Inter-process locks. The kernel releases a lock when the process holding it exits, so stale
//! locks never need to be cleaned up. The locks work independently of the store's owner.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io,
    path::{Path, PathBuf},
};

pub(crate) use platform::locks::Access;
use platform::{files::Positioned as _, locks};

use crate::{
    DiskError, Store,
    disk::{self, IoContext as _},
    home::Home,
};

/// Maximum length of the note attached to a [`WorkLock`], in bytes.
const NOTE_BYTES_MAX: usize = 1024;

/// A file that can be locked. Dropping this value releases the lock.
#[derive(Debug)]
pub struct FileLock {
    file: File,
    path: PathBuf,
}

impl FileLock {
    /// Opens or creates the file, without locking it.
    pub(crate) fn open(path: PathBuf) -> Result<Self, DiskError> {
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create(true).truncate(false).open(&path);
        Ok(Self { file: file.context("open", &path)?, path })
    }

    /// Opens the file and blocks until the lock is acquired.
    pub(crate) fn acquire(path: PathBuf, access: Access) -> Result<Self, DiskError> {
        let lock = Self::open(path)?;
        lock.lock(access)?;
        Ok(lock)
    }

    /// Blocks until the lock is acquired. When switching between shared and exclusive access, the
    /// existing lock is released first.
    pub(crate) fn lock(&self, access: Access) -> Result<(), DiskError> {
        locks::lock(&self.file, access).context("lock", &self.path)
    }

    /// Like [`Self::lock`], but returns `false` instead of waiting.
    pub(crate) fn try_lock(&self, access: Access) -> Result<bool, DiskError> {
        match locks::try_lock(&self.file, access) {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(e)) => Err(DiskError::new("lock", &self.path, e)),
        }
    }

    /// Replaces the first line of the file. The line is purely informational, so a full disk is not
    /// an error. The file is not truncated, because truncation triggers a slow flush on some file
    /// systems.
    pub(crate) fn set_note(&self, line: &str) {
        let _ = self.file.write_all_at(format!("{line}\n").as_bytes(), 0);
    }

    /// Returns the first line of the file.
    pub(crate) fn note(&self) -> String {
        let mut bytes = [0; NOTE_BYTES_MAX];
        let len = self.file.read_at(&mut bytes, 0).unwrap_or(0);
        String::from_utf8_lossy(&bytes[..len]).lines().next().unwrap_or_default().to_owned()
    }
}

impl Drop for FileLock {
    /// Unlocks the file explicitly. Closing it is not enough, because a newly spawned child process
    /// briefly holds a copy of the file descriptor.
    fn drop(&mut self) {
        locks::unlock(&self.file);
    }
}

/// The exclusive right to do a piece of work, such as executing an action.
#[derive(Debug)]
pub struct WorkLock(FileLock);

impl WorkLock {
    /// Sets a description of the work that other processes can read. The description is a single
    /// line of at most 1,024 bytes.
    pub fn set_note(&self, line: &str) {
        self.0.set_note(line);
    }
}

impl Drop for WorkLock {
    fn drop(&mut self) {
        // Ignore errors: a leftover file is harmless once unlocked, and garbage collection will
        // remove it.
        let _ = fs::remove_file(&self.0.path);
    }
}

impl Store {
    /// Tries to acquire the work lock whose file is called `name`. Returns `None` if another thread
    /// or process is already doing the work.
    pub fn try_lock_work(&self, name: &str) -> Result<Option<WorkLock>, DiskError> {
        loop {
            let lock = FileLock::open(self.home.running.join(name))?;
            if !lock.try_lock(Access::Exclusive)? {
                return Ok(None);
            }
            // The previous holder may have removed the file after this call opened it.
            if platform::files::is_named(&lock.file, &lock.path)
                .context("read the metadata of", &lock.path)?
            {
                return Ok(Some(WorkLock(lock)));
            }
        }
    }

    /// Acquires the signing lock, blocking while another thread or process is deciding what to
    /// sign. Without this lock, two callers could each find that a statement is missing, and both
    /// would sign it.
    pub fn lock_signing(&self) -> Result<FileLock, DiskError> {
        FileLock::acquire(self.home.root.join("signing.lock"), Access::Exclusive)
    }

    /// Waits until no other process is publishing a release.
    pub fn lock_publishing(&self) -> Result<FileLock, DiskError> {
        FileLock::acquire(self.home.root.join("publishing.lock"), Access::Exclusive)
    }
}

/// Returns the note attached to each [`WorkLock`] in the store at `home`. The store does not need
/// to be open.
pub fn work_notes(home: &Path) -> Result<Vec<String>, DiskError> {
    let mut notes = Vec::new();
    for entry in disk::list(&Home::new(home).running)? {
        let path = entry.path();
        let lock = match File::open(&path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => continue,
            file => FileLock { file: file.context("open", &path)?, path },
        };
        if !lock.try_lock(Access::Shared)? {
            notes.push(lock.note());
        }
    }
    Ok(notes)
}
