//! Passes inputs to the replicator, and carries out the effects that it returns.

use libp2p::gossipsub::{IdentTopic, MessageAcceptance};
use protocol::{
    evidence::UnverifiedEvidence,
    key::AttesterKey,
    message::{PieceRequest, Response},
};
use replication::{
    Effect, Input, Misbehaviour, NodeId, Relay, Serve, limits::FOLLOWED_BYTES_PER_DAY,
    signals::Signal,
};
use tokio::task::spawn_blocking;

use super::{Driver, Event, NodeEvent, kept, own_feed};
use crate::node_id;

impl Driver {
    pub(super) fn input(&mut self, input: Input) {
        let now = self.now();
        for effect in self.replicator.handle(input, now) {
            self.carry_out(effect);
        }
        self.notify_sync_waiters();
    }

    pub(super) fn signal(&mut self, signal: Signal) {
        for effect in self.replicator.signal(signal, self.now()) {
            self.carry_out(effect);
        }
        self.notify_sync_waiters();
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::SendRequest { node, request_id, request } => {
                self.metrics.request_sent();
                self.send_request(node, request_id, request);
            }
            Effect::SendResponse { reply_to, response } => {
                if let Some(reply) = self.pending_requests.remove(&reply_to) {
                    let _ = reply.send(response);
                }
            }
            Effect::Serve { reply_to, serve } => self.serve(reply_to, serve),
            Effect::Ingest { task, items } => self.ingest(task, items),
            Effect::Forget { attester } => {
                if let Err(error) = self.unknown.remove(&attester) {
                    self.warn(&format!("cannot remove the feed of {attester}: {error}"));
                }
            }
            Effect::DailyLimitReached { attester } => self.warn(&daily_limit_warning(attester)),
            Effect::Publish { gossip } => self.publish(crate::feeds_topic(), gossip.to_bytes()),
            Effect::PublishRebuildRequest { request } => {
                self.publish(crate::rebuild_requests_topic(), request.to_bytes())
            }
            Effect::LookupFinished { lookup, response } => {
                for waiter in self.lookup_waiters.remove(&lookup).unwrap_or_default() {
                    let _ = waiter.send(response.clone());
                }
            }
            Effect::Relay { message, decision } => self.decide_gossip(message, decision),
            Effect::DownloadPiece { task, node, nar, size, piece, zstd } => {
                let request = PieceRequest { nar, size, piece, zstd };
                self.start_piece(task, node, request);
            }
            Effect::CancelPiece { task } => self.downloads.cancel(task),
            Effect::AddArchive { nar } => self.add_archive(nar),
            Effect::Search { nar } => self.search(nar),
            Effect::DownloadFailed { nar, reason } => self.download_failed(nar, reason),
            Effect::Disconnect { node, reason } => self.ban(node, reason),
        }
    }

    /// Answers a peer's request from the store.
    fn serve(&mut self, reply_to: u64, serve: Serve) {
        let reply = self.pending_requests.remove(&reply_to);
        let store = self.store.clone();
        let unknown = self.unknown.clone();
        let own = self.own;
        spawn_blocking(move || {
            let response =
                kept::look_up(&store, &unknown, own.as_ref(), &serve).unwrap_or(Response::Busy);
            reply.map(|reply| reply.send(response))
        });
    }

    fn publish(&mut self, topic: IdentTopic, message: Vec<u8>) {
        // This fails if no peer is subscribed, or if the peers are too slow. Peers request missing
        // statements after the next greeting anyway, and a requester repeats its rebuild request.
        let _ = self.swarm.behaviour_mut().gossip.publish(topic, message);
    }

    /// Releases a gossip message that has been held back for the replicator's decision.
    fn decide_gossip(&mut self, message: u64, decision: Relay) {
        let Some((id, source)) = self.pending_gossip.remove(&message) else { return };
        self.metrics.gossip_received(decision);
        let acceptance = match decision {
            Relay::Accept => MessageAcceptance::Accept,
            Relay::Ignore => MessageAcceptance::Ignore,
            Relay::Reject => MessageAcceptance::Reject,
        };
        let gossip = &mut self.swarm.behaviour_mut().gossip;
        gossip.report_message_validation_result(&id, &source, acceptance);
    }

    fn ban(&mut self, node: NodeId, reason: Misbehaviour) {
        let Some(peer) = node_id::to_peer_id(&node) else { return };
        self.metrics.banned(reason);
        self.emit(NodeEvent::Banned { node: peer.to_string(), reason });
        let _ = self.swarm.disconnect_peer_id(peer);
    }

    fn ingest(&self, task: u64, items: Vec<UnverifiedEvidence>) {
        let store = self.store.clone();
        let events = self.sender.clone();
        let unknown = self.unknown.clone();
        let own = self.own;
        let attesters = items.iter().map(|item| item.attester());
        let followed = attesters.filter(|key| self.replicator.followed().contains(key)).collect();
        spawn_blocking(move || {
            if let Some(warning) = own.and_then(|own| own_feed::check_batch(&store, own, &items)) {
                let _ = events.blocking_send(Event::Warning(warning));
            }
            let result = kept::ingest(&store, &unknown, &followed, items)
                .map_err(|error| format!("cannot store statements from a peer: {error}"));
            let _ = events.blocking_send(Event::Ingested { task, result });
        });
    }
}

fn daily_limit_warning(attester: AttesterKey) -> String {
    format!(
        "{attester} has signed more than {} MiB today; its new statements are ignored until \
         tomorrow",
        FOLLOWED_BYTES_PER_DAY >> 20
    )
}
