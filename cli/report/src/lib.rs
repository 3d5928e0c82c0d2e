//! Describes the results, errors and progress of a machine, for terminals and for the dashboard.
//!
//! ```text
//! exit.rs        error ─▶ exit code, causes, hint
//! output.rs      results on stdout, as text or as JSON
//! progress.rs    live progress on a terminal, plain lines elsewhere
//! ```
#![forbid(unsafe_code)]

mod bases;
pub mod comparison;
pub mod compat;
mod context;
pub mod disputes;
pub mod exit;
pub mod file;
mod findings;
pub mod group;
pub mod hints;
pub mod installed;
#[doc(hidden)]
pub mod internal;
pub mod log_file;
mod namesakes;
pub mod network;
mod notices;
pub mod output;
mod packages;
pub mod policy;
pub mod program;
pub mod progress;
pub mod provenance;
pub mod rebuild;
mod refusals;
pub mod releases;
mod setups;
mod standings;
pub mod statements;
mod updates;
pub mod verdict;

pub use context::Context;
