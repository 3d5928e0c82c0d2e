//! Joins, follows and changes a group, and does a member's work.

pub(crate) mod agenda;
pub(crate) mod disk_space;
pub(crate) mod drafting;
pub(crate) mod duties;
pub(crate) mod joining;
pub(crate) mod links;
pub(crate) mod logins;
pub(crate) mod member_builds;
pub(crate) mod news;
pub(crate) mod nodes;
pub(crate) mod pushing;
pub(crate) mod rival_versions;
