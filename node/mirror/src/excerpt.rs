//! The part of a long feed that a light client keeps: its index, and the entries from the checkpoint
//! on. It is not in the journal, so no node relays it.

use std::{fs, io, path::PathBuf};

use attest::skipped_feed::SkippedFeed;
use protocol::{
    evidence::{self, Evidence, KeyProofs, MAGIC, UnverifiedEvidence},
    feed::Head,
    id::NarHash,
    key::AttesterKey,
    statement::{Signed, Unverified},
};

use store::{LookupError, Store};

use crate::{
    bare,
    index::{self, Index},
};

/// Maximum number of entries from the checkpoint on. With fewer missing entries, no excerpt is made.
pub(crate) const TAIL_ENTRIES_MAX: u64 = 8192;

/// Maximum number of statements in an excerpt that are no claims. Every command verifies them.
const OTHERS_MAX: usize = 1024;

pub(crate) struct Excerpt {
    pub(crate) index_file: Vec<u8>,
    pub(crate) index: Index,
    /// The checkpoint and all later entries.
    pub(crate) tail: Vec<Signed>,
    /// All statements that are no claims.
    pub(crate) others: Vec<Signed>,
}

/// Returns the statements of `key` at the start of a range of its file. They may be forged.
pub(crate) fn statements(key: &AttesterKey, range: &[u8]) -> Vec<Signed> {
    let file = [MAGIC, range].concat();
    let statement = |item| match item {
        Ok(UnverifiedEvidence::Statement(entry)) if entry.statement().attester == *key => {
            Some(entry.assume_verified())
        }
        _ => None,
    };
    evidence::read(&file).into_iter().flatten().map_while(statement).collect()
}

/// Returns the key to which a feed leads, in the store or in an excerpt.
pub(crate) fn successor(
    store: &Store,
    key: &AttesterKey,
    excerpt: Option<&Excerpt>,
) -> Result<Option<AttesterKey>, LookupError> {
    let mut feed = SkippedFeed::load(store, key)?;
    for signed in excerpt.iter().flat_map(|excerpt| &excerpt.others) {
        feed.known.add(signed);
    }
    feed.successor(store)
}

/// Returns `false` if a thief may have signed the index, which could then invent early entries.
pub(crate) fn is_sound(proofs: &KeyProofs) -> bool {
    proofs.revoked_since.is_none() && !proofs.has_equivocated
}

/// Returns the file of an excerpt. It is not in the cache, because an excerpt keeps mirrors from
/// going back to an older one.
fn path(store: &Store, key: &AttesterKey) -> PathBuf {
    store.home().join("excerpts").join(bare(key))
}

impl Excerpt {
    /// Checks an index against the range of the feed's file that begins with its checkpoint.
    pub(crate) fn verify(key: &AttesterKey, index_file: Vec<u8>, range: &[u8]) -> Option<Self> {
        let index = Index::parse(&index_file)?;
        let tail = statements(key, range);
        let (checkpoint, later) = tail.split_first()?;
        let signed = (checkpoint.statement().seq, index::signed_hash(checkpoint)?);
        if signed != (index.entries(), NarHash::from_archive(&index_file)) {
            return None;
        }
        // Each id covers all earlier entries, so the last signature covers the index too.
        later.iter().try_fold(Head::after(checkpoint), |head, next| head.follow(next)).ok()?;
        Unverified::from(tail.last()?.clone()).verify().ok()?;
        let recent = later
            .iter()
            .filter(|entry| index::is_repeated(entry))
            .map(|entry| Evidence::Statement(entry.clone()).into());
        let own = |item| match item {
            Ok(Evidence::Statement(signed)) if signed.statement().attester == *key => Some(signed),
            _ => None,
        };
        let others = index
            .others
            .iter()
            .cloned()
            .chain(recent)
            .map(attest::verifier())
            .map(own)
            .collect::<Option<_>>()?;
        Some(Self { index_file, index, tail, others })
    }

    pub(crate) fn load(store: &Store, key: &AttesterKey) -> Option<Self> {
        let entry = fs::read(path(store, key)).ok()?;
        let (len, rest) = entry.split_first_chunk()?;
        let (index, range) = rest.split_at_checked(u32::from_le_bytes(*len) as usize)?;
        Self::verify(key, index.into(), range).filter(|excerpt| excerpt.fits_successions(store))
    }

    /// Returns `false` if the key has signed a succession with which this excerpt does not end.
    pub(crate) fn fits_successions(&self, store: &Store) -> bool {
        let end = self.head();
        SkippedFeed::load(store, &end.attester())
            .is_ok_and(|feed| feed.known.admits(&end) && feed.bounded(end.len()) == end.len())
    }

    /// Returns the tail as it is in the feed's file.
    pub(crate) fn range(&self) -> Vec<u8> {
        self.tail.iter().flat_map(|entry| Evidence::Statement(entry.clone()).to_bytes()).collect()
    }

    pub(crate) fn head(&self) -> Head {
        Head::after(self.tail.last().expect("the tail has the checkpoint"))
    }

    pub(crate) fn save(&self, store: &Store) -> io::Result<()> {
        let path = path(store, &self.head().attester());
        path.parent().map(fs::create_dir_all).transpose()?;
        let len = (self.index_file.len() as u32).to_le_bytes();
        local::document::write(&path, &[&len[..], &self.index_file, &self.range()].concat())
    }

    /// Removes the excerpt if the store has all its entries. It is ignored then, so this may fail.
    pub(crate) fn retire(&self, store: &Store) {
        let key = self.head().attester();
        if store.head(&key).is_ok_and(|stored| stored.len() >= self.head().len()) {
            let _ = fs::remove_file(path(store, &key));
        }
    }

    /// Returns `false` if using this excerpt would slow every command.
    pub(crate) fn is_light(&self) -> bool {
        self.others.len() <= OTHERS_MAX
            && self.tail.len() as u64 <= TAIL_ENTRIES_MAX
            && self.index.is_light()
    }

    /// Returns `false` if the index hides a statement that an earlier excerpt has shown.
    pub(crate) fn keeps(&self, old: &Self) -> bool {
        let mut others = self.others.iter().map(Signed::id);
        let mut shown = old.others.iter().filter(|signed| index::signed_hash(signed).is_none());
        self.index.extends(&old.index, &old.tail)
            && shown.all(|signed| others.any(|id| id == signed.id()))
    }
}

/// Returns `true` if an index matches `tail`, the range of a feed's file from its checkpoint on.
pub fn is_valid_index(key: &AttesterKey, index: Vec<u8>, tail: &[u8]) -> bool {
    Excerpt::verify(key, index, tail).is_some()
}

/// Returns the number of blocks that may have claims about an action, or `None` for an invalid index.
pub fn count_blocks(index: &[u8], action: &protocol::id::ActionId) -> Option<usize> {
    let index = Index::parse(index)?;
    let blocks = index.blocks(action).count();
    index.entries().checked_sub(1).map_or(Some(blocks), |last| index.locate(last).map(|_| blocks))
}
