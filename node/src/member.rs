//! Does the work of a group's member.

pub(crate) mod agenda;
mod builder_keys;
pub mod builds;
mod disk_space;
pub(crate) mod inventory;
pub mod pushing;
pub mod reports;
mod statements;
mod tables;
pub(crate) mod upkeep;
