//! Signs, checks and uses the results that members have got for the names of a set (SPEC §26).
//!
//! * `catalogues.rs`: what the admins sign about each name.
//! * `details.rs`, `signing.rs`: a member notes each finished package, and signs a report with them.
//! * `checking.rs`: a member compares the others' entries with their votes.

pub mod catalogues;
pub mod checking;
mod delivery;
pub(crate) mod details;
pub(crate) mod lookup;
pub mod signing;
