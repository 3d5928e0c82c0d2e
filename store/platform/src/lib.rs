//! Provides the functions that depend on the operating system.
//!
//! The modules name operations by their purpose. `unix` and `windows` implement the same functions,
//! and `unix` documents them.

#[doc(hidden)]
pub mod acl;
pub mod confine;
pub mod files;
#[doc(hidden)]
pub mod heap;
pub mod host;
pub mod locks;
mod names;
pub mod paths;
pub mod priority;
pub mod process;
pub mod shell;
#[doc(hidden)]
pub mod sockets;
pub mod trees;
mod types;
#[cfg(unix)]
mod unix;
pub mod usage;
pub mod watchdog;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
use unix as family;
#[cfg(windows)]
use windows as family;

#[doc(hidden)]
pub use family::{children, ctrl_c, termios};
pub use family::{ipc, posix, records, signals, terminal};

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the current system time, in seconds since the Unix epoch.
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |elapsed| elapsed.as_secs())
}
