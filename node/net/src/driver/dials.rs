//! Keeps the addresses of known nodes, and carries out the choices of [`Peering`].

use std::{
    collections::BTreeMap,
    path::Path,
    time::{Duration, Instant},
};

use attest::group_settings::LocalGroupSettings;
use libp2p::{
    Multiaddr, PeerId,
    swarm::{DialError, dial_opts::DialOpts},
};
use protocol::{id::GroupId, limits::TICKET_ADDRESSES_MAX};
use replication::peering::{Origin, Peering};
use tracing::debug;

use super::Driver;
use crate::{
    book::{self, Book},
    peers::{Peers, PeersError},
    vitals::Fault,
};

/// Minimum interval between two writes of the address book.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Dials {
    pub(super) peering: Peering<PeerId>,
    /// Configured peers that are not listed in `peers.json`.
    additional: Peers,
    /// The addresses that the owner, the group's document or a link has given.
    given: BTreeMap<PeerId, Vec<Multiaddr>>,
    /// `None` with `peersOnly`, because the node then learns of no others.
    book: Option<Book>,
    saved: Book,
    save_at: Instant,
}

/// A report that a node is online.
pub(super) struct Sighting {
    pub(super) node: PeerId,
    pub(super) addresses: Vec<Multiaddr>,
    /// The store's group, if the node has joined it too.
    pub(super) group: Option<GroupId>,
    /// `true` if the node itself has named the addresses.
    pub(super) is_first_hand: bool,
}

impl Dials {
    pub(super) fn new(home: &Path, additional: Peers, peers_only: bool, salt: u64) -> Self {
        let book = (!peers_only).then(|| book::read(home));
        let mut peering = Peering::new(salt);
        for (node, entry) in book.iter().flatten() {
            peering.learn(*node, if entry.is_reached { Origin::Reached } else { Origin::Heard });
        }
        let saved = book.clone().unwrap_or_default();
        Self { peering, additional, given: BTreeMap::new(), book, saved, save_at: Instant::now() }
    }

    /// Returns the peers that the owner or the group's document names.
    pub(super) fn named(&self) -> impl Iterator<Item = PeerId> {
        self.peering.nodes(Origin::Listed)
    }

    /// Adds nodes whose addresses may be private.
    fn give(&mut self, peers: &Peers, origin: Origin, own: PeerId) {
        for (node, addresses) in peers.peers.iter().filter(|(node, _)| **node != own) {
            self.peering.learn(*node, origin);
            let known = self.given.entry(*node).or_default();
            let new = Vec::from_iter(addresses.iter().filter(|new| !known.contains(new)).cloned());
            known.extend(new);
            self.peering.retry(node);
        }
    }

    pub(super) fn remember(&mut self, sighting: Sighting) {
        let Sighting { node, mut addresses, group, is_first_hand } = sighting;
        let Some(book) = self.book.as_mut().filter(|_| !addresses.is_empty()) else { return };
        self.peering.learn(node, Origin::Heard);
        let entry = book.entry(node).or_default();
        // Hearsay must not displace the addresses that work.
        entry.addresses.truncate(if is_first_hand { 0 } else { TICKET_ADDRESSES_MAX / 2 });
        addresses.retain(|address| !entry.addresses.contains(address));
        entry.addresses.extend(addresses);
        entry.addresses.truncate(TICKET_ADDRESSES_MAX);
        entry.group = group.or(entry.group);
        entry.seen = book::this_hour();
        book.retain(|node, _| self.peering.origin(node).is_some());
    }

    fn addresses(&self, node: &PeerId) -> Vec<Multiaddr> {
        let remembered =
            self.book.iter().flat_map(|book| book.get(node)).map(|entry| &entry.addresses);
        self.given.get(node).into_iter().chain(remembered).flatten().cloned().collect()
    }

    /// Writes the address book if it has changed.
    pub(super) fn save(&mut self, home: &Path) {
        self.save_at = Instant::now() + SAVE_INTERVAL;
        let Some(mut book) = self.book.clone() else { return };
        book.retain(|node, entry| {
            let origin = self.peering.origin(node);
            entry.is_reached = origin >= Some(Origin::Reached);
            // `assize peer remove` must also work while the node is not running.
            origin.is_some_and(|origin| origin != Origin::Configured || entry.group.is_some())
        });
        // After a failure, the next call tries again.
        if book != self.saved && book::write(home, &book).is_ok() {
            self.saved = book;
        }
    }
}

/// Returns the nodes of some tickets. Leaves out what a node cannot use.
pub(super) fn parse_tickets(tickets: &[String]) -> Peers {
    let mut peers = Peers::default();
    for ticket in tickets.iter().flat_map(|text| text.parse()) {
        let _ = peers.add_ticket(&ticket);
    }
    peers
}

impl Driver {
    /// Reads the nodes that the owner, the group's document and its link name.
    pub(super) fn read_peers(&mut self) -> Result<(), PeersError> {
        let own = self.id();
        let mut named = vec![
            (self.peers.file.read()?, Origin::Configured),
            (self.dials.additional.clone(), Origin::Configured),
        ];
        // With `peersOnly`, a peer can read what the public cannot, so only the owner may add one.
        if self.dials.book.is_some() {
            named.push((self.group.listed.clone(), Origin::Listed));
        }
        let is_removed =
            |node: &PeerId| named.iter().all(|(peers, _)| !peers.peers.contains_key(node));
        for node in Vec::from_iter(self.dials.named().filter(is_removed)) {
            self.dials.peering.forget(&node);
            let behaviour = self.swarm.behaviour_mut();
            behaviour.limits.remove_peer_id(&node);
            behaviour.allowed.as_mut().map(|allowed| allowed.disallow_peer(node));
            let _ = self.swarm.disconnect_peer_id(node);
        }
        self.dials.given.clear();
        named.iter().for_each(|(peers, origin)| self.dials.give(peers, *origin, own));
        self.introduce(&LocalGroupSettings::read(self.store.home()).unwrap_or_default().nodes);
        for node in self.dials.named() {
            let behaviour = self.swarm.behaviour_mut();
            behaviour.limits.bypass_peer_id(&node);
            behaviour.allowed.as_mut().map(|allowed| allowed.allow_peer(node));
        }
        self.classify_all();
        Ok(())
    }

    /// Drops all nodes but the owner's own peers, after the owner has left the group.
    pub(super) fn forget_group_nodes(&mut self) {
        let peering = &mut self.dials.peering;
        let mut nodes =
            Vec::from_iter(peering.nodes(Origin::Heard).chain(self.connected.keys().copied()));
        nodes.retain(|node| peering.origin(node) != Some(Origin::Configured));

        for node in nodes {
            peering.forget(&node);
            let behaviour = self.swarm.behaviour_mut();
            behaviour.limits.remove_peer_id(&node);
            behaviour.kad.remove_peer(&node);
            let _ = self.swarm.disconnect_peer_id(node);
        }
        self.dials.book.iter_mut().for_each(Book::clear);
        self.vitals.clear(Fault::Dial);
    }

    /// Adds the nodes of a link.
    pub(super) fn introduce(&mut self, tickets: &[String]) {
        if self.dials.book.is_some() {
            self.dials.give(&parse_tickets(tickets), Origin::Reached, self.id());
        }
    }

    pub(super) fn choose_peers(&mut self) {
        let now = self.now();
        self.shed_peers();
        for node in self.dials.peering.dials(now) {
            if !self.dial(node, self.dials.addresses(&node)) {
                self.dials.peering.dial_failed(&node, now);
            }
        }
        if self.dials.save_at <= Instant::now() {
            self.dials.save(self.store.home());
        }
    }

    pub(super) fn shed_peers(&mut self) {
        for node in self.dials.peering.shed(self.now()) {
            let _ = self.swarm.disconnect_peer_id(node);
        }
    }

    /// Dials a node even if its addresses are private. Returns `false` if that has failed at once.
    pub(super) fn dial(&mut self, node: PeerId, addresses: Vec<Multiaddr>) -> bool {
        debug!(peer = %node, ?addresses, "dialling");
        self.swarm.behaviour().gate.allow(node, &addresses);
        let dialled = self.swarm.dial(DialOpts::peer_id(node).addresses(addresses).build());
        matches!(dialled, Ok(()) | Err(DialError::DialPeerConditionFalse(_)))
    }
}
