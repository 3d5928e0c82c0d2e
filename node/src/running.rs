//! Tracks a store's running executions across all processes.
//!
//! Each execution holds a lock on its action. A second command that needs the action waits for the
//! result, instead of executing the action again and writing to the same log.

use std::{path::Path, sync::Arc, time::Duration};

use exec::Progress;
use protocol::{id::ActionId, name::Name};
use serde::{Deserialize, Serialize};
use store::{FileLock, LookupError, Store, WorkLock};

/// Interval between attempts to lock an action.
const LOCK_INTERVAL: Duration = Duration::from_millis(50);

/// A running execution, as other processes see it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Running {
    pub name: String,
    pub action: String,
    /// The process id of the command or node.
    pub pid: u32,
    /// The start time, in seconds since the Unix epoch.
    pub began: u64,
    #[serde(flatten)]
    pub activity: Activity,
}

/// The current phase of an execution.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "activity")]
pub enum Activity {
    Preparing,
    Fetching,
    Compiling { percent: u8 },
    Executing { step: usize, steps: usize },
}

/// Returns the running executions for the store in `home`, oldest first. The store need not be
/// open.
pub fn list(home: &Path) -> Result<Vec<Running>, LookupError> {
    let notes = store::work_notes(home)?;
    let mut all: Vec<Running> =
        notes.iter().filter_map(|note| serde_json::from_str(note).ok()).collect();
    all.sort_by(|one, other| (one.began, &one.name).cmp(&(other.began, &other.name)));
    Ok(all)
}

/// Returns the running execution of an action.
pub fn find(home: &Path, action: &ActionId) -> Result<Option<Running>, LookupError> {
    let action = action.to_string();
    Ok(list(home)?.into_iter().find(|running| running.action == action))
}

/// The exclusive right to execute an action.
pub(crate) struct ActionLock {
    lock: WorkLock,
    running: Running,
}

impl ActionLock {
    /// Waits for the lock. Calls `waiting` with the id of the process that holds the lock.
    pub(crate) async fn acquire(
        store: &Store,
        action: &ActionId,
        name: &Name,
        waiting: impl FnOnce(u32),
    ) -> Result<Self, LookupError> {
        let mut waiting = Some(waiting);
        let lock = loop {
            if let Some(lock) = store.try_lock_work(&action.to_hex())? {
                break lock;
            }
            if waiting.is_some()
                && let Some(other) = find(store.home(), action)?
                && let Some(waiting) = waiting.take()
            {
                waiting(other.pid);
            }
            tokio::time::sleep(LOCK_INTERVAL).await;
        };
        let running = Running {
            name: name.to_string(),
            action: action.to_string(),
            pid: std::process::id(),
            began: attest::now(),
            activity: Activity::Preparing,
        };
        let this = Self { lock, running };
        this.show(Activity::Preparing);
        Ok(this)
    }

    /// Publishes the current activity so that other processes can see it.
    pub(crate) fn show(&self, activity: Activity) {
        let note = serde_json::to_string(&Running { activity, ..self.running.clone() });
        self.lock.set_note(&note.expect("plain fields can be serialized"));
    }

    /// Returns a callback that publishes each build progress update and forwards it to `next`.
    pub(crate) fn showing(
        &self,
        next: impl Fn(Progress<'_>) + Send + Sync,
    ) -> impl Fn(Progress<'_>) + Send + Sync {
        move |progress| {
            match progress {
                Progress::Compiling { percent, .. } => self.show(Activity::Compiling { percent }),
                Progress::Step { step, total } => {
                    self.show(Activity::Executing { step, steps: total });
                }
                Progress::Log(_) => {}
            }
            next(progress);
        }
    }
}

/// Calls [`Store::inhibit_gc`] without blocking the runtime.
pub(crate) async fn inhibit_gc(store: &Arc<Store>) -> Result<FileLock, LookupError> {
    let store = store.clone();
    match tokio::task::spawn_blocking(move || store.inhibit_gc()).await {
        Ok(lock) => Ok(lock?),
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down.
        Err(_) => std::future::pending().await,
    }
}
