//! A set of texts that is the same in all processes of a run.
//!
//! Each change is appended to a file without a name. A lock could stay with a killed process.

use std::{
    collections::BTreeSet,
    io::{IoSlice, IoSliceMut},
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
};

use platform::{
    children,
    posix::io::{OwnedFd, Result, preadv, writev},
};

/// A change is one of these signs, the text, and a NUL.
const INSERT: u8 = b'+';
const REMOVE: u8 = b'-';

/// The number of bytes that are read at once.
const CHUNK_BYTES: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct SharedSet {
    changes: OnceLock<OwnedFd>,
    known: Mutex<Known>,
}

/// The state of the set in this process.
#[derive(Debug, Default)]
pub(crate) struct Known {
    pub(crate) texts: BTreeSet<Vec<u8>>,
    /// The length of the changes that have been read.
    position: u64,
    /// The beginning of the next change.
    partial: Vec<u8>,
}

impl Known {
    fn apply(&mut self, bytes: &[u8]) {
        self.position += bytes.len() as u64;
        for part in bytes.split_inclusive(|byte| *byte == 0) {
            self.partial.extend(part);
            match &self.partial[..] {
                [INSERT, text @ .., 0] => _ = self.texts.insert(text.into()),
                [_, text @ .., 0] => _ = self.texts.remove(text),
                _ => continue,
            }
            self.partial.clear();
        }
    }
}

impl SharedSet {
    /// Must be called before the first `fork`.
    pub(super) fn share(&self) -> Result<()> {
        let file = children::shared_file()?;
        self.changes.get_or_init(|| file);
        Ok(())
    }

    /// Returns the set with the changes of all processes.
    pub(crate) fn current(&self) -> MutexGuard<'_, Known> {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(changes) = self.changes.get() {
            let mut chunk = [0; CHUNK_BYTES];
            while let Ok(len @ 1..) =
                preadv(changes, &mut [IoSliceMut::new(&mut chunk)], known.position)
            {
                known.apply(&chunk[..len]);
            }
        }
        known
    }

    /// Returns `false` if the set has had the text before. A text must have no NUL.
    pub(crate) fn insert(&self, text: &[u8]) -> bool {
        let is_new = self.current().texts.insert(text.into());
        if is_new {
            self.announce(INSERT, text);
        }
        is_new
    }

    pub(crate) fn remove(&self, text: &[u8]) {
        if self.current().texts.remove(text) {
            self.announce(REMOVE, text);
        }
    }

    fn announce(&self, sign: u8, text: &[u8]) {
        if let Some(changes) = self.changes.get() {
            // After a failure, the other processes refuse a file, or repeat a hint.
            let _ = writev(changes, &[IoSlice::new(&[&[sign], text, &[0]].concat())]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_apply_however_they_are_split() {
        let changes = b"+/tmp/a\0+/tmp/b\0-/tmp/a\0+-\0";
        for size in 1..changes.len() {
            let mut known = Known::default();
            changes.chunks(size).for_each(|chunk| known.apply(chunk));
            assert_eq!(known.texts, [b"/tmp/b".into(), b"-".into()].into());
        }
    }
}
