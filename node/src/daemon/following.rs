//! Keeps a running node at the group's latest version.

use std::time::{Duration, Instant};

use sync::Depth;
use tracing::debug;

use super::retry::Retry;
use crate::machine::{Call, Result};

/// Interval at which the mirrors are asked. Nodes announce their new versions.
const MIRROR_INTERVAL: Duration = Duration::from_mins(1);

/// Time for which announcements are ignored after one that has brought nothing. Any peer can make
/// one.
const FALSE_ALARM_PAUSE: Duration = Duration::from_secs(20);

/// Gets the group's new versions and votes.
#[derive(Default)]
pub struct Follower {
    asked_at: Option<Instant>,
    announcements: u64,
    /// `true` if the last round followed an announcement, but brought no new version.
    was_false_alarm: bool,
    /// The next attempt to get the versions from before the store has joined.
    history: Option<Retry>,
}

impl Follower {
    pub fn step(&mut self, call: &Call) -> Result<()> {
        let Some(before) = call.machine.group()? else { return Ok(()) };
        let announcements = call.block_on(call.machine.peers.handle().group_peers())?.announcements;
        let is_announced = announcements != self.announcements;
        let pause = if !is_announced {
            MIRROR_INTERVAL
        } else if self.was_false_alarm {
            FALSE_ALARM_PAUSE
        } else {
            Duration::ZERO
        };
        if self.asked_at.is_some_and(|time| time.elapsed() < pause) {
            return Ok(());
        }

        self.asked_at = Some(Instant::now());
        self.announcements = announcements;
        self.was_false_alarm = is_announced;

        debug!(is_announced, "asking for a new version of the group");
        if let Err(error) = call.refresh(Depth::WholeFeeds) {
            // The caller pauses after an error. If the next step then skipped its round, its
            // success would look like a recovery.
            self.asked_at = None;
            return Err(error);
        }
        self.was_false_alarm &= call.machine.group()? == Some(before);

        if self.history.is_none_or(|retry| retry.is_due()) && !call.client()?.complete_history()? {
            self.history = Some(Retry::after(self.history));
        }
        Ok(())
    }
}
