//! The event loop of a node. It passes every event to a [`replication::Replicator`], and carries
//! out the effects that the replicator returns.
//!
//! ```text
//! swarm, store, commands, clock ── Input ──▶ Replicator::handle ── Effect ──▶ swarm, store
//! ```
//!
//! * `swarm_events.rs`, `task_events.rs`, `commands.rs`, `polling.rs`: the sources of inputs.
//! * `waking.rs`: decides when `polling.rs` runs.
//! * `effects.rs`: carries out the effects.
//! * `status.rs`: the status of the node, and the events that it logs.
//! * `kept.rs`: gives the replicator access to the store.
//! * `unknown.rs`: stores the feeds of unknown keys.
//! * `own_feed.rs`: compares this machine's feed with its peers' copies.
//! * `requests.rs`, `greetings.rs`: the messages to and from peers.
//! * `group.rs`: the versions of the store's group, and its readers.
//! * `tails.rs`: the ends of long feeds, for a user who needs no old votes.
//! * `transfers.rs`, `blobs.rs`, `uploads.rs`: download and upload archives.
//! * `compressed.rs`: small archives and patches, which need no pieces.
//! * `dials.rs`, `connections.rs`: the known nodes, and the connected ones.
//! * `reach.rs`: this node's addresses and relays.
//! * `table.rs`: the providers of archives.
//! * `restart.rs`: replaces the swarm after a panic in libp2p.
//! * `metrics.rs`: collects the node's metrics.
//!
//! Slow operations run as tasks, which report their results as events. The number of tasks is
//! limited. The replicator limits the requests that this node sends. Each class of peers has
//! [`REQUESTS_MAX`] slots for requests, and [`UPLOADS_MAX`] for uploads. If no slot is free, the
//! request is refused.

mod blobs;
mod commands;
mod compressed;
mod connections;
mod dials;
mod effects;
pub mod execute;
mod greetings;
mod group;
mod holdings;
mod kept;
mod metrics;
mod own_feed;
mod polling;
mod reach;
mod requests;
#[doc(hidden)]
pub mod restart;
mod status;
mod swarm_events;
mod table;
mod tails;
mod task_events;
mod transfers;
mod unknown;
mod uploads;
mod waking;

use std::{
    collections::{BTreeMap, HashMap},
    io,
    path::PathBuf,
    sync::{Arc, atomic::AtomicBool},
    time::{Duration, Instant},
};

use attest::{
    judgement::{RosterFile, TrustStateError},
    key::{KeyFileError, Keys},
    read_access::ReadAccess,
};
use libp2p::{Multiaddr, PeerId, Stream, Swarm, gossipsub::MessageId};
use protocol::{
    id::NarHash,
    key::{AttesterKey, SigningKey},
    message::{Request, Response},
    output::Output,
    rebuild_request::RebuildRequest,
    swarm::Message,
    time::Time,
};
use replication::{Input, LookupKey, PieceResult, Replicator, signals::Signal};
use serde_json::Value;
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
    kept::Ingested,
    metrics::Metrics,
    own_feed::{Report, Witness},
    polling::Watched,
    reach::Reach,
    requests::REQUESTS_MAX,
    restart::Blueprint,
    table::Table,
    unknown::UnknownFeeds,
    uploads::UploadLimit,
    waking::Schedule,
};
use crate::{
    Behaviour, NetError,
    blob::TreeCache,
    classes::{Classes, PerClass},
    node_id,
    panics::Panics,
    peers::{Peers, PeersError, PeersFile},
    ports,
    query::Query,
    vitals::Vitals,
};

pub use self::{
    blobs::DownloadState,
    status::{NodeEvent, NodeStatus, Reachable},
};

/// Maximum number of events in the event loop's queue. While the queue is full, tasks wait
/// before they report their results.
const EVENTS_MAX: usize = 256;

/// Maximum number of concurrent uploads to one class of peers. Each holds one piece in memory.
const UPLOADS_MAX: usize = 64;

/// Maximum number of concurrent "busy" responses.
const REFUSALS_MAX: usize = 64;

/// Timeout for reading a request from a peer, and for writing a response.
const STREAM_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum time for which a member's node delays its end until a peer has its last votes.
#[doc(hidden)]
pub const FAREWELL_TIMEOUT: Duration = Duration::from_secs(4);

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

/// A node that is ready to run.
pub struct Driver {
    swarm: Swarm<Behaviour>,
    panics: Panics,
    blueprint: Blueprint,
    classes: Classes,
    store: Arc<Store>,
    unknown: Arc<UnknownFeeds>,
    /// `true` while feeds are being moved from `unknown` to the store.
    is_moving_feeds: bool,
    replicator: Replicator,
    began: Instant,
    events: mpsc::Receiver<Event>,
    sender: mpsc::Sender<Event>,
    slots: PerClass<Slots>,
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
    table: Table,
    /// Nodes on the local network, each with one of its addresses.
    neighbours: BTreeMap<PeerId, Multiaddr>,
    metrics: Metrics,
    roster: Watched<RosterFile>,
    peers: Watched<PeersFile>,
    group: Group,
    group_files: [Watched<()>; 4],
    /// The feed checkpoints, which may name successors.
    checkpoints: Watched<()>,
    /// Set while the node skips long feeds.
    is_brief: Arc<AtomicBool>,
    /// Number of times that a peer has announced a later version of the group.
    announcements: u64,
    vitals: Vitals,
    /// The last reports of the members' nodes on this machine's feed, by the members' keys.
    witnesses: BTreeMap<AttesterKey, Witness>,
    keys: Watched<Keys>,
    /// This machine's key.
    own: Option<AttesterKey>,
    on_event: Box<dyn FnMut(NodeEvent) + Send>,
    builder: Option<execute::Handler>,
    further_directory: Option<PathBuf>,
}

/// The tasks that one class of peers may have running.
struct Slots {
    requests: Arc<Semaphore>,
    uploads: Arc<Semaphore>,
    refusals: Arc<Semaphore>,
}

impl Slots {
    fn new() -> Self {
        let [requests, uploads, refusals] =
            [REQUESTS_MAX, UPLOADS_MAX, REFUSALS_MAX].map(|slots| Arc::new(Semaphore::new(slots)));
        Self { requests, uploads, refusals }
    }
}

/// A request from a peer, or the result of a task.
enum Event {
    RequestReceived {
        peer: PeerId,
        request: Request,
        reply: oneshot::Sender<Response>,
    },
    MessageReceived {
        peer: PeerId,
        request: Message,
        reply: oneshot::Sender<Option<Message>>,
    },
    Greeted(Greeted),
    HoldingsReceived {
        peer: PeerId,
        signals: Vec<Signal>,
    },
    FindPartial {
        nar: NarHash,
        reply: oneshot::Sender<Option<SharedFile>>,
    },
    Query {
        query: Query,
        reply: oneshot::Sender<Value>,
    },
    ResponseReceived {
        request_id: u64,
        response: Option<Response>,
    },
    Ingested {
        task: u64,
        result: Result<Ingested, String>,
    },
    FeedsMoved {
        result: Result<(), LostFeed>,
    },
    PartialOpened {
        nar: NarHash,
        size: u64,
        result: Result<Option<PartialFile>, String>,
    },
    PieceFinished {
        task: u64,
        nar: NarHash,
        result: PieceResult,
    },
    CompressedEnded {
        peer: PeerId,
        archive: Output,
        bytes: Option<u64>,
    },
    ArchiveAdded {
        nar: NarHash,
        result: Result<(), AddArchiveError>,
    },
    PieceSent {
        bytes: u64,
    },
    Open {
        peer: PeerId,
        protocol: libp2p::StreamProtocol,
        reply: oneshot::Sender<oneshot::Receiver<Stream>>,
    },
    Reported {
        peer: PeerId,
        own: AttesterKey,
        report: Report,
    },
    Warning(String),
}

/// The feed of a formerly unknown key that could not be moved into the store.
struct LostFeed {
    attester: AttesterKey,
    warning: String,
}

impl Driver {
    /// Sets the rate that all connections share which this node relays.
    #[doc(hidden)]
    pub fn limit_relay(&self, bytes_per_second: u64) {
        self.blueprint.relay_rate.set(bytes_per_second);
    }

    #[doc(hidden)]
    pub fn vitals(&self) -> Vitals {
        self.vitals.clone()
    }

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
        let group_files = ReadAccess::files(&home).map(|path| Watched::new((), path));
        let group = Group::read(&home);
        let key = identity(&store, &unknown, config, &group)?;
        let blueprint = Blueprint::new(with_listed_ports(config, &key, &group), key);
        let (mut swarm, panics) = blueprint.idle_swarm()?;
        crate::listen(&mut swarm, &blueprint.config.listen())?;
        let random = || getrandom::u64().map_err(KeyFileError::Random);
        let keys = Keys::new(&home);
        let keys_path = keys.path();
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let roster = RosterFile::new(&home);
        let roster_path = roster.path().to_owned();
        let peers = PeersFile::new(&home);
        let peers_path = peers.path().to_owned();
        let mut additional = Peers::default();
        more_peers.iter().try_for_each(|address| additional.add(address).map(drop))?;
        let mut driver = Self {
            swarm,
            panics,
            classes: blueprint.relay_rate.classes.clone(),
            blueprint,
            replicator: kept::replicator(&store, &unknown, own)?,
            store,
            unknown: Arc::new(unknown),
            is_moving_feeds: false,
            began: Instant::now(),
            events,
            sender,
            slots: PerClass::from_fn(|_| Slots::new()),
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
            table: Table::default(),
            neighbours: BTreeMap::new(),
            metrics: Metrics::new(),
            roster: Watched::new(roster, roster_path),
            peers: Watched::new(peers, peers_path),
            group,
            group_files,
            checkpoints: Watched::new((), attest::feed_checkpoint::directory(&home)),
            is_brief: Arc::default(),
            announcements: 0,
            vitals: Vitals::default(),
            witnesses: BTreeMap::new(),
            keys: Watched::unread(keys, keys_path),
            own,
            on_event: Box::new(on_event),
            builder: None,
            further_directory: None,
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
        let mut changes = self.vitals.changes();
        let mut schedule = Schedule::new(self.watch_changes(), Instant::now());
        // The time until which a node that has been stopped waits for its peers.
        let mut farewell = None;
        while farewell.is_none_or(|end| Instant::now() < end && self.has_undelivered_votes()) {
            let wake = match self.replicator.next_tick() {
                Some(Time(millis)) => self.began + Duration::from_millis(millis),
                None => Instant::now() + Duration::from_secs(3600),
            };
            tokio::select! {
                event = self.panics.next_event(&mut self.swarm) => match event {
                    Ok(event) if waking::is_routine(&event) => {
                        self.on_swarm_event(event);
                        continue;
                    }
                    Ok(event) => self.on_swarm_event(event),
                    Err(cause) => self.restart_network(&cause),
                },
                Some(event) = self.events.recv() => self.on_task_event(event),
                command = commands.recv(), if farewell.is_none() => match command {
                    Some(Command::Stop) | None => {
                        self.read_changed_feeds();
                        farewell = Some(Instant::now() + FAREWELL_TIMEOUT);
                    }
                    Some(command) => self.on_command(command),
                },
                Ok(()) = changes.changed() => {}
                () = time::sleep_until(schedule.due().into()) => {
                    self.poll_files();
                    schedule.polled(Instant::now(), self.has_unfinished_work());
                    continue;
                }
                () = time::sleep_until(wake.into()) => self.input(Input::Tick),
            }
            schedule.hurry();
        }
        self.dials.save(self.store.home());
        self.close_all().await;
        let downloads = self.downloads;
        let _ = spawn_blocking(move || downloads.sync()).await;
    }

    fn now(&self) -> Time {
        Time(u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    fn emit(&mut self, event: NodeEvent) {
        (self.on_event)(event);
    }

    fn warn(&mut self, message: &dyn std::fmt::Display) {
        self.emit(NodeEvent::Warning { message: message.to_string() });
    }

    fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

/// Returns the settings with the ports at which the group's document lists this node.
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
