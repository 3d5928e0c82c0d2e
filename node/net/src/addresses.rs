//! Limits the incoming connections from each address, so that one machine cannot occupy every slot.
//! Peers specified by the owner are exempt.

use std::{
    collections::{HashMap, HashSet},
    convert::Infallible,
    net::{IpAddr, Ipv6Addr},
    task::{Context, Poll},
};

use libp2p::{
    Multiaddr, PeerId,
    core::{ConnectedPoint, Endpoint, transport::PortUse},
    multiaddr::Protocol,
    swarm::{
        ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent,
        THandlerOutEvent, ToSwarm, dummy,
    },
};

use super::gate::ip;

/// Limits the incoming connections from each IPv4 address, and from each IPv6 /64 network. Relayed
/// connections do not reveal the peer's address, so they are limited by the relays instead.
pub(crate) struct Behaviour {
    named: HashSet<PeerId>,
    pending: Connections,
    established: Connections,
}

/// A set of connections that are all pending or all established.
struct Connections {
    /// Maximum number of connections from one address.
    limit: usize,
    addresses: HashMap<ConnectionId, IpAddr>,
    counts: HashMap<IpAddr, usize>,
}

#[derive(Debug, thiserror::Error)]
#[error("{address} already has {limit} connections")]
struct AddressLimitExceeded {
    address: IpAddr,
    limit: usize,
}

/// Returns the address that a connection is counted against: an IPv4 address, or the first address
/// of an IPv6 /64 network.
pub(crate) fn group(remote: &Multiaddr) -> Option<IpAddr> {
    if remote.iter().any(|part| part == Protocol::P2pCircuit) {
        return None;
    }
    Some(match ip(remote)?.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() >> 64 << 64)),
        address => address,
    })
}

impl Connections {
    fn new(limit: usize) -> Self {
        Self { limit, addresses: HashMap::new(), counts: HashMap::new() }
    }

    fn check(&self, remote: &Multiaddr) -> Result<(), ConnectionDenied> {
        let full = |address: &IpAddr| self.counts.get(address).is_some_and(|n| *n >= self.limit);
        match group(remote).filter(full) {
            Some(address) => {
                Err(ConnectionDenied::new(AddressLimitExceeded { address, limit: self.limit }))
            }
            None => Ok(()),
        }
    }

    fn add(&mut self, id: ConnectionId, remote: &Multiaddr) {
        let Some(address) = group(remote) else { return };
        if self.addresses.insert(id, address).is_none() {
            *self.counts.entry(address).or_default() += 1;
        }
    }

    fn remove(&mut self, id: ConnectionId) {
        let Some(address) = self.addresses.remove(&id) else { return };
        if let Some(count) = self.counts.get_mut(&address) {
            *count -= 1;
            if *count == 0 {
                self.counts.remove(&address);
            }
        }
    }
}

impl Behaviour {
    /// Creates a behaviour with separate per-address limits for pending and established
    /// connections.
    pub(crate) fn new(pending: usize, established: usize) -> Self {
        Self {
            named: HashSet::new(),
            pending: Connections::new(pending),
            established: Connections::new(established),
        }
    }

    /// Sets the peers that may always connect. Returns the previous set.
    pub(crate) fn set_named(&mut self, peers: HashSet<PeerId>) -> HashSet<PeerId> {
        std::mem::replace(&mut self.named, peers)
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = Infallible;

    fn handle_pending_inbound_connection(
        &mut self,
        id: ConnectionId,
        _: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        self.pending.check(remote)?;
        self.pending.add(id, remote);
        Ok(())
    }

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.pending.remove(id);
        if !self.named.contains(&peer) {
            self.established.check(remote)?;
        }
        Ok(dummy::ConnectionHandler)
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(dummy::ConnectionHandler)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ConnectionEstablished(opened) => {
                if let ConnectedPoint::Listener { send_back_addr, .. } = opened.endpoint {
                    self.established.add(opened.connection_id, send_back_addr);
                }
            }
            FromSwarm::ConnectionClosed(closed) => self.established.remove(closed.connection_id),
            FromSwarm::ListenFailure(failed) => self.pending.remove(failed.connection_id),
            _ => {}
        }
    }

    fn on_connection_handler_event(
        &mut self,
        _: PeerId,
        _: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        libp2p::core::util::unreachable(event)
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Infallible, THandlerInEvent<Self>>> {
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> Multiaddr {
        text.parse().unwrap()
    }

    /// Checks that an address can exhaust only its own slots. IPv6 addresses in the same network
    /// share one limit.
    #[test]
    fn connections_are_limited_by_address() {
        let mut behaviour = Behaviour::new(2, 1);
        let local = address("/ip4/127.0.0.1/tcp/1");
        let mut connect = |id, remote: &str| {
            let id = ConnectionId::new_unchecked(id);
            behaviour.handle_pending_inbound_connection(id, &local, &address(remote)).is_ok()
        };
        assert!(connect(1, "/ip4/10.0.0.1/tcp/1") && connect(2, "/ip4/10.0.0.1/tcp/2"));
        assert!(!connect(3, "/ip4/10.0.0.1/tcp/3") && !connect(4, "/ip6/::ffff:10.0.0.1/tcp/4"));
        assert!(connect(5, "/ip4/10.0.0.2/tcp/1"));
        assert!(connect(6, "/ip6/2001:db8::1/tcp/1") && connect(7, "/ip6/2001:db8::2/tcp/1"));
        assert!(!connect(8, "/ip6/2001:db8::3/tcp/1") && connect(9, "/ip6/2001:db8:0:1::3/tcp/1"));
        let peer = PeerId::random();
        let mut accepts = |id, peer| {
            let remote = address("/ip4/10.0.0.1/tcp/1");
            let id = ConnectionId::new_unchecked(id);
            let accepted =
                behaviour.handle_established_inbound_connection(id, peer, &local, &remote);
            if accepted.is_ok() {
                behaviour.established.add(id, &remote);
            }
            behaviour.set_named(HashSet::from([peer]));
            accepted.is_ok()
        };
        assert!(accepts(1, peer) && accepts(2, peer), "the second time, the peer is named");
        assert!(!accepts(3, PeerId::random()));
        behaviour.established.remove(ConnectionId::new_unchecked(1));
        behaviour.established.remove(ConnectionId::new_unchecked(2));
        assert!(behaviour.pending.counts.len() == 3 && behaviour.established.counts.is_empty());
    }
}
