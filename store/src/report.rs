//! Result types for store operations, and garbage collection options. The owner returns these
//! results to local callers and sends them to its clients.

use std::{
    collections::BTreeSet,
    path::PathBuf,
    time::{Duration, SystemTime},
};

use protocol::{
    evidence::Equivocation,
    feed::FeedError,
    id::{ActionId, NarHash},
    nar::ReadError,
};

use crate::{disk::DiskError, notice::Notice};

/// The result of adding one piece of evidence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kept {
    /// The evidence is new, and was added.
    New,
    /// The evidence was already in the store.
    Known,
    /// The statement contradicts another one in the store. Both are stored as a proof against their
    /// attester.
    Equivocation(Equivocation),
    /// The statement does not continue its feed, and was not added.
    Refused(FeedError),
}

/// The ids that begin with a given prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PrefixMatch {
    Nothing,
    Action(ActionId),
    Nar(NarHash),
    /// Several ids match. Contains the first few of them as text, in order.
    Ambiguous(Vec<String>),
}

/// Options for garbage collection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GcOptions {
    /// If `true`, nothing is removed, and the report lists what would be removed.
    pub dry_run: bool,
    /// Archives to keep in addition to pinned ones, for example those that are in use or shared
    /// with peers.
    pub keep: BTreeSet<NarHash>,
    /// Everything that was added or used within this time is kept.
    pub older_than: Option<Duration>,
}

/// The result of garbage collection, or of a dry run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GcReport {
    /// The removed archives, oldest first.
    pub nars: Vec<ArchiveInfo>,
    /// Total length of the removed archives, in bytes.
    pub nar_bytes: u64,
    /// The logs that were removed because their actions have no outputs left in the store.
    pub logs: Area,
    /// The temporary files and incomplete archives that were removed.
    pub temp: Area,
    /// The remaining archives.
    pub kept: Area,
}

/// The hash, length and age of a stored archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchiveInfo {
    pub hash: NarHash,
    /// Length of the archive, in bytes.
    pub size: u64,
    /// Time at which the archive was last added.
    pub added_at: SystemTime,
}

/// The number and the total size of a group of files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Area {
    pub files: u64,
    /// Total length of the files.
    pub bytes: u64,
}

/// The result of a verification.
#[derive(Debug, Default)]
pub struct VerifyReport {
    /// Number of archives that were read.
    pub nars: u64,
    /// Total length of the archives that were read, in bytes.
    pub nar_bytes: u64,
    /// Number of facts that were read.
    pub facts: u64,
    /// Archives whose content does not match the hash in their name, or that cannot be read.
    pub damaged: Vec<DamagedNar>,
    /// Files in `cas/` that are not archives.
    pub foreign: Vec<PathBuf>,
    /// Corruption in the journal.
    pub journal: Vec<Notice>,
    /// Number of differences between the index and the journal.
    pub index_faults: u64,
    /// The repairs that were made. Empty if none were requested.
    pub repaired: Vec<Notice>,
}

/// A corrupted archive.
#[derive(Debug)]
pub struct DamagedNar {
    /// The hash in the archive's file name.
    pub hash: NarHash,
    pub fault: NarFault,
    /// The new path, if the archive was moved to the quarantine.
    pub moved: Option<PathBuf>,
}

/// The way in which an archive is corrupted.
#[derive(Debug, thiserror::Error)]
pub enum NarFault {
    /// The content does not match the hash.
    #[error("its content has the hash {found}")]
    Hash {
        /// The hash of the current content.
        found: NarHash,
    },
    /// The content matches the hash, but is not a valid archive according to the current rules.
    #[error("not a NAR archive")]
    Format(#[source] ReadError),
    /// The archive cannot be read.
    #[error(transparent)]
    Disk(DiskError),
}

impl Area {
    /// Counts a file.
    pub fn add(&mut self, bytes: u64) {
        self.files += 1;
        self.bytes += bytes;
    }
}

impl GcReport {
    /// Returns the total number of freed bytes.
    pub fn bytes(&self) -> u64 {
        self.nar_bytes + self.logs.bytes + self.temp.bytes
    }
}

impl VerifyReport {
    /// Returns `true` if no problems were found.
    pub fn is_clean(&self) -> bool {
        self.damaged.is_empty()
            && self.foreign.is_empty()
            && self.journal.is_empty()
            && self.index_faults == 0
    }
}
