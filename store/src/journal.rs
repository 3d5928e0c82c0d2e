//! The journal, which stores facts in append-only segments. All other data about facts can be
//! rebuilt from it (docs/contributing/internals.md).
//!
//! ```text
//! frame.rs     [len][crc][payload]: finds intact records, even after corrupted data
//! location.rs  segment, offset and length of a record
//! newer.rs     protects the records of newer versions
//! recover.rs   opening: cuts off an incomplete last record, and rewrites corrupted segments
//! journal.rs   appending with shared syncs, and reading single records
//! ```
//!
//! A record is acknowledged only after `fdatasync`. Appends that arrive during a sync are batched
//! into the next sync. If a write fails, the journal is truncated after its last good record, so it
//! stays valid.
//!
//! After a failed `fdatasync`, the on-disk state is unknown, and the kernel reports such a
//! failure only once. For this reason, nothing more is written until the store is reopened.

pub(crate) mod frame;
mod location;
pub(crate) mod newer;
pub(crate) mod recover;

use std::{
    collections::HashMap,
    fs::{File, OpenOptions},
    io,
    path::{Path, PathBuf},
    sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError},
};

use self::frame::FRAME_HEADER_BYTES;
use crate::{
    disk::{DiskError, IoContext as _, sync_content, sync_dir},
    fact::Fact,
    index_update::IndexUpdate,
};
use platform::files::Positioned as _;

pub(crate) use self::location::Location;

/// Size at which a segment is full, in bytes. A whole segment is read into memory at once, so it
/// must not be too large.
pub(crate) const SEGMENT_FULL_BYTES: u32 = 64 << 20;

/// A record that is in the journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct JournalRecord {
    pub(crate) at: Location,
    pub(crate) crc: u32,
    pub(crate) update: IndexUpdate,
}

/// An error that can occur while appending to the journal.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AppendError {
    /// The write failed. Any partially written record has been removed.
    #[error("cannot write to the journal")]
    Disk(#[source] DiskError),
    /// The on-disk state is unknown after a failed write or sync. The store must be reopened.
    #[error("the journal is closed after a failed write; reopen the store")]
    Closed(#[source] DiskError),
}

/// An error that can occur while reading from the journal.
#[derive(Debug, thiserror::Error)]
pub enum RecordReadError {
    #[error("cannot read the journal")]
    Disk(#[source] DiskError),
    /// The location does not contain an intact record.
    #[error("segment {segment} of the journal is corrupted at byte {offset}")]
    Frame {
        segment: u32,
        /// The offset of the record's frame.
        offset: u32,
    },
    /// The record is intact, but this version does not recognise the fact.
    #[error("segment {segment} of the journal has an unknown record at byte {offset}")]
    Fact {
        segment: u32,
        /// The offset of the record's frame.
        offset: u32,
        #[source]
        source: protocol::encode::DecodeError,
    },
    /// The record contains a different fact from the one that the index expects.
    #[error("segment {segment} of the journal has an unexpected fact at byte {offset}")]
    UnexpectedFact {
        segment: u32,
        /// The offset of the record's frame.
        offset: u32,
    },
}

/// A record that is about to be appended.
pub(crate) struct Entry {
    pub(crate) payload: Vec<u8>,
    pub(crate) update: IndexUpdate,
}

pub(crate) struct Journal {
    dir: PathBuf,
    /// The id of the journal. The first record of every segment contains it.
    id: Mutex<[u8; 16]>,
    state: Mutex<State>,
    tail_returned: Condvar,
    /// Segments that are open for reading, with one file per segment.
    readers: Mutex<HashMap<u32, Arc<File>>>,
}

struct State {
    queue: Vec<Entry>,
    /// The shared result for all entries in `queue`.
    batch: Arc<Batch>,
    /// `None` while a caller is writing to the journal or has exclusive access to it.
    tail: Option<Tail>,
}

#[derive(Default)]
struct Batch {
    outcome: OnceLock<Result<(), AppendError>>,
}

/// The end of the last segment.
pub(crate) struct Tail {
    pub(crate) file: File,
    pub(crate) segment: u32,
    /// The number of durable bytes. Between appends, this is the length of the segment.
    pub(crate) len: u32,
    /// Set after a failure that leaves the on-disk state unknown.
    failure: Option<DiskError>,
}

/// Exclusive access to the end of the journal, which prevents other callers from appending.
pub(crate) struct Exclusive<'j> {
    journal: &'j Journal,
    tail: Option<Tail>,
}

pub(crate) fn segment_path(dir: &Path, segment: u32) -> PathBuf {
    dir.join(format!("{segment:08}.log"))
}

impl Journal {
    pub(crate) fn new(dir: PathBuf, id: [u8; 16], tail: Tail) -> Self {
        let state = State { queue: Vec::new(), batch: Arc::default(), tail: Some(tail) };
        Self {
            dir,
            id: Mutex::new(id),
            state: Mutex::new(state),
            tail_returned: Condvar::new(),
            readers: Mutex::default(),
        }
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn id(&self) -> [u8; 16] {
        *lock(&self.id)
    }

    /// Appends `entries` in the given order. Returns after they have become durable and
    /// `on_appended` has run.
    ///
    /// While the disk is busy, entries from all callers are queued. One caller then writes them
    /// all, and passes them all to its `on_appended`. Each record is therefore handled once, in
    /// journal order.
    pub(crate) fn append(
        &self,
        entries: Vec<Entry>,
        on_appended: impl FnOnce(Vec<JournalRecord>),
    ) -> Result<(), AppendError> {
        let mut state = lock(&self.state);
        state.queue.extend(entries);
        let batch = state.batch.clone();
        loop {
            if let Some(outcome) = batch.outcome.get() {
                return outcome.clone();
            }
            let Some(tail) = state.tail.take() else {
                state = self.tail_returned.wait(state).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            // The queue still contains this call's entries. If another caller had taken them,
            // the outcome would already be set.
            let queue = std::mem::take(&mut state.queue);
            state.batch = Arc::default();
            drop(state);
            // The tail is handed back to the journal when this value is dropped, even after a
            // panic.
            let mut exclusive = Exclusive { journal: self, tail: Some(tail) };
            let outcome = exclusive.write(queue).map(on_appended);
            let _ = batch.outcome.set(outcome.clone());
            drop(exclusive);
            return outcome;
        }
    }

    /// Waits until no caller is appending, and then prevents further appends.
    pub(crate) fn exclusive(&self) -> Exclusive<'_> {
        let mut state = lock(&self.state);
        loop {
            match state.tail.take() {
                Some(tail) => return Exclusive { journal: self, tail: Some(tail) },
                None => {
                    state = self.tail_returned.wait(state).unwrap_or_else(PoisonError::into_inner)
                }
            }
        }
    }

    /// Reads the fact at a location.
    pub(crate) fn read(&self, at: Location) -> Result<Fact, RecordReadError> {
        let Location { segment, offset, len } = at;
        let path = segment_path(&self.dir, segment);
        let damaged = RecordReadError::Frame { segment, offset };
        if len as usize > crate::fact::FACT_BYTES_MAX {
            return Err(damaged);
        }
        let file = self.reader(segment, &path).map_err(RecordReadError::Disk)?;
        let mut bytes = vec![0; (FRAME_HEADER_BYTES + len) as usize];
        match file.read_exact_at(&mut bytes, u64::from(offset)) {
            Ok(()) => {}
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Err(damaged),
            Err(e) => return Err(RecordReadError::Disk(DiskError::new("read", &path, e))),
        }
        match frame::read_record(&bytes) {
            Some(frame) if frame.payload.len() == len as usize => Fact::from_bytes(frame.payload)
                .map_err(|source| RecordReadError::Fact { segment, offset, source }),
            _ => Err(damaged),
        }
    }

    fn reader(&self, segment: u32, path: &Path) -> Result<Arc<File>, DiskError> {
        let mut readers = lock(&self.readers);
        if let Some(file) = readers.get(&segment) {
            return Ok(file.clone());
        }
        let file = Arc::new(File::open(path).context("open", path)?);
        readers.insert(segment, file.clone());
        Ok(file)
    }
}

impl Exclusive<'_> {
    /// Returns the number and the length of the last segment.
    pub(crate) fn end(&self) -> (u32, u32) {
        self.tail.as_ref().map_or((0, 0), |tail| (tail.segment, tail.len))
    }

    /// Replaces the journal with one that was recovered from the same directory.
    pub(crate) fn replace(&mut self, by: Journal) {
        *lock(&self.journal.id) = by.id();
        lock(&self.journal.readers).clear();
        self.tail = by.state.into_inner().unwrap_or_else(PoisonError::into_inner).tail;
    }

    /// Makes the journal refuse all writes until the store is reopened.
    pub(crate) fn refuse_writes(&mut self, cause: io::Error) {
        if let Some(tail) = &mut self.tail {
            tail.failure = Some(DiskError::new("write", &self.journal.dir, cause));
        }
    }

    fn write(&mut self, queue: Vec<Entry>) -> Result<Vec<JournalRecord>, AppendError> {
        match &mut self.tail {
            None => Ok(Vec::new()),
            Some(tail) => tail.append(&self.journal.dir, self.journal.id(), queue),
        }
    }
}

impl Drop for Exclusive<'_> {
    fn drop(&mut self) {
        lock(&self.journal.state).tail = self.tail.take();
        self.journal.tail_returned.notify_all();
    }
}

impl Tail {
    pub(crate) fn new(file: File, segment: u32, len: u32) -> Self {
        Self { file, segment, len, failure: None }
    }

    /// Creates segment number `segment` with its header, and makes both durable.
    pub(crate) fn create(dir: &Path, id: [u8; 16], segment: u32) -> Result<Self, DiskError> {
        let path = segment_path(dir, segment);
        let mut options = OpenOptions::new();
        // An earlier attempt may have failed and left the file without an intact record.
        let file = options.read(true).write(true).create(true).truncate(true).open(&path);
        let file = file.context("create", &path)?;
        let head = frame::header(id, segment);
        file.write_all_at(&head, 0).and_then(|()| sync_content(&file)).context("write", &path)?;
        sync_dir(dir)?;
        Ok(Self::new(file, segment, head.len() as u32))
    }

    fn append(
        &mut self,
        dir: &Path,
        id: [u8; 16],
        queue: Vec<Entry>,
    ) -> Result<Vec<JournalRecord>, AppendError> {
        if let Some(cause) = &self.failure {
            return Err(AppendError::Closed(cause.clone()));
        }
        if self.len >= SEGMENT_FULL_BYTES {
            *self = Self::create(dir, id, self.segment + 1).map_err(AppendError::Disk)?;
        }
        let size = |entry: &Entry| FRAME_HEADER_BYTES as usize + entry.payload.len();
        let mut bytes = Vec::with_capacity(queue.iter().map(size).sum());
        let mut records = Vec::with_capacity(queue.len());
        for entry in queue {
            let offset = self.len + bytes.len() as u32;
            let crc = frame::put(&mut bytes, &entry.payload);
            let at = Location { segment: self.segment, offset, len: entry.payload.len() as u32 };
            records.push(JournalRecord { at, crc, update: entry.update });
        }
        let path = segment_path(dir, self.segment);
        if let Err(cause) =
            self.file.write_all_at(&bytes, u64::from(self.len)).context("write", &path)
        {
            return Err(self.roll_back(cause));
        }
        if let Err(cause) = sync_content(&self.file).context("sync", &path) {
            // If possible, remove the records that were not acknowledged. No more records can be
            // appended after this failure.
            let _ = self.file.set_len(u64::from(self.len));
            self.failure = Some(cause.clone());
            return Err(AppendError::Closed(cause));
        }
        self.len += bytes.len() as u32;
        Ok(records)
    }

    /// Removes the incomplete records left by a failed write.
    fn roll_back(&mut self, cause: DiskError) -> AppendError {
        match self.file.set_len(u64::from(self.len)) {
            Ok(()) => AppendError::Disk(cause),
            Err(_) => {
                self.failure = Some(cause.clone());
                AppendError::Closed(cause)
            }
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn entry(name: &str) -> Entry {
        let fact = Fact::Unpinned { name: name.into() };
        Entry { payload: fact.to_bytes(), update: IndexUpdate::from_fact(&fact) }
    }

    fn journal(dir: &Path) -> Journal {
        Journal::new(dir.to_owned(), [1; 16], Tail::create(dir, [1; 16], 1).unwrap())
    }

    #[test]
    fn appended_facts_can_be_read() {
        let dir = tempfile::tempdir().unwrap();
        let journal = journal(dir.path());
        let mut records = Vec::new();
        journal.append(vec![entry("a"), entry("b")], |p| records = p).unwrap();
        assert_eq!(journal.read(records[1].at).unwrap(), Fact::Unpinned { name: "b".into() });
        for wrong in [
            Location { offset: records[1].at.offset + 1, ..records[1].at },
            Location { len: records[1].at.len - 1, ..records[1].at },
            Location { len: u32::MAX - 200, ..records[1].at },
            Location { offset: u32::MAX - 200, ..records[1].at },
        ] {
            assert_matches!(journal.read(wrong), Err(RecordReadError::Frame { .. }), "{wrong:?}");
        }
    }

    /// Checks that every write is refused after a failure that leaves the on-disk state unknown.
    #[test]
    fn writes_are_refused_after_unrecoverable_failure() {
        let dir = tempfile::tempdir().unwrap();
        let journal = journal(dir.path());
        journal.append(vec![entry("a")], |_| {}).unwrap();
        // A file that is open only for reading can be neither written nor truncated.
        let path = segment_path(dir.path(), 1);
        let before = std::fs::read(&path).unwrap();
        let mut exclusive = journal.exclusive();
        let (segment, len) = exclusive.end();
        exclusive.tail = Some(Tail::new(File::open(&path).unwrap(), segment, len));
        drop(exclusive);
        for _ in 0..2 {
            let refused = journal.append(vec![entry("b")], |_| panic!("nothing was appended"));
            assert_matches!(refused, Err(AppendError::Closed(cause)) if cause.path == path);
        }
        assert_eq!(std::fs::read(&path).unwrap(), before);
    }
}
