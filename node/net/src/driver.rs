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
//! * `requests.rs`, `greetings.rs`: the messages to and from peers.
//! * `group.rs`: the versions of the store's group, and its readers.
//! * `transfers.rs`, `blobs.rs`, `uploads.rs`: download and upload archives.
//! * `dials.rs`, `connections.rs`: the known nodes, and the connected ones.
//! * `reach.rs`: this node's addresses and relays.
//! * `table.rs`: the providers of archives.
//! * `metrics.rs`: collects the node's metrics.
//!
//! Slow operations run as tasks, which report their results as events. The number of tasks is
//! limited. The replicator limits the requests that this node sends. There are [`REQUESTS_MAX`]
//! slots for requests from peers, and [`UPLOADS_MAX`] for uploads. If no slot is free, the request
//! is refused.

mod blobs;
mod connections;
mod dials;
pub mod execute;
mod greetings;
mod group;
mod kept;
mod metrics;
mod own_feed;
mod reach;
mod requests;
mod table;
mod transfers;
mod unknown;
mod uploads;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    io,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use attest::{
    internal::audience::Audience,
    judgement::{RosterFile, TrustStateError},
    key::{KeyFileError, Keys},
};
use futures::StreamExt as _;
use libp2p::{
    Multiaddr, PeerId, Stream, Swarm,
    gossipsub::{self, MessageAcceptance, MessageId},
    identify, mdns, ping,
    swarm::{ConnectionError, DialError, SwarmEvent},
};
use protocol::{
    evidence::{Evidence, KeyProofs, UnverifiedEvidence},
    id::NarHash,
    internal::{secret::Secret, swarm::Message},
    key::{AttesterKey, SigningKey},
    message::{FeedHead, Gossip, PieceRequest, Request, Response},
    rebuild_request::{RebuildRequest, UnverifiedRebuildRequest},
    time::Time,
};
use replication::{
    DownloadError, Effect, IngestResult, Input, LookupKey, PieceResult, Relay, Replicator, Status,
    internal::{Signal, Swarming as _},
    limits::FOLLOWED_BYTES_PER_DAY,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use store::{AddArchiveError, LookupError, Store};
use tokio::{
    sync::{Semaphore, mpsc, oneshot, watch},
    task::spawn_blocking,
    time,
};

use self::{
    blobs::{Downloads, PartialFile, SharedFile},
    connections::ConnectedPeer,
    dials::Dials,
    greetings::Greeted,
    group::Group,
    metrics::Metrics,
    own_feed::Report,
    reach::Reach,
    requests::REQUESTS_MAX,
    table::Table,
    unknown::UnknownFeeds,
    uploads::UploadLimit,
};
use crate::{
    Behaviour, BehaviourEvent, NetError,
    addresses::is_relayed,
    blob::TreeCache,
    node_id,
    peers::{Peers, PeersError, PeersFile},
    ports,
    query::Query,
    relay_rate::RelayRate,
    streams::Incoming,
};

pub use self::blobs::DownloadState;

/// Maximum number of events in the event loop's queue. While the queue is full, tasks wait
/// before they report their results.
const EVENTS_MAX: usize = 256;

/// Maximum number of local-network nodes to remember.
const NEIGHBOURS_MAX: usize = 256;

/// Maximum number of concurrent uploads. Each holds one piece in memory.
const UPLOADS_MAX: usize = 64;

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
    pub(crate) relay_rate: RelayRate,
    table: Table,
    /// Nodes on the local network, each with one of its addresses.
    neighbours: BTreeMap<PeerId, Multiaddr>,
    metrics: Metrics,
    roster: Watched<RosterFile>,
    peers: Watched<PeersFile>,
    group: Group,
    group_files: [Watched<()>; 3],
    /// Number of times that a peer has announced a later version of the group.
    announcements: u64,
    keys: Watched<Keys>,
    own: Option<AttesterKey>,
    on_event: Box<dyn FnMut(NodeEvent) + Send>,
    builder: Option<execute::Handler>,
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
    RequestReceived { peer: PeerId, request: Request, reply: oneshot::Sender<Response> },
    MessageReceived { peer: PeerId, request: Message, reply: oneshot::Sender<Option<Message>> },
    Greeted(Greeted),
    HoldingsReceived { peer: PeerId, signals: Vec<Signal> },
    FindPartial { nar: NarHash, reply: oneshot::Sender<Option<SharedFile>> },
    Query { query: Query, reply: oneshot::Sender<Value> },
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
        let group_files = Audience::files(&home).map(|path| Watched::new((), path));
        let group = Group::read(&home);
        let key = identity(&store, &unknown, config, &group)?;
        let relay_rate = RelayRate::new(config.upload);
        let swarm =
            crate::swarm(&key, &with_listed_ports(config, &key, &group), relay_rate.clone())?;
        let random = || getrandom::u64().map_err(KeyFileError::Random);
        let keys = Keys::new(&home);
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let (roster, peers) = (RosterFile::new(&home), PeersFile::new(&home));
        let (roster_path, peers_path) = (roster.path().to_owned(), peers.path().to_owned());
        let mut additional = Peers::default();
        for address in more_peers {
            additional.add(address)?;
        }
        let mut driver = Self {
            swarm,
            replicator: kept::replicator(&store, &unknown, own)?,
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
            dials: Dials::new(&home, additional, config.peers_only, random()?),
            reach: Reach::new(&config.external),
            relay_rate,
            table: Table::default(),
            neighbours: BTreeMap::new(),
            metrics: Metrics::new(),
            roster: Watched::new(roster, roster_path),
            peers: Watched::new(peers, peers_path),
            group,
            group_files,
            announcements: 0,
            keys: Watched { path: keys.path(), file: keys, changed: None },
            own,
            on_event: Box::new(on_event),
            builder: None,
        };
        driver.read_peers()?;
        driver.replicator.shuffle(random()?);
        driver.announce_addresses();
        if !config.listen().is_empty() {
            driver.provide_stored()?;
        }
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
            let wake = self
                .replicator
                .next_tick()
                .map_or(Instant::now() + Duration::from_secs(3600), |at| {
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
        self.dials.save(self.store.home());
        self.close_all().await;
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
        let absent = self.dials.named().filter(|peer| !self.connected.contains_key(peer));
        NodeStatus {
            version: env!("CARGO_PKG_VERSION").into(),
            node: id.to_string(),
            addresses: self.swarm.listeners().map(with_id).collect(),
            reachable: self.reach.reachable(),
            uptime: self.began.elapsed().as_secs(),
            peers: connected.map(|(peer, link)| (peer.to_string(), link.address.clone())).collect(),
            absent: absent.map(|peer| peer.to_string()).collect(),
            neighbours: self
                .neighbours
                .iter()
                .map(|(peer, address)| (peer.to_string(), address.clone()))
                .collect(),
            feeds: self.replicator.status(),
            synced_key: self.confirm_own_feed().map(|key| key.to_string()),
        }
    }

    fn swarm_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        self.metrics.record(&event);
        match event {
            SwarmEvent::NewListenAddr { address, .. } => {
                if !is_relayed(&address) {
                    self.redial_all();
                }
                let address = address.with_p2p(self.id()).unwrap_or_else(|other| other);
                self.emit(NodeEvent::Listening { address });
            }
            SwarmEvent::ListenerError { error, .. } => self.warn(&error),
            SwarmEvent::ExpiredListenAddr { address, .. } if !is_relayed(&address) => {
                self.on_moved()
            }
            SwarmEvent::ListenerClosed { listener_id, .. } => {
                self.reach.listener_closed(listener_id)
            }
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, endpoint, .. } => {
                self.on_opened(peer_id, connection_id, endpoint)
            }
            SwarmEvent::ConnectionClosed { peer_id, connection_id, cause, .. } => {
                let was_idle = matches!(cause, Some(ConnectionError::KeepAliveTimeout));
                self.on_closed(peer_id, connection_id, !was_idle);
            }
            // A dial that was skipped because another one is in progress says nothing about the peer.
            SwarmEvent::OutgoingConnectionError { peer_id: Some(peer), error, .. }
                if !matches!(error, DialError::DialPeerConditionFalse(_)) =>
            {
                self.dials.peering.dial_failed(&peer, self.now());
                self.notify_sync_waiters();
            }
            SwarmEvent::Behaviour(event) => self.protocol_event(event),
            _ => {}
        }
    }

    fn protocol_event(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Gossip(gossipsub::Event::Message {
                propagation_source,
                message_id,
                message,
            }) => self.gossip(propagation_source, message_id, &message),
            BehaviourEvent::Streams(Incoming { peer, protocol, stream }) => {
                if protocol == crate::BLOB {
                    self.handle_piece_request(peer, stream);
                } else if protocol == crate::EXECUTE {
                    self.handle_execution(peer, stream);
                } else {
                    self.handle_request(peer, protocol, stream);
                }
            }
            BehaviourEvent::Ping(ping::Event { connection, result: Err(failure), .. })
                if !matches!(failure, ping::Failure::Unsupported) =>
            {
                self.swarm.close_connection(connection);
            }
            BehaviourEvent::Identify(identify::Event::Received {
                peer_id,
                connection_id,
                info,
            }) => self.on_identified(peer_id, connection_id, info),
            BehaviourEvent::Reach(test) => {
                self.reach.tested(&test.tested_addr, test.result.is_ok())
            }
            BehaviourEvent::Mdns(mdns::Event::Discovered(found)) => {
                found.into_iter().for_each(|(peer, address)| self.on_neighbour(peer, address));
            }
            BehaviourEvent::Mdns(mdns::Event::Expired(gone)) => {
                self.neighbours.retain(|peer, address| !gone.contains(&(*peer, address.clone())));
            }
            BehaviourEvent::Kad(event) => self.on_table_event(event),
            _ => {}
        }
    }

    fn on_neighbour(&mut self, peer: PeerId, address: Multiaddr) {
        // One dial is enough, because nodes on the local network announce themselves repeatedly.
        if !self.connected.contains_key(&peer) {
            self.dial(peer, vec![address.clone()]);
        }
        if self.neighbours.len() < NEIGHBOURS_MAX {
            self.neighbours.entry(peer).or_insert(address);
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

    fn query(&mut self, query: Query, reply: oneshot::Sender<Value>) {
        let answer = match query {
            Query::Introduce(tickets) => {
                self.introduce(&tickets);
                self.choose_peers();
                Value::Null
            }
            Query::Versions { number, secret } => {
                let files = self.request_version(number, secret.map(Secret));
                tokio::spawn(async move { reply.send(json!(files.await)) });
                return;
            }
            Query::Company => json!(self.company()),
            Query::Shortage(nar) => json!(self.downloads.shortage(&nar)),
        };
        let _ = reply.send(answer);
    }

    fn event(&mut self, event: Event) {
        match event {
            Event::RequestReceived { peer, request, reply } => {
                self.on_request(peer, request, reply)
            }
            Event::MessageReceived { peer, request, reply } => {
                _ = reply.send(self.answer_message(peer, request))
            }
            Event::Greeted(greeted) => self.on_greeted(greeted),
            Event::HoldingsReceived { peer, signals } => {
                self.connected
                    .entry(peer)
                    .and_modify(|link| link.conversation.awaits_holdings = false);
                signals.into_iter().for_each(|signal| self.signal(signal));
            }
            Event::FindPartial { nar, reply } => _ = reply.send(self.downloads.file(&nar)),
            Event::Query { query, reply } => self.query(query, reply),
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
                self.table.provide([nar]);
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

    fn signal(&mut self, signal: Signal) {
        for effect in self.replicator.signal(signal, self.now()) {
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
                // missing statements after the next greeting anyway.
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

    /// Notifies the waiting callers if the feeds are in sync.
    fn notify_sync_waiters(&mut self) {
        let tried = || {
            self.dials.peering.is_settled(self.now())
                && !self.connected.values().any(|link| link.conversation.is_opening())
        };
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
        self.read_changed_group();
        if self.roster.has_changed() || is_misplaced {
            self.follow();
        }
        if self.peers.has_changed()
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
        self.update_reach();
        self.tend_downloads();
        self.choose_peers();
        self.greet_all();
        self.announce();
        self.notify_sync_waiters();
    }

    fn read_changed_group(&mut self) {
        if !self.group_files.each_mut().map(Watched::has_changed).contains(&true) {
            return;
        }
        let old = std::mem::replace(&mut self.group, Group::read(self.store.home()));
        if old.audience != self.group.audience {
            self.table.repeat_announcements();
        }
        self.follow();
        self.read_peers().unwrap_or_else(|error| self.warn(&error));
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
}

fn with_listed_ports(config: &crate::Config, key: &SigningKey, group: &Group) -> crate::Config {
    let listed = group.listed.peers.get(&node_id::keypair(key).public().to_peer_id());
    let listed = listed.map_or(&[][..], Vec::as_slice);
    let listen = config.listen().into_iter().map(|address| ports::as_listed(address, listed));
    crate::Config { listen: Some(listen.collect()), ..config.clone() }
}

/// Returns the node's key. Peers would confuse two nodes with one key, so additional temporary nodes
/// for the same store get random keys. With `peersOnly`, peers would refuse such a key.
fn identity(
    store: &Store,
    unknown: &UnknownFeeds,
    config: &crate::Config,
    group: &Group,
) -> Result<SigningKey, KeyFileError> {
    let keys = Keys::new(store.home());
    // With a node key, a store stops signing after each reboot until a peer confirms its feed. A
    // command that only asks the group must not bring that upon a member that relies on mirrors.
    let only_asks = config.listen().is_empty()
        && !keys.has_node()
        && !group.gets_votes_by_nodes(&keys.attesters().unwrap_or_default())
        && PeersFile::new(store.home()).read().is_ok_and(|file| file.peers.is_empty());
    if config.peers_only || !only_asks && (unknown.has_lock() || !store.is_client()) {
        return keys.node();
    }
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).map_err(KeyFileError::Random)?;
    Ok(SigningKey::from_bytes(&secret))
}
