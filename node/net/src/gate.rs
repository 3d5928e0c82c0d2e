//! Refuses connections to private addresses advertised by peers, and all while memory is low.
//!
//! A node learns addresses from its peers: from `identify`, from the DHT, from requests to
//! test whether a peer is reachable, and from attempts to connect directly. Without this module,
//! any peer could make the node connect to a router or a local service, and scan the network.
//!
//! The check runs after host names have been resolved. It allows a private address if one of these
//! conditions holds:
//!
//! * The peer was specified by the owner or discovered through mDNS.
//! * The peer is connected, and that connection is in the same private network. Relayed connections
//!   do not belong to any private network.
//! * The peer is not connected, but some other connection is in the same private network. This
//!   allows nodes on a corporate network to find each other.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    error::Error,
    io,
    net::IpAddr,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
};

use access::address::private_network;
use libp2p::{
    Multiaddr, PeerId,
    core::{
        Endpoint,
        muxing::StreamMuxerBox,
        transport::{
            Boxed, DialOpts, ListenerId, PortUse, Transport, TransportError, TransportEvent,
        },
        upgrade::Version,
    },
    identity::Keypair,
    multiaddr::Protocol,
    noise, quic,
    swarm::{
        ConnectionClosed, ConnectionDenied, ConnectionId, DialFailure, FromSwarm, NetworkBehaviour,
        THandler, THandlerInEvent, THandlerOutEvent, ToSwarm, behaviour::ConnectionEstablished,
        dummy,
    },
    tcp, yamux,
};

use crate::{addresses::ip, relay_rate::RelayRate};

/// Process memory usage, in bytes, above which new connections are refused. Memory-mapped
/// files do not count.
pub(crate) const MEMORY_MAX: u64 = 2 << 30;

/// The current connections, which determine whether new ones are allowed.
#[derive(Debug, Default)]
struct State {
    /// Peers that this node is dialling because the owner specified them or mDNS discovered them.
    named: BTreeSet<PeerId>,
    /// Connected peers, each with its private network, if any.
    connected: BTreeMap<PeerId, Option<IpAddr>>,
}

impl State {
    fn allows(&self, address: &Multiaddr) -> bool {
        let Some(network) = ip(address).and_then(private_network) else { return true };
        let peer = peers(address).last();
        match peer.and_then(|peer| self.connected.get(&peer)) {
            _ if peer.is_some_and(|peer| self.named.contains(&peer)) => true,
            Some(own) => *own == Some(network),
            None => self.connected.values().any(|other| *other == Some(network)),
        }
    }
}

fn peers(address: &Multiaddr) -> impl Iterator<Item = PeerId> {
    address.iter().filter_map(|part| match part {
        Protocol::P2p(peer) => Some(peer),
        _ => None,
    })
}

/// Tracks a node's connections, and decides which private addresses [`Gated`] may dial.
#[derive(Debug, Clone, Default)]
pub(crate) struct Gate(Arc<Mutex<State>>);

/// Mapped files do not count, because the system can reclaim their pages at any time. Only Linux
/// reports the rest. On other systems, only the limit on connections applies.
fn check_memory(limit: u64) -> Result<(), ConnectionDenied> {
    match platform::usage::anonymous_memory() {
        Some(used) if used > limit => Err(ConnectionDenied::new(format!(
            "the process uses {used} bytes of memory, but the limit is {limit}"
        ))),
        _ => Ok(()),
    }
}

impl Gate {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Allows all of a peer's addresses until the next attempt to dial that peer finishes. Does the
    /// same for the relays in `addresses`, because the node connects to them first.
    pub(crate) fn allow(&self, peer: PeerId, addresses: &[Multiaddr]) {
        let mut state = self.state();
        let State { named, connected } = &mut *state;
        let all = addresses.iter().flat_map(peers).chain([peer]);
        named.extend(all.filter(|peer| !connected.contains_key(peer)));
    }
}

/// TCP and QUIC, but only for addresses that the [`Gate`] allows.
pub(super) struct Gated {
    inner: Boxed<(PeerId, StreamMuxerBox)>,
    gate: Gate,
}

impl Gated {
    pub(super) fn new(
        key: &Keypair,
        gate: Gate,
        rate: RelayRate,
    ) -> Result<Self, Box<dyn Error + Send + Sync>> {
        let tcp = tcp::tokio::Transport::new(tcp::Config::default().nodelay(true))
            .upgrade(Version::V1Lazy)
            .authenticate(noise::Config::new(key)?)
            .multiplex(yamux::Config::default())
            .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)));
        let quic = quic::tokio::Transport::new(quic::Config::new(key)).map(|(peer, muxer), _| {
            (peer, StreamMuxerBox::new(crate::lingering::Connection(muxer)))
        });
        let both = tcp.or_transport(quic).map(|either, _| either.into_inner());
        let inner = both.map(move |(peer, muxer), _| (peer, rate.apply(peer, muxer))).boxed();
        Ok(Self { inner, gate })
    }
}

impl Transport for Gated {
    type Output = (PeerId, StreamMuxerBox);
    type Error = io::Error;
    type ListenerUpgrade = <Boxed<Self::Output> as Transport>::ListenerUpgrade;
    type Dial = <Boxed<Self::Output> as Transport>::Dial;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        self.inner.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        if !self.gate.state().allows(&address) {
            let refused = io::Error::other("a peer has named this private address");
            return Err(TransportError::Other(refused));
        }
        self.inner.dial(address, options)
    }

    fn poll(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Pin::new(&mut self.inner).poll(context)
    }
}

impl NetworkBehaviour for Gate {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = Infallible;

    fn handle_pending_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        check_memory(MEMORY_MAX)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: Option<PeerId>,
        _: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        check_memory(MEMORY_MAX).map(|()| Vec::new())
    }

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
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
        let mut state = self.state();
        match event {
            FromSwarm::ConnectionEstablished(ConnectionEstablished {
                peer_id, endpoint, ..
            }) => {
                state.named.remove(&peer_id);
                if endpoint.is_relayed() {
                    // The address belongs to the relay and says nothing about the peer.
                    state.connected.entry(peer_id).or_default();
                } else {
                    let network = ip(endpoint.get_remote_address()).and_then(private_network);
                    state.connected.insert(peer_id, network);
                }
            }
            FromSwarm::ConnectionClosed(ConnectionClosed {
                peer_id,
                remaining_established: 0,
                ..
            }) => _ = state.connected.remove(&peer_id),
            FromSwarm::DialFailure(DialFailure { peer_id: Some(peer), .. }) => {
                state.named.remove(&peer);
            }
            _ => {}
        }
    }

    fn on_connection_handler_event(
        &mut self,
        _: PeerId,
        _: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Infallible, THandlerInEvent<Self>>> {
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use libp2p::core::ConnectedPoint;

    use super::*;

    #[test]
    fn exceeded_memory_limit_refuses_connections() {
        assert_eq!(check_memory(0).is_err(), cfg!(target_os = "linux"));
        assert!(check_memory(u64::MAX).is_ok());
    }

    #[test]
    fn private_address_needs_connection_in_same_network() {
        let [neighbour, remote, unknown] = [(); 3].map(|()| PeerId::random());
        let mut state = State::default();
        let allows = |state: &State, address: &str, peer: PeerId| {
            let address: Multiaddr = format!("{address}/p2p/{peer}").parse().unwrap();
            state.allows(&address)
        };
        assert!(allows(&state, "/ip4/1.1.1.1/tcp/1", unknown));
        assert!(!allows(&state, "/ip4/192.168.0.1/tcp/80", unknown));
        assert!(!allows(&state, "/ip6/::1/udp/1/quic-v1", unknown));
        state.named.insert(unknown);
        assert!(allows(&state, "/ip4/192.168.0.1/tcp/80", unknown));
        state.named.clear();

        state.connected.insert(remote, None);
        state.connected.insert(neighbour, private_network("192.168.0.7".parse().unwrap()));
        assert!(allows(&state, "/ip4/192.168.0.1/tcp/80", unknown));
        assert!(allows(&state, "/ip4/192.168.0.1/tcp/80", neighbour));
        assert!(
            !allows(&state, "/ip4/192.168.0.1/tcp/80", remote),
            "peers cannot scan this network"
        );
        assert!(!allows(&state, "/ip4/127.0.0.1/tcp/80", neighbour));
        // The transport ignores the beginning of these addresses.
        assert!(!allows(&state, "/ip4/1.1.1.1/ip4/192.168.0.1/tcp/80", remote));
        let prefixed = format!("/p2p/{neighbour}/ip4/192.168.0.1/tcp/80");
        assert!(!allows(&state, &prefixed, remote));
    }

    /// A relay in a private network does not make its clients members of that network.
    #[test]
    fn relayed_peer_is_in_no_private_network() {
        let mut gate = Gate::default();
        let peer = PeerId::random();
        let mut connect = |address: &str| {
            let address: Multiaddr = address.parse().unwrap();
            gate.on_swarm_event(FromSwarm::ConnectionEstablished(ConnectionEstablished {
                peer_id: peer,
                connection_id: ConnectionId::new_unchecked(1),
                endpoint: &ConnectedPoint::Listener {
                    local_addr: address.clone(),
                    send_back_addr: address,
                },
                failed_addresses: &[],
                other_established: 0,
            }));
            let private = format!("/ip4/192.168.0.1/tcp/80/p2p/{peer}").parse().unwrap();
            gate.state().allows(&private)
        };
        let relayed = format!("/ip4/192.168.0.7/tcp/1/p2p/{}/p2p-circuit", PeerId::random());
        assert!(!connect(&relayed) && connect("/ip4/192.168.0.7/tcp/1"));
        assert!(connect(&relayed), "the direct connection still counts");
    }

    #[tokio::test]
    async fn refused_address_is_not_dialled() {
        let gate = Gate::default();
        let peer = PeerId::random();
        let mut transport =
            Gated::new(&Keypair::generate_ed25519(), gate.clone(), RelayRate::new(None)).unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let address: Multiaddr = format!("/ip4/127.0.0.1/tcp/{port}/p2p/{peer}").parse().unwrap();
        let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
        assert!(transport.dial(address.clone(), options).is_err());
        gate.allow(peer, &[]);
        assert!(transport.dial(address.clone(), options).is_ok());

        gate.state().named.clear();
        let relayed = format!("{address}/p2p-circuit/p2p/{}", PeerId::random());
        gate.allow(PeerId::random(), &[relayed.parse().unwrap()]);
        assert!(transport.dial(address, options).is_ok(), "the node connects to the relay first");
    }
}
