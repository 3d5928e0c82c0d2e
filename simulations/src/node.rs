//! A simulated node, which combines the state machine of a real node with a simulated disk, a
//! simulated clock and its own verdicts.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use protocol::{
    id::{ActionId, NarHash},
    key::AttesterKey,
    message::Gossip,
    rebuild_request::UnverifiedRebuildRequest,
    time::Time,
};
use replication::{NodeId, Replicator};

use crate::{
    disk::Disk,
    judge::{Judge, Rules},
    notary::VerifiedEvidence,
    scenario::HostileKind,
};

/// Time for which a node remembers the ids of gossip messages, in milliseconds. Like gossipsub, a
/// node ignores messages that it has already seen. The value is twice the maximum time that a
/// message takes to arrive.
const SEEN_LIFETIME: u64 = 120_000;

/// The id of a gossip message, which consists of the first 20 bytes of its hash.
pub(crate) type MessageId = [u8; 20];

/// A gossip message.
#[derive(Debug)]
pub(crate) struct GossipMessage {
    pub(crate) id: MessageId,
    pub(crate) content: GossipContent,
}

/// The content of a gossip message, or `None` if it cannot be decoded.
#[derive(Debug, Clone)]
pub(crate) enum GossipContent {
    Feeds(Option<Gossip>),
    RebuildRequest(Option<UnverifiedRebuildRequest>),
}

impl GossipContent {
    /// Returns the size of the encoded content, in bytes. Content that cannot be decoded counts as
    /// 0 bytes.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Feeds(gossip) => gossip.as_ref().map_or(0, |gossip| gossip.to_bytes().len()),
            Self::RebuildRequest(request) => {
                request.as_ref().map_or(0, |request| request.to_bytes().len())
            }
        }
    }
}

impl GossipMessage {
    pub(crate) fn new(gossip: Gossip) -> Arc<Self> {
        Self::with_hash_of(&gossip.to_bytes(), GossipContent::Feeds(Some(gossip)))
    }

    pub(crate) fn from_rebuild_request(request: UnverifiedRebuildRequest) -> Arc<Self> {
        Self::with_hash_of(&request.to_bytes(), GossipContent::RebuildRequest(Some(request)))
    }

    fn with_hash_of(bytes: &[u8], content: GossipContent) -> Arc<Self> {
        let mut id = [0; 20];
        id.copy_from_slice(&NarHash::from_archive(bytes).as_bytes()[..20]);
        Arc::new(Self { id, content })
    }
}

/// A received request that has not been answered yet, and its sender.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReceivedRequest {
    pub(crate) from: usize,
    pub(crate) connection: u64,
    pub(crate) request_id: u64,
}

/// A simulated node.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) replicator: Replicator,
    pub(crate) disk: Disk,
    pub(crate) judge: Judge,
    /// The kind of misbehaviour, if the node is hostile.
    pub(crate) hostile: Option<HostileKind>,
    /// `true` if the node and its builder follow the protocol.
    pub(crate) honest: bool,
    pub(crate) up: bool,
    /// `true` if the node has left permanently.
    pub(crate) gone: bool,
    /// Number of times that the node has started.
    pub(crate) starts: u32,
    pub(crate) started_at: u64,
    /// The node's clock drift, in thousandths.
    drift: i64,
    /// Time of the next tick.
    pub(crate) next_tick: Option<u64>,
    /// The peers to which this node wants to be connected. `dialling` contains the peers with a
    /// pending dial.
    pub(crate) wanted_peers: BTreeSet<usize>,
    pub(crate) dialling: BTreeSet<usize>,
    /// The connected peers, each with its connection id.
    pub(crate) links: BTreeMap<usize, u64>,
    seen: BTreeSet<MessageId>,
    seen_at: VecDeque<(u64, MessageId)>,
    /// Gossip messages that are waiting for the state machine to decide whether to relay them, each
    /// with the peer that sent it.
    pub(crate) undecided_gossip: BTreeMap<u64, (usize, Arc<GossipMessage>)>,
    pub(crate) received_requests: BTreeMap<u64, ReceivedRequest>,
    /// The last id that was assigned to a received request or gossip message.
    pub(crate) last_id: u64,
    /// Pieces that have been requested but have not arrived yet.
    pub(crate) pending_pieces: BTreeSet<u64>,
    /// Time at which the disk finishes its current work. `upload_busy_until` is the corresponding
    /// time for the uplink.
    pub(crate) disk_busy_until: u64,
    pub(crate) upload_busy_until: u64,
    pub(crate) has_slow_disk: bool,
    /// Time at which the node last published gossip, according to its own clock.
    pub(crate) published_at: Option<u64>,
    /// All requests that this node has sent. They are recorded only for
    /// [`Variant::NeverAsksAgain`](crate::variant::Variant::NeverAsksAgain).
    pub(crate) sent_requests: BTreeSet<(usize, Vec<u8>)>,
}

impl Node {
    pub(crate) fn new(
        rules: &Arc<Rules>,
        follow: &BTreeSet<AttesterKey>,
        hostile: Option<HostileKind>,
        honest: bool,
        drift: i64,
    ) -> Self {
        Self {
            replicator: Replicator::new(follow.clone(), [], BTreeSet::new()),
            disk: Disk::default(),
            judge: Judge::new(rules),
            hostile,
            honest,
            up: true,
            gone: false,
            starts: 0,
            started_at: 0,
            drift,
            next_tick: None,
            wanted_peers: BTreeSet::new(),
            dialling: BTreeSet::new(),
            links: BTreeMap::new(),
            seen: BTreeSet::new(),
            seen_at: VecDeque::new(),
            undecided_gossip: BTreeMap::new(),
            received_requests: BTreeMap::new(),
            last_id: 0,
            pending_pieces: BTreeSet::new(),
            disk_busy_until: 0,
            upload_busy_until: 0,
            has_slow_disk: false,
            published_at: None,
            sent_requests: BTreeSet::new(),
        }
    }

    /// Returns the time since the node started, according to its own clock.
    pub(crate) fn local_time(&self, now: u64) -> Time {
        Time((now.saturating_sub(self.started_at)).saturating_mul(self.clock_rate()) / 1000)
    }

    /// Returns the earliest simulated time at which the node's clock shows `time`.
    pub(crate) fn global_time(&self, time: Time) -> u64 {
        self.started_at.saturating_add(time.0.saturating_mul(1000).div_ceil(self.clock_rate()))
    }

    fn clock_rate(&self) -> u64 {
        1000u64.saturating_add_signed(self.drift)
    }

    /// Remembers a gossip message. Returns `true` if the node had not seen it before.
    pub(crate) fn is_new(&mut self, message: &GossipMessage, now: u64) -> bool {
        while let Some((_, old)) = self.seen_at.front().filter(|(at, _)| at + SEEN_LIFETIME < now) {
            self.seen.remove(old);
            self.seen_at.pop_front();
        }
        let is_new = self.seen.insert(message.id);
        if is_new {
            self.seen_at.push_back((now, message.id));
        }
        is_new
    }

    /// Stops the node. Everything that is not on its disk is lost.
    pub(crate) fn stop(&mut self, lose_disk: bool) {
        self.up = false;
        self.next_tick = None;
        self.links.clear();
        self.dialling.clear();
        self.seen.clear();
        self.seen_at.clear();
        self.undecided_gossip.clear();
        self.received_requests.clear();
        self.pending_pieces.clear();
        self.sent_requests.clear();
        (self.disk_busy_until, self.upload_busy_until, self.published_at) = (0, 0, None);
        if lose_disk {
            self.disk = Disk::default();
        }
    }

    /// Starts the node, restoring its state from disk. Returns the actions for which there may now
    /// be a verdict.
    pub(crate) fn start(&mut self, now: u64) -> BTreeSet<ActionId> {
        self.disk.scrub();
        (self.up, self.started_at, self.starts) = (true, now, self.starts + 1);
        let attesters = self.disk.attesters();
        let equivocators = attesters
            .iter()
            .filter(|attester| self.disk.has_equivocated(attester))
            .copied()
            .collect();
        let heads: Vec<_> =
            attesters.iter().map(|attester| self.disk.announced_head(attester)).collect();
        let mut evidence = Vec::new();
        for attester in &attesters {
            evidence.extend(
                self.disk.entries(attester).iter().cloned().map(VerifiedEvidence::Statement),
            );
            evidence
                .extend(self.disk.proofs(attester).iter().cloned().map(VerifiedEvidence::Proof));
        }
        self.judge.reset();
        let about = self.apply_evidence(&evidence);
        let followed = self.judge.followed();
        let unknown = attesters.difference(&followed);
        let sizes: Vec<_> = unknown.map(|key| (*key, self.disk.bytes(key))).collect();
        self.replicator = Replicator::new(followed, heads, equivocators).with_unknown(sizes);
        about
    }

    /// Updates the verdicts with new evidence. Returns the actions whose verdicts may have changed.
    pub(crate) fn apply_evidence(&mut self, evidence: &[VerifiedEvidence]) -> BTreeSet<ActionId> {
        self.judge.apply_evidence(evidence, &self.disk)
    }
}

/// Returns the network id of a node.
pub(crate) fn network_id(node: usize) -> NodeId {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&(node as u64).to_be_bytes());
    NodeId(bytes)
}

/// Returns the index of the node that has this network id.
pub(crate) fn index_of(id: &NodeId) -> usize {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(&id.0[..8]);
    u64::from_be_bytes(bytes) as usize
}
