//! Joins, follows and changes a group, and does a member's work.

pub mod admin_key;
mod agenda;
pub mod agreement;
mod builder_keys;
pub(crate) mod contact;
mod disk_space;
mod drafted_sets;
pub mod drafting;
pub mod duties;
pub(crate) mod earlier_sets;
mod envelopes;
pub(crate) mod joining;
mod light_feeds;
pub mod links;
pub mod logins;
pub mod member_builds;
mod membership;
pub(crate) mod nodes;
mod offered_archives;
mod own_statements;
mod privacy;
pub mod pushing;
pub mod rival_versions;
pub mod updates;
