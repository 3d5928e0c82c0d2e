//! All that a user knows of a long feed beyond the store's copy: the last feed checkpoint, and the
//! statements that earlier ones have shown (SPEC §26.4).

use std::{collections::BTreeMap, fs, io};

use local::records::Records;
use protocol::{
    evidence::{Evidence, KeyProofs},
    feed::Head,
    id::bare,
    key::AttesterKey,
    statement::Signed,
};
use store::{IngestError, LookupError, Store};
use tracing::warn;
use trust::{
    limits::SUCCESSIONS_MAX,
    results::{Encoded, known::KnownEntries},
};

use crate::feed_checkpoint::{self, FeedCheckpoint};

/// Maximum size of a remembered statement, in bytes. A vote on fifty outputs is shorter.
const STATEMENT_BYTES_MAX: usize = 4096;

const RECORD: &str = "statements";

pub struct SkippedFeed {
    pub known: KnownEntries,
    /// `None` if there is none that may be used, or if the store has all its entries.
    pub checkpoint: Option<FeedCheckpoint>,
    /// The end of the store's copy.
    pub stored: Head,
}

/// An error that can occur while remembering statements.
#[derive(Debug, thiserror::Error)]
pub enum RememberError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Ingest(#[from] IngestError),
}

fn file(store: &Store, key: &AttesterKey) -> Records {
    Records(feed_checkpoint::directory(store.home()).join(format!("{}.known", bare(key))))
}

/// Only verified statements are written, so they need no second check.
fn decode(saved: &[Encoded]) -> impl Iterator<Item = Signed> {
    saved.iter().filter_map(|encoded| Some(encoded.decode()?.assume_verified()))
}

/// Like a feed checkpoint, a damaged file counts as missing.
fn read(store: &Store, key: &AttesterKey) -> Vec<Encoded> {
    match file(store, key).read_or_discard() {
        Ok(mut records) => records.remove(RECORD).unwrap_or_default(),
        Err(error) => {
            warn!(%key, %error, "cannot read the remembered statements");
            Vec::new()
        }
    }
}

impl SkippedFeed {
    pub fn load(store: &Store, key: &AttesterKey) -> Result<Self, LookupError> {
        let stored = store.head(key)?;
        let mut known = KnownEntries::default();
        for signed in decode(&read(store, key)) {
            known.add(&signed);
        }

        // Version 0.6.0 has saved only the feed checkpoint.
        let saved = FeedCheckpoint::load(store.home(), key);
        for signed in saved.iter().flat_map(FeedCheckpoint::statements) {
            known.add(signed);
        }

        let mut feed = Self { known: known.beyond(&stored), checkpoint: None, stored };
        // A thief can sign a short feed with another succession, which must not replace the one
        // that this machine has followed. With both, the key has no successor.
        if let Some(last) = saved.as_ref().and_then(|saved| saved.tail.last())
            && Head::after(last).has_ended()
            && stored.has_ended()
            && stored.last() != last.id()
        {
            feed.known.add(last);
        }

        if let Some(saved) = saved.filter(|saved| feed.is_extended_by(&saved.head()))
            && is_sound(store, key)?
        {
            feed.checkpoint = Some(saved);
        }
        Ok(feed)
    }

    /// Returns the number of entries up to the end of the feed checkpoint, or of the store's copy.
    pub fn covered_len(&self) -> u64 {
        self.checkpoint.as_ref().map_or(self.stored, FeedCheckpoint::head).len()
    }

    /// Returns `true` if a tail or an index with this end may be used, and has further entries.
    pub fn is_extended_by(&self, end: &Head) -> bool {
        !self.stored.has_ended() && self.known.admits(end) && end.len() > self.covered_len()
    }

    /// Returns the part of an announced length that can count. Nothing follows a succession.
    pub fn bounded(&self, announced: u64) -> u64 {
        let end = if self.stored.has_ended() { Some(self.stored.len()) } else { self.known.end() };
        end.map_or(announced, |end| end.min(announced))
    }

    /// Returns the key that the store's copy or a known succession leads to.
    pub fn successor(&self, store: &Store) -> Result<Option<AttesterKey>, LookupError> {
        let key = self.stored.attester();
        let mut statuses = crate::key_statuses(store, [key])?;
        for signed in self.known.successions() {
            statuses.apply(&Evidence::Statement(signed.clone()));
        }
        Ok(statuses.get(&key).and_then(|status| status.successor()))
    }
}

/// Returns what is known beyond the store about the feeds of some keys and their successors.
pub fn load_all(
    store: &Store,
    keys: impl IntoIterator<Item = AttesterKey>,
) -> Result<BTreeMap<AttesterKey, SkippedFeed>, LookupError> {
    let mut feeds = BTreeMap::new();
    if !feed_checkpoint::directory(store.home()).exists() {
        return Ok(feeds);
    }

    for first in keys {
        let mut next = Some(first);
        for _ in 0..=SUCCESSIONS_MAX {
            let Some(key) = next.filter(|key| !feeds.contains_key(key)) else { break };
            let feed = SkippedFeed::load(store, &key)?;
            next = feed.successor(store)?;
            feeds.insert(key, feed);
        }
    }
    Ok(feeds)
}

/// Returns `false` if a thief may have signed a key's report, which could then invent early entries.
fn is_sound(store: &Store, key: &AttesterKey) -> Result<bool, LookupError> {
    let proofs = KeyProofs::from_iter(&store.key_evidence(key)?);
    Ok(proofs.revoked_since.is_none() && !proofs.has_equivocated)
}

/// Adds verified statements of a key to the remembered ones. Hands those to the store that its copy
/// has reached since, because they prove a fork if they differ.
pub fn remember<'s>(
    store: &Store,
    key: &AttesterKey,
    new: impl IntoIterator<Item = &'s Signed>,
) -> Result<(), RememberError> {
    let stored = store.head(key).map_err(IngestError::from)?;
    let new =
        Vec::from_iter(new.into_iter().filter(|new| new.bytes().len() <= STATEMENT_BYTES_MAX));
    let merge = |saved: &[Encoded]| {
        let mut known = KnownEntries::default();
        let mut evidence = Vec::new();
        for signed in decode(saved).chain(new.iter().copied().cloned()) {
            if signed.statement().seq < stored.len() {
                evidence.push(Evidence::Statement(signed));
            } else if !stored.has_ended() {
                evidence.extend(known.add(&signed).map(Evidence::Equivocation));
            }
        }
        (Vec::from_iter(known.statements().map(Encoded::from)), evidence)
    };

    let saved = read(store, key);
    let (merged, evidence) = merge(&saved);
    if !evidence.is_empty() {
        store.ingest(evidence)?;
    }
    if merged == saved {
        return Ok(());
    }

    // Another command may have added statements in the meantime.
    fs::create_dir_all(feed_checkpoint::directory(store.home()))?;
    Ok(file(store, key).change(|records| {
        let saved: &mut Vec<Encoded> = records.entry(RECORD.into()).or_default();
        (*saved, _) = merge(saved);
    })?)
}
