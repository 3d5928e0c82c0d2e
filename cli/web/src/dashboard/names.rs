//! Asks peers for the names of packages that this machine has not built. A peer can claim any name,
//! so these names are only displayed and never affect a verdict.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc},
    time::{Duration, Instant},
};

use node::control::NodeClient;
use protocol::{id::ActionId, name::Name};
use tokio::sync::Semaphore;

/// Maximum number of cached answers.
const ANSWERS_MAX: usize = 10_000;

/// Minimum interval between lookups of an action that no peer has named.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum time that a page waits for names. The lookups then continue in the background.
const PAGE_TIMEOUT: Duration = Duration::from_millis(200);

struct Answer {
    name: Option<Name>,
    received: Instant,
}

/// A cache of package names from peers.
pub(super) struct PeerNames {
    node: NodeClient,
    answers: Mutex<BTreeMap<ActionId, Answer>>,
    /// Allows one lookup at a time, because rebuilds share the node's limit on lookups.
    slot: Arc<Semaphore>,
}

impl PeerNames {
    pub(super) fn new(node: NodeClient) -> Self {
        Self { node, answers: Mutex::default(), slot: Arc::new(Semaphore::new(1)) }
    }

    fn answers(&self) -> MutexGuard<'_, BTreeMap<ActionId, Answer>> {
        self.answers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn get(&self, action: &ActionId) -> Option<Name> {
        self.answers().get(action)?.name.clone()
    }

    fn is_due(&self, action: &ActionId) -> bool {
        self.answers().get(action).is_none_or(|answer| {
            answer.name.is_none() && answer.received.elapsed() >= RETRY_INTERVAL
        })
    }

    fn insert(&self, action: ActionId, name: Option<Name>) {
        let mut answers = self.answers();
        if answers.len() >= ANSWERS_MAX {
            answers.clear();
        }
        answers.insert(action, Answer { name, received: Instant::now() });
    }

    /// Looks up the missing names, unless earlier lookups are still running. Blocks the thread for
    /// at most [`PAGE_TIMEOUT`].
    pub(super) fn look_up(self: &Arc<Self>, actions: impl Iterator<Item = ActionId>) {
        let Ok(slot) = self.slot.clone().try_acquire_owned() else { return };
        let missing: Vec<_> = actions.filter(|action| self.is_due(action)).collect();
        let names = Arc::clone(self);
        let (sender, finished) = mpsc::sync_channel(1);
        tokio::spawn(async move {
            for action in missing {
                let Ok(known) = names.node.lookup(action).await else { break };
                let name = known.and_then(|known| known.name);
                names.insert(action, name.filter(|name| *name != Name::unknown()));
            }
            drop(slot);
            let _ = sender.send(());
        });
        let _ = finished.recv_timeout(PAGE_TIMEOUT);
    }
}
