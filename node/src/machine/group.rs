//! Joins, follows and changes a group, and does a member's work.

mod agenda;
mod builder_keys;
pub(crate) mod contact;
mod disk_space;
mod drafted_sets;
pub(crate) mod drafting;
pub(crate) mod duties;
pub(crate) mod earlier_sets;
mod envelopes;
pub(crate) mod joining;
mod light_feeds;
pub(crate) mod links;
pub(crate) mod logins;
pub(crate) mod member_builds;
mod membership;
pub(crate) mod nodes;
mod offered_archives;
mod privacy;
pub(crate) mod pushing;
pub(crate) mod rival_versions;
pub(crate) mod updates;
