//! The entries of real directories, as archives see them. Nothing here follows a symlink.
//!
//! Packing an unpacked archive gives that archive on every system. What a system cannot store is an
//! error when unpacking.

pub use crate::family::trees::*;
pub use crate::types::Kind;

/// `false` if only Git knows which files of a checkout are executable.
pub const HAS_MODES: bool = cfg!(unix);
