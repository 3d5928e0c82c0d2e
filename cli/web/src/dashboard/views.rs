//! The contents of the pages.

pub(super) mod attesters;
pub(super) mod builds;
pub(super) mod disagreements;
pub(super) mod overview;
pub(super) mod packages;
pub(super) mod policy;

use maud::Markup;
use report::verdict::mark;
use trust::verdict::Outcome;

use super::page;

/// Maximum number of rows on one page of a list.
const ROWS_MAX: usize = 100;

/// Returns one page of a list, its one-based number, and the total number of pages.
fn part<T>(all: &[T], part: usize) -> (&[T], usize, usize) {
    let of = all.len().div_ceil(ROWS_MAX).max(1);
    let part = part.clamp(1, of);
    (all.chunks(ROWS_MAX).nth(part - 1).unwrap_or_default(), part, of)
}

/// Renders an outcome as a coloured word.
fn outcome(outcome: &Outcome) -> Markup {
    let (style, _, word) = mark(outcome);
    page::styled(style, word)
}
