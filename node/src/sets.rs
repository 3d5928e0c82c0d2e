//! The package sets that a project imports, and `assize.lock`, which pins them.
//!
//! ```text
//! origin ─ assize add, update ─▶ Pin ─ download, unpack, compare hash ─▶ Tree ─▶ import '@name'
//! ```
//!
//! A pin contains the hash of the unpacked files, because forges do not promise that the archive of
//! a commit always has the same bytes.

pub mod archive;
pub mod fetches;

use std::{
    collections::BTreeMap,
    fmt, io,
    path::{Path, PathBuf},
    str::FromStr,
};

use local::{
    document,
    tree::{self, Tree},
};
use protocol::{format::Format, id::NarHash, location::Location, name::Name};
use serde::{Deserialize, Serialize};
use trust::{group::Document, release::Version};

use crate::release::{self, Reference};

/// The name of the lock file in a project's root directory.
pub const LOCK_FILE: &str = access::pins::LOCK_FILE;

/// The version of the lock file's format.
const FORMAT: u32 = 1;

/// Maximum size of a lock file in bytes.
const LOCK_BYTES_MAX: u64 = 1 << 20;

/// Maximum number of sets in one evaluation, including the sets of other sets.
const SETS_MAX: usize = 128;

/// The place to look for new versions of a set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// The packages in the `assize` executable.
    Builtin,
    Release(Reference),
    /// A branch, tag or commit on a forge. `repository` is a URL without `.git`.
    Git {
        repository: String,
        reference: String,
    },
    /// A URL, or one version of a registry package.
    Archive(Location),
    /// The newest version of a registry package. The location has the lowest possible version.
    Registry(Location),
}

impl Origin {
    /// Returns the origin of a group's set, which the members publish as a release (SPEC §24.3).
    pub fn of_group(group: &Document) -> Self {
        Self::Release(Reference {
            publisher: group.terms().name.to_string(),
            name: group.release_name(),
            version: None,
        })
    }

    pub(crate) fn is_of(&self, group: &Document) -> bool {
        matches!(self, Self::Release(reference) if reference.name == group.release_name())
    }
}

/// Returns `true` for the files of a group's set, which has its library and its own sets with it.
pub(crate) fn is_source_tree(path: &Path) -> bool {
    let is_directory =
        |name| path.join(name).symlink_metadata().is_ok_and(|metadata| metadata.is_dir());
    is_directory("@") && is_directory(release::PROJECT)
}

const LOWEST_VERSION: &str = "@0.0.0-0";

impl FromStr for Origin {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let location = |text: &str| text.parse::<Location>().map_err(|error| error.to_string());
        match text.split_once(':') {
            None if text == "builtin" => Ok(Self::Builtin),
            Some(("git+https" | "git+http", _)) => {
                let (url, reference) = text.split_once('#').unwrap_or((text, "HEAD"));
                let url = url["git+".len()..].trim_end_matches('/').trim_end_matches(".git");
                Ok(Self::Git { repository: location(url)?.to_string(), reference: reference.into() })
            }
            Some(("npm" | "pypi" | "crate", name)) if name.rfind('@').unwrap_or(0) == 0 => {
                location(&format!("{text}{LOWEST_VERSION}")).map(Self::Registry)
            }
            Some(("npm" | "pypi" | "crate" | "https" | "http", _)) => location(text).map(Self::Archive),
            _ => text.parse().map(Self::Release).map_err(|_| {
                "expected `builtin`, PUBLISHER/NAME, a URL, git+URL, npm:NAME, pypi:NAME or crate:NAME".into()
            }),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Builtin => f.write_str("builtin"),
            Self::Release(reference) => reference.fmt(f),
            Self::Git { repository, reference } => write!(f, "git+{repository}#{reference}"),
            Self::Archive(location) => location.fmt(f),
            Self::Registry(lowest) => {
                f.write_str(lowest.to_string().trim_end_matches(LOWEST_VERSION))
            }
        }
    }
}

/// One version of a set. Only `nar` determines its files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pin {
    #[serde(with = "access::text")]
    pub origin: Origin,
    /// The version or the commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The locations of an archive with these files. If empty, the files come from peers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub locations: Vec<String>,
    pub nar: NarHash,
    pub size: u64,
}

impl Pin {
    /// Returns `true` if this pin has a lower version. Commits have no order.
    pub fn is_older_than(&self, other: &Self) -> bool {
        match (&self.origin, self.version.as_deref(), other.version.as_deref()) {
            (Origin::Git { .. }, ..) => false,
            (Origin::Registry(package), Some(own), Some(other)) => {
                fetch::newest::is_older(package, own, other)
            }
            (_, own, other) => own.map(Version::new) < other.map(Version::new),
        }
    }

    pub fn new(
        origin: Origin,
        version: Option<String>,
        locations: Vec<String>,
        tree: &Tree,
    ) -> Self {
        Self { origin, version, locations, nar: tree.archive.nar, size: tree.archive.size }
    }
}

/// The pins of a project, by the name under which each set is imported.
pub type Pins = BTreeMap<Name, Pin>;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Lock {
    version: u32,
    sets: Pins,
}

/// An error returned when a lock file cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[error("cannot use `{}`", .0.join(LOCK_FILE).display())]
pub struct LockError(PathBuf, #[source] io::Error);

/// Reads the pins of the project in `root`. A project without a lock file has none.
pub fn read(root: &Path) -> Result<Pins, LockError> {
    let path = root.join(LOCK_FILE);
    let read = || {
        if path
            .symlink_metadata()
            .is_ok_and(|found| !found.is_file() || found.len() > LOCK_BYTES_MAX)
        {
            return Err(io::Error::other(format!(
                "expected a file of at most {LOCK_BYTES_MAX} bytes"
            )));
        }
        let Some(text) = document::read(&path, LOCK_BYTES_MAX)? else { return Ok(Pins::new()) };
        Format { name: "lock", version: FORMAT.into() }.check_json(&text)?;
        match protocol::json::from_str(&text)? {
            Lock { version: FORMAT, sets } => Ok(sets),
            Lock { version, .. } => Err(io::Error::other(format!("unknown version {version}"))),
        }
    };
    read().map_err(|error| LockError(root.into(), error))
}

/// Adds or replaces pins, atomically. Concurrent changes to other pins are kept.
pub fn write(root: &Path, changed: Pins) -> Result<(), LockError> {
    let failed = |error| LockError(root.into(), error);
    let _turn = platform::locks::hold(root).map_err(failed)?;
    let lock = Lock { version: FORMAT, sets: read(root)?.into_iter().chain(changed).collect() };
    let text = serde_json::to_string_pretty(&lock).map_err(|error| failed(error.into()))? + "\n";
    document::write_source(&root.join(LOCK_FILE), &text).map_err(failed)
}

/// Returns the value for [`Request::sets`](eval::Request::sets). `obtain` provides the files
/// of a pin.
pub fn directories<E: From<LockError>>(
    root: &Path,
    pins: Pins,
    mut obtain: impl FnMut(&Name, &Pin) -> Result<Tree, E>,
) -> Result<BTreeMap<String, PathBuf>, E> {
    let (mut found, mut bytes) = (BTreeMap::new(), 0);
    let mut pending = vec![(String::new(), pins)];
    while let Some((parent, pins)) = pending.pop() {
        for (name, pin) in pins {
            let Tree { path, archive } = obtain(&name, &pin)?;
            bytes += archive.size;
            if found.len() >= SETS_MAX || bytes > tree::BYTES_MAX {
                let error = io::Error::other(format!(
                    "it leads to more than {SETS_MAX} sets or {} bytes",
                    tree::BYTES_MAX
                ));
                return Err(LockError(root.into(), error).into());
            }
            let key = format!("{parent}@{name}");
            if is_source_tree(&path) {
                let mut inner = release::request_at(&path, "", eval::Mode::List)
                    .map_err(|error| LockError(root.into(), error))?;
                // Only with its own library does the set give the derivations that have votes.
                found.extend(inner.sets.remove_entry("@").filter(|_| parent.is_empty()));
                found.extend(
                    inner
                        .sets
                        .into_iter()
                        .map(|(name, directory)| (key.clone() + &name, directory)),
                );
                found.insert(key, inner.root);
                continue;
            }
            pending.push((key.clone(), read(&path)?));
            found.insert(key, path);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_round_trip() {
        let all = "builtin a/b a/b@1.0 git+https://a.example/b#v1 https://a.example/b.zip npm:@a/b npm:@a/b@1.0.0 pypi:a crate:a";
        for text in all.split(' ') {
            assert_eq!(text.parse::<Origin>().unwrap().to_string(), text);
        }
        for text in ["", "a", "../a", "/a/b", "npm:-a", "git+ssh://a/b", "file:///a", "key:a/b"] {
            assert!(text.parse::<Origin>().is_err(), "{text}");
        }
    }
}
