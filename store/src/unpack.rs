//! Unpacking, which turns an archive into a file, a symlink or a directory.
//!
//! Every entry is created in a directory that was itself just created and is held open. The entry's
//! name was checked when the archive was read. Existing entries are never replaced, and symlinks
//! are not followed. As a result, nothing outside the target is changed. This prevents bugs
//! such as CVE-2024-45593 in Nix.

use std::{
    ffi::OsStr,
    io,
    path::{Path, PathBuf},
};

use cap_std::{ambient_authority, fs::Dir};
use platform::trees;
use protocol::nar::{Index, Node, NodeId};

use crate::{
    Archive,
    disk::{DiskError, IoContext as _},
};

/// The number and the total size of the unpacked entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UnpackStats {
    pub files: u64,
    pub directories: u64,
    pub symlinks: u64,
    /// Total length of the files.
    pub bytes: u64,
}

/// An error that can occur during unpacking. Entries that were created before the error are not
/// removed.
#[derive(Debug, thiserror::Error)]
pub enum UnpackError {
    /// The target already exists.
    #[error("{} already exists", path.display())]
    Exists { path: PathBuf },
    /// The target path does not end in a file name.
    #[error("the path {} does not end in a file name", path.display())]
    NoName { path: PathBuf },
    /// The archive contains two names that this file system treats as equal, for example because it
    /// ignores case.
    #[error("on this file system, {} has the same name as another entry", path.display())]
    Collision {
        /// The path of the second entry.
        path: PathBuf,
    },
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl Archive {
    /// Unpacks the archive to `to`. See [`unpack`].
    pub fn unpack(&self, to: &Path) -> Result<UnpackStats, UnpackError> {
        unpack(self.bytes(), self.index(), to)
    }
}

/// Unpacks an archive to the path `to`, which must not exist. Its parent directory must exist.
///
/// `index` is the index of `bytes`. Executable files get mode 0755, other files 0644 and
/// directories 0755, as restricted by the umask. Nothing is synced.
pub fn unpack(bytes: &[u8], index: &Index, to: &Path) -> Result<UnpackStats, UnpackError> {
    // `Path` ignores a trailing `.` component, but `o/.` is not a valid name for a new file.
    let mut parts = to.as_os_str().as_encoded_bytes().rsplit(|byte| *byte == b'/');
    let ends_in_dot = parts.find(|part| !part.is_empty()) == Some(b".");
    let name = to.file_name().filter(|_| !ends_in_dot);
    let name = name.ok_or_else(|| UnpackError::NoName { path: to.to_owned() })?;
    let parent = match to.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    let dir = Dir::open_ambient_dir(parent, ambient_authority()).context("open", parent)?;
    let mut unpack = Unpack { bytes, index, stats: UnpackStats::default() };
    let mut open = Vec::new();
    match unpack.node(&dir, name, NodeId::ROOT, to) {
        Err(UnpackError::Collision { path }) => return Err(UnpackError::Exists { path }),
        other => open.extend(other?),
    }
    // Use a loop instead of recursion. `open` is a stack of the open directories, and has at most
    // 64 levels.
    let mut path = to.to_owned();
    while let Some((dir, children)) = open.last_mut() {
        let Some((child, rest)) = children.split_first() else {
            open.pop();
            path.pop();
            continue;
        };
        *children = rest;
        let name = index.name(*child, bytes);
        let refused = |e| {
            DiskError::new(
                "create",
                format!("{}/{}", path.display(), String::from_utf8_lossy(name)).as_ref(),
                e,
            )
        };
        let name = trees::host_name(name).map_err(refused)?;
        path.push(name);
        match unpack.node(dir, name, *child, &path)? {
            Some(level) => open.push(level),
            None => _ = path.pop(),
        }
    }
    Ok(unpack.stats)
}

struct Unpack<'a> {
    bytes: &'a [u8],
    index: &'a Index,
    stats: UnpackStats,
}

impl<'a> Unpack<'a> {
    /// Creates a single entry. If it is a directory, returns its handle and its children.
    fn node(
        &mut self,
        dir: &Dir,
        name: &OsStr,
        id: NodeId,
        path: &Path,
    ) -> Result<Option<(Dir, &'a [NodeId])>, UnpackError> {
        let content = self.index.content(id, self.bytes).unwrap_or_default();
        let level = match self.index.node_of(id) {
            Node::File { executable, .. } => {
                check_created(trees::create_file(dir, name, content, executable), path)?;
                self.stats.files += 1;
                self.stats.bytes += content.len() as u64;
                None
            }
            Node::Symlink { .. } => {
                check_created(trees::create_symlink(dir, name, content), path)?;
                self.stats.symlinks += 1;
                None
            }
            Node::Directory(children) => {
                check_created(trees::create_directory(dir, name), path)?;
                self.stats.directories += 1;
                let dir = trees::open_directory(dir, name).context("open", path)?;
                Some((dir, self.index.children(children)))
            }
        };
        Ok(level)
    }
}

fn check_created<T>(result: io::Result<T>, path: &Path) -> Result<T, UnpackError> {
    match result {
        Err(e) if e.kind() == io::ErrorKind::AlreadyExists => {
            Err(UnpackError::Collision { path: path.to_owned() })
        }
        other => Ok(other.context("create", path)?),
    }
}
