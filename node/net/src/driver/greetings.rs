//! Tells each peer about this node's group, feeds and peers whenever they change (SPEC §17.5).

use std::{
    collections::BTreeSet,
    io,
    time::{Duration, Instant},
};

use libp2p::PeerId;
use protocol::{
    secret::{Pass, Secret},
    swarm::{Greeting, HeadsDigest, Message},
    ticket::Ticket,
};
use replication::{
    limits::{HEADS_INTERVAL, REQUEST_TIMEOUT},
    peering::unmentioned,
    signals::Signal,
};
use tracing::debug;

use super::{Driver, Event, dials::Sighting, group};
use crate::{
    addresses::is_credible,
    node_id,
    peers::{id_of, key_of},
};

/// Interval between greetings while nothing changes.
const IDLE_INTERVAL: Duration = Duration::from_secs(55);
const _: () =
    assert!(IDLE_INTERVAL.as_secs() < HEADS_INTERVAL.as_secs(), "equal digests replace the heads");

/// Minimum interval between greetings to one peer. It grows with the number of peers.
const NEWS_INTERVAL: Duration = Duration::from_secs(1);
const NEWS_INTERVAL_PER_PEER: Duration = Duration::from_millis(30);

/// Time in which a peer must answer after this machine has lost an address.
const PROBE_TIMEOUT: Duration = Duration::from_secs(4);

/// The greetings between this node and one peer.
#[derive(Default)]
pub(super) struct Conversation {
    /// The pass, the version and the digest in the peer's last greeting.
    pub(super) pass: Option<Pass>,
    pub(super) version: u64,
    pub(super) heads: Option<HeadsDigest>,
    /// The time of that greeting.
    heard_at: Option<Instant>,
    /// The state in this node's last request, unless that was lost.
    sent: Option<State>,
    sent_at: Option<Instant>,
    /// The connected nodes that this node has mentioned to the peer.
    mentioned: BTreeSet<PeerId>,
    is_waiting: bool,
    /// `true` once the first request has ended.
    has_tried: bool,
    /// The time by which the peer must show that the connection works.
    deadline: Option<Instant>,
    /// `true` while the peer has not answered this node's holdings.
    pub(super) awaits_holdings: bool,
    /// `true` if the last request for a compressed archive has failed.
    pub(super) has_lacked_copy: bool,
}

/// The part of a greeting that is the same for all peers.
#[derive(Clone, Copy, PartialEq, Eq)]
struct State {
    secret: Option<Secret>,
    version: u64,
    heads: HeadsDigest,
}

/// The result of a greeting.
pub(super) struct Greeted {
    peer: PeerId,
    has_new_pass: bool,
    response: io::Result<Message>,
}

impl Conversation {
    pub(super) fn start_over(&mut self) {
        self.sent = None;
        self.mentioned.clear();
    }

    /// Demands a sign of life.
    pub(super) fn doubt(&mut self) {
        self.deadline.get_or_insert(Instant::now() + PROBE_TIMEOUT);
    }

    /// Returns `true` if the peer does not greet, like the nodes of earlier releases.
    pub(super) fn is_mute(&self) -> bool {
        self.has_tried && self.heard_at.is_none()
    }

    /// Returns `true` while the peer has had no chance to show a pass.
    pub(super) fn is_new(&self) -> bool {
        !self.has_tried && self.heard_at.is_none()
    }

    /// Returns `true` until the peer has answered the first greeting.
    pub(super) fn is_opening(&self) -> bool {
        self.is_waiting && !self.has_tried
    }

    fn is_due(&self, state: State, has_new_servers: bool, interval: Duration) -> bool {
        let has_passed =
            |time: Option<Instant>, pause| time.is_none_or(|time| time.elapsed() >= pause);
        let is_new_group = self
            .sent
            .is_some_and(|sent| (sent.secret, sent.version) != (state.secret, state.version));
        let has_news = (self.sent != Some(state) || has_new_servers) && !self.is_mute();
        !self.is_waiting
            && (self.deadline.is_some()
                || is_new_group
                || has_news && has_passed(self.sent_at, interval)
                || has_passed(self.sent_at.max(self.heard_at), IDLE_INTERVAL))
    }
}

impl Driver {
    fn state(&mut self) -> State {
        State {
            secret: self.group.secret(),
            version: self.group.version(),
            heads: self.replicator.heads_digest(),
        }
    }

    /// Returns the peers that accept connections. A node of a group mentions only that group's.
    fn servers(&self) -> BTreeSet<PeerId> {
        let servers = self.connected.iter().filter(|(_, link)| !link.listens_at.is_empty());
        let is_relevant = |peer: &PeerId| self.group.first().is_none() || self.is_fellow(peer);
        servers.map(|(peer, _)| *peer).filter(is_relevant).collect()
    }

    /// Returns the greeting for a connected peer.
    pub(super) fn greeting(&mut self, peer: &PeerId) -> Greeting {
        let State { secret, version, heads } = self.state();
        let ticket = |server: PeerId| {
            let addresses = self.connected[&server].listens_at.iter().map(ToString::to_string);
            Some(Ticket { node: key_of(&server)?, attester: None, addresses: addresses.collect() })
        };
        let servers = if self.is_reader(peer) { self.servers() } else { BTreeSet::new() };
        let nodes = unmentioned(peer, &servers, &self.connected[peer].conversation.mentioned);
        let pass = group::pass(secret, &self.id(), peer);
        Greeting { pass, version, heads, nodes: nodes.into_iter().filter_map(ticket).collect() }
    }

    /// Sends the greetings that are due, and drops the peers that have missed their deadline.
    pub(super) fn greet_all(&mut self) {
        let state = self.state();
        let servers = self.servers();
        let interval = NEWS_INTERVAL.max(NEWS_INTERVAL_PER_PEER * self.connected.len() as u32);
        for peer in Vec::from_iter(self.connected.keys().copied()) {
            let conversation = &self.connected[&peer].conversation;
            let has_new_servers = !unmentioned(&peer, &servers, &conversation.mentioned).is_empty()
                && self.is_reader(&peer);
            if conversation.deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                let _ = self.swarm.disconnect_peer_id(peer);
            } else if conversation.is_due(state, has_new_servers, interval)
                && key_of(&peer).is_some()
            {
                self.greet(peer);
            }
        }
    }

    pub(super) fn greet(&mut self, peer: PeerId) {
        let state = self.state();
        let servers = self.servers();
        let greeting = self.greeting(&peer);
        let Some(link) = self.connected.get_mut(&peer) else { return };
        let conversation = &mut link.conversation;
        let has_new_pass =
            conversation.sent.replace(state).is_none_or(|sent| sent.secret != state.secret);
        conversation.sent_at = Some(Instant::now());
        conversation.is_waiting = true;
        conversation.mentioned.retain(|server| servers.contains(server));
        conversation
            .mentioned
            .extend(greeting.nodes.iter().filter_map(|ticket| id_of(&ticket.node)));
        let response = self.exchange(peer, Message::Greeting(greeting), REQUEST_TIMEOUT);
        let events = self.sender.clone();
        tokio::spawn(async move {
            let greeted = Greeted { peer, has_new_pass, response: response.await };
            let _ = events.send(Event::Greeted(greeted)).await;
        });
    }

    pub(super) fn on_greeted(&mut self, Greeted { peer, has_new_pass, response }: Greeted) {
        let Some(node) = node_id::from_peer_id(&peer) else { return };
        let Some(link) = self.connected.get_mut(&peer) else { return };
        let conversation = &mut link.conversation;
        conversation.is_waiting = false;
        conversation.has_tried = true;
        // Even the refusal of an earlier release is a sign of life.
        if !response.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::TimedOut) {
            conversation.deadline = None;
        }
        let Ok(Message::Greeting(greeting)) = response else {
            conversation.start_over();
            self.classify(peer);
            return self.notify_sync_waiters();
        };
        // A request that has overtaken this response may be newer.
        match conversation.heard_at > conversation.sent_at {
            true => self.learn_servers(peer, greeting.nodes),
            false => self.on_greeting(peer, greeting),
        }
        if has_new_pass {
            self.signal(Signal::Admitted { node });
        }
    }

    pub(super) fn on_greeting(&mut self, peer: PeerId, greeting: Greeting) {
        let Greeting { pass, version, heads, nodes } = greeting;
        let Some(node) = node_id::from_peer_id(&peer) else { return };
        let Some(link) = self.connected.get_mut(&peer) else { return };
        let conversation = &mut link.conversation;
        if version > conversation.version.max(self.group.version()) {
            self.announcements += 1;
            self.vitals.add_news();
        }
        let has_new_pass = conversation.heard_at.is_some() && conversation.pass != pass;
        conversation.pass = pass;
        conversation.version = version;
        conversation.heads = Some(heads);
        conversation.heard_at = Some(Instant::now());
        self.classify(peer);
        debug!(%peer, version, class = ?self.classes.class(&peer), "received a greeting");
        self.remember_peer(peer);
        self.learn_servers(peer, nodes);
        if has_new_pass {
            self.signal(Signal::Admitted { node });
        }
        self.signal(Signal::Digest { node, digest: heads });
    }

    fn learn_servers(&mut self, source: PeerId, tickets: Vec<Ticket>) {
        let group = self.group.first().filter(|_| self.is_fellow(&source));
        for ticket in tickets {
            let Some(node) = id_of(&ticket.node).filter(|node| *node != self.id()) else {
                continue;
            };
            let mut addresses =
                Vec::from_iter(ticket.addresses.iter().flat_map(|address| address.parse()));
            addresses.retain(|address| is_credible(address, &self.connected[&source].address));
            self.dials.remember(Sighting { node, addresses, group, is_first_hand: false });
        }
    }
}
