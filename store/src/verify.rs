//! Verification, which rereads the whole store, cross-checks its parts, and repairs them on
//! request.
//!
//! ```text
//! cas/       every archive is hashed and decoded again
//! journal/   every record: length, checksum, canonical encoding
//! index/     journal → index: every fact is found at its latest location
//!            index → journal: every entry has a matching fact
//! ```

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read as _},
    path::Path,
    sync::PoisonError,
};

use protocol::{id::NarHash, nar::Index as NarIndex};

use crate::{
    DamagedNar, DiskError, IndexError, NarFault, Notice, OpenError, RebuildReason, Store,
    VerifyReport,
    backend::{Backend, LocalBackend},
    disk::{self, IoContext as _},
    fact::Fact,
    index::{Index, IndexEntry, claims::Claim},
    index_update::IndexUpdate,
    journal::{JournalRecord, Location, recover},
    map::map_whole,
    open,
};

/// Number of bytes that are hashed at once. Large enough to keep all cores busy.
pub(crate) const HASH_BYTES: usize = 4 << 20;

impl Store {
    /// Verifies the whole store. Repeatedly calls `progress` with the number of bytes verified so
    /// far and the total length of all archives.
    ///
    /// If `repair` is set, corrupted archives and foreign files are moved to the quarantine.
    /// Corrupted journal segments are rewritten from their intact records, and an index that
    /// does not match the journal is rebuilt. No facts can be recorded while the journal is being
    /// verified.
    ///
    /// # Errors
    ///
    /// Returns an error if the verification or a repair fails. Corruption is not an error.
    pub fn verify(
        &self,
        repair: bool,
        mut progress: impl FnMut(u64, u64),
    ) -> Result<VerifyReport, OpenError> {
        let mut report = VerifyReport::default();
        self.verify_nars(repair, &mut report, &mut progress)?;
        match &self.backend {
            Backend::Local(local) => local.verify(repair, &mut report)?,
            Backend::Remote(client) => client.verify(repair, &mut report)?,
        }
        Ok(report)
    }

    /// Discards the index and rebuilds it from the journal. Returns all repairs that were made in
    /// the process.
    pub fn reindex(&self) -> Result<Vec<Notice>, OpenError> {
        let local = match &self.backend {
            Backend::Local(local) => local,
            Backend::Remote(client) => return Ok(client.reindex()?),
        };
        let mut notices = Vec::new();
        local.rebuild_index(RebuildReason::Requested, &mut notices)?;
        Ok(notices)
    }

    /// Hashes an archive, and moves it to the quarantine if it is damaged. It then counts as missing,
    /// so it can be downloaded or built again. Returns its fault if it was moved.
    #[doc(hidden)]
    pub fn quarantine_if_damaged(&self, nar: &NarHash) -> Result<Option<NarFault>, DiskError> {
        let path = self.nar_path(nar);
        match check_archive(nar, &path, &mut vec![0; HASH_BYTES]) {
            Ok(()) => Ok(None),
            Err(NarFault::Disk(error)) => Err(error),
            Err(fault) => disk::quarantine(&path, &self.home.quarantine).map(|_| Some(fault)),
        }
    }

    fn verify_nars(
        &self,
        repair: bool,
        report: &mut VerifyReport,
        progress: &mut impl FnMut(u64, u64),
    ) -> Result<(), DiskError> {
        let (mut nars, foreign) = self.nars_here()?;
        nars.sort_by_key(|nar| nar.hash);
        let total = nars.iter().map(|nar| nar.size).sum();
        let mut buffer = vec![0; HASH_BYTES];
        progress(0, total);
        for nar in nars {
            let path = self.nar_path(&nar.hash);
            let checked = check_archive(&nar.hash, &path, &mut buffer);
            report.nars += 1;
            report.nar_bytes += nar.size;
            progress(report.nar_bytes, total);
            if let Err(fault) = checked {
                // Garbage collection has removed the archive in the meantime.
                if !self.contains(&nar.hash) {
                    continue;
                }
                let moved = if repair {
                    Some(disk::quarantine(&path, &self.home.quarantine)?)
                } else {
                    None
                };
                report.damaged.push(DamagedNar { hash: nar.hash, fault, moved });
            }
        }
        for path in &foreign {
            if repair {
                disk::quarantine(path, &self.home.quarantine)?;
            }
        }
        report.foreign = foreign;
        Ok(())
    }
}

impl LocalBackend {
    /// Verifies the journal and the index, and repairs them on request.
    pub(crate) fn verify(&self, repair: bool, report: &mut VerifyReport) -> Result<(), OpenError> {
        self.verify_facts(report)?;
        if repair && (report.index_faults > 0 || !report.journal.is_empty()) {
            self.rebuild_index(RebuildReason::Failed, &mut report.repaired)?;
        }
        Ok(())
    }

    fn rebuild_index(
        &self,
        reason: RebuildReason,
        notices: &mut Vec<Notice>,
    ) -> Result<(), OpenError> {
        let mut journal = self.journal.exclusive();
        let mut index = self.index.write().unwrap_or_else(PoisonError::into_inner);
        // Close the index before its files change.
        *index = None;
        match open::recover(&self.home, Some(reason), notices) {
            Ok((recovered, new)) => {
                journal.replace(recovered);
                *index = Some(new);
                Ok(())
            }
            Err(e) => {
                // The last segment may have been replaced with a repaired one, so prevent any more
                // writes to the old file.
                journal.refuse_writes(io::Error::other("a repair of the journal failed"));
                Err(e)
            }
        }
    }

    fn verify_facts(&self, report: &mut VerifyReport) -> Result<(), OpenError> {
        let journal = self.journal.exclusive();
        // Apply the buffered records. If that fails, the index is discarded.
        let _ = self.read_index(|_| Ok(()));
        let end = journal.end();
        let segments = recover::segments(self.journal.dir())?;
        let mut pins = BTreeMap::new();
        let mut faults = 0;
        let survey =
            recover::survey(self.journal.dir(), &segments, (1, 0), Some(end), |record, _| {
                let found = match &record.update {
                    IndexUpdate::Pinned(name) => {
                        pins.insert(name.clone(), record.at);
                        Ok(true)
                    }
                    IndexUpdate::Unpinned(name) => {
                        pins.remove(name);
                        Ok(true)
                    }
                    _ => self.peek(|index| is_indexed(index, record)),
                };
                // If the index cannot be read, count this as a difference.
                faults += u64::from(!found.unwrap_or(false));
            })?;
        report.facts = survey.facts;
        report.journal = survey.damage(end);
        let known = self.peek(Index::pins).unwrap_or_default();
        faults += u64::from(known.into_iter().collect::<BTreeMap<_, _>>() != pins);
        let entries = self.peek(|index| {
            let wrong = |entry: Result<IndexEntry, IndexError>| match entry {
                Ok(entry) => !self.has_fact(&entry),
                Err(_) => true,
            };
            Ok(index.entries().filter_map(|entry| wrong(entry).then_some(())).count())
        });
        report.index_faults = faults + entries.map_or(1, |wrong| wrong as u64);
        drop(journal);
        Ok(())
    }

    /// Reads from the index. If an error occurs, the index is not discarded, because the caller
    /// reports the error.
    fn peek<T>(&self, f: impl FnOnce(&Index) -> Result<T, IndexError>) -> Result<T, IndexError> {
        let index = self.index.read().unwrap_or_else(PoisonError::into_inner);
        f(index.as_ref().ok_or(IndexError::Closed)?.flush()?)
    }

    /// Returns `true` if an entry in the index refers to a matching fact in the journal.
    fn has_fact(&self, entry: &IndexEntry) -> bool {
        let update_at =
            |at: &Location| self.journal.read(*at).map(|fact: Fact| IndexUpdate::from_fact(&fact));
        match entry {
            IndexEntry::Action(id, at) => {
                matches!(update_at(at), Ok(IndexUpdate::Action(found)) if found == *id)
            }
            IndexEntry::Realisation(id, at) | IndexEntry::Order(at, id) => {
                matches!(update_at(at), Ok(IndexUpdate::Built { action, .. }) if action == *id)
            }
            IndexEntry::Producer(nar, id, at) => {
                matches!(update_at(at), Ok(IndexUpdate::Built { action, nars }) if action == *id && nars.contains(nar))
            }
            IndexEntry::Statement(attester, seq, at) => {
                matches!(update_at(at), Ok(IndexUpdate::Statement { attester: a, seq: p, .. }) if (a, p) == (*attester, *seq))
            }
            IndexEntry::Claim(Claim { action, at, outcome }) => {
                matches!(update_at(at), Ok(IndexUpdate::Statement { claim, .. }) if claim == Some((*action, *outcome)))
            }
            IndexEntry::Disputed(id) => {
                self.peek(|index| index.claims(id)).is_ok_and(|claims| contradict(&claims))
            }
            IndexEntry::KeyEvidence(attester, at) => match update_at(at) {
                Ok(IndexUpdate::Statement { attester: a, is_key_evidence, .. }) => {
                    is_key_evidence && a == *attester
                }
                Ok(IndexUpdate::KeyEvidence(a)) => a == *attester,
                _ => false,
            },
            IndexEntry::Revocation(attester, at) => {
                matches!(update_at(at), Ok(IndexUpdate::Revocation(a)) if a == *attester)
            }
            IndexEntry::Pin(name, at) => {
                matches!(update_at(at), Ok(IndexUpdate::Pinned(found)) if found == *name)
            }
        }
    }
}

/// Returns `true` if the index contains the location of a fact, or of a later fact that replaces
/// it.
fn is_indexed(index: &Index, record: &JournalRecord) -> Result<bool, IndexError> {
    let is_current = |at: Option<Location>| at.is_some_and(|at| at >= record.at);
    Ok(match &record.update {
        IndexUpdate::Action(id) => is_current(index.action(id)?),
        IndexUpdate::Built { action, nars } => {
            let mut found = is_current(index.realisation(action)?)
                && index.action_built_at(record.at)? == Some(*action);
            for nar in nars {
                found &= is_current(index.producer(nar, action)?);
            }
            found
        }
        IndexUpdate::Statement { attester, seq, claim, is_key_evidence } => {
            let mut found = index.statement(attester, *seq)? == Some(record.at);
            if let Some((action, outcome)) = *claim {
                // Detects disputed actions that are missing from the index. Actions that are
                // wrongly marked as disputed are detected when the index entries are
                // checked.
                let before = index.claim_and_previous(&Claim { action, at: record.at, outcome })?;
                found &= before.is_some();
                if before.flatten().is_some_and(|before| before.outcome != outcome) {
                    found &= index.is_disputed(&action)?;
                }
            }
            found && (!is_key_evidence || index.key_evidence(attester)?.contains(&record.at))
        }
        IndexUpdate::KeyEvidence(attester) => index.key_evidence(attester)?.contains(&record.at),
        IndexUpdate::Revocation(attester) => is_current(index.revocation(attester)?),
        IndexUpdate::Pinned(_) | IndexUpdate::Unpinned(_) => true,
    })
}

/// Returns `true` if any two claims about the same action contradict each other.
fn contradict(claims: &[Claim]) -> bool {
    claims.windows(2).any(|two| two[0].outcome != two[1].outcome)
}

/// Reads and checks an archive. The file is read rather than mapped for hashing, so that a bad
/// sector causes an error instead of a crash.
pub(crate) fn check_archive(
    hash: &NarHash,
    path: &Path,
    buffer: &mut [u8],
) -> Result<(), NarFault> {
    let mut file = File::open(path).context("open", path).map_err(NarFault::Disk)?;
    let mut hasher = blake3::Hasher::new();
    loop {
        match file.read(buffer) {
            Ok(0) => break,
            Ok(n) => _ = hasher.update_rayon(&buffer[..n]),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e).context("read", path).map_err(NarFault::Disk),
        }
    }
    let found = NarHash::from_bytes(*hasher.finalize().as_bytes());
    if found != *hash {
        return Err(NarFault::Hash { found });
    }
    let map = map_whole(&file, path).map_err(NarFault::Disk)?;
    NarIndex::read(&map).map_err(NarFault::Format)?;
    Ok(())
}
