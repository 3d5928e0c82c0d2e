//! Claims, stored in sorted blocks. A claim is what a statement says about an action. Each block is
//! one sled entry.
//!
//! ```text
//! key              value
//! 'c'              claims, sorted      the first block
//! 'c' claim        claims, sorted      any other block; the key is its first claim at the time of the split
//!
//! claim            action, location, outcome (60 bytes)
//! ```
//!
//! A block contains the claims from its own key up to the key of the next block. A full block is
//! split in two. The blocks are therefore the lowest level of a tree whose upper levels are managed
//! by sled. Storing claims in blocks is cheaper than storing them separately, because sled has
//! fewer entries to manage.
//!
//! The claims about one action are in journal order, so a new claim follows the existing ones.
//! Comparing it with the previous claim shows whether the two contradict each other.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

use protocol::id::ActionId;

use super::{
    db::{Db, IndexError, Pair},
    format::{CLAIM, VALUE_BYTES_MAX},
};
use crate::{index_update::Outcome, journal::Location};

/// Length of an encoded claim, in bytes.
const CLAIM_BYTES: usize = 32 + Location::BYTES + Outcome::BYTES;

/// Maximum number of claims in a block. A full block is 960 bytes long. Larger blocks would make
/// additions slightly cheaper but lookups more expensive, because sled reads sixteen entries even
/// if only one is needed.
const CLAIMS_PER_BLOCK_MAX: usize = 16;

const _: () = assert!(
    CLAIMS_PER_BLOCK_MAX * CLAIM_BYTES <= VALUE_BYTES_MAX,
    "sled can store a block of claims without a leak"
);

/// A statement's claim about the outcome of an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) action: ActionId,
    pub(crate) at: Location,
    pub(crate) outcome: Outcome,
}

impl Claim {
    /// Returns the key for a block that starts with this claim.
    pub(super) fn key(&self) -> Vec<u8> {
        [&[CLAIM], &self.bytes()[..]].concat()
    }

    fn bytes(&self) -> [u8; CLAIM_BYTES] {
        let mut bytes = [0; CLAIM_BYTES];
        bytes[..32].copy_from_slice(self.action.as_bytes());
        bytes[32..][..Location::BYTES].copy_from_slice(&self.at.to_bytes());
        bytes[32 + Location::BYTES..].copy_from_slice(&self.outcome.0);
        bytes
    }

    fn read(bytes: &[u8; CLAIM_BYTES]) -> Option<Self> {
        let (action, rest) = bytes.split_first_chunk::<32>()?;
        let (at, outcome) = rest.split_first_chunk::<{ Location::BYTES }>()?;
        Some(Self {
            action: ActionId::from_bytes(*action),
            at: Location::from_bytes(at)?,
            outcome: Outcome(outcome.try_into().ok()?),
        })
    }
}

/// Decodes the claims in a block.
pub(super) fn read(block: &[u8]) -> Result<Vec<Claim>, IndexError> {
    let (claims, []) = block.as_chunks() else { return Err(IndexError::InvalidValue) };
    claims.iter().map(Claim::read).collect::<Option<_>>().ok_or(IndexError::InvalidValue)
}

/// Panics if a block has the wrong number of claims, or if a lookup would miss a claim because it
/// is in the wrong block.
pub(super) fn check(db: &Db) {
    let blocks = db.scan(vec![CLAIM], false).collect::<Result<Vec<_>, _>>();
    let blocks = blocks.expect("the index is readable");
    let ends = blocks.iter().skip(1).map(|(key, _)| &key[..]).chain([&[CLAIM + 1][..]]);
    for ((start, block), end) in blocks.iter().zip(ends) {
        let claims = read(block).expect("all claims are valid");
        assert!((1..=CLAIMS_PER_BLOCK_MAX).contains(&claims.len()), "{} claims", claims.len());
        let belongs_here = |claim: &Claim| (&start[..]..end).contains(&&claim.key()[..]);
        assert!(claims.iter().all(belongs_here), "a claim is in the wrong block");
    }
}

/// Returns the last block whose key is not greater than `key`.
pub(super) fn containing_block(db: &Db, key: &[u8]) -> Result<Option<Pair>, IndexError> {
    db.with(|db| db.range(&[CLAIM][..]..=key).next_back().transpose())
}

/// Returns a key that is greater than the keys of all claims about an action.
pub(super) fn key_after(action: &ActionId) -> Vec<u8> {
    [&[CLAIM], &action.as_bytes()[..], &[0xff; CLAIM_BYTES - 32]].concat()
}

/// The blocks that changed while claims were being added.
pub(super) struct Blocks<'d> {
    db: &'d Db,
    changed: BTreeMap<Vec<u8>, Vec<[u8; CLAIM_BYTES]>>,
    /// The blocks that were split off, each mapped to its original block.
    split_from: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The number of blocks that were split off from each original block.
    split_counts: BTreeMap<Vec<u8>, usize>,
    /// The maximum of `split_counts`.
    split_count_max: usize,
    /// Actions with a claim that contradicts the previous one.
    disputed: BTreeSet<ActionId>,
}

impl<'d> Blocks<'d> {
    pub(super) fn new(db: &'d Db) -> Self {
        Self {
            db,
            changed: BTreeMap::new(),
            split_from: BTreeMap::new(),
            split_counts: BTreeMap::new(),
            split_count_max: 0,
            disputed: BTreeSet::new(),
        }
    }

    pub(super) fn add(&mut self, claim: &Claim) -> Result<(), IndexError> {
        let bytes = claim.bytes();
        let key = self.load_block([&[CLAIM], &bytes[..]].concat())?;
        let block = self.changed.get_mut(&key).ok_or(IndexError::InvalidValue)?;
        let at = match block.binary_search(&bytes) {
            // The claim has already been applied.
            Ok(_) => return Ok(()),
            Err(at) => at,
        };
        let before = at.checked_sub(1).and_then(|before| Claim::read(&block[before]));
        if before
            .is_some_and(|before| before.action == claim.action && before.outcome != claim.outcome)
        {
            self.disputed.insert(claim.action);
        }
        block.insert(at, bytes);
        if block.len() > CLAIMS_PER_BLOCK_MAX {
            let upper = block.split_off(CLAIMS_PER_BLOCK_MAX / 2);
            let half = [&[CLAIM], &upper[0][..]].concat();
            let whole = self.split_from.get(&key).cloned().unwrap_or(key);
            let count = self.split_counts.entry(whole.clone()).or_default();
            *count += 1;
            self.split_count_max = self.split_count_max.max(*count);
            self.split_from.insert(half.clone(), whole);
            self.changed.insert(half, upper);
        }
        Ok(())
    }

    /// Returns the key of the block to which a claim belongs. Loads the block from sled if
    /// necessary.
    fn load_block(&mut self, claim: Vec<u8>) -> Result<Vec<u8>, IndexError> {
        let up_to_claim = (Bound::Unbounded, Bound::Included(&claim[..]));
        let nearest = self.changed.range::<[u8], _>(up_to_claim).next_back();
        if let Some((key, block)) = nearest
            && block.last().is_some_and(|last| claim[1..] <= last[..])
        {
            // The claim lies between two claims in this block, so no other block can contain it,
            // and there is no need to read from sled.
            return Ok(key.clone());
        }
        let nearest = nearest.map(|(key, _)| key);
        let known = containing_block(self.db, &claim)?;
        match (nearest, known) {
            (Some(nearest), Some((key, _))) if **nearest >= *key => Ok(nearest.clone()),
            (_, Some((key, block))) => {
                let (claims, []) = block.as_chunks() else { return Err(IndexError::InvalidValue) };
                // Leave room for new claims.
                let mut block = Vec::with_capacity(CLAIMS_PER_BLOCK_MAX + 1);
                block.extend_from_slice(claims);
                self.changed.insert(key.to_vec(), block);
                Ok(key.to_vec())
            }
            (Some(nearest), None) => Ok(nearest.clone()),
            (None, None) => {
                self.changed.insert(vec![CLAIM], Vec::new());
                Ok(vec![CLAIM])
            }
        }
    }

    /// Returns the maximum number of blocks that were split off from a single block.
    pub(super) fn split_count_max(&self) -> usize {
        self.split_count_max
    }

    /// Returns the number of changed entries.
    pub(super) fn changed(&self) -> usize {
        self.changed.len() + self.disputed.len()
    }

    /// Returns the changed blocks in key order, and the disputed actions. A block's flag is `true`
    /// if the block was split off from the one before it.
    pub(super) fn finish(
        self,
    ) -> (impl Iterator<Item = (Vec<u8>, Vec<u8>, bool)>, BTreeSet<ActionId>) {
        let Self { changed, split_from, disputed, .. } = self;
        let blocks = changed.into_iter().map(move |(key, claims)| {
            let is_half = split_from.contains_key(&key);
            (key, claims.into_flattened(), is_half)
        });
        (blocks, disputed)
    }
}
