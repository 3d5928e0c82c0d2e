//! Linux and macOS. `system` has what differs between them.

pub mod children;
pub mod ctrl_c;
pub(crate) mod files;
pub(crate) mod host;
pub mod ipc;
mod limits;
pub(crate) mod paths;
pub mod posix;
pub(crate) mod process;
pub mod records;
pub mod signals;
#[cfg_attr(target_os = "linux", path = "unix/linux.rs")]
#[cfg_attr(target_os = "macos", path = "unix/macos.rs")]
pub(crate) mod system;
pub mod terminal;
pub mod termios;
pub(crate) mod trees;
