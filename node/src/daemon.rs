//! The work that a running node does by itself.
//!
//! Each task has a state and a method `step`, which returns quickly if nothing has changed. The
//! [`Daemon`] calls it again and again, on a thread of its own. The command line starts the tasks,
//! and puts their results into words.
//!
//! * `following.rs` adopts the group's versions.
//! * `statements.rs` signs acknowledgements and heads.
//! * `building.rs` builds the group's packages, if the machine is a member.
//! * `reporting.rs` signs a member's results, and checks those of the others.
//! * `reviewing.rs` examines each new set, if the machine is a member.
//! * `seeding.rs` downloads the accepted archives, and evicts old ones.
//! * `compressing.rs` prepares their compressed copies and patches.
//! * `disputes.rs` notices disagreements.

mod building;
mod compressing;
mod disputes;
mod following;
mod reporting;
mod retry;
mod reviewing;
mod roles;
mod seeding;
mod statements;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use net::vitals::Vitals;
use platform::files::{ChangeStamp, change_stamp};
use store::Store;
use tokio::{
    runtime::Handle,
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout, timeout_at},
};

pub use self::{
    building::{BuildTask, Worked},
    compressing::Backlog,
    disputes::DisputeMonitor,
    following::Follower,
    reporting::{ReportTask, Reported},
    reviewing::SetReviewer,
    roles::{FREE_BYTES_MIN, Roles},
    seeding::{Seeded, Seeder, owed_archives},
    statements::sign_due_statements,
};
use crate::machine::Machine;

/// Minimum interval at which an idle task looks for work.
const IDLE_PAUSE: Duration = Duration::from_secs(1);

/// Interval at which an idle task takes a step although the [`Pulse`] has not changed.
const QUIET_PAUSE: Duration = Duration::from_secs(10);

/// The pause between two pieces of work, in which garbage can be collected.
const BUSY_PAUSE: Duration = Duration::from_millis(30);

/// Minimum pause after costly work.
const RESTING_PAUSE: Duration = Duration::from_secs(5);

/// Maximum pause of a task that is slow, or keeps failing.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The result of one step of a task, which decides the pause before the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    Idle,
    /// The task has done something, and may have more to do.
    Busy,
    /// The task has done something that is too costly to repeat at once.
    Resting,
    Failed,
}

impl Pace {
    /// Returns the pause after a step that took `duration`, and came after the pause `last`.
    fn pause(self, duration: Duration, last: Duration) -> Duration {
        match self {
            Self::Busy => BUSY_PAUSE,
            Self::Resting => (duration * 4).clamp(RESTING_PAUSE, PAUSE_MAX),
            Self::Idle => (duration * 2).clamp(IDLE_PAUSE, PAUSE_MAX),
            Self::Failed => (last * 2).clamp(IDLE_PAUSE, PAUSE_MAX),
        }
    }
}

/// The running tasks of a node.
pub struct Daemon {
    sensors: Sensors,
    stop: Stop,
    tasks: JoinSet<()>,
}

/// The signal that ends the tasks. Their front end passes it on to a step that is running.
#[derive(Clone, Default)]
pub struct Stop(watch::Sender<bool>);

impl Stop {
    pub fn is_requested(&self) -> bool {
        *self.0.borrow()
    }

    pub async fn requested(self) {
        // This end of the channel keeps it open, so waiting cannot fail.
        let _ = self.0.subscribe().wait_for(|is_requested| *is_requested).await;
    }

    /// Returns `true` if the signal comes before `work` has ended.
    async fn ends_before(&self, work: impl Future<Output = ()>) -> bool {
        tokio::select! {
            biased;
            () = self.clone().requested() => true,
            () = work => false,
        }
    }
}

/// The things whose change gives a task work.
#[derive(Clone)]
struct Sensors {
    machine: Machine,
    store: Arc<Store>,
    vitals: Vitals,
}

/// A reading of the [`Sensors`], which is cheap to take.
#[derive(PartialEq)]
struct Pulse {
    revision: Option<[u8; 32]>,
    news: u64,
    /// The store's directory changes whenever one of its small files is replaced.
    files: [Option<ChangeStamp>; 3],
}

impl Sensors {
    fn pulse(&self) -> Pulse {
        let machine = &self.machine;
        let keys = machine.keys().path().with_file_name("");
        Pulse {
            // The tasks themselves report an index that cannot be read.
            revision: self.store.revision().ok().flatten(),
            news: self.vitals.news(),
            files: [machine.home(), machine.config_file(), &keys]
                .map(|path| change_stamp(path).ok()),
        }
    }
}

impl Daemon {
    pub fn new(machine: &Machine, store: &Arc<Store>, vitals: Vitals, stop: Stop) -> Self {
        let sensors = Sensors { machine: machine.clone(), store: store.clone(), vitals };
        Self { sensors, stop, tasks: JoinSet::new() }
    }

    /// Calls `step` until the node stops. The caller must be inside a runtime.
    pub fn repeat(&mut self, mut step: impl FnMut() -> Pace + Send + 'static) {
        let sensors = self.sensors.clone();
        let stop = self.stop.clone();
        let runtime = Handle::current();

        self.tasks.spawn_blocking(move || {
            let mut pause = Duration::ZERO;
            let mut idle_at = None;
            let mut begun = Instant::now();
            let mut changes = sensors.vitals.changes();
            loop {
                let sleeps = idle_at.is_some() && sensors.vitals.is_watching();
                let quiet_end = tokio::time::Instant::from_std(begun + QUIET_PAUSE);
                let rest = async {
                    sleep(pause).await;
                    if sleeps {
                        let _ = timeout_at(quiet_end, changes.changed()).await;
                    }
                };
                if runtime.block_on(stop.ends_before(rest)) {
                    return;
                }

                changes.mark_unchanged();
                let pulse = Some(sensors.pulse());
                if pulse == idle_at && begun.elapsed() < QUIET_PAUSE {
                    continue;
                }

                begun = Instant::now();
                let pace = step();
                idle_at = pulse.filter(|_| pace == Pace::Idle);
                pause = pace.pause(begun.elapsed(), pause);
            }
        });
    }

    /// Interrupts the tasks, and gives them some time to release the store.
    pub async fn stop(mut self, time: Duration) {
        self.stop.0.send_replace(true);
        let _ = timeout(time, async { while self.tasks.join_next().await.is_some() {} }).await;
    }
}
