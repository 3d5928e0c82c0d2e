//! Makes outputs available, by downloading or by building them.

pub(crate) mod building;
pub mod compiler_recipes;
pub(crate) mod downloading;
pub mod editor;
pub(crate) mod ignored_files;
mod moved_fetches;
pub(crate) mod outputs;
mod peer_builds;
pub mod prepared_tools;
pub(crate) mod remote_builders;
pub mod reproducing;
pub mod shell;
pub mod signed_fetches;
pub(crate) mod supply;
pub mod supply_checks;
pub mod unpacking;
