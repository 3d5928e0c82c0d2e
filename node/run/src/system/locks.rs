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
const PAUSE: Duration = Duration::from_millis(5);

/// Maximum number of closed descriptors that are kept for one locked file.
const KEPT_MAX: usize = 256;

/// The files that have record locks. Closing any descriptor of such a file would end them all, so
/// that merely reading a database during a transaction could corrupt it.
#[derive(Default)]
pub(super) struct Locked(BTreeMap<(i128, u64), Vec<OwnedFd>>);

impl Locked {
    pub(super) fn close(&mut self, it: Descriptor) -> Result<()> {
        if !self.0.is_empty() {
            let file = identity(&it.fd)?;
            match self.0.get_mut(&file) {
                Some(kept) if !it.has_locked && kept.len() < KEPT_MAX => kept.push(it.fd),
                _ => drop(self.0.remove(&file)),
            }
        }
        Ok(())
    }
}

fn identity(fd: &OwnedFd) -> Result<(i128, u64)> {
    fstat(fd).map(|it| (it.st_dev.into(), it.st_ino))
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
        self.acquire(*fd, *command == 2, |fd| {
            lock_record(fd, *command == 0, [kind, whence, start, len, holder])
        })?;
        let file = identity(&self.guest.descriptors.get(*fd as u32)?.fd)?;
        match [*command, *kind, *whence, *start, *len] {
            [1 | 2, 0 | 1, ..] => _ = self.guest.record_locks.0.entry(file).or_default(),
            // The whole file has been unlocked.
            [1 | 2, 2, 0, 0, 0] => drop(self.guest.record_locks.0.remove(&file)),
            _ => {}
        }
        Ok(())
    }

    fn acquire(
        &mut self,
        fd: i64,
        waits: bool,
        mut attempt: impl FnMut(&OwnedFd) -> Result<()>,
    ) -> Result<()> {
        self.guest.recent = None;
        let it = self.guest.descriptors.get_mut(fd as u32)?;
        it.has_locked = true;
        if matches!(it.role, Role::Passage(_)) {
            return Err(Errno::PERM);
        }
        loop {
            match attempt(&it.fd) {
                Err(Errno::AGAIN | Errno::ACCESS) if waits => {
                    self.guest.signals.poll(&mut Vec::new(), Some(Instant::now() + PAUSE))?;
                }
                result => return result,
            }
        }
    }
}
