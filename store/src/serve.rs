//! Serves the journal and the index to other processes of the same user (docs/internals.md).
//!
//! ```text
//! accept ─▶ thread ─▶ check user ─▶ Hello ─▶ wait for garbage collection ─▶ Greeting ─▶ requests
//! ```
//!
//! A response is complete before its first byte is sent, so no lock is held while a slow client
//! reads it. Requests are decoded strictly, and signatures are verified again. A client that
//! violates the protocol is disconnected. If a well-formed request cannot be carried out, the
//! response is an error.
//!
//! Archives, logs and modules are not served, because every process accesses them directly as
//! files.

use std::{
    io::{BufReader, ErrorKind},
    os::unix::net::{UnixListener, UnixStream},
    sync::Arc,
    thread::JoinHandle,
    time::{Duration, Instant},
};

use protocol::{
    evidence::{Evidence, UnverifiedEvidence},
    statement::Signed,
};
use rustix::event::{PollFd, PollFlags, poll};

use crate::{
    AppendError, ConnectError, DiskError, Fault, IndexError, IngestError, Kept, LookupError,
    Notice, OpenError, RecordError, RecordReadError, RemoteError, Store, VerifyReport,
    backend::{Backend, LocalBackend},
    connections::CLIENTS_MAX,
    disk::IoContext as _,
    fact::Fact,
    socket::{self, SocketName},
    wire::{
        self, FRAME_BYTES_MAX, FRAME_FULL_BYTES, Greeting, HELLO_BYTES_MAX, Hello, ITEMS_MAX, Part,
        Payload, Request, Response, VERSION,
    },
};

/// Timeout for a client's greeting.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);

/// Time to wait for unfinished requests when a [`Service`] is dropped.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Interval between checks for unfinished requests when a [`Service`] is dropped. Also the pause
/// before accepting connections again after running out of file descriptors or threads.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// The error type for serving a store.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// This process is itself a client of the store.
    #[error("another process has the store open")]
    Client,
    #[error("this process already serves the store")]
    Serving,
    /// The socket could not be created.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Serves a store until this value is dropped. Dropping it waits up to two seconds for unfinished
/// requests. Requests that take longer are still carried out, but get no response.
pub struct Service {
    store: Arc<Store>,
    name: Option<SocketName>,
    /// Closed to signal that no more connections should be accepted.
    wake: Option<UnixStream>,
    accepting: Option<JoinHandle<Vec<JoinHandle<()>>>>,
}

/// Prevents clients from collecting garbage until this value is dropped. See [`Store::inhibit_gc`].
pub struct GcInhibitor(Arc<Store>);

impl Drop for GcInhibitor {
    fn drop(&mut self) {
        if let Backend::Local(local) = &self.0.backend {
            local.connections.allow_gc();
        }
    }
}

impl Store {
    /// Serves this store to other processes of the same user until the returned [`Service`] is
    /// dropped. These processes become clients when they open the store.
    ///
    /// # Errors
    ///
    /// Returns an error if this process is itself a client, if it already serves the store, or if
    /// the socket cannot be created. Other processes then have to wait until this one closes the
    /// store.
    pub fn serve(self: &Arc<Self>) -> Result<Service, ServeError> {
        let Backend::Local(local) = &self.backend else { return Err(ServeError::Client) };
        if !local.connections.begin_serving() {
            return Err(ServeError::Serving);
        }
        let started = self.start();
        if started.is_err() {
            local.connections.end_serving();
        }
        started
    }

    /// Prevents clients from collecting garbage until the returned value is dropped. Processes that
    /// build or download should call this function, because they use archives that are not pinned.
    /// If garbage collection is already running, this function waits until it has finished.
    ///
    /// For a client, this function does nothing, because an open client already prevents other
    /// processes from collecting garbage.
    pub fn inhibit_gc(self: &Arc<Self>) -> GcInhibitor {
        if let Backend::Local(local) = &self.backend {
            local.connections.inhibit_gc();
        }
        GcInhibitor(self.clone())
    }

    fn start(self: &Arc<Self>) -> Result<Service, ServeError> {
        let socket = self.home.socket();
        // If a socket already exists, it belongs to a dead process, because this process holds the
        // lock.
        let (listener, name) = socket::listen(&socket)?;
        let (wake, stop_signal) = UnixStream::pair().context("create a socket next to", &socket)?;
        let store = self.clone();
        let accepting = std::thread::Builder::new()
            .name("store".into())
            .spawn(move || accept(&store, &listener, &stop_signal))
            .context("start a thread for", &socket)?;
        Ok(Service {
            store: self.clone(),
            name: Some(name),
            wake: Some(wake),
            accepting: Some(accepting),
        })
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let Backend::Local(local) = &self.store.backend else { return };
        // Remove the name first, so that no new clients can connect.
        drop(self.name.take());
        drop(self.wake.take());
        let threads =
            self.accepting.take().and_then(|accepting| accepting.join().ok()).unwrap_or_default();
        local.connections.disconnect_all();
        let end = Instant::now() + STOP_TIMEOUT;
        while threads.iter().any(|thread| !thread.is_finished()) && Instant::now() < end {
            std::thread::sleep(RETRY_INTERVAL);
        }
        // Threads that have not finished are collecting garbage or verifying the store. They end
        // when they are done, or when the process exits.
        threads.into_iter().filter(JoinHandle::is_finished).for_each(|thread| _ = thread.join());
        local.connections.end_serving();
    }
}

/// Accepts connections until the other end of `stop_signal` is closed. Returns the threads that
/// handle these connections.
fn accept(
    store: &Arc<Store>,
    listener: &UnixListener,
    stop_signal: &UnixStream,
) -> Vec<JoinHandle<()>> {
    let mut threads: Vec<JoinHandle<()>> = Vec::new();
    loop {
        let mut ready =
            [PollFd::new(listener, PollFlags::IN), PollFd::new(stop_signal, PollFlags::IN)];
        match poll(&mut ready, None) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(_) => std::thread::sleep(RETRY_INTERVAL),
        }
        if !ready[1].revents().is_empty() {
            return threads;
        }
        match listener.accept() {
            Ok((stream, _)) => threads.extend(start_client(store, stream)),
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            Err(_) => std::thread::sleep(RETRY_INTERVAL),
        }
        threads.retain(|thread| !thread.is_finished());
    }
}

/// Starts a thread for a connection. Closes the connection if there are too many, or if the thread
/// cannot be started.
fn start_client(store: &Arc<Store>, stream: UnixStream) -> Option<JoinHandle<()>> {
    let Backend::Local(local) = &store.backend else { return None };
    let Some(id) = local.connections.add(&stream).ok()? else {
        greet(&stream, Err(ConnectError::Full { limit: CLIENTS_MAX as u32 }))?;
        return None;
    };
    let guard = ConnectionGuard { store: store.clone(), id };
    let client = move || {
        if let Backend::Local(local) = &guard.store.backend {
            // Ignore the result, because an error means that the client has disconnected and cannot
            // receive a response.
            let _ = serve(&guard.store, local, id, &stream);
        }
    };
    std::thread::Builder::new().name("store client".into()).spawn(client).ok()
}

/// Removes a connection from the list when its thread ends, even after a panic.
struct ConnectionGuard {
    store: Arc<Store>,
    id: u64,
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        if let Backend::Local(local) = &self.store.backend {
            local.connections.remove(self.id);
        }
    }
}

/// Serves a client. Returns `None` when the connection ends.
fn serve(store: &Store, local: &LocalBackend, id: u64, stream: &UnixStream) -> Option<()> {
    if !is_ours(stream) {
        return greet(stream, Err(ConnectError::User));
    }
    stream.set_read_timeout(Some(HELLO_TIMEOUT)).ok()?;
    let mut from = BufReader::new(stream);
    let Hello { version } = wire::receive(&mut from, HELLO_BYTES_MAX).ok()?;
    if version != VERSION {
        return greet(stream, Err(ConnectError::Version { owner: VERSION, ours: version }));
    }
    stream.set_read_timeout(None).ok()?;
    if !local.connections.accept(id) {
        return None;
    }
    greet(stream, Ok(()))?;
    loop {
        let request = wire::receive(&mut from, FRAME_BYTES_MAX).ok()?;
        let answers =
            answer(store, local, id, request).unwrap_or_else(|ErrorResponse(answer)| vec![answer]);
        let last = answers.len() - 1;
        for (n, answer) in answers.into_iter().enumerate() {
            wire::send(stream, &wire::frame(&Part { more: n < last, response: answer })?).ok()?;
        }
    }
}

fn greet(stream: &UnixStream, welcome: wire::Welcome) -> Option<()> {
    wire::send(stream, &wire::frame(&Greeting(welcome))?).ok()
}

/// Returns `true` if the other process runs as the same user, or as root, which has full access
/// anyway.
fn is_ours(stream: &UnixStream) -> bool {
    rustix::net::sockopt::socket_peercred(stream)
        .is_ok_and(|peer| peer.uid == rustix::process::geteuid() || peer.uid.is_root())
}

/// An error in the form of a response.
struct ErrorResponse(Response);

/// Carries out a request. Returns at least one response.
fn answer(
    store: &Store,
    local: &LocalBackend,
    requester: u64,
    request: Request,
) -> Result<Vec<Response>, ErrorResponse> {
    Ok(match request {
        Request::Action(id) => facts(store.action(&id)?.map(Fact::Action)),
        Request::Realisation(id) => facts(store.realisation(&id)?.map(Fact::Built)),
        Request::HasAction(id) => vec![Response::Bool(local.has_action(&id)?)],
        Request::LatestRealisations => wire::lists(local.latest_realisations()?, |_| 16)
            .into_iter()
            .map(Response::Locations)
            .collect(),
        Request::RealisationsAt(locations) => facts(first_few(
            locations.into_iter().map(|at| Ok(Fact::Built(local.realisation_at(at)?))),
        )?),
        Request::Producers(nar) => ids(store.producers(&nar)?.iter().map(|id| *id.as_bytes())),
        Request::Pins => {
            facts(store.pins()?.into_iter().map(|(name, nars)| Fact::Pinned { name, nars }))
        }
        Request::FindPrefix(text) => vec![Response::PrefixMatch(store.find_prefix(&text)?)],
        Request::Record(payloads) => {
            let facts =
                payloads.iter().map(|payload| fact(payload)).collect::<Result<Vec<_>, _>>()?;
            local.record_all(&facts)?;
            vec![Response::Done]
        }
        Request::Unpin(name) => vec![Response::Bool(store.unpin(&name)?)],
        Request::Ingest(payloads) => {
            let evidence =
                payloads.iter().map(|payload| evidence(payload)).collect::<Result<Vec<_>, _>>()?;
            kept(store.ingest(evidence)?)
        }
        Request::AppendStatements(payloads) => {
            let statements =
                payloads.iter().map(|payload| signed(payload)).collect::<Result<Vec<_>, _>>()?;
            vec![Response::Bool(local.append_if_next(statements)?)]
        }
        Request::LastStatement(attester) => {
            facts(local.last_statement(&attester)?.map(statement_fact))
        }
        Request::Attesters => ids(store.attesters()?.iter().map(|key| *key.as_bytes())),
        Request::Statements(attester, from) => facts(first_few(
            local.statements(attester, from).map(|signed| Ok(statement_fact(signed?))),
        )?),
        Request::Claims(id) => facts(store.claims(&id)?.into_iter().map(statement_fact)),
        Request::AttestedActions => ids(store.attested_actions()?.iter().map(|id| *id.as_bytes())),
        Request::DisputedActions => ids(store.disputed_actions()?.iter().map(|id| *id.as_bytes())),
        Request::KeyEvidence(attester) => {
            facts(store.key_evidence(&attester)?.into_iter().map(Fact::Evidence))
        }
        Request::CollectGarbage(options) => {
            let report = store.gc_for(local, Some(requester), &options)?;
            let areas = [report.logs, report.modules, report.temp, report.kept];
            let nars = wire::lists(report.nars, |_| 64).into_iter().map(Response::RemovedNars);
            nars.chain([Response::GcAreas(report.nar_bytes, areas)]).collect()
        }
        Request::Verify { repair } => {
            let mut report = VerifyReport::default();
            local.verify(repair, &mut report)?;
            let checked = Response::Verified(report.facts, report.index_faults);
            notices(report.journal).chain([checked]).chain(notices(report.repaired)).collect()
        }
        Request::Reindex => notices(store.reindex()?).collect(),
        Request::Forget(attester) => notices(local.forget(&attester)?).collect(),
    })
}

fn facts(facts: impl IntoIterator<Item = Fact>) -> Vec<Response> {
    let payloads = facts.into_iter().map(|fact| fact.to_bytes());
    wire::lists(payloads, Payload::len).into_iter().map(Response::Facts).collect()
}

fn ids(ids: impl Iterator<Item = [u8; 32]>) -> Vec<Response> {
    wire::lists(ids, |_| 34).into_iter().map(Response::Ids).collect()
}

fn kept(kept: Vec<Kept>) -> Vec<Response> {
    let size = |kept: &Kept| match kept {
        Kept::Equivocation(proof) => {
            proof.statements().iter().map(|signed| signed.bytes().len()).sum()
        }
        Kept::New | Kept::Known | Kept::Refused(_) => 96,
    };
    wire::lists(kept, size).into_iter().map(Response::IngestResults).collect()
}

fn notices(notices: Vec<Notice>) -> impl Iterator<Item = Response> {
    // Assume 4,096 bytes for each notice, which is about the length of the longest possible path.
    wire::lists(notices, |_| 4096).into_iter().map(Response::Notices)
}

/// Returns as many facts as fit into a frame, and stops before the first one that cannot be read.
/// The client then requests the rest. Returns an error only if the very first fact cannot be read.
fn first_few(
    found: impl Iterator<Item = Result<Fact, LookupError>>,
) -> Result<Vec<Fact>, LookupError> {
    let mut facts = Vec::new();
    let mut bytes = 0;
    for fact in found {
        match fact {
            Ok(fact) => {
                bytes += fact.to_bytes().len();
                facts.push(fact);
            }
            Err(error) if facts.is_empty() => return Err(error),
            Err(_) => break,
        }
        if bytes >= FRAME_FULL_BYTES || facts.len() == ITEMS_MAX {
            break;
        }
    }
    Ok(facts)
}

fn statement_fact(signed: Signed) -> Fact {
    Fact::Evidence(Evidence::Statement(signed))
}

/// Decodes a fact that a client has sent, and verifies it if it is signed evidence.
fn fact(payload: &[u8]) -> Result<Fact, ErrorResponse> {
    match Fact::from_bytes(payload).map_err(|e| refused(&e))? {
        Fact::Evidence(item) => Ok(Fact::Evidence(evidence(&item.to_bytes())?)),
        fact => Ok(fact),
    }
}

fn evidence(payload: &[u8]) -> Result<Evidence, ErrorResponse> {
    let item = UnverifiedEvidence::from_bytes(payload).map_err(|e| refused(&e))?;
    item.verify().map_err(|e| refused(&e))
}

fn signed(payload: &[u8]) -> Result<Signed, ErrorResponse> {
    match evidence(payload)? {
        Evidence::Statement(signed) => Ok(signed),
        _ => Err(refused(&NotAStatement)),
    }
}

/// The error for evidence that is not a statement although a statement is required.
#[derive(Debug, thiserror::Error)]
#[error("not a statement")]
struct NotAStatement;

fn refused(error: &dyn std::error::Error) -> ErrorResponse {
    ErrorResponse(Response::Failed(RemoteError::new(Fault::Refused, error)))
}

impl ErrorResponse {
    fn new(fault: Fault, error: &dyn std::error::Error) -> Self {
        Self(Response::Failed(RemoteError::new(fault, error)))
    }
}

fn disk_fault(error: &DiskError) -> Fault {
    if error.is_full() { Fault::Full } else { Fault::Disk }
}

impl From<IndexError> for ErrorResponse {
    fn from(error: IndexError) -> Self {
        Self::new(Fault::Index, &error)
    }
}

impl From<RecordReadError> for ErrorResponse {
    fn from(error: RecordReadError) -> Self {
        LookupError::from(error).into()
    }
}

impl From<LookupError> for ErrorResponse {
    fn from(error: LookupError) -> Self {
        let fault = match &error {
            LookupError::InUse { processes } => return Self(Response::InUse(*processes as u64)),
            LookupError::Index(_) => Fault::Index,
            LookupError::Journal(RecordReadError::Disk(e)) | LookupError::Disk(e) => disk_fault(e),
            LookupError::Journal(_) => Fault::Damage,
            LookupError::Served(_) => Fault::Refused,
        };
        Self::new(fault, &error)
    }
}

impl From<RecordError> for ErrorResponse {
    fn from(error: RecordError) -> Self {
        let fault = match &error {
            RecordError::ActionMissing { .. } | RecordError::Refused(_) | RecordError::Pin(_) => {
                Fault::Refused
            }
            RecordError::Append(AppendError::Disk(e) | AppendError::Closed(e)) => disk_fault(e),
            RecordError::Disk(e) => disk_fault(e),
            RecordError::Index(_) | RecordError::Unindexed(_) => Fault::Index,
            RecordError::Served(_) => Fault::Refused,
        };
        Self::new(fault, &error)
    }
}

impl From<IngestError> for ErrorResponse {
    fn from(error: IngestError) -> Self {
        match error {
            IngestError::Lookup(error) => error.into(),
            IngestError::Record(error) => error.into(),
        }
    }
}

impl From<OpenError> for ErrorResponse {
    fn from(error: OpenError) -> Self {
        let fault = match &error {
            OpenError::Disk(e) => disk_fault(e),
            OpenError::Index(_) => Fault::Index,
            OpenError::Busy { .. }
            | OpenError::Foreign { .. }
            | OpenError::Writable { .. }
            | OpenError::Connect(_)
            | OpenError::Served(_) => Fault::Refused,
        };
        Self::new(fault, &error)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

    use super::*;

    /// Waits until a condition is met, for at most one minute.
    #[track_caller]
    fn wait_until(condition: impl Fn() -> bool) {
        let end = Instant::now() + Duration::from_secs(60);
        while !condition() {
            assert!(Instant::now() < end, "the condition was not met within a minute");
            std::thread::sleep(RETRY_INTERVAL);
        }
    }

    /// A client that arrives during garbage collection is told to wait, and is accepted afterwards.
    #[test]
    fn clients_wait_during_garbage_collection() {
        let home = tempfile::tempdir().unwrap();
        let store = Arc::new(Store::open(home.path(), |_| false).unwrap());
        let service = store.serve().unwrap();
        let Backend::Local(local) = &store.backend else { panic!("a client") };
        let exclusive = local.connections.try_exclusive(None).unwrap();
        assert!(matches!(Store::open(home.path(), |_| false), Err(OpenError::Busy { .. })));
        let is_waiting = AtomicBool::new(false);
        let is_accepted = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let client = Store::open(home.path(), |_| !is_waiting.swap(true, Relaxed)).unwrap();
                is_accepted.store(true, Relaxed);
                assert_eq!(client.attesters().unwrap(), []);
            });
            wait_until(|| is_waiting.load(Relaxed));
            assert!(!is_accepted.load(Relaxed));
            drop(exclusive);
        });
        // A waiting client does not prevent the owner from ending the service. Earlier clients
        // disappear from the list when their threads notice that they have disconnected.
        let has_no_clients = || local.connections.is_empty();
        wait_until(has_no_clients);
        let exclusive = local.connections.try_exclusive(None);
        assert!(exclusive.is_ok());
        std::thread::scope(|scope| {
            let opening = scope.spawn(|| Store::open(home.path(), |_| false).map(drop));
            wait_until(|| !has_no_clients());
            drop(service);
            assert!(matches!(opening.join().unwrap(), Err(OpenError::Busy { .. })));
        });
        drop(exclusive);
    }
}
