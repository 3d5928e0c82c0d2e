//! The reasons why recent news of a voter does not count.

use protocol::feed::Head;
use trust::{key_status::KeyStatus, limits::CLOCK_SKEW_MAX};

#[derive(Debug, Clone, Copy)]
pub enum Obstacle {
    /// The voter has adopted this version of the group, and this machine has not.
    Version(u64),
    /// One of the two clocks is wrong.
    Future,
}

/// Returns `true` if a feed has a time in the future. Such a head outranks later ones of its length,
/// so only a new entry makes the feed fresh again (SPEC §10.8).
pub fn is_ahead(status: &KeyStatus, head: &Head) -> bool {
    status.as_of(head, u64::MAX) > Some(crate::now() + CLOCK_SKEW_MAX.as_secs())
}
