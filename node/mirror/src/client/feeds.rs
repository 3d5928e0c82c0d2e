//! Brings feeds up to date from all mirrors (SPEC §25.2).

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Read,
    sync::Arc,
};

use attest::{
    key::{Doubt, Keys},
    summary::Summary,
};
use local::cache::Cache;
use protocol::{
    evidence::{self, Evidence, EvidenceError, KeyProofs, MAGIC, UnverifiedEvidence},
    id::StatementId,
    key::AttesterKey,
    limits::{EVIDENCE_BYTES_MAX, STATEMENT_BYTES_MAX},
};
use store::{IngestError, Kept, Store};
use trust::{group::Document, limits::SUCCESSIONS_MAX};

use super::{Mirrors, Pace, Problem, excerpts::distrust_key, lock};
use crate::{
    Address, HEADS, HEADS_BYTES_MAX,
    excerpt::{Excerpt, TAIL_ENTRIES_MAX, is_sound, successor},
    feed_file::tip,
    feed_path, in_parallel,
};

/// Maximum number of feeds that are downloaded at once.
const THREADS_MAX: usize = 8;

/// Number of bytes that are verified and stored together. An item is shorter.
const BATCH_BYTES: usize = 3 * STATEMENT_BYTES_MAX;

/// Maximum number of items about one key that are verified in a file `heads`. A writer puts the
/// decisive ones last.
const ANNOUNCED_ITEMS_MAX: usize = 16;

/// A mirror, with the content of its file `heads` if there is a valid one.
type Offer = (Address, Option<Vec<UnverifiedEvidence>>);

/// The outer error is that of this machine, and the inner one that of the mirror.
type Attempt<T = ()> = Result<Result<T, Problem>, IngestError>;

/// The feeds to ask for. Those of successors are included.
#[derive(Clone)]
pub struct Wanted {
    pub keys: Vec<AttesterKey>,
    pub group: Option<Arc<Document>>,
    /// `true` if long feeds need not be in the store.
    pub is_light: bool,
}

impl Mirrors {
    /// Adds everything that any mirror has about the wanted feeds to the store.
    pub fn update(
        &self,
        store: &Store,
        cache: &Cache,
        Wanted { mut keys, group, is_light }: Wanted,
    ) -> Result<(), IngestError> {
        let mirrors = lock(&self.answering).clone();
        let offers = in_parallel(&mirrors, usize::MAX, |it| (it.clone(), self.heads(it)));
        lock(&self.answering).sort_by_key(|it| offers.iter().position(|(mirror, _)| mirror == it));
        let mut seen = BTreeSet::new();
        let mut useful = BTreeSet::new();
        for _ in 0..=SUCCESSIONS_MAX {
            keys.retain(|key| seen.insert(*key));
            let update = |&key: &AttesterKey| -> Result<_, IngestError> {
                let feed = Feed { mirrors: self, store, cache, group: group.as_deref(), key };
                if is_light && let Some(excerpt) = feed.skim(&offers)? {
                    return Ok((Vec::new(), successor(store, &key, Some(&excerpt))?));
                }
                let suppliers = feed.update(&offers)?;
                if let Some(excerpt) = Excerpt::load(store, &key) {
                    // If the excerpt was of a fork, its last entry proves that.
                    feed.keep(Vec::from_iter(
                        excerpt.tail.last().cloned().map(Evidence::Statement),
                    ))?;
                    excerpt.retire(store);
                }
                Ok((suppliers, successor(store, &key, None)?))
            };
            for result in in_parallel(&keys, THREADS_MAX, update) {
                let (suppliers, next) = result?;
                useful.extend(suppliers);
                keys.extend(next);
            }
        }
        for (mirror, heads) in &offers {
            if heads.is_none() && !useful.contains(mirror) && lock(&self.answering).contains(mirror)
            {
                self.blame(mirror, self.lacking(mirror, HEADS.into()));
            }
        }
        Ok(())
    }

    fn heads(&self, mirror: &Address) -> Option<Vec<UnverifiedEvidence>> {
        let parse = |file: Vec<u8>| {
            evidence::read(&file).and_then(Iterator::collect).map_err(Problem::invalid(HEADS))
        };
        match self.read(mirror, HEADS, HEADS_BYTES_MAX, Pace::News).and_then(parse) {
            Ok(items) => return Some(items),
            Err(Problem::Missing(_)) => {}
            Err(problem) => self.blame(mirror, problem),
        }
        None
    }
}

struct Feed<'f> {
    mirrors: &'f Mirrors,
    store: &'f Store,
    cache: &'f Cache,
    group: Option<&'f Document>,
    key: AttesterKey,
}

impl Feed<'_> {
    /// Brings the excerpt up to date. Returns `None` if the whole feed is needed: it is short, no mirror
    /// has an index, or there is a contradiction or a revocation to check.
    fn skim(&self, offers: &[Offer]) -> Result<Option<Excerpt>, IngestError> {
        let Self { mirrors, store, cache, key, .. } = self;
        let mut tips = BTreeMap::new();
        for (mirror, heads) in offers {
            match self.announced(heads.as_deref().unwrap_or_default())? {
                Ok(end) => tips.extend(end.map(|it| (mirror, it))),
                Err(problem) => mirrors.blame(mirror, problem),
            }
        }
        let proofs = KeyProofs::from_iter(&store.key_evidence(key)?);
        let len = proofs.head.map_or(0, |it| it.entries());
        let stored = store.head(key)?;
        if !is_sound(&proofs)
            || len < stored.len() + TAIL_ENTRIES_MAX
            || cache.get(&distrust_key(key)).is_some()
        {
            return Ok(None);
        }
        let mut best = Excerpt::load(store, key);
        let covers = |best: &Option<Excerpt>, end: &_| {
            best.as_ref().is_some_and(|it| mirrors.covers(cache, it, *end))
        };
        mirrors.each(Pace::Slow, |mirror, pace| -> Attempt<bool> {
            let Some(end) = tips.get(mirror).filter(|end| !covers(&best, end)) else {
                return Ok(Ok(false));
            };
            let known = best.as_ref().filter(|it| end.0 < it.index.entries() + TAIL_ENTRIES_MAX);
            let extends = |new: &Excerpt| {
                let known =
                    best.iter().map(Excerpt::head).chain([stored]).map(|it| (it.len(), it.last()));
                let shorter = tips.values().copied().filter(|it| it.0 <= new.head().len());
                best.iter().all(|old| new.keeps(old))
                    && known.chain(shorter).all(|end| mirrors.covers(cache, new, end))
            };
            match mirrors.excerpt(mirror, pace, key, known) {
                Ok(new) if new.is_light() && extends(&new) && new.save(store).is_ok() => {
                    best = Some(new)
                }
                Ok(_) | Err(Problem::Missing(_)) => {}
                Err(problem) => return Ok(Err(problem)),
            }
            Ok(Ok(false))
        })?;
        Ok(tips.values().all(|end| covers(&best, end)).then_some(best).flatten())
    }

    /// Stores the items about this key in a file `heads`, and returns the end of the feed that they prove.
    fn announced(&self, heads: &[UnverifiedEvidence]) -> Attempt<Option<(u64, StatementId)>> {
        let own = heads.iter().rev().filter(|item| item.attester() == self.key);
        let own = Vec::from_iter(own.take(ANNOUNCED_ITEMS_MAX).cloned());
        let items: Vec<_> = match own.into_iter().rev().map(attest::verifier()).collect() {
            Ok(items) => items,
            Err(error) => return Ok(Err(Problem::invalid(HEADS)(error))),
        };
        let end = items.iter().filter_map(tip).max();
        self.keep(items).map(|_| Ok(end))
    }

    /// Returns the mirrors that have not failed.
    fn update(&self, offers: &[Offer]) -> Result<Vec<Address>, IngestError> {
        let mut useful = Vec::new();
        self.mirrors.each(Pace::Slow, |mirror, pace| -> Attempt<bool> {
            let attempt = match offers.iter().find(|(it, _)| it == mirror) {
                Some((_, Some(heads))) => self.catch_up(mirror, pace, heads)?,
                // Nothing proves that this mirror has news.
                _ if pace == Pace::Slow && !useful.is_empty() => return Ok(Ok(false)),
                _ => match self.download(mirror, pace, false)? {
                    Err(Problem::Missing(_)) => return Ok(Ok(false)),
                    attempt => attempt,
                },
            };
            useful.extend(attempt.is_ok().then(|| mirror.clone()));
            Ok(attempt.map(|()| false))
        })?;
        Ok(useful)
    }

    /// Gets the entries that `heads` announces, or the proof that they contradict the store.
    fn catch_up(&self, mirror: &Address, pace: Pace, heads: &[UnverifiedEvidence]) -> Attempt {
        let Self { store, key, .. } = self;
        let (len, last) = match self.announced(heads)? {
            Ok(end) => end.unzip(),
            Err(problem) => return Ok(Err(problem)),
        };
        let is_done = || -> Result<bool, IngestError> {
            let Some(seq) = len.and_then(|len| len.checked_sub(1)) else { return Ok(true) };
            let stored = store.statements(key, seq).next().transpose()?;
            let proofs = KeyProofs::from_iter(&store.key_evidence(key)?);
            // The entries before an anchor count despite an equivocation.
            let needed = proofs.anchor.map_or(0, |(seq, _)| seq + 1);
            Ok(stored.map(|it| it.id()) == last
                || proofs.has_equivocated && store.head(key)?.len() >= needed)
        };
        if is_done()? {
            return Ok(Ok(()));
        }

        // After a fork, the offset may be inside an item. Only the whole file shows the cause.
        if !store.head(key)?.is_empty() && self.download(mirror, pace, true)?.is_ok() && is_done()?
        {
            return Ok(Ok(()));
        }
        Ok(match self.download(mirror, pace, false)? {
            Ok(()) if !is_done()? => Err(Problem::Lagging(feed_path(key))),
            result => result,
        })
    }

    /// Stores the valid start of a feed's file, or of its range after the stored entries.
    fn download(&self, mirror: &Address, pace: Pace, is_range: bool) -> Attempt {
        let path = feed_path(&self.key);
        let offset = Summary::read(self.store, self.cache, &self.key, self.group)?.offset;
        let mut room = EVIDENCE_BYTES_MAX.saturating_sub(offset);
        // Only new entries raise the limit, so a mirror cannot keep this machine busy with others.
        let (mut reply, is_partial) = match self.mirrors.open(
            mirror,
            &path,
            if is_range { offset } else { 0 }..u64::MAX,
            pace,
        ) {
            Ok(it) => (it.body.take(offset + 3 * BATCH_BYTES as u64), it.is_partial),
            Err(problem) => return Ok(Err(problem)),
        };
        let mut buffer = if is_partial { MAGIC.to_vec() } else { Vec::new() };
        loop {
            let read = reply.by_ref().take(BATCH_BYTES as u64).read_to_end(&mut buffer);
            let has_more = matches!(read, Ok(BATCH_BYTES));
            let mut items = Vec::new();
            let parsed = evidence::read(&buffer)
                .and_then(|mut all| all.try_for_each(|item| item.map(|it| items.push(it))));
            let new = match self
                .ingest(items)?
                .and_then(|new| read.map(|_| new).map_err(Problem::invalid(&path)))
            {
                Ok(new) => new.min(room),
                Err(problem) => return Ok(Err(problem)),
            };
            room -= new;
            reply.set_limit(reply.limit() + new);
            let end = match parsed {
                Ok(()) if has_more => buffer.len(),
                Err(EvidenceError::Item { at, .. }) if has_more && at > MAGIC.len() => at,
                result => return Ok(result.map_err(Problem::invalid(&path))),
            };
            buffer.drain(MAGIC.len()..end);
        }
    }

    /// Stores verified items. If this machine's key has signed them elsewhere, it stops signing.
    fn keep(&self, items: Vec<Evidence>) -> Result<Vec<Kept>, IngestError> {
        let keys = Keys::new(self.store.home());
        let seq = self.store.head(&self.key)?.len();
        if items.iter().filter_map(tip).any(|(len, _)| len > seq)
            && keys.attester().is_ok_and(|own| own == Some(self.key))
            && keys
                .change_doubt(|known| Some(known.unwrap_or(Doubt::UsedElsewhere { seq })))
                .is_err()
        {
            // The next command must notice these items again.
            return Ok(Vec::new());
        }
        self.store.ingest(items)
    }

    /// Returns the number of bytes by which the feed has grown.
    fn ingest(&self, items: Vec<UnverifiedEvidence>) -> Attempt<u64> {
        let path = feed_path(&self.key);
        if items.iter().any(|item| item.attester() != self.key) {
            return Ok(Err(Problem::invalid(&path)("it has an item of another key")));
        }
        let len = self.store.head(&self.key)?.len();

        let is_old = |item: &_| matches!(item, UnverifiedEvidence::Statement(it) if it.statement().seq < len);
        let (mut old, new): (Vec<_>, Vec<_>) = items.into_iter().partition(is_old);
        // Each id covers all earlier entries, so the last of the old ones reveals any fork.
        let mut checked = old.pop().into_iter().chain(new).map(attest::verifier());
        let mut valid = Vec::<Evidence>::new();
        let verified = checked.try_for_each(|item| item.map(|it| valid.push(it)));
        let sizes = Vec::from_iter(valid.iter().map(|it| it.to_bytes().len() as u64));
        let kept = self.keep(valid)?;
        let new = kept
            .iter()
            .zip(sizes)
            .filter(|(kept, _)| matches!(kept, Kept::New))
            .map(|(_, size)| size)
            .sum();
        let refusal = kept.into_iter().find_map(|kept| match kept {
            Kept::Refused(error) => Some(Err(Problem::invalid(&path)(error))),
            // The key is to blame for the entries that do not fit after a fork.
            Kept::Equivocation(_) => Some(Ok(())),
            Kept::New | Kept::Known => None,
        });
        Ok(verified.map_err(Problem::invalid(&path)).and(refusal.unwrap_or(Ok(()))).map(|()| new))
    }
}
