//! Provides the functions that depend on the operating system.
#![forbid(unsafe_code)]

pub mod confine;
pub mod files;
pub mod priority;
pub mod process;
pub mod shell;
pub mod usage;

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the current system time, in seconds since the Unix epoch.
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |t| t.as_secs())
}
