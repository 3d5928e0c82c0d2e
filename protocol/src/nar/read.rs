//! Reading archives. The result is an index that records the position of each file.
//!
//! The reader does not use recursion, so deep nesting cannot overflow the stack. It skips the
//! contents of files, so the time to index a memory-mapped archive depends on the number of entries
//! and not on the size of the files.

use super::wire::{MAGIC, padding};
use crate::limits;

/// An error in an archive, with its position.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("byte {at}: {fault}")]
pub struct ReadError {
    /// The offset of the invalid token from the start of the archive.
    pub at: u64,
    /// The rule that the archive violates.
    pub fault: Fault,
}

/// The rules of SPEC §8 that an archive can violate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The archive ends in the middle of a token.
    #[error("archive ends early")]
    EndsEarly,
    /// A token's declared length exceeds the number of bytes left in the archive.
    #[error("a length of {length} bytes, but only {rest} are left")]
    Length {
        /// The length according to the archive.
        length: u64,
        /// The number of bytes remaining after the length field.
        rest: u64,
    },
    /// The archive contains a token other than the required one.
    #[error("expected {expected}, found {found}")]
    Token {
        /// The required token.
        expected: &'static str,
        /// The first few bytes of the token that was found instead, escaped.
        found: String,
    },
    /// The padding contains non-zero bytes.
    #[error("padding is not zero")]
    Padding,
    /// The `executable` marker is not empty.
    #[error("the `executable` marker must be empty")]
    ExecutableMarker,
    /// A name is empty.
    #[error("empty name")]
    NameEmpty,
    /// A name is `.` or `..`.
    #[error("invalid name `{0}`")]
    NameDots(&'static str),
    /// A name contains `/`.
    #[error("a name contains `/`")]
    NameSlash,
    /// A name contains a NUL.
    #[error("a name contains a NUL")]
    NameNul,
    /// A name is longer than [`limits::NAR_NAME_BYTES_MAX`].
    #[error("a name of {0} bytes; at most {max} are allowed", max = limits::NAR_NAME_BYTES_MAX)]
    NameLong(u64),
    /// A directory has two entries with the same name.
    #[error("duplicate name `{0}` in a directory")]
    Duplicate(String),
    /// The entries of a directory are not sorted by name.
    #[error("entries are not sorted: `{name}` comes after `{after}`")]
    OutOfOrder {
        /// The name that should come first.
        name: String,
        /// The name that precedes `name` in the archive.
        after: String,
    },
    /// A symlink target is empty.
    #[error("empty symlink target")]
    TargetEmpty,
    /// A symlink target exceeds [`limits::NAR_TARGET_BYTES_MAX`].
    #[error("a symlink target of {0} bytes; at most {max} are allowed", max = limits::NAR_TARGET_BYTES_MAX)]
    TargetLong(u64),
    /// A symlink target contains a NUL.
    #[error("a symlink target contains a NUL")]
    TargetNul,
    /// A node is nested deeper than [`limits::NAR_DEPTH_MAX`].
    #[error("nested deeper than {max} levels", max = limits::NAR_DEPTH_MAX)]
    TooDeep,
    /// The archive has more than [`limits::NAR_NODES_MAX`] nodes.
    #[error("more than {max} nodes", max = limits::NAR_NODES_MAX)]
    TooManyNodes,
    /// There are extra bytes after the end of the archive.
    #[error("trailing data after the archive ({0} bytes)")]
    Trailing(u64),
}

/// The position of a node in an [`Index`]. The root is [`NodeId::ROOT`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(u32);
const _: () = assert!(limits::NAR_NODES_MAX <= u32::MAX as usize, "an index fits into 32 bits");

impl NodeId {
    /// The root of an archive.
    pub const ROOT: Self = Self(0);

    /// Returns the position of the node in archive order. The root has position 0.
    pub fn position(self) -> u32 {
        self.0
    }
}

/// A node in an archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Node {
    /// A file. Its content begins at offset `at` of the archive.
    File {
        /// `true` if the file is executable.
        executable: bool,
        /// The offset of the content in the archive.
        at: u64,
        /// The length of the content, in bytes.
        len: u64,
    },
    /// A symlink. Its target begins at offset `at` of the archive.
    Symlink {
        /// The offset of the target in the archive.
        at: u64,
        /// The length of the target, in bytes.
        len: u16,
    },
    /// A directory. [`Index::children`] returns its entries.
    Directory(Children),
}

/// The entries of a directory, as a range within the index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Children {
    from: u32,
    to: u32,
}

impl Children {
    /// Returns the number of entries.
    pub fn len(self) -> usize {
        (self.to - self.from) as usize
    }

    /// Returns `true` if the directory is empty.
    pub fn is_empty(self) -> bool {
        self.from == self.to
    }
}

#[derive(Debug, Clone, Copy)]
struct Entry {
    name_at: u64,
    name_len: u8,
    node: Node,
}

/// The nodes of an archive, with the position of each file.
///
/// An index does not borrow the archive. Methods that return names or contents must be passed the
/// same bytes from which the index was created.
#[derive(Debug, Clone)]
pub struct Index {
    entries: Vec<Entry>,
    /// The children of all directories. The children of each directory are contiguous and sorted by
    /// name.
    children: Vec<NodeId>,
}

/// A directory that is being read.
struct OpenDirectory {
    node: usize,
    children: Vec<NodeId>,
    /// The previous name, as a byte range within the archive.
    last_name: Option<(usize, usize)>,
}

impl Index {
    /// Creates the index of an archive. `bytes` must contain exactly one archive.
    ///
    /// If the archive violates SPEC §8, the error describes the first violation and its offset.
    /// Malicious input cannot cause a panic. The index takes less than 64 bytes of memory for each
    /// node in `bytes`, and an archive can have at most [`limits::NAR_NODES_MAX`] nodes.
    ///
    /// ```
    /// let magic = b"\x0d\0\0\0\0\0\0\0nix-archive-1\0\0\0";
    /// let err = protocol::nar::Index::read(magic).unwrap_err();
    /// assert_eq!(err.to_string(), "byte 24: archive ends early");
    /// ```
    pub fn read(bytes: &[u8]) -> Result<Self, ReadError> {
        let mut read = Cursor { bytes, at: 0 };
        let mut index = Self { entries: Vec::new(), children: Vec::new() };
        let mut open: Vec<OpenDirectory> = Vec::new();
        read.expect(MAGIC, "`nix-archive-1`")?;
        index.read_node(&mut read, (0, 0), &mut open)?;
        while let Some(directory) = open.last_mut() {
            let at = read.at;
            match read.token()? {
                b")" => {
                    let from = index.children.len() as u32;
                    index.children.append(&mut directory.children);
                    let to = index.children.len() as u32;
                    index.entries[directory.node].node = Node::Directory(Children { from, to });
                    open.pop();
                    if !open.is_empty() {
                        read.expect(b")", "`)` after an entry")?;
                    }
                }
                b"entry" => {
                    read.expect(b"(", "`(` of an entry")?;
                    read.expect(b"name", "`name`")?;
                    let name = read.name(directory.last_name)?;
                    directory.last_name = Some(name);
                    directory.children.push(NodeId(index.entries.len() as u32));
                    read.expect(b"node", "`node`")?;
                    if !index.read_node(&mut read, name, &mut open)? {
                        read.expect(b")", "`)` after an entry")?;
                    }
                }
                other => return Err(unexpected(at, "`entry` or `)`", other)),
            }
        }
        match read.rest() {
            0 => Ok(index),
            rest => Err(ReadError { at: read.at as u64, fault: Fault::Trailing(rest) }),
        }
    }

    /// Reads a node. For a directory, reads only up to the first entry, adds the directory to
    /// `open` and returns `true`.
    fn read_node(
        &mut self,
        read: &mut Cursor<'_>,
        name: (usize, usize),
        open: &mut Vec<OpenDirectory>,
    ) -> Result<bool, ReadError> {
        let start = read.at;
        let fail = |fault| Err(ReadError { at: start as u64, fault });
        if open.len() > limits::NAR_DEPTH_MAX {
            return fail(Fault::TooDeep);
        }
        if self.entries.len() >= limits::NAR_NODES_MAX {
            return fail(Fault::TooManyNodes);
        }
        read.expect(b"(", "`(`")?;
        read.expect(b"type", "`type`")?;
        let at = read.at;
        let node = match read.token()? {
            b"regular" => read.file()?,
            b"symlink" => read.symlink()?,
            b"directory" => Node::Directory(Children { from: 0, to: 0 }),
            other => return Err(unexpected(at, "`regular`, `symlink` or `directory`", other)),
        };
        let position = self.entries.len();
        self.entries.push(Entry {
            name_at: name.0 as u64,
            name_len: (name.1 - name.0) as u8,
            node,
        });
        if let Node::Directory(_) = node {
            open.push(OpenDirectory { node: position, children: Vec::new(), last_name: None });
            return Ok(true);
        }
        read.expect(b")", "`)`")?;
        Ok(false)
    }

    /// Returns the number of nodes, including the root.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns `false`, because every archive has a root.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the node with the given id.
    pub fn node_of(&self, id: NodeId) -> Node {
        self.entries[id.0 as usize].node
    }

    /// Returns the name of a node in its directory. The name of the root is empty.
    pub fn name<'b>(&self, id: NodeId, bytes: &'b [u8]) -> &'b [u8] {
        let entry = &self.entries[id.0 as usize];
        &bytes[entry.name_at as usize..][..entry.name_len as usize]
    }

    /// Returns the entries of a directory, sorted by name.
    pub fn children(&self, of: Children) -> &[NodeId] {
        &self.children[of.from as usize..of.to as usize]
    }

    /// Returns the entry with the given name in a directory.
    pub fn child(&self, of: Children, name: &[u8], bytes: &[u8]) -> Option<NodeId> {
        let children = self.children(of);
        let found = children.binary_search_by(|c| self.name(*c, bytes).cmp(name)).ok()?;
        Some(children[found])
    }

    /// Returns the node at a relative path, without following symlinks. An empty path is the root.
    pub fn lookup(&self, path: &[u8], bytes: &[u8]) -> Option<NodeId> {
        let mut id = NodeId::ROOT;
        for name in path.split(|b| *b == b'/').filter(|c| !c.is_empty()) {
            let Node::Directory(children) = self.node_of(id) else {
                return None;
            };
            id = self.child(children, name, bytes)?;
        }
        Some(id)
    }

    /// Returns all nodes in archive order, each with its path from the root. The path of the root
    /// is empty.
    pub fn walk(&self, bytes: &[u8]) -> Vec<(Vec<u8>, NodeId)> {
        let mut found = Vec::with_capacity(self.len());
        let mut left = vec![(Vec::new(), NodeId::ROOT)];
        while let Some((path, id)) = left.pop() {
            if let Node::Directory(children) = self.node_of(id) {
                for child in self.children(children).iter().rev() {
                    let name = self.name(*child, bytes);
                    let path =
                        if path.is_empty() { name.to_vec() } else { [&path, name].join(&b'/') };
                    left.push((path, *child));
                }
            }
            found.push((path, id));
        }
        found
    }

    /// Returns the content of a file or the target of a symlink, or `None` if the node is a
    /// directory.
    pub fn content<'b>(&self, id: NodeId, bytes: &'b [u8]) -> Option<&'b [u8]> {
        let (at, len) = match self.node_of(id) {
            Node::File { at, len, .. } => (at, len),
            Node::Symlink { at, len } => (at, u64::from(len)),
            Node::Directory(_) => return None,
        };
        Some(&bytes[at as usize..][..len as usize])
    }
}

struct Cursor<'b> {
    bytes: &'b [u8],
    at: usize,
}

impl<'b> Cursor<'b> {
    fn rest(&self) -> u64 {
        (self.bytes.len() - self.at) as u64
    }

    fn fail<T>(&self, fault: Fault) -> Result<T, ReadError> {
        Err(ReadError { at: self.at as u64, fault })
    }

    /// Reads a token of any length, and returns its bytes.
    fn token(&mut self) -> Result<&'b [u8], ReadError> {
        let (from, to) = self.span()?;
        Ok(&self.bytes[from..to])
    }

    /// Reads a token, and returns its range in the archive.
    fn span(&mut self) -> Result<(usize, usize), ReadError> {
        let Some(length) = self.bytes[self.at..].first_chunk::<8>() else {
            return self.fail(Fault::EndsEarly);
        };
        let length = u64::from_le_bytes(*length);
        let rest = self.rest() - 8;
        if length > rest {
            return self.fail(Fault::Length { length, rest });
        }
        let from = self.at + 8;
        let to = from + length as usize;
        let end = to + padding(length) as usize;
        let Some(zeros) = self.bytes.get(to..end) else {
            return self.fail(Fault::EndsEarly);
        };
        if zeros.iter().any(|b| *b != 0) {
            return Err(ReadError { at: to as u64, fault: Fault::Padding });
        }
        self.at = end;
        Ok((from, to))
    }

    fn expect(&mut self, token: &[u8], expected: &'static str) -> Result<(), ReadError> {
        let at = self.at;
        match self.token()? {
            found if found == token => Ok(()),
            found => Err(unexpected(at, expected, found)),
        }
    }

    /// Reads the name of an entry, which must sort after `last`.
    fn name(&mut self, last: Option<(usize, usize)>) -> Result<(usize, usize), ReadError> {
        let start = self.at as u64;
        let (from, to) = self.span()?;
        let name = &self.bytes[from..to];
        let last = last.map(|(from, to)| &self.bytes[from..to]);
        match name_fault(name, last) {
            None => Ok((from, to)),
            Some(fault) => Err(ReadError { at: start, fault }),
        }
    }

    /// Reads the rest of a file, after its `regular` token.
    fn file(&mut self) -> Result<Node, ReadError> {
        let mut at = self.at;
        let mut token = self.token()?;
        let executable = token == b"executable";
        if executable {
            let marker = self.at;
            if !self.token()?.is_empty() {
                return Err(ReadError { at: marker as u64, fault: Fault::ExecutableMarker });
            }
            at = self.at;
            token = self.token()?;
        }
        if token != b"contents" {
            let wanted = if executable { "`contents`" } else { "`executable` or `contents`" };
            return Err(unexpected(at, wanted, token));
        }
        let (from, to) = self.span()?;
        Ok(Node::File { executable, at: from as u64, len: (to - from) as u64 })
    }

    /// Reads the rest of a symlink, after its `symlink` token.
    fn symlink(&mut self) -> Result<Node, ReadError> {
        self.expect(b"target", "`target`")?;
        let start = self.at as u64;
        let (from, to) = self.span()?;
        match target_fault(&self.bytes[from..to]) {
            None => Ok(Node::Symlink { at: from as u64, len: (to - from) as u16 }),
            Some(fault) => Err(ReadError { at: start, fault }),
        }
    }
}

/// Returns the rule that a name violates, if any. `last` is the previous name in the directory.
pub(super) fn name_fault(name: &[u8], last: Option<&[u8]>) -> Option<Fault> {
    let shown = |name: &[u8]| name.escape_ascii().to_string();
    match name {
        b"" => return Some(Fault::NameEmpty),
        b"." => return Some(Fault::NameDots(".")),
        b".." => return Some(Fault::NameDots("..")),
        _ => {}
    }
    if name.len() > limits::NAR_NAME_BYTES_MAX {
        return Some(Fault::NameLong(name.len() as u64));
    }
    if name.contains(&b'/') {
        return Some(Fault::NameSlash);
    }
    if name.contains(&0) {
        return Some(Fault::NameNul);
    }
    match last {
        Some(last) if last == name => Some(Fault::Duplicate(shown(name))),
        Some(last) if last > name => {
            Some(Fault::OutOfOrder { name: shown(name), after: shown(last) })
        }
        _ => None,
    }
}

/// Returns the rule that a symlink target violates, if any.
pub(super) fn target_fault(target: &[u8]) -> Option<Fault> {
    if target.is_empty() {
        return Some(Fault::TargetEmpty);
    }
    if target.len() > limits::NAR_TARGET_BYTES_MAX {
        return Some(Fault::TargetLong(target.len() as u64));
    }
    target.contains(&0).then_some(Fault::TargetNul)
}

fn unexpected(at: usize, expected: &'static str, found: &[u8]) -> ReadError {
    let shown = match found {
        b"" => "an empty token".into(),
        short if short.len() <= 32 => format!("`{}`", short.escape_ascii()),
        long => format!("`{}…`", long[..32].escape_ascii()),
    };
    ReadError { at: at as u64, fault: Fault::Token { expected, found: shown } }
}
