//! Dispatches the events of libp2p.

use libp2p::{
    Multiaddr, PeerId,
    gossipsub::{self, MessageAcceptance, MessageId},
    identify, mdns, ping, relay,
    swarm::{ConnectionError, DialError, SwarmEvent},
};
use protocol::{message::Gossip, rebuild_request::UnverifiedRebuildRequest};
use replication::Input;
use tracing::{debug, info};

use super::{Driver, NodeEvent};
use crate::{BehaviourEvent, addresses::is_relayed, node_id, streams::Incoming};

/// Maximum number of local-network nodes to remember.
const NEIGHBOURS_MAX: usize = 256;

impl Driver {
    pub(super) fn on_swarm_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        self.metrics.record(&event);
        match event {
            SwarmEvent::NewListenAddr { address, .. } => {
                if !is_relayed(&address) {
                    self.redial_all();
                }
                let address = address.with_p2p(self.id()).unwrap_or_else(|other| other);
                self.emit(NodeEvent::Listening { address });
            }
            SwarmEvent::ListenerError { error, .. } => self.warn(&error),
            SwarmEvent::ExpiredListenAddr { address, .. } if !is_relayed(&address) => {
                self.on_moved()
            }
            SwarmEvent::ListenerClosed { listener_id, .. } => {
                self.reach.listener_closed(listener_id)
            }
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, endpoint, .. } => {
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
                self.dials.peering.dial_failed(&peer, self.now());
                self.notify_sync_waiters();
            }
            SwarmEvent::Behaviour(event) => self.on_protocol_event(event),
            _ => {}
        }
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
                if !matches!(failure, ping::Failure::Unsupported) =>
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
