//! Sends requests to peers, and answers theirs (SPEC §17.1, §17.5).

use std::{io, time::Duration};

use futures::AsyncWriteExt as _;
use libp2p::{PeerId, Stream, StreamProtocol};
use protocol::{
    limits,
    message::{Request, Response},
    swarm::{self, Message},
};
use replication::{Input, NodeId, limits::REQUEST_TIMEOUT, signals::Signal};
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};
use tracing::{debug, trace};

use super::{Driver, Event, STREAM_TIMEOUT, own_feed::Report};
use crate::{frame, node_id};

/// Maximum number of concurrent requests from one class of peers.
pub(super) const REQUESTS_MAX: usize = 128;

impl Driver {
    /// Handles a request from a peer, or drops it if too many requests are already being handled.
    pub(super) fn handle_request(
        &mut self,
        peer: PeerId,
        protocol: StreamProtocol,
        mut stream: Stream,
    ) {
        let Some(link) = self.connected.get(&peer) else { return };
        let peer_slot = link.request_slots.clone().try_acquire_owned().ok();
        let class_slot = self.slots[self.classes.class(&peer)].requests.clone().try_acquire_owned();
        let Some(slots) = peer_slot.zip(class_slot.ok()) else { return };
        let events = self.sender.clone();
        tokio::spawn(async move {
            let _slots = slots;
            // Keep only the encoded response in memory, because the peer may be slow to read it.
            let response = respond(&events, peer, &protocol, &mut stream).await?;
            let written = async {
                frame::write(&mut stream, &response).await?;
                stream.close().await
            };
            timeout(STREAM_TIMEOUT, written).await.ok()
        });
    }

    pub(super) fn on_request(
        &mut self,
        peer: PeerId,
        request: Request,
        reply: oneshot::Sender<Response>,
    ) {
        let Some(node) = node_id::from_peer_id(&peer) else { return };
        trace!(%peer, ?request, "received a request");
        self.metrics.request_received();
        match request {
            // A peer that connects right after a build must learn about that build's statement.
            Request::Heads { .. } => self.read_changed_feeds(),
            Request::Have { .. } if !self.uploads_to(&peer) => {
                debug!(%peer, "this peer may not download from this node");
                return drop(reply.send(Response::Have(Vec::new())));
            }
            Request::Action { .. } | Request::Log { .. } if !self.is_reader(&peer) => {
                return drop(reply.send(Response::Absent));
            }
            _ => {}
        }
        let reply_to = self.new_id();
        self.pending_requests.insert(reply_to, reply);
        self.input(Input::RequestReceived { node, reply_to, request });
    }

    /// Returns `None` if the request is dropped.
    pub(super) fn answer_message(&mut self, peer: PeerId, request: Message) -> Option<Message> {
        let now = self.now();
        let node = node_id::from_peer_id(&peer)
            .filter(|node| self.replicator.allows_request(*node, now))?;
        match request {
            Message::Greeting(greeting) => {
                // A peer that connects right after a change must learn about the new version.
                self.read_changed_group();
                self.on_greeting(peer, greeting);
                Some(Message::Greeting(self.greeting(&peer)))
            }
            Message::Holdings(nar, theirs) => {
                self.signal(Signal::Holdings { node, nar, holdings: Some(theirs) });
                let ours =
                    self.replicator.holdings_for(node, &nar).filter(|_| self.uploads_to(&peer));
                Some(ours.map_or(Message::Absent, |ours| Message::Holdings(nar, ours)))
            }
            Message::Version { number, pass } => Some(self.answer_version(&peer, number, pass)),
            Message::Document(_) | Message::Absent => None,
        }
    }

    pub(super) fn send_request(&mut self, node: NodeId, request_id: u64, request: Request) {
        let Some(peer) = node_id::to_peer_id(&node) else { return };
        trace!(%peer, ?request, "sending a request");
        let exchange = round_trip(
            self.open(peer, crate::QUERY),
            request.to_bytes(),
            limits::RESPONSE_BYTES_MAX,
        );
        let events = self.sender.clone();
        let own = self.own;
        tokio::spawn(async move {
            let bytes = timeout(REQUEST_TIMEOUT, exchange).await.ok().and_then(Result::ok);
            let response = bytes.and_then(|bytes| Response::from_bytes(&bytes).ok());
            let report =
                own.and_then(|own| Report::from_exchange(own, &request, response.as_ref()));
            let _ = events.send(Event::ResponseReceived { request_id, response }).await;
            if let Some((own, report)) = own.zip(report) {
                let _ = events.send(Event::Reported { peer, own, report }).await;
            }
        });
    }

    /// Sends a message, and returns the response.
    pub(super) fn exchange(
        &mut self,
        peer: PeerId,
        request: Message,
        time_limit: Duration,
    ) -> impl Future<Output = io::Result<Message>> + use<> {
        let response =
            round_trip(self.open(peer, crate::SWARM), request.to_bytes(), swarm::MESSAGE_BYTES_MAX);
        async move {
            Message::from_bytes(&timeout(time_limit, response).await??).map_err(io::Error::other)
        }
    }

    /// Opens a stream to a peer. The receiver returns an error if the peer is gone or does not
    /// support the protocol.
    pub(super) fn open(
        &mut self,
        peer: PeerId,
        protocol: StreamProtocol,
    ) -> oneshot::Receiver<Stream> {
        self.swarm.behaviour_mut().streams.open(peer, protocol)
    }
}

pub(super) async fn round_trip(
    stream: oneshot::Receiver<Stream>,
    request: Vec<u8>,
    limit: usize,
) -> io::Result<Vec<u8>> {
    let mut stream = stream.await.map_err(io::Error::other)?;
    frame::write(&mut stream, &request).await?;
    frame::read(&mut stream, limit).await
}

/// Reads a request, passes it to the event loop, and returns the encoded response.
async fn respond(
    events: &mpsc::Sender<Event>,
    peer: PeerId,
    protocol: &StreamProtocol,
    stream: &mut Stream,
) -> Option<Vec<u8>> {
    let is_query = *protocol == crate::QUERY;
    let limit = if is_query { limits::REQUEST_BYTES_MAX } else { swarm::REQUEST_BYTES_MAX };
    let bytes = timeout(STREAM_TIMEOUT, frame::read(stream, limit)).await.ok()?.ok()?;
    if is_query {
        let request = Request::from_bytes(&bytes).ok()?;
        Some(ask(events, |reply| Event::RequestReceived { peer, request, reply }).await?.to_bytes())
    } else {
        let request = Message::from_bytes(&bytes).ok()?;
        Some(
            ask(events, |reply| Event::MessageReceived { peer, request, reply }).await??.to_bytes(),
        )
    }
}

/// Sends an event to the event loop, and waits for the reply.
pub(super) async fn ask<T>(
    events: &mpsc::Sender<Event>,
    event: impl FnOnce(oneshot::Sender<T>) -> Event,
) -> Option<T> {
    let (reply, answer) = oneshot::channel();
    events.send(event(reply)).await.ok()?;
    answer.await.ok()
}
