//! Finds out at which addresses this node is reachable, and keeps relays while there is none.
//!
//! libp2p tests an address once, only through peers that this node has dialled, and never withdraws
//! it. This module therefore decides which addresses the protocols announce.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use libp2p::{
    Multiaddr, PeerId,
    core::transport::ListenerId,
    kad,
    multiaddr::Protocol,
    relay,
    swarm::{
        FromSwarm, NetworkBehaviour as _, NewExternalAddrCandidate,
        dial_opts::{DialOpts, PeerCondition},
    },
};
use replication::peering::Origin;

use super::{Driver, NodeEvent, Reachable, connections::Connection};
use crate::{
    addresses::{self, ip, is_public, is_relayed},
    peers::without_node,
    vitals::Fault,
};

/// Maximum number of remembered results of each kind.
const TESTED_MAX: usize = 16;

/// Interval at which all addresses are tested again.
const TEST_INTERVAL: Duration = Duration::from_mins(15);

/// Maximum number of relays through which this node is reachable at the same time.
const RELAYS_MAX: usize = 2;

/// Minimum time before a relay is asked again.
const RELAY_PAUSE: Duration = Duration::from_secs(3);

pub(super) struct Reach {
    configured: BTreeSet<Multiaddr>,
    /// Addresses at which other nodes have reached this node, perhaps in another network.
    passed: BTreeSet<Multiaddr>,
    /// Addresses at which other nodes have failed to reach this node.
    failed: BTreeSet<Multiaddr>,
    /// The addresses that are announced.
    direct: BTreeSet<Multiaddr>,
    relayed: BTreeSet<Multiaddr>,
    reported: Reachable,
    relays: BTreeMap<PeerId, Reservation>,
    test_at: Instant,
}

struct Reservation {
    /// `None` if the reservation has ended or was refused.
    listener: Option<ListenerId>,
    asked_at: Instant,
}

impl Reach {
    pub(super) fn new(configured: &[Multiaddr]) -> Self {
        Self {
            configured: configured.iter().map(without_node).collect(),
            passed: BTreeSet::new(),
            failed: BTreeSet::new(),
            direct: BTreeSet::new(),
            relayed: BTreeSet::new(),
            reported: Reachable::Unknown,
            relays: BTreeMap::new(),
            test_at: Instant::now() + TEST_INTERVAL,
        }
    }

    pub(super) fn reachable(&self) -> Reachable {
        let Self { direct, relayed, failed, .. } = self;
        if direct.iter().any(is_public) || !direct.is_empty() && !relayed.iter().any(is_public) {
            Reachable::Yes { at: direct.clone() }
        } else if !relayed.is_empty() {
            Reachable::Relayed { at: relayed.clone() }
        } else if !failed.is_empty() {
            Reachable::No { tried: failed.clone() }
        } else {
            Reachable::Unknown
        }
    }

    /// A neighbour that reaches a private address does not make a public relay unnecessary. Nor
    /// does an IPv6 address replace a relay for the peers that have only IPv4.
    fn needs_relay(&self, relay: &Multiaddr) -> bool {
        let is_ipv6 = |address| ip(address).is_some_and(|ip| ip.is_ipv6());
        let replaces = |own| is_public(own) && (is_ipv6(relay) || !is_ipv6(own));
        match is_public(relay) {
            true => !self.direct.iter().any(replaces),
            false => self.direct.is_empty() && !self.failed.is_empty(),
        }
    }

    pub(super) fn tested(&mut self, address: &Multiaddr, has_passed: bool) {
        let address = without_node(address);
        self.passed.remove(&address);
        self.failed.remove(&address);
        let results = if has_passed { &mut self.passed } else { &mut self.failed };
        if results.len() >= TESTED_MAX {
            results.pop_last();
        }
        if !is_relayed(&address) {
            results.insert(address);
        }
    }

    /// Returns `true` if the listener was a reservation at a relay.
    pub(super) fn listener_closed(&mut self, id: ListenerId) -> bool {
        let mut relays = self.relays.values_mut();
        relays.any(|relay| relay.listener.take_if(|listener| *listener == id).is_some())
    }
}

impl Driver {
    fn connections(&self) -> impl Iterator<Item = &Connection> {
        self.connected.values().flat_map(|link| link.connections.values())
    }

    /// Takes an incoming connection as a test. A peer can claim to have dialled any address, so one
    /// that this machine does not have needs peers in two networks.
    pub(super) fn on_reached_at(&mut self, address: Multiaddr) {
        let callers = self
            .connections()
            .filter(|connection| {
                connection.is_unsolicited && connection.observed.as_ref() == Some(&address)
            })
            .map(|connection| connection.endpoint.get_remote_address())
            .filter(|caller| {
                is_public(caller) == is_public(&address) && addresses::is_credible(&address, caller)
            });
        let networks = BTreeSet::from_iter(callers.map(addresses::group)).len();
        let is_own = self.swarm.listeners().any(|listener| *listener == address);
        if networks >= if is_own { 1 } else { 2 } {
            self.reach.tested(&address, true);
        }
    }

    /// Handles a change of this machine's addresses, after which any connection may be dead.
    pub(super) fn on_moved(&mut self) {
        self.reach.failed.clear();
        self.reach.test_at = Instant::now();
        self.connected.values_mut().for_each(|link| link.conversation.doubt());
        self.redial_all();
    }

    pub(super) fn redial_all(&mut self) {
        let peering = &mut self.dials.peering;
        Vec::from_iter(peering.nodes(Origin::Heard)).iter().for_each(|node| peering.retry(node));
    }

    /// Announces the addresses that have passed a test and still lead to this machine.
    pub(super) fn update_reach(&mut self) {
        let (relayed, listeners): (BTreeSet<_>, BTreeSet<_>) =
            self.swarm.listeners().cloned().partition(is_relayed);
        let is_observed = |address| {
            self.connections()
                .flat_map(|connection| &connection.observed)
                .any(|seen| ip(seen) == ip(address))
        };
        let current = self
            .reach
            .passed
            .iter()
            .filter(|address| listeners.contains(address) || is_observed(address));
        let direct = current.chain(&self.reach.configured).cloned().collect();
        if direct != self.reach.direct || relayed != self.reach.relayed {
            self.reach.direct = direct;
            self.reach.relayed = relayed;
            self.announce_addresses();
        }
        // A temporary node accepts no connections, so it needs neither tests nor relays.
        if !listeners.is_empty() {
            self.keep_relays();
            if self.reach.test_at <= Instant::now() {
                self.test_again();
            }
        }
        if self.reach.relays.is_empty() || !self.reach.relayed.is_empty() {
            self.vitals.clear(Fault::Relay);
            self.vitals.clear(Fault::Clock);
        }
        let reachable = self.reach.reachable();
        if reachable != self.reach.reported {
            self.reach.reported = reachable.clone();
            self.emit(NodeEvent::Reachable { reachable });
        }
    }

    pub(super) fn announce_addresses(&mut self) {
        // A relay passes its addresses on to its clients, for which a relayed one is useless.
        let is_needed =
            |address: &&Multiaddr| !is_public(address) || self.reach.needs_relay(address);
        let relayed = self.reach.relayed.iter().filter(is_needed);
        let current = BTreeSet::from_iter(relayed.chain(&self.reach.direct).cloned());
        let announced = BTreeSet::from_iter(self.swarm.external_addresses().cloned());
        announced.difference(&current).for_each(|old| self.swarm.remove_external_address(old));
        current.difference(&announced).for_each(|new| self.swarm.add_external_address(new.clone()));
        // libp2p would also offer these services through a relay.
        let is_server = matches!(self.reach.reachable(), Reachable::Yes { .. });
        let behaviour = self.swarm.behaviour_mut();
        behaviour.kad.set_mode(Some(if is_server { kad::Mode::Server } else { kad::Mode::Client }));
        if let Some(relay) = behaviour.relay.as_mut() {
            relay.set_status(Some(if is_server {
                relay::Status::Enable
            } else {
                relay::Status::Disable
            }));
        }
        behaviour.identify.push(self.connected.keys().copied());
        self.table.repeat_announcements();
    }

    /// Replaces the client of AutoNAT, which would remember its results. It finds servers only on
    /// new connections, so one peer is dialled again.
    fn test_again(&mut self) {
        self.reach.test_at = Instant::now() + TEST_INTERVAL;
        let client = &mut self.swarm.behaviour_mut().reach;
        *client = Default::default();
        let connections = self.connected.iter().flat_map(|(peer, link)| link.replay(*peer));
        let addresses = self.reach.passed.iter().map(|addr| NewExternalAddrCandidate { addr });
        connections
            .chain(addresses.map(FromSwarm::NewExternalAddrCandidate))
            .for_each(|event| client.on_swarm_event(event));
        let servers = self.connected.iter().filter(|(_, link)| !link.listens_at.is_empty());
        if let Some((peer, link)) = servers
            .max_by_key(|(peer, link)| (is_public(&link.address), self.dials.peering.origin(peer)))
        {
            let dial = DialOpts::peer_id(*peer).addresses(Vec::from_iter(link.dialable()));
            let _ =
                self.swarm.dial(dial.condition(PeerCondition::Always).allocate_new_port().build());
        }
    }

    fn keep_relays(&mut self) {
        let offers = self.connected.iter().filter(|(_, link)| link.is_relay);
        let offers = offers.filter_map(|(peer, link)| Some((*peer, link.dialable()?)));
        let mut useful =
            Vec::from_iter(offers.filter(|(_, address)| self.reach.needs_relay(address)));
        let relays = &mut self.reach.relays;
        for (_, ended) in
            relays.extract_if(.., |relay, _| useful.iter().all(|(peer, _)| peer != relay))
        {
            ended.listener.map(|listener| self.swarm.remove_listener(listener));
        }
        // A relay that has refused goes to the end of the line.
        useful.sort_by_key(|(peer, address)| {
            let known = relays.get(peer);
            let is_active = known.is_some_and(|relay| relay.listener.is_some());
            (!is_public(address), !is_active, known.map(|relay| relay.asked_at))
        });
        for (peer, address) in useful.into_iter().take(RELAYS_MAX) {
            self.dials.peering.used(&peer, self.now());
            let is_over = |relay: &Reservation| {
                relay.listener.is_none() && relay.asked_at.elapsed() >= RELAY_PAUSE
            };
            if self.reach.relays.get(&peer).is_none_or(is_over) {
                let circuit = address.with(Protocol::P2p(peer)).with(Protocol::P2pCircuit);
                let listener = self.swarm.listen_on(circuit).ok();
                self.reach.relays.insert(peer, Reservation { listener, asked_at: Instant::now() });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_public_address_replaces_a_public_relay() {
        let address = |text: &str| text.parse::<Multiaddr>().unwrap();
        for (own, is_needed) in
            [("/ip4/192.168.0.2", true), ("/ip6/2001:db8::1", true), ("/ip4/192.0.2.2", false)]
        {
            let reach = Reach { direct: [address(own)].into(), ..Reach::new(&[]) };
            assert_eq!(reach.needs_relay(&address("/ip4/192.0.2.1")), is_needed, "{own}");
            assert!(!reach.needs_relay(&address("/ip4/192.168.0.3")));
        }
    }
}
