//! Unpacked archives in the cache, from which package sets and releases are evaluated. A tree is
//! named by its NAR hash.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use protocol::{glob::Glob, id::NarHash, output::Output};
use store::{Archive, HashingWriter};
use tempfile::TempDir;

use crate::cache::{self, Cache};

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
        let path = cache.trees().join(nar.to_hex());
        let archive = measure(&path).ok().filter(|archive| archive.nar == *nar)?;
        cache::set_used(&path);
        Some(Self { path, archive })
    }

    /// Unpacks an archive.
    pub fn unpack(cache: &Cache, archive: &Archive) -> io::Result<Self> {
        Self::create(cache, |to| unpack(archive, to))
    }

    /// Copies a directory, except for the files that match `exclude`.
    pub fn copy(cache: &Cache, from: &Path, exclude: &[Glob]) -> io::Result<Self> {
        Self::create(cache, |to| copy(cache, from, exclude, to))
    }

    /// Creates a tree from the directory that `fill` creates at the given path.
    pub fn create(cache: &Cache, fill: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<Self> {
        let scratch = scratch(cache)?;
        let new = scratch.path().join("tree");
        fill(&new)?;
        let archive = measure(&new)?;
        if !is_directory(&new) || archive.size > BYTES_MAX {
            return Err(io::Error::other(format!(
                "expected a directory of at most {BYTES_MAX} bytes"
            )));
        }
        let path = cache.trees().join(archive.nar.to_hex());
        // An intact tree must stay, because another command may be reading it.
        if platform::files::rename(&new, &path).is_err()
            && Self::find(cache, &archive.nar).is_none()
        {
            cache::remove(&path)?;
            platform::files::rename(&new, &path)?;
        }
        Ok(Self { path, archive })
    }
}

/// Creates a temporary directory on the same file system as the trees.
pub fn scratch(cache: &Cache) -> io::Result<TempDir> {
    fs::create_dir_all(cache.trees())?;
    tempfile::tempdir_in(cache.trees())
}

/// Returns `true` for a directory, but not for a symlink to one.
pub fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|found| found.is_dir())
}

/// Returns the hash and the size of the archive of a file or directory.
pub fn measure(path: &Path) -> io::Result<Output> {
    let mut hasher = HashingWriter::sink();
    store::pack(path, &[], &mut hasher).map_err(io::Error::other)?;
    let (_, nar, size) = hasher.finish();
    Ok(Output { nar, size })
}

/// Fails unless the files are exactly those of the archive, so that no hash depends on this system.
pub fn unpack(archive: &Archive, to: &Path) -> io::Result<()> {
    let files = archive.index().len();
    if files > FILES_MAX {
        return Err(io::Error::other(format!(
            "found {files} files; at most {FILES_MAX} are allowed"
        )));
    }
    archive.unpack(to).map_err(io::Error::other)?;
    if measure(to)?.nar.as_bytes() == store::hash_bytes(archive.bytes()).as_bytes() {
        return Ok(());
    }
    Err(io::Error::other(
        "the file system of the cache changes names or executable bits; set `ASSIZE_CACHE` to another place",
    ))
}

/// Copies exactly the files that an archive of `from` would contain.
pub fn copy(cache: &Cache, from: &Path, exclude: &[Glob], to: &Path) -> io::Result<()> {
    let mut file = tempfile::NamedTempFile::new_in(cache.trees())?;
    store::pack(from, exclude, &mut file).map_err(io::Error::other)?;
    unpack(&Archive::open(file.path()).map_err(io::Error::other)?, to)
}
