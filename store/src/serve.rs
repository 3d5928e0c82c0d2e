//! Serves the journal and the index to other processes running as the same user
//! (docs/contributing/internals.md).
//!
//! ```text
//! accept ─▶ thread ─▶ check user ─▶ Hello ─▶ Greeting ─▶ requests
//! ```
//!
//! Each response is fully assembled before its first byte is sent, so no lock is held while a slow
//! client reads it. Requests are decoded strictly, and signatures are verified again. A client that
//! violates the protocol is disconnected. If a well-formed request cannot be carried out, the
//! response is an error.
//!
//! Archives and logs are not served, because every process accesses them directly as
//! files.

use std::{
    io::{BufReader, ErrorKind},
    sync::Arc,
    thread::JoinHandle,
    time::{Duration, Instant},
};

use platform::ipc::{Listener, Stream, accept_until, is_ours};
use protocol::{
    evidence::{Evidence, UnverifiedEvidence},
    statement::Signed,
};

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

/// An error that can occur while serving a store.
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
    wake: Option<Stream>,
    accepting: Option<JoinHandle<Vec<JoinHandle<()>>>>,
}

impl Store {
    /// Serves this store to other processes running as the same user until the returned [`Service`]
    /// is dropped. These processes become clients when they open the store.
    ///
    /// # Errors
    ///
    /// Returns an error if this process is itself a client, if it already serves the store, or if
    /// the socket cannot be created. Other processes then have to wait until this process closes
    /// the store.
    pub fn serve(self: &Arc<Self>) -> Result<Service, ServeError> {
        self.serve_as(false)
    }

    /// Serves the store. If `can_release` is set, the caller must close the store when a node asks
    /// to take over.
    pub(crate) fn serve_as(self: &Arc<Self>, can_release: bool) -> Result<Service, ServeError> {
        let Backend::Local(local) = &self.backend else { return Err(ServeError::Client) };
        if !local.connections.begin_serving(can_release) {
            return Err(ServeError::Serving);
        }
        let started = self.start();
        if started.is_err() {
            local.connections.end_serving();
        }
        started
    }

    fn start(self: &Arc<Self>) -> Result<Service, ServeError> {
        let socket = self.home.socket();
        // The current process holds the lock, so any existing socket must have been left by
        // a dead process.
        let (listener, name) = socket::listen(&socket)?;
        let (wake, stop_signal) =
            platform::ipc::pair().context("create a socket next to", &socket)?;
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
        // Unlink the socket first, so that no new clients can connect.
        drop(self.name.take());
        drop(self.wake.take());
        let threads =
            self.accepting.take().and_then(|accepting| accepting.join().ok()).unwrap_or_default();
        local.connections.disconnect_all();
        let end = Instant::now() + STOP_TIMEOUT;
        while threads.iter().any(|thread| !thread.is_finished()) && Instant::now() < end {
            std::thread::sleep(RETRY_INTERVAL);
        }
        // Threads that have not finished are rebuilding the index or verifying the store. They keep
        // running until they finish or the process exits.
        threads.into_iter().filter(JoinHandle::is_finished).for_each(|thread| _ = thread.join());
        local.connections.end_serving();
    }
}

/// Accepts connections until the other end of `stop_signal` is closed. Returns the threads that
/// handle these connections.
fn accept(store: &Arc<Store>, listener: &Listener, stop_signal: &Stream) -> Vec<JoinHandle<()>> {
    let mut threads: Vec<JoinHandle<()>> = Vec::new();
    loop {
        match accept_until(listener, stop_signal) {
            Ok(None) => return threads,
            Ok(Some(stream)) => threads.extend(start_client(store, stream)),
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            Err(_) => std::thread::sleep(RETRY_INTERVAL),
        }
        threads.retain(|thread| !thread.is_finished());
    }
}

/// Starts a thread for a connection. Closes the connection if the client limit has been reached, or
/// if the thread cannot be started.
fn start_client(store: &Arc<Store>, stream: Stream) -> Option<JoinHandle<()>> {
    let Backend::Local(local) = &store.backend else { return None };
    let Some(id) = local.connections.add(&stream).ok()? else {
        greet(&stream, Err(ConnectError::Full { limit: CLIENTS_MAX as u32 }))?;
        return None;
    };
    let guard = ConnectionGuard { store: store.clone(), id };
    let client = move || {
        // An error means that the client has disconnected and cannot receive a response.
        let _ = serve(&guard.store, &stream);
    };
    std::thread::Builder::new().name("store client".into()).spawn(client).ok()
}

/// Removes a connection from the list when the connection's thread exits, even after a panic.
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

/// Serves a client. Returns `None` when the connection is closed.
fn serve(store: &Store, stream: &Stream) -> Option<()> {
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
    greet(stream, Ok(()))?;
    loop {
        let request = wire::receive(&mut from, FRAME_BYTES_MAX).ok()?;
        let answers = respond(store, request, Origin::Socket);
        let last = answers.len() - 1;
        for (n, answer) in answers.into_iter().enumerate() {
            wire::send(stream, &wire::frame(&Part { more: n < last, response: answer })?).ok()?;
        }
    }
}

fn greet(stream: &Stream, welcome: wire::Welcome) -> Option<()> {
    wire::send(stream, &wire::frame(&Greeting(welcome))?).ok()
}

/// An error in the form of a response.
struct ErrorResponse(Response);

/// The sender of a request.
#[derive(Clone, Copy)]
pub(crate) enum Origin {
    Socket,
    /// This process, which has already verified all signatures in the request.
    ThisProcess,
}

/// Carries out a request. Returns at least one response.
pub(crate) fn respond(store: &Store, request: Request, origin: Origin) -> Vec<Response> {
    let Backend::Local(local) = &store.backend else { return vec![refused(&ServeError::Client).0] };
    let _open = local.connections.begin_request();
    answer(store, local, origin, request).unwrap_or_else(|ErrorResponse(answer)| vec![answer])
}

fn answer(
    store: &Store,
    local: &LocalBackend,
    origin: Origin,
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
            let facts = payloads
                .iter()
                .map(|payload| fact(payload, origin))
                .collect::<Result<Vec<_>, _>>()?;
            local.record_all(&facts)?;
            vec![Response::Done]
        }
        Request::Unpin(name) => vec![Response::Bool(store.unpin(&name)?)],
        Request::Ingest(payloads) => {
            let evidence = payloads
                .iter()
                .map(|payload| evidence(payload, origin))
                .collect::<Result<Vec<_>, _>>()?;
            kept(store.ingest(evidence)?)
        }
        Request::AppendStatements(payloads) => {
            let statements = payloads
                .iter()
                .map(|payload| signed(payload, origin))
                .collect::<Result<Vec<_>, _>>()?;
            vec![Response::Count(local.append_if_next(statements)?)]
        }
        Request::LastStatement(attester) => {
            facts(local.last_statement(&attester)?.map(statement_fact))
        }
        Request::Revision => ids(store.revision()?.into_iter()),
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
        Request::Release => vec![Response::Bool(local.connections.request_release())],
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
fn fact(payload: &[u8], origin: Origin) -> Result<Fact, ErrorResponse> {
    match Fact::from_bytes(payload).map_err(|e| refused(&e))? {
        Fact::Evidence(item) => Ok(Fact::Evidence(evidence(&item.to_bytes(), origin)?)),
        fact => Ok(fact),
    }
}

fn evidence(payload: &[u8], origin: Origin) -> Result<Evidence, ErrorResponse> {
    let item = UnverifiedEvidence::from_bytes(payload).map_err(|e| refused(&e))?;
    match origin {
        Origin::Socket => item.verify().map_err(|e| refused(&e)),
        Origin::ThisProcess => item.assume_verified().map_err(|e| refused(&e)),
    }
}

fn signed(payload: &[u8], origin: Origin) -> Result<Signed, ErrorResponse> {
    match evidence(payload, origin)? {
        Evidence::Statement(signed) => Ok(signed),
        _ => Err(refused(&NotAStatement)),
    }
}

/// The error returned when a statement is required but other evidence is supplied.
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
            LookupError::Index(_) => Fault::Index,
            LookupError::Journal(RecordReadError::Disk(e)) | LookupError::Disk(e) => disk_fault(e),
            LookupError::Journal(_) => Fault::Damage,
            LookupError::Served(_) | LookupError::InUse => Fault::Refused,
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
        Self::new(open_fault(&error), &error)
    }
}

pub(crate) fn open_fault(error: &OpenError) -> Fault {
    match error {
        OpenError::Disk(e) => disk_fault(e),
        OpenError::Index(_) => Fault::Index,
        OpenError::Busy { .. }
        | OpenError::Foreign { .. }
        | OpenError::Writable { .. }
        | OpenError::Connect(_)
        | OpenError::Served(_) => Fault::Refused,
    }
}
