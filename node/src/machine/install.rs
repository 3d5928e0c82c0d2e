//! Installs programs, and pins the tools of projects.

mod candidates;
mod command_names;
pub mod consent;
pub mod failures;
mod installing;
pub mod outdated_pins;
pub mod pin_changes;
pub mod pinning;
pub(crate) mod planning;
pub(crate) mod programs;
pub(crate) mod saved_bills;
mod signed_results;
pub mod tool_groups;
pub(crate) mod tool_sets;
