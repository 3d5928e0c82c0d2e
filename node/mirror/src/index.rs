//! The index of a long feed (SPEC §25.5). It shows which blocks of the feed can have claims about
//! an action. A *checkpoint* in the feed signs its hash, so a mirror can leave nothing out.

use std::ops::Range;

use protocol::{
    evidence::{self, Evidence, MAGIC},
    id::{ActionId, NarHash},
    limits::EVIDENCE_BYTES_MAX,
    name::Name,
    output::Output,
    release::Release,
    statement::{Body, Signed},
};

use crate::feed_file::encode;

const LABEL: &[u8] = b"assize index 1\n";

/// The name of the releases that are checkpoints.
pub const CHECKPOINT: &str = "assize-feed-index";

const BLOCK_ENTRIES: usize = 256;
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

/// Returns the index of the first entries of a feed.
pub fn write(entries: &[Signed]) -> Vec<u8> {
    let mut index = [LABEL, &(entries.len() as u32).to_le_bytes()].concat();
    for block in entries.chunks(BLOCK_ENTRIES) {
        let bytes = &encode_statements(block.iter())[MAGIC.len()..];
        index.extend((bytes.len() as u32).to_le_bytes());
        index.extend(blake3::hash(bytes).as_bytes());
    }
    index.extend(entries.iter().flat_map(|entry| tag(action(entry))));
    let others =
        entries.iter().filter(|entry| action(entry).is_none() && signed_hash(entry).is_none());
    index.extend(encode_statements(others));
    index
}

fn encode_statements<'s>(statements: impl Iterator<Item = &'s Signed>) -> Vec<u8> {
    encode(statements.cloned().map(Evidence::Statement))
}

/// Returns the checkpoint that should be the next entry of a feed, if one is due.
pub fn checkpoint(feed: &[Signed]) -> Option<Body> {
    let since = feed.iter().rev().take_while(|entry| signed_hash(entry).is_none()).count();
    let index = (since >= CHECKPOINT_INTERVAL).then(|| write(feed))?;
    Some(Body::Release(Box::new(Release {
        name: Name::new(CHECKPOINT).ok()?,
        version: Name::new(feed.len().to_string()).ok()?,
        description: String::new(),
        source: Output { nar: NarHash::from_archive(&index), size: index.len() as u64 },
        package: None,
    })))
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
        for _ in 0..entries.div_ceil(BLOCK_ENTRIES) {
            let start = end;
            end += u64::from(u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?));
            blocks.push(Block { bytes: start..end, hash: rest.split_off(..32)?.try_into().ok()? });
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
