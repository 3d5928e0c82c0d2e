//! Shares the processors between workers and the user's other programs.

const NICENESS: i32 = 10;

/// Returns the number of processors that this process can use.
pub fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Lowers the priority of this thread and of those that it starts.
pub fn lower() {
    // A failure only leaves other programs slower.
    let _ = rustix::process::nice(NICENESS);
}
