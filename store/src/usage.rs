//! The disk usage of a store.

use crate::{Area, DiskError, Store, disk};

/// The number and the total size of the files in each part of a store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    pub nars: Area,
    pub journal: Area,
    pub index: Area,
    /// Logs of executed actions.
    pub logs: Area,
    /// Temporary files of running processes.
    pub temp: Area,
    /// Incomplete archives.
    pub partial: Area,
    /// Feeds of unknown keys, which a node relays.
    pub unknown_feeds: Area,
    /// Corrupted files that were moved aside for inspection.
    pub quarantine: Area,
}

impl Usage {
    /// Returns the total length of all files.
    pub fn bytes(&self) -> u64 {
        let Self { nars, journal, index, logs, temp, partial, unknown_feeds, quarantine } = self;
        [nars, journal, index, logs, temp, partial, unknown_feeds, quarantine]
            .iter()
            .map(|area| area.bytes)
            .sum()
    }
}

impl Store {
    /// Counts the files in the store and adds up their lengths. This takes time proportional to the
    /// number of files.
    pub fn usage(&self) -> Result<Usage, DiskError> {
        let count = |dir| {
            let mut area = Area::default();
            disk::walk(dir, &mut |_, metadata| area.add(metadata.len()))?;
            Ok::<_, DiskError>(area)
        };
        Ok(Usage {
            nars: count(&self.home.cas)?,
            journal: count(&self.home.journal)?,
            index: count(&self.home.index)?,
            logs: count(&self.home.logs)?,
            temp: count(&self.home.tmp)?,
            partial: count(&self.home.partial)?,
            unknown_feeds: count(&self.home.unknown_feeds)?,
            quarantine: count(&self.home.quarantine)?,
        })
    }
}
