//! Applies hunks to the contents of a single file.

use super::diff::Hunk;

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
        let at = position(hunk, &lines, done, expected_shift).ok_or(index)?;
        expected_shift = at as isize - hunk.first_line() as isize;
        after.extend(lines[done..at].iter().copied().flatten());
        after.extend(hunk.new.iter().copied().flatten());
        done = at + hunk.old.len();
    }
    after.extend(lines[done..].iter().copied().flatten());
    Ok(after)
}

/// Finds the old lines of `hunk` in `lines`, at or after `from`. The expected position is the line
/// in the header plus `shift`. Returns the match closest to that position, or the later one if two
/// are equally close.
fn position(hunk: &Hunk<'_>, lines: &[&[u8]], from: usize, shift: isize) -> Option<usize> {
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
        .find(|at| lines[*at..].starts_with(&hunk.old))
}
