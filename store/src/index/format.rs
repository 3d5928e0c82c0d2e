//! The keys and values of the index. Integers are big-endian, so that keys sort numerically.
//!
//! ```text
//! key                          value
//! 'a' action                   location of its Action        (12 bytes: segment, offset, length)
//! 'r' action                   location of its latest Built
//! 'o' location of a Built      action
//! 'm' nar action               location of a Built
//! 'p' name of a pin            location of its Pinned
//! 's' attester seq/64          locations of 64 consecutive statements; zeros where there is none
//! 'c' claim                    a block of claims, sorted by action: see `claims.rs`
//! 'd' action                   empty: there are contradictory claims about this action
//! 'k' attester location        empty: this evidence affects whether the key's votes count
//! 'v' attester                 location of the revocation that counts
//! '!'                          the progress marker: `Applied`
//! ```

use std::ops::Range;

use protocol::{
    id::{ActionId, NarHash},
    key::AttesterKey,
};

use super::db::IndexError;
use crate::journal::Location;

/// Version of the index format, which is described at the top of this file. An index with a
/// different version is rebuilt.
///
/// It also changes whenever more records can be decoded, because an older index lacks them.
pub(super) const VERSION: u8 = 5;

/// Maximum length of a value. sled can permanently leak the space used by longer values.
pub(super) const VALUE_BYTES_MAX: usize = 4096;

/// Number of statements in a block, which is one sled entry of 768 bytes. Feeds have no gaps, so
/// consecutive statements can share an entry. This saves time, because accessing a sled entry takes
/// as long as decoding ten statements.
const STATEMENTS_PER_BLOCK: u64 = 64;

const _: () = assert!(
    STATEMENTS_PER_BLOCK as usize * Location::BYTES <= VALUE_BYTES_MAX,
    "sled can store a block of statements without a leak"
);

pub(super) const ACTION: u8 = b'a';
pub(super) const REALISATION: u8 = b'r';
pub(super) const ORDER: u8 = b'o';
pub(super) const PRODUCER: u8 = b'm';
pub(super) const PIN: u8 = b'p';
pub(super) const STATEMENT: u8 = b's';
pub(super) const CLAIM: u8 = b'c';
pub(super) const DISPUTED: u8 = b'd';
pub(super) const KEY_EVIDENCE: u8 = b'k';
pub(super) const REVOCATION: u8 = b'v';
pub(super) const APPLIED: &[u8] = b"!";

/// The index's progress marker, which identifies the journal and the last record that has been
/// applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Applied {
    /// The journal's id.
    pub(crate) journal: [u8; 16],
    /// The last record that was applied.
    pub(crate) last: Location,
    /// The checksum of the last applied record.
    pub(crate) crc: u32,
    /// The machine's boot id when the record was applied, or zeros if the id is unknown.
    pub(crate) boot: [u8; 16],
}

impl Applied {
    pub(super) fn to_bytes(self) -> Vec<u8> {
        [&[VERSION], &self.journal[..], &self.last.to_bytes(), &self.crc.to_be_bytes(), &self.boot]
            .concat()
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (_version, rest) = bytes.split_first()?;
        let (journal, rest) = rest.split_first_chunk::<16>()?;
        let (last, rest) = rest.split_first_chunk::<{ Location::BYTES }>()?;
        let (crc, rest) = rest.split_first_chunk::<4>()?;
        Some(Self {
            journal: *journal,
            last: Location::from_bytes(last)?,
            crc: u32::from_be_bytes(*crc),
            boot: rest.try_into().ok()?,
        })
    }
}

pub(super) fn key(kind: u8, rest: &[u8]) -> Vec<u8> {
    [&[kind], rest].concat()
}

pub(super) fn producer_key(nar: &NarHash, action: &ActionId) -> Vec<u8> {
    [&[PRODUCER], &nar.as_bytes()[..], action.as_bytes()].concat()
}

pub(super) fn key_evidence_key(attester: &AttesterKey, at: Location) -> Vec<u8> {
    [&[KEY_EVIDENCE], &attester.as_bytes()[..], &at.to_bytes()].concat()
}

/// Returns the key of the block that contains the statement `seq` of a feed.
pub(super) fn block_key(attester: &AttesterKey, seq: u64) -> Vec<u8> {
    [&[STATEMENT], &attester.as_bytes()[..], &(seq / STATEMENTS_PER_BLOCK).to_be_bytes()].concat()
}

/// Returns the byte range of a statement's location in its block.
pub(super) fn slot(seq: u64) -> Range<usize> {
    let start = (seq % STATEMENTS_PER_BLOCK) as usize * Location::BYTES;
    start..start + Location::BYTES
}

/// Returns `true` if this slot of a block is empty, which means that it contains no location.
pub(super) fn is_empty_slot(slot: &[u8]) -> bool {
    slot.iter().all(|byte| *byte == 0)
}

/// Decodes a block of statements. `key` is the block's sled key, without the leading byte that
/// identifies the entry kind.
pub(super) fn read_block(
    key: &[u8],
    locations: &[u8],
) -> Result<Vec<(AttesterKey, u64, Location)>, IndexError> {
    let read = || -> Option<_> {
        let (attester, block) = key.split_first_chunk::<32>()?;
        let attester = AttesterKey::from_bytes(*attester);
        let first = u64::from_be_bytes(block.try_into().ok()?).checked_mul(STATEMENTS_PER_BLOCK)?;
        let slots = locations.chunks(Location::BYTES).enumerate();
        slots
            .filter(|(_, slot)| !is_empty_slot(slot))
            .map(|(n, at)| {
                Some((attester, first.checked_add(n as u64)?, Location::from_bytes(at)?))
            })
            .collect()
    };
    read().ok_or(IndexError::InvalidValue)
}

/// Returns the id or attester key at offset `at` of a key or value.
pub(super) fn id_at(bytes: &[u8], at: usize) -> Result<[u8; 32], IndexError> {
    bytes
        .get(at..)
        .and_then(|rest| rest.first_chunk::<32>())
        .copied()
        .ok_or(IndexError::InvalidValue)
}

pub(super) fn read_location(bytes: &[u8]) -> Result<Location, IndexError> {
    Location::from_bytes(bytes).ok_or(IndexError::InvalidValue)
}
