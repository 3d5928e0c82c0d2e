//! The changes that records make to the index, collected until they are written.

use std::collections::{BTreeMap, btree_map};

use protocol::key::AttesterKey;

use super::{
    claims::{Blocks, Claim},
    db::{Db, IndexError},
    format::{
        ACTION, APPLIED, Applied, DISPUTED, ORDER, PIN, REALISATION, REVOCATION, VALUE_BYTES_MAX,
        block_key, key, key_evidence_key, producer_key, slot,
    },
};
use crate::{
    index_update::IndexUpdate,
    journal::{JournalRecord, Location},
};

/// Maximum number of entries in a batch, or twice that if a block splits. Each batch is flushed
/// before the next one is written, because sled 0.34.7 deadlocks when seven segment writes are
/// pending.
///
/// sled uses seven threads to write full segments of its log (512 KiB), together with other pending
/// data. After a write, the thread waits for the lock on the segment accounting. The caller that
/// needs the next segment may hold this lock while it waits for one of the seven threads to
/// truncate the file. If all seven threads are waiting for the lock at that moment, sled deadlocks.
///
/// In a test, a batch of 4,096 entries caused fourteen segment writes. Writing the same number of
/// entries one by one, without a flush in between, caused a thousand segment writes. An entry takes
/// up 1 to 2 KiB of the log, or 10 KiB if other entries have to be moved.
pub(super) const BATCH_ENTRIES_MAX: usize = 64;

/// Approximate number of changed entries that triggers a write. This many entries take up 4 MiB of
/// memory, or 8 MiB during the write.
const PENDING_ENTRIES_MAX: usize = 4096;

pub(super) struct Changes<'d> {
    db: &'d Db,
    batches: Batches,
    /// Names of removed pins.
    unpinned: Vec<String>,
    /// Changed blocks of statements, indexed by feed and sequence number.
    feeds: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Changed blocks of claims, indexed by action.
    claims: Blocks<'d>,
}

/// Batches that are written to sled one after the other.
#[derive(Default)]
struct Batches {
    full: Vec<sled::Batch>,
    last: sled::Batch,
    last_len: usize,
}

impl<'d> Changes<'d> {
    pub(super) fn new(db: &'d Db) -> Self {
        Self {
            db,
            batches: Batches::default(),
            unpinned: Vec::new(),
            feeds: BTreeMap::new(),
            claims: Blocks::new(db),
        }
    }

    /// Returns `true` if the changes should be written before more are added. Otherwise, they could
    /// take up too much memory, or a block could split so often that the resulting blocks no longer
    /// fit into one batch.
    pub(super) fn is_full(&self) -> bool {
        self.batches.entries() + self.unpinned.len() + self.feeds.len() + self.claims.changed()
            >= PENDING_ENTRIES_MAX
            || self.claims.split_count_max() >= BATCH_ENTRIES_MAX
    }

    pub(super) fn add(
        &mut self,
        JournalRecord { at, update, .. }: &JournalRecord,
    ) -> Result<(), IndexError> {
        let location = at.to_bytes();
        match update {
            IndexUpdate::Action(id) => self.batches.put(key(ACTION, id.as_bytes()), &location),
            IndexUpdate::Built { action, nars } => {
                self.batches.put(key(REALISATION, action.as_bytes()), &location);
                self.batches.put(key(ORDER, &location), action.as_bytes());
                for nar in nars {
                    self.batches.put(producer_key(nar, action), &location);
                }
            }
            IndexUpdate::Pinned(name) => {
                self.unpinned.retain(|n| n != name);
                self.batches.put(key(PIN, name.as_bytes()), &location);
            }
            IndexUpdate::Unpinned(name) => self.unpinned.push(name.clone()),
            IndexUpdate::Statement { attester, seq, claim, is_key_evidence } => {
                self.set_statement(attester, *seq, &location)?;
                if let Some((action, outcome)) = *claim {
                    self.claims.add(&Claim { action, at: *at, outcome })?;
                }
                if *is_key_evidence {
                    self.batches.put(key_evidence_key(attester, *at), &[]);
                }
            }
            IndexUpdate::KeyEvidence(attester) => {
                self.batches.put(key_evidence_key(attester, *at), &[])
            }
            IndexUpdate::Revocation(attester) => {
                self.batches.put(key(REVOCATION, attester.as_bytes()), &location)
            }
        }
        Ok(())
    }

    /// Sets the location of a statement. Reads the statement's block from the index, unless that
    /// block is already among the changed blocks.
    fn set_statement(
        &mut self,
        attester: &AttesterKey,
        seq: u64,
        at: &[u8; Location::BYTES],
    ) -> Result<(), IndexError> {
        let locations = match self.feeds.entry(block_key(attester, seq)) {
            btree_map::Entry::Occupied(known) => known.into_mut(),
            btree_map::Entry::Vacant(unread) => {
                let stored = self.db.get(unread.key())?;
                unread.insert(stored.map(|locations| locations.to_vec()).unwrap_or_default())
            }
        };
        let slot = slot(seq);
        locations.resize(locations.len().max(slot.end), 0);
        locations[slot].copy_from_slice(at);
        Ok(())
    }

    /// Returns all changes as batches, with the progress marker at the end. If only some of the
    /// batches are written, no existing entry is lost. Writing all of them again later gives the
    /// same result.
    pub(super) fn finish(self, applied: &Applied) -> Vec<sled::Batch> {
        let Self { mut batches, unpinned, feeds, claims, .. } = self;
        // Pin removals come last, because they override earlier changes to the same keys.
        unpinned.iter().for_each(|name| batches.remove(key(PIN, name.as_bytes())));
        feeds.into_iter().for_each(|(block, locations)| batches.put(block, &locations));
        let (blocks, disputed) = claims.finish();
        // Write disputes before claims. After a crash, claims that are already in the index are not
        // compared again, so a missing dispute would not be noticed.
        disputed.iter().for_each(|action| batches.put(key(DISPUTED, action.as_bytes()), &[]));
        for (block, claims, is_half) in blocks {
            // If claims move from one block to the next, both blocks must be written in the same
            // batch.
            if is_half {
                batches.put_in_same_batch(block, &claims)
            } else {
                batches.put(block, &claims)
            }
        }
        batches.put_in_same_batch(APPLIED.to_vec(), &applied.to_bytes());
        let Batches { mut full, last, .. } = batches;
        full.push(last);
        full
    }
}

impl Batches {
    /// Returns the approximate number of entries in all batches.
    fn entries(&self) -> usize {
        self.full.len() * BATCH_ENTRIES_MAX + self.last_len
    }

    fn put(&mut self, key: Vec<u8>, value: &[u8]) {
        self.start_batch_if_full();
        self.put_in_same_batch(key, value);
    }

    /// Adds an entry to the same batch as the entry before it.
    fn put_in_same_batch(&mut self, key: Vec<u8>, value: &[u8]) {
        assert!(value.len() <= VALUE_BYTES_MAX, "values in the index must be short");
        self.last_len += 1;
        self.last.insert(key, value);
    }

    fn remove(&mut self, key: Vec<u8>) {
        self.start_batch_if_full();
        self.last_len += 1;
        self.last.remove(key);
    }

    fn start_batch_if_full(&mut self) {
        if self.last_len >= BATCH_ENTRIES_MAX {
            self.full.push(std::mem::take(&mut self.last));
            self.last_len = 0;
        }
    }
}
