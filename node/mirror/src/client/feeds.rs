//! Brings feeds up to date from all mirrors (SPEC §25.2).

use std::{collections::BTreeSet, io::Read};

use attest::{
    key::{Doubt, Keys},
    summary::Summary,
};
use local::cache::Cache;
use protocol::{
    evidence::{self, Evidence, EvidenceError, KeyProofs, MAGIC, UnverifiedEvidence},
    key::AttesterKey,
    limits::{EVIDENCE_BYTES_MAX, STATEMENT_BYTES_MAX},
};
use store::{IngestError, Kept, Store};
use trust::{group::Document, limits::SUCCESSIONS_MAX};

use super::{Mirrors, Pace, Problem};
use crate::{Address, HEADS, HEADS_BYTES_MAX, feed_file::tip, feed_path, in_parallel};

/// Maximum number of feeds that are downloaded at once.
const THREADS_MAX: usize = 8;

/// Number of bytes that are verified and stored together. An item is shorter.
const BATCH_BYTES: usize = 3 * STATEMENT_BYTES_MAX;

/// A mirror, with the content of its file `heads` if there is a valid one.
type Offer = (Address, Option<Vec<UnverifiedEvidence>>);

/// The outer error is that of this machine, and the inner one that of the mirror.
type Attempt<T = ()> = Result<Result<T, Problem>, IngestError>;

impl Mirrors {
    /// Adds everything that any mirror has about these keys and their successors to the store.
    pub fn update(
        &self,
        store: &Store,
        cache: &Cache,
        group: Option<&Document>,
        mut keys: Vec<AttesterKey>,
    ) -> Result<(), IngestError> {
        let mirrors = self.answering().clone();
        let offers = in_parallel(&mirrors, usize::MAX, |it| (it.clone(), self.heads(it)));
        self.answering().sort_by_key(|it| offers.iter().position(|(mirror, _)| mirror == it));
        let mut seen = BTreeSet::new();
        let mut useful = BTreeSet::new();
        for _ in 0..=SUCCESSIONS_MAX {
            keys.retain(|key| seen.insert(*key));
            let update = |&key: &AttesterKey| {
                Feed { mirrors: self, store, cache, group, key }.update(&offers)
            };
            for suppliers in in_parallel(&keys, THREADS_MAX, update) {
                useful.extend(suppliers?);
            }
            keys = attest::key_statuses(store, keys)?
                .iter()
                .filter_map(|(_, it)| it.successor())
                .collect();
        }
        for (mirror, heads) in &offers {
            if heads.is_none() && !useful.contains(mirror) && self.answering().contains(mirror) {
                self.blame(mirror, Problem::Missing(HEADS.into()));
            }
        }
        Ok(())
    }

    fn heads(&self, mirror: &Address) -> Option<Vec<UnverifiedEvidence>> {
        let parse = |file: Vec<u8>| {
            evidence::read(&file).and_then(Iterator::collect).map_err(Problem::invalid(HEADS))
        };
        match self.read(mirror, HEADS, HEADS_BYTES_MAX).and_then(parse) {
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
    /// Returns the mirrors that have not failed.
    fn update(&self, offers: &[Offer]) -> Result<Vec<Address>, IngestError> {
        let mut useful = Vec::new();
        self.mirrors.each(|mirror, pace| -> Attempt<bool> {
            let attempt = match offers.iter().find(|(it, _)| it == mirror) {
                Some((_, Some(heads))) => self.catch_up(mirror, pace, heads)?,
                // Nothing proves that this mirror has news.
                _ if pace == Pace::Patient && !useful.is_empty() => return Ok(Ok(false)),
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
        let own = heads.iter().filter(|item| item.attester() == *key).cloned();
        let items: Vec<_> = match own.map(attest::verifier()).collect() {
            Ok(items) => items,
            Err(error) => return Ok(Err(Problem::invalid(HEADS)(error))),
        };
        let (len, last) = items.iter().filter_map(tip).max().unzip();
        self.keep(items)?;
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
            Ok(()) if !is_done()? => {
                Err(Problem::invalid(&feed_path(key))("it lacks entries that `heads` announces"))
            }
            result => result,
        })
    }

    /// Stores the valid start of a feed's file, or of its range after the stored entries.
    fn download(&self, mirror: &Address, pace: Pace, is_range: bool) -> Attempt {
        let path = feed_path(&self.key);
        let offset = Summary::read(self.store, self.cache, &self.key, self.group)?.offset;
        let mut room = EVIDENCE_BYTES_MAX.saturating_sub(offset);
        // Only new entries raise the limit, so a mirror cannot keep this machine busy with others.
        let mut reply =
            match self.mirrors.open(mirror, &path, if is_range { offset } else { 0 }, pace) {
                Ok(reply) => reply.take(offset + 3 * BATCH_BYTES as u64),
                Err(problem) => return Ok(Err(problem)),
            };
        let mut buffer = if reply.get_ref().is_partial() { MAGIC.to_vec() } else { Vec::new() };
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
