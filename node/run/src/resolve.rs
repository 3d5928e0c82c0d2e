//! Resolves the symlinks in paths, and opens the results without following any.

use std::{
    ffi::{OsStr, OsString},
    fs,
    os::fd::OwnedFd,
    path::{Component, Path, PathBuf},
};

use platform::files::{PASS_THROUGH, open_without_links};
use rustix::{
    fs::{CWD, Mode, OFlags, openat},
    io::{Errno, Result},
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
    walk(PathBuf::new(), path, follow, |at| visit(at).then_some(()).ok_or(Errno::NOENT))
}

/// Resolves a relative path that must never leave `top`.
pub(crate) fn beneath(top: &Path, path: &Path, follow: bool) -> Result<PathBuf> {
    walk(top.into(), path, follow, |at| at.starts_with(top).then_some(()).ok_or(Errno::PERM))
}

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
            visit(&at)?;
            if (follow || !pending.is_empty())
                && let Ok(target) = fs::read_link(&at)
            {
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

pub(crate) fn wants_directory(path: &Path) -> bool {
    matches!(path.as_os_str().as_encoded_bytes(), [.., b'/'] | [.., b'/', b'.'])
}

/// Returns the absolute path without symlinks for a file that need not exist.
pub fn real_path(path: &Path) -> std::io::Result<PathBuf> {
    Ok(resolve(&std::path::absolute(path)?, true, |_| true)?)
}

pub(crate) fn access(reads: bool, writes: bool) -> OFlags {
    match (reads, writes) {
        (true, true) => OFlags::RDWR,
        (false, true) => OFlags::WRONLY,
        (_, false) => OFlags::RDONLY,
    }
}

pub(crate) fn last_name(path: &Path) -> &OsStr {
    path.file_name().unwrap_or(".".as_ref())
}

pub(crate) fn open_parent(path: &Path) -> Result<OwnedFd> {
    open_exactly(path.parent().unwrap_or(path), PASS_THROUGH | OFlags::DIRECTORY, Mode::empty())
}

/// Opens an absolute path. A symlink anywhere in it gives [`Errno::LOOP`] or [`Errno::NOTDIR`].
pub(crate) fn open_exactly(path: &Path, flags: OFlags, mode: Mode) -> Result<OwnedFd> {
    let terminal = if flags.contains(PASS_THROUGH) { OFlags::empty() } else { OFlags::NOCTTY };
    let flags = flags | terminal | OFlags::CLOEXEC;
    let mode = if flags.contains(OFlags::CREATE) { mode } else { Mode::empty() };
    match open_without_links(path, flags, mode) {
        // macOS and Linux before 5.6 lack the call, and some containers forbid it.
        Err(Errno::NOSYS | Errno::PERM) => open_stepwise(path, flags, mode),
        result => result,
    }
}

fn open_stepwise(path: &Path, flags: OFlags, mode: Mode) -> Result<OwnedFd> {
    let passing = PASS_THROUGH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let root = openat(CWD, "/", passing, Mode::empty())?;
    let mut names = path.parent().into_iter().flatten().skip(1);
    let parent = names.try_fold(root, |at, name| openat(at, name, passing, Mode::empty()))?;
    openat(parent, last_name(path), flags | OFlags::NOFOLLOW, mode)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn opening_follows_no_symlink() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();
        fs::write(top.join("file"), "").unwrap();
        std::os::unix::fs::symlink(".", top.join("link")).unwrap();
        for open in [open_exactly, open_stepwise] {
            let opens = |path| open(&top.join(path), OFlags::RDONLY, Mode::empty()).is_ok();
            assert_eq!(["file", "/", "link", "link/file"].map(opens), [true, true, false, false]);
        }
    }
}
