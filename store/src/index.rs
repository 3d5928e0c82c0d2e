//! The index, which contains the location of each fact in the journal. The index can safely be
//! deleted at any time (docs/contributing/internals.md).
//!
//! The index is a single sled tree. Its progress marker, which records how much of the journal has
//! been applied, is always written last.
//!
//! ```text
//! db.rs        access to sled
//! format.rs    keys and values
//! claims.rs    what statements say about actions
//! changes.rs   what a record changes
//! index.rs     applying records, and lookups
//! buffer.rs    records that are not applied yet
//! content.rs   the content that follows from a journal, for `Index::check`
//! ```
//!
//! Four properties of sled 0.34.7 shape this module:
//!
//! * Its `flush` does not call `fsync`. For this reason, the index is used only if the machine
//!   cannot have lost power since the index was last synced.
//! * It can panic on corrupted files, so every call runs under `catch_unwind`.
//! * It can permanently leak the space used by values larger than 4 KiB, so all values are kept
//!   shorter.
//! * It deadlocks when seven writes to its log are pending. Each batch is therefore small,
//!   and is flushed before the next one is written ([`changes::BATCH_ENTRIES_MAX`]).

pub(crate) mod buffer;
mod changes;
pub(crate) mod claims;
mod content;
mod db;
mod entry;
mod format;

use std::{
    collections::{BTreeSet, HashSet},
    fs::OpenOptions,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use platform::files::Positioned as _;
use protocol::{
    id::{ActionId, NarHash},
    key::AttesterKey,
};

use self::{
    changes::Changes,
    claims::{Claim, containing_block},
    content::Content,
    db::{Db, Pair},
    format::{
        ACTION, APPLIED, Applied, CLAIM, DISPUTED, KEY_EVIDENCE, ORDER, PIN, PRODUCER, REALISATION,
        REVOCATION, STATEMENT, VERSION, block_key, id_at, is_empty_slot, key, producer_key,
        read_block, read_location, slot,
    },
};
use crate::journal::{JournalRecord, Location};

pub use self::db::IndexError;
pub(crate) use self::{db::remove_torn_snapshots, entry::IndexEntry};

pub(crate) struct Index {
    db: Db,
    /// Path of a copy of the progress marker, next to the index. The copy is written after the
    /// index has been synced and closed.
    synced: PathBuf,
    boot: [u8; 16],
    dirty: AtomicBool,
}

impl Index {
    /// Opens or creates the index in `dir`. `synced` is the path for the copy of the progress
    /// marker.
    pub(crate) fn open(dir: &Path, synced: PathBuf) -> Result<Self, IndexError> {
        let db = Db::open(dir)?;
        Ok(Self { db, synced, boot: boot_id(), dirty: AtomicBool::new(false) })
    }

    /// Returns the progress marker, or `None` if nothing has been applied or the marker cannot be
    /// trusted.
    pub(crate) fn applied(&self) -> Result<Option<Applied>, IndexError> {
        let Some(value) = self.db.get(APPLIED)? else { return Ok(None) };
        if value.first() != Some(&VERSION) {
            return Ok(None);
        }
        let applied = Applied::from_bytes(&value).ok_or(IndexError::InvalidValue)?;
        let this_boot = applied.boot == self.boot && self.boot != [0; 16];
        let synced = || std::fs::read(&self.synced).is_ok_and(|mark| value == mark);
        Ok((this_boot || synced()).then_some(applied))
    }

    /// Returns `true` if no record has ever been applied to the index.
    pub(crate) fn is_empty(&self) -> bool {
        self.db.with(|db| Ok(db.is_empty())).unwrap_or(false)
    }

    /// Applies records in journal order. Large changes are written in several batches, the last of
    /// which contains the progress marker. If the marker was not written, the journal is replayed,
    /// and the earlier batches are written again.
    pub(crate) fn apply(
        &self,
        journal: [u8; 16],
        records: &[JournalRecord],
    ) -> Result<(), IndexError> {
        let mut records = records.iter();
        while let Some(parts) = self.next_batches(journal, &mut records)? {
            parts.into_iter().try_for_each(|part| self.write(part))?;
        }
        Ok(())
    }

    /// Returns the changes that result from the next records, as batches. Returns `None` if there
    /// are no more records.
    fn next_batches<'r>(
        &self,
        journal: [u8; 16],
        records: &mut impl Iterator<Item = &'r JournalRecord>,
    ) -> Result<Option<Vec<sled::Batch>>, IndexError> {
        let mut changes = Changes::new(&self.db);
        let mut last = None;
        while !changes.is_full()
            && let Some(record) = records.next()
        {
            changes.add(record)?;
            last = Some(record);
        }
        let applied = |last: &JournalRecord| Applied {
            journal,
            last: last.at,
            crc: last.crc,
            boot: self.boot,
        };
        Ok(last.map(|last| changes.finish(&applied(last))))
    }

    fn write(&self, batch: sled::Batch) -> Result<(), IndexError> {
        self.dirty.store(true, Relaxed);
        self.db.with(|db| db.flush().and_then(|_| db.apply_batch(batch)))
    }

    pub(crate) fn action(&self, id: &ActionId) -> Result<Option<Location>, IndexError> {
        self.location(&key(ACTION, id.as_bytes()))
    }

    pub(crate) fn realisation(&self, id: &ActionId) -> Result<Option<Location>, IndexError> {
        self.location(&key(REALISATION, id.as_bytes()))
    }

    pub(crate) fn pin(&self, name: &str) -> Result<Option<Location>, IndexError> {
        self.location(&key(PIN, name.as_bytes()))
    }

    pub(crate) fn producer(
        &self,
        nar: &NarHash,
        id: &ActionId,
    ) -> Result<Option<Location>, IndexError> {
        self.location(&producer_key(nar, id))
    }

    pub(crate) fn action_built_at(&self, at: Location) -> Result<Option<ActionId>, IndexError> {
        let value = self.db.get(key(ORDER, &at.to_bytes()))?;
        value.map(|v| id_at(&v, 0).map(ActionId::from_bytes)).transpose()
    }

    fn location(&self, key: &[u8]) -> Result<Option<Location>, IndexError> {
        self.db.get(key)?.map(|location| read_location(&location)).transpose()
    }

    /// Returns the location of each action's latest `Built`, most recent first. If a new
    /// `Built` is recorded during the call, the previous one may be returned.
    pub(crate) fn latest_builds(&self) -> Result<Vec<Location>, IndexError> {
        let mut seen = HashSet::new();
        let mut latest = Vec::new();
        for entry in self.db.scan(vec![ORDER], true) {
            let (key, action) = entry?;
            if seen.insert(id_at(&action, 0)?) {
                latest.push(read_location(&key[1..])?);
            }
        }
        Ok(latest)
    }

    /// Returns the actions that have produced an archive, sorted by id.
    pub(crate) fn producers(&self, nar: &NarHash) -> Result<Vec<ActionId>, IndexError> {
        self.db
            .scan(key(PRODUCER, nar.as_bytes()), false)
            .map(|entry| id_at(&entry?.0, 33).map(ActionId::from_bytes))
            .collect()
    }

    /// Returns every pin with the location of its fact.
    pub(crate) fn pins(&self) -> Result<Vec<(String, Location)>, IndexError> {
        let pin = |entry: Result<Pair, IndexError>| {
            let (key, value) = entry?;
            let name =
                String::from_utf8(key[1..].to_vec()).map_err(|_| IndexError::InvalidValue)?;
            Ok((name, read_location(&value)?))
        };
        self.db.scan(vec![PIN], false).map(pin).collect()
    }

    /// Returns the location of a statement.
    pub(crate) fn statement(
        &self,
        attester: &AttesterKey,
        seq: u64,
    ) -> Result<Option<Location>, IndexError> {
        let block = self.db.get(block_key(attester, seq))?;
        let slot = block.as_ref().and_then(|locations| locations.get(slot(seq)));
        slot.filter(|slot| !is_empty_slot(slot)).map(read_location).transpose()
    }

    /// Returns the location of a feed's last statement.
    pub(crate) fn last_statement(
        &self,
        attester: &AttesterKey,
    ) -> Result<Option<Location>, IndexError> {
        let last = self.db.scan(key(STATEMENT, attester.as_bytes()), true).next().transpose()?;
        let last_slot = |locations: &[u8]| match locations.last_chunk::<{ Location::BYTES }>() {
            Some(slot) => read_location(slot),
            None => Err(IndexError::InvalidValue),
        };
        last.map(|(_, locations)| last_slot(&locations)).transpose()
    }

    /// Returns the locations of at most `limit` statements in a feed, starting at sequence
    /// number `from`.
    pub(crate) fn statements(
        &self,
        attester: &AttesterKey,
        from: u64,
        limit: usize,
    ) -> Result<Vec<Location>, IndexError> {
        let range = block_key(attester, from)..=block_key(attester, u64::MAX);
        let mut found = Vec::new();
        let mut blocks = self.db.range(range);
        while let Some((key, locations)) =
            blocks.next().transpose()?.filter(|_| found.len() < limit)
        {
            let block = read_block(&key[1..], &locations)?;
            found.extend(block.into_iter().filter(|(_, seq, _)| *seq >= from).map(|(.., at)| at));
        }
        found.truncate(limit);
        Ok(found)
    }

    /// Returns all attesters with at least one statement, or with evidence about their key.
    pub(crate) fn attesters(&self) -> Result<Vec<AttesterKey>, IndexError> {
        let mut found = BTreeSet::new();
        for kind in [STATEMENT, KEY_EVIDENCE, REVOCATION] {
            let mut from = vec![kind];
            while let Some(next) = self.next_key(&from, &[kind + 1])? {
                let attester = AttesterKey::from_bytes(id_at(&next, 1)?);
                found.insert(attester);
                // Skip all other entries for this attester.
                from = [&[kind], &attester.as_bytes()[..], &[0xff; Location::BYTES + 1]].concat();
            }
        }
        Ok(found.into_iter().collect())
    }

    /// Returns the claims about an action, in journal order.
    pub(crate) fn claims(&self, id: &ActionId) -> Result<Vec<Claim>, IndexError> {
        self.claims_with_hook(id, || ())
    }

    /// Implements [`Index::claims`]. Calls `after_block` after each block, so that tests can change
    /// the index during the read.
    fn claims_with_hook(
        &self,
        id: &ActionId,
        mut after_block: impl FnMut(),
    ) -> Result<Vec<Claim>, IndexError> {
        let mut found: Vec<Claim> = Vec::new();
        let Some((first, _)) = containing_block(&self.db, &key(CLAIM, id.as_bytes()))? else {
            return Ok(found);
        };
        // Read forwards, because sled's iterator prefetches some entries, and a concurrent split
        // moves claims to a later block. Claims can then appear twice, but none is missed.
        for entry in self.db.range(first.to_vec()..=claims::key_after(id)) {
            for claim in claims::read(&entry?.1)? {
                if claim.action == *id && found.last().is_none_or(|last| last.at < claim.at) {
                    found.push(claim);
                }
            }
            after_block();
        }
        Ok(found)
    }

    /// Returns `None` if the claim is not in the index. Otherwise, returns the previous claim about
    /// the same action, if any.
    pub(crate) fn claim_and_previous(
        &self,
        claim: &Claim,
    ) -> Result<Option<Option<Claim>>, IndexError> {
        let Some((first, block)) = containing_block(&self.db, &claim.key())? else {
            return Ok(None);
        };
        let block = claims::read(&block)?;
        let Some(at) = block.iter().position(|known| known == claim) else { return Ok(None) };
        let before = match at.checked_sub(1) {
            Some(at) => Some(block[at]),
            None => {
                let before = self
                    .db
                    .with(|db| db.range(&[CLAIM][..]..&first[..]).next_back().transpose())?;
                let before = before.map(|(_, block)| claims::read(&block)).transpose()?;
                before.and_then(|block| block.last().copied())
            }
        };
        Ok(Some(before.filter(|before| before.action == claim.action)))
    }

    /// Returns the actions that have at least one claim.
    pub(crate) fn attested_actions(&self) -> Result<Vec<ActionId>, IndexError> {
        let mut found = Vec::new();
        for entry in self.db.scan(vec![CLAIM], false) {
            let block = claims::read(&entry?.1)?;
            for claim in block {
                // Skip duplicates. If the block has just been split, its upper half appears twice.
                if found.last().is_none_or(|last| *last < claim.action) {
                    found.push(claim.action);
                }
            }
        }
        Ok(found)
    }

    /// Returns the actions with contradictory claims.
    pub(crate) fn disputed_actions(&self) -> Result<Vec<ActionId>, IndexError> {
        self.db
            .scan(vec![DISPUTED], false)
            .map(|entry| id_at(&entry?.0, 1).map(ActionId::from_bytes))
            .collect()
    }

    /// Returns `true` if an action has contradictory claims.
    pub(crate) fn is_disputed(&self, id: &ActionId) -> Result<bool, IndexError> {
        self.db.with(|db| db.contains_key(key(DISPUTED, id.as_bytes())))
    }

    /// Returns the locations of all evidence that affects whether a key's votes count, in journal
    /// order.
    pub(crate) fn key_evidence(&self, attester: &AttesterKey) -> Result<Vec<Location>, IndexError> {
        let others = self.db.scan(key(KEY_EVIDENCE, attester.as_bytes()), false);
        let mut found =
            others.map(|entry| read_location(&entry?.0[33..])).collect::<Result<Vec<_>, _>>()?;
        found.extend(self.revocation(attester)?);
        found.sort_unstable();
        Ok(found)
    }

    /// Returns the location of the earliest revocation that has no anchor.
    pub(crate) fn revocation(
        &self,
        attester: &AttesterKey,
    ) -> Result<Option<Location>, IndexError> {
        self.location(&key(REVOCATION, attester.as_bytes()))
    }

    /// Returns the first `limit` actions with ids from `low` to `high`.
    pub(crate) fn actions_between(
        &self,
        low: &[u8; 32],
        high: &[u8; 32],
        limit: usize,
    ) -> Result<Vec<ActionId>, IndexError> {
        let range = key(ACTION, low)..=key(ACTION, high);
        let found =
            self.db.with(|db| db.range(range).keys().take(limit).collect::<Result<Vec<_>, _>>())?;
        found.iter().map(|key| id_at(key, 1).map(ActionId::from_bytes)).collect()
    }

    /// Returns the first `limit` recorded build outputs whose hashes lie in the range from `low` to
    /// `high`.
    pub(crate) fn nars_between(
        &self,
        low: &[u8; 32],
        high: &[u8; 32],
        limit: usize,
    ) -> Result<Vec<NarHash>, IndexError> {
        let mut from = key(PRODUCER, low);
        let end = [&[PRODUCER], &high[..], &[0xff; 33]].concat();
        let mut found = Vec::new();
        while found.len() < limit
            && let Some(next) = self.next_key(&from, &end)?
        {
            let nar = id_at(&next, 1)?;
            found.push(NarHash::from_bytes(nar));
            // Skip all other producers of this archive.
            from = [&[PRODUCER], &nar[..], &[0xff; 33]].concat();
        }
        Ok(found)
    }

    /// Returns every entry except the progress marker, decoded for verification.
    pub(crate) fn entries(&self) -> impl Iterator<Item = Result<IndexEntry, IndexError>> + '_ {
        self.db
            .scan(Vec::new(), false)
            .filter(|entry| !matches!(entry, Ok((key, _)) if **key == *APPLIED))
            .flat_map(|entry| match entry.and_then(|(key, value)| IndexEntry::read(&key, &value)) {
                Ok(entries) => entries.into_iter().map(Ok).collect(),
                Err(error) => vec![Err(error)],
            })
    }

    /// Panics unless the index exactly matches the journal up to the progress marker. `records`
    /// holds every record in the journal. Returns the records that have not been applied yet.
    pub(crate) fn check<'r>(
        &self,
        journal: [u8; 16],
        records: &'r [JournalRecord],
    ) -> &'r [JournalRecord] {
        let mut applied_count = 0;
        if let Some(applied) = self.applied().expect("the progress marker is valid") {
            assert_eq!(applied.journal, journal, "the index belongs to another journal");
            let last = records.iter().position(|record| record.at == applied.last);
            let last = last.expect("the journal has the last applied record");
            assert_eq!(records[last].crc, applied.crc, "the last applied record has changed");
            applied_count = last + 1;
        }
        let (applied, rest) = records.split_at(applied_count);
        let entries = self.entries().map(|entry| entry.expect("all entries are valid"));
        assert_eq!(Content::from_entries(entries), Content::from_records(applied));
        claims::check(&self.db);
        rest
    }

    /// Returns the first key in the range `from..end`.
    fn next_key(&self, from: &[u8], end: &[u8]) -> Result<Option<sled::IVec>, IndexError> {
        self.db.with(|db| db.range(from..end).keys().next().transpose())
    }
}

impl Drop for Index {
    /// Closes sled, which writes and syncs its file. Then writes the copy of the progress marker.
    fn drop(&mut self) {
        let dirty = self.dirty.load(Relaxed);
        let mark = if dirty { self.db.get(APPLIED).ok().flatten() } else { None };
        if let (true, Some(mark)) = (self.db.close(), mark) {
            // Losing the copy does no harm, because the index is then rebuilt after the next boot.
            // The file is overwritten in place, because some file systems flush a truncated file to
            // disk immediately, which is slow.
            let file =
                OpenOptions::new().write(true).create(true).truncate(false).open(&self.synced);
            let _ = file.and_then(|file| file.write_all_at(&mark, 0));
        }
    }
}

/// Returns the machine's current boot id, or zeros if it is unknown.
fn boot_id() -> [u8; 16] {
    #[cfg(test)]
    if let Some(simulated) = crate::power::boot() {
        return simulated;
    }
    let read = || -> Option<[u8; 16]> {
        let text = platform::host::boot_id()?;
        let digits: Vec<u32> = text.chars().filter_map(|c| c.to_digit(16)).collect();
        let bytes: Vec<u8> =
            digits.as_chunks().0.iter().map(|[high, low]| (high * 16 + low) as u8).collect();
        bytes.try_into().ok()
    };
    read().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::{changes::BATCH_ENTRIES_MAX, *};
    use crate::index_update::{IndexUpdate, Outcome};

    /// Checks that the progress marker is trusted after a reboot only if it was synced beforehand.
    #[test]
    fn unsynced_mark_is_ignored_after_reboot() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("index");
        let mark = dir.path().join("mark");
        let open = |boot| {
            let mut index = Index::open(&path, mark.clone()).unwrap();
            index.boot = [boot; 16];
            index
        };
        let record = |offset| JournalRecord {
            at: Location { segment: 1, offset, len: 10 },
            crc: 7,
            update: IndexUpdate::Unpinned("x".into()),
        };
        let index = open(1);
        assert_eq!(index.applied().unwrap(), None);
        index.apply([5; 16], &[record(40)]).unwrap();
        // The machine has not rebooted, so the progress marker is trusted although it has not been
        // synced.
        assert_eq!(index.applied().unwrap().unwrap().last.offset, 40);
        drop(index);
        assert_eq!(open(2).applied().unwrap().unwrap().last.offset, 40);
        let index = open(2);
        index.apply([5; 16], &[record(80)]).unwrap();
        drop(index);
        // Simulate a machine that lost power before the index was closed.
        std::fs::remove_file(&mark).unwrap();
        assert_eq!(open(2).applied().unwrap().unwrap().last.offset, 80);
        assert_eq!(open(3).applied().unwrap(), None);
    }

    /// Returns the number of bytes that this process has written.
    #[cfg(target_os = "linux")]
    fn written_bytes() -> usize {
        let io = std::fs::read_to_string("/proc/self/io").unwrap();
        let line = io.lines().find_map(|line| line.strip_prefix("wchar: ")).unwrap();
        line.parse().unwrap()
    }

    fn id(n: u32) -> [u8; 32] {
        *blake3::hash(&n.to_le_bytes()).as_bytes()
    }

    fn claim_record(n: u32, action: [u8; 32]) -> JournalRecord {
        JournalRecord {
            at: Location { segment: 1, offset: n * 100, len: 10 },
            crc: n,
            update: IndexUpdate::Statement {
                attester: AttesterKey::from_bytes(id(n % 3000)),
                seq: u64::from(n / 3000),
                claim: Some((ActionId::from_bytes(action), Outcome::from_number(1))),
                is_key_evidence: false,
            },
        }
    }

    /// Checks that a read misses no claims when new claims split the current block before the next
    /// block is read.
    #[test]
    fn claims_are_complete_during_split() {
        let dir = tempfile::tempdir().unwrap();
        let index = Index::open(&dir.path().join("index"), dir.path().join("mark")).unwrap();
        let mut n = 0;
        let mut next_record = |action| {
            n += 1;
            claim_record(n, action)
        };
        // Create pairs of actions. The claims about the second action of a pair come directly
        // before those about the first.
        let with_last_byte = |n, byte| {
            let mut action = id(n);
            action[31] = byte;
            action
        };
        let pairs: Vec<_> =
            (0..300).map(|n| (with_last_byte(n, 1), with_last_byte(n, 0))).collect();
        for round in 0..20 {
            let mut records = Vec::new();
            for (action, before) in &pairs {
                records.push(next_record(*action));
                if round < 3 {
                    records.push(next_record(*before));
                }
            }
            index.apply([1; 16], &records).unwrap();
        }
        for (action, before) in &pairs {
            let action = ActionId::from_bytes(*action);
            let mut steps = 0;
            let split_block = || {
                steps += 1;
                if steps < 3 {
                    let more: Vec<_> = (0..16).map(|_| next_record(*before)).collect();
                    index.apply([1; 16], &more).unwrap();
                }
            };
            let found = index.claims_with_hook(&action, split_block).unwrap();
            assert_eq!(found.len(), 20);
            assert_eq!(found, index.claims(&action).unwrap());
        }
    }

    /// Measures writes in a separate process, so that writes by other tests are not counted.
    #[cfg(target_os = "linux")]
    #[test]
    fn child_writes() {
        let Some(home) = std::env::var_os("INDEX_HOME").map(PathBuf::from) else { return };
        let index = Index::open(&home.join("index"), home.join("mark")).unwrap();
        let mut most = 0;
        let mut write = |records: &[JournalRecord]| {
            let mut records = records.iter();
            while let Some(parts) = index.next_batches([1; 16], &mut records).unwrap() {
                for part in parts {
                    let before = written_bytes();
                    index.write(part).unwrap();
                    index.db.with(|db| db.flush()).unwrap();
                    most = most.max(written_bytes() - before);
                }
            }
        };
        // Write claims with random keys, with ascending keys, about a single action, and in a
        // single block.
        write(&(0..20_000).map(|n| claim_record(n, id(n))).collect::<Vec<_>>());
        let ascending =
            |n: u32| std::array::from_fn(|at| n.to_be_bytes().get(at).copied().unwrap_or(7));
        write(&(20_000..30_000).map(|n| claim_record(n, ascending(n))).collect::<Vec<_>>());
        write(&(30_000..40_000).map(|n| claim_record(n, id(0))).collect::<Vec<_>>());
        let in_one_block = |n: u32| {
            let mut action = id(9);
            action[28..].copy_from_slice(&n.to_be_bytes());
            action
        };
        write(&(40_000..50_000).map(|n| claim_record(n, in_one_block(n))).collect::<Vec<_>>());
        println!("\nmost: {most}");
    }

    /// Checks that a batch is small enough to leave some of sled's seven threads idle.
    #[cfg(target_os = "linux")]
    #[test]
    fn batch_fits_into_two_segments() {
        let home = tempfile::tempdir().unwrap();
        let child = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "index::tests::child_writes", "--nocapture"])
            .env("INDEX_HOME", home.path())
            .output()
            .unwrap();
        let output = String::from_utf8(child.stdout).unwrap();
        let most =
            output.lines().find_map(|line| line.strip_prefix("most: ")?.parse::<usize>().ok());
        let most = most.unwrap_or_else(|| panic!("{output}"));
        assert!((BATCH_ENTRIES_MAX * 200..2 * (512 << 10)).contains(&most), "{most}");
    }
}
