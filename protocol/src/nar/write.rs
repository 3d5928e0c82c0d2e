//! Writing archives from directories, files and symlinks.

use std::io::{self, Read as _};

use super::{
    read::{Fault, name_fault, target_fault},
    wire::{MAGIC, padding, put},
};
use crate::limits;

/// Size of the buffer for copying file contents, in bytes. It is large enough for BLAKE3 to use
/// wide SIMD vectors.
const COPY_BYTES: usize = 256 << 10;

/// An error returned when writing an archive.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// An item violates a rule of SPEC §8. No part of the item was written.
    #[error("cannot be archived: {0}")]
    Rule(Fault),
    /// A file does not have the declared length.
    #[error("expected a file of {announced} bytes, found {found}")]
    Length {
        /// The declared length, in bytes.
        announced: u64,
        /// The actual length, in bytes. For a file that is too long, this is the declared length
        /// plus one.
        found: u64,
    },
    /// Reading a file or writing the archive failed.
    #[error("cannot write the archive")]
    Io(#[from] io::Error),
}

/// Writes one archive to `W`.
///
/// The methods must be called in archive order:
///
/// * A file or symlink is written by a single call to [`Writer::file`] or [`Writer::symlink`].
/// * A directory begins with [`Writer::directory`] and ends with [`Writer::end`]. Each entry in
///   between consists of a call to [`Writer::entry`], followed by the calls for its node. Entries
///   must be sorted by name.
/// * After the root, [`Writer::finish`] completes the archive.
///
/// # Panics
///
/// Panics if the methods are called in a different order. Such a panic is always a bug in the
/// caller, and no input can cause it.
pub struct Writer<W> {
    to: W,
    token: Vec<u8>,
    buffer: Vec<u8>,
    /// The previous name in each open directory.
    open: Vec<Option<Vec<u8>>>,
    /// `true` if a node must follow: at the start, and after the name of an entry.
    expects_node: bool,
    nodes: usize,
}

impl<W: io::Write> Writer<W> {
    /// Starts an archive.
    pub fn new(to: W) -> Self {
        let mut token = Vec::new();
        put(&mut token, MAGIC);
        Self { to, token, buffer: Vec::new(), open: Vec::new(), expects_node: true, nodes: 0 }
    }

    fn begin_node(&mut self, kind: &[u8]) -> Result<(), WriteError> {
        assert!(std::mem::take(&mut self.expects_node), "a node is not allowed here");
        if self.open.len() > limits::NAR_DEPTH_MAX {
            return Err(WriteError::Rule(Fault::TooDeep));
        }
        self.nodes += 1;
        if self.nodes > limits::NAR_NODES_MAX {
            return Err(WriteError::Rule(Fault::TooManyNodes));
        }
        for token in [b"(".as_slice(), b"type", kind] {
            put(&mut self.token, token);
        }
        Ok(())
    }

    fn end_node(&mut self) -> Result<(), WriteError> {
        put(&mut self.token, b")");
        if !self.open.is_empty() {
            put(&mut self.token, b")");
        }
        self.flush_token()
    }

    fn flush_token(&mut self) -> Result<(), WriteError> {
        self.to.write_all(&self.token)?;
        self.token.clear();
        Ok(())
    }

    /// Writes a file that is `len` bytes long. `content` must yield exactly that many bytes.
    pub fn file(
        &mut self,
        executable: bool,
        len: u64,
        content: impl io::Read,
    ) -> Result<(), WriteError> {
        self.begin_node(b"regular")?;
        if executable {
            put(&mut self.token, b"executable");
            put(&mut self.token, b"");
        }
        put(&mut self.token, b"contents");
        self.token.extend_from_slice(&len.to_le_bytes());
        self.flush_token()?;
        let found = self.copy(len, content)?;
        if found != len {
            return Err(WriteError::Length { announced: len, found });
        }
        self.token.resize(padding(len) as usize, 0);
        self.end_node()
    }

    /// Copies at most `len` bytes, and returns the number of bytes that were read. Reads up to one
    /// byte more than `len`, to detect a file that has grown.
    fn copy(&mut self, len: u64, content: impl io::Read) -> Result<u64, WriteError> {
        let mut content = content.take(len.saturating_add(1));
        self.buffer.resize(COPY_BYTES, 0);
        let mut found = 0;
        loop {
            let n = match content.read(&mut self.buffer) {
                Ok(0) => return Ok(found),
                Ok(n) => n,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => continue,
                Err(e) => return Err(e.into()),
            };
            let pass = (len - found).min(n as u64) as usize;
            self.to.write_all(&self.buffer[..pass])?;
            found += n as u64;
        }
    }

    /// Writes a symlink.
    pub fn symlink(&mut self, target: &[u8]) -> Result<(), WriteError> {
        if let Some(fault) = target_fault(target) {
            return Err(WriteError::Rule(fault));
        }
        self.begin_node(b"symlink")?;
        put(&mut self.token, b"target");
        put(&mut self.token, target);
        self.end_node()
    }

    /// Starts a directory, which stays open until [`Writer::end`] is called.
    pub fn directory(&mut self) -> Result<(), WriteError> {
        self.begin_node(b"directory")?;
        self.open.push(None);
        Ok(())
    }

    /// Writes the name of the next entry in the open directory. The entry's node must follow.
    pub fn entry(&mut self, name: &[u8]) -> Result<(), WriteError> {
        assert!(!self.expects_node, "a node must follow here");
        let Some(last) = self.open.last_mut() else { panic!("no directory is open") };
        if let Some(fault) = name_fault(name, last.as_deref()) {
            return Err(WriteError::Rule(fault));
        }
        *last = Some(name.to_vec());
        for token in [b"entry".as_slice(), b"(", b"name", name, b"node"] {
            put(&mut self.token, token);
        }
        self.expects_node = true;
        Ok(())
    }

    /// Closes the open directory.
    pub fn end(&mut self) -> Result<(), WriteError> {
        assert!(!self.expects_node, "a node must follow here");
        assert!(self.open.pop().is_some(), "no directory is open");
        self.end_node()
    }

    /// Completes the archive, and returns the underlying writer.
    pub fn finish(mut self) -> Result<W, WriteError> {
        assert!(self.open.is_empty() && !self.expects_node, "the archive is not complete");
        self.to.flush()?;
        Ok(self.to)
    }
}

/// Writes an archive that consists of a single file.
pub fn dump_file<W: io::Write>(
    to: W,
    executable: bool,
    len: u64,
    content: impl io::Read,
) -> Result<W, WriteError> {
    let mut writer = Writer::new(to);
    writer.file(executable, len, content)?;
    writer.finish()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::super::{Index, Node, NodeId};
    use super::*;

    #[derive(Debug, Clone)]
    enum Tree {
        File(bool, Vec<u8>),
        Symlink(Vec<u8>),
        Directory(std::collections::BTreeMap<Vec<u8>, Tree>),
    }

    fn tree() -> impl Strategy<Value = Tree> {
        let leaf = prop_oneof![
            (any::<bool>(), prop::collection::vec(any::<u8>(), 0..40))
                .prop_map(|(x, c)| Tree::File(x, c)),
            prop::collection::vec(1..=255u8, 1..20).prop_map(Tree::Symlink),
        ];
        let name = prop::collection::vec(any::<u8>(), 1..12)
            .prop_filter("a legal name", |n| name_fault(n, None).is_none());
        leaf.prop_recursive(6, 64, 6, move |inner| {
            prop::collection::btree_map(name.clone(), inner, 0..6).prop_map(Tree::Directory)
        })
    }

    fn write(tree: &Tree, to: &mut Writer<Vec<u8>>) {
        match tree {
            Tree::File(x, content) => to.file(*x, content.len() as u64, &content[..]).unwrap(),
            Tree::Symlink(target) => to.symlink(target).unwrap(),
            Tree::Directory(entries) => {
                to.directory().unwrap();
                for (name, entry) in entries {
                    to.entry(name).unwrap();
                    write(entry, to);
                }
                to.end().unwrap();
            }
        }
    }

    fn rewrite(index: &Index, id: NodeId, bytes: &[u8], to: &mut Writer<Vec<u8>>) {
        match index.node_of(id) {
            Node::File { executable, len, .. } => {
                to.file(executable, len, index.content(id, bytes).unwrap()).unwrap();
            }
            Node::Symlink { .. } => to.symlink(index.content(id, bytes).unwrap()).unwrap(),
            Node::Directory(children) => {
                to.directory().unwrap();
                for child in index.children(children) {
                    to.entry(index.name(*child, bytes)).unwrap();
                    rewrite(index, *child, bytes, to);
                }
                to.end().unwrap();
            }
        }
    }

    fn again(index: &Index, bytes: &[u8]) -> Vec<u8> {
        let mut writer = Writer::new(Vec::new());
        rewrite(index, NodeId::ROOT, bytes, &mut writer);
        writer.finish().unwrap()
    }

    proptest! {
        /// SPEC §8: reading a written archive returns the original tree.
        #[test]
        fn read_inverts_write(tree in tree()) {
            let mut writer = Writer::new(Vec::new());
            write(&tree, &mut writer);
            let bytes = writer.finish().unwrap();
            let index = Index::read(&bytes).unwrap();
            prop_assert_eq!(again(&index, &bytes), bytes);
        }

        /// SPEC §8: every accepted archive is one that the writer could have written. No input
        /// causes a panic.
        #[test]
        fn accepted_means_canonical(tree in tree(), flips in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4)) {
            let mut writer = Writer::new(Vec::new());
            write(&tree, &mut writer);
            let mut bytes = writer.finish().unwrap();
            for (at, value) in flips {
                let at = at.index(bytes.len());
                bytes[at] = value;
            }
            if let Ok(index) = Index::read(&bytes) {
                prop_assert_eq!(again(&index, &bytes), bytes);
            }
        }
    }

    #[test]
    fn every_truncation_is_refused() {
        let mut writer = Writer::new(Vec::new());
        writer.directory().unwrap();
        writer.entry(b"a").unwrap();
        writer.file(true, 5, &b"hello"[..]).unwrap();
        writer.entry(b"b").unwrap();
        writer.symlink(b"a").unwrap();
        writer.end().unwrap();
        let bytes = writer.finish().unwrap();
        assert!(Index::read(&bytes).is_ok());
        for cut in 0..bytes.len() {
            assert!(Index::read(&bytes[..cut]).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn wrong_file_length_is_refused() {
        let write = |len| dump_file(Vec::new(), false, len, &b"hello"[..]);
        assert!(write(5).is_ok());
        assert_matches!(write(4), Err(WriteError::Length { announced: 4, found: 5 }));
        assert_matches!(write(6), Err(WriteError::Length { announced: 6, found: 5 }));
    }

    #[test]
    fn nesting_beyond_limit_is_refused() {
        let nest = |depth: usize| {
            let mut writer = Writer::new(Vec::new());
            for _ in 0..depth {
                writer.directory().unwrap();
                writer.entry(b"d").unwrap();
            }
            writer.file(false, 0, &b""[..]).map(|()| {
                for _ in 0..depth {
                    writer.end().unwrap();
                }
                writer.finish().unwrap()
            })
        };
        assert!(Index::read(&nest(64).unwrap()).is_ok());
        assert_matches!(nest(65), Err(WriteError::Rule(Fault::TooDeep)));
    }
}
