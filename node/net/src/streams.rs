//! Opens and accepts streams for Assize's own protocols.
//!
//! Inbound streams reach the driver as events, in order. A stream is dropped only if
//! [`WAITING_STREAMS_MAX`] other streams from the same connection are already waiting. Outbound
//! streams are negotiated concurrently, so that requests for several pieces do not have to wait for
//! each other's round trips.

use std::{
    collections::{BTreeMap, VecDeque},
    convert::Infallible,
    future::{Ready, ready},
    task::{Context, Poll},
};

use libp2p::{
    Multiaddr, PeerId, Stream, StreamProtocol,
    core::{Endpoint, InboundUpgrade, OutboundUpgrade, UpgradeInfo, transport::PortUse},
    swarm::{
        ConnectionClosed, ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent,
        ConnectionId, FromSwarm, NetworkBehaviour, NotifyHandler, SubstreamProtocol, THandler,
        THandlerInEvent, THandlerOutEvent, ToSwarm,
        behaviour::ConnectionEstablished,
        handler::{ConnectionEvent, FullyNegotiatedInbound, FullyNegotiatedOutbound},
    },
};
use tokio::sync::oneshot;

/// Maximum number of inbound streams per connection that can be queued for the driver. The driver
/// accepts them one at a time, and nothing is read from the connection in the meantime.
const WAITING_STREAMS_MAX: usize = 64;

/// A stream that a peer has opened.
#[derive(Debug)]
pub(crate) struct Incoming {
    pub(crate) peer: PeerId,
    pub(crate) protocol: StreamProtocol,
    pub(crate) stream: Stream,
}

/// A request to open a stream.
#[derive(Debug)]
pub(crate) struct OpenStream {
    protocol: StreamProtocol,
    reply: oneshot::Sender<Stream>,
}

/// Opens and accepts streams.
#[derive(Debug)]
pub(crate) struct Behaviour {
    protocols: Vec<StreamProtocol>,
    events: VecDeque<ToSwarm<Incoming, OpenStream>>,
    /// Direct connections to each peer, which are preferred to relayed ones. The first is the one
    /// that the peer has used last, because the others may be dead or only a test.
    direct: BTreeMap<PeerId, Vec<ConnectionId>>,
}

impl Behaviour {
    /// Creates a behaviour that accepts streams for the given protocols.
    pub(crate) fn new(protocols: Vec<StreamProtocol>) -> Self {
        Self { protocols, events: VecDeque::new(), direct: BTreeMap::new() }
    }

    /// Opens a stream to a peer. The receiver returns an error if the peer is not connected or does
    /// not support the protocol.
    pub(crate) fn open(
        &mut self,
        peer_id: PeerId,
        protocol: StreamProtocol,
    ) -> oneshot::Receiver<Stream> {
        let (reply, stream) = oneshot::channel();
        let direct = self.direct.get(&peer_id).and_then(|connections| connections.first());
        let handler =
            direct.map_or(NotifyHandler::Any, |connection| NotifyHandler::One(*connection));
        let event = OpenStream { protocol, reply };
        // The replicator limits the number of outstanding requests and pieces, and thereby the
        // length of this queue.
        self.events.push_back(ToSwarm::NotifyHandler { peer_id, handler, event });
        stream
    }

    fn handler(&self) -> Handler {
        Handler {
            protocols: self.protocols.clone(),
            opens: VecDeque::new(),
            incoming: VecDeque::new(),
        }
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Handler;
    type ToSwarm = Incoming;

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler())
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler())
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ConnectionEstablished(ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            }) if !endpoint.is_relayed() => {
                self.direct.entry(peer_id).or_default().push(connection_id);
            }
            FromSwarm::ConnectionClosed(ConnectionClosed { peer_id, connection_id, .. }) => {
                if let Some(connections) = self.direct.get_mut(&peer_id) {
                    connections.retain(|known| *known != connection_id);
                    if connections.is_empty() {
                        self.direct.remove(&peer_id);
                    }
                }
            }
            _ => {}
        }
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        used: ConnectionId,
        (protocol, stream): THandlerOutEvent<Self>,
    ) {
        self.direct.entry(peer).and_modify(|all| all.sort_by_key(|connection| *connection != used));
        self.events.push_back(ToSwarm::GenerateEvent(Incoming { peer, protocol, stream }));
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Incoming, THandlerInEvent<Self>>> {
        self.events.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

/// The streams of one connection.
#[derive(Debug)]
pub(crate) struct Handler {
    protocols: Vec<StreamProtocol>,
    opens: VecDeque<OpenStream>,
    incoming: VecDeque<(StreamProtocol, Stream)>,
}

impl ConnectionHandler for Handler {
    type FromBehaviour = OpenStream;
    type ToBehaviour = (StreamProtocol, Stream);
    type InboundProtocol = Plain;
    type OutboundProtocol = Plain;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = oneshot::Sender<Stream>;

    fn listen_protocol(&self) -> SubstreamProtocol<Plain> {
        SubstreamProtocol::new(Plain(self.protocols.clone()), ())
    }

    fn poll(
        &mut self,
        _: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Plain, oneshot::Sender<Stream>, Self::ToBehaviour>> {
        if let Some(incoming) = self.incoming.pop_front() {
            return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(incoming));
        }
        match self.opens.pop_front() {
            Some(OpenStream { protocol, reply }) => {
                let protocol = SubstreamProtocol::new(Plain(vec![protocol]), reply);
                Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol })
            }
            None => Poll::Pending,
        }
    }

    fn on_behaviour_event(&mut self, open: OpenStream) {
        // The caller may have given up in the meantime.
        if !open.reply.is_closed() {
            self.opens.push_back(open);
        }
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<'_, Plain, Plain, (), oneshot::Sender<Stream>>,
    ) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound {
                protocol, ..
            }) if self.incoming.len() < WAITING_STREAMS_MAX => {
                self.incoming.push_back(protocol);
            }
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound {
                protocol: (_, stream),
                info,
            }) => _ = info.send(stream),
            // Dropping the sender reports the failure to the caller.
            _ => {}
        }
    }
}

/// A protocol upgrade that leaves the stream unchanged. It supports any of the given protocols.
#[derive(Debug, Clone)]
pub(crate) struct Plain(Vec<StreamProtocol>);

impl UpgradeInfo for Plain {
    type Info = StreamProtocol;
    type InfoIter = std::vec::IntoIter<StreamProtocol>;

    fn protocol_info(&self) -> Self::InfoIter {
        self.0.clone().into_iter()
    }
}

impl InboundUpgrade<Stream> for Plain {
    type Output = (StreamProtocol, Stream);
    type Error = Infallible;
    type Future = Ready<Result<Self::Output, Infallible>>;

    fn upgrade_inbound(self, stream: Stream, protocol: StreamProtocol) -> Self::Future {
        ready(Ok((protocol, stream)))
    }
}

impl OutboundUpgrade<Stream> for Plain {
    type Output = (StreamProtocol, Stream);
    type Error = Infallible;
    type Future = Ready<Result<Self::Output, Infallible>>;

    fn upgrade_outbound(self, stream: Stream, protocol: StreamProtocol) -> Self::Future {
        ready(Ok((protocol, stream)))
    }
}
