//! The event loop of a node. It passes every event to a [`replication::Replicator`], and carries
//! out the effects that the replicator returns.
//!
//! ```text
//! swarm, store, commands, clock ── Input ──▶ Replicator::handle ── Effect ──▶ swarm, store
//! ```
//!
//! * `kept.rs`: gives the replicator access to the store.
//! * `unknown.rs`: stores the feeds of unknown keys.
//! * `own_feed.rs`: compares this machine's feed with its peers' copies.
//! * `blobs.rs`: downloads and uploads archives.
//! * `dials.rs`: dials the configured peers.
//! * `reach.rs`: discovers this node's addresses and the providers of archives.
//! * `metrics.rs`: collects the node's metrics.
//!
//! Slow operations run as tasks, which report their results as events. The number of tasks is
//! limited. The replicator limits the requests that this node sends. There are [`REQUESTS_MAX`]
//! slots for requests from peers, and [`UPLOADS_MAX`] for uploads. If no slot is free, the request
//! is refused.
//!
//! The only decisions made in this module are which peers to dial, and when.

mod blobs;
mod dials;
pub mod execute;
mod kept;
mod metrics;
mod own_feed;
mod reach;
mod unknown;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    io,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use attest::{
    group::GroupFile,
    judgement::{RosterFile, TrustStateError},
    key::{KeyFileError, Keys},
};
use futures::{AsyncWriteExt as _, StreamExt as _};
use libp2p::{
    Multiaddr, PeerId, Stream, StreamProtocol, Swarm,
    core::ConnectedPoint,
    gossipsub::{self, MessageAcceptance, MessageId},
    swarm::{DialError, SwarmEvent, dial_opts::DialOpts},
};
use protocol::{
    evidence::{Evidence, KeyProofs, UnverifiedEvidence},
    id::NarHash,
    key::{AttesterKey, SigningKey},
    limits,
    message::{FeedHead, Gossip, PieceRequest, Request, Response},
    rebuild_request::{RebuildRequest, UnverifiedRebuildRequest},
    statement::Body,
    time::Time,
};
use replication::{
    DownloadError, Effect, IngestResult, Input, LookupKey, NodeId, PieceResult, Relay, Replicator,
    Status,
    limits::{FOLLOWED_BYTES_PER_DAY, REQUEST_TIMEOUT},
};
use serde::{Deserialize, Serialize};
use store::{AddArchiveError, LookupError, Store};
use tokio::{
    sync::{Semaphore, mpsc, oneshot, watch},
    task::spawn_blocking,
    time,
};

use self::{
    blobs::{Downloads, PartialFile, UploadLimit},
    dials::Dials,
    metrics::Metrics,
    own_feed::Report,
    reach::Reach,
    unknown::UnknownFeeds,
};
use crate::{
    Behaviour, BehaviourEvent, NetError,
    blob::TreeCache,
    frame, node_id,
    peers::{Peers, PeersError, PeersFile},
    streams::Incoming,
};

pub use self::blobs::DownloadState;

/// Maximum number of events in the event loop's queue. While the queue is full, tasks wait
/// before they report their results.
const EVENTS_MAX: usize = 256;

/// Maximum number of concurrent requests from peers. Configured peers are exempt.
const REQUESTS_MAX: usize = 128;
/// Maximum number of concurrent requests from one peer.
const REQUESTS_PER_PEER_MAX: usize = 16;

/// Maximum number of concurrent uploads. Each holds one piece in memory.
const UPLOADS_MAX: usize = 64;
/// Maximum number of concurrent uploads to one peer. Peers request the next piece before the
/// previous one has arrived.
const UPLOADS_PER_PEER_MAX: usize = 16;

/// Maximum number of concurrent "busy" responses.
const REFUSALS_MAX: usize = 64;

/// Timeout for reading a request from a peer, and for writing a response.
const STREAM_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval at which the store, the roster and the list of peers are checked for changes.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Maximum number of callers that can wait for the feeds to be in sync, and maximum number of
/// callers that can wait for the same lookup.
const SYNC_WAITERS_MAX: usize = 64;
const LOOKUP_WAITERS_MAX: usize = 16;

/// An error that can occur while starting a node.
#[derive(Debug, thiserror::Error)]
pub enum DriverError {
    #[error(transparent)]
    Net(#[from] NetError),
    #[error(transparent)]
    Key(#[from] KeyFileError),
    #[error(transparent)]
    TrustState(#[from] TrustStateError),
    #[error(transparent)]
    Peers(#[from] PeersError),
    #[error(transparent)]
    Lookup(#[from] LookupError),
    #[error("cannot open the feeds of unknown keys")]
    UnknownFeeds(#[source] io::Error),
}

/// A command for a running node.
#[derive(Debug)]
pub enum Command {
    /// Returns the status of the node.
    Status(oneshot::Sender<NodeStatus>),
    /// Returns the metrics in the OpenMetrics text format.
    Metrics(oneshot::Sender<String>),
    /// Waits until all configured peers have been dialled, and all statements that connected peers
    /// have announced are in the store. Returns `false` if too many callers are waiting.
    WaitForSync(oneshot::Sender<bool>),
    /// Downloads an archive.
    Download {
        nar: NarHash,
        /// Size of the archive in bytes.
        size: u64,
        /// Receives a channel that reports the state of the download. The download is cancelled
        /// when all receivers of that channel have been dropped.
        reply: oneshot::Sender<watch::Receiver<DownloadState>>,
    },
    /// Publishes a rebuild request.
    PublishRebuildRequest(RebuildRequest),
    /// Returns the latest rebuild request from each attester, including this node's own.
    RebuildRequests(oneshot::Sender<Vec<RebuildRequest>>),
    /// Asks the connected peers about an action.
    Lookup {
        key: LookupKey,
        /// Receives the response, or `None` if no connected peer has an answer.
        reply: oneshot::Sender<Option<Response>>,
    },
    /// Stops the node.
    Stop,
}

/// The status of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeStatus {
    /// Version of Assize.
    pub version: String,
    /// Peer id of the node.
    pub node: String,
    /// Addresses on which the node listens, each ending with the node's peer id.
    pub addresses: Vec<Multiaddr>,
    pub reachable: Reachable,
    /// Time since the node was started, in seconds.
    pub uptime: u64,
    /// Connected peers by peer id, each with its address.
    pub peers: BTreeMap<String, Multiaddr>,
    /// Peer ids of the configured peers that are not connected.
    pub absent: BTreeSet<String>,
    /// Nodes on the local network by peer id, each with one of its addresses.
    pub neighbours: BTreeMap<String, Multiaddr>,
    /// State of the feeds and downloads.
    pub feeds: Status,
    /// This machine's key, set once its feed has caught up with the copies held by reachable peers.
    pub synced_key: Option<String>,
}

/// The reachability of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "is", rename_all_fields = "camelCase")]
pub enum Reachable {
    /// No other node has tried to connect yet.
    Unknown,
    /// Other nodes can connect directly.
    Yes {
        /// Addresses that have been tested successfully by other nodes, or that are configured.
        at: BTreeSet<Multiaddr>,
    },
    /// Other nodes can connect only through relays.
    Relayed {
        /// Addresses that go through relays.
        at: BTreeSet<Multiaddr>,
    },
    /// Other nodes have tried to connect, but have not succeeded.
    No {
        /// The addresses that they tried.
        tried: BTreeSet<Multiaddr>,
    },
}

/// An event to be logged by the node.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase", tag = "event", rename_all_fields = "camelCase")]
pub enum NodeEvent {
    /// The node is listening on an address.
    Listening {
        /// The address, ending with the node's peer id.
        address: Multiaddr,
    },
    /// The node's reachability has changed.
    Reachable { reachable: Reachable },
    /// A peer has connected.
    Connected {
        /// The peer id.
        node: String,
        address: Multiaddr,
    },
    /// A peer has disconnected.
    Disconnected {
        /// The peer id.
        node: String,
    },
    /// A peer has been banned for breaking the protocol.
    Banned {
        /// The peer id.
        node: String,
        /// The violation that led to the ban.
        reason: replication::Misbehaviour,
    },
    /// A key has signed two contradictory statements.
    Equivocation { attester: AttesterKey },
    /// An archive has been downloaded.
    Fetched { nar: NarHash },
    /// A download has failed.
    NotFetched { nar: NarHash, reason: DownloadError },
    /// An error that does not stop the node.
    Warning { message: String },
}

/// Maximum number of open requests for executions from one peer.
const EXECUTIONS_MAX: usize = 64;

/// A node that is ready to run.
pub struct Driver {
    swarm: Swarm<Behaviour>,
    store: Arc<Store>,
    unknown: Arc<UnknownFeeds>,
    /// `true` while feeds are being moved from `unknown` to the store.
    is_moving_feeds: bool,
    replicator: Replicator,
    began: Instant,
    events: mpsc::Receiver<Event>,
    sender: mpsc::Sender<Event>,
    request_slots: Arc<Semaphore>,
    upload_slots: Arc<Semaphore>,
    refusal_slots: Arc<Semaphore>,
    upload: UploadLimit,
    tree_cache: Arc<TreeCache>,
    downloads: Downloads,
    /// Requests from peers that have not been answered yet.
    pending_requests: HashMap<u64, oneshot::Sender<Response>>,
    /// Gossip messages waiting for the replicator to accept, ignore or reject them.
    pending_gossip: HashMap<u64, (MessageId, PeerId)>,
    sync_waiters: Vec<oneshot::Sender<bool>>,
    /// Callers waiting for the result of a lookup.
    lookup_waiters: BTreeMap<LookupKey, Vec<oneshot::Sender<Option<Response>>>>,
    last_id: u64,
    connected: BTreeMap<PeerId, ConnectedPeer>,
    dials: Dials,
    reach: Reach,
    metrics: Metrics,
    roster: Watched<RosterFile>,
    peers: Watched<PeersFile>,
    group: Watched<GroupFile>,
    keys: Watched<Keys>,
    own: Option<AttesterKey>,
    on_event: Box<dyn FnMut(NodeEvent) + Send>,
    builder: Option<execute::Handler>,
}

struct ConnectedPeer {
    address: Multiaddr,
    report: Option<Report>,
    /// Slots for requests from this peer, and for uploads to it.
    request_slots: Arc<Semaphore>,
    upload_slots: Arc<Semaphore>,
    execution_slots: Arc<Semaphore>,
}

/// A file and its last known modification time.
struct Watched<F> {
    file: F,
    path: PathBuf,
    changed: Option<SystemTime>,
}

impl<F> Watched<F> {
    fn new(file: F, path: PathBuf) -> Self {
        let changed = modified(&path);
        Self { file, path, changed }
    }

    /// Returns `true` if the file has changed since the last call.
    fn has_changed(&mut self) -> bool {
        let now = modified(&self.path);
        std::mem::replace(&mut self.changed, now) != now
    }
}

fn modified(path: &std::path::Path) -> Option<SystemTime> {
    std::fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}

/// A request from a peer, or the result of a task.
enum Event {
    RequestReceived { node: NodeId, request: Request, reply: oneshot::Sender<Response> },
    ResponseReceived { question: u64, answer: Option<Response> },
    Ingested { task: u64, result: Result<(Vec<IngestResult>, Vec<FeedHead>), String> },
    FeedsMoved { result: Result<(), (AttesterKey, String)> },
    Opened { nar: NarHash, size: u64, open: Result<Option<PartialFile>, String> },
    Piece { task: u64, nar: NarHash, piece: PieceResult },
    ArchiveAdded { nar: NarHash, result: Result<(), AddArchiveError> },
    Sent { bytes: u64 },
    Execute { peer: PeerId, reply: oneshot::Sender<oneshot::Receiver<Stream>> },
    Reported { peer: PeerId, own: AttesterKey, report: Report },
    Warning(String),
}

impl Driver {
    /// Creates a node for a store. The node listens on the configured addresses, and passes its
    /// events to `on_event`.
    pub fn new(
        store: Arc<Store>,
        config: &crate::Config,
        more_peers: &[Multiaddr],
        own: Option<AttesterKey>,
        on_event: impl FnMut(NodeEvent) + Send + 'static,
    ) -> Result<Self, DriverError> {
        let home = store.home().to_owned();
        let unknown = UnknownFeeds::open(&store).map_err(DriverError::UnknownFeeds)?;
        let swarm = crate::swarm(&identity(&store, &unknown, config)?, config)?;
        let keys = Keys::new(&home);
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let (roster, peers) = (RosterFile::new(&home), PeersFile::new(&home));
        let mut follow = kept::follow(&store, own)?;
        for attester in unknown.among(&follow) {
            // If this fails, peers will resend the feed.
            let _ = unknown.move_to_store(&store, &attester);
            follow = kept::follow(&store, own)?;
        }
        let (mut heads, mut broken) = (Vec::new(), BTreeSet::new());
        store.take_changed_feeds();
        let sizes = unknown.sizes();
        let attesters: BTreeSet<_> =
            store.attesters()?.into_iter().chain(sizes.keys().copied()).collect();
        for attester in attesters {
            let (head, equivocated) = kept::head(&store, &unknown, &attester)?;
            heads.push(head);
            broken.extend(equivocated.then_some(attester));
        }
        let (roster_path, peers_path) = (roster.path().to_owned(), peers.path().to_owned());
        let mut additional = Peers::default();
        for address in more_peers {
            additional.add(address)?;
        }
        let mut driver = Self {
            swarm,
            replicator: Replicator::new(follow, heads, broken).with_unknown(sizes),
            store,
            unknown: Arc::new(unknown),
            is_moving_feeds: false,
            began: Instant::now(),
            events,
            sender,
            request_slots: Arc::new(Semaphore::new(REQUESTS_MAX)),
            upload_slots: Arc::new(Semaphore::new(UPLOADS_MAX)),
            refusal_slots: Arc::new(Semaphore::new(REFUSALS_MAX)),
            upload: UploadLimit::new(config.upload, Instant::now()),
            tree_cache: Arc::default(),
            downloads: Downloads::default(),
            pending_requests: HashMap::new(),
            pending_gossip: HashMap::new(),
            sync_waiters: Vec::new(),
            lookup_waiters: BTreeMap::new(),
            last_id: 0,
            connected: BTreeMap::new(),
            dials: Dials::new(additional),
            reach: Reach::default(),
            metrics: Metrics::new(),
            roster: Watched::new(roster, roster_path),
            peers: Watched::new(peers, peers_path),
            group: Watched::new(GroupFile::new(&home), GroupFile::new(&home).path().into()),
            keys: Watched { path: keys.path(), file: keys, changed: None },
            own,
            on_event: Box::new(on_event),
            builder: None,
        };
        driver.read_peers()?;
        driver.provide_own(0)?;
        for attester in driver.store.attesters()? {
            driver.read_anchor(attester, &driver.store.key_evidence(&attester)?);
        }
        Ok(driver)
    }

    /// Returns the node's peer id.
    pub fn id(&self) -> PeerId {
        *self.swarm.local_peer_id()
    }

    /// Runs the node until it receives [`Command::Stop`], or until all command senders have been
    /// dropped.
    pub async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        let mut poll = time::interval(POLL_INTERVAL);
        poll.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
        loop {
            let wake =
                self.replicator.next_tick().map_or(self.began + Duration::from_secs(3600), |at| {
                    self.began + Duration::from_millis(at.0)
                });
            tokio::select! {
                event = self.swarm.select_next_some() => self.swarm_event(event),
                Some(event) = self.events.recv() => self.event(event),
                command = commands.recv() => match command {
                    Some(Command::Stop) | None => break,
                    Some(command) => self.command(command),
                },
                _ = poll.tick() => self.poll_files(),
                () = time::sleep_until(wake.into()) => self.input(Input::Tick),
            }
        }
        let fetches = self.downloads;
        let _ = spawn_blocking(move || fetches.sync()).await;
    }

    fn now(&self) -> Time {
        Time(u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    fn emit(&mut self, note: NodeEvent) {
        (self.on_event)(note);
    }

    fn warn(&mut self, message: &dyn std::fmt::Display) {
        self.emit(NodeEvent::Warning { message: message.to_string() });
    }

    fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn command(&mut self, command: Command) {
        match command {
            Command::Status(reply) => {
                // The caller may have just changed the key or the peers.
                self.poll_files();
                let _ = reply.send(self.status());
            }
            Command::Metrics(reply) => {
                let status = self.status();
                let _ = reply.send(self.metrics.text(&status));
            }
            Command::WaitForSync(reply) => {
                // The caller may have just changed the roster or the peers.
                self.poll_files();
                self.sync_waiters.retain(|waiter| !waiter.is_closed());
                // If too many callers are waiting, give up immediately.
                if self.sync_waiters.len() >= SYNC_WAITERS_MAX {
                    let _ = reply.send(false);
                } else {
                    self.sync_waiters.push(reply);
                }
            }
            Command::Download { nar, size, reply } => self.start_download(nar, size, reply),
            Command::PublishRebuildRequest(request) => {
                self.input(Input::LocalRebuildRequest { request })
            }
            Command::RebuildRequests(reply) => {
                let _ = reply.send(self.replicator.rebuild_requests(self.now()).cloned().collect());
            }
            Command::Lookup { key, reply } => {
                let waiters = self.lookup_waiters.entry(key).or_default();
                // If too many callers are waiting for the same lookup, respond immediately that
                // nothing was found.
                if waiters.len() < LOOKUP_WAITERS_MAX {
                    waiters.push(reply);
                    self.input(Input::Lookup { lookup: key });
                } else {
                    let _ = reply.send(None);
                }
            }
            // `run` handles this command.
            Command::Stop => {}
        }
    }

    fn status(&self) -> NodeStatus {
        let id = self.id();
        let with_id =
            |address: &Multiaddr| address.clone().with_p2p(id).unwrap_or_else(|other| other);
        let connected = self.connected.iter();
        let absent = self.dials.all().filter(|peer| !self.connected.contains_key(peer));
        NodeStatus {
            version: env!("CARGO_PKG_VERSION").into(),
            node: id.to_string(),
            addresses: self.swarm.listeners().map(with_id).collect(),
            reachable: self.reach.reachable(),
            uptime: self.began.elapsed().as_secs(),
            peers: connected.map(|(peer, link)| (peer.to_string(), link.address.clone())).collect(),
            absent: absent.map(ToString::to_string).collect(),
            neighbours: self.reach.neighbours(),
            feeds: self.replicator.status(),
            synced_key: self.confirm_own_feed().map(|key| key.to_string()),
        }
    }

    fn swarm_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        self.metrics.record(&event);
        match event {
            SwarmEvent::NewListenAddr { address, .. } => {
                let address = address.with_p2p(self.id()).unwrap_or_else(|other| other);
                self.emit(NodeEvent::Listening { address });
            }
            SwarmEvent::ListenerError { error, .. } => self.warn(&error),
            SwarmEvent::ConnectionEstablished { peer_id, endpoint, num_established, .. } => {
                self.dials.dial_ended(&peer_id, true);
                let direct = !endpoint.is_relayed();
                let (ConnectedPoint::Dialer { address, .. }
                | ConnectedPoint::Listener { send_back_addr: address, .. }) = endpoint;
                if num_established.get() > 1 {
                    // After hole punching, the direct connection replaces the relayed one.
                    if direct && let Some(link) = self.connected.get_mut(&peer_id) {
                        link.address = address;
                    }
                    return;
                }
                let group = crate::address_group(&address);
                let link = ConnectedPeer {
                    address: address.clone(),
                    report: None,
                    execution_slots: Arc::new(Semaphore::new(EXECUTIONS_MAX)),
                    request_slots: Arc::new(Semaphore::new(REQUESTS_PER_PEER_MAX)),
                    upload_slots: Arc::new(Semaphore::new(UPLOADS_PER_PEER_MAX)),
                };
                self.connected.insert(peer_id, link);
                self.emit(NodeEvent::Connected { node: peer_id.to_string(), address });
                // A peer whose key is not an Ed25519 key can receive gossip, but is unknown to the
                // replicator.
                if let Some(node) = node_id::from_peer_id(&peer_id) {
                    self.input(Input::Connected { node, address: group });
                }
            }
            SwarmEvent::ConnectionClosed { peer_id, num_established: 0, .. } => {
                self.connected.remove(&peer_id);
                self.emit(NodeEvent::Disconnected { node: peer_id.to_string() });
                if let Some(node) = node_id::from_peer_id(&peer_id) {
                    self.input(Input::Disconnected { node });
                }
            }
            SwarmEvent::OutgoingConnectionError { peer_id: Some(peer), error, .. } => {
                // A dial that was skipped, for example because another one is in progress, says
                // nothing about the peer.
                if !matches!(error, DialError::DialPeerConditionFalse(_)) {
                    self.dials.dial_ended(&peer, false);
                }
            }
            SwarmEvent::Behaviour(BehaviourEvent::Gossip(gossipsub::Event::Message {
                propagation_source,
                message_id,
                message,
            })) => self.gossip(propagation_source, message_id, &message),
            SwarmEvent::Behaviour(BehaviourEvent::Streams(Incoming { peer, protocol, stream })) => {
                if protocol == crate::QUERY {
                    self.handle_request(peer, stream);
                } else if protocol == crate::EXECUTE {
                    self.handle_execution(peer, stream);
                } else {
                    self.handle_piece_request(peer, stream);
                }
            }
            event => self.discovered(event),
        }
    }

    fn gossip(&mut self, source: PeerId, id: MessageId, received: &gossipsub::Message) {
        let Some(node) = node_id::from_peer_id(&source) else {
            let gossip = &mut self.swarm.behaviour_mut().gossip;
            gossip.report_message_validation_result(&id, &source, MessageAcceptance::Ignore);
            return;
        };
        let message = self.new_id();
        if received.topic != crate::feeds_topic().hash() {
            self.pending_gossip.insert(message, (id, source));
            let request = UnverifiedRebuildRequest::from_bytes(&received.data).ok();
            return self.input(Input::RebuildRequestReceived { node, message, request });
        }
        let gossip = Gossip::from_bytes(&received.data).ok();
        if gossip.as_ref().is_none_or(|it| it.is_understood(&received.data)) {
            self.pending_gossip.insert(message, (id, source));
        } else {
            let relay = &mut self.swarm.behaviour_mut().gossip;
            relay.report_message_validation_result(&id, &source, MessageAcceptance::Ignore);
        }
        self.input(Input::GossipReceived { node, message, gossip });
    }

    /// Handles a request from a peer, or drops it if too many requests are already being handled.
    fn handle_request(&mut self, peer: PeerId, mut stream: Stream) {
        let Some(node) = node_id::from_peer_id(&peer) else { return };
        let Some(link) = self.connected.get(&peer) else { return };
        let peer_slot = link.request_slots.clone().try_acquire_owned().ok();
        let shared_slot = self.request_slots.clone().try_acquire_owned().ok();
        // Unknown peers must not lock out configured peers.
        if peer_slot.is_none() || shared_slot.is_none() && !self.dials.contains(&peer) {
            return;
        }
        let slots = (peer_slot, shared_slot);
        let events = self.sender.clone();
        tokio::spawn(async move {
            let _places = slots;
            let received =
                time::timeout(STREAM_TIMEOUT, frame::read(&mut stream, limits::REQUEST_BYTES_MAX))
                    .await;
            let Ok(Ok(bytes)) = received else { return };
            let Ok(request) = Request::from_bytes(&bytes) else { return };
            if let Some(answer) = respond(events, node, request).await {
                // Keep only the encoded response in memory, because the peer may be slow to read
                // it.
                let bytes = answer.to_bytes();
                drop(answer);
                let written = async {
                    frame::write(&mut stream, &bytes).await?;
                    stream.close().await
                };
                let _ = time::timeout(STREAM_TIMEOUT, written).await;
            }
        });
    }

    /// Handles a request for a piece of an archive. If there are too many uploads, responds that
    /// this node is busy.
    fn handle_piece_request(&mut self, peer: PeerId, stream: Stream) {
        let Some(link) = self.connected.get(&peer) else { return };
        let peer_slot = link.upload_slots.clone().try_acquire_owned().ok();
        let places = peer_slot.zip(self.upload_slots.clone().try_acquire_owned().ok());
        let places = places.filter(|_| self.upload.reserve(Instant::now()));
        let refusal = match &places {
            Some(_) => None,
            None => match self.refusal_slots.clone().try_acquire_owned() {
                Ok(place) => Some(place),
                Err(_) => return,
            },
        };
        let (store, tree_cache, events) =
            (self.store.clone(), self.tree_cache.clone(), self.sender.clone());
        tokio::spawn(async move {
            let bytes = blobs::serve(stream, store, tree_cache, refusal.is_some()).await;
            let sent = places.is_some();
            drop((places, refusal));
            if sent {
                let _ = events.send(Event::Sent { bytes }).await;
            }
        });
    }

    fn event(&mut self, event: Event) {
        match event {
            Event::RequestReceived { node, request, reply } => {
                // A peer that connects right after a build must learn about that build's statement.
                if let Request::Heads { .. } = request {
                    self.read_changed_feeds();
                }
                let ticket = self.new_id();
                self.pending_requests.insert(ticket, reply);
                self.metrics.request_received();
                self.input(Input::RequestReceived { node, reply_to: ticket, request });
            }
            Event::ResponseReceived { question, answer } => {
                self.input(Input::ResponseReceived { request_id: question, response: answer })
            }
            Event::Ingested { task, result } => {
                let (ingest_results, heads) = result.unwrap_or_else(|why| {
                    self.warn(&why);
                    (Vec::new(), Vec::new())
                });
                for ingest_result in &ingest_results {
                    self.metrics.ingested(ingest_result);
                    if let IngestResult::Equivocation(proof) = ingest_result {
                        self.emit(NodeEvent::Equivocation { attester: proof.attester() });
                    }
                }
                self.input(Input::Ingested { task, results: ingest_results, heads });
            }
            Event::FeedsMoved { result } => {
                self.is_moving_feeds = false;
                if let Err((attester, why)) = result {
                    self.warn(&why);
                    // Request the lost evidence again.
                    if let Ok((head, _)) = kept::head(&self.store, &self.unknown, &attester) {
                        self.input(Input::LocalAppend { items: Vec::new(), heads: vec![head] });
                    }
                }
                self.follow();
            }
            Event::Opened { nar, size, open: Ok(Some(open)) } => {
                if let Some(missing) = self.downloads.opened(&nar, open) {
                    self.input(Input::Download { nar, size, missing });
                }
            }
            // The archive was completed elsewhere while this download was waiting for the partial
            // file.
            Event::Opened { nar, open: Ok(None), .. } => {
                self.downloads.end(&nar, DownloadState::Done)
            }
            Event::Opened { nar, open: Err(why), .. } => {
                self.warn(&why);
                self.download_failed(nar, DownloadError::Disk);
            }
            Event::Piece { task, nar, piece } => {
                self.metrics.piece(piece);
                self.downloads.task_ended(task, &nar, piece);
                self.input(Input::PieceFinished { task, result: piece });
            }
            Event::ArchiveAdded { nar, result: Ok(()) } => {
                self.downloads.end(&nar, DownloadState::Done);
                self.emit(NodeEvent::Fetched { nar });
                self.reach.provide([nar]);
                self.input(Input::ArchiveAdded { nar, result: Ok(()) });
            }
            Event::ArchiveAdded { nar, result: Err(error) } => {
                self.warn(&error);
                let why = if error.blames_sender() {
                    DownloadError::Corrupt
                } else {
                    DownloadError::Disk
                };
                self.input(Input::ArchiveAdded { nar, result: Err(why) });
            }
            Event::Reported { peer, own, report } => self.on_report(&peer, own, report),
            Event::Warning(message) => self.warn(&message),
            Event::Execute { peer, reply } => {
                let _ = reply.send(self.swarm.behaviour_mut().streams.open(peer, crate::EXECUTE));
            }
            Event::Sent { bytes } => {
                self.upload.sent(bytes);
                self.metrics.sent(bytes);
            }
        }
    }

    fn input(&mut self, input: Input) {
        let now = self.now();
        for effect in self.replicator.handle(input, now) {
            self.effect(effect);
        }
        self.notify_sync_waiters();
    }

    fn effect(&mut self, effect: Effect) {
        match effect {
            Effect::SendRequest { node, request_id: question, request } => {
                self.metrics.request_sent();
                self.send_request(node, question, request);
            }
            Effect::SendResponse { reply_to: ticket, response: answer } => {
                if let Some(reply) = self.pending_requests.remove(&ticket) {
                    let _ = reply.send(answer);
                }
            }
            Effect::Serve { reply_to: ticket, serve } => {
                let (reply, store, own) =
                    (self.pending_requests.remove(&ticket), self.store.clone(), self.own);
                let unknown = self.unknown.clone();
                spawn_blocking(move || {
                    let answer = kept::look_up(&store, &unknown, own.as_ref(), &serve)
                        .unwrap_or(Response::Busy);
                    reply.map(|reply| reply.send(answer))
                });
            }
            Effect::Ingest { task, items } => self.ingest(task, items),
            Effect::Forget { attester } => {
                if let Err(error) = self.unknown.remove(&attester) {
                    self.warn(&format!("cannot remove the feed of {attester}: {error}"));
                }
            }
            Effect::DailyLimitReached { attester } => self.warn(&format!(
                "{attester} has signed more than {} MiB today; its new statements are ignored until \
                 tomorrow",
                FOLLOWED_BYTES_PER_DAY >> 20
            )),
            Effect::Publish { gossip } => {
                // This fails if no peer is subscribed, or if the peers are too slow. Peers request
                // missing statements every minute anyway.
                let _ = self
                    .swarm
                    .behaviour_mut()
                    .gossip
                    .publish(crate::feeds_topic(), gossip.to_bytes());
            }
            Effect::PublishRebuildRequest { request } => {
                // This fails if no peer is subscribed. The requester keeps republishing its
                // request while waiting.
                let _ = self
                    .swarm
                    .behaviour_mut()
                    .gossip
                    .publish(crate::rebuild_requests_topic(), request.to_bytes());
            }
            Effect::LookupFinished { lookup, response: found } => {
                for waiter in self.lookup_waiters.remove(&lookup).unwrap_or_default() {
                    let _ = waiter.send(found.clone());
                }
            }
            Effect::Relay { message, decision: relay } => {
                let Some((id, source)) = self.pending_gossip.remove(&message) else { return };
                self.metrics.gossip_received(relay);
                let acceptance = match relay {
                    Relay::Accept => MessageAcceptance::Accept,
                    Relay::Ignore => MessageAcceptance::Ignore,
                    Relay::Reject => MessageAcceptance::Reject,
                };
                let gossip = &mut self.swarm.behaviour_mut().gossip;
                gossip.report_message_validation_result(&id, &source, acceptance);
            }
            Effect::DownloadPiece { task, node, nar, size, piece, zstd } => {
                let request = PieceRequest { nar, size, piece, zstd };
                self.start_piece(task, node, request);
            }
            Effect::CancelPiece { task } => self.downloads.cancel(task),
            Effect::AddArchive { nar } => {
                let Some(file) = self.downloads.file(&nar) else { return };
                let (store, events) = (self.store.clone(), self.sender.clone());
                spawn_blocking(move || {
                    let result = blobs::add_to_store(&store, &file);
                    let _ = events.blocking_send(Event::ArchiveAdded { nar, result });
                });
            }
            Effect::Search { nar } => self.search(nar),
            Effect::DownloadFailed { nar, reason: why } => self.download_failed(nar, why),
            Effect::Disconnect { node, reason: why } => {
                let Some(peer) = node_id::to_peer_id(&node) else { return };
                self.metrics.banned(why);
                self.emit(NodeEvent::Banned { node: peer.to_string(), reason: why });
                let _ = self.swarm.disconnect_peer_id(peer);
            }
        }
    }

    fn ingest(&self, task: u64, items: Vec<UnverifiedEvidence>) {
        let (store, events) = (self.store.clone(), self.sender.clone());
        let unknown = self.unknown.clone();
        let own = self.own;
        let attesters = items.iter().map(|item| item.attester());
        let followed = attesters.filter(|key| self.replicator.followed().contains(key)).collect();
        spawn_blocking(move || {
            if let Some(warning) = own.and_then(|own| own_feed::check_batch(&store, own, &items)) {
                let _ = events.blocking_send(Event::Warning(warning));
            }
            let result = kept::ingest(&store, &unknown, &followed, items)
                .map_err(|e| format!("cannot store statements from a peer: {e}"));
            let _ = events.blocking_send(Event::Ingested { task, result });
        });
    }

    fn send_request(&mut self, node: NodeId, question: u64, request: Request) {
        let Some(peer) = node_id::to_peer_id(&node) else { return };
        let (stream, events) = (self.open(peer, crate::QUERY), self.sender.clone());
        let own = self.own;
        tokio::spawn(async move {
            let exchange = async {
                let mut stream = stream.await.map_err(io::Error::other)?;
                frame::write(&mut stream, &request.to_bytes()).await?;
                let bytes = frame::read(&mut stream, limits::RESPONSE_BYTES_MAX).await?;
                Response::from_bytes(&bytes).map_err(io::Error::other)
            };
            let answer = time::timeout(REQUEST_TIMEOUT, exchange).await;
            let answer = answer.ok().and_then(Result::ok);
            let report = own.and_then(|own| Report::from_exchange(own, &request, answer.as_ref()));
            let _ = events.send(Event::ResponseReceived { question, answer }).await;
            if let Some((own, report)) = own.zip(report) {
                let _ = events.send(Event::Reported { peer, own, report }).await;
            }
        });
    }

    /// Opens a stream to a peer. The receiver returns an error if the peer is gone or does not
    /// support the protocol.
    fn open(&mut self, peer: PeerId, protocol: StreamProtocol) -> oneshot::Receiver<Stream> {
        self.swarm.behaviour_mut().streams.open(peer, protocol)
    }

    fn start_download(
        &mut self,
        nar: NarHash,
        size: u64,
        reply: oneshot::Sender<watch::Receiver<DownloadState>>,
    ) {
        if let Some(watch) = self.downloads.watch(&nar) {
            let _ = reply.send(watch);
            return;
        }
        let _ = reply.send(self.downloads.begin(nar, size));
        if self.store.contains(&nar) {
            return self.downloads.end(&nar, DownloadState::Done);
        }
        let (store, events) = (self.store.clone(), self.sender.clone());
        spawn_blocking(move || {
            let open = PartialFile::new(&store, &nar, size).map_err(|e| e.to_string());
            let _ = events.blocking_send(Event::Opened { nar, size, open });
        });
    }

    fn start_piece(&mut self, task: u64, node: NodeId, request: PieceRequest) {
        let (Some(peer), Some(file)) =
            (node_id::to_peer_id(&node), self.downloads.file(&request.nar))
        else {
            return;
        };
        let (stream, events) = (self.open(peer, crate::BLOB), self.sender.clone());
        let fetching = tokio::spawn(async move {
            let piece = blobs::download_piece(stream, request, file).await;
            let _ = events.send(Event::Piece { task, nar: request.nar, piece }).await;
        });
        self.downloads.add_task(task, fetching.abort_handle());
    }

    fn download_failed(&mut self, nar: NarHash, reason: DownloadError) {
        self.metrics.download_failed(reason);
        self.downloads.end(&nar, DownloadState::Failed { reason });
        self.emit(NodeEvent::NotFetched { nar, reason });
    }

    /// Notifies the waiting callers if the feeds are in sync.
    fn notify_sync_waiters(&mut self) {
        let tried = || self.dials.all_tried(|peer| self.connected.contains_key(peer));
        if !self.sync_waiters.is_empty() && tried() && self.replicator.is_synced(self.now()) {
            self.sync_waiters.drain(..).for_each(|waiter| _ = waiter.send(true));
        }
    }

    /// Handles changes that other processes have made to the roster, the peers and the store. Also
    /// dials peers and announces archives.
    fn poll_files(&mut self) {
        if self.keys.has_changed() {
            self.read_own_key();
        }
        // Evidence may arrive while its attester is being added to the roster.
        let is_misplaced = !self.unknown.among(self.replicator.followed()).is_empty();
        let is_new_version = self.group.has_changed();
        if self.roster.has_changed() || is_new_version || is_misplaced {
            self.follow();
        }
        if (self.peers.has_changed() || is_new_version)
            && let Err(error) = self.read_peers()
        {
            self.warn(&error);
        }
        // Peers mistook this node for the temporary node that has just exited. Disconnect them, so
        // that they resend their subscriptions when they reconnect.
        if !self.store.is_client() && self.unknown.inherit_lock() {
            self.connected.keys().for_each(|peer| _ = self.swarm.disconnect_peer_id(*peer));
        }
        self.read_changed_feeds();
        for nar in self.downloads.unwatched() {
            self.input(Input::CancelDownload { nar });
            self.downloads.end(&nar, DownloadState::Failed { reason: DownloadError::NotFound });
        }
        let connected = self.connected.keys().copied().collect();
        for (peer, addresses) in self.dials.due(&connected) {
            self.dial_named(peer, addresses);
        }
        self.announce();
        self.notify_sync_waiters();
    }

    /// Handles evidence that this process or one of its store clients has added to the store.
    fn read_changed_feeds(&mut self) {
        for attester in self.store.take_changed_feeds() {
            let before = self.replicator.head(&attester).map_or(0, |head| head.len);
            // The key's file in `unknown` may no longer line up with the feed in the store. Peers
            // will resend the remaining entries.
            if let Err(error) = self.unknown.remove(&attester) {
                self.warn(&error);
            }
            self.input(Input::UnknownRemoved { attester });
            match kept::new_evidence(&self.store, &self.unknown, &self.replicator, &attester) {
                Ok(Some((items, head))) => {
                    self.input(Input::LocalAppend { items, heads: vec![head] })
                }
                Ok(None) => {}
                Err(error) => self.warn(&error),
            }
            let evidence = self.store.key_evidence(&attester).unwrap_or_default();
            self.read_anchor(attester, &evidence);
            // If the key has a successor, the successor's feed must be followed, too.
            let affects_keys = evidence.iter().any(|item| !matches!(item, Evidence::Head(_)));
            if self.replicator.followed().contains(&attester) && affects_keys {
                self.follow();
            }
            if Some(attester) == self.own
                && let Err(error) = self.provide_own(before)
            {
                self.warn(&error);
            }
        }
    }

    fn read_anchor(&mut self, attester: AttesterKey, evidence: &[Evidence]) {
        if let Some((seq, _)) = KeyProofs::from_iter(evidence).anchor {
            self.input(Input::Anchored { attester, seq });
        }
    }

    /// Dials a peer configured by the owner or discovered through mDNS, even if its address is
    /// private.
    fn dial_named(&mut self, peer: PeerId, addresses: Vec<Multiaddr>) {
        self.swarm.behaviour().gate.allow(peer, &addresses);
        // A failed dial is retried later.
        let _ = self.swarm.dial(DialOpts::peer_id(peer).addresses(addresses).build());
    }

    /// Updates the set of attesters whose feeds are followed.
    fn follow(&mut self) {
        match kept::follow(&self.store, self.own) {
            Ok(attesters) if !self.unknown.among(&attesters).is_empty() => {
                self.move_feeds(attesters);
            }
            Ok(attesters) if *self.replicator.followed() == attesters => {}
            Ok(attesters) => self.input(Input::Follow { attesters }),
            // Keep following the previous attesters.
            Err(error) => self.warn(&error),
        }
    }

    /// Moves the feeds of newly followed attesters into the store. Then calls [`Self::follow`]
    /// again, because these feeds may name successors.
    fn move_feeds(&mut self, attesters: BTreeSet<AttesterKey>) {
        if std::mem::replace(&mut self.is_moving_feeds, true) {
            return;
        }
        let (store, unknown) = (self.store.clone(), self.unknown.clone());
        let events = self.sender.clone();
        spawn_blocking(move || {
            let move_feed = |attester: &AttesterKey| {
                let moved = unknown.move_to_store(&store, attester);
                moved.map_err(|e| (*attester, format!("cannot store the feed of {attester}: {e}")))
            };
            let result = unknown.among(&attesters).iter().try_for_each(move_feed);
            let _ = events.blocking_send(Event::FeedsMoved { result });
        });
    }

    fn read_peers(&mut self) -> Result<(), PeersError> {
        let id = self.id();
        let mut peers = self.peers.file.read()?;
        // With `peersOnly`, a peer can read what the public cannot, so only the owner may add one.
        if !self.swarm.behaviour().allowed.is_enabled()
            && let Ok(Some(group)) = self.group.file.read()
        {
            for ticket in group.chain.current().terms().peers.iter().flat_map(|it| it.parse()) {
                if let Err(error) = peers.add_ticket(&ticket) {
                    self.warn(&error);
                }
            }
        }
        let removed = self.dials.set(&peers, &id);
        if let Some(allowed) = self.swarm.behaviour_mut().allowed.as_mut() {
            removed.iter().for_each(|peer| _ = allowed.disallow_peer(*peer));
            self.dials.all().for_each(|peer| _ = allowed.allow_peer(*peer));
        }
        for peer in removed {
            let _ = self.swarm.disconnect_peer_id(peer);
        }
        let named = self.dials.all().copied().collect();
        self.swarm.behaviour_mut().set_named_peers(named);
        Ok(())
    }

    /// Announces archives that this node has built. Considers only its latest statements, from
    /// sequence number `from` on.
    fn provide_own(&mut self, from: u64) -> Result<(), LookupError> {
        let Some(own) = self.own else { return Ok(()) };
        let len = self.replicator.head(&own).map_or(0, |head| head.len);
        let from = from.max(len.saturating_sub(reach::ANNOUNCED_ARCHIVES_MAX as u64));
        for signed in self.store.statements(&own, from) {
            if let Body::Built(built) = &signed?.statement().body {
                self.reach.provide(built.outputs.values().map(|output| output.nar));
            }
        }
        Ok(())
    }
}

/// Returns the node's key. Peers accept only two connections per key, so additional temporary nodes
/// for the same store get random keys. Nodes in a closed group always use the store's node key,
/// because the group would refuse a random one.
fn identity(
    store: &Store,
    unknown: &UnknownFeeds,
    config: &crate::Config,
) -> Result<SigningKey, KeyFileError> {
    if unknown.has_lock() || !store.is_client() || config.peers_only {
        return Keys::new(store.home()).node();
    }
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).map_err(KeyFileError::Random)?;
    Ok(SigningKey::from_bytes(&secret))
}

/// Passes a request to the event loop, and waits for the response.
async fn respond(events: mpsc::Sender<Event>, node: NodeId, request: Request) -> Option<Response> {
    let (reply, answer) = oneshot::channel();
    events.send(Event::RequestReceived { node, request, reply }).await.ok()?;
    answer.await.ok()
}
