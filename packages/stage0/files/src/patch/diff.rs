//! Parsing of unified diffs, as written by `diff -u`, `git diff` and `git format-patch`.
//!
//! Text around the diffs, such as a commit message, is ignored.

use std::error::Error;
use std::fmt;

use stage0::path::{PathFault, Relative};

/// All changes to one file.
#[derive(Debug)]
pub(super) struct FileDiff<'a> {
    /// The one-based line number of the file's header in the patch.
    pub(super) line: usize,
    pub(super) change: Change,
    pub(super) hunks: Vec<Hunk<'a>>,
}

/// A change to a file.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
    Modify(Relative),
    Create(Relative),
    Delete(Relative),
    Rename { from: Relative, to: Relative },
    Copy { from: Relative, to: Relative },
}

impl Change {
    /// Returns the name of the file for error messages.
    pub(super) fn name(&self) -> &Relative {
        match self {
            Self::Modify(name) | Self::Create(name) | Self::Delete(name) => name,
            Self::Rename { to, .. } | Self::Copy { to, .. } => to,
        }
    }
}

/// Old lines, and the lines that replace them. Each line includes its `\n`, if it ends with one.
#[derive(Debug)]
pub(super) struct Hunk<'a> {
    /// The one-based line number of the hunk's header in the patch.
    pub(super) line: usize,
    /// The line number in the file at which the old lines start. If there are no old lines, this is
    /// the line after which the new lines are inserted.
    pub(super) old_start: usize,
    pub(super) old: Vec<&'a [u8]>,
    pub(super) new: Vec<&'a [u8]>,
    /// `true` if the headers end with CRLF too, so that line ends say nothing about the file.
    pub(super) is_converted: bool,
}

impl Hunk<'_> {
    /// Returns the number of lines that precede the hunk according to its header.
    pub(super) fn first_line(&self) -> usize {
        if self.old.is_empty() { self.old_start } else { self.old_start.saturating_sub(1) }
    }
}

/// An error in the patch itself, independent of the files being patched.
#[derive(Debug, PartialEq, Eq)]
pub struct DiffError {
    /// The one-based line number in the patch.
    pub line: usize,
    /// The kind of error.
    pub fault: DiffFault,
}

/// The kinds of errors in a patch.
#[derive(Debug, PartialEq, Eq)]
pub enum DiffFault {
    /// The patch contains no unified diff.
    Empty,
    /// A hunk is not preceded by a file header.
    HunkWithoutFile,
    /// A hunk header is malformed.
    HunkHeader,
    /// A line in a hunk does not begin with ` `, `+`, `-` or `\`, or the number of lines in the
    /// hunk does not match its header.
    HunkLine,
    /// The patch ends in the middle of a hunk.
    Truncated,
    /// The patch changes a binary file.
    Binary,
    /// A name in quotes is malformed.
    QuotedName,
    /// A name has too few components to strip.
    ShortName,
    /// A name is invalid, or leads out of the patched directory.
    Name(PathFault),
}

impl fmt::Display for DiffError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.line)?;
        match &self.fault {
            DiffFault::Empty => f.write_str("no unified diff in this file"),
            DiffFault::HunkWithoutFile => f.write_str("hunk without a file"),
            DiffFault::HunkHeader => f.write_str("malformed header of a hunk"),
            DiffFault::HunkLine => f.write_str("malformed line in a hunk"),
            DiffFault::Truncated => f.write_str("patch ends within a hunk"),
            DiffFault::Binary => f.write_str("binary patches can't be applied"),
            DiffFault::QuotedName => f.write_str("this quoted name can't be read"),
            DiffFault::ShortName => f.write_str("name has too few components to strip"),
            DiffFault::Name(fault) => fault.fmt(f),
        }
    }
}

impl Error for DiffError {}

/// Reads all diffs in `bytes`, and removes the first `strip` components of each name.
pub(super) fn read(bytes: &[u8], strip: usize) -> Result<Vec<FileDiff<'_>>, DiffError> {
    let mut reader =
        Reader { lines: bytes.split_inclusive(|byte| *byte == b'\n').collect(), next: 0, strip };
    let mut diffs = Vec::new();
    while let Some(line) = reader.peek() {
        if line.starts_with(b"diff --git ") {
            diffs.extend(reader.git_diff()?);
        } else if reader.at_names() {
            diffs.push(reader.plain_diff()?);
        } else if line.starts_with(b"@@ -") {
            return Err(reader.fault(DiffFault::HunkWithoutFile));
        } else if is_binary(line) {
            return Err(reader.fault(DiffFault::Binary));
        } else {
            reader.next += 1;
        }
    }
    if diffs.is_empty() {
        reader.next = 0;
        return Err(reader.fault(DiffFault::Empty));
    }
    Ok(diffs)
}

/// The information from the header lines that git writes before the old and new file names.
#[derive(Default)]
struct GitHeader {
    /// The rename or copy, if any.
    moved: Option<Change>,
    is_created: bool,
    is_deleted: bool,
}

struct Reader<'a> {
    lines: Vec<&'a [u8]>,
    next: usize,
    strip: usize,
}

impl<'a> Reader<'a> {
    fn peek(&self) -> Option<&'a [u8]> {
        self.lines.get(self.next).copied()
    }

    /// Returns an error of the kind `fault` for the next line.
    fn fault(&self, fault: DiffFault) -> DiffError {
        let line = self.next + 1;
        DiffError { line, fault }
    }

    fn at_names(&self) -> bool {
        let starts = |ahead: usize, prefix: &[u8]| {
            let line = self.lines.get(self.next + ahead);
            line.is_some_and(|line| line.starts_with(prefix))
        };
        starts(0, b"--- ") && starts(1, b"+++ ")
    }

    /// Reads a diff that begins with `--- `.
    fn plain_diff(&mut self) -> Result<FileDiff<'a>, DiffError> {
        let line = self.next + 1;
        let (old, is_created) = file_name(self.lines[self.next]);
        let (new, is_deleted) = file_name(self.lines[self.next + 1]);
        let change = if is_created {
            Change::Create(name(new, self.strip, line + 1)?)
        } else if is_deleted {
            Change::Delete(name(old, self.strip, line)?)
        } else {
            Change::Modify(name(new, self.strip, line + 1)?)
        };
        self.next += 2;
        let hunks = self.hunks(self.lines[self.next - 1].ends_with(b"\r\n"))?;
        Ok(FileDiff { line, change, hunks })
    }

    /// Reads a diff that begins with `diff --git `. Returns `None` if only the mode changes.
    fn git_diff(&mut self) -> Result<Option<FileDiff<'a>>, DiffError> {
        let line = self.next + 1;
        let names = &trim(self.lines[self.next])[b"diff --git ".len()..];
        self.next += 1;
        let header = self.git_header()?;
        let (change, hunks) = if self.at_names() {
            let diff = self.plain_diff()?;
            (header.moved.unwrap_or(diff.change), diff.hunks)
        } else if let Some(moved) = header.moved {
            (moved, Vec::new())
        } else if header.is_created || header.is_deleted {
            // An empty file has no hunks, so its name is only in the first line.
            let fault = DiffFault::QuotedName;
            let both = same_name(names).ok_or(DiffError { line, fault })?;
            let name = name(both, self.strip, line)?;
            let change =
                if header.is_created { Change::Create(name) } else { Change::Delete(name) };
            (change, Vec::new())
        } else {
            return Ok(None);
        };
        Ok(Some(FileDiff { line, change, hunks }))
    }

    /// Reads the header lines after `diff --git `, up to the names or the next diff.
    fn git_header(&mut self) -> Result<GitHeader, DiffError> {
        let mut header = GitHeader::default();
        let (mut from, mut to, mut is_copy) = (None, None, false);
        // Unlike other names, those in renames and copies do not begin with `a/` or `b/`.
        let strip = self.strip.saturating_sub(1);
        while let Some(line) = self.peek().map(trim) {
            self.next += 1;
            if let Some(old) = line.strip_prefix(b"rename from ") {
                from = Some(name(old, strip, self.next)?);
            } else if let Some(new) = line.strip_prefix(b"rename to ") {
                to = Some(name(new, strip, self.next)?);
            } else if let Some(old) = line.strip_prefix(b"copy from ") {
                is_copy = true;
                from = Some(name(old, strip, self.next)?);
            } else if let Some(new) = line.strip_prefix(b"copy to ") {
                to = Some(name(new, strip, self.next)?);
            } else if line.starts_with(b"new file mode ") {
                header.is_created = true;
            } else if line.starts_with(b"deleted file mode ") {
                header.is_deleted = true;
            } else if is_binary(line) {
                self.next -= 1;
                return Err(self.fault(DiffFault::Binary));
            } else if !is_extended(line) {
                self.next -= 1;
                break;
            }
        }
        header.moved = from.zip(to).map(|(from, to)| {
            if is_copy { Change::Copy { from, to } } else { Change::Rename { from, to } }
        });
        Ok(header)
    }

    fn hunks(&mut self, is_converted: bool) -> Result<Vec<Hunk<'a>>, DiffError> {
        let mut hunks = Vec::new();
        while self.peek().is_some_and(|line| line.starts_with(b"@@ -")) {
            hunks.push(self.hunk(is_converted)?);
        }
        if hunks.is_empty() {
            return Err(self.fault(DiffFault::HunkHeader));
        }
        Ok(hunks)
    }

    fn hunk(&mut self, is_converted: bool) -> Result<Hunk<'a>, DiffError> {
        let header = self.lines[self.next];
        let (old_start, mut old_left, mut new_left) =
            ranges(header).ok_or_else(|| self.fault(DiffFault::HunkHeader))?;
        let mut hunk =
            Hunk { line: self.next + 1, old_start, old: Vec::new(), new: Vec::new(), is_converted };
        self.next += 1;
        // The sides to which the last line belongs: old and new. A following line with `\` refers
        // to these sides.
        let mut sides = (false, false);
        loop {
            let line = self.peek();
            if let Some(b'\\') = line.and_then(|line| line.first()) {
                if sides.0 {
                    drop_newline(&mut hunk.old, is_converted);
                }
                if sides.1 {
                    drop_newline(&mut hunk.new, is_converted);
                }
                sides = (false, false);
                self.next += 1;
                continue;
            }
            if old_left == 0 && new_left == 0 {
                return Ok(hunk);
            }
            let line = line.ok_or_else(|| self.fault(DiffFault::Truncated))?;
            let (text, is_old, is_new) = match line {
                [b' ', text @ ..] => (text, true, true),
                [b'-', text @ ..] => (text, true, false),
                [b'+', text @ ..] => (text, false, true),
                // Mail programs and editors may remove the space from an empty context line.
                b"\n" | b"\r\n" => (line, true, true),
                _ => return Err(self.fault(DiffFault::HunkLine)),
            };
            let has_room = (!is_old || old_left > 0) && (!is_new || new_left > 0);
            if !has_room {
                return Err(self.fault(DiffFault::HunkLine));
            }
            if is_old {
                hunk.old.push(text);
                old_left -= 1;
            }
            if is_new {
                hunk.new.push(text);
                new_left -= 1;
            }
            sides = (is_old, is_new);
            self.next += 1;
        }
    }
}

/// Parses the name `text` on line `line`, and removes its first `strip` components.
fn name(text: &[u8], strip: usize, line: usize) -> Result<Relative, DiffError> {
    let fault = |fault| DiffError { line, fault };
    let text = unquote(text).ok_or(fault(DiffFault::QuotedName))?;
    let mut rest = &text[..];
    for _ in 0..strip {
        let slash = rest.iter().position(|byte| *byte == b'/');
        rest = &rest[slash.ok_or(fault(DiffFault::ShortName))?..];
        while let Some(after) = rest.strip_prefix(b"/") {
            rest = after;
        }
    }
    let name = Relative::parse(rest).map_err(|cause| fault(DiffFault::Name(cause)))?;
    if name.is_root() {
        return Err(fault(DiffFault::ShortName));
    }
    Ok(name)
}

/// Decodes a name that Git has written as a C string, which it does unless the name is plain ASCII.
fn unquote(text: &[u8]) -> Option<Vec<u8>> {
    let Some(quoted) = text.strip_prefix(b"\"") else { return Some(text.to_vec()) };
    let mut rest = quoted.strip_suffix(b"\"")?;
    let mut name = Vec::new();
    loop {
        let (byte, length) = match *rest {
            [] => return Some(name),
            [b'\\', a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', ..] => {
                ((a & 7) << 6 | (b & 7) << 3 | c & 7, 4)
            }
            [b'\\', byte @ (b'\\' | b'"'), ..] => (byte, 2),
            [b'\\', b't', ..] => (b'\t', 2),
            [b'\\', ..] => return None,
            [byte, ..] => (byte, 1),
        };
        name.push(byte);
        rest = &rest[length..];
    }
}

/// Removes the newline from the last line, as required by `\ No newline at end of file`.
fn drop_newline(lines: &mut [&[u8]], is_converted: bool) {
    if let Some(last) = lines.last_mut() {
        *last = if is_converted { trim(last) } else { last.strip_suffix(b"\n").unwrap_or(last) };
    }
}

/// Parses `@@ -start[,count] +start[,count] @@`. Returns the starting line in the old file, the old
/// line count and the new line count.
fn ranges(header: &[u8]) -> Option<(usize, usize, usize)> {
    let header = String::from_utf8_lossy(header);
    let header = header.strip_prefix("@@ -")?;
    let (ranges, _) = header.split_once(" @@")?;
    let (old, new) = ranges.split_once(" +")?;
    let (old_start, old_count) = range(old)?;
    let (_, new_count) = range(new)?;
    (old_start > 0 || old_count == 0).then_some((old_start, old_count, new_count))
}

fn range(text: &str) -> Option<(usize, usize)> {
    let (start, count) = text.split_once(',').unwrap_or((text, "1"));
    // Numbers that do not fit into a `u32` are rejected.
    let number = |text: &str| text.parse::<u32>().ok().map(|number| number as usize);
    Some((number(start)?, number(count)?))
}

/// Returns the name in a line that begins with `--- ` or `+++ `, and `true` if the file does not
/// exist. Such a file has the name `/dev/null`, or its timestamp is the Unix epoch in some time
/// zone, as written by `diff -N`.
fn file_name(line: &[u8]) -> (&[u8], bool) {
    let line = &trim(line)[4..];
    let tab = line.iter().position(|byte| *byte == b'\t');
    let (name, time) = line.split_at(tab.unwrap_or(line.len()));
    let time = time.trim_ascii();
    let is_absent = name == b"/dev/null"
        || time.starts_with(b"1970-01-01 ")
        || time.starts_with(b"1969-12-31 ");
    (name, is_absent)
}

/// Returns the second name in `a/NAME b/NAME`, including the prefix `b/`, if both names are equal.
fn same_name(names: &[u8]) -> Option<&[u8]> {
    let middle = names.len() / 2;
    let (old, new) = names.split_at(middle);
    let new = new.strip_prefix(b" ")?;
    (unquote(old)?.strip_prefix(b"a/")? == unquote(new)?.strip_prefix(b"b/")?).then_some(new)
}

fn is_extended(line: &[u8]) -> bool {
    const KNOWN: [&[u8]; 5] =
        [b"index ", b"old mode ", b"new mode ", b"similarity index ", b"dissimilarity index "];
    KNOWN.iter().any(|known| line.starts_with(known))
}

fn is_binary(line: &[u8]) -> bool {
    let line = trim(line);
    line == b"GIT binary patch"
        || (line.starts_with(b"Binary files ") && line.ends_with(b" differ"))
}

/// Removes the line ending.
pub(super) fn trim(line: &[u8]) -> &[u8] {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    line.strip_suffix(b"\r").unwrap_or(line)
}
