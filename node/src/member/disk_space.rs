//! Keeps enough of a builder's disk free for the next package, and for pushing the finished ones.

use std::time::SystemTime;

use platform::files::free_space;
use store::{GcOptions, LookupError, Store};

use crate::machine::{Machine, Result};

/// The free space on the store's disk during one run of builds.
pub(super) struct Space {
    begun: SystemTime,
    /// The free bytes at the start, or after the last collection.
    free: u64,
    /// `true` if the push needs the remaining space.
    pub(super) is_used_up: bool,
}

impl Space {
    pub(super) fn new(store: &Store) -> Self {
        Self {
            begun: SystemTime::now(),
            free: free_space(store.home()).unwrap_or(0),
            is_used_up: false,
        }
    }

    /// Removes the results of this run's steps if they have taken a third of the space, or if the
    /// disk `was_full`. Their votes need no archives. Returns `true` if anything was removed.
    pub(super) fn reclaim(
        &mut self,
        machine: &Machine,
        store: &Store,
        was_full: bool,
    ) -> Result<bool> {
        if !was_full && free_space(store.home()).is_none_or(|free| free >= self.free / 3 * 2) {
            return Ok(false);
        }

        // A dry run lists the candidates. Only those from this run may go, unless the push needs
        // them.
        let mut options = GcOptions { dry_run: true, keep: [].into(), older_than: None };
        let (new, old): (Vec<_>, Vec<_>) = store
            .gc(&options)?
            .nars
            .into_iter()
            .partition(|archive| archive.added_at >= self.begun);

        options.dry_run = false;
        options.keep.extend(machine.offered()?);
        options.keep.extend(old.iter().map(|archive| archive.hash));
        let finished: u64 = new
            .iter()
            .filter(|archive| options.keep.contains(&archive.hash))
            .map(|archive| archive.size)
            .sum();

        let removed = match store.gc(&options) {
            Err(LookupError::InUse) => 0,
            report => report?.nars.len(),
        };

        self.free = free_space(store.home()).unwrap_or(0);
        // A push into a Git checkout stores each archive twice: as a file, and as an object.
        self.is_used_up = self.free < 2 * finished;
        Ok(removed > 0)
    }
}
