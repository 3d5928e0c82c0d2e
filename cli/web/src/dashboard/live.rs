//! The recent builds of this node, for the dashboard.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Instant,
};

use node::{attest, build::Progress, watch::Event};
use protocol::{id::ActionId, name::Name};
use report::{output::Line, rebuild::describe_event};

/// Maximum number of events to keep.
const EVENTS_MAX: usize = 200;

/// Minimum number of bytes to keep from the end of a running execution's log. Older bytes are
/// dropped when the log exceeds twice this length.
const LOG_BYTES_MIN: usize = 16 << 10;

/// A running execution.
pub(super) struct Execution {
    pub(super) name: Name,
    pub(super) begun: Instant,
    /// The current activity.
    pub(super) doing: String,
    /// The end of the log.
    pub(super) log: Vec<u8>,
}

/// The rebuilder's recent activity.
#[derive(Default)]
pub(super) struct Activity {
    /// The running executions. The rebuilder limits their number.
    pub(super) executions: BTreeMap<ActionId, Execution>,
    /// The number of waiting actions.
    pub(super) waiting: usize,
    /// The latest events, newest first, each with a timestamp in seconds since the Unix epoch.
    pub(super) events: VecDeque<(u64, Line)>,
}

impl Activity {
    fn add(&mut self, line: Line) {
        self.events.push_front((attest::now(), line));
        self.events.truncate(EVENTS_MAX);
    }
}

/// Collects events from the rebuilder, and from the builds for the group.
#[derive(Default)]
pub struct Live(Mutex<Activity>);

impl Live {
    pub(super) fn activity(&self) -> MutexGuard<'_, Activity> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the end of a build for the group.
    #[doc(hidden)]
    pub fn record(&self, text: &str) {
        self.activity().add(Line::new(text));
    }

    /// Records an event.
    pub fn record_event(&self, event: &Event<'_>) {
        let mut activity = self.activity();
        match event {
            Event::Began { action, name } => {
                let execution = Execution {
                    name: (*name).clone(),
                    begun: Instant::now(),
                    doing: "starting".into(),
                    log: Vec::new(),
                };
                activity.executions.insert(*action, execution);
            }
            Event::Progress { action, progress } => {
                let Some(execution) = activity.executions.get_mut(action) else { return };
                match progress {
                    Progress::Compiling { module, percent, .. } => {
                        execution.doing = format!("compiling {module}, about {percent}%")
                    }
                    Progress::Step { step, total } => {
                        execution.doing = format!("step {step} of {total}")
                    }
                    Progress::Log(bytes) => {
                        let log = &mut execution.log;
                        log.extend_from_slice(&bytes[bytes.len().saturating_sub(LOG_BYTES_MIN)..]);
                        if log.len() > 2 * LOG_BYTES_MIN {
                            log.drain(..log.len() - LOG_BYTES_MIN);
                        }
                    }
                }
            }
            Event::Rebuilt { action, .. }
            | Event::Refused { action, .. }
            | Event::Postponed { action, .. }
            | Event::Paused { action } => {
                activity.executions.remove(action);
            }
            Event::Skipped { .. } => {}
            Event::Waiting { actions } => activity.waiting = *actions,
        }
        if !matches!(event, Event::Waiting { .. })
            && let Some(line) = describe_event(event)
        {
            activity.add(line);
        }
    }
}
