//! Writes a long feed in *segments* of 256 entries (SPEC §25.6). A full segment never changes, so a push
//! reads and writes only the end of the feed, even in a bucket.

use attest::{feed_checkpoint::TAIL_ENTRIES_MAX, outline::Outline};
use local::cache::Cache;
use protocol::{
    evidence::{Equivocation, Evidence, MAGIC},
    key::AttesterKey,
    statement::{Signed, Unverified},
};
use store::{LookupError, Store};

use crate::{
    Destination, PushError,
    excerpt::statements,
    feed_file::{encode, essential},
    index::{self, BLOCK_ENTRIES},
    index_path, segment_path, tail_path,
};

/// The number of entries in a full segment. Each segment is one block of the feed's index.
pub(crate) const ENTRIES: u64 = BLOCK_ENTRIES as u64;

/// Maximum number of entries in a feed that is always one file.
pub(crate) const SHORT_FEED_MAX: u64 = 4 * ENTRIES;

/// Returns the entries of one segment of a stored feed.
pub(crate) fn from_store(
    store: &Store,
    key: &AttesterKey,
    number: u64,
) -> Result<Vec<Signed>, LookupError> {
    store.statements(key, number.saturating_mul(ENTRIES)).take(BLOCK_ENTRIES).collect()
}

pub(crate) fn to_file(entries: &[Signed]) -> Vec<u8> {
    encode(entries.iter().cloned().map(Evidence::Statement))
}

/// Returns the statements in a segment or a tail. They may be forged.
pub(crate) fn parse(key: &AttesterKey, file: &[u8]) -> Vec<Signed> {
    statements(key, file.strip_prefix(MAGIC).unwrap_or_default())
}

/// Returns the items for `heads` about a stored feed.
pub(crate) fn ends(store: &Store, key: &AttesterKey) -> Result<Vec<Evidence>, LookupError> {
    let mut items = store.key_evidence(key)?;
    items.retain(|item| !matches!(item, Evidence::Statement(_)));
    let last =
        store.statements(key, store.head(key)?.len().saturating_sub(1)).next().transpose()?;
    Ok(essential(items.into_iter().chain(last.map(Evidence::Statement))))
}

/// Returns the entries of a stored feed from its last report on, unless they are too many.
pub(crate) fn tail(store: &Store, outline: &Outline) -> Result<Option<Vec<Signed>>, LookupError> {
    let Some(first) = outline.last_report.as_ref().map(Signed::statement) else { return Ok(None) };
    let entries = store.statements(&first.attester, first.seq).take(TAIL_ENTRIES_MAX as usize + 1);
    let entries: Vec<_> = entries.collect::<Result<_, _>>()?;
    Ok((entries.len() as u64 <= TAIL_ENTRIES_MAX).then_some(entries))
}

/// Replaces the file with the end of a feed, unless another writer has a later end.
pub(crate) fn write_tail(to: &Destination, entries: &[Signed]) -> Result<(), PushError> {
    let Some(last) = entries.last().map(Signed::statement) else { return Ok(()) };
    to.change(&tail_path(&last.attester), |old| {
        let old = old.unwrap_or_default();
        let is_later =
            parse(&last.attester, old).last().is_some_and(|end| end.statement().seq > last.seq);
        Ok((if is_later { old.into() } else { to_file(entries) }, ()))
    })
}

/// Returns `false` if the destination's segments have an entry of a feed that the store lacks.
pub(crate) fn are_known(
    to: &Destination,
    store: &Store,
    key: &AttesterKey,
) -> Result<bool, PushError> {
    let number = store.head(key)?.len() / ENTRIES;
    let file = to.read(&segment_path(key, number))?.unwrap_or_default();
    Ok(from_store(store, key, number)?.starts_with(&parse(key, &file)))
}

/// Adds the store's new entries of a feed, its index and its tail. `announced` is the length in the
/// destination's `heads`. Returns the new items for that file.
pub(crate) fn push(
    to: &Destination,
    store: &Store,
    cache: &Cache,
    key: &AttesterKey,
    announced: u64,
) -> Result<Vec<Evidence>, PushError> {
    // These are read first, so that they announce no entry that arrives during the push.
    let mut ends = ends(store, key)?;
    let outline = Outline::read(store, cache, key)?;
    let tail = tail(store, &outline)?;
    let last = store.head(key)?.len().saturating_sub(1) / ENTRIES;

    // Segments are written in ascending order, so all before an existing one are full.
    let mut first = last;
    while first > 0 && !to.exists(&segment_path(key, first))? {
        first -= 1;
    }
    for number in first..=last {
        if let Some(fork) = merge(to, key, number, &from_store(store, key, number)?)? {
            ends.retain(|item| !matches!(item, Evidence::Statement(_) | Evidence::Head(_)));
            return Ok(essential(ends.into_iter().chain([fork])));
        }
    }

    if let Some(checkpoint) = &outline.last_checkpoint
        && (checkpoint.statement().seq >= announced || !to.exists(&index_path(key))?)
        && let Some(index) = index::stored(store, cache, checkpoint)?
    {
        to.change(&index_path(key), |_| Ok((index.clone(), ())))?;
    }
    write_tail(to, &tail.unwrap_or_default())?;
    Ok(ends)
}

/// Extends one segment. If the destination has another branch of the feed, returns the proof instead.
fn merge(
    to: &Destination,
    key: &AttesterKey,
    number: u64,
    own: &[Signed],
) -> Result<Option<Evidence>, PushError> {
    let path = segment_path(key, number);
    to.change(&path, |old| {
        let old = old.unwrap_or_default();
        let present = parse(key, old);
        let Some((theirs, ours)) = present.iter().zip(own).find(|(theirs, ours)| theirs != ours)
        else {
            let is_longer = present.len() > own.len();
            return Ok((if is_longer { old.into() } else { to_file(own) }, None));
        };

        let verified = Unverified::from(theirs.clone()).verify();
        let verified = verified.map_err(|error| PushError::Damaged(path.clone(), error.into()))?;
        let fork = Equivocation::new(verified, ours.clone())
            .map_err(|error| PushError::Damaged(path.clone(), error.into()))?;
        Ok((old.into(), Some(Evidence::Equivocation(fork))))
    })
}
