//! Finds projects and their package sets, and evaluates them.

pub(crate) mod cargo_init;
pub(crate) mod cargo_settings;
pub(crate) mod evaluation;
pub(crate) mod git_commits;
pub(crate) mod locating;
pub(crate) mod package_sets;
pub(crate) mod read_outputs;
pub(crate) mod updating;
