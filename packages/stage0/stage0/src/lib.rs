//! Code that is shared by the stage 0 tools.
//!
//! ```text
//! glob.rs      patterns that select files
//! path.rs      relative paths that never lead upwards
//! text.rs      byte order marks and UTF-16
//! tree.rs      listing directories in byte order; creating directories, files and symlinks
//! command.rs   arguments, error messages and exit codes
//! ```
//!
//! Permissions, owners and timestamps are ignored, because neither WASI nor the outputs of builds
//! support them.

#![forbid(unsafe_code)]

pub mod command;
pub mod glob;
pub mod path;
pub mod text;
pub mod tree;
