//! Finds the files in a source that Git ignores. Such files often hold secrets.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    process::Command,
};

use ignore::WalkBuilder;
use store::Archive;

/// Returns the paths in the archive of `directory` that Git ignores, and any `.git`. The content of
/// such a directory is not listed. `directory` itself never counts, because a build file names it.
pub fn in_archive(directory: &Path, archive: &Archive) -> Vec<PathBuf> {
    let entries = archive.index().walk(archive.bytes()).into_iter();
    let paths = entries.map(|(path, _)| PathBuf::from(OsStr::from_bytes(&path)));
    let mut ignored: BTreeSet<_> =
        paths.map(|path| directory.join(path.strip_prefix("/").unwrap_or(&path))).collect();
    ignored.remove(directory);
    if ignored.is_empty() {
        return Vec::new();
    }
    let archived = ignored.clone();
    let walk = WalkBuilder::new(directory)
        .hidden(false)
        .ignore(false)
        // Rules end at the top of a repository, but also apply to a copy without `.git`.
        .require_git(directory.ancestors().any(|at| at.join(".git").exists()))
        .filter_entry(move |entry| entry.file_name() != ".git" && archived.contains(entry.path()))
        .build();
    for visible in walk.flatten() {
        ignored.remove(visible.path());
    }
    if !ignored.is_empty() {
        for file in tracked(directory) {
            file.ancestors().for_each(|path| _ = ignored.remove(path));
        }
    }
    let is_top = |path: &&PathBuf| path.parent().is_none_or(|parent| !ignored.contains(parent));
    ignored.iter().filter(is_top).cloned().collect()
}

/// Returns the files that Git tracks, to which no rule applies. Without Git, there are none.
fn tracked(directory: &Path) -> Vec<PathBuf> {
    // A foreign repository could name any command as its monitor.
    let args = ["-c", "core.fsmonitor=", "ls-files", "-z"];
    let list = Command::new("git")
        .arg("-C")
        .arg(directory)
        .args(args)
        .output()
        .map(|it| it.stdout)
        .unwrap_or_default();
    list.split(|byte| *byte == 0).map(|name| directory.join(OsStr::from_bytes(name))).collect()
}
