//! Sites (SPEC §23): the files that a web server provides to browsers.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    vec,
};

use crate::{
    derivation::{self, Derivation},
    encode::DecodeError,
    id::DerivationId,
    limits,
};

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

/// Returns `roots` and their dependencies, depth first. A page needs them in this order.
pub fn in_order_of_use<'d>(
    derivations: &'d BTreeMap<DerivationId, Derivation>,
    roots: &[DerivationId],
) -> impl Iterator<Item = &'d Derivation> + use<'d> {
    let (mut stack, mut seen) = (Vec::from_iter(roots.iter().rev().copied()), BTreeSet::new());
    std::iter::from_fn(move || {
        let mut new = std::iter::from_fn(|| stack.pop()).filter(|id| seen.insert(*id));
        let derivation = new.find_map(|id| derivations.get(&id))?;
        stack.extend(derivation.dependencies());
        Some(derivation)
    })
}

/// A graph file. Derivations are hashed and decoded on demand, because a site can have many
/// thousands. Those at the start of the file are found soonest.
#[derive(Debug, Default)]
pub struct GraphFile {
    bytes: Vec<u8>,
    hashed: BTreeMap<DerivationId, Range<usize>>,
    unhashed: vec::IntoIter<Range<usize>>,
}

impl GraphFile {
    /// Finds the derivations in a file, but does not check them.
    pub fn new(bytes: Vec<u8>) -> Result<Self, GraphFileError> {
        if bytes.len() > limits::GRAPH_FILE_BYTES_MAX {
            return Err(GraphFileError::TooLong(bytes.len()));
        }
        let mut rest = bytes.strip_prefix(MAGIC).ok_or(GraphFileError::Magic)?;
        let mut encodings = Vec::new();
        while !rest.is_empty() {
            let (len, after) = rest.split_first_chunk().ok_or(GraphFileError::Cut)?;
            let start = bytes.len() - after.len();
            let parts = after.split_at_checked(u32::from_le_bytes(*len) as usize);
            let (encoding, after) = parts.ok_or(GraphFileError::Cut)?;
            encodings.push(start..start + encoding.len());
            rest = after;
        }
        Ok(Self { bytes, hashed: BTreeMap::new(), unhashed: encodings.into_iter() })
    }

    /// Returns the ids of all derivations.
    pub fn ids(&mut self) -> Vec<DerivationId> {
        while self.hash_next().is_some() {}
        self.hashed.keys().copied().collect()
    }

    fn hash_next(&mut self) -> Option<DerivationId> {
        let range = self.unhashed.next()?;
        let id = derivation::hash_encoding(&self.bytes[range.clone()]);
        self.hashed.insert(id, range);
        Some(id)
    }

    fn find(&mut self, id: DerivationId) -> Option<&[u8]> {
        if !self.hashed.contains_key(&id) {
            while self.hash_next()? != id {}
        }
        self.bytes.get(self.hashed.get(&id)?.clone())
    }

    /// Adds `roots` and their dependencies to `decoded`, as far as the file has them. Each
    /// derivation in `decoded` must have been added in this way.
    pub fn decode(
        &mut self,
        roots: &[DerivationId],
        decoded: &mut BTreeMap<DerivationId, Derivation>,
    ) -> Result<(), GraphFileError> {
        let (mut stack, mut new) = (roots.to_vec(), BTreeMap::new());
        while let Some(id) = stack.pop() {
            let is_new = !decoded.contains_key(&id) && !new.contains_key(&id);
            if is_new && let Some(encoding) = self.find(id) {
                let derivation = Derivation::from_bytes(encoding)?;
                stack.extend(derivation.dependencies());
                new.insert(id, derivation);
            }
        }
        decoded.extend(new);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::{
        derivation::{Input, tests::sample},
        name::Name,
    };

    #[test]
    fn only_dependencies_are_decoded() {
        let leaf = Derivation::build(sample()).unwrap();
        let mut root = sample();
        root.inputs
            .insert(Name::out(), Input::Output { derivation: leaf.id(), output: Name::out() });
        let root = Derivation::build(root).unwrap();
        let all = BTreeMap::from([(root.id(), root.clone()), (leaf.id(), leaf.clone())]);
        assert!(in_order_of_use(&all, &[leaf.id(), root.id()]).eq([&leaf, &root]));
        let file = [&write_graph(in_order_of_use(&all, &[root.id()]))[..], b"\x01\0\0\0?"].concat();
        let (mut file, mut decoded) = (GraphFile::new(file).unwrap(), BTreeMap::new());
        file.decode(&[root.id()], &mut decoded).unwrap();
        assert_eq!(decoded, all);
        assert_eq!(file.unhashed.len(), 1);
        let ids = file.ids();
        let result = file.decode(&ids, &mut decoded);
        assert_matches!(result, Err(GraphFileError::Derivation(_)));
    }

    #[test]
    fn long_file_is_refused() {
        let new = |len| GraphFile::new(vec![0; len]).unwrap_err();
        assert_matches!(new(limits::GRAPH_FILE_BYTES_MAX), GraphFileError::Magic);
        assert_matches!(new(limits::GRAPH_FILE_BYTES_MAX + 1), GraphFileError::TooLong(_));
    }
}
