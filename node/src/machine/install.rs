//! Installs programs, and pins the tools of projects.

pub(crate) mod installing;
pub(crate) mod pinning;
pub(crate) mod programs;
pub(crate) mod saved_bills;
