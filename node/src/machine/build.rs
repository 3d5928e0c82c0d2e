//! Makes outputs available, by downloading or by building them.

pub(crate) mod building;
pub(crate) mod compiler_recipes;
pub(crate) mod downloading;
pub(crate) mod ignored_files;
mod moved_fetches;
pub(crate) mod outputs;
mod peer_builds;
pub(crate) mod prepared_tools;
pub(crate) mod remote_builders;
pub(crate) mod reproducing;
pub(crate) mod shell;
pub(crate) mod supply;
pub(crate) mod supply_checks;
pub(crate) mod unpacking;
