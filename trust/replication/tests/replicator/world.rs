//! Simulated nodes and the messages between them, in virtual time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use protocol::{
    evidence::{Equivocation, Evidence, UnverifiedEvidence},
    feed::{FeedError, Head},
    id::NarHash,
    key::AttesterKey,
    limits::PIECE_BYTES,
    message::{FeedHead, Gossip, ProofsDigest, Request, Response, piece_count},
    rebuild_request::UnverifiedRebuildRequest,
    statement::Signed,
    time::Time,
};
use replication::{
    DownloadError, Effect, IngestResult, Input, Misbehaviour, PieceResult, Relay, Serve,
};

use super::{CheckedReplicator, connection, key, node};

/// The delay of each message, in milliseconds.
const DELAY: u64 = 20;

/// An in-memory store.
#[derive(Default)]
pub(super) struct Memory {
    pub(super) feeds: BTreeMap<AttesterKey, Vec<Signed>>,
    pub(super) proofs: BTreeMap<AttesterKey, Vec<Evidence>>,
    /// The archives in the store.
    pub(super) nars: BTreeSet<NarHash>,
}

impl Memory {
    pub(super) fn head(&self, attester: &AttesterKey) -> FeedHead {
        let last = self.feeds.get(attester).and_then(|feed| feed.last());
        let head = last.map_or(Head::empty(*attester), Head::after);
        let proofs = ProofsDigest::from_proofs(self.proofs.get(attester).into_iter().flatten());
        FeedHead { attester: *attester, len: head.len(), last: head.last(), proofs }
    }

    pub(super) fn ingest(&mut self, item: UnverifiedEvidence) -> IngestResult {
        let evidence = match item.verify() {
            Ok(evidence) => evidence,
            Err(_) => return IngestResult::Forged,
        };
        let signed = match evidence {
            Evidence::Statement(signed) => signed,
            proof => {
                let known = self.proofs.entry(proof.attester()).or_default();
                if known.contains(&proof) {
                    return IngestResult::Known;
                }
                known.push(proof);
                return IngestResult::New;
            }
        };
        let statement = signed.statement();
        let (attester, seq) = (statement.attester, statement.seq);
        let feed = self.feeds.entry(attester).or_default();
        let head = feed.last().map_or(Head::empty(attester), Head::after);
        let rival = match head.follow(&signed) {
            Ok(_) => {
                feed.push(signed);
                return IngestResult::New;
            }
            Err(FeedError::Gap { .. }) => return IngestResult::Missing { attester, seq },
            Err(FeedError::Taken { seq: index, .. }) => &feed[index as usize],
            Err(FeedError::Fork { seq: index, .. }) => &feed[index as usize - 1],
            Err(_) => return IngestResult::Refused,
        };
        if rival.id() == signed.id() {
            return IngestResult::Known;
        }
        match Equivocation::new(rival.clone(), signed) {
            Ok(proof) => {
                self.proofs
                    .entry(attester)
                    .or_default()
                    .push(Evidence::Equivocation(proof.clone()));
                IngestResult::Equivocation(proof)
            }
            Err(_) => IngestResult::Refused,
        }
    }
}

pub(super) struct TestNode {
    pub(super) peer: CheckedReplicator,
    pub(super) memory: Memory,
    connected: BTreeSet<u8>,
    /// Gossip that the node has already seen. Like gossipsub, the simulation does not deliver it
    /// again.
    seen: BTreeSet<Vec<u8>>,
}

/// All nodes and the messages between them.
pub(super) struct World {
    pub(super) now: u64,
    pub(super) nodes: BTreeMap<u8, TestNode>,
    /// Messages in transit. Each entry contains the arrival time, the recipient and the message.
    in_transit: VecDeque<(u64, u8, Message)>,
    /// Received gossip that is waiting for a decision, by node and message id. Each message is
    /// stored with its sender.
    undecided_gossip: BTreeMap<(u8, u64), (u8, GossipContent)>,
    next_message: u64,
    pub(super) gossip_is_lost: bool,
    pub(super) unresponsive: BTreeSet<u8>,
    pub(super) disconnected: Vec<(u8, u8, Misbehaviour)>,
    /// Number of requests that were answered.
    pub(super) answered_requests: usize,
    /// Milliseconds that a node takes to send a piece. The default is 10.
    pub(super) piece_millis: BTreeMap<u8, u64>,
    /// Nodes that send corrupt data.
    pub(super) liars: BTreeSet<u8>,
    /// Time at which a node will have sent all requested pieces.
    busy_until: BTreeMap<u8, u64>,
    cancelled: BTreeSet<(u8, u64)>,
    /// Number of pieces that each node has sent.
    pub(super) sent_pieces: BTreeMap<u8, usize>,
    pub(super) failed_downloads: Vec<(u8, NarHash, DownloadError)>,
    /// Nodes that a search finds and connects to.
    pub(super) findable: BTreeSet<u8>,
    pub(super) searches: usize,
}

enum Message {
    Piece { from: u8, task: u64, piece: PieceResult },
    Searched { nar: NarHash },
    Request { from: u8, request_id: u64, request: Request },
    Answer { request_id: u64, answer: Option<Response> },
    Gossip { from: u8, content: GossipContent },
}

/// The content of a gossip message.
#[derive(Clone)]
enum GossipContent {
    Feeds(Gossip),
    RebuildRequest(UnverifiedRebuildRequest),
}

impl GossipContent {
    fn to_bytes(&self) -> Vec<u8> {
        match self {
            Self::Feeds(gossip) => gossip.to_bytes(),
            Self::RebuildRequest(request) => request.to_bytes(),
        }
    }
}

impl World {
    /// Creates nodes 1 to `count`. Each of them follows all attesters in `follow`.
    pub(super) fn new(count: u8, follow: &[u8]) -> Self {
        let member = || TestNode {
            peer: CheckedReplicator::new(follow.iter().map(|n| key(*n))),
            memory: Memory::default(),
            connected: BTreeSet::new(),
            seen: BTreeSet::new(),
        };
        Self {
            now: 0,
            nodes: (1..=count).map(|n| (n, member())).collect(),
            in_transit: VecDeque::new(),
            undecided_gossip: BTreeMap::new(),
            next_message: 0,
            gossip_is_lost: false,
            unresponsive: BTreeSet::new(),
            disconnected: Vec::new(),
            answered_requests: 0,
            piece_millis: BTreeMap::new(),
            liars: BTreeSet::new(),
            busy_until: BTreeMap::new(),
            cancelled: BTreeSet::new(),
            sent_pieces: BTreeMap::new(),
            failed_downloads: Vec::new(),
            findable: BTreeSet::new(),
            searches: 0,
        }
    }

    pub(super) fn fully_connected(mut self) -> Self {
        let all: Vec<u8> = self.nodes.keys().copied().collect();
        for a in &all {
            for b in &all {
                if a < b {
                    self.connect(*a, *b);
                }
            }
        }
        self
    }

    pub(super) fn connect(&mut self, a: u8, b: u8) {
        for (a, b) in [(a, b), (b, a)] {
            self.nodes.get_mut(&a).unwrap().connected.insert(b);
            self.input(a, connection(node(b)));
        }
    }

    pub(super) fn disconnect(&mut self, a: u8, b: u8) {
        for (a, b) in [(a, b), (b, a)] {
            if self.nodes.get_mut(&a).unwrap().connected.remove(&b) {
                self.input(a, Input::Disconnected { node: node(b) });
            }
        }
    }

    /// Adds a feed to the store of node `n` without publishing it.
    pub(super) fn insert_feed(&mut self, n: u8, feed: Vec<Signed>) {
        let attester = feed[0].statement().attester;
        let member = self.nodes.get_mut(&n).unwrap();
        member.memory.feeds.insert(attester, feed);
        let heads = vec![member.memory.head(&attester)];
        self.input(n, Input::LocalAppend { items: vec![], heads });
    }

    /// Adds an item on node `n`, as if its owner had signed or imported it.
    pub(super) fn append_locally(&mut self, n: u8, item: UnverifiedEvidence) {
        let attester = item.attester();
        let member = self.nodes.get_mut(&n).unwrap();
        member.memory.ingest(item.clone());
        let heads = vec![member.memory.head(&attester)];
        self.input(n, Input::LocalAppend { items: vec![item], heads });
    }

    pub(super) fn input(&mut self, n: u8, input: Input) {
        let effects = self.nodes.get_mut(&n).unwrap().peer.handle(input, Time(self.now));
        for effect in effects {
            self.effect(n, effect);
        }
    }

    fn send(&mut self, to: u8, message: Message) {
        self.send_at(self.now + DELAY, to, message);
    }

    fn send_at(&mut self, at: u64, to: u8, message: Message) {
        let index = self.in_transit.partition_point(|(other, ..)| *other <= at);
        self.in_transit.insert(index, (at, to, message));
    }

    /// Starts downloading an archive with `count` pieces on node `n`.
    pub(super) fn download(&mut self, n: u8, nar: NarHash, count: u64) {
        let missing = (0..piece_count(count * PIECE_BYTES)).collect();
        self.input(n, Input::Download { nar, size: count * PIECE_BYTES, missing });
    }

    #[allow(clippy::too_many_lines, reason = "one arm for each effect")]
    fn effect(&mut self, n: u8, effect: Effect) {
        match effect {
            Effect::SendRequest { node, request_id, request } => {
                self.send(node.0[0], Message::Request { from: n, request_id, request });
            }
            Effect::SendResponse { reply_to, response: answer } => self.answer(n, reply_to, answer),
            Effect::Serve { reply_to, serve } => {
                let memory = &self.nodes[&n].memory;
                let items = match serve {
                    Serve::Have { nars } => {
                        let nars =
                            nars.into_iter().filter(|nar| memory.nars.contains(nar)).collect();
                        return self.answer(n, reply_to, Response::Have(nars));
                    }
                    Serve::Lookup(_) => return self.answer(n, reply_to, Response::Absent),
                    Serve::Statements { attester, from } => {
                        let feed = memory.feeds[&attester].iter().skip(from as usize).take(100);
                        feed.map(|signed| Evidence::Statement(signed.clone()).into()).collect()
                    }
                    Serve::Proofs { attester } => {
                        let proofs = memory.proofs.get(&attester).into_iter().flatten();
                        proofs.map(|proof| proof.clone().into()).collect()
                    }
                };
                self.answer(n, reply_to, Response::Items(items));
            }
            Effect::Ingest { task, items } => {
                let memory = &mut self.nodes.get_mut(&n).unwrap().memory;
                let about: BTreeSet<_> = items.iter().map(UnverifiedEvidence::attester).collect();
                let results = items.into_iter().map(|item| memory.ingest(item)).collect();
                let heads = about.iter().map(|attester| memory.head(attester)).collect();
                self.input(n, Input::Ingested { task, results, heads });
            }
            Effect::Forget { attester } => {
                let memory = &mut self.nodes.get_mut(&n).unwrap().memory;
                memory.feeds.remove(&attester);
                memory.proofs.remove(&attester);
            }
            Effect::DailyLimitReached { attester } => panic!("{attester} has reached its limit"),
            Effect::Publish { gossip } => self.send_gossip(n, n, GossipContent::Feeds(gossip)),
            Effect::PublishRebuildRequest { request } => {
                self.send_gossip(n, n, GossipContent::RebuildRequest(request.into()))
            }
            // Lookups are tested in rebuild_requests.rs, with a single state machine.
            Effect::LookupFinished { .. } => {}
            Effect::Relay { message, decision: relay } => {
                let (from, content) = self.undecided_gossip.remove(&(n, message)).unwrap();
                if relay == Relay::Accept {
                    self.send_gossip(n, from, content);
                }
            }
            Effect::DownloadPiece { task, node, nar, .. } => {
                let from = node.0[0];
                let start =
                    self.busy_until.get(&from).copied().unwrap_or_default().max(self.now + DELAY);
                let end = start + self.piece_millis.get(&from).copied().unwrap_or(10);
                let piece = match () {
                    () if !self.nodes[&from].memory.nars.contains(&nar) => PieceResult::Absent,
                    () if self.liars.contains(&from) => PieceResult::Corrupt,
                    () => PieceResult::Received { bytes: PIECE_BYTES },
                };
                *self.sent_pieces.entry(from).or_default() += 1;
                self.busy_until.insert(from, end);
                self.send_at(end + DELAY, n, Message::Piece { from, task, piece });
            }
            Effect::CancelPiece { task } => _ = self.cancelled.insert((n, task)),
            Effect::AddArchive { nar } => {
                self.nodes.get_mut(&n).unwrap().memory.nars.insert(nar);
                self.input(n, Input::ArchiveAdded { nar, result: Ok(()) });
            }
            Effect::Search { nar } => {
                self.searches += 1;
                for other in self.findable.clone() {
                    self.connect(n, other);
                }
                self.send(n, Message::Searched { nar });
            }
            Effect::DownloadFailed { nar, reason } => self.failed_downloads.push((n, nar, reason)),
            Effect::Disconnect { node, reason } => {
                self.disconnected.push((n, node.0[0], reason));
                self.disconnect(n, node.0[0]);
            }
        }
    }

    /// Responds to a request. `reply_to` encodes the requesting node and the request id.
    fn answer(&mut self, _n: u8, reply_to: u64, answer: Response) {
        self.answered_requests += 1;
        let (to, request_id) = ((reply_to >> 32) as u8, reply_to & 0xffff_ffff);
        self.send(to, Message::Answer { request_id, answer: Some(answer) });
    }

    fn send_gossip(&mut self, n: u8, from: u8, content: GossipContent) {
        self.nodes.get_mut(&n).unwrap().seen.insert(content.to_bytes());
        if self.gossip_is_lost {
            return;
        }
        for to in self.nodes[&n].connected.clone() {
            if to != from {
                self.send(to, Message::Gossip { from: n, content: content.clone() });
            }
        }
    }

    fn deliver(&mut self, to: u8, message: Message) {
        match message {
            Message::Request { from, request_id, request } => {
                if self.unresponsive.contains(&to) || !self.nodes[&to].connected.contains(&from) {
                    return;
                }
                let reply_to = u64::from(from) << 32 | request_id;
                self.input(to, Input::RequestReceived { node: node(from), reply_to, request });
            }
            Message::Piece { from, task, piece } => {
                let is_connected = self.nodes[&to].connected.contains(&from);
                if is_connected && !self.cancelled.remove(&(to, task)) {
                    self.input(to, Input::PieceFinished { task, result: piece });
                }
            }
            Message::Searched { nar } => self.input(to, Input::SearchEnded { nar }),
            Message::Answer { request_id, answer } => {
                self.input(to, Input::ResponseReceived { request_id, response: answer })
            }
            Message::Gossip { from, content } => {
                let member = self.nodes.get_mut(&to).unwrap();
                if !member.connected.contains(&from) || !member.seen.insert(content.to_bytes()) {
                    return;
                }
                self.next_message += 1;
                let message = self.next_message;
                self.undecided_gossip.insert((to, message), (from, content.clone()));
                let node = node(from);
                self.input(
                    to,
                    match content {
                        GossipContent::Feeds(gossip) => {
                            Input::GossipReceived { node, message, gossip: Some(gossip) }
                        }
                        GossipContent::RebuildRequest(request) => {
                            Input::RebuildRequestReceived { node, message, request: Some(request) }
                        }
                    },
                );
            }
        }
    }

    /// Advances the clock by `millis` milliseconds.
    pub(super) fn run(&mut self, millis: u64) {
        let end = self.now + millis;
        loop {
            let message = self.in_transit.front().map(|(at, ..)| *at);
            let wake = self
                .nodes
                .values()
                .filter_map(|member| member.peer.next_tick())
                .map(|at| at.0)
                .min();
            let Some(at) = message.into_iter().chain(wake).min().filter(|at| *at <= end) else {
                break;
            };
            self.now = self.now.max(at);
            if message == Some(at) {
                let (_, to, message) = self.in_transit.pop_front().unwrap();
                self.deliver(to, message);
            } else {
                let due =
                    |member: &TestNode| member.peer.next_tick().is_some_and(|wake| wake.0 <= at);
                let due: Vec<u8> =
                    self.nodes.iter().filter(|(_, m)| due(m)).map(|(n, _)| *n).collect();
                due.into_iter().for_each(|n| self.input(n, Input::Tick));
            }
        }
        self.now = end;
    }

    /// Returns the length of an attester's feed on each node, in node order.
    pub(super) fn feed_lens(&self, attester: u8) -> Vec<usize> {
        self.nodes
            .values()
            .map(|m| m.memory.feeds.get(&key(attester)).map_or(0, Vec::len))
            .collect()
    }

    /// Returns the nodes that have a proof of an attester's equivocation.
    pub(super) fn nodes_with_proof(&self, attester: u8) -> Vec<u8> {
        let proof = |member: &TestNode| {
            let proofs = member.memory.proofs.get(&key(attester)).into_iter().flatten();
            proofs.into_iter().any(|proof| matches!(proof, Evidence::Equivocation(_)))
        };
        self.nodes.iter().filter(|(_, member)| proof(member)).map(|(n, _)| *n).collect()
    }
}
