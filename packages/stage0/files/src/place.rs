//! Copies, moves, links, removes and lists files, and sorts them into outputs.
//!
//! Symlinks are copied unchanged. All files are listed before the first one is written. Copying a
//! directory into itself therefore copies only what was there before, and does not run forever.

use std::error::Error;
use std::fmt;
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use stage0::glob::Selection;
use stage0::path::Relative;
use stage0::tree::{self, Entry, Kind, TreeError};

/// An error that can occur while copying files.
#[derive(Debug)]
pub enum PlaceError {
    /// A file or directory could not be read or written.
    Tree(TreeError),

    /// The last component of a path cannot be used as the name of its copy, for example because it
    /// is `..`.
    Nameless(String),

    /// No file below `from` is selected for `into`.
    NothingSelected {
        /// The directory that was searched.
        from: PathBuf,
        /// The directory that would have remained empty.
        into: PathBuf,
    },
}

impl From<TreeError> for PlaceError {
    fn from(error: TreeError) -> Self {
        Self::Tree(error)
    }
}

impl fmt::Display for PlaceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tree(error) => error.fmt(f),
            Self::Nameless(path) => write!(f, "{path}: has no name to be copied by"),
            Self::NothingSelected { from, into } => {
                let (from, into) = (from.display(), into.display());
                write!(f, "{from}: no file is selected for {into}")
            }
        }
    }
}

impl Error for PlaceError {}

/// One output of [`split`]: a directory and the globs that select its files.
#[derive(Debug)]
pub struct Group {
    name: String,
    selection: Selection,
}

impl Group {
    /// Parses `NAME=GLOB[,GLOB...]`. `NAME` determines the name of the output directory.
    pub fn parse(text: &str) -> Option<Self> {
        let (name, globs) = text.split_once('=')?;
        let is_usable = !name.is_empty() && !globs.is_empty() && !name.contains('/');
        is_usable
            .then(|| Self { name: name.to_owned(), selection: Selection::new(globs.split(',')) })
    }

    /// Returns `out` if the name is `out`, and `out-NAME` otherwise.
    fn directory(&self) -> String {
        match self.name.as_str() {
            "out" => "out".to_owned(),
            name => format!("out-{name}"),
        }
    }
}

/// Copies files, symlinks and whole directories, like `cp -R`.
///
/// If `to` is a directory or ends in `/`, or if `from` contains several paths, the copies are
/// created inside `to`. Otherwise, `to` is the path of the copy. If a path in `from` ends in `/.`,
/// only the contents of that directory are copied. Existing directories are merged.
///
/// # Errors
///
/// Returns a [`PlaceError`] with the path of the file. Files that were already copied are not
/// removed.
pub fn copy(from: &[&str], to: &str) -> Result<(), PlaceError> {
    let goes_into = to.ends_with('/') || from.len() > 1 || Path::new(to).is_dir();
    let mut plans = Vec::new();
    for from in from {
        let to = if goes_into && !is_contents(from) {
            Path::new(to).join(name(from)?)
        } else {
            Path::new(to).to_owned()
        };
        let from = Path::new(from);
        let kind = tree::kind(from)?;
        let below = match kind {
            Kind::Directory => tree::walk(from)?,
            Kind::File | Kind::Symlink(_) => Vec::new(),
        };
        let path = Relative::default();
        plans.push((from, to, Entry { path, kind }, below));
    }
    for (from, to, top, below) in plans {
        tree::make_parent(&to)?;
        copy_entry(from, &to, &top)?;
        for entry in below {
            copy_entry(from, &to, &entry)?;
        }
    }
    Ok(())
}

/// Copies the files below `from` that are selected by `globs` to the same paths below `to`.
///
/// Symlinks count as files. Only directories that contain a selected file are created.
///
/// # Errors
///
/// Returns [`PlaceError::NothingSelected`] if no file is selected. Otherwise, returns the same
/// errors as [`copy`].
pub fn select(from: &Path, to: &Path, globs: &[&str]) -> Result<(), PlaceError> {
    let found = tree::walk(from)?;
    let selection = Selection::new(globs.iter().copied());
    copy_selected(from, to, &found, &selection)
}

/// Sorts the files below `from` into the output directories of `groups`, which are created in
/// `root`.
///
/// A file is copied to every group that selects it. Files that no group selects are ignored.
///
/// # Errors
///
/// Returns [`PlaceError::NothingSelected`] if a group selects no files. Otherwise, returns the same
/// errors as [`copy`].
pub fn split(from: &Path, root: &Path, groups: &[Group]) -> Result<(), PlaceError> {
    let found = tree::walk(from)?;
    for group in groups {
        let to = root.join(group.directory());
        copy_selected(from, &to, &found, &group.selection)?;
    }
    Ok(())
}

/// Creates a symlink to `target` at `path`. Also creates the parent directory if it is missing.
///
/// # Errors
///
/// Returns an error if the symlink can't be created or `path` already exists.
pub fn link(target: &Path, path: &Path) -> Result<(), TreeError> {
    tree::make_parent(path)?;
    tree::symlink(target, path)
}

/// Removes a file, a symlink, or a directory with all of its contents.
///
/// # Errors
///
/// Returns an error if `path` does not exist or can't be removed.
pub fn remove(path: &Path) -> Result<(), TreeError> {
    match tree::kind(path)? {
        Kind::Directory => fs::remove_dir_all(path),
        Kind::File | Kind::Symlink(_) => fs::remove_file(path),
    }
    .map_err(TreeError::at(path))
}

/// Writes a line for each entry below `dir`: `file`, `directory/` or `link -> target`. The entries
/// are in byte order, and a directory comes before its contents.
///
/// # Errors
///
/// Returns an error if a directory can't be read or `output` can't be written.
pub fn list(dir: &Path, output: &mut dyn Write) -> Result<(), TreeError> {
    let to_output = Path::new("output");
    for Entry { path, kind } in tree::walk(dir)? {
        match kind {
            Kind::File => writeln!(output, "{path}"),
            Kind::Directory => writeln!(output, "{path}/"),
            Kind::Symlink(target) => writeln!(output, "{path} -> {}", target.display()),
        }
        .map_err(TreeError::at(to_output))?;
    }
    output.flush().map_err(TreeError::at(to_output))
}

/// Returns `true` if `from` refers to the contents of a directory and not to the directory itself.
fn is_contents(from: &str) -> bool {
    from == "." || from.ends_with("/.") || from.ends_with("/./")
}

/// Returns the name that a copy of `from` gets in another directory.
fn name(from: &str) -> Result<&str, PlaceError> {
    let last = from.trim_end_matches('/').rsplit('/').next();
    last.filter(|name| !["", ".", ".."].contains(name))
        .ok_or_else(|| PlaceError::Nameless(from.to_owned()))
}

fn copy_selected(
    from: &Path,
    to: &Path,
    found: &[Entry],
    selection: &Selection,
) -> Result<(), PlaceError> {
    let mut selected = found
        .iter()
        .filter(|entry| entry.kind != Kind::Directory && selection.has(entry.path.as_str()))
        .peekable();
    if selected.peek().is_none() {
        return Err(PlaceError::NothingSelected { from: from.to_owned(), into: to.to_owned() });
    }
    for entry in selected {
        tree::make_parent(&entry.path.on(to))?;
        copy_entry(from, to, entry)?;
    }
    Ok(())
}

/// Copies one entry from the tree `from` to the tree `to`. The entry's parent must exist in `to`.
fn copy_entry(from: &Path, to: &Path, entry: &Entry) -> Result<(), TreeError> {
    let (from, to) = (entry.path.on(from), entry.path.on(to));
    match &entry.kind {
        Kind::Directory => tree::make_directory(&to),
        Kind::Symlink(target) => tree::symlink(target, &to),
        Kind::File if is_same(&from, &to) => Err(TreeError {
            path: to,
            source: io::Error::new(ErrorKind::InvalidInput, "is what is to be copied to it"),
        }),
        Kind::File => tree::copy_file(&from, &to),
    }
}

/// Returns `true` if both paths have the same components. Copying a file to itself would truncate
/// it.
pub(crate) fn is_same(a: &Path, b: &Path) -> bool {
    a.components().eq(b.components())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_has_name_of_last_component() {
        let name = |from| name(from).ok();
        assert_eq!(name("/in/src"), Some("src"));
        assert_eq!(name("src/"), Some("src"));
        assert_eq!(name("/"), None);
        assert_eq!(name("/in/.."), None);
    }

    #[test]
    fn invalid_groups_are_refused() {
        let directory = |text| Group::parse(text).map(|group| group.directory());
        assert_eq!(directory("out=**").as_deref(), Some("out"));
        assert_eq!(directory("dev=*.h,lib/**").as_deref(), Some("out-dev"));
        assert_eq!(directory("dev"), None);
        assert_eq!(directory("dev="), None);
        assert_eq!(directory("=*"), None);
        assert_eq!(directory("a/b=*"), None);
    }
}
