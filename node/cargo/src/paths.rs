//! Paths in a source tree. They are relative to its root, whose own path is empty.

use std::path::Path;

pub(crate) const MANIFEST_FILE: &str = "Cargo.toml";

pub(crate) const LOCK_FILE: &str = "Cargo.lock";

pub(crate) const README_FILES: [&str; 3] = ["README.md", "README.txt", "README"];

pub(crate) const CONFIG_FILES: [&str; 2] = [".cargo/config", ".cargo/config.toml"];

pub(crate) const TOOLCHAIN_FILES: [&str; 2] = ["rust-toolchain", "rust-toolchain.toml"];

/// Returns a directory and those above it. The last one is the root.
pub(crate) fn ancestors(directory: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(directory), |inner| {
        (!inner.is_empty()).then(|| inner.rsplit_once('/').map_or("", |(parent, _)| parent))
    })
}

/// Returns the paths of these files in a directory and in those above it, nearest first.
pub(crate) fn in_ancestors(directory: &str, files: &[&str]) -> impl Iterator<Item = String> {
    ancestors(directory)
        .flat_map(move |ancestor| files.iter().map(move |file| join(ancestor, file)))
}

/// Returns the directory of a manifest, or `None` for any other file.
pub(crate) fn package_directory(path: &str) -> Option<&str> {
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
    (name == MANIFEST_FILE).then_some(directory)
}

/// Returns `true` if a path is the directory or lies below it.
pub(crate) fn is_within(path: &str, directory: &str) -> bool {
    Path::new(path).starts_with(directory)
}

/// Joins two paths, and removes `.` and `..` where possible.
pub(crate) fn join(directory: &str, path: &str) -> String {
    let mut names = Vec::new();
    for name in directory.split('/').chain(path.split('/')) {
        match name {
            "" | "." => {}
            ".." if names.pop_if(|last| *last != "..").is_some() => {}
            name => names.push(name),
        }
    }
    names.join("/")
}
