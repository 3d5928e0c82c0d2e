//! Applies hunks to the contents of a single file.

use super::diff::{Hunk, trim};

/// Applies all `hunks` to `content`, in order.
///
/// # Errors
///
/// Returns the index of the first hunk whose old lines are not found after the previous hunk.
pub(super) fn hunks(hunks: &[Hunk<'_>], content: &[u8]) -> Result<Vec<u8>, usize> {
    let lines: Vec<&[u8]> = content.split_inclusive(|byte| *byte == b'\n').collect();
    let mut after = Vec::with_capacity(content.len());
    let mut done = 0; // Number of old lines that have been copied or replaced.
    let mut expected_shift = 0; // Distance of the previous hunk from its expected line.
    for (index, hunk) in hunks.iter().enumerate() {
        let find = |view| position(hunk, &lines, done, expected_shift, view);
        let exact = if hunk.is_converted { None } else { find(|line| (line, false)) };
        let at = exact.or_else(|| find(parts)).ok_or(index)?;
        expected_shift = at as isize - hunk.first_line() as isize;
        after.extend(lines[done..at].iter().copied().flatten());
        // A last line may have no end, so the line before it decides.
        let mut nearby = lines.iter().take(at + 1).rev().filter(|line| line.ends_with(b"\n"));
        let end: &[u8] =
            if nearby.next().is_some_and(|line| line.ends_with(b"\r\n")) { b"\r\n" } else { b"\n" };
        for line in &hunk.new {
            match parts(line) {
                (text, true) if exact.is_none() => after.extend([text, end].concat()),
                _ => after.extend(*line),
            }
        }
        done = at + hunk.old.len();
    }
    after.extend(lines[done..].iter().copied().flatten());
    Ok(after)
}

/// Returns the text of a line, and whether the line has an end.
fn parts(line: &[u8]) -> (&[u8], bool) {
    // Converting a patch for a file with CRLF can give CR CR LF.
    (trim(trim(line)), line.ends_with(b"\n"))
}

/// Finds the old lines of `hunk` in `lines`, at or after `from`. The expected position is the line
/// in the header plus `shift`. Returns the match closest to that position, or the later one if two
/// are equally close. Two lines match if they have the same `view`.
fn position(
    hunk: &Hunk<'_>,
    lines: &[&[u8]],
    from: usize,
    shift: isize,
    view: fn(&[u8]) -> (&[u8], bool),
) -> Option<usize> {
    let last = lines.len().checked_sub(hunk.old.len())?;
    if hunk.old.is_empty() {
        // There are no lines to search for, so the expected line must exist.
        let expected = hunk.first_line().checked_add_signed(shift)?;
        return (from <= expected && expected <= last).then_some(expected);
    }
    let expected = hunk.first_line().saturating_add_signed(shift);
    if from > last {
        return None;
    }
    let expected = expected.clamp(from, last);
    (0..=last - from)
        .flat_map(|distance| [expected.checked_add(distance), expected.checked_sub(distance)])
        .flatten()
        .filter(|at| (from..=last).contains(at))
        .find(|at| lines[*at..].iter().zip(&hunk.old).all(|(a, b)| view(a) == view(b)))
}
