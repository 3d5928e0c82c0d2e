//! Uses the results that members have signed for the names of a set (SPEC §26).
//!
//! * `catalogues.rs`: what the admins sign about each name.
//! * `lookup.rs`: whether the members' reports accept a name.
//! * `details.rs`: the package that a signed result describes.

pub mod catalogues;
pub(crate) mod details;
pub(crate) mod lookup;
