//! Installs programs, and pins the tools of projects.

mod candidates;
pub(crate) mod consent;
mod installing;
pub(crate) mod outdated_pins;
pub(crate) mod pin_changes;
pub(crate) mod pinning;
pub(crate) mod planning;
pub(crate) mod programs;
pub(crate) mod saved_bills;
pub(crate) mod tool_sets;
