//! Joins and follows a group, through its client in the crate `sync`.

pub mod adding;
pub mod choosing;
mod client;
pub(crate) mod former;
mod joining;
pub mod links;
mod offered_archives;
mod refreshing;
mod signers;
pub mod updates;
