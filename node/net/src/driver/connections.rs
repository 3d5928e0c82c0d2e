//! The connected peers, and what each has said about itself.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use libp2p::{
    Multiaddr, PeerId,
    core::{ConnectedPoint, transport::PortUse},
    identify,
    swarm::{
        ConnectionClosed, ConnectionId, FromSwarm, NetworkBehaviour as _,
        behaviour::ConnectionEstablished,
    },
};
use protocol::limits::TICKET_ADDRESSES_MAX;
use replication::{Input, peering::Direction};
use tokio::sync::Semaphore;

use super::{Driver, NodeEvent, dials::Sighting, greetings::Conversation, own_feed::Report};
use crate::{addresses, node_id, peers::without_node};

/// Maximum number of concurrent requests from one peer.
const REQUESTS_PER_PEER_MAX: usize = 16;

/// Maximum number of concurrent uploads to one peer. Peers request the next piece before the
/// previous one has arrived.
const UPLOADS_PER_PEER_MAX: usize = 16;

/// Maximum number of open requests for executions from one peer.
const EXECUTIONS_MAX: usize = 64;

/// Maximum time for closing all connections when the node stops.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(300);

/// Minimum lifetime of a connection that tests an address. AutoNAT begins within five seconds, and
/// waits ten for the result.
const TEST_LIFETIME: Duration = Duration::from_secs(20);

pub(super) struct ConnectedPeer {
    pub(super) address: Multiaddr,
    pub(super) connections: BTreeMap<ConnectionId, Connection>,
    /// The addresses at which the peer says that it accepts connections.
    pub(super) listens_at: Vec<Multiaddr>,
    pub(super) is_relay: bool,
    pub(super) conversation: Conversation,
    pub(super) report: Option<Report>,
    /// Slots for requests from this peer, and for uploads to it.
    pub(super) request_slots: Arc<Semaphore>,
    pub(super) upload_slots: Arc<Semaphore>,
    pub(super) execution_slots: Arc<Semaphore>,
}

pub(super) struct Connection {
    pub(super) endpoint: ConnectedPoint,
    opened_at: Instant,
    /// `true` if the peer has reached this node without its help, unlike in hole punching.
    pub(super) is_unsolicited: bool,
    /// This node's address, as the peer sees it on a direct connection.
    pub(super) observed: Option<Multiaddr>,
}

impl Connection {
    /// Returns `true` if this node has dialled for a test, which is over. Only tests use a new port.
    fn is_finished_test(&self) -> bool {
        matches!(self.endpoint, ConnectedPoint::Dialer { port_use: PortUse::New, .. })
            && self.opened_at.elapsed() >= TEST_LIFETIME
    }

    /// Streams and relays use the oldest direct connection. After a move, that can be a test's.
    fn is_preferred_to(&self, other: &Self) -> bool {
        (self.endpoint.is_relayed(), self.opened_at)
            < (other.endpoint.is_relayed(), other.opened_at)
    }
}

impl ConnectedPeer {
    fn new(address: Multiaddr) -> Self {
        Self {
            address,
            connections: BTreeMap::new(),
            listens_at: Vec::new(),
            is_relay: false,
            conversation: Conversation::default(),
            report: None,
            request_slots: Arc::new(Semaphore::new(REQUESTS_PER_PEER_MAX)),
            upload_slots: Arc::new(Semaphore::new(UPLOADS_PER_PEER_MAX)),
            execution_slots: Arc::new(Semaphore::new(EXECUTIONS_MAX)),
        }
    }

    /// A peer dials TCP and QUIC at once, and may keep the connection that arrives here second. That
    /// one proves as much as the first, unless this node has dialled or a relay has helped.
    fn add(&mut self, id: ConnectionId, endpoint: ConnectedPoint) {
        let is_unaided = self.connections.values().all(|earlier| earlier.is_unsolicited);
        let is_unsolicited = is_unaided && endpoint.is_listener() && !endpoint.is_relayed();

        let opened_at = Instant::now();
        self.connections
            .insert(id, Connection { endpoint, opened_at, is_unsolicited, observed: None });
    }

    /// Returns the address at which this node has reached the peer directly, or else could.
    pub(super) fn dialable(&self) -> Option<Multiaddr> {
        let mut endpoints = self.connections.values().map(|connection| &connection.endpoint);
        let dialled = endpoints.find(|endpoint| endpoint.is_dialer() && !endpoint.is_relayed());
        dialled
            .map(ConnectedPoint::get_remote_address)
            .or(self.listens_at.first())
            .map(without_node)
    }

    /// Returns events that introduce this peer to a protocol as if it had just connected.
    pub(super) fn replay(&self, peer_id: PeerId) -> impl Iterator<Item = FromSwarm<'_>> {
        self.connections.iter().enumerate().map(move |(other_established, (id, connection))| {
            FromSwarm::ConnectionEstablished(ConnectionEstablished {
                peer_id,
                connection_id: *id,
                endpoint: &connection.endpoint,
                failed_addresses: &[],
                other_established,
            })
        })
    }
}

/// Returns the id of a connection that does not exist. libp2p-relay 0.22 forgets a peer when its only
/// reservation expires, and panics if a renewal was under way. This connection keeps the peer known.
fn placeholder() -> ConnectionId {
    ConnectionId::new_unchecked(0)
}

impl Driver {
    pub(super) fn on_opened(&mut self, peer: PeerId, id: ConnectionId, endpoint: ConnectedPoint) {
        let address = endpoint.get_remote_address().clone();
        let is_direct = !endpoint.is_relayed();
        let is_incoming = endpoint.is_listener();
        let link =
            self.connected.entry(peer).or_insert_with(|| ConnectedPeer::new(address.clone()));
        let is_first = link.connections.is_empty();
        link.add(id, endpoint);
        if !is_first {
            // After hole punching, the direct connection replaces the relayed one.
            if is_direct {
                link.address = address.clone();
            }
            if is_direct && is_incoming {
                self.close_left_behind(peer, &address);
            }
            return self.start_over(peer);
        }
        let group = addresses::group(&address);
        let direction = if is_incoming { Direction::Incoming(group) } else { Direction::Outgoing };
        self.dials.peering.connected(peer, direction, self.now());
        self.classify(peer);
        self.shed_peers();
        let endpoint = &self.connected[&peer].connections[&id].endpoint;
        self.swarm.behaviour_mut().relay.on_swarm_event(FromSwarm::ConnectionEstablished(
            ConnectionEstablished {
                peer_id: peer,
                connection_id: placeholder(),
                endpoint,
                failed_addresses: &[],
                other_established: 1,
            },
        ));
        self.emit(NodeEvent::Connected { node: peer.to_string(), address });
        // A peer whose key is not an Ed25519 key can receive gossip, but is unknown to the
        // replicator.
        if let Some(node) = node_id::from_peer_id(&peer) {
            self.greet(peer);
            self.input(Input::Connected { node, address: group });
        }
    }

    pub(super) fn on_closed(&mut self, peer: PeerId, id: ConnectionId, has_failed: bool) {
        let Some(link) = self.connected.get_mut(&peer) else { return };
        let Some(closed) = link.connections.remove(&id) else { return };
        let endpoints = link.connections.values().map(|connection| &connection.endpoint);
        if let Some(best) = endpoints.max_by_key(|endpoint| !endpoint.is_relayed()) {
            link.address = best.get_remote_address().clone();
            if has_failed {
                self.start_over(peer);
            }
            return;
        }
        self.swarm.behaviour_mut().relay.on_swarm_event(FromSwarm::ConnectionClosed(
            ConnectionClosed {
                peer_id: peer,
                connection_id: placeholder(),
                endpoint: &closed.endpoint,
                cause: None,
                remaining_established: 0,
            },
        ));
        self.on_disconnected(peer);
    }

    pub(super) fn on_disconnected(&mut self, peer: PeerId) {
        self.connected.remove(&peer);
        self.classes.remove(&peer);
        self.dials.peering.disconnected(&peer, self.now());
        self.emit(NodeEvent::Disconnected { node: peer.to_string() });
        if let Some(node) = node_id::from_peer_id(&peer) {
            self.input(Input::Disconnected { node });
        }
    }

    /// Closes the connections of finished tests, now that a better one has answered a ping. They
    /// would never become idle, because gossip keeps a stream open on each.
    pub(super) fn close_finished_tests(&mut self, peer: PeerId, alive: ConnectionId) {
        let Some(link) = self.connected.get(&peer) else { return };
        let Some(alive) = link.connections.get(&alive) else { return };
        for (id, connection) in &link.connections {
            if connection.is_finished_test() && alive.is_preferred_to(connection) {
                self.swarm.close_connection(*id);
            }
        }
    }

    /// Closes the connections from a peer's former public address. Until their pings failed, a relay
    /// would send the peer's callers into them.
    fn close_left_behind(&mut self, peer: PeerId, new: &Multiaddr) {
        let public_ip = |address| addresses::ip(address).filter(|_| addresses::is_public(address));
        let Some((link, new_ip)) = self.connected.get(&peer).zip(public_ip(new)) else { return };
        for (id, Connection { endpoint, .. }) in &link.connections {
            let old = endpoint.get_remote_address();
            if endpoint.is_listener()
                && !endpoint.is_relayed()
                && public_ip(old).is_some_and(|old_ip| old_ip.is_ipv4() == new_ip.is_ipv4())
                && addresses::group(old) != addresses::group(new)
            {
                self.swarm.close_connection(*id);
            }
        }
    }

    /// Repeats what a peer gets on its first connection. After a restart or a move, the peer knows
    /// nothing, while this node still counts the dead connection.
    fn start_over(&mut self, peer: PeerId) {
        let Some(link) = self.connected.get_mut(&peer) else { return };
        link.conversation.start_over();
        link.replay(peer).for_each(|event| self.swarm.behaviour_mut().gossip.on_swarm_event(event));
    }

    pub(super) fn on_identified(&mut self, peer: PeerId, id: ConnectionId, info: identify::Info) {
        let is_server = self.add_to_table(peer, &info);
        let Some(link) = self.connected.get_mut(&peer) else { return };

        link.listens_at = info.listen_addrs.iter().map(without_node).collect();
        link.listens_at
            .retain(|address| is_server && addresses::is_credible(address, &link.address));
        link.listens_at.sort_by_key(|address| (!addresses::is_public(address), address.clone()));
        link.listens_at.dedup();
        link.listens_at.truncate(TICKET_ADDRESSES_MAX);
        if let Some(connection) =
            link.connections.get_mut(&id).filter(|connection| !connection.endpoint.is_relayed())
        {
            connection.observed = Some(without_node(&info.observed_addr));
            // On a relayed connection, even a relay does not offer that service.
            link.is_relay = info.protocols.contains(&crate::RELAY_HOP);
            if connection.is_unsolicited {
                self.on_reached_at(without_node(&info.observed_addr));
            }
        }
        self.remember_peer(peer);
        self.update_reach();
    }

    pub(super) fn remember_peer(&mut self, node: PeerId) {
        let Some(link) = self.connected.get(&node) else { return };
        let group = self.group.first().filter(|_| self.is_fellow(&node));
        self.dials.remember(Sighting {
            node,
            addresses: link.listens_at.clone(),
            group,
            is_first_hand: true,
        });
    }

    /// Closes all connections. With QUIC, peers would otherwise keep asking this node for a while.
    pub(super) async fn close_all(&mut self) {
        self.connected.keys().for_each(|peer| _ = self.swarm.disconnect_peer_id(*peer));
        let closed = async {
            while self.connected.keys().any(|peer| self.swarm.is_connected(peer)) {
                if self.panics.next_event(&mut self.swarm).await.is_err() {
                    break;
                }
            }
        };
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, closed).await;
    }
}

#[cfg(test)]
mod tests {
    use libp2p::core::Endpoint;

    use super::*;

    fn incoming(local: &str) -> ConnectedPoint {
        ConnectedPoint::Listener {
            local_addr: local.parse().unwrap(),
            send_back_addr: "/ip4/192.0.2.2/tcp/1".parse().unwrap(),
        }
    }

    #[test]
    fn second_connection_proves_an_address_unless_something_has_helped() {
        let outgoing = ConnectedPoint::Dialer {
            address: "/ip4/192.0.2.2/tcp/1".parse().unwrap(),
            role_override: Endpoint::Dialer,
            port_use: PortUse::Reuse,
        };
        for (first, is_proof) in [
            (incoming("/ip4/192.0.2.1/udp/1/quic-v1"), true),
            (incoming("/ip4/192.0.2.3/tcp/1/p2p-circuit"), false),
            (outgoing, false),
        ] {
            let second = ConnectionId::new_unchecked(2);
            let mut peer = ConnectedPeer::new(Multiaddr::empty());

            peer.add(ConnectionId::new_unchecked(1), first.clone());
            peer.add(second, incoming("/ip4/192.0.2.1/tcp/1"));

            assert_eq!(peer.connections[&second].is_unsolicited, is_proof, "{first:?}");
        }
    }
}
