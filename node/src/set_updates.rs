//! The differences between two package sets, as people review them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use protocol::id::NarHash;
use serde::Serialize;

use crate::crates::CrateName;

/// The step from one set of a group to another.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct SetUpdate {
    /// The hash of the new set.
    pub nar: NarHash,
    /// The time from which users take the set, unless that has come.
    pub waits_until: Option<u64>,
    pub packages: Vec<PackageChange>,
    /// `None` if only the versions were compared.
    pub sources: Option<SourceChanges>,
    /// The reason why the sets could not be compared.
    pub fault: Option<String>,
}

/// A package that differs. All texts may come from other people.
#[derive(Serialize)]
#[non_exhaustive]
pub struct PackageChange {
    pub name: String,
    pub change: ChangeKind,
    /// The old version.
    pub before: Option<String>,
    /// The new version.
    pub after: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum ChangeKind {
    Added,
    Removed,
    /// The version differs, or else only the build.
    Changed,
}

/// The files that differ, whatever the packages say about their versions.
#[derive(Serialize)]
#[non_exhaustive]
pub struct SourceChanges {
    /// The directory of the old set, in the cache.
    pub before: PathBuf,
    /// The directory of the new set.
    pub after: PathBuf,
    pub files: Vec<String>,
}

/// The version of each package, if it has one.
pub(crate) type Versions = BTreeMap<String, Option<String>>;

/// Compares two lists. `is_other_build` is asked about the packages whose versions stay.
pub(crate) fn compare_versions(
    old: &Versions,
    new: &Versions,
    is_other_build: impl Fn(&str) -> bool,
) -> Vec<PackageChange> {
    let compare = |name: &String| {
        let change = match (old.get(name), new.get(name)) {
            (None, _) => ChangeKind::Added,
            (_, None) => ChangeKind::Removed,
            (old, new) if old != new || is_other_build(name) => ChangeKind::Changed,
            _ => return None,
        };
        let [before, after] = [old, new].map(|versions| versions.get(name).cloned().flatten());
        Some(PackageChange { name: name.clone(), change, before, after })
    };

    let mut names = BTreeSet::from_iter(old.keys().chain(new.keys()));
    names.retain(|name| !repeats_bare_crate(name, old) && !repeats_bare_crate(name, new));
    names.into_iter().filter_map(compare).collect()
}

/// Returns `true` for `crate:a@1.0.0` if that is the version of `crate:a`, whose change says it all.
fn repeats_bare_crate(name: &str, versions: &Versions) -> bool {
    let Some(named) = name.parse::<CrateName>().ok().filter(|named| named.version.is_some()) else {
        return false;
    };
    let bare = versions.get(&named.with_version(None).to_string());
    bare.is_some() && bare == versions.get(name)
}

pub(crate) fn compare_sources(before: &Path, after: &Path) -> io::Result<SourceChanges> {
    let (old, new) = (leaves(before)?, leaves(after)?);
    let all = BTreeSet::from_iter(old.keys().chain(new.keys()));
    let files = all.into_iter().filter(|path| old.get(*path) != new.get(*path)).cloned().collect();
    Ok(SourceChanges { before: before.into(), after: after.into(), files })
}

/// An entry of a set that has no further entries in it.
#[derive(PartialEq)]
enum Leaf {
    File { hash: blake3::Hash, is_executable: bool },
    Symlink(PathBuf),
    EmptyDirectory,
}

/// Returns the leaves below `root`, by their relative paths.
fn leaves(root: &Path) -> io::Result<BTreeMap<String, Leaf>> {
    let mut leaves = BTreeMap::new();
    let mut pending = vec![PathBuf::new()];
    while let Some(relative) = pending.pop() {
        let path = root.join(&relative);
        let metadata = path.symlink_metadata()?;
        let leaf = if metadata.is_dir() {
            let entries = fs::read_dir(&path)?.collect::<io::Result<Vec<_>>>()?;
            pending.extend(entries.iter().map(|entry| relative.join(entry.file_name())));
            entries.is_empty().then_some(Leaf::EmptyDirectory)
        } else if metadata.is_symlink() {
            Some(Leaf::Symlink(path.read_link()?))
        } else {
            let hash = blake3::Hasher::new().update_reader(fs::File::open(&path)?)?.finalize();
            Some(Leaf::File { hash, is_executable: platform::trees::is_executable(&metadata) })
        };
        leaves.extend(leaf.map(|leaf| (relative.to_string_lossy().into_owned(), leaf)));
    }
    Ok(leaves)
}
