//! Joins and follows a group, through its client in the crate `sync`.

mod client;
mod joining;
pub mod links;
mod offered_archives;
mod refreshing;
mod signers;
pub mod updates;
