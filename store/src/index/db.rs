//! Access to sled, which can panic on corrupted files. For this reason, every call runs under
//! `catch_unwind`.

use std::{
    io,
    ops::RangeInclusive,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    time::Duration,
};

/// Size of sled's cache. The default is 1 GiB.
const CACHE_BYTES: u64 = 64 << 20;

/// Time to wait for sled's lock. A database that has just been closed may hold its lock a little
/// longer, because the lock is released by a background thread.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(5);
const LOCK_ATTEMPTS_MAX: u128 = LOCK_TIMEOUT.as_millis() / LOCK_RETRY_INTERVAL.as_millis();

/// The error type for the index. The index can be rebuilt, because all of its data is also in the
/// journal.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    #[error("the index failed")]
    Sled(#[source] sled::Error),
    /// sled panicked, which it does on some kinds of corruption.
    #[error("the index is corrupted: sled panicked")]
    Panicked,
    /// An earlier operation failed. The index cannot be used until the store is reopened.
    #[error("the index is closed because an earlier operation failed")]
    Closed,
    /// A value does not have the expected format.
    #[error("the index is corrupted: invalid value")]
    InvalidValue,
}

impl IndexError {
    /// Returns `true` if the files are corrupted, and `false` if the disk is merely full or
    /// unavailable.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            Self::Panicked | Self::Closed | Self::InvalidValue => true,
            // Errors from the operating system have an error code. Errors that sled itself creates
            // do not: their kind is `Other` or `UnexpectedEof`.
            Self::Sled(sled::Error::Io(e)) => e.raw_os_error().is_none(),
            Self::Sled(_) => true,
        }
    }

    /// Returns `true` if the disk is full or a quota is exhausted.
    pub(crate) fn is_full(&self) -> bool {
        use std::io::ErrorKind::{QuotaExceeded, StorageFull};
        matches!(self, Self::Sled(sled::Error::Io(e)) if matches!(e.kind(), StorageFull | QuotaExceeded))
    }
}

/// An open sled database. Contains `None` after the database has been closed.
pub(super) struct Db(Option<sled::Db>);

/// A key and its value.
pub(super) type Pair = (sled::IVec, sled::IVec);

impl Db {
    /// Opens or creates the database in `dir`.
    pub(super) fn open(dir: &Path) -> Result<Self, IndexError> {
        let config = sled::Config::new().path(dir).cache_capacity(CACHE_BYTES).flush_every_ms(None);
        let mut attempts_left = LOCK_ATTEMPTS_MAX;
        loop {
            match guarded(|| config.open()) {
                // sled has no dedicated error kind for a lock that is already held.
                Err(IndexError::Sled(sled::Error::Io(e)))
                    if e.kind() == io::ErrorKind::Other && attempts_left > 0 =>
                {
                    attempts_left -= 1;
                    std::thread::sleep(LOCK_RETRY_INTERVAL);
                }
                other => return other.map(|db| Self(Some(db))),
            }
        }
    }

    pub(super) fn with<T>(
        &self,
        f: impl FnOnce(&sled::Db) -> sled::Result<T>,
    ) -> Result<T, IndexError> {
        match &self.0 {
            Some(db) => guarded(|| f(db)),
            None => Err(IndexError::Closed),
        }
    }

    pub(super) fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<sled::IVec>, IndexError> {
        self.with(|db| db.get(key))
    }

    /// Returns the entries whose keys begin with `prefix`.
    pub(super) fn scan(
        &self,
        prefix: Vec<u8>,
        backwards: bool,
    ) -> impl Iterator<Item = Result<Pair, IndexError>> + '_ {
        guarded_iter(self.with(|db| Ok(db.scan_prefix(prefix))), backwards)
    }

    pub(super) fn range(
        &self,
        keys: RangeInclusive<Vec<u8>>,
    ) -> impl Iterator<Item = Result<Pair, IndexError>> + '_ {
        guarded_iter(self.with(|db| Ok(db.range(keys))), false)
    }

    /// Closes the database, which writes and syncs its file. Returns `true` if that succeeded.
    pub(super) fn close(&mut self) -> bool {
        let db = self.0.take();
        // sled panics if its sync fails.
        catch_unwind(AssertUnwindSafe(move || drop(db))).is_ok()
    }
}

fn guarded<T>(f: impl FnOnce() -> sled::Result<T>) -> Result<T, IndexError> {
    match catch_unwind(AssertUnwindSafe(f)) {
        Ok(result) => result.map_err(IndexError::Sled),
        Err(_) => Err(IndexError::Panicked),
    }
}

/// Iterates over entries, and stops after the first error.
fn guarded_iter(
    mut iter: Result<sled::Iter, IndexError>,
    backwards: bool,
) -> impl Iterator<Item = Result<Pair, IndexError>> {
    let mut failed = false;
    std::iter::from_fn(move || {
        if failed {
            return None;
        }
        let next = match &mut iter {
            Ok(iter) => {
                guarded(|| if backwards { iter.next_back() } else { iter.next() }.transpose())
                    .transpose()
            }
            Err(_) => Some(Err(IndexError::Panicked)),
        };
        failed = matches!(next, Some(Err(_)));
        next
    })
}

/// Removes incomplete snapshots and returns how many were removed. If a process dies while writing
/// a snapshot, the incomplete file remains, and sled 0.34.7 would treat it as complete.
pub(crate) fn remove_torn_snapshots(dir: &Path) -> io::Result<usize> {
    let mut removed = 0;
    let entries = match std::fs::read_dir(dir) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(0),
        other => other?,
    };
    for entry in entries {
        let entry = entry?;
        if entry.file_name().to_string_lossy().ends_with(".generating") {
            std::fs::remove_file(entry.path())?;
            removed += 1;
        }
    }
    Ok(removed)
}
