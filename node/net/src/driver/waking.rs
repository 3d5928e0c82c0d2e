//! Decides when the event loop looks at its files, its peers and its downloads. It does so soon
//! after each event, and then less and less often, because many events start a timer.

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use libp2p::{ping, swarm::SwarmEvent};
use notify::{Config, EventKindMask, RecommendedWatcher, RecursiveMode, Watcher as _};
use tracing::debug;

use super::Driver;
use crate::BehaviourEvent;

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(200);

/// The interval of an idle node. It bounds the delay of a redial, and of a change that the system
/// does not report, as on some network file systems.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(5);

pub(super) struct Schedule {
    /// Without a watcher, only polling shows the changes.
    watcher: Option<RecommendedWatcher>,
    polled_at: Instant,
    interval: Duration,
}

impl Schedule {
    pub(super) fn new(watcher: Option<RecommendedWatcher>, now: Instant) -> Self {
        Self { watcher, polled_at: now, interval: Duration::ZERO }
    }

    pub(super) fn due(&self) -> Instant {
        self.polled_at + self.interval
    }

    /// Brings the next poll forward, because something has happened.
    pub(super) fn hurry(&mut self) {
        self.interval = self.interval.min(POLL_INTERVAL_MIN);
    }

    pub(super) fn polled(&mut self, now: Instant, has_work: bool) {
        self.polled_at = now;
        self.interval = if has_work || self.watcher.is_none() {
            POLL_INTERVAL_MIN
        } else {
            // A timer, such as the pause before a relay is asked again, ends at most a quarter late.
            (self.interval + self.interval / 4).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX)
        };
    }
}

/// Returns `true` for an event that each idle connection has, and that changes nothing.
pub(super) fn is_routine(event: &SwarmEvent<BehaviourEvent>) -> bool {
    matches!(event, SwarmEvent::Behaviour(BehaviourEvent::Ping(ping::Event { result: Ok(_), .. })))
}

impl Driver {
    /// Passes the changes of the store and of its small files to the node's vitals. Returns `None`
    /// for a temporary node, which is never idle, and if the system refuses.
    pub(super) fn watch_changes(&self) -> Option<RecommendedWatcher> {
        let vitals = self.vitals.clone();
        if self.blueprint.config.listen().is_empty() || !self.store.on_change(move || vitals.wake())
        {
            return None;
        }

        let watcher = self.watch(self.watched_directories());
        self.vitals.set_watching(watcher.is_ok());
        watcher.inspect_err(|error| debug!(%error, "cannot watch the store's files")).ok()
    }

    /// Files are replaced by renaming, so their directories are watched.
    fn watched_directories(&self) -> Vec<PathBuf> {
        let home = self.store.home();
        let mut directories = vec![
            home.into(),
            self.keys.file.path().with_file_name(""),
            attest::feed_checkpoint::directory(home),
        ];
        directories.extend(self.further_directory.clone());
        directories.retain(|directory| directory.is_dir());
        directories
    }

    fn watch(&self, directories: Vec<PathBuf>) -> notify::Result<RecommendedWatcher> {
        let vitals = self.vitals.clone();
        let only_changes = Config::default().with_event_kinds(EventKindMask::CORE);
        let mut watcher = RecommendedWatcher::new(move |_| vitals.wake(), only_changes)?;

        for directory in directories {
            watcher.watch(&directory, RecursiveMode::NonRecursive)?;
        }
        Ok(watcher)
    }

    /// Makes changes in one more directory wake the node's tasks.
    #[doc(hidden)]
    #[must_use]
    pub fn watching(self, directory: Option<PathBuf>) -> Self {
        Self { further_directory: directory, ..self }
    }

    /// Returns `true` if each poll advances something.
    pub(super) fn has_unfinished_work(&self) -> bool {
        !self.downloads.is_empty() || !self.sync_waiters.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the milliseconds between the next polls.
    fn pauses(schedule: &mut Schedule, has_work: bool) -> [u128; 7] {
        [(); 7].map(|()| {
            let now = schedule.due();
            schedule.polled(now, has_work);
            (schedule.due() - now).as_millis()
        })
    }

    #[test]
    fn polls_become_rare_until_something_happens() {
        let watcher = notify::recommended_watcher(|_| {}).unwrap();
        let mut schedule = Schedule::new(Some(watcher), Instant::now());
        assert_eq!(pauses(&mut schedule, false), [200, 250, 312, 390, 488, 610, 762]);
        assert_eq!(pauses(&mut schedule, false)[6], 3637);
        assert_eq!(pauses(&mut schedule, false)[1..], [5000; 6]);

        schedule.hurry();
        assert_eq!(schedule.due() - schedule.polled_at, POLL_INTERVAL_MIN);
        assert_eq!(pauses(&mut schedule, true), [200; 7]);
    }

    #[test]
    fn node_without_a_watcher_keeps_polling() {
        assert_eq!(pauses(&mut Schedule::new(None, Instant::now()), false), [200; 7]);
    }
}
