//! Sites (SPEC §23): the files that a web server provides to browsers.

use std::collections::BTreeMap;

use crate::{derivation::Derivation, encode::DecodeError, id::DerivationId, limits};

/// The first line of a graph file.
pub const MAGIC: &[u8] = b"assize graph 1\n";

/// An error in a graph file.
#[derive(Debug, thiserror::Error)]
pub enum GraphFileError {
    /// The file does not begin with [`MAGIC`].
    #[error("not a graph file: it does not begin with `assize graph 1`")]
    Magic,
    /// The file exceeds [`limits::GRAPH_FILE_BYTES_MAX`].
    #[error("{0} bytes, but at most {limit} are allowed", limit = limits::GRAPH_FILE_BYTES_MAX)]
    TooLong(usize),
    /// The file ends in the middle of a derivation.
    #[error("the graph file is truncated")]
    Cut,
    /// A derivation is invalid.
    #[error("invalid derivation")]
    Derivation(#[from] DecodeError),
}

/// Returns the content of a graph file.
pub fn write_graph<'d>(derivations: impl IntoIterator<Item = &'d Derivation>) -> Vec<u8> {
    let mut file = MAGIC.to_vec();
    for bytes in derivations.into_iter().map(Derivation::to_bytes) {
        file.extend((bytes.len() as u32).to_le_bytes());
        file.extend(bytes);
    }
    file
}

/// Parses a graph file.
pub fn read_graph(file: &[u8]) -> Result<BTreeMap<DerivationId, Derivation>, GraphFileError> {
    if file.len() > limits::GRAPH_FILE_BYTES_MAX {
        return Err(GraphFileError::TooLong(file.len()));
    }
    let mut rest = file.strip_prefix(MAGIC).ok_or(GraphFileError::Magic)?;
    let mut derivations = BTreeMap::new();
    while !rest.is_empty() {
        let (len, after) = rest.split_first_chunk().ok_or(GraphFileError::Cut)?;
        let parts = after.split_at_checked(u32::from_le_bytes(*len) as usize);
        let (bytes, after) = parts.ok_or(GraphFileError::Cut)?;
        let (id, derivation) = Derivation::decode_with_id(bytes)?;
        derivations.insert(id, derivation);
        rest = after;
    }
    Ok(derivations)
}
