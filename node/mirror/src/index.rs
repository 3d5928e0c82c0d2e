//! The index of a long feed (SPEC §25.5). It shows which blocks of the feed can have claims about
//! an action. A *checkpoint* in the feed signs its hash, so a mirror can leave nothing out.

use std::ops::Range;

use attest::outline::Outline;
use local::cache::Cache;
use protocol::{
    evidence::{self, Evidence, MAGIC},
    id::{ActionId, NarHash, StatementId},
    key::AttesterKey,
    limits::EVIDENCE_BYTES_MAX,
    name::Name,
    output::Output,
    release::Release,
    statement::{Body, Signed},
};
use store::{LookupError, Store};

use crate::feed_file::encode;

const LABEL: &[u8] = b"assize index 1\n";

/// The name of the releases that are checkpoints.
pub const CHECKPOINT: &str = attest::outline::CHECKPOINT;

pub(crate) const BLOCK_ENTRIES: usize = 256;
const TAG_BYTES: usize = 4;

/// Minimum number of entries between two checkpoints.
const CHECKPOINT_INTERVAL: usize = 2048;

/// Maximum size of an index, in bytes. The longest feed needs about half of it.
pub(crate) const BYTES_MAX: u64 = 32 << 20;

/// Returns the action of a claim.
pub(crate) fn action(signed: &Signed) -> Option<&ActionId> {
    match &signed.statement().body {
        Body::Built(built) => Some(&built.action),
        Body::Failed(failed) => Some(&failed.action),
        _ => None,
    }
}

/// Returns the start of an action's id, or zeros for an entry that is no claim.
fn tag(action: Option<&ActionId>) -> [u8; TAG_BYTES] {
    action.and_then(|action| action.as_bytes().first_chunk().copied()).unwrap_or_default()
}

/// Returns the hash that a checkpoint signs.
pub(crate) fn signed_hash(signed: &Signed) -> Option<NarHash> {
    let Body::Release(release) = &signed.statement().body else { return None };
    (release.name.as_str() == CHECKPOINT).then_some(release.source.nar)
}

/// Returns `true` for a statement that an index repeats: it is no claim, and no later one replaces it.
pub(crate) fn is_repeated(signed: &Signed) -> bool {
    action(signed).is_none()
        && signed_hash(signed).is_none()
        && trust::results::signed_report(&signed.statement().body).is_none()
}

/// The three lists of an index.
#[derive(Default)]
struct Lists {
    blocks: Vec<u8>,
    tags: Vec<u8>,
    others: Vec<u8>,
}

impl Lists {
    fn entries(&self) -> u64 {
        (self.tags.len() / TAG_BYTES) as u64
    }

    fn add_block(&mut self, block: &[Signed]) {
        let bytes = &encode_statements(block.iter())[MAGIC.len()..];
        self.blocks.extend((bytes.len() as u32).to_le_bytes());
        self.blocks.extend(blake3::hash(bytes).as_bytes());
        self.tags.extend(block.iter().flat_map(|entry| tag(action(entry))));
        self.others.extend(
            &encode_statements(block.iter().filter(|entry| is_repeated(entry)))[MAGIC.len()..],
        );
    }

    fn to_file(&self) -> Vec<u8> {
        [
            LABEL,
            &(self.entries() as u32).to_le_bytes(),
            &self.blocks,
            &self.tags,
            MAGIC,
            &self.others,
        ]
        .concat()
    }

    fn from_file(file: &[u8]) -> Option<Self> {
        let (entries, mut rest) = file.strip_prefix(LABEL)?.split_first_chunk()?;
        let entries = u32::from_le_bytes(*entries) as usize;
        Some(Self {
            blocks: rest
                .split_off(..entries.div_ceil(BLOCK_ENTRIES) * (4 + blake3::OUT_LEN))?
                .into(),
            tags: rest.split_off(..entries * TAG_BYTES)?.into(),
            others: rest.strip_prefix(MAGIC)?.into(),
        })
    }
}

/// Returns the index of the first entries of a feed.
pub fn write(entries: &[Signed]) -> Vec<u8> {
    let mut lists = Lists::default();
    entries.chunks(BLOCK_ENTRIES).for_each(|block| lists.add_block(block));
    lists.to_file()
}

/// Returns the index of the first `len` entries of a stored feed. The cache has that of its full blocks,
/// so that only new entries are read.
fn from_store(
    store: &Store,
    cache: &Cache,
    key: &AttesterKey,
    len: u64,
) -> Result<Vec<u8>, LookupError> {
    let name = format!("index {:?} {key}", store.home());
    let cached = cache.get(name.as_bytes()).unwrap_or_default();
    let (cached_id, file) = cached.split_at_checked(blake3::OUT_LEN).unwrap_or_default();
    let last_id = |lists: &Lists| -> Result<Option<StatementId>, LookupError> {
        let last = store.statements(key, lists.entries().saturating_sub(1)).next().transpose()?;
        Ok(last.map(|last| last.id()))
    };

    let mut lists = Lists::from_file(file).unwrap_or_default();
    if lists.entries() > len || last_id(&lists)?.is_none_or(|id| id.as_bytes() != cached_id) {
        lists = Lists::default();
    }

    let known = lists.entries();
    let mut block = Vec::new();
    for signed in store.statements(key, known).take((len - known) as usize) {
        block.push(signed?);
        if block.len() == BLOCK_ENTRIES {
            lists.add_block(&std::mem::take(&mut block));
        }
    }
    if let Some(id) = last_id(&lists)?.filter(|_| lists.entries() > known) {
        cache.put(name.as_bytes(), &[&id.as_bytes()[..], &lists.to_file()].concat());
    }

    if !block.is_empty() {
        lists.add_block(&block);
    }
    Ok(lists.to_file())
}

fn encode_statements<'s>(statements: impl Iterator<Item = &'s Signed>) -> Vec<u8> {
    encode(statements.cloned().map(Evidence::Statement))
}

/// Returns the checkpoint that should be the next entry of a feed, if one is due.
pub fn checkpoint(feed: &[Signed]) -> Option<Body> {
    let since = feed.iter().rev().take_while(|entry| signed_hash(entry).is_none()).count();
    (since >= CHECKPOINT_INTERVAL).then(|| sign(feed.len() as u64, &write(feed)))
}

/// Like [`checkpoint`], for a feed in the store.
#[doc(hidden)]
pub fn stored_checkpoint(
    store: &Store,
    cache: &Cache,
    key: &AttesterKey,
) -> Result<Option<Body>, LookupError> {
    let last = Outline::read(store, cache, key)?.last_checkpoint;
    let len = store.head(key)?.len();
    if len < last.map_or(0, |last| last.statement().seq + 1) + CHECKPOINT_INTERVAL as u64 {
        return Ok(None);
    }
    Ok(Some(sign(len, &from_store(store, cache, key, len)?)))
}

fn sign(entries: u64, index: &[u8]) -> Body {
    Body::Release(Box::new(Release {
        name: Name::new(CHECKPOINT).expect("the name is valid"),
        version: Name::new(entries.to_string()).expect("a number is a valid name"),
        description: String::new(),
        source: Output { nar: NarHash::from_archive(index), size: index.len() as u64 },
        package: None,
    }))
}

/// Returns the index for a checkpoint of a stored feed, unless that checkpoint is wrong.
pub(crate) fn stored(
    store: &Store,
    cache: &Cache,
    checkpoint: &Signed,
) -> Result<Option<Vec<u8>>, LookupError> {
    let signature = checkpoint.statement();
    let index = from_store(store, cache, &signature.attester, signature.seq)?;
    Ok((Some(NarHash::from_archive(&index)) == signed_hash(checkpoint)).then_some(index))
}

/// Returns the index for the last checkpoint of a feed, unless that checkpoint is wrong.
pub(crate) fn latest(feed: &[Signed]) -> Option<Vec<u8>> {
    let seq = feed.iter().rposition(|entry| signed_hash(entry).is_some())?;
    Some(write(&feed[..seq]))
        .filter(|index| Some(NarHash::from_archive(index)) == signed_hash(&feed[seq]))
}

/// A part of a feed's file.
#[derive(Clone, PartialEq)]
pub(crate) struct Block {
    pub(crate) number: u64,
    pub(crate) bytes: Range<u64>,
    pub(crate) hash: [u8; 32],
}

/// A well-formed index, which may be forged.
pub(crate) struct Index {
    blocks: Vec<Block>,
    tags: Vec<[u8; TAG_BYTES]>,
    /// The statements that are neither claims nor checkpoints.
    pub(crate) others: Vec<evidence::UnverifiedEvidence>,
    /// The offset of the checkpoint in the feed's file.
    pub(crate) end: u64,
}

impl Index {
    pub(crate) fn parse(file: &[u8]) -> Option<Self> {
        let (entries, mut rest) = file.strip_prefix(LABEL)?.split_first_chunk()?;
        let entries = u32::from_le_bytes(*entries) as usize;
        let mut end = MAGIC.len() as u64;
        let mut blocks = Vec::new();
        for number in 0..entries.div_ceil(BLOCK_ENTRIES) as u64 {
            let start = end;
            end += u64::from(u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?));
            blocks.push(Block {
                number,
                bytes: start..end,
                hash: rest.split_off(..32)?.try_into().ok()?,
            });
        }
        let tags = rest.split_off(..entries.checked_mul(TAG_BYTES)?)?.as_chunks().0.to_vec();
        let others = evidence::read(rest).and_then(Iterator::collect).ok()?;
        (end <= EVIDENCE_BYTES_MAX).then_some(Self { blocks, tags, others, end })
    }

    pub(crate) fn entries(&self) -> u64 {
        self.tags.len() as u64
    }

    /// Returns `false` if one action needs more than 8 blocks, or a block exceeds 1 MiB.
    pub(crate) fn is_light(&self) -> bool {
        let all = self
            .tags
            .iter()
            .enumerate()
            .map(|(seq, tag)| (u32::from_le_bytes(*tag), seq / BLOCK_ENTRIES));
        let mut places = Vec::from_iter(all.filter(|(tag, _)| *tag != 0));
        places.sort_unstable();
        places.dedup();
        places.chunk_by(|(a, _), (b, _)| a == b).all(|blocks| blocks.len() <= 8)
            && self.blocks.iter().all(|block| block.bytes.end - block.bytes.start <= 1 << 20)
    }

    /// Returns `true` if this index agrees with an earlier one, and with the entries after that.
    pub(crate) fn extends(&self, old: &Self, later: &[Signed]) -> bool {
        let tags = old.tags.iter().copied().chain(later.iter().map(|entry| tag(action(entry))));
        self.blocks.starts_with(&old.blocks[..old.tags.len() / BLOCK_ENTRIES])
            && tags.zip(&self.tags).all(|(old, new)| old == *new)
    }

    /// Returns the block of an entry, and its place there.
    pub(crate) fn locate(&self, seq: u64) -> Option<(&Block, usize)> {
        Some((self.blocks.get(seq as usize / BLOCK_ENTRIES)?, seq as usize % BLOCK_ENTRIES))
    }

    /// Returns the blocks that can have claims about an action.
    pub(crate) fn blocks(&self, action: &ActionId) -> impl Iterator<Item = &Block> {
        let tag = tag(Some(action));
        let all = self.blocks.iter().zip(self.tags.chunks(BLOCK_ENTRIES));
        all.filter(move |(_, tags)| tags.contains(&tag)).map(|(block, _)| block)
    }
}
