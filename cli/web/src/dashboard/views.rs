//! The contents of the pages.

pub(super) mod actions;
pub(super) mod attesters;
pub(super) mod builds;
pub(super) mod disagreements;
pub(super) mod group;
pub(super) mod overview;
pub(super) mod packages;
pub(super) mod policy;

use std::sync::Arc;

use maud::Markup;
use node::machine::votes::summaries::Row;
use report::{exit::CliError, verdict::mark};
use store::Store;
use trust::verdict::Outcome;

use super::{
    board::{Board, Catalogue},
    inventory::Inventory,
    page,
};

/// The latest facts for a page. The slow ones may not be ready.
pub(super) struct View<'v> {
    pub(super) store: &'v Arc<Store>,
    pub(super) board: &'v Board,
    pub(super) catalogue: Option<&'v Result<Catalogue, CliError>>,
    pub(super) inventory: Option<&'v Inventory>,
}

impl View<'_> {
    fn group_rows(&self) -> &[Row] {
        self.catalogue
            .and_then(|catalogue| catalogue.as_ref().ok())
            .map_or(&[], |catalogue| &catalogue.current)
    }

    /// Returns the rows of all packages.
    fn rows(&self) -> impl Iterator<Item = &Row> {
        let waiting = self.catalogue.into_iter().flatten().flat_map(|catalogue| &catalogue.waiting);
        self.board.programs.iter().chain(self.group_rows()).chain(waiting)
    }
}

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
