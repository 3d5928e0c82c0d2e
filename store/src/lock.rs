//! Locks between processes. The kernel releases them when their process ends, so they never have to
//! be repaired, and they do not depend on the owner of the store.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::{Path, PathBuf},
};

use crate::{
    DiskError, Store,
    disk::{self, IoContext as _},
    home::Home,
};

/// Maximum length of the note of a [`WorkLock`], in bytes.
const NOTE_BYTES_MAX: usize = 1024;

/// A file that can be locked. Dropping this value releases the lock.
#[derive(Debug)]
pub struct FileLock {
    file: File,
    path: PathBuf,
}

#[derive(Clone, Copy)]
pub(crate) enum Access {
    Shared,
    Exclusive,
}

impl FileLock {
    /// Opens or creates the file, without locking it.
    pub(crate) fn open(path: PathBuf) -> Result<Self, DiskError> {
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create(true).truncate(false).open(&path);
        Ok(Self { file: file.context("open", &path)?, path })
    }

    /// Opens the file, and waits for the lock.
    pub(crate) fn acquire(path: PathBuf, access: Access) -> Result<Self, DiskError> {
        let lock = Self::open(path)?;
        lock.lock(access)?;
        Ok(lock)
    }

    /// Waits for the lock. A lock of the other kind is released first.
    pub(crate) fn lock(&self, access: Access) -> Result<(), DiskError> {
        loop {
            let locked = match access {
                Access::Shared => self.file.lock_shared(),
                Access::Exclusive => self.file.lock(),
            };
            if !locked.as_ref().is_err_and(|e| e.kind() == io::ErrorKind::Interrupted) {
                return locked.context("lock", &self.path);
            }
        }
    }

    /// Like [`Self::lock`], but returns `false` instead of waiting.
    pub(crate) fn try_lock(&self, access: Access) -> Result<bool, DiskError> {
        let locked = match access {
            Access::Shared => self.file.try_lock_shared(),
            Access::Exclusive => self.file.try_lock(),
        };
        match locked {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(e)) => Err(DiskError::new("lock", &self.path, e)),
        }
    }

    /// Replaces the first line of the file. The line is only informative, so a full disk is not an
    /// error. The file is not truncated, because some file systems would flush it, which is slow.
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
    /// Closing the file is not enough: a new child process has a copy of it for a moment.
    fn drop(&mut self) {
        let _ = self.file.unlock();
    }
}

/// The exclusive right to do a piece of work, such as the execution of an action.
#[derive(Debug)]
pub struct WorkLock(FileLock);

impl WorkLock {
    /// Describes the work for other processes, in one line of at most 1,024 bytes.
    pub fn set_note(&self, line: &str) {
        self.0.set_note(line);
    }
}

impl Drop for WorkLock {
    fn drop(&mut self) {
        // A file without a lock means nothing, and garbage collection removes it.
        let _ = fs::remove_file(&self.0.path);
    }
}

impl Store {
    /// Locks the work with this file name. Returns `None` if another thread or process is doing it.
    pub fn try_lock_work(&self, name: &str) -> Result<Option<WorkLock>, DiskError> {
        loop {
            let lock = FileLock::open(self.home.running.join(name))?;
            if !lock.try_lock(Access::Exclusive)? {
                return Ok(None);
            }
            // The previous holder may have removed the file after it was opened here.
            if lock.file.metadata().context("read the metadata of", &lock.path)?.nlink() > 0 {
                return Ok(Some(WorkLock(lock)));
            }
        }
    }

    /// Waits until no other thread or process decides what to sign. Without this lock, two of them
    /// could find that a statement is missing, and both would sign it.
    pub fn lock_signing(&self) -> Result<FileLock, DiskError> {
        FileLock::acquire(self.home.root.join("signing.lock"), Access::Exclusive)
    }
}

/// Returns the notes of all [`WorkLock`]s of the store in `home`, which need not be open.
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
