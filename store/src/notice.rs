//! Problems found in a store, and how they were repaired.

use std::{fmt, path::PathBuf};

/// A problem that was found when a store was opened or verified. Most problems have already been
/// repaired.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The journal ended with an incomplete record, which can happen after a crash. The record had
    /// not been acknowledged, and was removed.
    TornTail {
        segment: u32,
        /// The new length of the segment, in bytes.
        at: u32,
        /// The number of bytes that were removed.
        cut: u32,
        /// A copy of the original segment. It exists only if the removed bytes may once have been a
        /// complete record.
        saved: Option<PathBuf>,
    },
    /// Some bytes in the middle of the journal are not valid records. The facts that were recorded
    /// there are lost.
    JournalDamaged {
        segment: u32,
        /// The offset of the first corrupted byte.
        from: u32,
        /// The offset of the first byte after the corrupted range.
        to: u32,
    },
    /// A corrupted segment was rewritten from its intact records.
    SegmentRewritten {
        segment: u32,
        /// A copy of the original segment.
        saved: PathBuf,
    },
    /// A journal segment is missing. The facts that were recorded in it are lost.
    SegmentMissing { segment: u32 },
    /// An intact record contains a fact that this version does not recognise. The record remains in
    /// the journal.
    UnknownFact {
        segment: u32,
        /// The offset of the record's frame.
        at: u32,
    },
    /// The index was rebuilt from the journal. No facts are lost.
    IndexRebuilt {
        reason: RebuildReason,
        /// The number of facts that were read from the journal.
        facts: u64,
    },
    /// An index that could not be opened was moved to the quarantine.
    IndexSaved {
        /// The new path of the index.
        saved: PathBuf,
    },
    /// An entry in `tmp/` could not be removed. The leftover entry is harmless.
    TempLeft { path: PathBuf },
}

/// The reason for rebuilding an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RebuildReason {
    /// The index was missing, had a different version, or was not synced before the machine went
    /// down.
    Unsynced,
    /// sled could not open the index.
    Damaged,
    /// The index failed while it was in use.
    Failed,
    /// The index belongs to a different journal, or refers to records that are no longer in the
    /// journal.
    Mismatch,
    /// A journal repair changed the locations of facts.
    JournalRepaired,
    /// The caller requested the rebuild.
    Requested,
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TornTail { segment, at, cut, saved } => {
                write!(
                    f,
                    "journal: removed {cut} bytes of an incomplete record from segment {segment} at byte {at}"
                )?;
                saved.iter().try_for_each(|path| {
                    write!(f, "; the original segment is saved as {}", path.display())
                })
            }
            Self::JournalDamaged { segment, from, to } => {
                write!(
                    f,
                    "journal: segment {segment} is corrupted from byte {from} to {to}; the facts recorded there are lost"
                )
            }
            Self::SegmentRewritten { segment, saved } => {
                write!(
                    f,
                    "journal: segment {segment} was rewritten; the corrupted original is saved as {}",
                    saved.display()
                )
            }
            Self::SegmentMissing { segment } => {
                write!(
                    f,
                    "journal: segment {segment} is missing; the facts recorded in it are lost"
                )
            }
            Self::UnknownFact { segment, at } => {
                write!(
                    f,
                    "journal: segment {segment} has a record at byte {at} that this version does not recognise"
                )
            }
            Self::IndexRebuilt { reason, facts } => {
                write!(f, "index: rebuilt from {facts} facts in the journal because {reason}")
            }
            Self::IndexSaved { saved } => {
                write!(f, "index: the corrupted original is saved as {}", saved.display())
            }
            Self::TempLeft { path } => write!(f, "cannot remove {}", path.display()),
        }
    }
}

impl fmt::Display for RebuildReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unsynced => "it was missing, outdated or not closed before the machine went down",
            Self::Damaged => "it was corrupted",
            Self::Failed => "an earlier operation on it had failed",
            Self::Mismatch => "it did not match the journal",
            Self::JournalRepaired => "the journal was repaired",
            Self::Requested => "a rebuild was requested",
        })
    }
}
