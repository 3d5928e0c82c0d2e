//! Tests one state machine with random inputs. The state machine must finish everything that it
//! starts, and stay within its limits.
//!
//! The simulated node that runs the state machine is honest. It verifies and stores evidence, and
//! reports the results of downloads and searches, but possibly late. The peers may send anything,
//! including numbers that are close to overflowing.

use std::collections::{BTreeMap, BTreeSet};

use proptest::{collection::vec, option, prelude::*, sample::select};
use protocol::{
    evidence::{Evidence, Revocation, UnverifiedEvidence},
    id::{ActionId, NarHash, StatementId},
    limits::PIECE_BYTES,
    message::{FeedHead, Gossip, KnownAction, ProofsDigest, Request, Response},
    rebuild_request::{RebuildRequest, UnverifiedRebuildRequest},
    statement::{Signed, Statement, Unverified},
    time::Time,
};
use replication::{DownloadError, Effect, Input, LookupKey, PieceResult, Relay, Serve, limits};

use super::{
    CheckedReplicator, connection, feed, key, millis, node, rebuild_requests::action, signing_key,
    statement, world::Memory,
};

/// An event. Indexes refer to pending items, and wrap around if they are too large.
#[derive(Debug, Clone)]
enum Step {
    Connected(u8),
    Disconnected(u8),
    RequestReceived(u8, Request),
    ResponseReceived(usize, Option<Response>),
    /// A response to a request that may never have been sent.
    ResponseTo(u64, Response),
    GossipReceived(u8, Option<Vec<UnverifiedEvidence>>),
    RebuildRequested(u8, Option<UnverifiedRebuildRequest>),
    RequestRebuild(u64),
    LocalAppend(u8),
    Lookup(LookupKey),
    Follow(BTreeSet<u8>),
    Want(u8, u64),
    Unwant(u8),
    /// The node has finished processing a batch. The next three events report a finished piece
    /// request, archive import and search, respectively.
    Kept(usize),
    Piece(usize, PieceResult),
    Admitted(usize, Result<(), DownloadError>),
    Searched(usize),
    Wait(u64),
}

/// Small numbers, and numbers that might cause an overflow.
fn number() -> impl Strategy<Value = u64> + Clone {
    select(vec![0, 1, 2, 3, 4, 63, 64, 65, 1 << 32, 1 << 53, u64::MAX / 2, u64::MAX - 1, u64::MAX])
}

fn attester() -> impl Strategy<Value = u8> + Clone {
    // Attesters 7 and 8 are followed initially.
    7_u8..=10
}

/// Returns two short feeds by the same attester: the original and a fork.
fn feed_and_fork(attester: u8) -> [Vec<Signed>; 2] {
    [feed(attester, 4, None), feed(attester, 4, Some((2, 1)))]
}

fn evidence() -> impl Strategy<Value = UnverifiedEvidence> + Clone {
    let honest = (attester(), 0_usize..2, 0_usize..4);
    let honest = honest.prop_map(|(who, fork, place)| statement(&feed_and_fork(who)[fork][place]));
    let any_position = (attester(), number(), any::<bool>()).prop_map(|(who, seq, forged)| {
        let template = feed_and_fork(who)[0][1].statement().clone();
        let signed = Statement { seq: seq.max(1), ..template }.sign(&signing_key(who)).unwrap();
        let mut bytes = signed.bytes().to_vec();
        bytes[5] ^= u8::from(forged);
        UnverifiedEvidence::Statement(Unverified::from_bytes(&bytes).unwrap())
    });
    let revocation = (attester(), number()).prop_map(|(who, from)| {
        UnverifiedEvidence::from(Evidence::Revocation(Revocation::sign(&signing_key(who), from)))
    });
    prop_oneof![4 => honest, 2 => any_position, 1 => revocation]
}

fn head() -> impl Strategy<Value = FeedHead> {
    let digest =
        ProofsDigest::from_proofs([&Evidence::Revocation(Revocation::sign(&signing_key(7), 0))]);
    let last = select(vec![
        StatementId::from_bytes([0; 32]),
        feed_and_fork(7)[0][3].id(),
        feed_and_fork(7)[1][3].id(),
    ]);
    let proofs = select(vec![ProofsDigest::default(), digest]);
    let head = |(who, len, last, proofs)| FeedHead { attester: key(who), len, last, proofs };
    (attester(), number(), last, proofs).prop_map(head)
}

fn request() -> impl Strategy<Value = Request> {
    prop_oneof![
        option::of(attester()).prop_map(|after| Request::Heads { after: after.map(key) }),
        (attester(), number())
            .prop_map(|(who, from)| Request::Statements { attester: key(who), from }),
        attester().prop_map(|who| Request::Proofs { attester: key(who) }),
        nars().prop_map(|nars| Request::Have { nars }),
        (1_u8..4).prop_map(|n| Request::Action { action: action(n).id() }),
        (1_u8..4).prop_map(|n| Request::Log { action: action(n).id() }),
    ]
}

fn nar(n: u8) -> NarHash {
    NarHash::from_bytes([n; 32])
}

fn nars() -> impl Strategy<Value = Vec<NarHash>> {
    prop::collection::btree_set(1_u8..5, 0..4).prop_map(|nars| nars.into_iter().map(nar).collect())
}

fn answer() -> impl Strategy<Value = Response> {
    let feed = (attester(), 0_usize..2, 0_usize..4).prop_map(|(who, fork, from)| {
        Response::Items(feed_and_fork(who)[fork][from..].iter().map(statement).collect())
    });
    prop_oneof![
        3 => (vec(head(), 0..4), any::<bool>()).prop_map(|(heads, more)| Response::Heads { heads, more }),
        3 => feed,
        2 => vec(evidence(), 0..4).prop_map(Response::Items),
        3 => nars().prop_map(Response::Have),
        1 => (1_u8..4, number()).prop_map(|(n, size)| {
            Response::Action(Box::new(KnownAction { action: action(n), name: None, sizes: vec![size] }))
        }),
        1 => number().prop_map(|before| Response::Log { end: b"log".to_vec(), before }),
        1 => Just(Response::Absent),
        1 => Just(Response::Busy),
    ]
}

fn rebuild_request() -> impl Strategy<Value = UnverifiedRebuildRequest> {
    (attester(), number(), any::<bool>()).prop_map(|(who, number, forged)| {
        let actions = (1..3).map(|n| ActionId::from_bytes([n; 32]));
        let mut bytes = RebuildRequest::sign(&signing_key(who), number, actions).to_bytes();
        if forged {
            *bytes.last_mut().unwrap() ^= 1;
        }
        UnverifiedRebuildRequest::from_bytes(&bytes).unwrap()
    })
}

fn step() -> impl Strategy<Value = Step> {
    let other = || 2_u8..7;
    let lookup = (1_u8..4, any::<bool>()).prop_map(|(n, log)| match log {
        true => LookupKey::Log(action(n).id()),
        false => LookupKey::Action(action(n).id()),
    });
    let piece = select(vec![
        PieceResult::Received { bytes: 0 },
        PieceResult::Received { bytes: PIECE_BYTES },
        PieceResult::Absent,
        PieceResult::Busy,
        PieceResult::Corrupt,
        PieceResult::Failed,
        PieceResult::Disk,
    ]);
    let millis = select(vec![0, 1, 49, 50, 1000, 5000, 10_000, 30_000, 60_000, 120_000, 600_000]);
    prop_oneof![
        6 => other().prop_map(Step::Connected),
        2 => other().prop_map(Step::Disconnected),
        3 => (other(), request()).prop_map(|(n, request)| Step::RequestReceived(n, request)),
        12 => (0_usize..50, option::weighted(0.9, answer())).prop_map(|(n, a)| Step::ResponseReceived(n, a)),
        1 => (number(), answer()).prop_map(|(n, answer)| Step::ResponseTo(n, answer)),
        6 => (other(), option::weighted(0.95, vec(evidence(), 0..4))).prop_map(|(n, g)| Step::GossipReceived(n, g)),
        2 => (other(), option::weighted(0.9, rebuild_request())).prop_map(|(n, request)| Step::RebuildRequested(n, request)),
        1 => number().prop_map(Step::RequestRebuild),
        1 => attester().prop_map(Step::LocalAppend),
        2 => lookup.prop_map(Step::Lookup),
        1 => prop::collection::btree_set(attester(), 0..3).prop_map(Step::Follow),
        3 => (1_u8..5, 0_u64..6).prop_map(|(n, pieces)| Step::Want(n, pieces)),
        1 => (1_u8..5).prop_map(Step::Unwant),
        6 => (0_usize..20).prop_map(Step::Kept),
        6 => (0_usize..50, piece).prop_map(|(n, piece)| Step::Piece(n, piece)),
        2 => (0_usize..5, select(vec![Ok(()), Err(DownloadError::Corrupt), Err(DownloadError::Disk)]))
            .prop_map(|(n, result)| Step::Admitted(n, result)),
        2 => (0_usize..5).prop_map(Step::Searched),
        4 => millis.prop_map(Step::Wait),
    ]
}

/// The state machine, its node, and all pending operations.
struct TestNode {
    peer: CheckedReplicator,
    memory: Memory,
    now: u64,
    last_id: u64,
    connected: BTreeSet<u8>,
    /// Pending requests, each with the peer that was asked.
    requests: BTreeMap<u64, u8>,
    /// Batches that are being stored.
    batches: BTreeMap<u64, Vec<UnverifiedEvidence>>,
    pieces: BTreeSet<u64>,
    wanted: BTreeSet<NarHash>,
    additions: BTreeSet<NarHash>,
    searches: BTreeSet<NarHash>,
    lookups: BTreeSet<LookupKey>,
    /// Gossip messages that are waiting for a decision.
    undecided_gossip: BTreeSet<u64>,
    /// Requests from peers that are waiting for a response.
    received_requests: BTreeSet<u64>,
}

fn nth<T: Copy + Ord>(items: impl IntoIterator<Item = T>, n: usize) -> Option<T> {
    let all: Vec<T> = items.into_iter().collect();
    (!all.is_empty()).then(|| all[n % all.len()])
}

impl TestNode {
    fn new() -> Self {
        Self {
            peer: CheckedReplicator::new([key(7), key(8)]),
            memory: Memory::default(),
            now: 0,
            last_id: 0,
            connected: BTreeSet::new(),
            requests: BTreeMap::new(),
            batches: BTreeMap::new(),
            pieces: BTreeSet::new(),
            wanted: BTreeSet::new(),
            additions: BTreeSet::new(),
            searches: BTreeSet::new(),
            lookups: BTreeSet::new(),
            undecided_gossip: BTreeSet::new(),
            received_requests: BTreeSet::new(),
        }
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    #[allow(clippy::too_many_lines, reason = "one arm for each step")]
    fn step(&mut self, step: Step) {
        let input = match step {
            Step::Connected(n) if self.connected.insert(n) => connection(node(n)),
            Step::Disconnected(n) if self.connected.remove(&n) => {
                self.requests.retain(|_, of| *of != n);
                Input::Disconnected { node: node(n) }
            }
            Step::RequestReceived(n, request) if self.connected.contains(&n) => {
                let reply_to = self.next_id();
                self.received_requests.insert(reply_to);
                Input::RequestReceived { node: node(n), reply_to, request }
            }
            Step::ResponseReceived(n, answer) => {
                let Some(request_id) = nth(self.requests.keys().copied(), n) else { return };
                self.requests.remove(&request_id);
                Input::ResponseReceived { request_id, response: answer }
            }
            Step::ResponseTo(request_id, answer) => {
                self.requests.remove(&request_id);
                Input::ResponseReceived { request_id, response: Some(answer) }
            }
            Step::GossipReceived(n, items) if self.connected.contains(&n) => {
                let message = self.next_id();
                self.undecided_gossip.insert(message);
                Input::GossipReceived { node: node(n), message, gossip: items.map(Gossip) }
            }
            Step::RebuildRequested(n, request) if self.connected.contains(&n) => {
                let message = self.next_id();
                self.undecided_gossip.insert(message);
                Input::RebuildRequestReceived { node: node(n), message, request }
            }
            Step::RequestRebuild(number) => Input::LocalRebuildRequest {
                request: RebuildRequest::sign(&signing_key(7), number, []),
            },
            Step::LocalAppend(who) => {
                let next = self.memory.feeds.get(&key(who)).map_or(0, Vec::len);
                let Some(item) = feed_and_fork(who)[0].get(next).map(statement) else { return };
                self.memory.ingest(item.clone());
                Input::LocalAppend { items: vec![item], heads: vec![self.memory.head(&key(who))] }
            }
            Step::Lookup(sought) => {
                self.lookups.insert(sought);
                Input::Lookup { lookup: sought }
            }
            Step::Follow(who) => Input::Follow { attesters: who.into_iter().map(key).collect() },
            Step::Want(n, pieces) => {
                self.wanted.insert(nar(n));
                Input::Download {
                    nar: nar(n),
                    size: pieces * PIECE_BYTES,
                    missing: (0..pieces).collect(),
                }
            }
            Step::Unwant(n) => {
                self.wanted.remove(&nar(n));
                self.additions.remove(&nar(n));
                Input::CancelDownload { nar: nar(n) }
            }
            Step::Kept(n) => {
                let Some(task) = nth(self.batches.keys().copied(), n) else { return };
                let items = self.batches.remove(&task).unwrap();
                let about: BTreeSet<_> = items.iter().map(UnverifiedEvidence::attester).collect();
                let results = items.into_iter().map(|item| self.memory.ingest(item)).collect();
                let heads = about.iter().map(|attester| self.memory.head(attester)).collect();
                Input::Ingested { task, results, heads }
            }
            Step::Piece(n, piece) => {
                let Some(task) = nth(self.pieces.iter().copied(), n) else { return };
                self.pieces.remove(&task);
                Input::PieceFinished { task, result: piece }
            }
            Step::Admitted(n, result) => {
                let Some(nar) = nth(self.additions.iter().copied(), n) else { return };
                self.additions.remove(&nar);
                if result.is_ok() {
                    self.wanted.remove(&nar);
                }
                Input::ArchiveAdded { nar, result }
            }
            Step::Searched(n) => {
                let Some(nar) = nth(self.searches.iter().copied(), n) else { return };
                self.searches.remove(&nar);
                Input::SearchEnded { nar }
            }
            Step::Wait(millis) => return self.wait(millis),
            // Skip events that do not fit the connection state, such as a message from a
            // disconnected peer.
            Step::Connected(_)
            | Step::Disconnected(_)
            | Step::RequestReceived(..)
            | Step::GossipReceived(..)
            | Step::RebuildRequested(..) => return,
        };
        self.input(input);
    }

    fn input(&mut self, input: Input) {
        let effects = self.peer.handle(input, Time(self.now));
        effects.into_iter().for_each(|effect| self.effect(effect));
        let status = self.peer.status();
        assert!(
            self.batches.len()
                <= limits::VERIFICATIONS_MAX + limits::FEED_REQUESTS_MAX + status.connected,
            "{}",
            self.batches.len()
        );
        assert!(self.pieces.len() <= limits::PIECE_REQUESTS_MAX);
        assert_eq!(status.downloads, self.wanted.len());
        assert_eq!(status.connected, self.connected.len());
    }

    fn effect(&mut self, effect: Effect) {
        match effect {
            Effect::SendRequest { node, request_id, .. } => {
                let [n, ..] = node.0;
                assert!(self.connected.contains(&n), "{n} is not connected");
                assert_eq!(self.requests.insert(request_id, n), None);
            }
            Effect::SendResponse { reply_to, .. } => {
                assert!(self.received_requests.remove(&reply_to))
            }
            Effect::Serve { reply_to, serve } => {
                assert!(self.received_requests.remove(&reply_to));
                if let Serve::Statements { attester, from } = serve {
                    assert!(from < self.memory.head(&attester).len);
                }
            }
            Effect::Ingest { task, items } => assert_eq!(self.batches.insert(task, items), None),
            Effect::Publish { gossip: Gossip(items) } => {
                items
                    .into_iter()
                    .for_each(|item| drop(item.verify().expect("published evidence is valid")));
            }
            Effect::PublishRebuildRequest { .. } => {}
            Effect::Forget { .. } | Effect::DailyLimitReached { .. } => {
                panic!("a few statements reach no limit")
            }
            Effect::LookupFinished { lookup: sought, .. } => assert!(self.lookups.remove(&sought)),
            Effect::Relay { message, decision: Relay::Accept | Relay::Ignore | Relay::Reject } => {
                assert!(self.undecided_gossip.remove(&message), "two decisions about one message");
            }
            Effect::DownloadPiece { task, nar, .. } => {
                assert!(self.wanted.contains(&nar) && self.pieces.insert(task));
            }
            Effect::CancelPiece { task } => _ = self.pieces.remove(&task),
            Effect::AddArchive { nar } => {
                assert!(self.wanted.contains(&nar) && self.additions.insert(nar))
            }
            // A cancelled download may start again before its earlier search has ended.
            Effect::Search { nar } => _ = self.searches.insert(nar),
            Effect::DownloadFailed { nar, .. } => {
                assert!(self.wanted.remove(&nar));
                self.additions.remove(&nar);
            }
            Effect::Disconnect { node, .. } => {
                let [n, ..] = node.0;
                self.connected.remove(&n);
                self.requests.retain(|_, of| *of != n);
            }
        }
    }

    /// Advances the clock and delivers each tick when it is due.
    fn wait(&mut self, millis: u64) {
        let end = self.now + millis;
        while let Some(Time(due)) = self.peer.next_tick().filter(|due| due.0 <= end) {
            self.now = self.now.max(due);
            self.input(Input::Tick);
        }
        self.now = end;
    }

    /// Finishes all of the node's pending work. The peers do not send anything in the meantime.
    fn finish(&mut self) {
        for _ in 0..100 {
            while !self.batches.is_empty() {
                self.step(Step::Kept(0));
            }
            while !self.pieces.is_empty() {
                self.step(Step::Piece(0, PieceResult::Failed));
            }
            while !self.additions.is_empty() {
                self.step(Step::Admitted(0, Err(DownloadError::Corrupt)));
            }
            while !self.searches.is_empty() {
                self.step(Step::Searched(0));
            }
            self.wait(millis(limits::REQUEST_TIMEOUT));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, ..ProptestConfig::default() })]

    #[test]
    fn random_inputs_leave_nothing_pending(steps in vec(step(), 1..150)) {
        let mut test_node = TestNode::new();
        steps.into_iter().for_each(|step| test_node.step(step));
        test_node.finish();
        prop_assert!(test_node.received_requests.is_empty(), "a request has no response");
        prop_assert!(test_node.undecided_gossip.is_empty(), "gossip is still waiting for a decision: {:?}", test_node.undecided_gossip);
        prop_assert!(test_node.lookups.is_empty(), "lookups never end: {:?}", test_node.lookups);
        prop_assert!(test_node.wanted.is_empty(), "downloads never end: {:?}", test_node.wanted);
        prop_assert_eq!(test_node.peer.status().missing, 0, "the node never gives up on missing statements");
        prop_assert_eq!(test_node.peer.status().outbox, 0);
    }
}
