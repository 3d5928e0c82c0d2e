//! Resolves the symlinks in paths, and opens the results without following any.

use std::{
    ffi::{OsStr, OsString},
    fs,
    path::{Component, Path, PathBuf},
};

pub(crate) use platform::posix::fs::open_exactly;
use platform::{
    paths,
    posix::{
        fs::{Mode, OFlags, PASS_THROUGH},
        io::{Errno, OwnedFd, Result},
    },
};

/// Maximum number of symlinks in one path, as on Linux.
const SYMLINKS_MAX: usize = 40;

/// Maximum length of a path in bytes, as on Linux.
pub(crate) const PATH_BYTES_MAX: usize = 4096;

/// Resolves all symlinks in a path. Also returns all paths that were visited on the way.
pub(crate) fn trace(path: &Path) -> Option<(PathBuf, Vec<PathBuf>)> {
    let mut visited = Vec::new();
    let visit = |at: &Path| {
        visited.push(at.to_owned());
        true
    };
    Some((resolve(path, true, visit).ok()?, visited))
}

/// Resolves `..` and the symlinks in an absolute path, which need not exist. A symlink in the final
/// component is resolved only if `follow` is set. Fails at the first path for which `visit` returns
/// `false`.
pub(crate) fn resolve(
    path: &Path,
    follow: bool,
    mut visit: impl FnMut(&Path) -> bool,
) -> Result<PathBuf> {
    walk(PathBuf::new(), path, follow, |at| visit(at).ok_or(Errno::NOENT))
}

/// Resolves a relative path that must never leave `top`.
pub(crate) fn beneath(top: &Path, path: &Path, follow: bool) -> Result<PathBuf> {
    let has_drive = matches!(path.components().next(), Some(Component::Prefix(_)));
    let path = path.strip_prefix(top).ok().filter(|_| has_drive).unwrap_or(path);
    walk(top.into(), path, follow, |at| at.starts_with(top).ok_or(Errno::PERM))
}

/// Follows `path` from the directory `at`, one name at a time, and calls `visit` after each step.
fn walk(
    mut at: PathBuf,
    path: &Path,
    follow: bool,
    mut visit: impl FnMut(&Path) -> Result<()>,
) -> Result<PathBuf> {
    if path.as_os_str().len() > PATH_BYTES_MAX {
        return Err(Errno::NAMETOOLONG);
    }
    let mut pending: Vec<OsString> = path.iter().rev().map(Into::into).collect();
    let mut symlinks = 0;
    while let Some(name) = pending.pop() {
        if name == ".." {
            if !at.is_dir() {
                return Err(Errno::NOENT);
            }
            at.pop();
            visit(&at)?;
        } else if name != "." {
            at.push(name);
            // A drive is followed by its root.
            if !at.has_root() {
                continue;
            }
            if paths::IGNORES_CASE
                && let Some(stored) = paths::as_stored(&at)
            {
                at = stored;
            }
            visit(&at)?;
            if (follow || !pending.is_empty())
                && let Ok(target) = fs::read_link(&at)
            {
                if !paths::is_local(&target) {
                    return Err(Errno::NOENT);
                }
                symlinks += 1;
                if symlinks > SYMLINKS_MAX {
                    return Err(Errno::LOOP);
                }
                at.pop();
                pending.extend(target.iter().rev().map(Into::into));
            }
        }
    }
    Ok(at)
}

/// Returns what a relative path resolves to if it has no symlinks. Handles `..` only in the
/// directory `real` and above it, where there are none.
pub(crate) fn literally(from: &Path, path: &Path, real: Option<&Path>) -> Option<PathBuf> {
    let mut at = PathBuf::with_capacity(from.as_os_str().len() + 1 + path.as_os_str().len());
    at.push(from);
    for component in path.components() {
        match component {
            Component::Normal(name) => at.push(name),
            Component::CurDir => {}
            Component::ParentDir if real?.starts_with(&at) => _ = at.pop(),
            _ => return None,
        }
    }
    (!path.as_os_str().is_empty() && !wants_directory(path)).then_some(at)
}

/// Returns `true` if a path ends in `/` or `/.`, so that it can only name a directory.
pub(crate) fn wants_directory(path: &Path) -> bool {
    matches!(path.as_os_str().as_encoded_bytes(), [.., b'/'] | [.., b'/', b'.'])
}

/// Returns the absolute path without symlinks for a file that need not exist.
pub fn real_path(path: &Path) -> std::io::Result<PathBuf> {
    Ok(resolve(&std::path::absolute(path)?, true, |_| true)?)
}

/// Like [`real_path`], but fails at the first path on the way for which `visit` returns `false`.
#[doc(hidden)]
pub fn real_path_while(path: &Path, visit: impl FnMut(&Path) -> bool) -> std::io::Result<PathBuf> {
    Ok(resolve(&std::path::absolute(path)?, true, visit)?)
}

/// Returns the flag for opening a file with these rights. A file without any is opened for reading.
pub(crate) fn access_mode(reads: bool, writes: bool) -> OFlags {
    match (reads, writes) {
        (true, true) => OFlags::RDWR,
        (false, true) => OFlags::WRONLY,
        (_, false) => OFlags::RDONLY,
    }
}

pub(crate) fn last_name(path: &Path) -> &OsStr {
    path.file_name().unwrap_or(".".as_ref())
}

/// Opens the directory of a resolved path, without following a symlink.
pub(crate) fn open_parent(path: &Path) -> Result<OwnedFd> {
    open_exactly(path.parent().unwrap_or(path), PASS_THROUGH | OFlags::DIRECTORY, Mode::empty())
}
