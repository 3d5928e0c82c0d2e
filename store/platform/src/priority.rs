//! Shares the processors between workers and the user's other programs.

pub use crate::family::process::lower_priority as lower;

/// Returns the number of processors that this process can use.
pub fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
