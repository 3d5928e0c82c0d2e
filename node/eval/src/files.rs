//! The files that an evaluation can use: those of the project, and those of its package sets.
//!
//! Paths are relative to the project's root. The files of a set appear in a directory such as
//! `@name`. No relative path leads out of the project or the set in which it is written.

use std::{
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use platform::paths::Real as _;
use protocol::glob::Glob;
use serde::{Deserialize, Serialize};

use super::{BUILD_FILE, Request, SourceUse};

/// Maximum size of an imported file in bytes.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// An observation that an evaluation has made about files.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FileUse {
    /// Part of the evaluation failed, possibly because of a missing file.
    Failure,
    /// The text `path` in the file `from` referred to `resolved`.
    Path {
        from: PathBuf,
        path: String,
        resolved: PathBuf,
    },
    /// An imported file had this BLAKE3 hash.
    Import {
        path: PathBuf,
        hash: [u8; 32],
    },
    Source(SourceUse),
}

impl FileUse {
    /// Returns `true` if a new evaluation would make the same observation.
    pub(crate) fn is_current(&self, request: &Request) -> bool {
        match self {
            Self::Failure => false,
            Self::Path { from, path, resolved } => {
                request.resolve(from, path).as_ref() == Ok(resolved)
            }
            Self::Import { path, hash } => {
                request.contains(path)
                    && request.read(path).is_ok_and(|bytes| blake3::hash(&bytes) == *hash)
            }
            Self::Source(source) => {
                let path = request.host_path(&source.path);
                request.contains(&source.path)
                    && local::source::hash(&path, &source.patterns()) == Ok(source.hash)
            }
        }
    }
}

impl SourceUse {
    /// Returns the patterns in `exclude`, which the evaluator has checked.
    pub fn patterns(&self) -> Vec<Glob> {
        self.exclude.iter().flat_map(Glob::new).collect()
    }
}

impl Request {
    /// Returns the key and the directory of the set that contains `path`, and the path inside that
    /// set. The key of the project itself is empty.
    pub fn split<'a>(&'a self, path: &'a Path) -> (&'a str, &'a Path, &'a Path) {
        let mut rest = path.iter();
        match rest.next().and_then(|first| self.sets.get_key_value(first.to_str()?)) {
            Some((key, directory)) => (key, directory, rest.as_path()),
            None => ("", &self.root, path),
        }
    }

    /// Returns the key of the set that contains `path`. The key of the project itself is empty.
    pub(super) fn set_key<'a>(&'a self, path: &'a Path) -> &'a str {
        let (key, _, _) = self.split(path);
        key
    }

    /// Returns the location of a file on this machine.
    pub fn host_path(&self, path: &Path) -> PathBuf {
        let (_, directory, inside) = self.split(path);
        directory.join(inside)
    }

    /// Returns `true` if `path` is a canonical path in the project or in a set. A worker process
    /// could report any path.
    pub fn contains(&self, path: &Path) -> bool {
        let host = self.host_path(path);
        path.is_relative() && host.real().is_ok_and(|canonical| canonical == host)
    }

    /// Resolves `path`, which is written in the file `from`. It either begins with `@` and the name
    /// of a set, or is relative to the directory of that file. The result contains no symlinks.
    pub(super) fn resolve(&self, from: &Path, path: &str) -> Result<PathBuf, String> {
        if Path::new(path).has_root() {
            return Err("the path must be relative to the current file".into());
        }
        if path.is_empty() || path.contains('\0') {
            return Err("invalid path".into());
        }
        let (key, directory, from) = self.split(from);
        let beside = from.parent().unwrap_or(Path::new("")).join(path);
        let (key, directory, relative) = match path.strip_prefix('@') {
            None => (key, directory, beside),
            Some(rest) => {
                let (name, inside) = rest.split_once('/').unwrap_or((rest, BUILD_FILE));
                // A name with `@` would reach the sets of another set.
                let set = self.sets.get_key_value(&format!("{key}@{name}"));
                match set.filter(|_| !name.contains('@')) {
                    Some((key, directory)) => (key.as_str(), directory.as_path(), inside.into()),
                    None if directory.join(&beside).exists() => (key, directory, beside),
                    None => return Err(format!("there is no package set `{name}` in assize.lock")),
                }
            }
        };
        if relative.has_root() {
            return Err("it is outside the project".into());
        }
        let canonical = directory.join(relative).real().map_err(describe_error)?;
        let inside = canonical.strip_prefix(directory).map_err(|_| "it is outside the project")?;
        let resolved: PathBuf = Path::new(key).iter().chain(inside).collect();
        match self.set_key(&resolved) {
            found if found == key => Ok(platform::paths::with_slashes(&resolved).into()),
            found => Err(format!("`{found}` is also the name of a package set")),
        }
    }

    /// Reads a file for an import.
    pub fn read(&self, path: &Path) -> Result<Vec<u8>, String> {
        // The file may have been replaced by a symlink since its path was resolved.
        let file = platform::files::open_no_follow(&self.host_path(path));
        let file = file.map_err(describe_error)?;
        let metadata = file.metadata().map_err(describe_error)?;
        if metadata.is_dir() {
            return Err("it is a directory".into());
        }
        if !metadata.is_file() {
            return Err("it is not a regular file".into());
        }
        let mut bytes = Vec::new();
        file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(describe_error)?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(format!("it is larger than {FILE_BYTES_MAX} bytes"));
        }
        Ok(bytes)
    }
}

/// Returns the operating system's error message, which never contains a local path.
fn describe_error(error: io::Error) -> String {
    match error.kind() {
        io::ErrorKind::NotFound => "no such file".into(),
        _ => error.to_string(),
    }
}
