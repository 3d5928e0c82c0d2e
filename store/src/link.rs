//! The link from a client to the store's owner. Ownership can change at any time.
//!
//! ```text
//!              ┌─ the lock is taken ─▶ connected ─ the owner has ended ──────────┐
//! no route ────┤                                                                 ├─▶ no route
//!              └─ the lock is free ──▶ hosting ─── idle, or a node takes over ───┘
//! ```
//!
//! A client that finds no owner *hosts* the store: it opens the journal and the index, and serves
//! them to the other clients. A request that receives no response is resent, so every request must
//! be safe to repeat.

use std::{
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak},
    time::{Duration, Instant},
};

use platform::ipc::{Stream, is_readable};

use crate::{
    ConnectError, Notice, OpenError, RemoteError, ServedError, Service, Store,
    backend::Backend,
    disk::IoContext as _,
    home::Home,
    lock::{Access, FileLock},
    serve::{self, Origin},
    wire::{self, FRAME_BYTES_MAX, FrameError, Greeting, Hello, Part, Request, Response, VERSION},
};

/// Maximum interval between attempts to acquire the lock or to connect to the owner.
const RETRY_INTERVAL_MAX: Duration = Duration::from_millis(20);

/// Time to wait for the owner before reporting a delay.
const WAIT_GRACE: Duration = Duration::from_secs(1);

/// Timeout for receiving the rest of a greeting after its first bytes have arrived.
const GREETING_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of attempts to send a request. Each retry uses a new connection.
const ATTEMPTS_MAX: usize = 256;

/// Minimum idle time before a host closes the store. Once the store is closed, suspending the
/// command, for example with Ctrl-Z, does not block other commands.
const IDLE_TIME_MIN: Duration = Duration::from_millis(200);

/// Minimum idle time, as a multiple of the time it took to open the store. This bounds the overhead
/// of reopening the store.
const IDLE_FACTOR: u32 = 10;

/// Interval at which a host checks whether it should close the store.
const RELEASE_INTERVAL: Duration = Duration::from_millis(25);

/// An event that the user of a store should know about.
#[derive(Debug)]
pub enum StoreEvent<'e> {
    /// The owner has not responded for a second.
    Waiting { pid: Option<u32> },
    /// The owner is suspended. The store cannot be used until the owner resumes or exits.
    Suspended { pid: u32 },
    /// The store cannot be used until another process has finished collecting garbage.
    CollectingGarbage,
    /// This process has become the owner, and has made repairs.
    Repaired(&'e [Notice]),
}

impl StoreEvent<'_> {
    /// Returns the event to report when the owner is unresponsive.
    pub(crate) fn from_delay(pid: Option<u32>) -> Self {
        let is_suspended = |pid: &u32| platform::process::is_suspended(*pid);
        pid.filter(is_suspended).map_or(Self::Waiting { pid }, |pid| Self::Suspended { pid })
    }
}

pub(crate) type Observer = Box<dyn Fn(StoreEvent<'_>) + Send + Sync>;

pub(crate) struct Link {
    home: Home,
    route: Arc<Mutex<Option<Route>>>,
    observer: Observer,
}

enum Route {
    Connected(Stream),
    Hosting(Arc<Host>),
}

struct Host {
    /// `None` if the socket cannot be created, for example on a full disk. Other processes then wait
    /// until this process is idle.
    service: OnceLock<Option<Service>>,
    store: Arc<Store>,
}

impl Link {
    pub(crate) fn new(home: Home, stream: Option<Stream>, observer: Observer) -> Self {
        Self { home, route: Arc::new(Mutex::new(stream.map(Route::Connected))), observer }
    }

    /// Finds the owner, or becomes the owner.
    pub(crate) fn attach(&self) -> Result<(), OpenError> {
        let mut route = lock(&self.route);
        *route = Some(self.find_route()?);
        Ok(())
    }

    pub(crate) fn notify(&self, event: StoreEvent<'_>) {
        (self.observer)(event);
    }

    /// Returns all parts of the response to a request.
    pub(crate) fn request(&self, request: &Request) -> Result<Vec<Response>, ServedError> {
        let mut route = lock(&self.route);
        for _ in 0..ATTEMPTS_MAX {
            let found = route.take().map_or_else(|| self.find_route(), Ok);
            match found.map_err(|e| RemoteError::new(serve::open_fault(&e), &e))? {
                Route::Hosting(host) => {
                    *route = Some(Route::Hosting(host.clone()));
                    // Release the lock, so that facts recorded by several threads can be synced
                    // together.
                    drop(route);
                    return Ok(serve::respond(&host.store, request.clone(), Origin::ThisProcess));
                }
                Route::Connected(stream) => match self.exchange(&stream, request) {
                    Err(ServedError::Disconnected) => {}
                    Err(error) => return Err(error),
                    Ok(responses) => {
                        *route = Some(Route::Connected(stream));
                        return Ok(responses);
                    }
                },
            }
        }
        Err(ServedError::Disconnected)
    }

    /// Calls `direct` with the store if this process hosts it. Frequent requests use this to avoid
    /// encoding and decoding their facts.
    pub(crate) fn if_hosting<T>(&self, direct: impl FnOnce(&Store) -> T) -> Option<T> {
        let host = match &*lock(&self.route) {
            Some(Route::Hosting(host)) => host.clone(),
            _ => return None,
        };
        let Backend::Local(local) = &host.store.backend else { return None };
        let _open = local.connections.begin_request();
        Some(direct(&host.store))
    }

    fn exchange(&self, to: &Stream, request: &Request) -> Result<Vec<Response>, ServedError> {
        send(to, request)?;
        // Some requests are expected to be slow, so report a delay only if the owner is suspended.
        while !is_readable(to, WAIT_GRACE) {
            let event = StoreEvent::from_delay(owner_pid(&self.home));
            if matches!(event, StoreEvent::Suspended { .. }) {
                self.notify(event);
                break;
            }
        }
        receive(to)
    }

    fn find_route(&self) -> Result<Route, OpenError> {
        let waiting = |pid| {
            self.notify(StoreEvent::from_delay(pid));
            true
        };
        let lock = match Search::new(&self.home, waiting).lock_or_connect()? {
            Entered::Client(stream) => return Ok(Route::Connected(stream)),
            Entered::Owner(lock) => lock,
        };
        let begun = Instant::now();
        let store = Arc::new(Store::own(self.home.clone(), lock)?);
        let idle_time = IDLE_TIME_MIN.max(begun.elapsed() * IDLE_FACTOR);
        if !store.notices().is_empty() {
            self.notify(StoreEvent::Repaired(store.notices()));
        }
        let route = Arc::downgrade(&self.route);
        let thread = std::thread::Builder::new().name("store host".into());
        let started = thread.spawn(move || serve_until_released(&route, idle_time));
        started.context("start a thread for", &self.home.root)?;
        Ok(Route::Hosting(Arc::new(Host { service: OnceLock::new(), store })))
    }
}

impl Drop for Link {
    /// Closes a hosted store on the current thread, because the process may be about to exit.
    fn drop(&mut self) {
        *lock(&self.route) = None;
    }
}

fn lock(route: &Mutex<Option<Route>>) -> MutexGuard<'_, Option<Route>> {
    route.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Serves a hosted store, and closes it as soon as it is idle or a node asks to take over. Many
/// commands finish before the first check, so they never need to create a socket.
fn serve_until_released(route: &Weak<Mutex<Option<Route>>>, idle_time: Duration) {
    loop {
        std::thread::sleep(RELEASE_INTERVAL);
        let Some(route) = route.upgrade() else { return };
        let mut route = lock(&route);
        let Some(Route::Hosting(host)) = &*route else { return };
        let Backend::Local(local) = &host.store.backend else { return };
        host.service.get_or_init(|| host.store.serve_as(true).ok());
        if local.connections.should_release(idle_time) {
            *route = None;
            return;
        }
    }
}

fn send(to: &Stream, request: &Request) -> Result<(), ServedError> {
    let frame = wire::frame(request).ok_or(ServedError::TooLong { limit: FRAME_BYTES_MAX })?;
    wire::send(to, &frame).map_err(|_| ServedError::Disconnected)
}

fn receive(from: &Stream) -> Result<Vec<Response>, ServedError> {
    let mut responses = Vec::new();
    loop {
        let part: Part = wire::receive(from, FRAME_BYTES_MAX).map_err(|error| match error {
            FrameError::Io(_) => ServedError::Disconnected,
            FrameError::Malformed(_) => ServedError::InvalidResponse,
        })?;
        responses.push(part.response);
        if !part.more {
            return Ok(responses);
        }
    }
}

fn owner_pid(home: &Home) -> Option<u32> {
    FileLock::open(home.owner_lock()).ok()?.note().trim().parse().ok()
}

pub(crate) enum Entered {
    Owner(FileLock),
    Client(Stream),
}

/// The state of a search for the store's owner.
pub(crate) struct Search<'h, W> {
    home: &'h Home,
    begun: Instant,
    /// Called once after [`WAIT_GRACE`]. The search continues if the callback returns `true`.
    waiting: Option<W>,
}

impl<'h, W: FnOnce(Option<u32>) -> bool> Search<'h, W> {
    pub(crate) fn new(home: &'h Home, waiting: W) -> Self {
        Self { home, begun: Instant::now(), waiting: Some(waiting) }
    }

    /// Acquires the lock, or connects to the owner.
    pub(crate) fn lock_or_connect(mut self) -> Result<Entered, OpenError> {
        loop {
            let is_free = FileLock::open(self.home.takeover_lock())?.try_lock(Access::Shared)?;
            if is_free && let Some(lock) = self.try_lock()? {
                return Ok(Entered::Owner(lock));
            }
            if let Some(stream) = self.connect()? {
                return Ok(Entered::Client(stream));
            }
            self.pause()?;
        }
    }

    /// Acquires the lock. If a host holds the lock, asks that host to release it.
    pub(crate) fn take_over(mut self) -> Result<FileLock, OpenError> {
        // Without this lock, the host's clients could keep taking over from one another and starve
        // this process.
        let takeover = FileLock::open(self.home.takeover_lock())?;
        while !takeover.try_lock(Access::Exclusive)? {
            self.pause()?;
        }
        loop {
            if let Some(lock) = self.try_lock()? {
                return Ok(lock);
            }
            if let Some(stream) = self.connect()? {
                let response = send(&stream, &Request::Release).and_then(|()| receive(&stream));
                if response.is_ok_and(|parts| parts != [Response::Bool(true)]) {
                    return Err(OpenError::Busy { pid: owner_pid(self.home) });
                }
            }
            self.pause()?;
        }
    }

    fn try_lock(&self) -> Result<Option<FileLock>, OpenError> {
        let lock = FileLock::open(self.home.owner_lock())?;
        if !lock.try_lock(Access::Exclusive)? {
            return Ok(None);
        }
        lock.set_note(&format!("{:<10}", std::process::id()));
        Ok(Some(lock))
    }

    /// Connects to the owner. Returns `None` if no process is serving the store, or if the owner
    /// has too many clients.
    fn connect(&mut self) -> Result<Option<Stream>, OpenError> {
        let Ok(stream) = crate::socket::connect(&self.home.socket()) else { return Ok(None) };
        let hello = wire::frame(&Hello { version: VERSION }).expect("a greeting is short");
        // An owner that refuses the connection may respond without reading the greeting.
        let _ = wire::send(&stream, &hello);
        while !is_readable(&stream, WAIT_GRACE) {
            self.pause()?;
        }
        let timed = stream.set_read_timeout(Some(GREETING_TIMEOUT)).is_ok();
        match wire::receive::<Greeting>(&stream, FRAME_BYTES_MAX) {
            Ok(Greeting(Ok(()))) if timed && stream.set_read_timeout(None).is_ok() => {
                Ok(Some(stream))
            }
            Ok(Greeting(Ok(()) | Err(ConnectError::Full { .. }))) | Err(FrameError::Io(_)) => {
                Ok(None)
            }
            Ok(Greeting(Err(refusal))) => Err(refusal.into()),
            Err(FrameError::Malformed(_)) => Err(ServedError::InvalidResponse.into()),
        }
    }

    fn pause(&mut self) -> Result<(), OpenError> {
        let waited = self.begun.elapsed();
        if let Some(waiting) = self.waiting.take_if(|_| waited >= WAIT_GRACE) {
            let pid = owner_pid(self.home);
            if !waiting(pid) {
                return Err(OpenError::Busy { pid });
            }
        }
        std::thread::sleep((waited / 4).clamp(Duration::from_millis(1), RETRY_INTERVAL_MAX));
        Ok(())
    }
}
