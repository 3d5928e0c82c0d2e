//! Index entries, decoded for comparison with the journal.

use protocol::{
    id::{ActionId, NarHash},
    key::AttesterKey,
};

use super::{
    claims::{self, Claim},
    db::IndexError,
    format::{
        ACTION, CLAIM, DISPUTED, KEY_EVIDENCE, ORDER, PIN, PRODUCER, REALISATION, REVOCATION,
        STATEMENT, read_block, read_location,
    },
};
use crate::journal::Location;

/// An entry in the index, decoded for verification.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum IndexEntry {
    Action(ActionId, Location),
    Realisation(ActionId, Location),
    Order(Location, ActionId),
    Producer(NarHash, ActionId, Location),
    Pin(String, Location),
    Statement(AttesterKey, u64, Location),
    Claim(Claim),
    Disputed(ActionId),
    KeyEvidence(AttesterKey, Location),
    Revocation(AttesterKey, Location),
}

impl IndexEntry {
    /// Decodes a database entry. A block is decoded into several index entries.
    pub(super) fn read(key: &[u8], value: &[u8]) -> Result<Vec<Self>, IndexError> {
        let (kind, rest) = key.split_first().ok_or(IndexError::InvalidValue)?;
        Ok(vec![match *kind {
            ACTION => Self::Action(read_action(rest)?, read_location(value)?),
            REALISATION => Self::Realisation(read_action(rest)?, read_location(value)?),
            ORDER => Self::Order(read_location(rest)?, read_action(value)?),
            PRODUCER => {
                let (nar, action) = split_id(rest)?;
                let nar = NarHash::from_bytes(nar);
                Self::Producer(nar, read_action(action)?, read_location(value)?)
            }
            STATEMENT => {
                let block = read_block(rest, value)?.into_iter();
                return Ok(block.map(|(key, seq, at)| Self::Statement(key, seq, at)).collect());
            }
            CLAIM => return Ok(claims::read(value)?.into_iter().map(Self::Claim).collect()),
            DISPUTED => Self::Disputed(read_action(rest)?),
            KEY_EVIDENCE => {
                let (attester, at) = split_id(rest)?;
                Self::KeyEvidence(AttesterKey::from_bytes(attester), read_location(at)?)
            }
            REVOCATION => {
                let (attester, _) = split_id(rest)?;
                Self::Revocation(AttesterKey::from_bytes(attester), read_location(value)?)
            }
            PIN => {
                let name =
                    String::from_utf8(rest.to_vec()).map_err(|_| IndexError::InvalidValue)?;
                Self::Pin(name, read_location(value)?)
            }
            _ => return Err(IndexError::InvalidValue),
        }])
    }
}

fn split_id(bytes: &[u8]) -> Result<([u8; 32], &[u8]), IndexError> {
    bytes.split_first_chunk().map(|(id, rest)| (*id, rest)).ok_or(IndexError::InvalidValue)
}

fn read_action(bytes: &[u8]) -> Result<ActionId, IndexError> {
    bytes.try_into().map(ActionId::from_bytes).map_err(|_| IndexError::InvalidValue)
}
