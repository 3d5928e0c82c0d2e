//! Lengthens the pause after each failure.

use std::time::{Duration, Instant};

/// The time of the next attempt at something that has failed.
#[derive(Clone, Copy)]
pub(super) struct Retry {
    pub(super) at: Instant,
    pause: Duration,
}

impl Retry {
    const PAUSE_MIN: Duration = Duration::from_secs(10);
    const PAUSE_MAX: Duration = Duration::from_hours(24);

    pub(super) fn after(earlier: Option<Self>) -> Self {
        let pause =
            earlier.map_or(Self::PAUSE_MIN, |earlier| (earlier.pause * 4).min(Self::PAUSE_MAX));
        Self { at: Instant::now() + pause, pause }
    }

    pub(super) fn is_due(&self) -> bool {
        self.at <= Instant::now()
    }
}
