//! Provides the functions that depend on the operating system.
//!
//! The modules name operations by their purpose. `system` has what differs between Linux and macOS.

pub mod confine;
pub mod files;
pub mod host;
pub mod ipc;
mod limits;
pub mod priority;
pub mod process;
pub mod records;
pub mod shell;
#[cfg_attr(target_os = "linux", path = "system/linux.rs")]
#[cfg_attr(target_os = "macos", path = "system/macos.rs")]
mod system;
pub mod terminal;
pub mod trees;
pub mod usage;
pub mod watchdog;

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the current system time, in seconds since the Unix epoch.
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |t| t.as_secs())
}
