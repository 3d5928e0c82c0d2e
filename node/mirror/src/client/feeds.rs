//! Brings feeds up to date from all mirrors (SPEC §25.2).

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Read,
    sync::Arc,
};

use attest::{
    feed_checkpoint::{GAP_MAX, Tail},
    key::{Doubt, Keys},
    skipped_feed::{RememberError, SkippedFeed, remember},
    summary::Summary,
};
use local::cache::Cache;
use protocol::{
    evidence::{self, Evidence, EvidenceError, KeyProofs, MAGIC, UnverifiedEvidence},
    feed::Head,
    key::AttesterKey,
    limits::{EVIDENCE_BYTES_MAX, STATEMENT_BYTES_MAX},
    statement::Signed,
};
use store::{IngestError, Kept, LookupError, Store};
use tracing::warn;
use trust::{group::Document, limits::SUCCESSIONS_MAX, results::Encoded};

use super::{Mirrors, Outcome, Pace, Problem, excerpts::distrust_key, lock};
use crate::{
    Address, HEADS, HEADS_BYTES_MAX,
    excerpt::{Excerpt, TAIL_ENTRIES_MAX, is_sound, successor},
    feed_file::{Tip, is_succession, tip},
    feed_path, in_parallel,
    segments::SHORT_FEED_MAX,
    tail_path,
};

/// Maximum number of feeds that are downloaded at once.
const THREADS_MAX: usize = 8;

/// Number of bytes that are verified and stored together. An item is shorter.
const BATCH_BYTES: usize = 3 * STATEMENT_BYTES_MAX;

/// Maximum number of items about one key that are verified in a file `heads`. A writer puts the
/// decisive ones last.
const ANNOUNCED_ITEMS_MAX: usize = 16;

/// The news that a mirror announces.
struct Offer {
    mirror: Address,
    /// The content of the file `heads`, if there is a valid one.
    heads: Option<Vec<UnverifiedEvidence>>,
}

/// The verified news of all mirrors about one feed.
#[derive(Default)]
struct Announced<'o> {
    /// The end of each mirror's copy.
    tips: BTreeMap<&'o Address, Tip>,
    successions: Vec<Signed>,
}

/// The reason why a step with one mirror has failed.
enum Failure {
    /// The other mirrors are still asked.
    Mirror(Problem),
    /// The whole update ends.
    Store(IngestError),
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self::Mirror(problem)
    }
}

impl From<IngestError> for Failure {
    fn from(error: IngestError) -> Self {
        Self::Store(error)
    }
}

impl From<LookupError> for Failure {
    fn from(error: LookupError) -> Self {
        Self::Store(error.into())
    }
}

/// The part of a feed's file that is requested.
#[derive(Clone, Copy)]
enum Extent {
    Whole,
    AfterStored,
}

/// The result of updating one feed.
struct Updated {
    /// The mirrors that have supplied the feed without a fault.
    suppliers: Vec<Address>,
    successor: Option<AttesterKey>,
    /// The ends of the mirrors' copies, if the feed was skipped.
    tails: Vec<Tail>,
}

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
    pub fn update(&self, store: &Store, cache: &Cache, wanted: Wanted) -> Result<(), IngestError> {
        self.update_or_skip(store, cache, wanted, false).map(drop)
    }

    /// Like [`Mirrors::update`]. With `is_brief`, it skips a feed if the store lacks many of its entries,
    /// and returns the ends of those.
    #[doc(hidden)]
    pub fn update_or_skip(
        &self,
        store: &Store,
        cache: &Cache,
        Wanted { mut keys, group, is_light }: Wanted,
        is_brief: bool,
    ) -> Result<Vec<Tail>, IngestError> {
        let mirrors = lock(&self.answering).clone();
        let offers = in_parallel(&mirrors, usize::MAX, |mirror| Offer {
            mirror: mirror.clone(),
            heads: self.heads(mirror),
        });
        // The offers are in the order of their arrival, so the fastest mirror comes first.
        lock(&self.answering)
            .sort_by_key(|mirror| offers.iter().position(|offer| offer.mirror == *mirror));
        let mut seen = BTreeSet::new();
        let mut useful = BTreeSet::new();
        let mut all_tails = Vec::new();
        for _ in 0..=SUCCESSIONS_MAX {
            keys.retain(|key| seen.insert(*key));
            let results = in_parallel(&keys, THREADS_MAX, |&key| {
                let feed = Feed { mirrors: self, store, cache, group: group.as_deref(), key };
                if is_brief && let Some(skipped) = feed.skip(&offers)? {
                    return Ok(skipped);
                }
                feed.update(&offers, is_light)
            });
            for result in results {
                let Updated { suppliers, successor, tails } = result?;
                all_tails.extend(tails);
                useful.extend(suppliers);
                keys.extend(successor);
            }
        }
        for Offer { mirror, heads } in &offers {
            if heads.is_none() && !useful.contains(mirror) && lock(&self.answering).contains(mirror)
            {
                self.blame(mirror, Problem::Missing(HEADS.into()));
            }
        }
        Ok(all_tails)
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

/// The update of one feed.
struct Feed<'f> {
    mirrors: &'f Mirrors,
    store: &'f Store,
    cache: &'f Cache,
    group: Option<&'f Document>,
    key: AttesterKey,
}

impl Feed<'_> {
    fn update(&self, offers: &[Offer], is_light: bool) -> Result<Updated, IngestError> {
        let Self { store, key, .. } = self;
        if is_light && let Some(excerpt) = self.update_excerpt(offers)? {
            let successor = successor(store, key, Some(&excerpt))?;
            return Ok(Updated { suppliers: Vec::new(), successor, tails: Vec::new() });
        }
        let suppliers = self.update_store(offers)?;
        if let Some(excerpt) = Excerpt::load(store, key) {
            // If the excerpt was of a fork, its last entry proves that.
            self.keep(Vec::from_iter(excerpt.tail.last().cloned().map(Evidence::Statement)))?;
            excerpt.retire(store);
        }
        Ok(Updated { suppliers, successor: successor(store, key, None)?, tails: Vec::new() })
    }

    /// Gets only the ends of the mirrors' copies. Returns `None` if the store lacks few entries, or
    /// if only the whole feed can decide between two successions.
    fn skip(&self, offers: &[Offer]) -> Result<Option<Updated>, IngestError> {
        let Self { mirrors, store, key, .. } = self;
        let Announced { mut tips, successions } = self.announced(offers)?;
        let mut feed = SkippedFeed::load(store, key)?;
        for signed in &successions {
            feed.known.add(signed);
        }
        tips.retain(|_, end| feed.bounded(end.len) > feed.stored.len() + GAP_MAX);
        if tips.is_empty() || feed.known.has_rivals() {
            // The mirrors may yet withhold the entries before a succession.
            match remember(store, key, &successions) {
                Ok(()) => {}
                Err(RememberError::Ingest(error)) => return Err(error),
                Err(RememberError::Io(error)) => {
                    warn!(%key, %error, "cannot remember a succession")
                }
            }
            return Ok(None);
        }

        let tail = |len, entries| Tail { key: *key, len, entries };
        let mut tails = Vec::from_iter(tips.values().map(|end| tail(end.len, Vec::new())));
        tails.extend(successions.iter().map(|signed| tail(0, vec![signed.into()])));

        let mut best = feed.checkpoint.take().map(|checkpoint| checkpoint.head());
        mirrors.try_each::<IngestError>(Pace::Slow, |mirror, pace| {
            let len = best.filter(|end| feed.known.admits(end)).map_or(0, |end| end.len());
            if tips.get(mirror).is_none_or(|end| feed.bounded(end.len) <= len) {
                return Ok(Outcome::Continue);
            }
            let entries = match mirrors.tail(mirror, pace, key) {
                Ok(entries) => entries.iter().map(Encoded::from).collect(),
                Err(Problem::Missing(_)) => return Ok(Outcome::Continue),
                Err(problem) => return Ok(Outcome::Failed(problem)),
            };

            let tail = tail(0, entries);
            let Some(verified) = tail.verify() else {
                return Ok(Outcome::Failed(Problem::invalid(&tail_path(key))(
                    "it is not the end of the feed",
                )));
            };
            if let Some(succession) = tail.succession() {
                feed.known.add(&succession);
            }
            let ends = best.into_iter().chain([verified.head()]);
            best = ends.filter(|end| feed.known.admits(end)).max_by_key(Head::len);
            tails.push(tail);
            Ok(Outcome::Continue)
        })?;
        Ok(Some(Updated { suppliers: Vec::new(), successor: feed.successor(store)?, tails }))
    }

    /// Stores what the mirrors announce about this key.
    fn announced<'o>(&self, offers: &'o [Offer]) -> Result<Announced<'o>, IngestError> {
        let mut all = Announced::default();
        for Offer { mirror, heads } in offers {
            let items = match self.store_announced(heads.as_deref().unwrap_or_default()) {
                Ok(items) => items,
                Err(Failure::Mirror(problem)) => {
                    self.mirrors.blame(mirror, problem);
                    continue;
                }
                Err(Failure::Store(error)) => return Err(error),
            };

            all.tips.extend(items.iter().filter_map(tip).max().map(|end| (mirror, end)));
            for item in items.into_iter().filter(is_succession) {
                if let Evidence::Statement(signed) = item {
                    all.successions.push(signed);
                }
            }
        }
        Ok(all)
    }

    /// Brings the excerpt up to date. Returns `None` if the whole feed is needed: it is short, no mirror
    /// has an index, or there is a contradiction or a revocation to check.
    fn update_excerpt(&self, offers: &[Offer]) -> Result<Option<Excerpt>, IngestError> {
        let Self { mirrors, store, cache, key, .. } = self;
        let Announced { tips, successions } = self.announced(offers)?;
        let proofs = KeyProofs::from_iter(&store.key_evidence(key)?);
        let len = proofs.head.map_or(0, |head| head.entries());
        let stored = store.head(key)?;
        if !is_sound(&proofs)
            || len < stored.len() + TAIL_ENTRIES_MAX
            || cache.get(&distrust_key(key)).is_some()
        {
            return Ok(None);
        }
        let mut best = Excerpt::load(store, key);
        let covers = |best: &Option<Excerpt>, end: Tip| {
            best.as_ref().is_some_and(|excerpt| mirrors.covers(cache, excerpt, end))
        };
        mirrors.try_each::<IngestError>(Pace::Slow, |mirror, pace| {
            let Some(end) = tips.get(mirror).filter(|end| !covers(&best, **end)) else {
                return Ok(Outcome::Continue);
            };
            let known =
                best.as_ref().filter(|old| end.len < old.index.entries() + TAIL_ENTRIES_MAX);
            let extends = |new: &Excerpt| {
                let known = best.iter().map(Excerpt::head).chain([stored]).map(Tip::from);
                let shorter = tips.values().copied().filter(|end| end.len <= new.head().len());
                new.fits_successions(store)
                    && best.iter().all(|old| new.keeps(old))
                    && known.chain(shorter).all(|end| mirrors.covers(cache, new, end))
            };
            match mirrors.excerpt(mirror, pace, key, known, *end) {
                Ok(new) if new.is_light() && extends(&new) && new.save(store).is_ok() => {
                    best = Some(new)
                }
                Ok(_) | Err(Problem::Missing(_)) => {}
                Err(problem) => return Ok(Outcome::Failed(problem)),
            }
            Ok(Outcome::Continue)
        })?;
        let ends = successions.iter().map(|signed| Tip::from(Head::after(signed)));
        let is_complete = ends.chain(tips.values().copied()).all(|end| covers(&best, end));
        Ok(if is_complete { best } else { None })
    }

    /// Stores and returns the items about this key in a file `heads`.
    fn store_announced(&self, heads: &[UnverifiedEvidence]) -> Result<Vec<Evidence>, Failure> {
        let own = heads.iter().rev().filter(|item| item.attester() == self.key);
        let own = Vec::from_iter(own.take(ANNOUNCED_ITEMS_MAX).cloned());
        let verified: Result<Vec<_>, _> = own.into_iter().rev().map(attest::verifier()).collect();
        let items = verified.map_err(Problem::invalid(HEADS))?;
        self.keep(items.clone())?;
        Ok(items)
    }

    /// Brings the stored feed up to date. Returns the mirrors that have not failed.
    fn update_store(&self, offers: &[Offer]) -> Result<Vec<Address>, IngestError> {
        let mut useful = Vec::new();
        self.mirrors.try_each(Pace::Slow, |mirror, pace| {
            let offer = offers.iter().find(|offer| offer.mirror == *mirror);
            let result = match offer.and_then(|offer| offer.heads.as_ref()) {
                Some(heads) => self.catch_up(mirror, pace, heads),
                // Nothing proves that this mirror has news.
                None if pace == Pace::Slow && !useful.is_empty() => return Ok(Outcome::Continue),
                None => match self.download(mirror, pace, Extent::Whole) {
                    Err(Failure::Mirror(Problem::Missing(_))) => return Ok(Outcome::Continue),
                    result => result,
                },
            };
            match result {
                Ok(()) => {
                    useful.push(mirror.clone());
                    Ok(Outcome::Continue)
                }
                Err(Failure::Mirror(problem)) => Ok(Outcome::Failed(problem)),
                Err(Failure::Store(error)) => Err(error),
            }
        })?;
        Ok(useful)
    }

    /// Gets the entries that `heads` announces, or the proof that they contradict the store.
    fn catch_up(
        &self,
        mirror: &Address,
        pace: Pace,
        heads: &[UnverifiedEvidence],
    ) -> Result<(), Failure> {
        // A later end than a succession counts for nothing, and no source could supply it.
        let items = self.store_announced(heads)?;
        let succession = items.iter().find(|item| is_succession(item)).and_then(tip);
        let Some(end) = succession.or(items.iter().filter_map(tip).max()) else { return Ok(()) };
        if self.has_reached(end)? {
            return Ok(());
        }
        if end.len > SHORT_FEED_MAX && self.download_segments(mirror, pace, end)? {
            return Ok(());
        }
        if !self.store.head(&self.key)?.is_empty() {
            match self.download(mirror, pace, Extent::AfterStored) {
                Ok(()) if self.has_reached(end)? => return Ok(()),
                // After a fork, the offset may be inside an item. Only the whole file shows the
                // cause.
                Ok(()) | Err(Failure::Mirror(_)) => {}
                Err(failure @ Failure::Store(_)) => return Err(failure),
            }
        }
        self.download(mirror, pace, Extent::Whole)?;
        if !self.has_reached(end)? {
            return Err(Problem::Lagging(feed_path(&self.key)).into());
        }
        Ok(())
    }

    /// Stores the entries up to `end`. Returns `false` if the mirror's segments do not lead there.
    fn download_segments(&self, mirror: &Address, pace: Pace, end: Tip) -> Result<bool, Failure> {
        let stored_len = || self.store.head(&self.key).map(|head| head.len());
        loop {
            // The last entry that both copies have reveals a fork.
            let len = stored_len()?;
            let wanted = len.min(end.len).saturating_sub(1)..end.len;
            let entries = match self.mirrors.segments(mirror, pace, &self.key, wanted) {
                Err(Problem::Missing(_)) => return Ok(false),
                entries => entries?,
            };

            self.ingest(
                entries.into_iter().map(|entry| Evidence::Statement(entry).into()).collect(),
            )?;
            if self.has_reached(end)? {
                return Ok(true);
            }
            if stored_len()? == len
                || Summary::read(self.store, self.cache, &self.key, self.group)?.offset
                    > EVIDENCE_BYTES_MAX
            {
                return Ok(false);
            }
        }
    }

    /// Returns `true` if the store has the feed up to `end`, or all that counts of a forked feed.
    fn has_reached(&self, end: Tip) -> Result<bool, IngestError> {
        let Self { store, key, .. } = self;
        let Some(seq) = end.len.checked_sub(1) else { return Ok(true) };
        let stored = store.statements(key, seq).next().transpose()?;
        let proofs = KeyProofs::from_iter(&store.key_evidence(key)?);
        // The entries before an anchor count despite an equivocation.
        let needed = proofs.anchor.map_or(0, |(seq, _)| seq + 1);
        Ok(stored.is_some_and(|entry| entry.id() == end.last)
            || proofs.has_equivocated && store.head(key)?.len() >= needed)
    }

    /// Stores the valid start of a feed's file, or of its range after the stored entries.
    fn download(&self, mirror: &Address, pace: Pace, extent: Extent) -> Result<(), Failure> {
        let path = feed_path(&self.key);
        let offset = Summary::read(self.store, self.cache, &self.key, self.group)?.offset;
        let mut room = EVIDENCE_BYTES_MAX.saturating_sub(offset);
        let start = match extent {
            Extent::Whole => 0,
            Extent::AfterStored => offset,
        };
        let opened = self.mirrors.open(mirror, &path, start..u64::MAX, pace)?;
        // Only new entries raise the limit, so a mirror cannot keep this machine busy with others.
        let mut reply = opened.body.take(offset + 3 * BATCH_BYTES as u64);
        let mut buffer = if opened.is_partial { MAGIC.to_vec() } else { Vec::new() };
        loop {
            let read = reply.by_ref().take(BATCH_BYTES as u64).read_to_end(&mut buffer);
            let has_more = matches!(read, Ok(BATCH_BYTES));
            let mut items = Vec::new();
            let parsed = evidence::read(&buffer)
                .and_then(|mut all| all.try_for_each(|item| item.map(|item| items.push(item))));
            // The items before a damaged or missing part are stored in any case.
            let new = self.ingest(items)?.min(room);
            read.map_err(Problem::invalid(&path))?;
            room -= new;
            reply.set_limit(reply.limit() + new);
            let end = match parsed {
                Ok(()) if has_more => buffer.len(),
                Err(EvidenceError::Item { at, .. }) if has_more && at > MAGIC.len() => at,
                Ok(()) => return Ok(()),
                Err(error) => return Err(Problem::invalid(&path)(error).into()),
            };
            buffer.drain(MAGIC.len()..end);
        }
    }

    /// Stores verified items. If this machine's key has signed them elsewhere, it stops signing.
    fn keep(&self, items: Vec<Evidence>) -> Result<Vec<Kept>, IngestError> {
        let keys = Keys::new(self.store.home());
        let seq = self.store.head(&self.key)?.len();
        if items.iter().filter_map(tip).any(|end| end.len > seq)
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

    /// Verifies and stores items. Returns the number of bytes by which the feed has grown.
    fn ingest(&self, items: Vec<UnverifiedEvidence>) -> Result<u64, Failure> {
        let path = feed_path(&self.key);
        if items.iter().any(|item| item.attester() != self.key) {
            return Err(Problem::invalid(&path)("it has an item of another key").into());
        }
        let len = self.store.head(&self.key)?.len();

        let is_old = |item: &_| match item {
            UnverifiedEvidence::Statement(entry) => entry.statement().seq < len,
            _ => false,
        };
        let (mut old, new): (Vec<_>, Vec<_>) = items.into_iter().partition(is_old);
        // Each id covers all earlier entries, so the last of the old ones reveals any fork.
        let mut checked = old.pop().into_iter().chain(new).map(attest::verifier());
        let mut valid = Vec::<Evidence>::new();
        let verified = checked.try_for_each(|item| item.map(|item| valid.push(item)));
        let sizes = Vec::from_iter(valid.iter().map(|item| item.to_bytes().len() as u64));
        let kept = self.keep(valid)?;
        let new = kept
            .iter()
            .zip(sizes)
            .filter(|(kept, _)| matches!(kept, Kept::New))
            .map(|(_, size)| size)
            .sum();
        verified.map_err(Problem::invalid(&path))?;
        for result in kept {
            match result {
                Kept::Refused(error) => return Err(Problem::invalid(&path)(error).into()),
                // The key is to blame for the entries that do not fit after a fork.
                Kept::Equivocation(_) => break,
                Kept::New | Kept::Known => {}
            }
        }
        Ok(new)
    }
}
