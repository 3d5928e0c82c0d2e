//! The state of the event loop that a node's other threads read without sending it a command.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use tokio::sync::watch;

/// A lasting error of libp2p.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// The network was restarted after a panic.
    Panic,
    /// A socket accepts no connections.
    Listener,
    /// The node needs a relay, and has been refused.
    Relay,
    /// By this machine's clock, a relay's new reservation has already expired.
    Clock,
    /// The node has no peer, and cannot dial its group's nodes.
    Dial,
}

#[derive(Clone, Default)]
pub struct Vitals {
    state: Arc<Mutex<State>>,
    changes: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    news: u64,
    is_watching: bool,
    faults: BTreeMap<Fault, String>,
}

impl Vitals {
    /// Returns a number that grows with each event that may give the node work.
    pub fn news(&self) -> u64 {
        self.state().news
    }

    pub fn add_news(&self) {
        self.state().news += 1;
        self.wake();
    }

    /// Returns a channel that signals news, and changes of the store or of its files.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Returns `false` if [`Vitals::changes`] misses the changes of files.
    pub fn is_watching(&self) -> bool {
        self.state().is_watching
    }

    pub(crate) fn set_watching(&self, is_watching: bool) {
        self.state().is_watching = is_watching;
    }

    pub(crate) fn wake(&self) {
        self.changes.send_replace(());
    }

    /// Returns the current faults, each with libp2p's first message about it.
    pub fn faults(&self) -> BTreeMap<Fault, String> {
        self.state().faults.clone()
    }

    pub(crate) fn raise(&self, fault: Fault, cause: &str) {
        self.state()
            .faults
            .entry(fault)
            .or_insert_with(|| protocol::plain::escape_line(cause).to_string());
    }

    pub(crate) fn clear(&self, fault: Fault) {
        self.state().faults.remove(&fault);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
