//! Facts about this machine, and its service manager.

pub use crate::family::{
    host::*,
    system::{boot_id, host_name as name},
};
pub use crate::types::{Directories, Service};

/// `true` if the engine needs tables for unwinding in all its machine code.
pub const NEEDS_UNWIND_TABLES: bool = cfg!(windows);

/// `true` if Git checks text out with CRLF by default.
pub const USES_CRLF: bool = cfg!(windows);

pub const PIP_SETTINGS: &str = if cfg!(windows) { "pip.ini" } else { "pip.conf" };
