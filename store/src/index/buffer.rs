//! A buffer in front of the index. Records are collected in memory, so that many of them can be
//! applied together.
//!
//! ```text
//! Journal::append ─▶ wait ─▶ when full, read or closed ─▶ Index::apply, all records
//! ```
//!
//! Writing a block to sled costs the same whether it contains one new statement or ten. Buffered
//! records are already durable, because they are in the journal. If the process is killed, they are
//! replayed when the store is next opened.
//!
//! No read can miss a buffered record, because the index can be accessed only through
//! [`BufferedIndex::flush`] and [`BufferedIndex::key_evidence`].

use std::sync::{Mutex, MutexGuard, PoisonError};

use protocol::key::AttesterKey;

use super::{Index, IndexError};
use crate::{
    index_update::IndexUpdate,
    journal::{JournalRecord, Location},
};

/// Maximum number of buffered entries, as counted by [`IndexUpdate::entry_count`]. With a larger
/// buffer, more entries share a block, but the next read has to wait longer until all of them are
/// applied. With this value, a read waits about a tenth of a second.
const BUFFERED_ENTRIES_MAX: usize = 8192;

/// An index with a buffer of records, which are applied before the index is read.
pub(crate) struct BufferedIndex {
    index: Index,
    /// The id of the journal that contains the records.
    journal: [u8; 16],
    /// Locked while records are being applied, so that readers wait. `None` after a failure,
    /// because later records must not be applied if earlier ones are missing.
    buffer: Mutex<Option<Buffer>>,
}

/// Buffered records, in journal order.
#[derive(Default)]
struct Buffer {
    records: Vec<JournalRecord>,
    /// The approximate number of index entries that these records change.
    entry_count: usize,
    /// `true` if one of the records is evidence that affects whether a key's votes count.
    has_key_evidence: bool,
}

impl BufferedIndex {
    pub(crate) fn new(index: Index, journal: [u8; 16]) -> Self {
        Self { index, journal, buffer: Mutex::new(Some(Buffer::default())) }
    }

    /// Adds the records that come next in the journal. Applies all buffered records whenever the
    /// buffer is full.
    pub(crate) fn push(
        &self,
        records: impl IntoIterator<Item = JournalRecord>,
    ) -> Result<(), IndexError> {
        let mut buffer = self.lock();
        for record in records {
            let pending = buffer.as_mut().ok_or(IndexError::Closed)?;
            pending.entry_count += record.update.entry_count();
            pending.has_key_evidence |= record.update.is_key_evidence();
            pending.records.push(record);
            if pending.entry_count >= BUFFERED_ENTRIES_MAX {
                self.apply(&mut buffer)?;
            }
        }
        Ok(())
    }

    /// Applies all buffered records and returns the index.
    pub(crate) fn flush(&self) -> Result<&Index, IndexError> {
        self.apply(&mut self.lock())?;
        Ok(&self.index)
    }

    /// Returns the result of [`Index::key_evidence`], including buffered records. A node calls this
    /// function for every attester from which it receives statements, so the buffer is applied only
    /// if it can change the result.
    pub(crate) fn key_evidence(&self, attester: &AttesterKey) -> Result<Vec<Location>, IndexError> {
        let mut buffer = self.lock();
        if buffer.as_ref().is_none_or(|waiting| waiting.has_key_evidence) {
            self.apply(&mut buffer)?;
        }
        drop(buffer);
        self.index.key_evidence(attester)
    }

    /// Panics if a journal record is neither in the index nor in the buffer, or if
    /// [`Index::check`] panics. If a failure has closed the index, skips the checks and returns
    /// `false`.
    pub(crate) fn check(&self, records: &[JournalRecord]) -> bool {
        let buffer = self.lock();
        let Some(Buffer { records: buffered, entry_count, has_key_evidence }) = &*buffer else {
            return false;
        };
        assert_eq!(buffered, self.index.check(self.journal, records));
        let updates = || buffered.iter().map(|record| &record.update);
        assert_eq!(*entry_count, updates().map(IndexUpdate::entry_count).sum::<usize>());
        assert!(*entry_count < BUFFERED_ENTRIES_MAX, "a full buffer was not applied");
        assert_eq!(*has_key_evidence, updates().any(IndexUpdate::is_key_evidence));
        true
    }

    fn lock(&self) -> MutexGuard<'_, Option<Buffer>> {
        self.buffer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn apply(&self, buffer: &mut Option<Buffer>) -> Result<(), IndexError> {
        // If applying the records fails or panics, the buffer stays `None`.
        let pending = buffer.take().ok_or(IndexError::Closed)?;
        self.index.apply(self.journal, &pending.records)?;
        *buffer = Some(Buffer::default());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::{
        assert_matches,
        panic::{AssertUnwindSafe, catch_unwind},
        path::{Path, PathBuf},
    };

    use protocol::{
        evidence::{Evidence, Revocation},
        feed::Head,
        id::{ActionId, NarHash},
        key::SigningKey,
        name::Name,
        statement::{Body, Failure, FailureKind, Platform, Signed, Statement},
    };

    use super::*;
    use crate::{
        IngestError, Kept, LookupError, Notice, RebuildReason, RecordError, Store,
        backend::{Backend, LocalBackend},
        disk,
        index::{
            changes::{BATCH_ENTRIES_MAX, Changes},
            format::{Applied, CLAIM, DISPUTED},
        },
        index_update::Outcome,
    };

    fn index(dir: &Path) -> Index {
        Index::open(&dir.join("index"), dir.join("mark")).unwrap()
    }

    fn id(n: u32) -> [u8; 32] {
        *blake3::hash(&n.to_le_bytes()).as_bytes()
    }

    /// Returns record number `n`. Most records are claims, made by one of three attesters about one
    /// of many actions. The rest are records of other kinds.
    fn record(n: u32) -> JournalRecord {
        let attester = AttesterKey::from_bytes(id(n % 3));
        let update = match n % 50 {
            0 => IndexUpdate::Action(ActionId::from_bytes(id(n))),
            1 => IndexUpdate::Built {
                action: ActionId::from_bytes(id(n % 1000)),
                nars: (0..n % 100).map(|nar| NarHash::from_bytes(id(nar))).collect(),
            },
            2 => IndexUpdate::Pinned(format!("pin {}", n % 30)),
            3 => IndexUpdate::Unpinned(format!("pin {}", n % 40)),
            4 => IndexUpdate::KeyEvidence(attester),
            5 => IndexUpdate::Statement {
                attester,
                seq: u64::from(n / 3),
                claim: None,
                is_key_evidence: true,
            },
            _ => {
                let claim = Some((ActionId::from_bytes(id(n % 5000)), Outcome::from_number(n % 7)));
                IndexUpdate::Statement {
                    attester,
                    seq: u64::from(n / 3),
                    claim,
                    is_key_evidence: false,
                }
            }
        };
        JournalRecord { at: Location { segment: 1, offset: n * 100, len: 10 }, crc: n, update }
    }

    /// Checks that all records are indexed, with and without a buffer, for any order of writes and
    /// reads.
    #[test]
    fn buffered_and_direct_updates_are_complete() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let buffered = BufferedIndex::new(index(dirs[0].path()), [1; 16]);
        let direct = index(dirs[1].path());
        let mut records: Vec<JournalRecord> = Vec::new();
        for (step, asked) in
            [(1, false), (700, true), (63, false), (20_000, false), (5, true), (9000, false)]
        {
            let start = records.len() as u32;
            let new: Vec<_> = (start..start + step).map(record).collect();
            buffered.push(new.iter().cloned()).unwrap();
            new.chunks(100).for_each(|few| direct.apply([1; 16], few).unwrap());
            records.extend(new);
            let attester = AttesterKey::from_bytes(id(1));
            assert_eq!(
                buffered.key_evidence(&attester).unwrap(),
                direct.key_evidence(&attester).unwrap()
            );
            if asked {
                let flushed = buffered.flush().unwrap();
                assert_eq!(flushed.check([1; 16], &records), []);
            }
            assert!(buffered.check(&records));
            assert_eq!(direct.check([1; 16], &records), []);
        }
    }

    /// Simulates a process that is killed between two batches. All earlier claims are still found,
    /// and none is found twice. Replaying the journal adds the rest.
    #[test]
    fn partly_written_update_can_be_replayed() {
        let records: Vec<_> = (0..12_000).map(record).collect();
        let (before, rest) = records.split_at(9000);
        let actions = || (0..5000).map(|n| ActionId::from_bytes(id(n)));
        let begun = tempfile::tempdir().unwrap();
        let first = index(begun.path());
        first.apply([1; 16], before).unwrap();
        let known: Vec<_> = actions().map(|action| first.claims(&action).unwrap()).collect();
        let latest = first.latest_builds().unwrap().len();
        let applied = first.applied().unwrap();
        let count = parts(&first, rest).len();
        assert!(count > 9, "{count}");
        drop(first);
        for written in 0..count {
            let copy = copy_after_kill(begun.path());
            let index = index(copy.path());
            parts(&index, rest)
                .into_iter()
                .take(written)
                .for_each(|part| index.write(part).unwrap());
            assert_eq!(index.applied().unwrap(), applied);
            assert!(index.latest_builds().unwrap().len() >= latest);
            for (action, known) in actions().zip(&known) {
                let found = index.claims(&action).unwrap();
                assert!(
                    found.is_sorted_by(|a, b| a.at.offset < b.at.offset),
                    "{written}: {found:?}"
                );
                assert!(found.starts_with(known), "{written}: {found:?}, not {known:?}");
            }
            index.apply([1; 16], rest).unwrap();
            assert_eq!(index.check([1; 16], &records), [], "{written}");
        }
    }

    /// Returns the batches that result from the records.
    fn parts(index: &Index, records: &[JournalRecord]) -> Vec<sled::Batch> {
        let mut changes = Changes::new(&index.db);
        records.iter().for_each(|record| changes.add(record).unwrap());
        let last = records.last().unwrap();
        changes.finish(&Applied { journal: [1; 16], last: last.at, crc: last.crc, boot: [0; 16] })
    }

    /// Checks the batch size in the worst case, in which a single block splits many times.
    #[test]
    fn repeated_splits_fit_into_batches() {
        let [applied, counted] = [(); 2].map(|()| {
            let dir = tempfile::tempdir().unwrap();
            (index(dir.path()), dir)
        });
        // All claims are about one action, which makes one block split many times.
        let claim_record = |n: u32| {
            let claim = Some((ActionId::from_bytes(id(0)), Outcome::from_number(1)));
            let attester = AttesterKey::from_bytes(id(n % 3));
            let update = IndexUpdate::Statement {
                attester,
                seq: u64::from(n / 3),
                claim,
                is_key_evidence: false,
            };
            JournalRecord { at: Location { segment: 1, offset: n * 100, len: 10 }, crc: n, update }
        };
        let records: Vec<_> = (0..3000).map(claim_record).collect();
        let mut rest = records.iter();
        let mut most = 0;
        while let Some(parts) = applied.0.next_batches([1; 16], &mut rest).unwrap() {
            for part in parts {
                counted.0.db.with(|db| db.clear()).unwrap();
                counted.0.write(part.clone()).unwrap();
                most = most.max(counted.0.db.with(|db| Ok(db.len())).unwrap());
                applied.0.write(part).unwrap();
            }
        }
        // The entries are the original block, the blocks that were split off, and the progress
        // marker.
        assert!((BATCH_ENTRIES_MAX + 1..=2 * BATCH_ENTRIES_MAX + 1).contains(&most), "{most}");
        assert_eq!(applied.0.check([1; 16], &records), []);
    }

    /// Lists the latest builds while another thread records new builds.
    #[test]
    fn latest_builds_are_complete_during_updates() {
        const ACTIONS: u32 = 500;
        let dir = tempfile::tempdir().unwrap();
        let index = index(dir.path());
        let built = |n: u32| JournalRecord {
            at: Location { segment: 1, offset: n * 100, len: 10 },
            crc: n,
            update: IndexUpdate::Built {
                action: ActionId::from_bytes(id(n % ACTIONS)),
                nars: Vec::new(),
            },
        };
        let first: Vec<_> = (0..ACTIONS).map(built).collect();
        index.apply([1; 16], &first).unwrap();
        std::thread::scope(|scope| {
            let again = scope.spawn(|| {
                (ACTIONS..6 * ACTIONS).for_each(|n| {
                    index.apply([1; 16], &[built(n)]).unwrap();
                })
            });
            while !again.is_finished() {
                assert_eq!(index.latest_builds().unwrap().len(), ACTIONS as usize);
            }
        });
    }

    /// Checks that verification detects missing entries, and that a repair restores them.
    #[test]
    fn missing_index_entries_are_repaired() {
        let removals: [fn(&Store); 2] =
            [|store| remove(store, &[DISPUTED]), |store| remove(store, &[CLAIM])];
        for remove_entries in removals {
            let home = tempfile::tempdir().unwrap();
            let store = open(home.path());
            // Two contradictory claims about one action.
            let action = ActionId::from_bytes([9; 32]);
            let failures = [FailureKind::Trap, FailureKind::Exit(1)].map(|ending| {
                let platform = Platform::current(Name::new("none").unwrap());
                Body::Failed(Failure { action, step: 1, kind: ending, platform })
            });
            store.append_signed(&key(), 0, failures).unwrap();
            assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
            remove_entries(&store);
            assert!(!store.verify(false, |_, _| {}).unwrap().is_clean());
            assert!(catch_unwind(AssertUnwindSafe(|| store.check())).is_err());
            store.verify(true, |_, _| {}).unwrap();
            assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
        }
    }

    /// Removes all entries of one kind.
    fn remove(store: &Store, kind: &[u8]) {
        let keys = |db: &sled::Db| db.scan_prefix(kind).keys().collect::<Result<Vec<_>, _>>();
        let remove =
            |db: &sled::Db| keys(db)?.into_iter().try_for_each(|key| db.remove(key).map(drop));
        local(store).read_index(|index| index.db.with(remove)).unwrap();
    }

    fn key() -> SigningKey {
        SigningKey::from_bytes(&[1; 32])
    }

    fn attester() -> AttesterKey {
        AttesterKey::from_signing_key(&key())
    }

    /// Returns the first `count` statements of a feed.
    fn first_statements(count: u8) -> Vec<Signed> {
        let mut head = Head::empty(attester());
        let mut next = |n| {
            let platform = Platform::current(Name::new("none").unwrap());
            let action = ActionId::from_bytes([n; 32]);
            let body = Body::Failed(Failure { action, step: 1, kind: FailureKind::Trap, platform });
            let attester = head.attester();
            let seq = head.len();
            let prev = head.last();
            let signed = Statement { attester, seq, prev, time: 0, body }.sign(&key()).unwrap();
            head = head.follow(&signed).unwrap();
            signed
        };
        (0..count).map(&mut next).collect()
    }

    fn open(home: &Path) -> Store {
        Store::open(home, |_| false).unwrap()
    }

    fn local(store: &Store) -> &LocalBackend {
        match &store.backend {
            Backend::Local(local) => local,
            Backend::Remote(_) => panic!("a client"),
        }
    }

    fn buffered_records(store: &Store) -> usize {
        local(store).index.read().unwrap().as_ref().unwrap().lock().as_ref().unwrap().records.len()
    }

    fn ingest(store: &Store, statements: &[Signed]) -> Result<Vec<Kept>, IngestError> {
        store.ingest(statements.iter().cloned().map(Evidence::Statement))
    }

    fn feed(store: &Store) -> Vec<Signed> {
        store.statements(&attester(), 0).collect::<Result<_, _>>().unwrap()
    }

    /// Checks that the calls a node makes while following a feed do not flush the buffer.
    #[test]
    fn followed_feed_stays_buffered() {
        let home = tempfile::tempdir().unwrap();
        let store = open(home.path());
        let statements = first_statements(200);
        for (n, few) in statements.chunks(10).enumerate() {
            assert_eq!(ingest(&store, few).unwrap(), [const { Kept::New }; 10]);
            // Another peer sends the last statement again.
            assert_eq!(ingest(&store, &few[9..]).unwrap(), [Kept::Known]);
            assert_eq!(store.head(&attester()).unwrap().last(), few[9].id());
            assert_eq!(store.key_evidence(&attester()).unwrap(), []);
            store.check();
            assert_eq!(buffered_records(&store), (n + 1) * 10);
        }
        let revocation = Evidence::Revocation(Revocation::sign(&key(), 1));
        assert_eq!(store.ingest([revocation.clone()]).unwrap(), [Kept::New]);
        store.check();
        assert_eq!(buffered_records(&store), 201);
        assert_eq!(store.key_evidence(&attester()).unwrap(), [revocation]);
        assert_eq!(buffered_records(&store), 0);
        assert_eq!(feed(&store), statements);
    }

    /// Returns a copy of the store in the state that killing the process now would leave.
    fn copy_after_kill(home: &Path) -> tempfile::TempDir {
        let copy = tempfile::tempdir().unwrap();
        disk::walk(home, &mut |path, _| {
            let to = copy.path().join(path.strip_prefix(home).unwrap());
            std::fs::create_dir_all(to.parent().unwrap()).unwrap();
            std::fs::copy(path, to).unwrap();
        })
        .unwrap();
        copy
    }

    fn applied(home: &Path) -> Option<Location> {
        let index = Index::open(&home.join("index"), PathBuf::from("none")).unwrap();
        index.applied().unwrap().map(|applied| applied.last)
    }

    #[test]
    fn buffered_records_are_replayed() {
        let home = tempfile::tempdir().unwrap();
        let statements = first_statements(250);
        ingest(&open(home.path()), &statements[..100]).unwrap();
        let store = open(home.path());
        statements[100..].chunks(50).for_each(|few| drop(ingest(&store, few).unwrap()));
        let copy = copy_after_kill(home.path());
        let before = applied(copy.path());
        let opened = open(copy.path());
        assert_eq!(opened.notices(), []);
        opened.check();
        assert_eq!(opened.head(&attester()).unwrap().len(), 250);
        assert_eq!(feed(&opened), statements);
        assert!(opened.verify(false, |_, _| {}).unwrap().is_clean());
        drop(opened);
        // Closing a store applies all buffered records.
        assert_eq!(buffered_records(&store), 150);
        drop(store);
        let after = applied(home.path());
        assert!(before < after, "no records were buffered: {before:?}, {after:?}");
        assert_eq!(applied(copy.path()), after);
    }

    /// Corrupts the claims in the index, so that no statement can be applied.
    fn damage_claims(store: &Store) {
        local(store)
            .read_index(|index| index.db.with(|db| db.insert([CLAIM], &b"no claims"[..])))
            .unwrap();
    }

    /// If the buffered records cannot be applied, later records are not applied either, and reads
    /// fail. When the store is reopened, all records are found, including those for which an error
    /// was returned.
    #[test]
    fn failed_update_is_repaired_on_reopening() {
        for asked in [false, true] {
            let home = tempfile::tempdir().unwrap();
            let store = open(home.path());
            let statements = first_statements(30);
            ingest(&store, &statements[..5]).unwrap();
            damage_claims(&store);
            ingest(&store, &statements[5..10]).unwrap();
            let mut recorded = 10;
            if asked {
                let absent =
                    |error: &LookupError| matches!(error, LookupError::Index(IndexError::Closed));
                let first = store.attested_actions().unwrap_err();
                assert_matches!(first, LookupError::Index(IndexError::InvalidValue));
                assert!(absent(&store.attesters().unwrap_err()));
                assert!(absent(&store.key_evidence(&attester()).unwrap_err()));
                let error = ingest(&store, &statements[10..20]).unwrap_err();
                assert_matches!(
                    error,
                    IngestError::Record(RecordError::Unindexed(IndexError::Closed))
                );
                recorded = 20;
                // The head of the feed can no longer be read.
                let error = ingest(&store, &statements[20..]).unwrap_err();
                assert_matches!(&error, IngestError::Lookup(error) if absent(error));
                assert!(!store.verify(false, |_, _| {}).unwrap().is_clean());
                store.check();
            }
            drop(store);
            let store = open(home.path());
            store.check();
            let rebuilt =
                Notice::IndexRebuilt { reason: RebuildReason::Failed, facts: recorded as u64 };
            assert_eq!(store.notices(), [rebuilt], "asked: {asked}");
            assert_eq!(feed(&store), statements[..recorded]);
            assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
        }
    }

    /// Checks that a failed index can be repaired by rebuilding it, without reopening the store.
    #[test]
    fn failed_update_is_repaired_by_rebuilding() {
        let rebuilds: [fn(&Store); 2] = [
            |store| drop(store.reindex().unwrap()),
            |store| drop(store.verify(true, |_, _| {}).unwrap()),
        ];
        for rebuild in rebuilds {
            let home = tempfile::tempdir().unwrap();
            let store = open(home.path());
            let statements = first_statements(20);
            damage_claims(&store);
            ingest(&store, &statements[..10]).unwrap();
            rebuild(&store);
            store.check();
            assert_eq!(store.attested_actions().unwrap().len(), 10);
            ingest(&store, &statements[10..]).unwrap();
            assert_eq!(store.attested_actions().unwrap().len(), 20);
            drop(store);
            assert_eq!(open(home.path()).notices(), []);
        }
    }
}
