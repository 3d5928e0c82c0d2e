//! The feeds of unknown keys (docs/contributing/internals.md), which this node only relays. They
//! are stored outside the journal, so they never affect a verdict, and removing a feed frees its
//! disk space.
//!
//! Each key has its own evidence file (SPEC §12). The files need not be synced: peers resend any
//! lost statements. The replicator decides which keys to keep, and how many bytes they may take up.
//!
//! A *proof* is any evidence about a key other than a statement: an equivocation, a revocation or a
//! signed head. A key is *followed* if this node replicates its whole feed into the store, for
//! example because the key is in the roster.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use platform::{
    files::Positioned as _,
    locks::{self, Access},
};
use protocol::{
    evidence::{self, Equivocation, Evidence, EvidenceError, KeyProofs, UnverifiedEvidence},
    feed::{FeedError, Head},
    id::StatementId,
    key::AttesterKey,
    limits::RESPONSE_BYTES_MAX,
    message::{FeedHead, ProofsDigest},
    statement::Signed,
};
use replication::{IngestResult, limits::UNKNOWN_FEED_BYTES_MAX};
use store::Store;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Maximum length of a file. The margin above the per-key quota allows for a final response that
/// overshoots it, plus the header line and framing.
const FILE_BYTES_MAX: u64 = UNKNOWN_FEED_BYTES_MAX + 2 * RESPONSE_BYTES_MAX as u64;

/// The feeds of unknown keys in one store.
pub(super) struct UnknownFeeds {
    dir: PathBuf,
    /// The lock on the directory. This process stores feeds of unknown keys only if it holds the
    /// lock.
    lock: File,
    has_lock: AtomicBool,
    feeds: Mutex<BTreeMap<AttesterKey, Feed>>,
}

/// The state of a feed, as the replicator needs it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct FeedState {
    pub(super) head: FeedHead,
    pub(super) has_equivocated: bool,
}

/// The content of one file.
struct Feed {
    path: PathBuf,
    /// Length of the header line and of the items added or loaded so far, or 0 if there are none.
    len: u64,
    /// Length of the file. While the file is being loaded, this value exceeds `len`.
    stored: u64,
    head: Head,
    /// The latest entries of the feed. Earlier ones may be in the store.
    entries: Vec<(StatementId, Slot)>,
    /// The proofs that are still relevant. Later proofs can supersede earlier ones.
    proofs: Vec<Slot>,
    digest: ProofsDigest,
    has_equivocated: bool,
}

/// The position of an item in its file.
#[derive(Clone, Copy)]
struct Slot {
    offset: u64,
    len: usize,
}

impl UnknownFeeds {
    /// Opens the feeds of a store. Removes files that cannot be read.
    pub(super) fn open(store: &Store) -> io::Result<Self> {
        let dir = store.unknown_feeds_dir().to_owned();
        platform::files::private_directory().recursive(true).create(&dir)?;
        let lock = File::create(dir.join("lock"))?;
        let has_lock = locks::try_lock(&lock, Access::Exclusive).is_ok();
        let mut feeds = BTreeMap::new();
        if has_lock {
            for entry in fs::read_dir(&dir)? {
                let path = entry?.path();
                if path.extension().is_none_or(|extension| extension != "evidence") {
                    continue;
                }
                match load(store, &path) {
                    Ok(Some((attester, feed))) if path == file_path(&dir, &attester) => {
                        feeds.insert(attester, feed);
                    }
                    _ => fs::remove_file(&path)?,
                }
            }
        }
        Ok(Self { dir, lock, has_lock: has_lock.into(), feeds: Mutex::new(feeds) })
    }

    /// Returns `false` if another node for this store took the lock first.
    pub(super) fn has_lock(&self) -> bool {
        self.has_lock.load(Relaxed)
    }

    /// Takes the lock if the node that held it has exited. Removes that node's feeds, which peers
    /// will resend.
    pub(super) fn inherit_lock(&self) -> bool {
        if self.has_lock() || locks::try_lock(&self.lock, Access::Exclusive).is_err() {
            return false;
        }
        let files = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        for file in files.filter(|file| file.file_name() != "lock") {
            let _ = fs::remove_file(file.path());
        }
        self.has_lock.store(true, Relaxed);
        true
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<AttesterKey, Feed>> {
        self.feeds.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of bytes that each key takes up.
    pub(super) fn sizes(&self) -> BTreeMap<AttesterKey, u64> {
        self.lock().iter().map(|(attester, feed)| (*attester, feed.len)).collect()
    }

    /// Returns the keys in `attesters` that have a file here.
    pub(super) fn among(&self, attesters: &BTreeSet<AttesterKey>) -> Vec<AttesterKey> {
        self.lock().keys().filter(|attester| attesters.contains(attester)).copied().collect()
    }

    /// Returns `None` if the key has no file here.
    pub(super) fn feed_state(&self, attester: &AttesterKey) -> Option<FeedState> {
        let feeds = self.lock();
        let Feed { head, digest, has_equivocated, .. } = feeds.get(attester)?;
        let head =
            FeedHead { attester: *attester, len: head.len(), last: head.last(), proofs: *digest };
        Some(FeedState { head, has_equivocated: *has_equivocated })
    }

    /// Adds verified evidence.
    pub(super) fn ingest(&self, store: &Store, item: Evidence) -> Result<IngestResult, Error> {
        if !self.has_lock() {
            return Ok(IngestResult::Refused);
        }
        let attester = item.attester();
        let mut feeds = self.lock();
        let mut feed = match feeds.remove(&attester) {
            Some(feed) => feed,
            None => Feed::new(store, file_path(&self.dir, &attester), &attester)?,
        };
        let result = feed.add(store, item);
        if feed.len == 0 {
            return result;
        }
        if result.is_err() || feed.len > FILE_BYTES_MAX {
            // After an error, the file may end with a partially written item.
            fs::remove_file(&feed.path)?;
        } else {
            feeds.insert(attester, feed);
        }
        result
    }

    /// Returns as many of a feed's statements as fit in `bytes` bytes, starting at entry `from`.
    pub(super) fn statements(
        &self,
        attester: &AttesterKey,
        from: u64,
        bytes: usize,
    ) -> Result<Vec<UnverifiedEvidence>, Error> {
        let feeds = self.lock();
        let Some(feed) = feeds.get(attester) else { return Ok(Vec::new()) };
        let skipped = from.checked_sub(feed.first()).and_then(|n| usize::try_from(n).ok());
        let Some(skipped) = skipped else { return Ok(Vec::new()) };
        let mut left = bytes;
        let fits = |slot: &Slot| {
            let fits = slot.len <= left;
            left = left.saturating_sub(slot.len);
            fits
        };
        let slots = feed.entries.iter().skip(skipped).map(|(_, slot)| *slot).take_while(fits);
        feed.read(slots)
    }

    /// Returns the proofs against a key.
    pub(super) fn proofs(&self, attester: &AttesterKey) -> Result<Vec<UnverifiedEvidence>, Error> {
        let feeds = self.lock();
        let Some(feed) = feeds.get(attester) else { return Ok(Vec::new()) };
        feed.read(feed.proofs.iter().copied())
    }

    /// Removes all evidence about a key.
    pub(super) fn remove(&self, attester: &AttesterKey) -> io::Result<()> {
        match self.lock().remove(attester) {
            Some(_) => fs::remove_file(file_path(&self.dir, attester)),
            None => Ok(()),
        }
    }

    /// Moves all evidence about a newly followed key into the store. On failure, the evidence is
    /// discarded, and peers will resend it.
    pub(super) fn move_to_store(&self, store: &Store, attester: &AttesterKey) -> Result<(), Error> {
        let statements = self.statements(attester, self.first(attester), usize::MAX);
        let proofs = self.proofs(attester);
        // Also remove an unreadable file. Otherwise, the caller would try to move it forever.
        self.remove(attester)?;
        let items = statements?.into_iter().chain(proofs?).map(UnverifiedEvidence::verify);
        store.ingest(items.collect::<Result<Vec<_>, _>>()?)?;
        Ok(())
    }

    fn first(&self, attester: &AttesterKey) -> u64 {
        self.lock().get(attester).map_or(0, Feed::first)
    }
}

impl Feed {
    /// Creates an empty feed that continues from the key's last entry in the store, if any.
    fn new(store: &Store, path: PathBuf, attester: &AttesterKey) -> Result<Self, Error> {
        let known = store.key_evidence(attester)?;
        Ok(Self {
            path,
            len: 0,
            stored: 0,
            head: store.head(attester)?,
            entries: Vec::new(),
            proofs: Vec::new(),
            digest: ProofsDigest::from_proofs(&known),
            has_equivocated: known.iter().any(|item| matches!(item, Evidence::Equivocation(_))),
        })
    }

    /// Returns the sequence number of the first entry in the file.
    fn first(&self) -> u64 {
        self.head.len() - self.entries.len() as u64
    }

    fn add(&mut self, store: &Store, item: Evidence) -> Result<IngestResult, Error> {
        if self.has_equivocated {
            return Ok(IngestResult::Refused);
        }
        let signed = match item {
            Evidence::Statement(signed) => signed,
            proof => return self.add_proof(store, &proof),
        };
        let refused = match self.head.follow(&signed) {
            Ok(next) => {
                let id = signed.id();
                let slot = self.append(&Evidence::Statement(signed))?;
                self.entries.push((id, slot));
                self.head = next;
                return Ok(IngestResult::New);
            }
            Err(refused) => refused,
        };
        let rival = match refused {
            FeedError::Taken { seq, .. } => seq,
            FeedError::Fork { seq, .. } => seq - 1,
            FeedError::Gap { seq, .. } => {
                return Ok(IngestResult::Missing { attester: signed.statement().attester, seq });
            }
            FeedError::Attester { .. } | FeedError::Ended { .. } => {
                return Ok(IngestResult::Refused);
            }
        };
        if self.entry(rival).is_some_and(|(id, _)| *id == signed.id()) {
            return Ok(IngestResult::Known);
        }
        let Some(known) = self.statement(store, rival, &signed)? else {
            return Ok(IngestResult::Refused);
        };
        if known.id() == signed.id() {
            return Ok(IngestResult::Known);
        }
        let proof = Equivocation::new(known, signed)?;
        self.add_proof(store, &Evidence::Equivocation(proof.clone()))?;
        Ok(IngestResult::Equivocation(proof))
    }

    /// Adds a proof if it changes what is known about the key.
    fn add_proof(&mut self, store: &Store, proof: &Evidence) -> Result<IngestResult, Error> {
        let mut known = store.key_evidence(&proof.attester())?;
        let in_store = known.len();
        for item in self.read(self.proofs.iter().copied())? {
            known.push(item.assume_verified()?);
        }
        let digest = ProofsDigest::from_proofs(known.iter().chain([proof]));
        if digest == self.digest {
            return Ok(IngestResult::Known);
        }
        // Keep only the earlier proofs that the new one does not make redundant.
        let mut effect = KeyProofs::from_iter([proof]);
        let mut earlier = known[in_store..].iter();
        self.proofs.retain(|_| earlier.next().is_some_and(|item| effect.add(item)));
        let slot = self.append(proof)?;
        self.proofs.push(slot);
        self.digest = digest;
        self.has_equivocated |= matches!(proof, Evidence::Equivocation(_));
        Ok(IngestResult::New)
    }

    /// Appends an item to the file. During `load`, the file already has it, so only `len` grows.
    fn append(&mut self, item: &Evidence) -> io::Result<Slot> {
        let mut bytes = if self.len == 0 { evidence::MAGIC.to_vec() } else { Vec::new() };
        let offset = self.len + bytes.len() as u64;
        bytes.extend(item.to_bytes());
        let end = self.len + bytes.len() as u64;
        if end > self.stored {
            // After an earlier error, the file of an empty feed may contain a partially written
            // item.
            let is_empty = self.len == 0;
            let mut options = OpenOptions::new();
            options.create(true).write(true).truncate(is_empty).append(!is_empty);
            options.open(&self.path)?.write_all(&bytes)?;
            self.stored = end;
        }
        self.len = end;
        Ok(Slot { offset, len: usize::try_from(end - offset).map_err(io::Error::other)? })
    }

    fn read(&self, slots: impl Iterator<Item = Slot>) -> Result<Vec<UnverifiedEvidence>, Error> {
        let mut slots = slots.peekable();
        if slots.peek().is_none() {
            return Ok(Vec::new());
        }
        let file = File::open(&self.path)?;
        let read = |slot: Slot| {
            let mut bytes = vec![0; slot.len];
            file.read_exact_at(&mut bytes, slot.offset)?;
            Ok(UnverifiedEvidence::from_bytes(&bytes)?)
        };
        slots.map(read).collect()
    }

    fn entry(&self, seq: u64) -> Option<&(StatementId, Slot)> {
        self.entries.get(usize::try_from(seq.checked_sub(self.first())?).ok()?)
    }

    /// Returns an entry of the feed to which `signed` belongs, from the file or from the store.
    fn statement(&self, store: &Store, seq: u64, signed: &Signed) -> Result<Option<Signed>, Error> {
        let Some((_, slot)) = self.entry(seq) else {
            let attester = &signed.statement().attester;
            return Ok(store.statements(attester, seq).next().transpose()?);
        };
        match self.read([*slot].into_iter())?.pop() {
            Some(UnverifiedEvidence::Statement(known)) => Ok(Some(known.assume_verified())),
            _ => Ok(None),
        }
    }
}

fn file_path(dir: &Path, attester: &AttesterKey) -> PathBuf {
    let hex = attester.as_bytes().iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    dir.join(hex).with_extension("evidence")
}

/// Reads a file, discarding any partially written item at the end. Returns `None` if the file
/// has no items, or does not continue the feed in the store.
fn load(store: &Store, path: &Path) -> Result<Option<(AttesterKey, Feed)>, Error> {
    if fs::metadata(path)?.len() > FILE_BYTES_MAX {
        return Ok(None);
    }
    let bytes = fs::read(path)?;
    let mut found: Option<(AttesterKey, Feed)> = None;
    for item in evidence::read_all(&bytes)? {
        let item = match item {
            Ok(Some(item)) => item.assume_verified()?,
            // The offsets of later entries would be wrong. Peers can send the feed again.
            Ok(None) => return Ok(None),
            Err(EvidenceError::Item { at, .. }) => {
                OpenOptions::new().write(true).open(path)?.set_len(at as u64)?;
                break;
            }
            Err(error) => return Err(error.into()),
        };
        if found.is_none() {
            let attester = item.attester();
            let mut feed = Feed::new(store, path.to_owned(), &attester)?;
            feed.stored = bytes.len() as u64;
            found = Some((attester, feed));
        }
        let (attester, feed) = found.as_mut().expect("it has just been set");
        if item.attester() != *attester || feed.add(store, item)? != IngestResult::New {
            return Ok(None);
        }
    }
    if let Some((_, feed)) = &mut found {
        feed.stored = feed.len;
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use protocol::{
        evidence::Revocation,
        id::ActionId,
        key::SigningKey,
        statement::{Body, Failure, FailureKind, Platform, Statement},
    };

    use super::*;

    fn key(n: u8) -> SigningKey {
        SigningKey::from_bytes(&[n; 32])
    }

    /// Returns the next statement after `head`. Statements with different `step`s contradict each
    /// other.
    fn next(n: u8, head: &Head, step: u32) -> Signed {
        let name = |text| protocol::name::Name::new(text).unwrap();
        let body = Body::Failed(Failure {
            action: ActionId::from_bytes([1; 32]),
            step,
            kind: FailureKind::Exit(1),
            platform: Platform { engine: name("e"), arch: name("a"), os: name("o") },
        });
        let attester = AttesterKey::from_signing_key(&key(n));
        let statement = Statement { attester, seq: head.len(), prev: head.last(), time: 0, body };
        statement.sign(&key(n)).unwrap()
    }

    fn feed(n: u8, len: u64) -> Vec<Signed> {
        let mut head = Head::empty(AttesterKey::from_signing_key(&key(n)));
        let statement = |_| {
            let signed = next(n, &head, 1);
            head = Head::after(&signed);
            signed
        };
        (0..len).map(statement).collect()
    }

    fn add(feeds: &UnknownFeeds, store: &Store, signed: &Signed) -> IngestResult {
        feeds.ingest(store, Evidence::Statement(signed.clone())).unwrap()
    }

    /// Checks that feeds survive a restart, even after an interrupted write, and are moved to the
    /// store once their key is followed.
    #[test]
    fn feeds_survive_restart_and_move_to_store() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let attester = AttesterKey::from_signing_key(&key(1));
        let statements = feed(1, 5);
        // The store has the first entry.
        store.ingest([Evidence::Statement(statements[0].clone())]).unwrap();
        let feeds = UnknownFeeds::open(&store).unwrap();
        assert_eq!(add(&feeds, &store, &statements[2]), IngestResult::Missing { attester, seq: 2 });
        assert_eq!(feeds.sizes(), BTreeMap::new());
        for signed in &statements[1..] {
            assert_eq!(add(&feeds, &store, signed), IngestResult::New);
            assert_eq!(add(&feeds, &store, signed), IngestResult::Known);
        }
        assert_eq!(add(&feeds, &store, &statements[0]), IngestResult::Known);
        let before = (feeds.feed_state(&attester), feeds.sizes());
        let path = file_path(&feeds.dir, &attester);
        drop(feeds);
        let mut file = OpenOptions::new().append(true).open(&path).unwrap();
        file.write_all(&Evidence::Statement(statements[1].clone()).to_bytes()[..50]).unwrap();
        let feeds = UnknownFeeds::open(&store).unwrap();
        assert_eq!((feeds.feed_state(&attester), feeds.sizes()), before);
        let second = UnverifiedEvidence::from(Evidence::Statement(statements[2].clone()));
        let two = 2 * second.encoded_len();
        assert_eq!(feeds.statements(&attester, 2, two).unwrap().len(), 2);
        assert_eq!(feeds.statements(&attester, 2, two).unwrap()[0], second);
        assert_eq!(feeds.statements(&attester, 9, two).unwrap(), []);
        feeds.move_to_store(&store, &attester).unwrap();
        assert_eq!(store.head(&attester).unwrap().len(), 5);
        assert!(!path.exists() && feeds.feed_state(&attester).is_none());
    }

    /// Checks that a proof is kept only if it adds information about the key, and that an
    /// equivocation ends the key's feed.
    #[test]
    fn redundant_proofs_are_not_kept() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let feeds = UnknownFeeds::open(&store).unwrap();
        let attester = AttesterKey::from_signing_key(&key(1));
        let statements = feed(1, 2);
        statements.iter().for_each(|signed| _ = add(&feeds, &store, signed));
        let proof = |since| Evidence::Revocation(Revocation::sign(&key(1), since));
        let results = [7, 9, 7, 3].map(|since| feeds.ingest(&store, proof(since)).unwrap());
        let new = IngestResult::New;
        let known = IngestResult::Known;
        assert_eq!(results, [new.clone(), known.clone(), known, new]);
        assert_eq!(feeds.proofs(&attester).unwrap(), [proof(3).into()]);
        let rival = next(1, &Head::after(&statements[0]), 2);
        assert_matches!(add(&feeds, &store, &rival), IngestResult::Equivocation(_));
        assert!(feeds.feed_state(&attester).is_some_and(|feed| feed.has_equivocated));
        assert_eq!(
            add(&feeds, &store, &next(1, &Head::after(&statements[1]), 1)),
            IngestResult::Refused
        );
        assert_eq!(feeds.proofs(&attester).unwrap().len(), 2);
    }

    /// Checks that only one process per store keeps the feeds of unknown keys.
    #[test]
    fn second_process_keeps_no_feeds() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let first = UnknownFeeds::open(&store).unwrap();
        let second = UnknownFeeds::open(&store).unwrap();
        let signed = &feed(1, 1)[0];
        assert_eq!(add(&second, &store, signed), IngestResult::Refused);
        assert_eq!(add(&first, &store, signed), IngestResult::New);
    }
}
