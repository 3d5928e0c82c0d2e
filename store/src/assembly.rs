//! Assembles an archive from parts of others. Unpacking them would lose the names and the modes
//! that this system cannot store.

use std::{
    collections::BTreeMap,
    io::{self, BufWriter, Write},
};

use protocol::{
    glob::Glob,
    limits::NAR_DEPTH_MAX,
    nar::{Node, NodeId, WriteError, Writer},
    output::Output,
};

use crate::{Archive, HashingWriter};

/// A tree whose contents are borrowed. Its paths have slashes.
pub enum Assembly<'a> {
    File { executable: bool, content: &'a [u8] },
    Symlink(&'a [u8]),
    Directory(BTreeMap<Vec<u8>, Self>),
}

impl Default for Assembly<'_> {
    fn default() -> Self {
        Self::Directory(BTreeMap::new())
    }
}

fn names(path: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !matches!(*name, b"" | b"."))
}

impl<'a> From<&'a Archive> for Assembly<'a> {
    fn from(archive: &'a Archive) -> Self {
        Self::from_node(archive, NodeId::ROOT)
    }
}

impl<'a> Assembly<'a> {
    pub fn file(content: &'a [u8]) -> Self {
        Self::File { executable: false, content }
    }

    /// Returns the part of an archive at `path`. No symlink is followed.
    pub fn part(archive: &'a Archive, path: &[u8]) -> Option<Self> {
        let path = Vec::from_iter(names(path)).join(&b'/');
        Some(Self::from_node(archive, archive.index().lookup(&path, archive.bytes())?))
    }

    fn from_node(archive: &'a Archive, id: NodeId) -> Self {
        let index = archive.index();
        let content = index.content(id, archive.bytes()).unwrap_or_default();
        let entry =
            |id: &NodeId| (index.name(*id, archive.bytes()).into(), Self::from_node(archive, *id));
        match index.node_of(id) {
            Node::File { executable, .. } => Self::File { executable, content },
            Node::Symlink { .. } => Self::Symlink(content),
            Node::Directory(all) => {
                Self::Directory(index.children(all).iter().map(entry).collect())
            }
        }
    }

    pub fn contains(&self, path: &[u8]) -> bool {
        names(path)
            .try_fold(self, |at, name| match at {
                Self::Directory(entries) => entries.get(name),
                _ => None,
            })
            .is_some()
    }

    /// Puts `part` at `path`. Directories are merged, and everything else is replaced.
    pub fn add(&mut self, path: impl AsRef<[u8]>, part: Self) -> io::Result<()> {
        if names(path.as_ref()).count() > NAR_DEPTH_MAX {
            return Err(io::Error::other(format!("a path has more than {NAR_DEPTH_MAX} names")));
        }
        self.merge(
            names(path.as_ref())
                .rfold(part, |part, name| Self::Directory([(name.into(), part)].into())),
        );
        Ok(())
    }

    fn merge(&mut self, other: Self) {
        match (self, other) {
            (Self::Directory(own), Self::Directory(new)) => {
                new.into_iter().for_each(|(name, part)| own.entry(name).or_default().merge(part));
            }
            (own, other) => *own = other,
        }
    }

    /// Writes the archive without the entries that match `exclude`. Returns its hash and size.
    pub fn write(&self, exclude: &[Glob], to: impl Write) -> io::Result<Output> {
        let mut hasher = HashingWriter::new(to);
        let mut writer = Writer::new(BufWriter::new(&mut hasher));
        let written = self.write_node(b"", exclude, &mut writer).and_then(|()| writer.finish());
        written
            .map_err(|error| match error {
                WriteError::Io(error) => error,
                other => io::Error::other(other),
            })?
            .flush()?;
        let (_, nar, size) = hasher.finish();
        Ok(Output { nar, size })
    }

    fn write_node(
        &self,
        above: &[u8],
        exclude: &[Glob],
        to: &mut Writer<impl Write>,
    ) -> Result<(), WriteError> {
        match self {
            Self::File { executable, content } => {
                to.file(*executable, content.len() as u64, *content)
            }
            Self::Symlink(target) => to.symlink(target),
            Self::Directory(entries) => {
                to.directory()?;
                for (name, part) in entries {
                    let mut path = [above, name].concat();
                    if !exclude.iter().any(|glob| glob.matches(&path)) {
                        path.push(b'/');
                        to.entry(name)?;
                        part.write_node(&path, exclude, to)?;
                    }
                }
                to.end()
            }
        }
    }
}
