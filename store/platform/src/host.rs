//! Facts about this machine, and its service manager.

use std::path::{Path, PathBuf};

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

/// Replaces a leading `~` with the user's home directory, if there is one.
#[doc(hidden)]
pub fn expand_home(path: impl AsRef<Path>) -> PathBuf {
    let path = path.as_ref();
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(inside), Some(home)) => home.join(inside),
        _ => path.into(),
    }
}
