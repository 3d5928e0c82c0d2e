//! Carries out the effects that a node's state machine requests, as a real node's driver does.

use std::{collections::BTreeSet, sync::Arc};

use protocol::{
    evidence::{Evidence, UnverifiedEvidence},
    id::{ActionId, NarHash},
    limits::PIECE_BYTES,
    message::{FeedHead, Gossip, Request, Response},
    rebuild_request::RebuildRequest,
};
use replication::{
    DownloadError, Effect, IngestResult, Input, LookupKey, Misbehaviour, PieceResult, Relay, Serve,
};

use super::{Builder, Event, Message, World, Write, relays, short};
use crate::{
    invariants::{self, Violation},
    node::{self, GossipContent, GossipMessage, ReceivedRequest},
    notary::VerifiedEvidence,
    scenario::HostileKind,
    variant::Variant,
};

/// Minimum interval between two gossip messages from a node, in milliseconds (SPEC §17.2).
const GOSSIP_INTERVAL_MIN: u64 = 50;

/// Delay before a failed download is retried, in milliseconds.
const DOWNLOAD_RETRY_DELAY: u64 = 20_000;

/// Minimum and maximum duration of a search, in milliseconds.
const SEARCH_MILLIS: [u64; 2] = [500, 3_000];
/// Maximum number of nodes that a search finds.
const SEARCH_RESULTS_MAX: usize = 3;

/// Additional time that each operation on a slow disk takes, in milliseconds.
const SLOW_DISK_DELAY: u64 = 2_000;

/// Timeout for requesting a piece, in milliseconds.
const PIECE_TIMEOUT: u64 = 120_000;

impl World<'_> {
    pub(super) fn handle_effect(&mut self, n: usize, effect: Effect) {
        match effect {
            Effect::SendRequest { node, request_id, request } => {
                self.send_request(n, node::index_of(&node), request_id, request)
            }
            Effect::SendResponse { reply_to: ticket, response: answer } => {
                self.respond(n, ticket, answer)
            }
            Effect::Serve { reply_to: ticket, serve: Serve::Lookup(LookupKey::Action(action)) } => {
                let answer = self.describe_action(n, &action);
                self.respond(n, ticket, answer);
            }
            Effect::Serve { reply_to: ticket, serve } => {
                let answer = self.nodes[n].disk.serve(serve);
                self.respond(n, ticket, answer);
            }
            Effect::Ingest { task, items } => self.write(n, Write::Ingest { task, items }),
            Effect::Forget { attester } => self.nodes[n].disk.forget(&attester),
            // Simulated attesters stay well below the daily limit.
            Effect::DailyLimitReached { .. } => {}
            Effect::Publish { gossip } => self.publish(n, gossip),
            Effect::PublishRebuildRequest { request } => self.publish_rebuild_request(n, request),
            Effect::LookupFinished { lookup: LookupKey::Action(action), response: found } => {
                self.on_lookup_finished(n, action, found.is_some());
            }
            // Simulated nodes never look up logs.
            Effect::LookupFinished { lookup: LookupKey::Log(_), .. } => {}
            Effect::Relay { message, decision: relay } => self.relay(n, message, relay),
            Effect::DownloadPiece { task, node, nar, .. } => {
                self.download_piece(n, node::index_of(&node), task, nar)
            }
            Effect::CancelPiece { task } => _ = self.nodes[n].pending_pieces.remove(&task),
            Effect::AddArchive { nar } => self.write(n, Write::AddArchive { nar }),
            Effect::Search { nar } => {
                let (wait, life) = (self.seed.between(SEARCH_MILLIS), self.nodes[n].starts);
                self.schedule_after(wait, Event::SearchEnded { node: n, life, nar });
            }
            Effect::DownloadFailed { nar, reason } => self.retry_download(n, &nar, reason),
            Effect::Disconnect { node, reason } => {
                self.disconnect(n, node::index_of(&node), reason)
            }
        }
    }

    fn send_request(&mut self, n: usize, other: usize, request_id: u64, request: Request) {
        if self.variant == Some(Variant::NeverAsksAgain)
            && !self.nodes[n].sent_requests.insert((other, request.to_bytes()))
        {
            return;
        }
        let Some(connection) = self.nodes[n].links.get(&other).copied() else { return };
        self.log(n, || format!("requests from n{other}: {}", describe_request(&request)));
        if let Some(delay) = self.network.delay() {
            let message = Message::Request { request_id, request };
            self.schedule_after(
                delay,
                Event::Message { node: other, from: n, connection, message },
            );
        }
    }

    /// Handles a request that a node has received.
    pub(super) fn on_request(
        &mut self,
        n: usize,
        from: usize,
        connection: u64,
        request_id: u64,
        request: Request,
    ) {
        let node = &mut self.nodes[n];
        if node.hostile == Some(HostileKind::Silent) && !matches!(request, Request::Heads { .. }) {
            return;
        }
        node.last_id += 1;
        let reply_to = node.last_id;
        node.received_requests.insert(reply_to, ReceivedRequest { from, connection, request_id });
        match self.wrong_response(n, from, &request) {
            Some(answer) => self.respond(n, reply_to, answer),
            None => self.input(
                n,
                Input::RequestReceived { node: node::network_id(from), reply_to, request },
            ),
        }
    }

    pub(super) fn respond(&mut self, n: usize, reply_to: u64, response: Response) {
        let Some(ReceivedRequest { from, connection, request_id }) =
            self.nodes[n].received_requests.remove(&reply_to)
        else {
            return;
        };
        if let Some(delay) = self.network.delay() {
            let message = Message::Response { request_id, response };
            self.schedule_after(delay, Event::Message { node: from, from: n, connection, message });
        }
    }

    /// Starts a write operation. A disk performs one operation at a time.
    pub(super) fn write(&mut self, n: usize, write: Write) {
        let duration = self.seed.between(self.scenario.network.disk);
        let node = &mut self.nodes[n];
        let duration = if node.has_slow_disk { duration + SLOW_DISK_DELAY } else { duration };
        node.disk_busy_until = node.disk_busy_until.max(self.now) + duration;
        let (at, life) = (node.disk_busy_until, node.starts);
        self.schedule_at(at, Event::Written { node: n, life, write });
    }

    pub(super) fn on_write_finished(&mut self, n: usize, write: Write) {
        match write {
            Write::Ingest { task, items } => self.ingest(n, task, &items),
            Write::OwnStatement { builder, statement, publish } => {
                self.builders[builder].writing = false;
                self.nodes[n].disk.ingest(VerifiedEvidence::Statement(statement.clone()));
                self.finish_succession(builder, &statement);
                let about =
                    self.apply_evidence(n, &[VerifiedEvidence::Statement(statement.clone())]);
                if statement.claim.is_some() {
                    self.measure_attestation(builder, &about);
                }
                if publish {
                    let heads = vec![
                        self.nodes[n].disk.announced_head(&statement.signed.statement().attester),
                    ];
                    self.input(n, Input::LocalAppend { items: vec![statement.to_item()], heads });
                }
                self.update_verdicts(n, about);
            }
            Write::AddArchive { nar } => {
                self.nodes[n].disk.nars.insert(nar);
                self.log(n, || format!("has downloaded {}", short(&nar)));
                self.input(n, Input::ArchiveAdded { nar, result: Ok(()) });
            }
        }
    }

    /// Updates a node's verdicts with new evidence. Also updates the keys that the node
    /// follows, because a succession introduces a new key.
    pub(super) fn apply_evidence(
        &mut self,
        n: usize,
        news: &[VerifiedEvidence],
    ) -> BTreeSet<ActionId> {
        let about = self.nodes[n].apply_evidence(news);
        let is_no_claim = |good: &VerifiedEvidence| matches!(good, VerifiedEvidence::Statement(sworn) if sworn.claim.is_none());
        if news.iter().any(is_no_claim) && self.variant != Some(Variant::FollowsNobodyNew) {
            let attesters = self.nodes[n].judge.followed();
            self.input(n, Input::Follow { attesters });
        }
        about
    }

    fn measure_attestation(&mut self, builder: usize, about: &BTreeSet<ActionId>) {
        let Builder { attester, kind, .. } = &self.builders[builder];
        let Some(measures) = &mut self.measures else { return };
        for action in about {
            measures.attested.entry(*action).or_default().push(self.now);
            if kind.copies() {
                measures.copied.insert((*attester, *action), self.now);
            }
        }
    }

    fn ingest(&mut self, n: usize, task: u64, items: &[UnverifiedEvidence]) {
        let (mut results, mut news) = (Vec::new(), Vec::new());
        for item in items {
            let good = match self.variant {
                Some(Variant::BelievesForgeries) => self.signatures.accept_unverified(item),
                _ => self.signatures.verify(item),
            };
            let result =
                good.clone().map_or(IngestResult::Forged, |good| self.nodes[n].disk.ingest(good));
            match (&result, good) {
                (IngestResult::New, Some(good)) => news.push(good),
                (IngestResult::Equivocation(proof), _) => {
                    news.push(VerifiedEvidence::Proof(Arc::new(Evidence::Equivocation(
                        proof.clone(),
                    ))));
                }
                _ => {}
            }
            results.push(result);
        }
        self.check_ingested(n, items, &results);
        let about: BTreeSet<_> = items.iter().map(UnverifiedEvidence::attester).collect();
        let heads: Vec<FeedHead> =
            about.iter().map(|attester| self.nodes[n].disk.announced_head(attester)).collect();
        let actions = self.apply_evidence(n, &news);
        self.log(n, || {
            format!("has verified {} items, of which {} are new", items.len(), news.len())
        });
        self.input(n, Input::Ingested { task, results, heads });
        self.update_verdicts(n, actions);
    }

    fn publish(&mut self, n: usize, gossip: Gossip) {
        let now = self.nodes[n].local_time(self.now).0;
        if let Some(previous) = self.nodes[n].published_at.replace(now)
            && now - previous < GOSSIP_INTERVAL_MIN
        {
            self.check(Err(Violation::Hasty { node: n, millis: now - previous }));
        }
        self.log(n, || format!("publishes {} items", gossip.0.len()));
        let message = GossipMessage::new(gossip);
        self.nodes[n].is_new(&message, self.now);
        self.send_gossip(n, n, &message);
    }

    fn publish_rebuild_request(&mut self, n: usize, request: RebuildRequest) {
        self.log(n, || format!("requests the rebuild of {} actions", request.actions().len()));
        let message = GossipMessage::from_rebuild_request(request.into());
        self.nodes[n].is_new(&message, self.now);
        self.send_gossip(n, n, &message);
    }

    /// Sends a gossip message to all of a node's peers except the one it came from.
    fn send_gossip(&mut self, n: usize, from: usize, message: &Arc<GossipMessage>) {
        if !relays(self.nodes[n].hostile) {
            return;
        }
        let recipients: Vec<usize> =
            self.nodes[n].links.keys().copied().filter(|other| *other != from).collect();
        for other in recipients {
            self.send_gossip_to(n, other, message.clone());
        }
    }

    /// Sends a gossip message to one peer.
    pub(super) fn send_gossip_to(&mut self, n: usize, other: usize, message: Arc<GossipMessage>) {
        let Some(connection) = self.nodes[n].links.get(&other).copied() else { return };
        if let Some(delay) = self.network.delay() {
            let message = Message::Gossip(message);
            self.schedule_after(
                delay,
                Event::Message { node: other, from: n, connection, message },
            );
        }
    }

    /// Handles a gossip message that a node has received.
    pub(super) fn on_gossip(&mut self, n: usize, from: usize, gossip: Arc<GossipMessage>) {
        let now = self.now;
        let node = &mut self.nodes[n];
        if !node.is_new(&gossip, now) {
            return;
        }
        if let Some(measures) = &mut self.measures {
            measures.gossip += 1;
        }
        node.last_id += 1;
        let (message, content) = (node.last_id, gossip.content.clone());
        node.undecided_gossip.insert(message, (from, gossip));
        self.log(n, || match &content {
            GossipContent::Feeds(Some(gossip)) => {
                format!("receives {} items of gossip from n{from}", gossip.0.len())
            }
            GossipContent::RebuildRequest(Some(_)) => {
                format!("receives a rebuild request from n{from}")
            }
            GossipContent::Feeds(None) | GossipContent::RebuildRequest(None) => {
                format!("receives invalid gossip from n{from}")
            }
        });
        let node = node::network_id(from);
        match content {
            GossipContent::Feeds(gossip) => {
                self.input(n, Input::GossipReceived { node, message, gossip })
            }
            GossipContent::RebuildRequest(request) => {
                self.input(n, Input::RebuildRequestReceived { node, message, request })
            }
        }
    }

    fn relay(&mut self, n: usize, message: u64, relay: Relay) {
        let Some((from, gossip)) = self.nodes[n].undecided_gossip.remove(&message) else { return };
        if relay == Relay::Accept || self.variant == Some(Variant::RelaysEverything) {
            if self.nodes[n].honest {
                let holds = invariants::relayed(n, &gossip, &mut self.signatures);
                self.check(holds);
            }
            self.send_gossip(n, from, &gossip);
        }
    }

    /// Requests a piece of an archive from a peer. The result is determined immediately, but
    /// arrives only after the peer's uplink has sent it.
    fn download_piece(&mut self, n: usize, other: usize, task: u64, nar: NarHash) {
        let Some(connection) = self.nodes[n].links.get(&other).copied() else { return };
        self.nodes[n].pending_pieces.insert(task);
        let lost = self.network.delay().is_none();
        let (request_delay, response_delay) =
            (self.network.reliable_delay(), self.network.reliable_delay());
        let provider = &mut self.nodes[other];
        let piece = match provider.hostile {
            _ if lost => PieceResult::Failed,
            Some(HostileKind::FreeRide) => PieceResult::Busy,
            Some(HostileKind::Poison) => PieceResult::Corrupt,
            _ if !provider.up || !provider.disk.nars.contains(&nar) => PieceResult::Absent,
            _ => PieceResult::Received { bytes: PIECE_BYTES },
        };
        let upload_time = if let PieceResult::Received { .. } = piece {
            PIECE_BYTES / self.scenario.network.upload
        } else {
            0
        };
        let end = provider.upload_busy_until.max(self.now + request_delay) + upload_time;
        if end < self.now + PIECE_TIMEOUT {
            provider.upload_busy_until = end;
            let message = Message::Piece { task, piece };
            self.schedule_at(
                end + response_delay,
                Event::Message { node: n, from: other, connection, message },
            );
        }
    }

    /// Connects a node to some of the reachable nodes that have the given archive. These nodes
    /// are the results of a simulated search.
    pub(super) fn connect_to_providers(&mut self, n: usize, nar: NarHash) {
        let has = |(_, node): &(usize, &node::Node)| node.up && node.disk.nars.contains(&nar);
        let mut others: Vec<usize> =
            self.nodes.iter().enumerate().filter(has).map(|(other, _)| other).collect();
        others.retain(|other| *other != n && self.network.reaches(n, *other));
        self.seed.shuffle(&mut others);
        for other in others.into_iter().take(SEARCH_RESULTS_MAX) {
            self.schedule_dial(n, other, 0);
        }
    }

    fn retry_download(&mut self, n: usize, nar: &NarHash, reason: DownloadError) {
        self.log(n, || format!("cannot download {}: {reason:?}", short(nar)));
        let wanted = |outputs: &protocol::output::Outputs| crate::builds::archive(outputs) == *nar;
        let action = self.nodes[n].judge.accepted.iter().find(|(_, outputs)| wanted(outputs));
        if let Some(action) = action.map(|(action, _)| *action) {
            self.schedule_after(DOWNLOAD_RETRY_DELAY, Event::Download { node: n, action });
        }
    }

    fn disconnect(&mut self, n: usize, other: usize, reason: Misbehaviour) {
        self.report.banned += u64::from(reason != Misbehaviour::Banned);
        self.log(n, || format!("disconnects from n{other}: {reason:?}"));
        // Disconnecting a peer after a timeout is not a violation, because even an honest peer
        // stops responding when it is cut off.
        let innocent = self.nodes[n].honest && self.nodes[other].honest;
        if innocent
            && matches!(
                reason,
                Misbehaviour::Forged | Misbehaviour::ProtocolViolation | Misbehaviour::CorruptPiece
            )
        {
            self.check(Err(Violation::Innocent { node: n, other, why: reason }));
        }
        self.close(n, other);
    }
}

fn describe_request(request: &Request) -> String {
    match request {
        Request::Heads { .. } => "heads".into(),
        Request::Statements { attester, from } => {
            format!("statements of {} from {from}", short(attester))
        }
        Request::Proofs { attester } => format!("proofs against {}", short(attester)),
        Request::Have { nars } => format!("availability of {} archives", nars.len()),
        Request::Action { action } => format!("action {}", short(action)),
        Request::Log { action } => format!("log of {}", short(action)),
    }
}

pub(super) fn describe_response(answer: &Response) -> String {
    match answer {
        Response::Heads { heads, .. } => format!("{} heads", heads.len()),
        Response::Items(items) => format!("{} items", items.len()),
        Response::Have(nars) => format!("{} archives", nars.len()),
        Response::Action(_) => "an action".into(),
        Response::Log { .. } => "a log".into(),
        Response::Absent => "nothing".into(),
        Response::Busy => "busy".into(),
    }
}
