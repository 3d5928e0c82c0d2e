//! Shares the processors between workers and the user's other programs.

use crate::cache::Cache;

const NICENESS: i32 = 10;

/// Does nothing.
#[deprecated = "workers have a low priority, and need no announcement"]
pub fn announce(_: &Cache) {}

/// Returns the number of processors that this process can use.
pub fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Lowers the priority of this thread and of those that it starts.
pub(crate) fn lower() {
    // A failure only leaves other programs slower.
    let _ = rustix::process::nice(NICENESS);
}
