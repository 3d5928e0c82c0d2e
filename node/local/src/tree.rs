//! Unpacked archives in the cache, from which package sets and releases are evaluated. A tree is
//! named by its NAR hash.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use protocol::{
    glob::Glob,
    id::NarHash,
    nar::{Node, NodeId},
    output::Output,
};
use store::{Archive, Assembly, HashingWriter};
use tempfile::TempDir;

use crate::{
    cache::{self, Cache},
    originals, verified,
};

/// Maximum size of a tree's archive, in bytes.
pub const BYTES_MAX: u64 = 512 << 20;

/// Maximum number of files, directories and symlinks in a tree.
pub const FILES_MAX: usize = 200_000;

/// A directory in the cache.
#[derive(Debug, Clone)]
pub struct Tree {
    pub path: PathBuf,
    /// The hash and the size of the directory's archive.
    pub archive: Output,
}

impl Tree {
    /// Returns the tree with this hash, if it is in the cache and unchanged.
    pub fn find(cache: &Cache, nar: &NarHash) -> Option<Self> {
        let tree = Self::find_files(cache, nar)?;
        let restore = |to: &mut fs::File| {
            store::pack(&tree.path, &[], to).map(drop).map_err(io::Error::other)
        };
        originals::keep(cache, &tree.path, nar, restore).ok().map(|()| tree)
    }

    /// Like [`Tree::find`], for a tree from which no source is taken.
    pub fn find_files(cache: &Cache, nar: &NarHash) -> Option<Self> {
        let path = cache.trees().join(nar.to_hex());
        let size = verified::check(cache, nar.as_bytes(), &path, || size_if_intact(&path, nar))?;
        cache::set_used(&path);
        Some(Self { path, archive: Output { nar: *nar, size } })
    }

    /// Unpacks an archive.
    pub fn unpack(cache: &Cache, archive: &Archive) -> io::Result<Self> {
        let tree = Self::unpack_files(cache, archive)?;
        originals::keep(cache, &tree.path, &tree.archive.nar, |to| to.write_all(archive.bytes()))?;
        Ok(tree)
    }

    /// Like [`Tree::unpack`], for a tree from which no source is taken.
    pub fn unpack_files(cache: &Cache, archive: &Archive) -> io::Result<Self> {
        check_files(archive)?;
        if !matches!(archive.index().node_of(NodeId::ROOT), Node::Directory(_))
            || archive.size() > BYTES_MAX
        {
            return Err(io::Error::other(format!(
                "expected a directory of at most {BYTES_MAX} bytes"
            )));
        }
        let nar = NarHash::from_bytes(store::hash_bytes(archive.bytes()).into());
        let scratch = scratch(cache)?;
        let new = scratch.path().join("tree");
        archive.unpack(&new).map_err(io::Error::other)?;
        if size_if_intact(&new, &nar).is_none() {
            return Err(io::Error::other(
                "the file system of the cache changes names or executable bits; set `ASSIZE_CACHE` to another place",
            ));
        }
        let path = cache.trees().join(nar.to_hex());
        // An intact tree must stay, because another command may be reading it.
        if platform::files::rename(&new, &path).is_err() && Self::find_files(cache, &nar).is_none()
        {
            cache::remove(&path)?;
            platform::files::rename(&new, &path)?;
        }
        Ok(Self { path, archive: Output { nar, size: archive.size() } })
    }

    pub fn assemble(cache: &Cache, files: &Assembly<'_>) -> io::Result<Self> {
        Self::unpack(cache, &Packed::new(cache, |to| files.write(&[], to).map(drop))?.archive)
    }

    /// Copies a directory, except for the files that match `exclude`.
    pub fn copy(cache: &Cache, from: &Path, exclude: &[Glob]) -> io::Result<Self> {
        Self::unpack(cache, &Packed::from_path(cache, from, exclude)?.archive)
    }

    /// Creates a tree from the directory that `fill` creates at the given path.
    pub fn create(cache: &Cache, fill: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<Self> {
        let scratch = scratch(cache)?;
        let new = scratch.path().join("tree");
        fill(&new)?;
        Self::copy(cache, &new, &[])
    }
}

/// An archive in a temporary file.
pub struct Packed {
    pub archive: Archive,
    _scratch: TempDir,
}

impl Packed {
    pub(crate) fn new(
        cache: &Cache,
        write: impl FnOnce(fs::File) -> io::Result<()>,
    ) -> io::Result<Self> {
        let scratch = scratch(cache)?;
        let path = scratch.path().join("archive");
        write(fs::File::create(&path)?)?;
        Ok(Self { archive: Archive::open(&path).map_err(io::Error::other)?, _scratch: scratch })
    }

    pub fn from_path(cache: &Cache, from: &Path, exclude: &[Glob]) -> io::Result<Self> {
        Self::new(cache, |to| originals::pack(from, exclude, to).map_err(io::Error::other))
    }
}

/// Creates a temporary directory on the same file system as the trees.
pub fn scratch(cache: &Cache) -> io::Result<TempDir> {
    fs::create_dir_all(cache.trees())?;
    tempfile::tempdir_in(cache.trees())
}

/// Fails if an archive exceeds [`FILES_MAX`].
pub fn check_files(archive: &Archive) -> io::Result<()> {
    match archive.index().len() {
        ..=FILES_MAX => Ok(()),
        files => {
            Err(io::Error::other(format!("found {files} files; at most {FILES_MAX} are allowed")))
        }
    }
}

/// Returns the size of the archive `nar`, if `path` has exactly its files.
fn size_if_intact(path: &Path, nar: &NarHash) -> Option<u64> {
    let mut hasher = HashingWriter::sink();
    store::pack(path, &[], &mut hasher).ok()?;
    let (_, found, size) = hasher.finish();
    (found == *nar).then_some(size)
}
