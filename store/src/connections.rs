//! The connections and the requests that an owner is serving.

use std::{
    collections::BTreeMap,
    io,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use platform::ipc::Stream;

/// Maximum number of simultaneous clients. Each client has its own thread.
pub const CLIENTS_MAX: usize = 64;

/// The clients that are connected to this process.
#[derive(Default)]
pub(crate) struct Connections(Mutex<State>);

#[derive(Default)]
struct State {
    serving: bool,
    /// `true` if the owner closes the store when a node asks to take over.
    can_release: bool,
    is_release_requested: bool,
    open_requests: usize,
    /// The start of the current idle period.
    idle_since: Option<Instant>,
    next_id: u64,
    streams: BTreeMap<u64, Stream>,
}

/// A guard that marks a request as in progress until the guard is dropped.
pub(crate) struct RequestGuard<'c>(&'c Connections);

impl Connections {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Marks the store as being served. Returns `false` if it was already being served.
    pub(crate) fn begin_serving(&self, can_release: bool) -> bool {
        let mut state = self.lock();
        state.can_release = can_release;
        !std::mem::replace(&mut state.serving, true)
    }

    pub(crate) fn end_serving(&self) {
        self.lock().serving = false;
    }

    pub(crate) fn begin_request(&self) -> RequestGuard<'_> {
        let mut state = self.lock();
        state.open_requests += 1;
        state.idle_since = None;
        RequestGuard(self)
    }

    /// Asks the owner to close the store. Returns `true` if the owner will do so.
    pub(crate) fn request_release(&self) -> bool {
        let mut state = self.lock();
        state.is_release_requested = true;
        state.can_release
    }

    /// Returns `true` if a node has asked to take over, or if the store has been idle for at least
    /// `idle_time`. Idle time is measured from the first call that finds no request in progress.
    pub(crate) fn should_release(&self, idle_time: Duration) -> bool {
        let mut state = self.lock();
        state.is_release_requested
            || state.open_requests == 0
                && state.idle_since.get_or_insert_with(Instant::now).elapsed() >= idle_time
    }

    /// Adds a connection and returns its id. Returns `None` if there are too many connections.
    pub(crate) fn add(&self, stream: &Stream) -> io::Result<Option<u64>> {
        let mut state = self.lock();
        if state.streams.len() >= CLIENTS_MAX {
            return Ok(None);
        }
        let id = state.next_id;
        state.next_id += 1;
        state.streams.insert(id, stream.try_clone()?);
        Ok(Some(id))
    }

    pub(crate) fn remove(&self, id: u64) {
        self.lock().streams.remove(&id);
    }

    pub(crate) fn disconnect_all(&self) {
        for stream in self.lock().streams.values() {
            platform::ipc::close(stream);
        }
    }
}

impl Drop for RequestGuard<'_> {
    fn drop(&mut self) {
        self.0.lock().open_requests -= 1;
    }
}
