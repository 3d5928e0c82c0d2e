//! Facts about this machine, and its service manager.

use std::path::PathBuf;

pub use crate::family::{
    host::*,
    system::{boot_id, host_name as name},
};

/// `true` if the engine needs tables for unwinding in all its machine code.
pub const NEEDS_UNWIND_TABLES: bool = cfg!(windows);

/// `true` if Git checks text out with CRLF by default.
pub const USES_CRLF: bool = cfg!(windows);

pub const PIP_SETTINGS: &str = if cfg!(windows) { "pip.ini" } else { "pip.conf" };

/// The user's directories for Assize.
#[derive(Debug)]
pub struct Directories {
    pub store: PathBuf,
    pub cache: PathBuf,
    pub config: PathBuf,
}

#[derive(Debug, Clone, Copy)]
pub enum Service {
    Ready,
    /// Must be reported within each [`service_timeout`].
    Alive,
    Stopping,
}
