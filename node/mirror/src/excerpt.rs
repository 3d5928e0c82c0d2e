//! The part of a long feed that a light client keeps: its index, and the entries from the checkpoint
//! on. It is in the cache and not in the store, so no node relays it.

use std::path::Path;

use local::cache::Cache;
use protocol::{
    evidence::{self, Evidence, MAGIC, UnverifiedEvidence},
    feed::Head,
    id::{NarHash, StatementId},
    key::AttesterKey,
    statement::{Signed, Unverified},
};

use store::{LookupError, Store};

use crate::index::{self, Index};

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
        Ok(UnverifiedEvidence::Statement(it)) if it.statement().attester == *key => {
            Some(it.assume_verified())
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
    let mut statuses = attest::key_statuses(store, [*key])?;
    excerpt
        .iter()
        .flat_map(|it| &it.others)
        .for_each(|it| statuses.apply(&Evidence::Statement(it.clone())));
    Ok(statuses.get(key).and_then(|it| it.successor()))
}

fn cache_key(home: &Path, key: &AttesterKey) -> Vec<u8> {
    format!("excerpt {home:?} {key}").into()
}

impl Excerpt {
    /// Checks an index against the range of the feed's file that begins with its checkpoint.
    pub(crate) fn verify(key: &AttesterKey, index_file: Vec<u8>, range: &[u8]) -> Option<Self> {
        let index = Index::parse(&index_file)?;
        let tail = statements(key, range);
        let (checkpoint, later) = tail.split_first()?;
        let signed = (checkpoint.statement().seq, index::signed_hash(checkpoint)?);
        (signed == (index.entries(), NarHash::from_archive(&index_file))).then_some(())?;
        // Each id covers all earlier entries, so the last signature covers the index too.
        later.iter().try_fold(Head::after(checkpoint), |head, next| head.follow(next)).ok()?;
        Unverified::from(tail.last()?.clone()).verify().ok()?;
        let recent = later
            .iter()
            .filter(|it| index::action(it).is_none())
            .map(|it| Evidence::Statement(it.clone()).into());
        let own = |item| match item {
            Ok(Evidence::Statement(it)) if it.statement().attester == *key => Some(it),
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

    pub(crate) fn load(cache: &Cache, home: &Path, key: &AttesterKey) -> Option<Self> {
        let entry = cache.get(&cache_key(home, key))?;
        let (len, rest) = entry.split_first_chunk()?;
        let (index, range) = rest.split_at_checked(u32::from_le_bytes(*len) as usize)?;
        Self::verify(key, index.into(), range)
    }

    /// Returns `false` if the cache has not kept the excerpt.
    pub(crate) fn save(&self, cache: &Cache, home: &Path) -> bool {
        let key = cache_key(home, &self.head().attester());
        let entry =
            [&(self.index_file.len() as u32).to_le_bytes()[..], &self.index_file, &self.range()]
                .concat();
        cache.put(&key, &entry);
        cache.get(&key) == Some(entry)
    }

    /// Returns the tail as it is in the feed's file.
    pub(crate) fn range(&self) -> Vec<u8> {
        self.tail.iter().flat_map(|it| Evidence::Statement(it.clone()).to_bytes()).collect()
    }

    pub(crate) fn head(&self) -> Head {
        Head::after(self.tail.last().expect("the tail has the checkpoint"))
    }

    /// Returns `false` if a feed with this end is longer, or has another entry in the tail.
    pub(crate) fn covers(&self, (len, last): (u64, StatementId)) -> bool {
        let at = len.checked_sub(self.index.entries() + 1);
        at.is_none_or(|at| self.tail.get(at as usize).is_some_and(|it| it.id() == last))
    }
}
