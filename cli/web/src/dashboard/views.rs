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

/// One page of a long list.
struct Part<'l, T> {
    shown: &'l [T],
    /// The number of this page, starting at 1.
    number: usize,
    /// The number of pages.
    total: usize,
}

/// Returns the page of a list whose number is nearest to `wanted`.
fn part<T>(all: &[T], wanted: usize) -> Part<'_, T> {
    let total = all.len().div_ceil(ROWS_MAX).max(1);
    let number = wanted.clamp(1, total);
    Part { shown: all.chunks(ROWS_MAX).nth(number - 1).unwrap_or_default(), number, total }
}

/// Renders an outcome as a coloured word.
fn outcome(outcome: &Outcome) -> Markup {
    let (style, _, word) = mark(outcome);
    page::styled(style, word)
}
