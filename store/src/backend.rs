//! Access to the journal and the index, either directly or through the process that has them open.
//!
//! Locks are acquired in this order: feed heads, journal tail, index, index buffer. A thread that
//! holds a later lock never waits for an earlier one.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, PoisonError, RwLock},
};

use protocol::{evidence::Evidence, feed::Head, id::ActionId, key::AttesterKey, statement::Signed};

use crate::{
    IndexError, LookupError, Realisation, RecordError, RecordReadError,
    client::Client,
    connections::{CLIENTS_MAX, Connections},
    entries::{in_chunks, new_entries},
    fact::Fact,
    home::Home,
    index::{Index, buffer::BufferedIndex},
    journal::{Entry, Journal, Location, SEGMENT_FULL_BYTES, newer},
    lock::FileLock,
};

/// Maximum total length of the facts that are appended to the journal in one call, in bytes.
const CHUNK_BYTES_MAX: usize = 16 << 20;

// Each client appends at most one chunk at a time. The factor leaves room for the headers of short
// facts, and for the owner's threads.
const _: () = assert!(
    SEGMENT_FULL_BYTES as usize + 2 * CLIENTS_MAX * CHUNK_BYTES_MAX <= u32::MAX as usize,
    "offsets fit into 32 bits, even if all clients append to a segment at once"
);

/// Access to the journal and the index.
pub(crate) enum Backend {
    /// This process has the journal and the index open.
    Local(Box<LocalBackend>),
    /// Requests go to the current owner, which may be this process.
    Remote(Box<Client>),
}

/// The open journal and index.
pub(crate) struct LocalBackend {
    pub(crate) home: Home,
    /// `None` only while the index is being replaced, or if the replacement failed.
    pub(crate) index: RwLock<Option<BufferedIndex>>,
    pub(crate) journal: Journal,
    /// A cache of feed heads. Locked while evidence is being added to any feed.
    pub(crate) heads: Mutex<BTreeMap<AttesterKey, Head>>,
    /// Attesters whose feeds or proofs have changed since the last call to
    /// [`crate::Store::take_changed_feeds`].
    pub(crate) changed_feeds: Mutex<BTreeSet<AttesterKey>>,
    pub(crate) listener: Mutex<Option<Box<dyn Fn() + Send>>>,
    pub(crate) connections: Connections,
    /// The lock file, which this process has locked. Declared last so that it is dropped last.
    _lock: FileLock,
}

impl LocalBackend {
    pub(crate) fn new(home: Home, index: BufferedIndex, journal: Journal, lock: FileLock) -> Self {
        Self {
            home,
            index: RwLock::new(Some(index)),
            journal,
            heads: Mutex::default(),
            changed_feeds: Mutex::default(),
            listener: Mutex::default(),
            connections: Connections::default(),
            _lock: lock,
        }
    }

    /// Calls the listener of [`crate::Store::on_change`].
    pub(crate) fn announce_change(&self) {
        if let Some(listener) = &*self.listener.lock().unwrap_or_else(PoisonError::into_inner) {
            listener();
        }
    }

    /// Reads from the index after applying all buffered records. If this fails, the index is
    /// rebuilt when the store is next opened.
    pub(crate) fn read_index<T>(
        &self,
        f: impl FnOnce(&Index) -> Result<T, IndexError>,
    ) -> Result<T, IndexError> {
        self.with_buffered_index(|index| f(index.flush()?))
    }

    /// Returns the locations of all evidence that affects whether a key's votes count.
    pub(crate) fn key_evidence_locations(
        &self,
        attester: &AttesterKey,
    ) -> Result<Vec<Location>, IndexError> {
        self.with_buffered_index(|index| index.key_evidence(attester))
    }

    pub(crate) fn with_buffered_index<T>(
        &self,
        f: impl FnOnce(&BufferedIndex) -> Result<T, IndexError>,
    ) -> Result<T, IndexError> {
        let index = self.index.read().unwrap_or_else(PoisonError::into_inner);
        let result = index.as_ref().ok_or(IndexError::Closed).and_then(f);
        if result.is_err() {
            // Discard the index while the lock is held, so that no new index can replace it in the
            // meantime.
            self.home.discard_failed_index();
        }
        result
    }

    /// Implements [`crate::Store::record_all`].
    pub(crate) fn record_all(&self, facts: &[Fact]) -> Result<(), RecordError> {
        let entries = new_entries(facts, |id| Ok(self.has_action(id)?))?;
        if facts.iter().any(newer::is_newer) {
            newer::guard(&self.home.journal, None)?;
        }
        in_chunks(entries, CHUNK_BYTES_MAX, usize::MAX, |chunk| self.append(chunk))
    }

    fn append(&self, entries: Vec<Entry>) -> Result<(), RecordError> {
        let mut indexed = Ok(());
        self.journal.append(entries, |records| {
            indexed = self.with_buffered_index(|index| index.push(records))
        })?;
        self.announce_change();
        indexed.map_err(RecordError::Unindexed)
    }

    /// Returns `true` if an action has been recorded.
    pub(crate) fn has_action(&self, id: &ActionId) -> Result<bool, IndexError> {
        self.read_index(|index| index.action(id)).map(|at| at.is_some())
    }

    /// Returns the location of each action's latest realisation, most recent first.
    pub(crate) fn latest_realisations(&self) -> Result<Vec<Location>, IndexError> {
        self.read_index(Index::latest_builds)
    }

    pub(crate) fn realisation_at(&self, at: Location) -> Result<Realisation, RecordReadError> {
        match self.journal.read(at)? {
            Fact::Built(built) => Ok(built),
            _ => Err(unexpected_fact(at)),
        }
    }

    pub(crate) fn evidence_at(&self, at: Location) -> Result<Evidence, LookupError> {
        match self.journal.read(at)? {
            Fact::Evidence(evidence) => Ok(evidence),
            _ => Err(unexpected_fact(at).into()),
        }
    }

    pub(crate) fn statement_at(&self, at: Location) -> Result<Signed, LookupError> {
        match self.evidence_at(at)? {
            Evidence::Statement(signed) => Ok(signed),
            _ => Err(unexpected_fact(at).into()),
        }
    }

    /// Returns the last statement of a feed.
    pub(crate) fn last_statement(
        &self,
        attester: &AttesterKey,
    ) -> Result<Option<Signed>, LookupError> {
        let at = self.read_index(|index| index.last_statement(attester))?;
        at.map(|at| self.statement_at(at)).transpose()
    }
}

impl Drop for LocalBackend {
    /// Applies the buffered records, so that they need not be replayed when the store is next
    /// opened.
    fn drop(&mut self) {
        let _ = self.read_index(|_| Ok(()));
    }
}

pub(crate) fn unexpected_fact(at: Location) -> RecordReadError {
    RecordReadError::UnexpectedFact { segment: at.segment, offset: at.offset }
}
