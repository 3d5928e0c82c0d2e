//! The behaviour of hostile nodes, which send wrong responses and also act unprompted.

use std::sync::Arc;

use protocol::{
    evidence::{Evidence, Revocation, UnverifiedEvidence},
    feed::Head,
    id::{ActionId, NarHash, StatementId},
    key::{AttesterKey, SigningKey},
    limits,
    message::{FeedHead, Gossip, ProofsDigest, Request, Response},
    name::Name,
    rebuild_request::{RebuildRequest, UnverifiedRebuildRequest},
    statement::{Attestation, Body, Platform, Statement, Unverified},
};
use replication::Input;

use super::{
    Event, Message, World,
    builders::{LIE, sign_attestation},
};
use crate::{
    builds::outputs,
    judge::VERDICT_TIME,
    node::{GossipContent, GossipMessage},
    notary::VerifiedEvidence,
    scenario::{BuilderKind, HostileKind},
};

/// Minimum and maximum interval between two actions of a hostile node, in milliseconds.
const ACTION_INTERVAL: [u64; 2] = [300, 3_000];

/// Number of requests that a spammer sends to each peer at a time.
const SPAM_REQUESTS: u64 = 40;

/// Number of rebuild requests that a hostile node publishes at a time.
const FLOOD_REQUESTS: usize = 3;
/// Number of unknown keys that each hostile node uses to sign rebuild requests.
const FLOOD_KEYS: usize = 400;

/// Number of old statements that a hostile node replays at a time.
const REPLAYED_STATEMENTS: usize = 8;

/// Share of responses in which a poisoner sends wrong data, in thousandths. All other responses are
/// correct, so that the poisoner continues to receive requests.
const POISON_SHARE: u64 = 400;

/// Number of statements that a sybil signs with each key. Each statement is about a different
/// action.
const SYBIL_ACTIONS: usize = 2;

impl World<'_> {
    /// Returns the wrong response that a hostile node or an equivocator sends. Returns `None` if
    /// the node's state machine must respond instead.
    pub(super) fn wrong_response(
        &mut self,
        n: usize,
        from: usize,
        request: &Request,
    ) -> Option<Response> {
        let equivocates = |builder: &super::Builder| builder.kind == BuilderKind::Equivocate;
        if self.builders.get(n).is_some_and(equivocates) {
            return self.equivocator_response(n, from, request);
        }
        match self.nodes[n].hostile? {
            HostileKind::Withhold | HostileKind::Eclipse => Some(empty_response(request)),
            HostileKind::FreeRide => Some(Response::Busy),
            HostileKind::Poison => {
                self.seed.chance(POISON_SHARE).then(|| self.poisoned_response(n, request))
            }
            HostileKind::Replay => self.outdated_heads(n, request),
            HostileKind::Silent => self.exaggerated_heads(n, request),
            HostileKind::Spam | HostileKind::FloodRequests | HostileKind::Sybil => None,
        }
    }

    /// Returns the response of an equivocator, which shows its false feed to half of its peers.
    fn equivocator_response(
        &mut self,
        n: usize,
        from: usize,
        request: &Request,
    ) -> Option<Response> {
        let builder = self.builders.get_mut(n).filter(|builder| !builder.fork.is_empty())?;
        if !builder.lies_to(from) {
            return None;
        }
        match request {
            Request::Heads { after: None } => {
                let head = |attester: AttesterKey| {
                    let mut head = self.nodes[n].disk.announced_head(&attester);
                    if attester == builder.attester {
                        (head.len, head.proofs) =
                            (builder.fork.len() as u64, ProofsDigest::default());
                        head.last = builder.fork.last().map_or(head.last, |last| last.id);
                    }
                    head
                };
                let heads = self.nodes[n].disk.attesters().into_iter().map(head).collect();
                Some(Response::Heads { heads, more: false })
            }
            Request::Statements { attester, from } if *attester == builder.attester => {
                let entries = builder.fork.iter().skip(*from as usize);
                Some(Response::Items(entries.map(|entry| entry.to_item()).collect()))
            }
            Request::Proofs { attester } if *attester == builder.attester => {
                Some(Response::Items(Vec::new()))
            }
            Request::Heads { .. }
            | Request::Statements { .. }
            | Request::Proofs { .. }
            | Request::Have { .. }
            | Request::Action { .. }
            | Request::Log { .. } => None,
        }
    }

    /// Returns a response with wrong data, for example inflated heads, forged or misplaced
    /// statements, useless proofs, or archives that the node does not have.
    fn poisoned_response(&mut self, n: usize, request: &Request) -> Response {
        match request {
            Request::Heads { after } => {
                let mut keys: Vec<_> =
                    self.builders.iter().map(|builder| builder.attester).collect();
                keys.sort();
                keys.retain(|key| Some(*key) > *after);
                let heads = keys.into_iter().map(|key| self.wrong_head(n, key)).collect();
                Response::Heads { heads, more: false }
            }
            Request::Statements { attester, from } => {
                let others = self.builders.iter().map(|builder| builder.attester);
                let other = others.filter(|other| other != attester).max();
                let items = match (self.seed.below(4), other) {
                    (0, _) => Vec::new(),
                    (1, Some(other)) => self.items(n, &other),
                    (2, _) => self.items(n, attester).into_iter().rev().collect(),
                    _ => self.forged(n, *attester, *from).into_iter().collect(),
                };
                Response::Items(items)
            }
            Request::Proofs { attester } => {
                let useless_proof = self.nodes[n].disk.entries(attester).first().map(|entry| {
                    let statement = || Unverified::from(entry.signed.clone());
                    UnverifiedEvidence::Equivocation(Box::new([statement(), statement()]))
                });
                Response::Items(useless_proof.into_iter().collect())
            }
            Request::Have { nars } => Response::Have(nars.clone()),
            Request::Action { .. } | Request::Log { .. } => Response::Absent,
        }
    }

    fn wrong_head(&mut self, n: usize, attester: AttesterKey) -> FeedHead {
        let head = self.nodes[n].disk.announced_head(&attester);
        let last = StatementId::from_bytes(self.seed.bytes());
        match self.seed.below(4) {
            0 => FeedHead { len: head.len + 1 + self.seed.below(1000) as u64, last, ..head },
            1 => FeedHead { len: u64::MAX, last, ..head },
            2 => {
                let key = SigningKey::from_bytes(&self.seed.bytes());
                let proofs =
                    ProofsDigest::from_proofs([&Evidence::Revocation(Revocation::sign(&key, 0))]);
                FeedHead { proofs, ..head }
            }
            _ => FeedHead { last, ..head },
        }
    }

    fn items(&self, n: usize, attester: &AttesterKey) -> Vec<UnverifiedEvidence> {
        self.nodes[n].disk.entries(attester).iter().map(|entry| entry.to_item()).collect()
    }

    /// Returns a forged statement with the given attester and sequence number.
    fn forged(&mut self, n: usize, attester: AttesterKey, seq: u64) -> Option<UnverifiedEvidence> {
        let entries = self.nodes[n].disk.entries(&attester);
        let previous = usize::try_from(seq).ok()?.checked_sub(1).map(|index| entries.get(index));
        let prev = match previous {
            Some(before) => before?.id,
            None => StatementId::from_bytes([0; 32]),
        };
        let action = self.correct[self.seed.below(self.correct.len())].action;
        let built = Attestation {
            action,
            outputs: outputs(&action, LIE),
            execution_proof: None,
            platform: unknown_platform(),
        };
        let statement =
            Statement { attester, seq, prev, time: VERDICT_TIME, body: Body::Built(built) };
        let signature = [self.seed.bytes(), self.seed.bytes()].concat();
        let bytes = [signature, statement.to_bytes()].concat();
        Some(UnverifiedEvidence::Statement(Unverified::from_bytes(&bytes).ok()?))
    }

    /// Returns heads that are slightly ahead of the actual feeds, which makes every peer request
    /// the missing entries.
    fn exaggerated_heads(&mut self, n: usize, request: &Request) -> Option<Response> {
        let Request::Heads { after: None } = request else { return None };
        let last = StatementId::from_bytes(self.seed.bytes());
        let disk = &self.nodes[n].disk;
        let longer_head = |attester| {
            let head = disk.announced_head(&attester);
            FeedHead { len: head.len + 10, last, ..head }
        };
        Some(Response::Heads {
            heads: disk.attesters().into_iter().map(longer_head).collect(),
            more: false,
        })
    }

    /// Returns outdated heads, which cover only the first half of each feed.
    fn outdated_heads(&self, n: usize, request: &Request) -> Option<Response> {
        let Request::Heads { after: None } = request else { return None };
        let disk = &self.nodes[n].disk;
        let old_head = |attester: AttesterKey| {
            let entries = disk.entries(&attester);
            let entries = &entries[..entries.len() / 2];
            let last = entries.last().map_or(StatementId::from_bytes([0; 32]), |last| last.id);
            FeedHead { attester, len: entries.len() as u64, last, proofs: ProofsDigest::default() }
        };
        Some(Response::Heads {
            heads: disk.attesters().into_iter().map(old_head).collect(),
            more: false,
        })
    }

    /// Makes a hostile node act unprompted, and schedules its next action.
    pub(super) fn act_hostile(&mut self, n: usize) {
        let Some(kind) = self.nodes[n].hostile else { return };
        match kind {
            HostileKind::Spam => self.spam(n),
            HostileKind::FloodRequests => self.flood_rebuild_requests(n),
            HostileKind::Replay => self.replay(n),
            // Doing this once is enough, because the node's state machine announces the statements
            // from then on.
            HostileKind::Sybil => return self.sign_with_many_keys(n),
            HostileKind::Withhold
            | HostileKind::Poison
            | HostileKind::FreeRide
            | HostileKind::Silent
            | HostileKind::Eclipse => {
                return;
            }
        }
        let wait = self.seed.between(ACTION_INTERVAL);
        self.schedule_after(wait, Event::HostileAction { node: n });
    }

    fn links(&self, n: usize) -> Vec<(usize, u64)> {
        self.nodes[n].links.iter().map(|(other, connection)| (*other, *connection)).collect()
    }

    /// Creates a gossip message with a random id. With the real id, nodes that had already seen the
    /// message would drop it as a duplicate.
    fn with_random_id(&mut self, content: GossipContent) -> Arc<GossipMessage> {
        let mut id = [0; 20];
        id.copy_from_slice(&self.seed.bytes()[..20]);
        Arc::new(GossipMessage { id, content })
    }

    fn spam(&mut self, n: usize) {
        let victim = self.builders[self.seed.below(self.builders.len())].attester;
        let seq = self.nodes[n].disk.feed_head(&victim).len();
        let forged = self.forged(n, victim, seq).map(|item| Gossip(vec![item]));
        let request =
            RebuildRequest::sign(&self.builders[0].key, self.now, [self.correct[0].action]);
        let request = forge_rebuild_request(&request);
        let contents = [
            GossipContent::Feeds(forged),
            GossipContent::Feeds(None),
            GossipContent::RebuildRequest(request),
            GossipContent::RebuildRequest(None),
        ];
        let messages = contents.map(|content| self.with_random_id(content));
        for (other, connection) in self.links(n) {
            let message = messages[self.seed.below(messages.len())].clone();
            self.send_gossip_to(n, other, message);
            for offset in 0..SPAM_REQUESTS {
                // The responses to these requests are ignored, because no pending request has such
                // an id.
                let (request_id, request) = (u64::MAX - offset, Request::Heads { after: None });
                let delay = self.network.reliable_delay();
                let message = Message::Request { request_id, request };
                self.schedule_after(
                    delay,
                    Event::Message { node: other, from: n, connection, message },
                );
            }
        }
    }

    fn replay(&mut self, n: usize) {
        let builder = self.builders[self.seed.below(self.builders.len())].attester;
        let items = self.items(n, &builder);
        let old: Vec<_> = items.into_iter().take(REPLAYED_STATEMENTS).collect();
        if old.is_empty() {
            return;
        }
        let message = self.with_random_id(GossipContent::Feeds(Some(Gossip(old))));
        for (other, _) in self.links(n) {
            self.send_gossip_to(n, other, message.clone());
        }
    }

    /// Publishes rebuild requests for actions that do not exist. Each request is signed with one of
    /// many unknown keys, chosen at random.
    fn flood_rebuild_requests(&mut self, n: usize) {
        for _ in 0..FLOOD_REQUESTS {
            let name = format!("stranger {} of {n}", self.seed.below(FLOOD_KEYS));
            let key = SigningKey::from_bytes(NarHash::from_archive(name.as_bytes()).as_bytes());
            let seed = &mut self.seed;
            let actions: Vec<_> = (0..limits::REBUILD_REQUEST_ACTIONS_MAX)
                .map(|_| ActionId::from_bytes(seed.bytes()))
                .collect();
            let message = GossipMessage::from_rebuild_request(
                RebuildRequest::sign(&key, self.now, actions).into(),
            );
            for (other, _) in self.links(n) {
                self.send_gossip_to(n, other, message.clone());
            }
        }
    }

    fn sign_with_many_keys(&mut self, n: usize) {
        let count = self.scenario.group_of(n).map_or(0, |hostiles| hostiles.keys);
        let (mut items, mut heads) = (Vec::new(), Vec::new());
        for number in 0..count {
            let name = format!("stranger {number} of {n}");
            let key = SigningKey::from_bytes(NarHash::from_archive(name.as_bytes()).as_bytes());
            let attester = AttesterKey::from_signing_key(&key);
            let mut head = Head::empty(attester);
            for index in 0..SYBIL_ACTIONS.min(self.correct.len()) {
                let action = self.correct[index].action;
                let lie = outputs(&action, LIE);
                let built = Attestation {
                    action,
                    outputs: lie,
                    execution_proof: None,
                    platform: unknown_platform(),
                };
                let verified =
                    self.signatures.add_signed(sign_attestation(&key, &head, VERDICT_TIME, built));
                head = Head::after(&verified.signed);
                items.push(verified.to_item());
                self.nodes[n].disk.ingest(VerifiedEvidence::Statement(verified));
            }
            heads.push(self.nodes[n].disk.announced_head(&attester));
        }
        self.log(n, || format!("signs statements with {count} keys"));
        self.input(n, Input::LocalAppend { items, heads });
    }
}

/// Returns a copy of a rebuild request with an invalid signature.
fn forge_rebuild_request(request: &RebuildRequest) -> Option<UnverifiedRebuildRequest> {
    let mut bytes = request.to_bytes();
    *bytes.last_mut()? ^= 1;
    UnverifiedRebuildRequest::from_bytes(&bytes).ok()
}

fn empty_response(request: &Request) -> Response {
    match request {
        Request::Heads { .. } => Response::Heads { heads: Vec::new(), more: false },
        Request::Statements { .. } | Request::Proofs { .. } => Response::Items(Vec::new()),
        Request::Have { .. } => Response::Have(Vec::new()),
        Request::Action { .. } | Request::Log { .. } => Response::Absent,
    }
}

fn unknown_platform() -> Platform {
    let unknown = Name::unknown;
    Platform { engine: unknown(), arch: unknown(), os: unknown() }
}
