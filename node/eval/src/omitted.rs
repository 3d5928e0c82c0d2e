//! Leaves the files that a project does not track out of its sources.
//!
//! A worker can neither run Git nor read above the project, so it asks its parent. The answer is
//! appended to the source's `exclude`, after [`MARK`].

use std::{
    cell::OnceCell,
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
};

use local::{
    document,
    ignored::{Checkout, Gap},
    written::Written,
};
use protocol::glob::Glob;

use super::{FileUse, Request, SourceUse, stderr};

/// A pattern that matches no path.
const MARK: &str = ".";

/// The directory and the name of the file with which a source tree replaces Git (SPEC §10.9).
const LIST_SET: &str = "@@";
const LIST_FILE: &str = "omitted-1.json";

/// Maximum size of that file, in bytes.
const LIST_BYTES_MAX: u64 = 1 << 20;

/// Maximum number of paths in a hint.
const PATHS_SHOWN_MAX: usize = 4;

/// The phrases with which programs say that something is missing.
const SIGNS_OF_ABSENCE: [&str; 8] = [
    "no such",
    "not found",
    "no file",
    "not exist",
    "nothing",
    "missing",
    "cannot open",
    "undefined",
];

/// The patterns that the parent adds to `exclude`, or the reason why it has none.
type Answer = Result<Vec<String>, String>;

/// Returns `exclude` with the omitted paths of a source. Only a worker process can call this.
pub(super) fn ask_parent(path: &Path, exclude: &[Glob]) -> Result<Vec<Glob>, String> {
    let own = Vec::from_iter(exclude.iter().map(Glob::as_str));
    stderr::ask(&serde_json::to_string(&(path, &own)).map_err(|error| error.to_string())?);
    let mut line = String::new();
    io::stdin().read_line(&mut line).map_err(|error| error.to_string())?;
    let answer: Answer = serde_json::from_str(&line).map_err(|error| error.to_string())?;
    Ok(exclude.iter().cloned().chain(answer?.into_iter().flat_map(Glob::new)).collect())
}

/// Returns the pattern that records a gap. Like a conversion, it follows the omitted paths.
fn gap_pattern(gap: Gap) -> String {
    format!("./{gap:?}")
}

/// The parent's side, which answers the worker and checks cached results.
pub(super) struct Omissions<'r> {
    request: &'r Request,
    /// `true` if the project is an unpacked archive, whose files were chosen by its author.
    is_packed: bool,
    written: Option<Written>,
    checkout: OnceCell<Checkout>,
}

impl<'r> Omissions<'r> {
    pub(super) fn new(request: &'r Request, is_packed: bool, written: Option<Written>) -> Self {
        Self { request, is_packed, written, checkout: OnceCell::new() }
    }

    pub(super) fn answer(&self, question: &str) -> Vec<u8> {
        let asked: Result<(PathBuf, Vec<Glob>), _> = serde_json::from_str(question);
        let asked = asked.map_err(|_| "`exclude` is too long".to_owned());
        let answer: Answer = asked
            .and_then(|(path, own)| self.patterns(&path, &own).map_err(|error| error.to_string()));
        serde_json::to_vec(&answer).expect("an answer has only strings")
    }

    /// Returns `true` if a source would omit the same paths again.
    pub(super) fn is_current(&self, used: &FileUse) -> bool {
        let FileUse::Source(source) = used else { return true };
        let added = source.added_patterns();
        let own = Vec::from_iter(source.own_patterns().iter().flat_map(Glob::new));
        added.is_empty() || self.patterns(&source.path, &own).is_ok_and(|now| now == added)
    }

    /// Returns the patterns that are added to a source whose author excludes `own`.
    fn patterns(&self, path: &Path, own: &[Glob]) -> io::Result<Vec<String>> {
        if !self.request.contains(path) {
            return Err(io::Error::other("it is outside the project"));
        }
        if self.is_packed {
            return self.listed(path);
        }
        let checkout = self
            .checkout
            .get_or_init(|| Checkout::new(&self.request.root).without(self.written.clone()));
        let path = self.request.host_path(path);
        let mut omitted = if path.is_dir() { checkout.omitted(&path, own)? } else { Vec::new() };
        omitted.extend(checkout.conversions(&path));
        let gaps = Gap::ALL.into_iter().filter(|gap| checkout.lacks(*gap, &path, own));
        omitted.extend(gaps.map(gap_pattern).flat_map(Glob::new));
        Ok([MARK].into_iter().chain(omitted.iter().map(Glob::as_str)).map(Into::into).collect())
    }

    /// Returns the patterns that the list of an unpacked archive has for a source.
    fn listed(&self, source: &Path) -> io::Result<Vec<String>> {
        let Some(directory) = self.request.sets.get(LIST_SET) else { return Ok(Vec::new()) };
        let file = directory.join(LIST_FILE);
        let is_file = file.symlink_metadata().is_ok_and(|metadata| metadata.is_file());
        let text = if is_file { document::read(&file, LIST_BYTES_MAX)? } else { None };
        let text = text.ok_or_else(|| {
            io::Error::other(format!("`{LIST_SET}` {}", protocol::format::Newer::WORDS))
        })?;
        let all: Vec<(PathBuf, String)> = serde_json::from_str(&text)?;
        Ok(all.into_iter().filter(|(path, _)| path == source).map(|(_, pattern)| pattern).collect())
    }
}

/// Lists the files of a source tree that one source omits, but that the build file also names.
/// Returns the path and the content of that list. `is_present` gets paths in the project.
pub fn omissions(
    uses: &[FileUse],
    is_present: impl Fn(&Path) -> bool,
) -> io::Result<Option<(String, Vec<u8>)>> {
    let mut all = BTreeSet::new();
    for used in uses {
        let FileUse::Source(source) = used else { continue };
        let present = source.omitted().iter().filter(|path| is_present(&source.path.join(path)));
        all.extend(present.map(|path| (&source.path, path)));
    }
    let list = serde_json::to_vec(&all)?;
    Ok((!all.is_empty()).then(|| (format!("{LIST_SET}/{LIST_FILE}"), list)))
}

impl SourceUse {
    /// Returns the patterns that the author has written.
    fn own_patterns(&self) -> &[String] {
        let mark = self.exclude.iter().rposition(|pattern| pattern == MARK);
        &self.exclude[..mark.unwrap_or(self.exclude.len())]
    }

    /// Returns the patterns that the parent has added, beginning with [`MARK`].
    fn added_patterns(&self) -> &[String] {
        &self.exclude[self.own_patterns().len()..]
    }

    /// Returns the paths that are left out because the project does not track them.
    pub fn omitted(&self) -> &[String] {
        let added = self.added_patterns().get(1..).unwrap_or_default();
        &added[..added.partition_point(|pattern| !pattern.starts_with("./"))]
    }

    pub fn gaps(&self) -> impl Iterator<Item = Gap> {
        Gap::ALL.into_iter().filter(|gap| self.added_patterns().contains(&gap_pattern(*gap)))
    }
}

/// Returns a hint about the omitted paths that a failure mentions. If the failure only says that
/// something is missing, any of them may be the cause.
pub fn omission_hint<'s>(
    sources: impl Iterator<Item = &'s SourceUse>,
    failure: &str,
) -> Option<String> {
    let words =
        BTreeSet::from_iter(failure.split(|character: char| {
            character.is_whitespace() || "/`'\"<>():,".contains(character)
        }));
    let all = BTreeSet::from_iter(sources.flat_map(SourceUse::omitted).map(String::as_str));
    let (mut paths, others): (Vec<&str>, Vec<_>) = all
        .iter()
        .partition(|path| path.rsplit('/').next().is_some_and(|name| words.contains(name)));
    let failure = failure.to_lowercase();
    if paths.is_empty() && SIGNS_OF_ABSENCE.iter().any(|sign| failure.contains(sign)) {
        paths.extend(
            others
                .into_iter()
                .filter(|path| !path.ends_with(".git") && !path.ends_with("assize-failed")),
        );
    }
    let more = if paths.len() > PATHS_SHOWN_MAX { " and more" } else { "" };
    paths.truncate(PATHS_SHOWN_MAX);
    (!paths.is_empty()).then(|| format!(
        "the source omits `{}`{more}, which Git ignores or Assize has written; add it to Git, change `.gitignore`, or pass `includeIgnored=true` to `assize.source`",
        paths.join("`, `")
    ))
}
