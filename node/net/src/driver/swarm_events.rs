//! Dispatches the events of libp2p.

use std::io;

use libp2p::{
    Multiaddr, PeerId,
    core::transport::ListenerId,
    gossipsub::{self, MessageAcceptance, MessageId},
    identify, mdns, ping, relay,
    swarm::{
        ConnectionError, DialError, ExpiredListenAddr, FromSwarm, NetworkBehaviour as _, SwarmEvent,
    },
};
use protocol::{message::Gossip, rebuild_request::UnverifiedRebuildRequest};
use replication::Input;
use tracing::{debug, info};

use super::{Driver, NodeEvent};
use crate::{BehaviourEvent, addresses::is_relayed, node_id, streams::Incoming, vitals::Fault};

/// Maximum number of local-network nodes to remember.
const NEIGHBOURS_MAX: usize = 256;

/// Maximum number of untested addresses that this node tells its peers.
const IDENTIFIED_ADDRESSES_MAX: usize = 32;

impl Driver {
    pub(super) fn on_swarm_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        self.metrics.record(&event);
        match event {
            SwarmEvent::NewListenAddr { address, listener_id } => {
                if !is_relayed(&address) {
                    self.hide_surplus_address(listener_id, &address);
                    self.redial_all();
                }
                let address = address.with_p2p(self.id()).unwrap_or_else(|other| other);
                self.emit(NodeEvent::Listening { address });
            }
            SwarmEvent::ListenerError { error, .. } => {
                self.vitals.raise(Fault::Listener, &error.to_string());
                self.warn(&error);
            }
            SwarmEvent::IncomingConnection { .. } => self.vitals.clear(Fault::Listener),
            SwarmEvent::ExpiredListenAddr { address, .. } if !is_relayed(&address) => {
                self.on_moved()
            }
            SwarmEvent::ListenerClosed { listener_id, addresses, reason } => {
                self.on_listener_closed(listener_id, &addresses, reason)
            }
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, endpoint, .. } => {
                self.vitals.clear(Fault::Dial);
                self.on_opened(peer_id, connection_id, endpoint)
            }
            SwarmEvent::ConnectionClosed { peer_id, connection_id, cause, .. } => {
                debug!(peer = %peer_id, ?cause, "a connection has closed");
                let was_idle = matches!(cause, Some(ConnectionError::KeepAliveTimeout));
                self.on_closed(peer_id, connection_id, !was_idle);
            }
            // A dial that was skipped because another one is in progress says nothing about the
            // peer.
            SwarmEvent::OutgoingConnectionError { peer_id: Some(peer), error, .. }
                if !matches!(error, DialError::DialPeerConditionFalse(_)) =>
            {
                info!(%peer, %error, "cannot connect");
                if self.connected.is_empty() && self.group.listed.peers.contains_key(&peer) {
                    self.vitals.raise(Fault::Dial, &format!("{peer} {}", dial_failure(&error)));
                }
                self.dials.peering.dial_failed(&peer, self.now());
                self.notify_sync_waiters();
            }
            SwarmEvent::Behaviour(event) => self.on_protocol_event(event),
            _ => {}
        }
    }

    /// Keeps an address out of `identify`, whose whole message peers drop beyond 4 KiB. The address is
    /// still announced once a peer has reached it.
    fn hide_surplus_address(&mut self, listener_id: ListenerId, addr: &Multiaddr) {
        if self.swarm.listeners().count() > IDENTIFIED_ADDRESSES_MAX {
            let expiry = FromSwarm::ExpiredListenAddr(ExpiredListenAddr { listener_id, addr });
            self.swarm.behaviour_mut().identify.on_swarm_event(expiry);
        }
    }

    fn on_listener_closed(
        &mut self,
        listener: ListenerId,
        addresses: &[Multiaddr],
        reason: io::Result<()>,
    ) {
        let was_relay = self.reach.listener_closed(listener);
        let Err(error) = reason else { return };

        // The transports wrap the error in types that only its text gets past.
        let fault = if format!("{error:?}").contains("InvalidReservationExpiration") {
            Fault::Clock
        } else if was_relay {
            Fault::Relay
        } else if addresses.iter().any(|address| !is_relayed(address)) {
            Fault::Listener
        } else {
            // The node has already given up that relay.
            return;
        };
        self.vitals.raise(fault, &error.to_string());
    }

    fn on_protocol_event(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Gossip(gossipsub::Event::Message {
                propagation_source,
                message_id,
                message,
            }) => self.on_gossip(propagation_source, message_id, &message),
            BehaviourEvent::Streams(Incoming { peer, protocol, stream }) => {
                if protocol == crate::BLOB {
                    self.handle_piece_request(peer, stream);
                } else if protocol == crate::COMPRESSED {
                    self.handle_compressed_request(peer, stream);
                } else if protocol == crate::EXECUTE {
                    self.handle_execution(peer, stream);
                } else {
                    self.handle_request(peer, protocol, stream);
                }
            }
            BehaviourEvent::Ping(ping::Event { peer, connection, result: Ok(_) }) => {
                self.close_finished_tests(peer, connection)
            }
            BehaviourEvent::Ping(ping::Event { connection, result: Err(failure), .. })
                if is_silence(&failure) =>
            {
                self.swarm.close_connection(connection);
            }
            BehaviourEvent::Identify(identify::Event::Received {
                peer_id,
                connection_id,
                info,
            }) => self.on_identified(peer_id, connection_id, info),
            BehaviourEvent::Reach(test) => {
                debug!(address = %test.tested_addr, result = ?test.result, "a peer has tested an address");
                self.reach.tested(&test.tested_addr, test.result.is_ok())
            }
            BehaviourEvent::Mdns(mdns::Event::Discovered(found)) => {
                found.into_iter().for_each(|(peer, address)| self.on_neighbour(peer, address));
            }
            BehaviourEvent::Mdns(mdns::Event::Expired(gone)) => {
                self.neighbours.retain(|peer, address| !gone.contains(&(*peer, address.clone())));
            }
            BehaviourEvent::Relay(relay::Event::CircuitReqAccepted { src_peer_id, .. }) => {
                self.classes.circuit_opened(src_peer_id)
            }
            BehaviourEvent::Relay(relay::Event::CircuitClosed { src_peer_id, .. }) => {
                self.classes.circuit_closed(&src_peer_id)
            }
            BehaviourEvent::Kad(event) => self.on_table_event(event),
            _ => {}
        }
    }

    fn on_neighbour(&mut self, peer: PeerId, address: Multiaddr) {
        // One dial is enough, because nodes on the local network announce themselves repeatedly.
        if !self.connected.contains_key(&peer) {
            self.dial(peer, vec![address.clone()]);
        }
        if self.neighbours.len() < NEIGHBOURS_MAX {
            self.neighbours.entry(peer).or_insert(address);
        }
    }

    fn on_gossip(&mut self, source: PeerId, id: MessageId, received: &gossipsub::Message) {
        let Some(node) = node_id::from_peer_id(&source) else {
            return self.ignore_gossip(&id, &source);
        };
        let message = self.new_id();
        if received.topic != crate::feeds_topic().hash() {
            self.pending_gossip.insert(message, (id, source));
            let request = UnverifiedRebuildRequest::from_bytes(&received.data).ok();
            return self.input(Input::RebuildRequestReceived { node, message, request });
        }
        let gossip = Gossip::from_bytes(&received.data).ok();
        if gossip.as_ref().is_none_or(|parsed| parsed.is_understood(&received.data)) {
            self.pending_gossip.insert(message, (id, source));
        } else {
            self.ignore_gossip(&id, &source);
        }
        self.input(Input::GossipReceived { node, message, gossip });
    }

    /// Drops a message without forwarding it, and without a penalty for its sender.
    fn ignore_gossip(&mut self, id: &MessageId, source: &PeerId) {
        let gossip = &mut self.swarm.behaviour_mut().gossip;
        gossip.report_message_validation_result(id, source, MessageAcceptance::Ignore);
    }
}

/// Returns `false` for a refusal, which is a sign of life. A ping is sent before its protocol is
/// confirmed, so a refusal arrives as an error of the stream.
fn is_silence(failure: &ping::Failure) -> bool {
    match failure {
        ping::Failure::Timeout => true,
        ping::Failure::Unsupported => false,
        ping::Failure::Other { error } => error
            .downcast_ref()
            .is_some_and(|error: &io::Error| error.kind() == io::ErrorKind::TimedOut),
    }
}

/// Returns the rest of a sentence that begins with the node. libp2p's own text repeats each cause.
fn dial_failure(error: &DialError) -> &'static str {
    match error {
        DialError::WrongPeerId { .. } => "has been replaced by another node at its address",
        _ if error.to_string().to_lowercase().contains("refused") => "refuses the connection",
        _ => "does not answer",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_ping_without_any_answer_is_silence() {
        let of_stream = |kind| ping::Failure::Other { error: Box::new(io::Error::from(kind)) };

        assert!(is_silence(&ping::Failure::Timeout));
        assert!(is_silence(&of_stream(io::ErrorKind::TimedOut)));
        assert!(!is_silence(&of_stream(io::ErrorKind::Other)));
        assert!(!is_silence(&ping::Failure::Unsupported));
    }
}
