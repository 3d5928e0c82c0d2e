//! Writes a mirror (SPEC §25.1). Call the functions in their order, so that a reader finds
//! everything that it learns about. Nothing is deleted or shortened.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read as _},
};

use attest::feed_checkpoint::TAIL_ENTRIES_MAX;
use local::cache::Cache;
use protocol::{
    evidence::{self, Evidence},
    id::NarHash,
    key::AttesterKey,
};
use store::{LookupError, Store, compressed::Form, compression};
use trust::{
    group::{Chain, Document},
    results,
};

use crate::{
    Destination, HEADS, PART_BYTES, PushError, archive_path, document_path,
    feed_file::{FeedFile, Tip, encode, essential, tip},
    feed_path, in_parallel, index, index_path, patch_path, segment_path, segments,
};

/// Maximum number of archives that are in memory at once.
const THREADS_MAX: usize = 4;

/// Writes the archives that are shared, in the store, and new. Returns their compressed sizes.
pub fn archives(to: &Destination, store: &Store, nars: &[NarHash]) -> Result<Vec<u64>, PushError> {
    archives_or_parts(to, store, nars, false)
}

/// Like [`archives`]. With `splits`, a large archive becomes several files.
#[doc(hidden)]
pub fn archives_or_parts(
    to: &Destination,
    store: &Store,
    nars: &[NarHash],
    splits: bool,
) -> Result<Vec<u64>, PushError> {
    let write = |nar: &NarHash| {
        patches(to, store, nar)?;

        let path = archive_path(nar) + ".zst";
        if !store.is_shared_nar(nar)
            || !store.contains(nar)
            || to.exists(&path)?
            || to.exists(&format!("{path}.0"))?
        {
            return Ok(None);
        }
        // A file on a mirror is never replaced.
        store.rehash_nar(nar)?;
        let content = compressed(store, nar, store.open_nar(nar)?.bytes());
        let content = content.map_err(|error| PushError::Io(path.clone(), error))?;
        let size = PART_BYTES as usize;
        if !splits || content.len() <= size {
            return to.create(&path, &content).map(|()| Some(content.len() as u64));
        }
        // The first part stands for all. A killed writer may have left others, compressed differently.
        for number in (0..=content.len() / size).rev() {
            let part = &content[number * size..content.len().min((number + 1) * size)];
            to.change(&format!("{path}.{number}"), |_| Ok((part.into(), ())))?;
        }
        Ok(Some(content.len() as u64))
    };
    in_parallel(nars, THREADS_MAX, write).into_iter().filter_map(Result::transpose).collect()
}

/// Returns the store's copy of an archive if it is intact, and otherwise compresses the archive.
fn compressed(store: &Store, nar: &NarHash, archive: &[u8]) -> io::Result<Vec<u8>> {
    if let Some(copy) = store.compressed_copy(nar, Form::Best).map(read_all).transpose()?
        && zstd::bulk::decompress(&copy, archive.len()).is_ok_and(|decoded| decoded == archive)
    {
        return Ok(copy);
    }
    compression::compress_well(archive)
}

fn read_all(mut file: File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Writes the patches that the store has prepared for an archive.
pub(crate) fn patches(to: &Destination, store: &Store, nar: &NarHash) -> Result<(), PushError> {
    for base in store.patch_bases(nar).map_err(LookupError::from)? {
        let path = patch_path(nar, &base);
        if let Some(patch) = store.compressed_copy(nar, Form::Patch { base })
            && !to.exists(&path)?
        {
            let content = read_all(patch).map_err(|error| PushError::Io(path.clone(), error))?;
            to.create(&path, &content)?;
        }
    }
    Ok(())
}

pub fn documents(to: &Destination, chain: &Chain) -> Result<(), PushError> {
    // The mirror may be on a branch that the admins have ended, which only its last version shows.
    let mut has_ended = false;
    for document in chain.versions().iter().rev() {
        if let Some(file) = to.read(&document_path(document.terms().number))? {
            has_ended = Document::parse(&file)
                .is_ok_and(|last| last.id() != document.id() && chain.outranks(&last));
            break;
        }
    }

    chain.versions().iter().try_for_each(|document| {
        let path = document_path(document.terms().number);
        to.change(&path, |old| match old.map(Document::parse) {
            Some(Ok(old)) if old.id() != document.id() && has_ended => {
                Ok((document.to_string().into_bytes(), ()))
            }
            Some(Ok(old)) if old.id() != document.id() => Err(PushError::OtherGroup(path.clone())),
            Some(Err(error)) => Err(PushError::Damaged(path.clone(), error.into())),
            // A copy from a link may lack the signatures of the previous admins.
            Some(Ok(old)) => Ok((old.with_signatures_of(document).to_string().into_bytes(), ())),
            None => Ok((document.to_string().into_bytes(), ())),
        })
    })
}

pub(crate) fn parse_copy(known: &FeedFile, file: &[u8]) -> Result<FeedFile, PushError> {
    known.parse_copy(file).map_err(|error| PushError::Damaged(feed_path(&known.key), error))
}

/// Fails if the destination has more of this machine's feed than the store.
pub fn check_own(to: &Destination, store: &Store, key: AttesterKey) -> Result<(), PushError> {
    let Some(file) = to.read(&feed_path(&key))? else { return Ok(()) };
    let known = FeedFile::from_store(store, key)?;
    known.covers(&parse_copy(&known, &file)?).ok_or(PushError::Behind(key))
}

/// Like [`check_own`], for a destination that gets long feeds in segments.
#[doc(hidden)]
pub fn check_own_segments(
    to: &Destination,
    store: &Store,
    key: AttesterKey,
) -> Result<(), PushError> {
    for end in announced(to.read(HEADS)?.as_deref()).filter(|item| item.attester() == key) {
        let Some(Tip { len: len @ 1.., last }) = tip(&end) else { continue };
        if store
            .statements(&key, len - 1)
            .next()
            .transpose()?
            .is_none_or(|entry| entry.id() != last)
        {
            return Err(PushError::Behind(key));
        }
    }

    if !segments::are_known(to, store, &key)? {
        return Err(PushError::Behind(key));
    }
    if to.exists(&segment_path(&key, 0))? { Ok(()) } else { check_own(to, store, key) }
}

/// Adds the store's copies of feeds, and announces them together with `ends`. A damaged file does
/// not hold up the news of the other keys. Each copy has at most `bytes_max` bytes of statements.
pub fn feeds(
    to: &Destination,
    store: &Store,
    keys: impl IntoIterator<Item = AttesterKey>,
    ends: Vec<Evidence>,
    bytes_max: usize,
) -> Result<(), PushError> {
    each_feed(to, keys, ends, |key| feed(to, store, key, bytes_max))
}

/// Like [`feeds`], but writes long feeds in segments, which clients of earlier releases cannot read.
#[doc(hidden)]
pub fn feeds_in_segments(
    to: &Destination,
    store: &Store,
    cache: &Cache,
    keys: impl IntoIterator<Item = AttesterKey>,
    ends: Vec<Evidence>,
) -> Result<(), PushError> {
    let known = Vec::from_iter(announced(to.read(HEADS)?.as_deref()));
    each_feed(to, keys, ends, |key| {
        // A home is one file, because its builder replaces it on a condition.
        if store.head(&key)?.len() <= segments::SHORT_FEED_MAX
            || to.exists(&crate::home_path(&key))?
        {
            return feed(to, store, key, usize::MAX);
        }
        let end = known.iter().filter(|item| item.attester() == key).filter_map(tip).max();
        segments::push(to, store, cache, &key, end.map_or(0, |end| end.len))
    })
}

fn each_feed(
    to: &Destination,
    keys: impl IntoIterator<Item = AttesterKey>,
    mut ends: Vec<Evidence>,
    write: impl Fn(AttesterKey) -> Result<Vec<Evidence>, PushError>,
) -> Result<(), PushError> {
    let mut first_error = None;
    for key in keys {
        match write(key) {
            Ok(items) => ends.extend(items),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    heads(to, &ends)?;
    first_error.map_or(Ok(()), Err)
}

/// Merges the store's copy of a feed into the destination's. Returns the items for `heads`.
fn feed(
    to: &Destination,
    store: &Store,
    key: AttesterKey,
    bytes_max: usize,
) -> Result<Vec<Evidence>, PushError> {
    let known = FeedFile::from_store(store, key)?.truncated(bytes_max);
    let file = to.change(&feed_path(&key), |old| {
        let mut file = old.map_or(Ok(FeedFile::empty(key)), |old| parse_copy(&known, old))?;
        // A builder would take a copy that has been restored from this store for its whole feed.
        if (old.is_none() || !file.covers(&known)) && to.exists(&crate::home_path(&key))? {
            return Err(PushError::RolledBack(key));
        }
        file.merge(&known);
        Ok((file.to_bytes(), file))
    })?;
    finish(to, &file)
}

/// Writes the index and the tail of a feed that has been written, and returns the items for `heads`.
pub(crate) fn finish(to: &Destination, file: &FeedFile) -> Result<Vec<Evidence>, PushError> {
    if let Some(index) = index::latest(&file.statements) {
        to.change(&index_path(&file.key), |_| Ok((index.clone(), ())))?;
    }
    let recent = file.statements.iter().rev().take(TAIL_ENTRIES_MAX as usize);
    let mut reports =
        recent.filter(|entry| results::signed_report(&entry.statement().body).is_some());
    if let Some(report) = reports.next() {
        segments::write_tail(to, &file.statements[report.statement().seq as usize..])?;
    }
    Ok(file.ends())
}

/// Announces the ends of feeds that have been written.
pub(crate) fn heads(to: &Destination, ends: &[Evidence]) -> Result<(), PushError> {
    to.change(HEADS, |old| {
        let mut keys = BTreeMap::<_, Vec<_>>::new();
        for item in announced(old).chain(ends.iter().cloned()) {
            keys.entry(item.attester()).or_default().push(item);
        }
        Ok((encode(keys.into_values().flat_map(essential)), ()))
    })
}

/// Returns the valid items of the file `heads`. The feeds have them too, so damage loses nothing.
pub(crate) fn announced(file: Option<&[u8]>) -> impl Iterator<Item = Evidence> {
    evidence::read(file.unwrap_or_default())
        .into_iter()
        .flatten()
        .flatten()
        .flat_map(attest::verifier())
}
