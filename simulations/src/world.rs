//! A simulated world, which consists of nodes, the messages between them, and faults, in virtual
//! time.
//!
//! ```text
//! Scenario, Seed ─▶ World ── Event ──▶ Input ─▶ Replicator ─▶ Effect ──▶ Event …
//!                                                           └─▶ invariants
//! ```
//!
//! * `deeds.rs`: carries out the effects that each node's state machine requests, as a real node's
//!   driver does.
//! * `builders.rs`: builds and attestations, both honest and wrong.
//! * `rebuilders.rs`: rebuilds of attested and requested actions.
//! * `hostile.rs`: the behaviour of hostile nodes.
//! * `troubles.rs`: connections, restarts and other faults.
//!
//! There is one thread and one event queue. Events are ordered by time, with ties broken by
//! creation order. The seed is the only source of randomness. The simulation never reads a real
//! clock, and never depends on the iteration order of a hash table.

mod builders;
mod deeds;
mod hostile;
mod rebuilders;
mod troubles;

use std::{
    any::Any,
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use protocol::{
    evidence::UnverifiedEvidence,
    id::{ActionId, NarHash},
    key::AttesterKey,
    limits::PIECE_BYTES,
    message::{Request, Response},
};
use replication::{IngestResult, Input, PieceResult};
use trust::verdict::Outcome;

use self::{builders::Builder, rebuilders::Rebuilder};
use crate::{
    builds::{Execution, Graph, archive},
    faults::{self, FaultEvent},
    invariants::{self, Violation},
    judge::Rules,
    measures::Measures,
    network::Network,
    node::{GossipMessage, Node},
    notary::{SignatureCache, VerifiedStatement},
    scenario::{BuilderKind, Fault, HostileKind, Scenario},
    seed::Seed,
    trace::Trace,
    variant::Variant,
};

/// Interval at which every node's limits are checked, in milliseconds.
const LIMITS_CHECK_INTERVAL: u64 = 5_000;

/// Counters that describe what happened in one or more worlds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Report {
    /// Number of events that were handled.
    pub events: u64,
    /// Number of messages that arrived.
    pub messages: u64,
    /// Number of statements and proofs that were new to a node, and were therefore stored.
    pub stored: u64,
    /// Number of outputs that nodes accepted.
    pub accepted: u64,
    /// Number of peers that were banned for misbehaviour.
    pub banned: u64,
    /// Number of signatures that were verified. Each distinct statement is verified only once, and
    /// statements that were signed by simulated builders are not verified.
    pub signatures: u64,
    /// Number of actions that rebuilders executed.
    pub rebuilt: u64,
    /// Number of copied attestations that rebuilders detected.
    pub copies: u64,
}

impl std::ops::AddAssign for Report {
    fn add_assign(&mut self, other: Self) {
        self.events += other.events;
        self.messages += other.messages;
        self.stored += other.stored;
        self.accepted += other.accepted;
        self.banned += other.banned;
        self.signatures += other.signatures;
        self.rebuilt += other.rebuilt;
        self.copies += other.copies;
    }
}

/// An invariant violation and the time at which it occurred.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("event {event}, at {seconds}.{millis:03} s", seconds = at / 1000, millis = at % 1000)]
pub struct Failure {
    /// The number of the event.
    pub event: u64,
    /// The time of the event, in milliseconds.
    pub at: u64,
    #[source]
    pub violation: Violation,
}

/// An event in a world.
#[derive(Debug)]
enum Event {
    /// A state machine's timer expires.
    Tick { node: usize },
    /// A message arrives, if its connection still exists.
    Message { node: usize, from: usize, connection: u64, message: Message },
    /// A disk write has completed.
    Written { node: usize, life: u32, write: Write },
    /// A search for an archive has finished.
    SearchEnded { node: usize, life: u32, nar: NarHash },
    /// A node dials another node.
    Dial { node: usize, other: usize, life: u32, wait: u64 },
    /// A node notices that a connection is broken.
    Broken { node: usize, other: usize, connection: u64 },
    /// A builder executes the action with this index.
    Build { builder: usize, index: usize },
    /// A builder switches to a new key.
    Succeed { builder: usize },
    /// A builder's key is revoked on a node, either by its owner or by a thief.
    Revoke { builder: usize, node: usize, owner: bool },
    /// A rebuilder checks for new work.
    CheckForWork { node: usize, life: u32 },
    /// A rebuilder has executed an action.
    Rebuilt { node: usize, life: u32, action: ActionId },
    /// A builder requests rebuilds of the actions that it has not accepted.
    RequestRebuilds { node: usize },
    /// A hostile node acts unprompted.
    HostileAction { node: usize },
    /// A node retries an archive download.
    Download { node: usize, action: ActionId },
    /// A fault begins or ends.
    Fault(FaultEvent),
    /// The fault phase ends.
    Calm,
    /// The limits of all nodes are checked.
    CheckLimits,
}

/// A message between two nodes.
#[derive(Debug)]
enum Message {
    Request {
        request_id: u64,
        request: Request,
    },
    Response {
        request_id: u64,
        response: Response,
    },
    Gossip(Arc<GossipMessage>),
    /// A piece of an archive, or a notice that the request for it failed.
    Piece {
        task: u64,
        piece: PieceResult,
    },
}

/// A write operation on a disk.
#[derive(Debug)]
enum Write {
    /// Verify and store evidence from a peer.
    Ingest { task: u64, items: Vec<UnverifiedEvidence> },
    /// Store a statement by this node's builder, and publish it afterwards if `publish` is `true`.
    OwnStatement { builder: usize, statement: Arc<VerifiedStatement>, publish: bool },
    /// Add an archive to the store after all of its pieces have arrived.
    AddArchive { nar: NarHash },
}

/// An event and its time.
#[derive(Debug)]
struct ScheduledEvent {
    at: u64,
    number: u64,
    event: Event,
}

impl PartialEq for ScheduledEvent {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.number) == (other.at, other.number)
    }
}

impl Eq for ScheduledEvent {}

impl PartialOrd for ScheduledEvent {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ScheduledEvent {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at, self.number).cmp(&(other.at, other.number))
    }
}

/// A simulated world. See the module documentation.
#[derive(Debug)]
pub struct World<'w> {
    scenario: &'w Scenario,
    variant: Option<Variant>,
    trace: Trace<'w>,
    now: u64,
    events: BinaryHeap<Reverse<ScheduledEvent>>,
    /// Number of events that have been scheduled so far.
    number: u64,
    nodes: Vec<Node>,
    builders: Vec<Builder>,
    network: Network,
    signatures: SignatureCache,
    /// The result that a correct engine produces for each action. `faulty` contains the results
    /// that a faulty engine produces.
    correct: Vec<Execution>,
    faulty: Vec<Execution>,
    /// All actions, with their correct results.
    actions: BTreeMap<ActionId, Execution>,
    rebuilders: BTreeMap<usize, Rebuilder>,
    /// Attestations that rebuilders have recognised as copies.
    copies: BTreeSet<(AttesterKey, ActionId)>,
    seed: Seed,
    /// Follow-up inputs triggered by the current input. They are handled once that input has been
    /// processed.
    next_inputs: VecDeque<(usize, Input)>,
    handling: bool,
    connections: u64,
    report: Report,
    /// `true` if an honest node has accepted wrong outputs.
    fooled: bool,
    violation: Option<Violation>,
    measures: Option<Measures>,
}

impl<'w> World<'w> {
    /// Creates the world for a scenario and a seed. If `variant` is set, all nodes have that bug.
    pub fn new(
        scenario: &'w Scenario,
        seed: u64,
        variant: Option<Variant>,
        trace: Trace<'w>,
    ) -> Self {
        let root = Seed(seed);
        let mut seed = root.for_purpose(1);
        let graph = Graph::random(scenario.actions, &mut seed);
        let faulty_action = seed.below(scenario.actions);
        let (right, wrong) = (graph.execute(None), graph.execute(Some(faulty_action)));
        let with_truth =
            |e: &Execution| (e.action, Execution { outputs: e.truth.clone(), ..e.clone() });
        let actions = right.iter().chain(&wrong).map(with_truth).collect();
        let builders = builders::create_builders(scenario);
        let attesters = builders.iter().map(Builder::to_attester).collect();
        let rules = Rules::new(&scenario.policy, attesters, variant);
        let follow: BTreeSet<AttesterKey> =
            builders.iter().map(|builder| builder.attester).collect();
        let mut nodes = Vec::new();
        let hostile =
            scenario.hostile.iter().flat_map(|group| std::iter::repeat_n(group.kind, group.count));
        let kinds = std::iter::repeat_n(None, scenario.nodes).chain(hostile.map(Some));
        for (n, kind) in kinds.enumerate() {
            let builds_well = builders.get(n).is_none_or(|builder| builder.kind.is_honest());
            let most = scenario.network.drift as i64;
            let drift = seed.between([0, 2 * scenario.network.drift]) as i64 - most;
            nodes.push(Node::new(&rules, &follow, kind, kind.is_none() && builds_well, drift));
        }
        let network = Network::new(&scenario.network, nodes.len(), root.for_purpose(2));
        let mut world = Self {
            scenario,
            variant,
            trace,
            now: 0,
            events: BinaryHeap::new(),
            number: 0,
            nodes,
            builders,
            network,
            signatures: SignatureCache::default(),
            correct: right,
            faulty: wrong,
            actions,
            rebuilders: BTreeMap::new(),
            copies: BTreeSet::new(),
            seed,
            next_inputs: VecDeque::new(),
            handling: false,
            connections: 0,
            report: Report::default(),
            fooled: false,
            violation: None,
            measures: None,
        };
        world.connect_nodes();
        world.plan_builds();
        for (at, fault) in faults::plan(scenario, &mut root.for_purpose(3)) {
            world.schedule_at(at, Event::Fault(fault));
        }
        world.schedule_at(scenario.trouble * 1000, Event::Calm);
        world.schedule_at(LIMITS_CHECK_INTERVAL, Event::CheckLimits);
        world
    }

    /// Runs the world up to event number `until`, or to completion. At the end, also checks the
    /// expected result.
    pub fn run(&mut self, until: Option<u64>) -> Result<Report, Failure> {
        let end = (self.scenario.trouble + self.scenario.calm) * 1000;
        let has_events = |events: &BinaryHeap<Reverse<ScheduledEvent>>| {
            events.peek().is_some_and(|Reverse(due)| due.at < end)
        };
        while has_events(&self.events)
            && let Some(Reverse(due)) = self.events.pop()
        {
            self.now = due.at;
            self.report.events += 1;
            self.handle_event(due.event);
            self.take_violation()?;
            if until == Some(self.report.events) && has_events(&self.events) {
                return Ok(self.report);
            }
        }
        self.now = end;
        let expect = &self.scenario.expect;
        let result = invariants::check_result(&self.nodes, &self.correct, expect, self.fooled);
        self.check(result);
        if expect.copies.is_some() {
            let [counting, all] = self.votes(BuilderKind::copies);
            self.check(invariants::check_copies(counting, all, expect));
        }
        self.take_violation()?;
        self.report.signatures = self.signatures.checks;
        Ok(self.report)
    }

    /// Runs the world to completion, and returns the measurements.
    pub fn measure(mut self) -> Result<Measures, Failure> {
        self.measures = Some(Measures::default());
        self.run(None)?;
        let (copies, own) = (self.votes(BuilderKind::copies), self.votes(BuilderKind::is_honest));
        Ok(Measures { copies, executed_votes: own, ..self.measures.take().unwrap_or_default() })
    }

    /// Counts the votes of all builders whose kind satisfies `kinds`, on all honest nodes. Returns
    /// the number of votes that count, and the total number of votes.
    fn votes(&self, kinds: fn(BuilderKind) -> bool) -> [u64; 2] {
        let [mut counting, mut all] = [0; 2];
        let mut voters: BTreeMap<ActionId, BTreeSet<AttesterKey>> = BTreeMap::new();
        for (n, builder) in
            self.builders.iter().enumerate().filter(|(_, builder)| kinds(builder.kind))
        {
            for record in builder.keys().flat_map(|key| self.nodes[n].disk.entries(key)) {
                if let Some(record) = &record.claim {
                    voters.entry(record.action).or_default().insert(record.attester);
                }
            }
        }
        for (action, attesters) in &voters {
            for node in self.nodes.iter().filter(|node| node.honest && !node.gone) {
                counting += node.judge.voters(action).intersection(attesters).count() as u64;
                all += attesters.len() as u64;
            }
        }
        [counting, all]
    }

    /// Returns the state of all nodes, with one line per node.
    pub fn state(&self) -> String {
        let mut lines = String::new();
        for (n, node) in self.nodes.iter().enumerate() {
            let status = node.replicator.status();
            let state = match (node.up, node.hostile) {
                (false, _) => "down".to_owned(),
                (true, Some(kind)) => format!("{kind:?}").to_lowercase(),
                (true, None) => "up".to_owned(),
            };
            let builds = self.builders.get(n).map_or("", |builder| builder.name.as_str());
            lines.push_str(&format!(
                "n{n:<3} {state:<9} {builds:<9} connected {:>3}  statements {:>4}  missing {:>3}  accepted {:>3}\n",
                node.links.len(),
                status.statements,
                status.missing,
                node.judge.accepted.len(),
            ));
        }
        lines
    }

    fn take_violation(&mut self) -> Result<(), Failure> {
        match self.violation.take() {
            None => Ok(()),
            Some(violation) => Err(Failure { event: self.report.events, at: self.now, violation }),
        }
    }

    /// Records a violation, unless one has already been recorded.
    fn check(&mut self, result: Result<(), Violation>) {
        if let Err(violation) = result {
            self.violation.get_or_insert(violation);
        }
    }

    fn log<D: std::fmt::Display>(&mut self, node: usize, description: impl FnOnce() -> D) {
        self.trace.line(self.report.events, self.now, node, description);
    }

    fn schedule_at(&mut self, at: u64, event: Event) {
        self.number += 1;
        self.events.push(Reverse(ScheduledEvent { at, number: self.number, event }));
    }

    fn schedule_after(&mut self, millis: u64, event: Event) {
        self.schedule_at(self.now + millis, event);
    }

    /// Returns `true` if a message that was sent over this connection can still arrive.
    fn arrives(&self, node: usize, from: usize, connection: u64) -> bool {
        self.nodes[node].links.get(&from) == Some(&connection) && self.network.reaches(node, from)
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Tick { node } => {
                if self.nodes[node].next_tick == Some(self.now) {
                    self.nodes[node].next_tick = None;
                    self.input(node, Input::Tick);
                }
            }
            Event::Message { node, from, connection, message } => {
                if self.arrives(node, from, connection) {
                    self.on_message(node, from, connection, message);
                }
            }
            Event::Written { node, life, write } => {
                if self.is_running(node, life) {
                    self.on_write_finished(node, write);
                }
            }
            Event::SearchEnded { node, life, nar } => {
                if self.is_running(node, life) {
                    self.connect_to_providers(node, nar);
                    self.input(node, Input::SearchEnded { nar });
                }
            }
            Event::Dial { node, other, life, wait } => {
                if self.is_running(node, life) {
                    self.dial(node, other, wait);
                }
            }
            Event::Broken { node, other, connection } => {
                self.on_connection_broken(node, other, connection)
            }
            Event::Build { builder, index } => self.build(builder, index),
            Event::Succeed { builder } => self.start_succession(builder),
            Event::Revoke { builder, node, owner } => self.revoke(builder, node, owner),
            Event::CheckForWork { node, life } => {
                if self.is_running(node, life) {
                    self.check_for_work(node);
                }
            }
            Event::Rebuilt { node, life, action } => {
                if self.is_running(node, life) {
                    self.on_rebuilt(node, action);
                }
            }
            Event::RequestRebuilds { node } => self.request_rebuilds(node),
            Event::HostileAction { node } => self.act_hostile(node),
            Event::Download { node, action } => self.download(node, &action),
            Event::Fault(fault) => self.apply_fault(fault),
            Event::Calm => self.end_faults(),
            Event::CheckLimits => self.check_limits(),
        }
    }

    fn on_message(&mut self, node: usize, from: usize, connection: u64, message: Message) {
        match message {
            Message::Request { request_id, request } => {
                self.count_message(|| request.to_bytes().len());
                if let Some(measures) = &mut self.measures {
                    measures.requests += 1;
                }
                self.on_request(node, from, connection, request_id, request);
            }
            Message::Response { request_id, response } => {
                self.count_message(|| response.to_bytes().len());
                self.log(node, || {
                    let description = deeds::describe_response(&response);
                    format!("receives a response from n{from}: {description}")
                });
                let response = Some(response);
                self.input(node, Input::ResponseReceived { request_id, response });
            }
            Message::Gossip(message) => {
                self.count_message(|| message.content.bytes());
                self.on_gossip(node, from, message);
            }
            Message::Piece { task, piece } => {
                if self.nodes[node].pending_pieces.remove(&task) {
                    self.count_message(|| PIECE_BYTES as usize);
                    self.log(node, || format!("receives a piece from n{from}: {piece:?}"));
                    self.input(node, Input::PieceFinished { task, result: piece });
                }
            }
        }
    }

    fn check_limits(&mut self) {
        self.schedule_after(LIMITS_CHECK_INTERVAL, Event::CheckLimits);
        // Hostile nodes are excluded, because a sybil uses more keys than the limits allow.
        for n in 0..self.scenario.nodes {
            let replicator = &self.nodes[n].replicator;
            let now = self.nodes[n].local_time(self.now);
            let requests = replicator.rebuild_requests(now).count();
            let queue = self.rebuilders.get(&n).map_or(0, Rebuilder::queue_len);
            let status = replicator.status();
            self.check(invariants::check_limits(n, &status, requests, queue));
        }
    }

    /// Counts a message and its bytes.
    fn count_message(&mut self, bytes: impl FnOnce() -> usize) {
        self.report.messages += 1;
        if let Some(measures) = &mut self.measures {
            measures.messages += 1;
            measures.bytes += bytes() as u64;
        }
    }

    fn is_running(&self, node: usize, life: u32) -> bool {
        self.nodes[node].up && self.nodes[node].starts == life
    }

    /// Passes an input to a node's state machine. Then carries out the resulting effects, and
    /// handles all inputs that they cause.
    fn input(&mut self, node: usize, input: Input) {
        self.next_inputs.push_back((node, input));
        if std::mem::replace(&mut self.handling, true) {
            return;
        }
        while let Some((n, input)) = self.next_inputs.pop_front() {
            let node = &mut self.nodes[n];
            if !node.up {
                continue;
            }
            let local = node.local_time(self.now);
            // The state after a panic does not matter, because the panic ends the simulation.
            let handled = catch_unwind(AssertUnwindSafe(|| {
                let effects = node.replicator.handle(input, local);
                node.replicator.check();
                effects
            }));
            let effects = match handled {
                Ok(effects) => effects,
                Err(panic) => {
                    let message = panic_message(&*panic);
                    self.check(Err(Violation::Panic { node: n, message }));
                    break;
                }
            };
            effects.into_iter().for_each(|effect| self.handle_effect(n, effect));
            self.schedule_tick(n);
        }
        self.handling = false;
    }

    fn schedule_tick(&mut self, n: usize) {
        let node = &self.nodes[n];
        let Some(wake) = node.replicator.next_tick().filter(|_| node.up) else { return };
        let at = node.global_time(wake);
        // A tick that arrives too early schedules another one.
        if node.next_tick.is_none_or(|set| at < set) {
            self.nodes[n].next_tick = Some(at);
            self.schedule_at(at, Event::Tick { node: n });
        }
    }

    /// Updates a node's verdicts on the actions for which it has new evidence.
    fn update_verdicts(&mut self, n: usize, about: BTreeSet<ActionId>) {
        self.note_changed_actions(n, &about);
        self.copy_new_attestations(n, &about);
        for action in about {
            self.check(invariants::check_ledger(n, &self.nodes[n], &action));
            let Outcome::Accepted { outputs } = self.nodes[n].judge.decide(&action) else {
                self.nodes[n].judge.accepted.remove(&action);
                continue;
            };
            if self.nodes[n].honest {
                let truth = self.actions.get(&action).map(|execution| &execution.truth);
                let fooled = self.scenario.expect.fooled;
                self.fooled |= truth != Some(&outputs);
                let holds =
                    invariants::check_accepted(n, &self.nodes[n], &action, &outputs, truth, fooled);
                self.check(holds);
            }
            let nar = archive(&outputs);
            if self.nodes[n].judge.accepted.insert(action, outputs).is_none() {
                self.report.accepted += 1;
                if let Some(measures) = &mut self.measures {
                    measures
                        .accepted
                        .entry((n, action))
                        .or_insert([self.nodes[n].started_at, self.now]);
                }
                self.log(n, || format!("accepts {} of {}", short(&nar), short(&action)));
                self.download(n, &action);
            }
        }
    }

    /// Starts downloading an accepted archive, unless the node already has it.
    fn download(&mut self, n: usize, action: &ActionId) {
        let node = &self.nodes[n];
        if !self.scenario.fetch || !node.up || node.hostile.is_some() {
            return;
        }
        let Some(output) =
            node.judge.accepted.get(action).and_then(|outputs| outputs.values().next())
        else {
            return;
        };
        if node.disk.nars.contains(&output.nar) {
            return;
        }
        let (nar, size) = (output.nar, output.size);
        let missing = (0..protocol::message::piece_count(size)).collect();
        self.log(n, || format!("starts to download {}", short(&nar)));
        self.input(n, Input::Download { nar, size, missing });
    }

    /// Counts items that were new to a node, and checks that no honest builder has equivocated.
    fn check_ingested(&mut self, n: usize, items: &[UnverifiedEvidence], results: &[IngestResult]) {
        for (item, result) in items.iter().zip(results) {
            self.report.stored +=
                u64::from(matches!(result, IngestResult::New | IngestResult::Equivocation(_)));
            let proof = matches!(result, IngestResult::Equivocation(_))
                || matches!(
                    (item, result),
                    (UnverifiedEvidence::Equivocation(_), IngestResult::New)
                );
            let attester = item.attester();
            if proof {
                self.log(n, || format!("has a proof against {}", short(&attester)));
                let honest = self.builders.iter().filter(|builder| builder.kind.is_honest());
                if honest.flat_map(Builder::keys).any(|key| *key == attester) {
                    self.check(Err(Violation::HonestEquivocator { attester }));
                }
            }
        }
    }
}

impl World<'_> {
    /// Chooses the peers of each node, and schedules the first dials.
    fn connect_nodes(&mut self) {
        let (honest, all) = (self.scenario.nodes, self.nodes.len());
        let eclipse = self.scenario.fault.contains(&Fault::Eclipse);
        let (victim, first) = (honest - 1, honest);
        for n in 0..all {
            let mut peers = BTreeSet::new();
            if n < honest {
                peers.insert((n + 1) % honest);
                peers.extend((0..self.scenario.links).map(|_| self.seed.below(all)));
            } else {
                peers.extend((0..self.scenario.links + 2).map(|_| self.seed.below(honest)));
            }
            if self.nodes[n].hostile == Some(HostileKind::Eclipse) {
                peers.insert(victim);
            }
            peers.remove(&n);
            self.nodes[n].wanted_peers = peers;
        }
        if eclipse {
            self.network.eclipse(victim, first);
        }
        for n in 0..all {
            for other in self.nodes[n].wanted_peers.clone() {
                let wait = self.seed.between([0, 1000]);
                self.schedule_dial(n, other, wait);
            }
            if self.nodes[n].hostile.is_some() {
                let wait = self.seed.between([1000, 5000]);
                self.schedule_after(wait, Event::HostileAction { node: n });
            }
        }
    }
}

/// Extracts the message from a panic payload.
fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or_default().into()
}

/// Returns the first few characters of an id, which are enough to recognise it.
fn short(id: &impl std::fmt::Display) -> String {
    id.to_string().chars().take(10).collect()
}

/// Returns `true` if nodes of this kind relay gossip. `None` stands for honest nodes.
fn relays(kind: Option<HostileKind>) -> bool {
    match kind {
        None
        | Some(
            HostileKind::Poison
            | HostileKind::Spam
            | HostileKind::FloodRequests
            | HostileKind::Sybil
            | HostileKind::Replay,
        ) => true,
        Some(
            HostileKind::Withhold
            | HostileKind::FreeRide
            | HostileKind::Silent
            | HostileKind::Eclipse,
        ) => false,
    }
}
