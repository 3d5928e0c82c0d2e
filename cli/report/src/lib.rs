//! Describes the results, errors and progress of a machine, for terminals and for the dashboard.
//!
//! ```text
//! exit.rs        error ─▶ exit code, causes, hint
//! output.rs      results on stdout, as text or as JSON
//! progress.rs    live progress on a terminal, plain lines elsewhere
//! ```
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod agreement;
#[doc(hidden)]
pub mod bases;
#[doc(hidden)]
pub mod checkout;
pub mod comparison;
pub mod compat;
#[doc(hidden)]
pub mod conditions;
mod context;
pub mod disputes;
pub mod exit;
pub mod file;
#[doc(hidden)]
pub mod findings;
pub mod group;
pub mod hints;
pub mod installed;
pub mod log_file;
#[doc(hidden)]
pub mod namesakes;
pub mod network;
#[doc(hidden)]
pub mod notices;
pub mod output;
#[doc(hidden)]
pub mod packages;
pub mod policy;
#[doc(hidden)]
pub mod prebuilt;
pub mod program;
pub mod progress;
pub mod provenance;
pub mod rebuild;
#[doc(hidden)]
pub mod refusals;
pub mod releases;
#[doc(hidden)]
pub mod roles;
#[doc(hidden)]
pub mod setups;
#[doc(hidden)]
pub mod standings;
pub mod statements;
#[doc(hidden)]
pub mod updates;
pub mod verdict;

pub use context::Context;
