//! Finds the files in a directory that a project does not track. They differ between checkouts of
//! one commit, and often hold secrets.

#[doc(hidden)]
pub mod differences;
#[doc(hidden)]
pub mod git;
mod line_ends;

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use platform::paths::with_slashes;
use protocol::{glob::Glob, text};
use store::Archive;

pub use self::git::Gap;
use self::{
    differences::{Cause, Difference},
    git::Listing,
};
use crate::written::Written;

/// Maximum size of a `.gitignore`, in bytes.
const RULES_BYTES_MAX: u64 = 1 << 20;

/// Maximum depth of directories that are read. No archive can be as deep.
const DEPTH_MAX: usize = 128;

/// A project's directory, with what Git knows about it.
pub struct Checkout {
    /// The highest directory whose `.gitignore` is read.
    top: PathBuf,
    listing: Option<Listing>,
    written: Option<Written>,
}

impl Checkout {
    pub fn new(root: &Path) -> Self {
        let repository = repository(root);
        match repository.and_then(|_| Listing::read(root)) {
            None => Self { top: repository.unwrap_or(root).into(), listing: None, written: None },
            // A repository that ignores the whole project is not the project's own.
            listing => Self {
                top: root.into(),
                listing: listing.filter(|listing| !listing.is_empty() || !git::ignores(root)),
                written: None,
            },
        }
    }

    /// Also omits what Assize has written, unless Git tracks it.
    #[doc(hidden)]
    #[must_use]
    pub fn without(self, written: Option<Written>) -> Self {
        Self { written, ..self }
    }

    /// Returns the patterns that leave `.git` and the ignored files out of `directory`. A build file
    /// has named it, so if all of it is ignored, only `.git` is left out.
    pub fn omitted(&self, directory: &Path, exclude: &[Glob]) -> io::Result<Vec<Glob>> {
        let mut walk = self.walk(directory, exclude)?;
        if walk.is_ignored || walk.kept.is_empty() {
            walk.is_ignored = true;
            walk.run()?;
        }
        walk.omitted.iter().map(|path| pattern(path, &walk.kept)).collect()
    }

    /// Returns the patterns that give `path` and the files below it the form that they have in a
    /// fresh clone on Linux.
    pub fn conversions(&self, path: &Path) -> Vec<Glob> {
        let Some(listing) = &self.listing else { return Vec::new() };
        let name = |file: &Path| {
            Some(
                with_slashes(file.strip_prefix(path).ok()?).as_os_str().as_encoded_bytes().to_vec(),
            )
        };

        let kinds = listing.conversions.iter();
        let kinds = kinds.filter_map(|(file, conversion)| Some(conversion.pattern(&name(file)?)));
        let line_ends =
            listing.line_ends.iter().filter_map(|(file, change)| change.pattern(&name(file)?));
        kinds.chain(line_ends).collect()
    }

    /// Returns `true` if a source needs a file that is not checked out for this reason.
    pub fn lacks(&self, gap: Gap, path: &Path, exclude: &[Glob]) -> bool {
        let mut absent = self.listing.iter().flat_map(|listing| &listing.absent);
        absent.any(|(file, reason)| *reason == gap && is_in_source(file, path, exclude))
    }

    /// Returns the untracked and the absent files. Unlike [`differences::find`], reads no content.
    #[doc(hidden)]
    pub fn untracked_and_absent(&self) -> Vec<Difference> {
        let Some(listing) = &self.listing else { return Vec::new() };
        let absent = listing
            .absent
            .iter()
            .map(|(path, gap)| Difference::new(path.clone(), Cause::Absent(*gap)));

        // Before the first commit, no file is a stray one.
        let has_commit = !listing.untracked.is_empty() && git::commit(&self.top, "HEAD").is_some();
        let untracked = listing.untracked.iter().filter(|_| has_commit).chain(&listing.surplus);
        absent
            .chain(untracked.map(|path| Difference::new(path.clone(), Cause::Uncommitted)))
            .collect()
    }

    fn walk<'w>(&'w self, directory: &'w Path, exclude: &'w [Glob]) -> io::Result<Walk<'w>> {
        let mut walk = Walk {
            directory,
            exclude,
            listing: self.listing.as_ref(),
            written: self.written.as_ref(),
            rules: Vec::new(),
            is_ignored: false,
            kept: Vec::new(),
            omitted: Vec::new(),
        };
        let way = Vec::from_iter(
            directory.ancestors().take_while(|ancestor| ancestor.starts_with(&self.top)),
        );
        let mut is_ignored = false;
        for pair in way.windows(2).rev() {
            walk.rules.push(rules(pair[1])?);
            is_ignored |= walk.omits(pair[0], true);
        }
        walk.run()?;
        Ok(Walk { is_ignored, ..walk })
    }
}

/// Returns `true` if a file is below the path of a source, and is not excluded from it.
#[doc(hidden)]
pub fn is_in_source(file: &Path, source: &Path, exclude: &[Glob]) -> bool {
    let is_excluded = |part: &Path| {
        exclude.iter().any(|glob| glob.matches(with_slashes(part).as_os_str().as_encoded_bytes()))
    };
    file.strip_prefix(source).is_ok_and(|inside| !inside.ancestors().any(is_excluded))
}

/// Sorts the entries of a directory into kept and omitted ones.
struct Walk<'w> {
    directory: &'w Path,
    exclude: &'w [Glob],
    listing: Option<&'w Listing>,
    written: Option<&'w Written>,
    /// The rules of each directory down to the current one.
    rules: Vec<Gitignore>,
    /// `true` if `directory` is ignored as a whole, so that no rule applies inside it.
    is_ignored: bool,
    kept: Vec<PathBuf>,
    omitted: Vec<PathBuf>,
}

impl Walk<'_> {
    fn run(&mut self) -> io::Result<()> {
        self.kept.clear();
        self.omitted.clear();
        self.visit(Path::new(""))
    }

    fn omits(&self, path: &Path, is_directory: bool) -> bool {
        match self.listing {
            _ if self.is_ignored => false,
            Some(listing) if listing.tracks(path) => false,
            Some(listing) if !listing.has_untracked(path) => true,
            _ if self.written.is_some_and(|written| written.covers(path)) => true,
            // Git overlooks rules in UTF-16, which PowerShell writes.
            _ => {
                let mut matches =
                    self.rules.iter().rev().map(|rules| rules.matched(path, is_directory));
                matches.find(|found| !found.is_none()).is_some_and(|found| found.is_ignore())
            }
        }
    }

    fn visit(&mut self, inside: &Path) -> io::Result<()> {
        let directory = self.directory.join(inside);
        let entries = fs::read_dir(&directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        // Packing reports a directory that cannot be read.
        let mut entries = entries.unwrap_or_default();
        entries.sort_by_cached_key(fs::DirEntry::file_name);
        self.rules.push(rules(&directory)?);
        for entry in entries {
            let path = with_slashes(&inside.join(entry.file_name())).into_owned();
            let is_directory = entry.file_type()?.is_dir();
            let is_omitted = entry.file_name() == ".git" || self.omits(&entry.path(), is_directory);
            let is_excluded =
                self.exclude.iter().any(|glob| glob.matches(path.as_os_str().as_encoded_bytes()));
            let kept = self.kept.len();
            let omitted = self.omitted.len();
            if is_directory && !is_omitted && !is_excluded && self.rules.len() < DEPTH_MAX {
                self.visit(&path)?;
            }
            // A fresh checkout lacks a directory that has only ignored files.
            if is_omitted || self.kept.len() == kept && self.omitted.len() > omitted {
                self.omitted.truncate(omitted);
                self.omitted.push(path);
            } else {
                self.kept.push(path);
            }
        }
        self.rules.pop();
        Ok(())
    }
}

#[doc(hidden)]
pub fn repository(directory: &Path) -> Option<&Path> {
    directory.ancestors().find(|ancestor| ancestor.join(".git").exists())
}

fn failed(path: &Path, cause: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("`{}`: {cause}", path.display()))
}

/// Reads the `.gitignore` of a directory. As in Git, a symlink or an invalid pattern has no effect.
fn rules(directory: &Path) -> io::Result<Gitignore> {
    let path = directory.join(".gitignore");
    let Some(file) = path.symlink_metadata().ok().filter(|metadata| metadata.is_file()) else {
        return Ok(Gitignore::empty());
    };
    if file.len() > RULES_BYTES_MAX {
        return Err(failed(&path, format!("larger than the limit of {RULES_BYTES_MAX} bytes")));
    }
    let bytes = fs::read(&path).map_err(|error| failed(&path, error))?;
    let mut builder = GitignoreBuilder::new(directory);
    for line in text::unix_lines(&text::decode_lossy(&bytes)).lines() {
        // Braces are ordinary characters to Git.
        let _ = builder.add_line(None, &line.replace('{', "\\{").replace('}', "\\}"));
    }
    builder.build().map_err(|error| failed(&path, error))
}

/// Returns a pattern for `path` that matches nothing in `kept`. Patterns have no escapes.
fn pattern(path: &Path, kept: &[PathBuf]) -> io::Result<Glob> {
    let chunks = path.as_os_str().as_encoded_bytes().utf8_chunks();
    let text = String::from_iter(
        chunks.map(|chunk| chunk.valid().replace('*', "?") + &"?".repeat(chunk.invalid().len())),
    );
    let is_exact = |glob: &Glob| {
        !text.contains('?')
            || !kept.iter().any(|other| glob.matches(other.as_os_str().as_encoded_bytes()))
    };
    Glob::new(&text).ok().filter(is_exact).ok_or_else(|| {
        failed(path, "this name is ignored, but too unusual to leave out; rename or remove it")
    })
}

/// Returns the paths in the archive of `directory` that Git ignores, and any `.git`. The content of
/// such a directory is not listed. `directory` itself never counts, unless it cannot be read.
pub fn in_archive(project: Option<&Path>, directory: &Path, archive: &Archive) -> Vec<PathBuf> {
    let mut checkout = Checkout::new(directory);
    if checkout.listing.is_none() {
        let inner = project.filter(|project| git::ignores(project));
        checkout.top = inner.or(repository(directory)).unwrap_or(Path::new("/")).into();
    }
    let Ok(walk) = checkout.walk(directory, &[]) else { return vec![directory.into()] };
    let entries = archive.index().walk(archive.bytes());
    let files =
        entries.iter().filter(|(_, id)| archive.index().content(*id, archive.bytes()).is_some());
    let files = files
        .map(|(path, _)| String::from_utf8_lossy(path).trim_start_matches('/').into())
        .collect();
    let archived = walk
        .omitted
        .iter()
        .filter(|omitted| git::has_below(&files, omitted.to_string_lossy().as_ref().as_ref()));
    archived.map(|omitted| directory.join(omitted)).collect()
}
