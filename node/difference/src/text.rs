//! Compares text files line by line. A file is treated as text if it is valid UTF-8 without NUL
//! characters.
//!
//! Common leading and trailing lines are skipped without being stored. Comparing two long files
//! with a single difference therefore takes no longer than reading them. `lines.rs` finds the
//! changes in between.

mod lines;

use std::ops::Range;

use protocol::plain;
use serde::Serialize;

use self::lines::Change;
use super::{Sides, bytes, limits};

/// The differences between two text files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Text {
    /// Groups of changed lines, each with the lines around it.
    pub hunks: Vec<Hunk>,
    /// Number of compared lines that differ but are not shown.
    pub omitted: Sides<u64>,
    /// Number of bytes at the end that were not compared because the maximum number of lines had
    /// been reached.
    pub uncompared: Sides<u64>,
}

/// Changed lines, with some unchanged lines around them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Hunk {
    /// Line number of the first line on each side, starting at 1.
    pub starts: Sides<u64>,
    pub lines: Vec<Line>,
}

/// A line of a hunk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Line {
    /// The sides on which the line exists.
    pub kind: LineKind,
    /// Text without the newline, escaped by `protocol::plain`.
    pub text: String,
    /// Number of bytes omitted before `text`.
    pub before: u64,
    /// Number of bytes omitted after `text`.
    pub after: u64,
    /// `false` if the line does not end with a newline. This is possible only for the last line of
    /// a file.
    pub ended: bool,
}

/// The sides on which a line exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum LineKind {
    /// The line is in both files.
    Common,
    /// The line is only in the first file.
    Left,
    /// The line is only in the second file.
    Right,
}

/// Returns `true` if a file is text.
pub(super) fn is_text(bytes: &[u8]) -> bool {
    !bytes.contains(&0) && str::from_utf8(bytes).is_ok()
}

/// Compares two files as text. Returns `None` if they are equal, or if one of them is not text.
pub(super) fn compare(left: &[u8], right: &[u8]) -> Option<Text> {
    let first = bytes::first_difference(left, right)?;
    let (left, right) = (str::from_utf8(left).ok()?, str::from_utf8(right).ok()?);
    let between = DifferingPart::new(left, right, first);
    let (compared_left, rest_left) = lines_to_compare(&left[between.from..between.to.left]);
    let (compared_right, rest_right) = lines_to_compare(&right[between.from..between.to.right]);
    let changes = lines::changes(&compared_left, &compared_right);
    let compared = Sides { left: compared_left, right: compared_right };
    let mut page =
        HunkWriter { left, between: &between, compared: &compared, shown: 0, text: Text::new() };
    page.text.uncompared = Sides { left: rest_left as u64, right: rest_right as u64 };
    // Lines that were not compared may contain more differences. In that case, the common trailing
    // lines do not directly follow the last compared line and cannot be shown as its context.
    page.hunks(&changes, rest_left + rest_right == 0);
    Some(page.text)
}

impl Text {
    fn new() -> Self {
        let none = Sides { left: 0, right: 0 };
        Self { hunks: Vec::new(), omitted: none, uncompared: none }
    }
}

/// The part of two files that remains after removing their common leading and trailing lines.
struct DifferingPart {
    /// Offset at which the part begins. It is the same in both files.
    from: usize,
    /// Number of lines before the part.
    lines: u64,
    /// Offsets at which the part ends.
    to: Sides<usize>,
}

impl DifferingPart {
    /// `first` is the offset of the first difference.
    fn new(left: &str, right: &str, first: usize) -> Self {
        let bytes = left.as_bytes();
        let from = bytes[..first].iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let lines = bytes[..from].iter().filter(|byte| **byte == b'\n').count() as u64;
        let (a, b) = (&bytes[from..], &right.as_bytes()[from..]);
        let same = a.iter().rev().zip(b.iter().rev()).take_while(|(a, b)| a == b).count();
        // The common suffix must start after a newline that both files have.
        let tail = &a[a.len() - same..];
        let same = tail.iter().position(|byte| *byte == b'\n').map_or(0, |at| same - at - 1);
        let to = Sides { left: left.len() - same, right: right.len() - same };
        Self { from, lines, to }
    }
}

/// Returns the lines to compare, and the number of bytes after them.
fn lines_to_compare(text: &str) -> (Vec<&str>, usize) {
    let lines: Vec<&str> = text.split_inclusive('\n').take(limits::COMPARED_LINES_MAX).collect();
    let rest = text.len() - lines.iter().map(|line| line.len()).sum::<usize>();
    (lines, rest)
}

struct HunkWriter<'a> {
    left: &'a str,
    between: &'a DifferingPart,
    compared: &'a Sides<Vec<&'a str>>,
    shown: usize,
    text: Text,
}

impl HunkWriter<'_> {
    /// Creates hunks from changes. `whole` is `true` if all lines have been compared.
    fn hunks(&mut self, changes: &[Change], whole: bool) {
        // `done` is the number of lines on the left side that have been processed. While `open` is
        // `true`, the next change is added to the current hunk.
        let (mut done, mut open) = (0, false);
        for (n, Change { left, right }) in changes.iter().enumerate() {
            if self.shown >= limits::SHOWN_LINES_MAX {
                self.text.omitted.left += left.len() as u64;
                self.text.omitted.right += right.len() as u64;
                continue;
            }
            let gap = left.start - done;
            let context = if open { gap } else { gap.min(limits::CONTEXT_LINES) };
            if !open {
                self.begin_hunk(left, right, context);
            }
            self.push_common(left.start - context..left.start);
            self.push_changed(left.clone(), right.clone());
            done = left.end;
            let next = changes.get(n + 1).map(|next| next.left.start);
            let is_near = next.is_some_and(|next| next - done <= 2 * limits::CONTEXT_LINES);
            open = is_near && self.shown < limits::SHOWN_LINES_MAX;
            if !open {
                self.end_hunk(done, next, whole);
            }
        }
    }

    /// Begins a hunk. If the first change is near the beginning of the compared lines, the hunk
    /// starts with some of the common leading lines that were skipped.
    fn begin_hunk(&mut self, before: &Range<usize>, after: &Range<usize>, context: usize) {
        let wanted = if context == before.start { limits::CONTEXT_LINES - context } else { 0 };
        let above: Vec<&str> =
            self.left[..self.between.from].split_inclusive('\n').rev().take(wanted).collect();
        let start = |at: usize| self.between.lines + 1 + (at - context) as u64 - above.len() as u64;
        let starts = Sides { left: start(before.start), right: start(after.start) };
        let lines = above.iter().rev().map(|line| whole_line(LineKind::Common, line)).collect();
        self.text.hunks.push(Hunk { starts, lines });
    }

    fn push(&mut self, line: Line) {
        if let Some(hunk) = self.text.hunks.last_mut() {
            hunk.lines.push(line);
        }
    }

    fn push_common(&mut self, lines: Range<usize>) {
        for at in lines {
            self.push(whole_line(LineKind::Common, self.compared.left[at]));
        }
    }

    /// Ends a hunk with common lines: first the compared lines up to `next`, and then the common
    /// lines at the end of the files.
    fn end_hunk(&mut self, done: usize, next: Option<usize>, whole: bool) {
        let end = next.unwrap_or(self.compared.left.len());
        let context = (end - done).min(limits::CONTEXT_LINES);
        self.push_common(done..done + context);
        if next.is_none() && whole {
            let rest = self.left[self.between.to.left..].split_inclusive('\n');
            for line in rest.take(limits::CONTEXT_LINES - context) {
                self.push(whole_line(LineKind::Common, line));
            }
        }
    }

    /// Adds changed lines to a hunk, up to the limit. Long lines are trimmed to the part around
    /// their first difference.
    fn push_changed(&mut self, before: Range<usize>, after: Range<usize>) {
        let (left, right) = (&self.compared.left[before], &self.compared.right[after]);
        let lines_left = limits::SHOWN_LINES_MAX - self.shown;
        // If there are too many lines, show some from each side.
        let from_left = left.len().min(lines_left - right.len().min(lines_left / 2));
        let from_right = right.len().min(lines_left - from_left);
        for (n, line) in left[..from_left].iter().enumerate() {
            self.push(cut_line(LineKind::Left, line, right.get(n)));
        }
        for (n, line) in right[..from_right].iter().enumerate() {
            self.push(cut_line(LineKind::Right, line, left.get(n)));
        }
        self.shown += from_left + from_right;
        self.text.omitted.left += (left.len() - from_left) as u64;
        self.text.omitted.right += (right.len() - from_right) as u64;
    }
}

fn whole_line(kind: LineKind, line: &str) -> Line {
    cut_line(kind, line, None)
}

/// Creates a line of at most [`limits::LINE_BYTES_MAX`] bytes. A longer line is trimmed so that it
/// begins shortly before its first difference from `other`.
fn cut_line(kind: LineKind, line: &str, other: Option<&&str>) -> Line {
    let text = line.strip_suffix('\n');
    let ended = text.is_some();
    let text = text.unwrap_or(line);
    let differs = other
        .and_then(|other| bytes::first_difference(line.as_bytes(), other.as_bytes()))
        .unwrap_or(0);
    let from = match text.len() > limits::LINE_BYTES_MAX {
        true => differs.saturating_sub(limits::LINE_BYTES_MAX / 4).min(text.len()),
        false => 0,
    };
    let from = text.floor_char_boundary(from);
    let to = text.floor_char_boundary(from + limits::LINE_BYTES_MAX);
    Line {
        kind,
        text: plain::escape_line(&text[from..to]),
        before: from as u64,
        after: (text.len() - to) as u64,
        ended,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the hunks in the format of `diff -u`.
    fn shown(left: &str, right: &str) -> String {
        let Some(text) = compare(left.as_bytes(), right.as_bytes()) else { return String::new() };
        let mut shown = String::new();
        for hunk in &text.hunks {
            shown += &format!("@@{},{}\n", hunk.starts.left, hunk.starts.right);
            for line in &hunk.lines {
                let sign = match line.kind {
                    LineKind::Common => ' ',
                    LineKind::Left => '-',
                    LineKind::Right => '+',
                };
                shown += &format!("{sign}{}{}\n", line.text, if line.ended { "" } else { "$" });
            }
        }
        shown
    }

    fn numbers(range: Range<usize>) -> String {
        range.map(|n| format!("{n}\n")).collect()
    }

    #[test]
    fn hunks_contain_changes_and_context() {
        let check =
            |left: &str, right: &str, expected: &str| assert_eq!(shown(left, right), expected);
        check("a\n", "a\n", "");
        check("", "a\n", "@@1,1\n+a\n");
        check("a\nb\nc\n", "a\nx\nc\n", "@@1,1\n a\n-b\n+x\n c\n");
        check("a\nb", "a\nb\n", "@@1,1\n a\n-b$\n+b\n");
        check("a\r\nb\n", "a\nb\n", "@@1,1\n-a\\u{d}\n+a\n b\n");
        check("a\n\u{202e}b\n", "a\nb\n", "@@1,1\n a\n-\\u{202e}b\n+b\n");
        let (left, right) = (numbers(1..20), numbers(1..20).replace("5\n", "five\n"));
        let first = "@@2,2\n 2\n 3\n 4\n-5\n+five\n 6\n 7\n 8\n";
        let second = "@@12,12\n 12\n 13\n 14\n-15\n+1five\n 16\n 17\n 18\n";
        check(&left, &right, &[first, second].concat());
        let near = "@@1,1\n+0\n 1\n 2\n 3\n-4\n 5\n 6\n 7\n";
        check(&left, &["0\n", &left.replacen("4\n", "", 1)].concat(), near);
    }

    #[test]
    fn inserted_line_leaves_other_lines_unchanged() {
        let right = numbers(1..10_000);
        let left = right.replacen("5000\n", "", 1);
        assert_eq!(
            shown(&left, &right),
            "@@4997,4997\n 4997\n 4998\n 4999\n+5000\n 5001\n 5002\n 5003\n"
        );
    }

    #[test]
    fn long_lines_are_cut_to_first_difference() {
        let long = "x".repeat(10 << 20);
        let (left, right) = (format!("{long}a{long}\n"), format!("{long}b{long}\n"));
        let text = compare(left.as_bytes(), right.as_bytes()).unwrap();
        let [left, right] = &text.hunks[0].lines[..] else { panic!("{text:?}") };
        assert_eq!((left.text.len(), left.before), (limits::LINE_BYTES_MAX, (10 << 20) - 60));
        assert_eq!((&left.text[60..61], &right.text[60..61]), ("a", "b"));
        assert_eq!(left.before + left.after, (20 << 20) + 1 - 240);
    }

    #[test]
    fn lines_over_limit_are_counted() {
        let (left, right) = (numbers(0..1_000_000), numbers(1_000_000..2_000_000));
        let text = compare(left.as_bytes(), right.as_bytes()).unwrap();
        let lines: usize = text.hunks.iter().map(|hunk| hunk.lines.len()).sum();
        assert_eq!(lines, limits::SHOWN_LINES_MAX);
        let compared = (limits::COMPARED_LINES_MAX - limits::SHOWN_LINES_MAX / 2) as u64;
        assert_eq!(text.omitted, Sides { left: compared, right: compared });
        assert_eq!(text.uncompared, Sides { left: 900_000 * 7, right: 900_000 * 8 });
    }
}
