//! Gives the text files of a checkout the line endings that they have in a fresh clone on Linux.

use std::path::{Path, PathBuf};

use protocol::glob::Glob;
use store::{Conversion, DosLines};

/// The files whose attributes let Git convert them.
const TEXT_FILES: [&str; 6] = [
    ":(attr:text)",
    ":(attr:text=auto)",
    ":(attr:eol=lf)",
    ":(attr:eol=crlf)",
    ":(attr:crlf)",
    ":(attr:crlf=input)",
];

/// The change that a file needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LineEnds {
    ToUnix,
    ToDos,
    /// Git may have converted the file in a way that cannot be undone.
    Unknown,
}

impl LineEnds {
    pub(super) fn pattern(self, path: &[u8]) -> Option<Glob> {
        match self {
            Self::ToUnix => Some(Conversion::UnixLines.pattern(path)),
            Self::ToDos => Some(DosLines::pattern(path)),
            Self::Unknown => None,
        }
    }

    pub(super) fn apply(self, bytes: Vec<u8>) -> Vec<u8> {
        match self {
            Self::ToUnix => Conversion::unix_lines(&bytes),
            Self::ToDos => DosLines::convert(&bytes),
            Self::Unknown => bytes,
        }
    }
}

/// Returns the arguments with which Git lists the line endings. With `converts_all`, no attribute has
/// to mark a file as text. Git reads each file that it lists, so the others are left out.
pub(super) fn question(converts_all: bool) -> Vec<&'static str> {
    let mut args = vec!["-c", "core.ignoreCase=false", "ls-files", "-z", "--eol", "--"];
    if !converts_all {
        args.extend(TEXT_FILES);
    }
    args
}

/// Returns the files in Git's answer that need a change.
pub(super) fn parse(directory: &Path, answer: &[u8]) -> Vec<(PathBuf, LineEnds)> {
    let lines = answer.split(|byte| *byte == 0).filter_map(|line| {
        let (facts, name) = line.split_at(line.iter().position(|byte| *byte == b'\t')?);
        let change = decide(str::from_utf8(facts).ok()?)?;
        Some((directory.join(platform::paths::from_bytes(&name[1..])?), change))
    });
    lines.collect()
}

/// `facts` has the line endings in the index and on the disk, and the attributes, as in
/// `i/lf w/crlf attr/text eol=lf`.
fn decide(facts: &str) -> Option<LineEnds> {
    let [index, disk, text, rest @ ..] = &Vec::from_iter(facts.split_whitespace())[..] else {
        return None;
    };
    // Unless the attribute forces it, Git converts no file that has CR in the index.
    let is_forced = *text == "attr/text";
    let is_dos = rest.contains(&"eol=crlf");

    match (*index, *disk) {
        _ if *text == "attr/-text" => None,
        ("i/lf", "w/lf" | "w/mixed") if is_dos => Some(LineEnds::ToDos),
        ("i/mixed", "w/mixed") if is_dos && is_forced => Some(LineEnds::ToDos),
        ("i/lf", "w/crlf" | "w/mixed") if !is_dos => Some(LineEnds::ToUnix),
        ("i/mixed" | "i/-text", _) if is_forced => Some(LineEnds::Unknown),
        _ => None,
    }
}
