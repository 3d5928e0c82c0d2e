//! The light client (SPEC §25.5): downloads only those blocks of long feeds that a verdict needs.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    ops::Range,
    sync::{Arc, Mutex, PoisonError},
};

use attest::judgement::Excerpts;
use local::cache::Cache;
use protocol::{
    evidence::KeyProofs,
    feed::Head,
    id::{ActionId, StatementId},
    key::AttesterKey,
    statement::Signed,
};
use store::{LookupError, Store};
use trust::limits::SUCCESSIONS_MAX;

use super::{Mirrors, Pace, Problem};
use crate::{
    Address,
    excerpt::{Excerpt, is_sound, statements, successor},
    feed_path, in_parallel,
    index::{self, Block, Index},
    index_path, read_limited,
};

/// Maximum size of an excerpt's tail, in bytes.
const RANGE_BYTES_MAX: u64 = 8 << 20;

/// Maximum number of blocks that are downloaded at once.
const THREADS_MAX: usize = 8;

impl Mirrors {
    fn range(
        &self,
        mirror: &Address,
        key: &AttesterKey,
        part: Range<u64>,
        pace: Pace,
    ) -> Result<Vec<u8>, Problem> {
        let path = feed_path(key);
        let limit = RANGE_BYTES_MAX.min(part.end - part.start);
        match self.open(mirror, &path, part, pace)? {
            reply if reply.is_partial() => {
                read_limited(reply, limit).map_err(Problem::invalid(&path))
            }
            _ => Err(Problem::Missing(path)),
        }
    }

    /// Returns a mirror's excerpt of a feed. With `known`, only the new entries are downloaded.
    pub(super) fn excerpt(
        &self,
        mirror: &Address,
        pace: Pace,
        key: &AttesterKey,
        known: Option<&Excerpt>,
    ) -> Result<Excerpt, Problem> {
        let path = index_path(key);
        let wrong = || Problem::invalid(&path)("it does not match the feed");
        let (index, mut range) = match known {
            Some(known) => (known.index_file.clone(), known.range()),
            None => {
                let reply = self.open(mirror, &path, 0..u64::MAX, pace)?;
                (
                    read_limited(reply, index::BYTES_MAX).map_err(Problem::invalid(&path))?,
                    Vec::new(),
                )
            }
        };
        let from = Index::parse(&index).ok_or_else(wrong)?.end + range.len() as u64;
        range.extend(self.range(mirror, key, from..u64::MAX, pace)?);
        Excerpt::verify(key, index, &range).ok_or_else(wrong)
    }

    /// Returns `true` if an excerpt has the end of another copy of its feed, and may continue it.
    pub(super) fn covers(
        &self,
        cache: &Cache,
        excerpt: &Excerpt,
        (len, last): (u64, StatementId),
    ) -> bool {
        let Some(seq) = len.checked_sub(1) else { return true };
        if let Some(at) = seq.checked_sub(excerpt.index.entries()) {
            return excerpt.tail.get(at as usize).is_some_and(|it| it.id() == last);
        }
        excerpt.index.locate(seq).is_some_and(|(block, at)| {
            let entries =
                load(Some(self), cache, &excerpt.head().attester(), block).unwrap_or_default();
            entries.get(at).is_some_and(|it| it.id() == last && !Head::after(it).has_ended())
        })
    }

    fn block(&self, key: &AttesterKey, block: &Block) -> Option<Vec<u8>> {
        let mut found = None;
        let Ok(_) = self.each::<Infallible>(|mirror, pace| {
            Ok(match self.range(mirror, key, block.bytes.clone(), pace) {
                Ok(bytes) if blake3::hash(&bytes) == block.hash => {
                    found = Some(bytes);
                    Ok(true)
                }
                Ok(bytes) if block.bytes.start + bytes.len() as u64 == block.bytes.end => {
                    Err(Problem::invalid(&feed_path(key))("a block has another hash"))
                }
                // The mirror's copy ends earlier.
                Ok(_) | Err(Problem::Missing(_)) => Ok(false),
                Err(problem) => Err(problem),
            })
        });
        found
    }
}

/// The statements of a block, or `None` if no mirror has supplied it.
type Loaded = Option<Arc<[Signed]>>;

fn load(mirrors: Option<&Mirrors>, cache: &Cache, key: &AttesterKey, block: &Block) -> Loaded {
    let name = [b"block ", &block.hash[..]].concat();
    let download = || mirrors?.block(key, block).inspect(|it| cache.put(&name, it));
    cache.get(&name).or_else(download).map(|bytes| statements(key, &bytes).into())
}

/// Receives a key whose claims about an action are unavailable.
type OnMissing = Box<dyn Fn(&AttesterKey) + Send + Sync>;

/// The excerpts that go beyond the feeds in a store.
pub struct LightFeeds {
    excerpts: BTreeMap<AttesterKey, Excerpt>,
    mirrors: Option<Arc<Mirrors>>,
    cache: Cache,
    blocks: Mutex<BTreeMap<(AttesterKey, [u8; 32]), Loaded>>,
    on_missing: OnMissing,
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
                let excerpt =
                    Excerpt::load(store, &key).filter(|it| is_sound && it.head().len() > len);
                let next = successor(store, &key, excerpt.as_ref())?;
                excerpts.extend(excerpt.map(|it| (key, it)));
                let Some(next) = next else { break };
                key = next;
            }
        }
        Ok(Self { excerpts, mirrors, cache: cache.clone(), blocks: Mutex::default(), on_missing })
    }
}

impl Excerpts for LightFeeds {
    fn feeds(&self) -> Vec<(Head, &[Signed])> {
        self.excerpts.values().map(|it| (it.head(), &it.others[..])).collect()
    }

    fn claims(&self, action: &ActionId) -> Option<Vec<Signed>> {
        let mut claims = Vec::new();
        let mut loaded = self.blocks.lock().unwrap_or_else(PoisonError::into_inner);
        let wanted = Vec::from_iter(
            self.excerpts.iter().map(|(key, it)| (*key, Vec::from_iter(it.index.blocks(action)))),
        );
        let all = wanted.iter().flat_map(|(key, blocks)| blocks.iter().map(move |it| (*key, *it)));
        let new =
            Vec::from_iter(all.filter(|(key, block)| !loaded.contains_key(&(*key, block.hash))));
        loaded.extend(in_parallel(&new, THREADS_MAX, |(key, block)| {
            ((*key, block.hash), load(self.mirrors.as_deref(), &self.cache, key, block))
        }));
        for (key, blocks) in wanted {
            let found = Vec::from_iter(
                blocks.iter().filter_map(|it| loaded.get(&(key, it.hash))?.as_deref()),
            );
            if found.len() < blocks.len() {
                (self.on_missing)(&key);
                return None;
            }
            let statements = found.into_iter().flatten().chain(&self.excerpts[&key].tail);
            claims.extend(statements.filter(|it| index::action(it) == Some(action)).cloned());
        }
        Some(claims)
    }
}
