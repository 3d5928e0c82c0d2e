//! The released items for a group's admins and members, which `machine` still exports.

pub use crate::{
    admin::drafting::{Changes, Member},
    member::{
        builds::GroupBuild,
        pushing::{Archives, Pushed},
    },
};
