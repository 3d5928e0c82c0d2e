//! The control socket, which lets the same user's other processes talk to a running node.
//!
//! The protocol is HTTP with JSON over a Unix socket in the store's directory. Only the user who
//! owns the store can connect. `/v1/` is the API version. The version changes whenever an older
//! release could misinterpret a message.
//!
//! | Method | Path | Effect and response |
//! |---|---|---|
//! | `GET` | `/v1/status` | status of the node |
//! | `GET` | `/v1/synced` | waits until all announced statements are in the store; `false` if it gave up |
//! | `POST` | `/v1/fetch` | `{ nar, size }`: downloads an archive; sends a line for each state |
//! | `POST` | `/v1/lookup` | `{ action }`: asks peers; returns `action` or `absent` (SPEC §17.1) |
//! | `POST` | `/v1/log` | `{ action }`: asks peers; returns `log` or `absent` (SPEC §17.1) |
//! | `POST` | `/v1/rebuild-request` | publishes a rebuild request (SPEC §20) |
//! | `GET` | `/v1/rebuild-requests` | requested actions by attester |
//! | `POST` | `/v1/execute` | `[node, action]`: asks a builder; returns its answer, or `null` (SPEC §20.4) |
//! | `GET` | `/v1/dashboard` | URL of the dashboard with its access token, or `null` |
//! | `POST` | `/v1/stop` | stops the node |
//! | `GET` | `/metrics`, `/health`, `/ready` | for monitoring |
//!
//! The monitoring endpoints can also be served on a TCP address.
//!
//! If no node is running, a command can start a temporary one in its own process. [`NodeClient`]
//! works with both kinds of nodes.

mod listener;

use std::{
    collections::BTreeMap,
    convert::Infallible,
    io,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use axum::{
    Json, Router,
    body::Body,
    extract::State,
    http::{StatusCode, header, uri::Authority},
    middleware::{self, Next},
    response::{IntoResponse, Response as HttpResponse},
    routing::{get, post},
};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::{Method, Request, body::Bytes};
use hyper_util::rt::TokioIo;
use platform::ipc::{AsyncListener, AsyncStream};
use protocol::{
    id::{ActionId, NarHash},
    key::AttesterKey,
    message::{KnownAction, Response},
    rebuild_request::{RebuildRequest, UnverifiedRebuildRequest},
};
use serde::{Deserialize, Serialize};
use store::socket::{self, SocketName};
use tokio::{
    net::TcpListener,
    sync::{mpsc, oneshot, watch},
    time,
};

use replication::LookupKey;

use crate::{
    compat,
    driver::{
        Command, DownloadState, NodeStatus,
        execute::{Answer, Requester},
    },
    query::{Query, Unavailable},
};

/// Maximum size of a response in bytes, and of each line if the response is sent line by line.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
const LINE_BYTES_MAX: usize = 4096;

/// Timeout for a response. If the response is sent line by line, the timeout applies to each part
/// of it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Interval at which a download's state is resent if it has not changed.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);

const STATUS: &str = "/v1/status";
const SYNCED: &str = "/v1/synced";
const FETCH: &str = "/v1/fetch";
const LOOKUP: &str = "/v1/lookup";
const LOG: &str = "/v1/log";
const REBUILD_REQUEST: &str = "/v1/rebuild-request";
const REBUILD_REQUESTS: &str = "/v1/rebuild-requests";
const DASHBOARD: &str = "/v1/dashboard";
const EXECUTE: &str = "/v1/execute";
const STOP: &str = "/v1/stop";

/// Serves only the commands of the same release.
const QUERY: &str = "/internal";

/// An error that can occur while creating or using the control socket.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    #[error("{}", .0.downcast_ref().map_or("cannot create the control socket of the node".into(), Unavailable::to_string))]
    Socket(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("cannot listen on {address} for metrics")]
    Address {
        address: SocketAddr,
        #[source]
        source: io::Error,
    },
    #[error("no node is running in `{home}`")]
    NotRunning {
        /// The store directory.
        home: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The request failed, or the response is invalid.
    #[error("the request to the node failed: {0}")]
    Response(String),
}

/// The body of a request to download an archive.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DownloadRequest {
    nar: String,
    size: u64,
}

/// The body of a request for an action or its log.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ActionRequest {
    action: String,
}

/// Returns the path of the control socket for the store in `home`.
fn socket_path(home: &Path) -> PathBuf {
    home.join("node.sock")
}

/// Supplies the `/health` and `/metrics` data that is not available to the event loop.
pub trait Monitor: Send + Sync + 'static {
    /// Returns the problems that keep the node from doing its work. May block.
    fn problems(&self) -> Vec<String>;

    /// Returns the matters that need attention, although the node does its work. May block.
    #[doc(hidden)]
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns additional metrics in the OpenMetrics text format, without the final line.
    fn metrics(self: Arc<Self>) -> impl Future<Output = String> + Send;
}

/// A node's control socket and metrics listener.
pub struct Control {
    listener: AsyncListener,
    /// Serves only the monitoring endpoints.
    metrics: Option<TcpListener>,
    name: SocketName,
    requester: Option<Requester>,
}

impl Control {
    /// Creates the control socket for the store in `home`, and listens on `metrics`. The caller
    /// must have opened the store. An existing socket therefore belongs to a node that is no longer
    /// running, and is replaced.
    pub async fn bind(home: &Path, metrics: Option<SocketAddr>) -> Result<Self, ControlError> {
        let (listener, name) = socket::listen(&socket_path(home))
            .map_err(|error| ControlError::Socket(error.into()))?;
        let listener = AsyncListener::from_std(listener)
            .map_err(|error| ControlError::Socket(error.into()))?;
        let metrics = match metrics {
            Some(address) => {
                let listening = TcpListener::bind(address).await;
                Some(listening.map_err(|source| ControlError::Address { address, source })?)
            }
            None => None,
        };
        Ok(Self { listener, metrics, name, requester: None })
    }

    /// Lets commands ask builders through this node.
    #[must_use]
    pub fn with_requester(self, requester: Requester) -> Self {
        Self { requester: Some(requester), ..self }
    }

    /// Responds to requests until the receiver of `commands` is dropped. `dashboard` is the URL of
    /// the dashboard.
    pub async fn serve(
        self,
        commands: mpsc::Sender<Command>,
        dashboard: Option<String>,
        monitor: Arc<impl Monitor>,
    ) -> io::Result<()> {
        let Self { listener, metrics, name, requester } = self;
        let for_health = monitor.clone();
        let monitoring = Router::new()
            .route("/metrics", get(move |commands| metrics_text(commands, monitor)))
            .route("/health", get(move |commands| health(commands, for_health)))
            .route("/ready", get(ready))
            .with_state(commands.clone());
        let control = Router::new()
            .route(STATUS, get(status))
            .route(SYNCED, get(synced))
            .route(FETCH, post(fetch))
            .route(
                LOOKUP,
                post(async |state, request| lookup(state, request, LookupKey::Action).await),
            )
            .route(LOG, post(async |state, request| lookup(state, request, LookupKey::Log).await))
            .route(REBUILD_REQUEST, post(publish_rebuild_request))
            .route(REBUILD_REQUESTS, get(rebuild_requests))
            .route(compat::SETTLED_ROUTE, get(synced))
            .route(
                compat::SEEK_ROUTE,
                post(async |state, request| lookup(state, request, LookupKey::Action).await),
            )
            .route(compat::WISH_ROUTE, post(publish_rebuild_request))
            .route(compat::WISHES_ROUTE, get(rebuild_requests))
            .route(DASHBOARD, get(async || Json(dashboard)))
            .route(QUERY, post(answer_query).with_state(requester.clone()))
            .route(EXECUTE, post(|request| execute(requester, request)))
            .route(STOP, post(stop))
            .with_state(commands.clone())
            .merge(monitoring.clone());
        let gone = commands.clone();
        let control_server = axum::serve(listener::Local(listener), control)
            .with_graceful_shutdown(async move { gone.closed().await });
        let Some(metrics) = metrics else {
            let served = control_server.await;
            drop(name);
            return served;
        };
        let is_local = metrics.local_addr().is_ok_and(|address| address.ip().is_loopback());
        let monitoring = match is_local {
            true => monitoring.layer(middleware::from_fn(check_host)),
            // Remote clients may reach this machine under any host name.
            false => monitoring,
        };
        let monitoring_server = axum::serve(metrics, monitoring)
            .with_graceful_shutdown(async move { commands.closed().await });
        let served =
            tokio::try_join!(control_server.into_future(), monitoring_server.into_future());
        drop(name);
        served.map(drop)
    }
}

/// Sends a command to the node, and waits for the response. Fails if the node drops the command or
/// has stopped.
async fn send_command<T>(
    commands: &mpsc::Sender<Command>,
    command: impl FnOnce(oneshot::Sender<T>) -> Command,
) -> Result<T, StatusCode> {
    let (reply, answer) = oneshot::channel();
    commands.send(command(reply)).await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    answer.await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)
}

type Commands = State<mpsc::Sender<Command>>;

async fn status(State(commands): Commands) -> Result<Json<serde_json::Value>, StatusCode> {
    send_command(&commands, Command::Status).await.map(compat::response).map(Json)
}

async fn synced(State(commands): Commands) -> Result<Json<bool>, StatusCode> {
    send_command(&commands, Command::WaitForSync).await.map(Json)
}

async fn lookup(
    State(commands): Commands,
    Json(request): Json<ActionRequest>,
    to_key: fn(ActionId) -> LookupKey,
) -> Result<Vec<u8>, StatusCode> {
    let key = to_key(request.action.parse().map_err(|_| StatusCode::BAD_REQUEST)?);
    let found = send_command(&commands, |reply| Command::Lookup { key, reply }).await?;
    Ok(found.unwrap_or(Response::Absent).to_bytes())
}

async fn publish_rebuild_request(
    State(commands): Commands,
    bytes: Bytes,
) -> Result<StatusCode, StatusCode> {
    let request =
        UnverifiedRebuildRequest::from_bytes(&bytes).map_err(|_| StatusCode::BAD_REQUEST)?;
    let request = request.verify().map_err(|_| StatusCode::BAD_REQUEST)?;
    commands
        .send(Command::PublishRebuildRequest(request))
        .await
        .map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(StatusCode::ACCEPTED)
}

async fn rebuild_requests(State(commands): Commands) -> Result<Json<RequestedActions>, StatusCode> {
    send_command(&commands, Command::RebuildRequests)
        .await
        .map(|requests| Json(by_attester(&requests)))
}

/// The ids of the requested actions, keyed by attester. Ids and attesters are in text form.
type RequestedActions = BTreeMap<String, Vec<String>>;

fn by_attester(requests: &[RebuildRequest]) -> RequestedActions {
    let texts =
        |request: &RebuildRequest| request.actions().iter().map(ToString::to_string).collect();
    requests.iter().map(|request| (request.attester().to_string(), texts(request))).collect()
}

async fn execute(
    requester: Option<Requester>,
    Json((peer, action)): Json<(String, ActionId)>,
) -> Result<Json<Option<Answer>>, StatusCode> {
    let peer = peer.parse().map_err(|_| StatusCode::BAD_REQUEST)?;
    Ok(Json(requester.ok_or(StatusCode::NOT_FOUND)?.ask(peer, action).await))
}

/// Asks a builder through the running node in `home`. Returns `None` if it cannot be reached.
pub async fn ask_builder(
    home: &Path,
    peer: crate::PeerId,
    action: ActionId,
) -> Result<Option<Answer>, ControlError> {
    let request = serde_json::to_vec(&(peer.to_string(), action)).map_err(failed)?;
    serde_json::from_slice(&send_and_read(home, Method::POST, EXECUTE, Some(request), None).await?)
        .map_err(failed)
}

async fn answer_query(
    State(requester): State<Option<Requester>>,
    Json(query): Json<Query>,
) -> Result<Json<serde_json::Value>, StatusCode> {
    let answer = requester.ok_or(StatusCode::NOT_FOUND)?.query(query).await;
    answer.map(Json).ok_or(StatusCode::SERVICE_UNAVAILABLE)
}

pub(crate) async fn send_query(
    home: &Path,
    query: &Query,
) -> Result<serde_json::Value, ControlError> {
    let query = serde_json::to_vec(query).map_err(failed)?;
    let answer =
        send_and_read(home, Method::POST, QUERY, Some(query), Some(RESPONSE_TIMEOUT)).await?;
    serde_json::from_slice(&answer).map_err(failed)
}

async fn stop(State(commands): Commands) -> StatusCode {
    match commands.send(Command::Stop).await {
        Ok(()) => StatusCode::ACCEPTED,
        Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// Rejects requests for hosts other than this one. Otherwise, a web page could read the metrics by
/// making its own host name resolve to a loopback address.
async fn check_host(request: Request<Body>, next: Next) -> Result<HttpResponse, StatusCode> {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let host = host.and_then(|host| host.parse::<Authority>().ok());
    let is_own = |host: &Authority| {
        let name = host.host().trim_matches(['[', ']']);
        name == "localhost" || name.parse::<IpAddr>().is_ok()
    };
    match host.filter(is_own) {
        Some(_) => Ok(next.run(request).await),
        None => Err(StatusCode::MISDIRECTED_REQUEST),
    }
}

async fn metrics_text(
    State(commands): Commands,
    monitor: Arc<impl Monitor>,
) -> Result<HttpResponse, StatusCode> {
    let text = monitor.metrics().await + &send_command(&commands, Command::Metrics).await?;
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    Ok(([(header::CONTENT_TYPE, kind)], text).into_response())
}

/// Succeeds if the node's event loop responds, and the monitor finds no problems.
async fn health(
    State(commands): Commands,
    monitor: Arc<impl Monitor>,
) -> Result<(StatusCode, String), StatusCode> {
    send_command(&commands, Command::Status).await?;
    let answer = tokio::task::spawn_blocking(move || {
        let (code, mut lines) = match monitor.problems() {
            none if none.is_empty() => (StatusCode::OK, vec!["ok".into()]),
            problems => (StatusCode::SERVICE_UNAVAILABLE, problems),
        };
        lines.extend(monitor.warnings().iter().map(|text| format!("warning: {text}")));
        (code, lines.join("\n") + "\n")
    });
    answer.await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)
}

/// Succeeds if a peer is connected, or if none is configured.
async fn ready(State(commands): Commands) -> Result<&'static str, StatusCode> {
    let status = send_command(&commands, Command::Status).await?;
    match status.peers.is_empty() && !status.absent.is_empty() {
        true => Err(StatusCode::SERVICE_UNAVAILABLE),
        false => Ok("ready\n"),
    }
}

async fn fetch(
    State(commands): Commands,
    Json(request): Json<DownloadRequest>,
) -> Result<HttpResponse, StatusCode> {
    let nar = request.nar.parse().map_err(|_| StatusCode::BAD_REQUEST)?;
    let watch =
        send_command(&commands, |reply| Command::Download { nar, size: request.size, reply })
            .await?;
    let lines = futures::stream::unfold(Some(watch), |watch| async {
        let mut watch = watch?;
        let state = *watch.borrow_and_update();
        let line = compat::response(state).to_string() + "\n";
        let next = match state {
            DownloadState::Running { .. } => {
                // Send a line after each change. If nothing changes, repeat the state to show that
                // the node is still running.
                let _ = time::timeout(KEEP_ALIVE_INTERVAL, watch.changed()).await;
                Some(watch)
            }
            DownloadState::Done | DownloadState::Failed { .. } => None,
        };
        Some((Ok::<_, Infallible>(Bytes::from(line)), next))
    });
    Ok(([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(lines)).into_response())
}

/// A client for a running node.
#[derive(Debug, Clone)]
pub enum NodeClient {
    /// A node in another process. Contains the node's store directory.
    Socket(PathBuf),
    /// A node in this process.
    InProcess(mpsc::Sender<Command>),
}

impl NodeClient {
    /// Connects to the running node for the store in `home`.
    pub fn connect(home: &Path) -> Result<Self, ControlError> {
        let found = socket::connect(&socket_path(home));
        found.map_err(|source| ControlError::NotRunning { home: home.to_owned(), source })?;
        Ok(Self::Socket(home.to_owned()))
    }

    /// Returns the status of the node.
    pub async fn status(&self) -> Result<NodeStatus, ControlError> {
        match self {
            Self::Socket(home) => get_json(home, STATUS).await,
            Self::InProcess(commands) => {
                send_command(commands, Command::Status).await.map_err(stopped)
            }
        }
    }

    /// Returns the URL of the dashboard with its access token, or `None` if the node has no
    /// dashboard.
    pub async fn dashboard(&self) -> Result<Option<String>, ControlError> {
        match self {
            Self::Socket(home) => get_json(home, DASHBOARD).await,
            Self::InProcess(_) => Ok(None),
        }
    }

    /// Waits until all configured peers have been dialled, and all statements that connected peers
    /// have announced are in the store. Returns `false` if that takes longer than `timeout`, or if
    /// too many callers are waiting.
    pub async fn wait_for_sync(&self, timeout: Duration) -> Result<bool, ControlError> {
        let synced = async {
            match self {
                Self::Socket(home) => {
                    let synced = send_and_read(home, Method::GET, SYNCED, None, None).await?;
                    serde_json::from_slice(&synced).map_err(failed)
                }
                Self::InProcess(commands) => {
                    send_command(commands, Command::WaitForSync).await.map_err(stopped)
                }
            }
        };
        time::timeout(timeout, synced).await.unwrap_or(Ok(false))
    }

    /// Downloads an archive of `size` bytes into the store, and passes the state of the download to
    /// `progress`. Returns [`DownloadState::Done`] or [`DownloadState::Failed`].
    pub async fn download(
        &self,
        nar: NarHash,
        size: u64,
        mut progress: impl FnMut(DownloadState),
    ) -> Result<DownloadState, ControlError> {
        match self {
            Self::Socket(home) => {
                let request = serde_json::to_vec(&DownloadRequest { nar: nar.to_string(), size });
                let request = request.expect("two plain fields can be serialized");
                let mut lines = Lines {
                    body: send(home, Method::POST, FETCH, Some(request)).await?,
                    read: vec![],
                };
                loop {
                    match lines.next().await? {
                        running @ DownloadState::Running { .. } => progress(running),
                        end => return Ok(end),
                    }
                }
            }
            Self::InProcess(commands) => {
                let watch =
                    send_command(commands, |reply| Command::Download { nar, size, reply }).await;
                let mut watch: watch::Receiver<DownloadState> = watch.map_err(stopped)?;
                loop {
                    match *watch.borrow_and_update() {
                        running @ DownloadState::Running { .. } => progress(running),
                        end => return Ok(end),
                    }
                    watch.changed().await.map_err(|_| stopped(StatusCode::SERVICE_UNAVAILABLE))?;
                }
            }
        }
    }

    /// Asks the connected peers for an action. Returns `None` if none of them has it.
    pub async fn lookup(&self, action: ActionId) -> Result<Option<Box<KnownAction>>, ControlError> {
        match self.ask_peers(LOOKUP, LookupKey::Action(action), action).await? {
            Some(Response::Action(known)) => Ok(Some(known)),
            _ => Ok(None),
        }
    }

    /// Asks the connected peers for the log of an action. Returns the end of the log and the number
    /// of bytes before it, or `None` if no peer has the log.
    pub async fn log(&self, action: ActionId) -> Result<Option<(Vec<u8>, u64)>, ControlError> {
        match self.ask_peers(LOG, LookupKey::Log(action), action).await? {
            Some(Response::Log { end, before }) => Ok(Some((end, before))),
            _ => Ok(None),
        }
    }

    async fn ask_peers(
        &self,
        path: &str,
        key: LookupKey,
        action: ActionId,
    ) -> Result<Option<Response>, ControlError> {
        match self {
            Self::Socket(home) => {
                let request = serde_json::to_vec(&ActionRequest { action: action.to_string() });
                let request = request.expect("a plain field can be serialized");
                // There is no timeout, because the peers are asked one after another.
                let answer = send_and_read(home, Method::POST, path, Some(request), None).await?;
                Response::from_bytes(&answer).map(Some).map_err(failed)
            }
            Self::InProcess(commands) => {
                send_command(commands, |reply| Command::Lookup { key, reply })
                    .await
                    .map_err(stopped)
            }
        }
    }

    /// Publishes a rebuild request.
    pub async fn publish_rebuild_request(
        &self,
        request: RebuildRequest,
    ) -> Result<(), ControlError> {
        match self {
            Self::Socket(home) => send_and_read(
                home,
                Method::POST,
                REBUILD_REQUEST,
                Some(request.to_bytes()),
                Some(RESPONSE_TIMEOUT),
            )
            .await
            .map(drop),
            Self::InProcess(commands) => {
                let gone = |_| stopped(StatusCode::SERVICE_UNAVAILABLE);
                commands.send(Command::PublishRebuildRequest(request)).await.map_err(gone)
            }
        }
    }

    /// Returns the actions requested by each attester.
    pub async fn rebuild_requests(
        &self,
    ) -> Result<BTreeMap<AttesterKey, Vec<ActionId>>, ControlError> {
        let requests: RequestedActions = match self {
            Self::Socket(home) => get_json(home, REBUILD_REQUESTS).await?,
            Self::InProcess(commands) => by_attester(
                &send_command(commands, Command::RebuildRequests).await.map_err(stopped)?,
            ),
        };
        let mut read = BTreeMap::new();
        for (attester, actions) in requests {
            let actions: Result<_, _> = actions.iter().map(|action| action.parse()).collect();
            read.insert(attester.parse().map_err(failed)?, actions.map_err(failed)?);
        }
        Ok(read)
    }

    /// Stops the node, and waits until it has stopped.
    pub async fn stop(&self) -> Result<(), ControlError> {
        match self {
            Self::Socket(home) => {
                drop(send(home, Method::POST, STOP, None).await?);
                // The node removes its socket shortly before it exits.
                let gone = async {
                    while socket_path(home).exists() {
                        time::sleep(Duration::from_millis(20)).await;
                    }
                };
                let late = |_| ControlError::Response("the node did not stop in time".into());
                time::timeout(RESPONSE_TIMEOUT, gone).await.map_err(late)
            }
            Self::InProcess(commands) => {
                let _ = commands.send(Command::Stop).await;
                Ok(())
            }
        }
    }
}

fn stopped(_: StatusCode) -> ControlError {
    ControlError::Response("the node has stopped".into())
}

fn failed(error: impl std::fmt::Display) -> ControlError {
    ControlError::Response(error.to_string())
}

/// Sends a request, and returns the response body as soon as the headers have arrived.
async fn send(
    home: &Path,
    method: Method,
    path: &str,
    body: Option<Vec<u8>>,
) -> Result<hyper::body::Incoming, ControlError> {
    let not_running = |source| ControlError::NotRunning { home: home.to_owned(), source };
    let stream = socket::connect(&self::socket_path(home)).map_err(not_running)?;
    stream.set_nonblocking(true).map_err(not_running)?;
    let stream = AsyncStream::from_std(stream).map_err(not_running)?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(failed)?;
    tokio::spawn(connection);
    let request = Request::builder().method(method).uri(path).header(header::HOST, "node");
    let request = request.header(header::CONTENT_TYPE, "application/json");
    let request = request.body(Full::new(Bytes::from(body.unwrap_or_default()))).map_err(failed)?;
    let answer = sender.send_request(request).await.map_err(failed)?;
    match answer.status() {
        code if code.is_success() => Ok(answer.into_body()),
        code => Err(failed(code)),
    }
}

/// Sends a request, and returns the complete response. Waits indefinitely if `timeout` is `None`.
async fn send_and_read(
    home: &Path,
    method: Method,
    path: &str,
    body: Option<Vec<u8>>,
    timeout: Option<Duration>,
) -> Result<Bytes, ControlError> {
    let exchange = async {
        let body = send(home, method, path, body).await?;
        Ok(Limited::new(body, RESPONSE_BYTES_MAX).collect().await.map_err(failed)?.to_bytes())
    };
    match timeout {
        Some(timeout) => {
            time::timeout(timeout, exchange).await.unwrap_or_else(|late| Err(failed(late)))
        }
        None => exchange.await,
    }
}

/// Sends a `GET` request, and parses the response as JSON.
async fn get_json<T: for<'d> Deserialize<'d>>(home: &Path, path: &str) -> Result<T, ControlError> {
    let bytes = send_and_read(home, Method::GET, path, None, Some(RESPONSE_TIMEOUT)).await?;
    serde_json::from_slice(&bytes).map_err(failed)
}

/// A response in which each line is a JSON value.
struct Lines {
    body: hyper::body::Incoming,
    read: Vec<u8>,
}

impl Lines {
    async fn next<T: for<'d> Deserialize<'d>>(&mut self) -> Result<T, ControlError> {
        loop {
            if let Some(end) = self.read.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.read.drain(..=end).collect();
                return serde_json::from_slice(&line).map_err(failed);
            }
            if self.read.len() > LINE_BYTES_MAX {
                return Err(failed("a line of the response is too long"));
            }
            let frame = time::timeout(RESPONSE_TIMEOUT, self.body.frame()).await.map_err(failed)?;
            let frame = frame.ok_or_else(|| failed("the response ended early"))?.map_err(failed)?;
            if let Some(data) = frame.data_ref() {
                self.read.extend_from_slice(data);
            }
        }
    }
}
