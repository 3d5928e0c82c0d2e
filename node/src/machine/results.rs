//! Signs, checks and uses the results that members have got for the names of a set (SPEC §26).
//!
//! * `catalogues.rs`: what the admins sign about each name.
//! * `details.rs`, `signing.rs`: a member notes each finished package, and signs a report with them.
//! * `checking.rs`: a member compares the others' entries with their votes.
//! * `briefings.rs`: a user keeps only the last report of each long feed.
//! * `reports.rs`: finds the members' entries for a name, which `trust::results` judges.
//! * `shelf.rs`: downloads and stores the pages of all these.

pub(crate) mod briefings;
pub mod catalogues;
pub mod checking;
pub(crate) mod details;
pub(crate) mod reports;
pub(crate) mod shelf;
pub mod signing;
