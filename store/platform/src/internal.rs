//! Items that only the other crates of Assize need. Any release may change them.

pub use crate::family::{children, termios};

/// The variable with which tests make the kernel kill a worker at a forbidden system call.
pub const STRICT: &str = crate::process::STRICT;

/// Adds a signal after [`crate::signals::watch`].
pub fn watch_signal_too(signal: i32) -> std::io::Result<()> {
    crate::signals::watch_too(signal)
}

pub mod acl {
    pub use crate::acl::*;
}
