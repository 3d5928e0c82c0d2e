//! The requests for file locks. These are the host's own locks, so they end with the process.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use platform::posix::{
    fs::{FlockOperation, flock, fstat, lock_record},
    io::{Errno, OwnedFd, Result},
};

use super::{
    Call,
    descriptors::{Descriptor, Role},
    requests::Words,
};

/// The pause between attempts. A waiting system call could not be interrupted for a signal handler.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Maximum number of closed descriptors that are kept for one locked file.
const KEPT_MAX: usize = 256;

/// The commands of the request for a record lock.
const TEST: i64 = 0;
const SET: i64 = 1;
const WAIT: i64 = 2;

/// The types of record locks.
const SHARED: i64 = 0;
const EXCLUSIVE: i64 = 1;
const UNLOCKED: i64 = 2;

/// The files that have record locks. Closing any descriptor of such a file would end them all, so
/// that merely reading a database during a transaction could corrupt it.
#[derive(Default)]
pub(super) struct Locked(BTreeMap<FileId, Vec<OwnedFd>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FileId {
    device: i128,
    inode: u64,
}

impl Locked {
    /// Closes a descriptor, but keeps the host's descriptor open if another one has locked its file.
    pub(super) fn close(&mut self, descriptor: Descriptor) -> Result<()> {
        if !self.0.is_empty() {
            let file = file_id(&descriptor.fd)?;
            match self.0.get_mut(&file) {
                Some(kept) if !descriptor.has_locked && kept.len() < KEPT_MAX => {
                    kept.push(descriptor.fd)
                }
                _ => drop(self.0.remove(&file)),
            }
        }
        Ok(())
    }
}

fn file_id(fd: &OwnedFd) -> Result<FileId> {
    fstat(fd).map(|stat| FileId { device: stat.st_dev.into(), inode: stat.st_ino })
}

impl Call<'_> {
    pub(super) fn lock_file(&mut self, &mut [fd, operation, ..]: &mut Words) -> Result<()> {
        const AT_ONCE: i64 = 4;
        let kind = match operation & !AT_ONCE {
            1 => FlockOperation::NonBlockingLockShared,
            2 => FlockOperation::NonBlockingLockExclusive,
            8 => FlockOperation::Unlock,
            _ => return Err(Errno::INVAL),
        };
        self.acquire(fd, operation & AT_ONCE == 0, |fd| flock(fd, kind))
    }

    pub(super) fn lock_record(
        &mut self,
        [fd, command, kind, whence, start, len, holder, _]: &mut Words,
    ) -> Result<()> {
        self.acquire(*fd, *command == WAIT, |fd| {
            lock_record(fd, *command == TEST, [kind, whence, start, len, holder])
        })?;
        let file = file_id(&self.guest.descriptors.get(*fd as u32)?.fd)?;
        match [*command, *kind, *whence, *start, *len] {
            [SET | WAIT, SHARED | EXCLUSIVE, ..] => {
                _ = self.guest.record_locks.0.entry(file).or_default()
            }
            // The whole file has been unlocked.
            [SET | WAIT, UNLOCKED, 0, 0, 0] => drop(self.guest.record_locks.0.remove(&file)),
            _ => {}
        }
        Ok(())
    }

    /// Tries to take a lock. If `waits` is set, repeats that until it succeeds or a signal arrives.
    fn acquire(
        &mut self,
        fd: i64,
        waits: bool,
        mut attempt: impl FnMut(&OwnedFd) -> Result<()>,
    ) -> Result<()> {
        self.guest.recent = None;
        let descriptor = self.guest.descriptors.get_mut(fd as u32)?;
        descriptor.has_locked = true;
        if matches!(descriptor.role, Role::Passage(_)) {
            return Err(Errno::PERM);
        }
        loop {
            match attempt(&descriptor.fd) {
                Err(Errno::AGAIN | Errno::ACCESS) if waits => {
                    self.guest
                        .signals
                        .poll(&mut Vec::new(), Some(Instant::now() + RETRY_INTERVAL))?;
                }
                result => return result,
            }
        }
    }
}
