//! Finds projects and their package sets, and evaluates them.

mod cargo_settings;
mod crate_names;
mod crate_versions;
pub(crate) mod evaluation;
mod git_commits;
mod held_set;
mod last_accepted;
pub(crate) mod locating;
mod package_sets;
pub(crate) mod read_outputs;
mod resolving;
mod set_directories;
pub mod setup;
mod uncommitted;
pub(crate) mod updating;

pub(crate) use self::crate_versions::Chooser;
