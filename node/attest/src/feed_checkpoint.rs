//! A *feed checkpoint* is all that a user keeps of a member's long feed: its last report, and the
//! entries from that report's signature on (SPEC §26.4). It is not in the journal, so no node
//! relays it.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use protocol::{
    evidence::Equivocation,
    feed::Head,
    format::Format,
    id::{NarHash, bare},
    key::AttesterKey,
    output::Output,
    statement::{Body, Signed},
};
use serde::{Deserialize, Serialize};
use trust::results::{self, Encoded, Report, page};

/// Maximum number of missing entries that a user downloads instead of a feed checkpoint.
pub const GAP_MAX: u64 = 64;

/// Maximum number of entries in a feed checkpoint. A member signs a new report long before that.
pub const TAIL_ENTRIES_MAX: u64 = 1024;

const FORMAT: Format = Format { name: "briefing", version: 1 };

/// The end of a feed, as one source offers it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Tail {
    pub key: AttesterKey,
    /// The number of entries that the source has announced.
    pub len: u64,
    /// The last entries. If the source has not supplied them, or was not asked, the list is empty or
    /// has only an announced succession.
    pub entries: Vec<Encoded>,
}

/// Consecutive entries of a feed, of which only the first signs a report.
pub struct VerifiedTail(Vec<Signed>);

pub struct FeedCheckpoint {
    pub report: Report,
    pub page: Output,
    /// The statement that signs the report, and all later entries.
    pub tail: Vec<Signed>,
    /// The statements of the report and of the tail that are no claims.
    pub others: Vec<Signed>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    version: u64,
    report: Report,
    tail: Vec<Encoded>,
}

/// Returns the directory of the feed checkpoints. It is not in the cache, because a feed checkpoint
/// keeps the sources from going back to an older one.
pub fn directory(home: &Path) -> PathBuf {
    home.join("briefings")
}

impl Tail {
    /// Returns the last entry, if it is a succession of the key.
    pub fn succession(&self) -> Option<Signed> {
        let last = self.entries.last()?.decode()?;
        let is_succession = matches!(last.statement().body, Body::Succeed { .. });
        if is_succession && last.statement().attester == self.key {
            last.verify().ok()
        } else {
            None
        }
    }

    /// Returns the entries from the last report on, if they are a valid part of the key's feed.
    pub fn verify(&self) -> Option<VerifiedTail> {
        let mut tail = Vec::new();
        for entry in self.entries.iter().rev().take(TAIL_ENTRIES_MAX as usize) {
            let signed = entry.verify().filter(|signed| signed.statement().attester == self.key)?;
            if let Some(next) = tail.last() {
                Head::after(&signed).follow(next).ok()?;
            }

            let is_first = results::signed_report(&signed.statement().body).is_some();
            tail.push(signed);
            if is_first {
                tail.reverse();
                return Some(VerifiedTail(tail));
            }
        }
        None
    }
}

impl VerifiedTail {
    pub fn head(&self) -> Head {
        Head::after(self.0.last().expect("a tail has the signature of its report"))
    }

    pub fn page(&self) -> Output {
        results::signed_report(&self.0[0].statement().body).expect("the first entry signs a report")
    }

    /// Returns the evidence of a fork, if these entries contradict some that are known.
    pub fn contradiction(&self, known: &[Signed]) -> Option<Equivocation> {
        for new in &self.0 {
            for old in known {
                // Only entries at the same or at adjacent positions can contradict each other.
                if old.statement().seq.abs_diff(new.statement().seq) <= 1
                    && let Ok(fork) = Equivocation::new(old.clone(), new.clone())
                {
                    return Some(fork);
                }
            }
        }
        None
    }

    pub fn entries(&self) -> &[Signed] {
        &self.0
    }

    /// Adds the report, whose page is `archive`.
    pub fn complete(self, archive: &[u8]) -> Option<FeedCheckpoint> {
        let report = page::parse(archive)?;
        if NarHash::from_archive(archive) != self.page().nar {
            return None;
        }
        self.with_report(report)
    }

    fn with_report(self, report: Report) -> Option<FeedCheckpoint> {
        let first = self.0[0].statement();
        let mut others = report.earlier_statements(first)?;
        for signed in &self.0 {
            if !matches!(signed.statement().body, Body::Built(_) | Body::Failed(_)) {
                others.push(signed.clone());
            }
        }
        Some(FeedCheckpoint { report, page: self.page(), tail: self.0, others })
    }
}

impl FeedCheckpoint {
    /// A damaged file counts as missing, and the next round of requests replaces it.
    pub fn load(home: &Path, key: &AttesterKey) -> Option<Self> {
        match Self::read(home, key) {
            Ok(checkpoint) => Some(checkpoint),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                tracing::warn!(%key, %error, "cannot read the saved feed checkpoint");
                None
            }
        }
    }

    fn read(home: &Path, key: &AttesterKey) -> io::Result<Self> {
        let stored: Stored = serde_json::from_slice(&fs::read(directory(home).join(bare(key)))?)?;
        FORMAT.check(stored.version)?;

        let verified = Tail { key: *key, len: 0, entries: stored.tail }.verify();
        verified
            .and_then(|tail| tail.with_report(stored.report))
            .ok_or_else(|| io::Error::other("it does not match its signatures"))
    }

    pub fn save(&self, home: &Path) -> io::Result<()> {
        let tail = self.tail.iter().map(Encoded::from).collect();
        let stored = Stored { version: FORMAT.version, report: self.report.clone(), tail };
        fs::create_dir_all(directory(home))?;
        local::document::write(
            &directory(home).join(bare(&self.head().attester())),
            &serde_json::to_vec(&stored)?,
        )
    }

    pub fn head(&self) -> Head {
        Head::after(self.tail.last().expect("a tail has the signature of its report"))
    }

    /// Returns the statements of the report and of the tail. Some occur twice.
    pub fn statements(&self) -> impl Iterator<Item = &Signed> {
        self.others.iter().chain(&self.tail)
    }
}
