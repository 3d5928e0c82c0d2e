//! Joins, follows and changes a group, and does a member's work.

pub mod admin_key;
mod agenda;
mod builder_keys;
mod client;
mod disk_space;
mod drafted_sets;
pub mod drafting;
pub mod duties;
mod envelopes;
mod joining;
pub mod links;
pub mod member_builds;
mod offered_archives;
mod own_statements;
pub mod pushing;
mod refreshing;
mod rotation;
mod survey;
mod tables;
pub mod updates;
mod upkeep;
