//! Timestamps for state machines. A state machine has no clock, so the caller passes in the current
//! time.

use std::time::Duration;

/// A time on a monotonic clock, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub u64);

impl Time {
    /// Returns this time plus `duration`, rounded down to whole milliseconds.
    pub fn after(self, duration: Duration) -> Self {
        let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(millis))
    }
}
