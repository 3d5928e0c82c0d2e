//! The light client (SPEC §25.5): downloads only those blocks of long feeds that a verdict needs.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    io::Read as _,
    ops::Range,
    sync::{Arc, Mutex},
};

use attest::judgement::Excerpts;
use local::cache::Cache;
use protocol::{
    evidence::{KeyProofs, MAGIC},
    feed::Head,
    id::ActionId,
    key::AttesterKey,
    statement::Signed,
};
use store::{LookupError, Store};
use trust::limits::SUCCESSIONS_MAX;

use super::{Mirrors, Outcome, Pace, Problem, lock};
use crate::{
    Address,
    excerpt::{Excerpt, TAIL_ENTRIES_MAX, is_sound, statements, successor},
    feed_file::Tip,
    feed_path, in_parallel,
    index::{self, Block, Index},
    index_path, read_limited, segments,
};

/// Maximum size of an excerpt's tail, in bytes.
const RANGE_BYTES_MAX: u64 = 8 << 20;

/// Maximum number of blocks that are downloaded at once.
const THREADS_MAX: usize = 8;

impl Mirrors {
    /// Downloads a range of a feed's file. A mirror that cannot send ranges counts as lacking it.
    fn range(
        &self,
        mirror: &Address,
        key: &AttesterKey,
        part: Range<u64>,
        pace: Pace,
    ) -> Result<Vec<u8>, Problem> {
        let path = feed_path(key);
        let limit = RANGE_BYTES_MAX.min(part.end - part.start);
        let reply = self.open(mirror, &path, part, pace)?;
        if !reply.is_partial {
            return Err(Problem::Missing(path));
        }
        read_limited(reply.body, limit).map_err(Problem::invalid(&path))
    }

    /// Returns a mirror's excerpt of a feed. With `known`, only the new entries are downloaded.
    pub(super) fn excerpt(
        &self,
        mirror: &Address,
        pace: Pace,
        key: &AttesterKey,
        known: Option<&Excerpt>,
        end: Tip,
    ) -> Result<Excerpt, Problem> {
        let path = index_path(key);
        let wrong = || Problem::invalid(&path)("it does not match the feed");
        let (index, mut range) = match known {
            Some(known) => (known.index_file.clone(), known.range()),
            None => (self.read(mirror, &path, index::BYTES_MAX, pace)?, Vec::new()),
        };
        let parsed = Index::parse(&index).ok_or_else(wrong)?;
        let next = known.map_or(parsed.entries(), |known| known.head().len());

        match self.entries(mirror, pace, key, next..end.len.min(next + TAIL_ENTRIES_MAX)) {
            Ok(entries) if !entries.is_empty() => {
                range.extend(&segments::to_file(&entries)[MAGIC.len()..])
            }
            Ok(_) | Err(Problem::Missing(_)) => {
                range.extend(self.range(
                    mirror,
                    key,
                    parsed.end + range.len() as u64..u64::MAX,
                    pace,
                )?);
            }
            Err(problem) => return Err(problem),
        }
        Excerpt::verify(key, index, &range).ok_or_else(wrong)
    }

    /// Returns `true` if an excerpt has the end of another copy of its feed, and may continue it.
    pub(super) fn covers(&self, cache: &Cache, excerpt: &Excerpt, Tip { len, last }: Tip) -> bool {
        let Some(seq) = len.checked_sub(1) else { return true };
        if let Some(at) = seq.checked_sub(excerpt.index.entries()) {
            return excerpt.tail.get(at as usize).is_some_and(|entry| entry.id() == last);
        }
        excerpt.index.locate(seq).is_some_and(|(block, at)| {
            let entries = load_block(Some(self), cache, &excerpt.head().attester(), block)
                .unwrap_or_default();
            entries
                .get(at)
                .is_some_and(|entry| entry.id() == last && !Head::after(entry).has_ended())
        })
    }

    /// Downloads a block from the first mirror whose copy has the hash that the index names.
    fn block(&self, key: &AttesterKey, block: &Block) -> Option<Vec<u8>> {
        let mut found = None;
        let mut suspects = Vec::new();
        let Ok(_) = self.try_each::<Infallible>(Pace::Slow, |mirror, pace| {
            match self.block_bytes(mirror, pace, key, block) {
                Ok(bytes) if blake3::hash(&bytes) == block.hash => {
                    found = Some(bytes);
                    return Ok(Outcome::Done);
                }
                Ok(bytes) if block.bytes.start + bytes.len() as u64 == block.bytes.end => {
                    suspects.push(mirror.clone())
                }
                // The mirror's copy ends earlier.
                Ok(_) | Err(Problem::Missing(_)) => {}
                Err(problem) => return Ok(Outcome::Failed(problem)),
            }
            Ok(Outcome::Continue)
        });
        // Unless a mirror has the block, the index may be false, and the suspects may be right.
        let bytes = found?;
        for mirror in &suspects {
            self.blame(mirror, hash_mismatch(key));
        }
        Some(bytes)
    }

    /// Downloads a block as a range of the feed's file, or else as the start of a segment.
    fn block_bytes(
        &self,
        mirror: &Address,
        pace: Pace,
        key: &AttesterKey,
        block: &Block,
    ) -> Result<Vec<u8>, Problem> {
        let len = (block.bytes.end - block.bytes.start) as usize;
        match self.range(mirror, key, block.bytes.clone(), pace) {
            // A mirror that has changed to segments keeps its old file.
            Ok(bytes) if bytes.len() < len => {}
            Err(Problem::Missing(_)) => {}
            result => return result,
        }
        let file = self.segment_file(mirror, pace, key, block.number)?;
        Ok(file.into_iter().skip(MAGIC.len()).take(len).collect())
    }

    /// Returns the entries before an excerpt. Its checkpoint covers them, so the index plays no part.
    fn early_entries(&self, key: &AttesterKey, excerpt: &Excerpt) -> Loaded {
        let mut found = None;
        let Ok(_) = self.try_each::<Infallible>(Pace::Slow, |mirror, pace| {
            Ok(match self.read_early_entries(mirror, pace, key, excerpt) {
                Ok(entries) => {
                    found = Some(entries.into());
                    Outcome::Done
                }
                Err(Problem::Missing(_)) => Outcome::Continue,
                Err(problem) => Outcome::Failed(problem),
            })
        });
        found
    }

    fn read_early_entries(
        &self,
        mirror: &Address,
        pace: Pace,
        key: &AttesterKey,
        excerpt: &Excerpt,
    ) -> Result<Vec<Signed>, Problem> {
        let entries = match self.entries(mirror, pace, key, 0..excerpt.index.entries()) {
            Ok(entries) if entries.len() as u64 == excerpt.index.entries() => entries,
            Ok(_) | Err(Problem::Missing(_)) => {
                self.start_of_file(mirror, pace, key, excerpt.index.end)?
            }
            Err(problem) => return Err(problem),
        };

        let mut head = Head::empty(*key);
        for entry in entries.iter().chain(&excerpt.tail) {
            head = head.follow(entry).map_err(|_| hash_mismatch(key))?;
        }
        Ok(entries)
    }

    fn start_of_file(
        &self,
        mirror: &Address,
        pace: Pace,
        key: &AttesterKey,
        len: u64,
    ) -> Result<Vec<Signed>, Problem> {
        let path = feed_path(key);
        let mut file = Vec::new();
        let body = self.open(mirror, &path, 0..u64::MAX, pace)?.body;
        body.take(len).read_to_end(&mut file).map_err(Problem::invalid(&path))?;
        if (file.len() as u64) < len {
            return Err(Problem::Missing(path));
        }
        Ok(statements(key, &file[MAGIC.len()..]))
    }
}

fn hash_mismatch(key: &AttesterKey) -> Problem {
    Problem::invalid(&feed_path(key))("a block has another hash")
}

/// Returns the entry of the cache that marks a key whose index was false.
pub(super) fn distrust_key(key: &AttesterKey) -> Vec<u8> {
    format!("false index {key}").into()
}

/// The statements of a block, or `None` if no mirror has supplied it.
type Loaded = Option<Arc<[Signed]>>;

/// Returns a block from the cache, or else from the mirrors.
fn load_block(
    mirrors: Option<&Mirrors>,
    cache: &Cache,
    key: &AttesterKey,
    block: &Block,
) -> Loaded {
    let name = [b"block ", &block.hash[..]].concat();
    let download = || mirrors?.block(key, block).inspect(|bytes| cache.put(&name, bytes));
    cache.get(&name).or_else(download).map(|bytes| statements(key, &bytes).into())
}

/// Receives a key whose claims about an action are unavailable.
type OnMissing = Box<dyn Fn(&AttesterKey) + Send + Sync>;

/// The excerpts that go beyond the feeds in a store.
pub struct LightFeeds {
    excerpts: BTreeMap<AttesterKey, Excerpt>,
    mirrors: Option<Arc<Mirrors>>,
    cache: Cache,
    /// The blocks that have been asked for, by feed and hash.
    blocks: Mutex<BTreeMap<(AttesterKey, [u8; 32]), Loaded>>,
    /// The entries before the checkpoint, of each feed with an unavailable block.
    early_entries: Mutex<BTreeMap<AttesterKey, Loaded>>,
    on_missing: OnMissing,
    /// Receives a key that has signed a false index.
    #[doc(hidden)]
    pub on_false_index: OnMissing,
}

impl LightFeeds {
    /// Without mirrors, only cached blocks are used.
    pub fn load(
        store: &Store,
        cache: &Cache,
        voters: Vec<AttesterKey>,
        mirrors: Option<Arc<Mirrors>>,
        on_missing: OnMissing,
    ) -> Result<Self, LookupError> {
        let mut excerpts = BTreeMap::new();
        for mut key in voters {
            for _ in 0..=SUCCESSIONS_MAX {
                let len = store.head(&key)?.len();
                let is_sound = is_sound(&KeyProofs::from_iter(&store.key_evidence(&key)?));
                let excerpt = Excerpt::load(store, &key)
                    .filter(|excerpt| is_sound && excerpt.head().len() > len);
                let next = successor(store, &key, excerpt.as_ref())?;
                excerpts.extend(excerpt.map(|excerpt| (key, excerpt)));
                let Some(next) = next else { break };
                key = next;
            }
        }
        Ok(Self {
            excerpts,
            mirrors,
            cache: cache.clone(),
            blocks: Mutex::default(),
            early_entries: Mutex::default(),
            on_missing,
            on_false_index: Box::new(|_| {}),
        })
    }

    /// Returns all entries before the checkpoint, and checks the index against them.
    fn early_entries(&self, key: &AttesterKey) -> Loaded {
        let excerpt = &self.excerpts[key];
        let download = || {
            let entries = self.mirrors.as_ref()?.early_entries(key, excerpt)?;
            if index::write(&entries) != excerpt.index_file {
                self.cache.put(&distrust_key(key), &[]);
                (self.on_false_index)(key);
            }
            Some(entries)
        };
        lock(&self.early_entries).entry(*key).or_insert_with(download).clone()
    }

    /// Returns the claims of each feed, or `None` for a feed that has an unavailable one.
    fn claims_by_feed(&self, action: &ActionId) -> Vec<Option<Vec<Signed>>> {
        let mut loaded = lock(&self.blocks);
        let mut new = Vec::new();
        for (key, excerpt) in &self.excerpts {
            for block in excerpt.index.blocks(action) {
                if !loaded.contains_key(&(*key, block.hash)) {
                    new.push((*key, block));
                }
            }
        }
        loaded.extend(in_parallel(&new, THREADS_MAX, |(key, block)| {
            ((*key, block.hash), load_block(self.mirrors.as_deref(), &self.cache, key, block))
        }));
        let claims = |(key, excerpt): (&AttesterKey, &Excerpt)| {
            let blocks: Option<Vec<_>> = excerpt
                .index
                .blocks(action)
                .map(|block| loaded[&(*key, block.hash)].clone())
                .collect();
            let Some(parts) = blocks.or_else(|| Some(vec![self.early_entries(key)?])) else {
                (self.on_missing)(key);
                return None;
            };
            let statements = parts.iter().flat_map(|part| part.iter()).chain(&excerpt.tail);
            Some(
                statements
                    .filter(|signed| index::action(signed) == Some(action))
                    .cloned()
                    .collect(),
            )
        };
        self.excerpts.iter().map(claims).collect()
    }
}

impl Excerpts for LightFeeds {
    fn feeds(&self) -> Vec<(Head, &[Signed])> {
        self.excerpts.values().map(|excerpt| (excerpt.head(), &excerpt.others[..])).collect()
    }

    fn claims(&self, action: &ActionId) -> Option<Vec<Signed>> {
        Some(self.claims_by_feed(action).into_iter().collect::<Option<Vec<_>>>()?.concat())
    }

    fn available_claims(&self, action: &ActionId) -> Option<Vec<Signed>> {
        Some(self.claims_by_feed(action).into_iter().flatten().flatten().collect())
    }
}
