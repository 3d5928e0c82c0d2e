//! Lookups of actions and their logs (SPEC §17.1). Connected peers are asked one after another
//! until one of them has the data.

use std::collections::{BTreeMap, BTreeSet};

use protocol::message::{Request, Response};

use super::{Effect, LookupKey, Misbehaviour, NodeId, Replicator, Time, limits::LOOKUPS_MAX};

impl LookupKey {
    /// Returns the subject of a lookup request, or `None` for other requests.
    pub(super) fn from_request(request: &Request) -> Option<Self> {
        match request {
            Request::Action { action } => Some(Self::Action(*action)),
            Request::Log { action } => Some(Self::Log(*action)),
            _ => None,
        }
    }

    fn request(self) -> Request {
        match self {
            Self::Action(action) => Request::Action { action },
            Self::Log(action) => Request::Log { action },
        }
    }

    fn is_answered_by(self, answer: &Response) -> bool {
        match (self, answer) {
            (Self::Action(id), Response::Action(known)) => known.action.id() == id,
            (Self::Log(_), Response::Log { .. }) => true,
            _ => false,
        }
    }
}

/// All lookups in progress.
#[derive(Debug, Clone, Default)]
pub(super) struct Lookups {
    /// The peers that have been asked in each lookup.
    asked_peers: BTreeMap<LookupKey, BTreeSet<NodeId>>,
    /// The peer that answered the last lookup. The next lookup begins with a different peer, in
    /// case this peer lied about the input sizes. The sizes are part of the response, but cannot be
    /// verified.
    last_source: Option<NodeId>,
}

impl Replicator {
    /// Starts a lookup, unless the same one is already running.
    pub(super) fn start_lookup(&mut self, lookup: LookupKey, now: Time, effects: &mut Vec<Effect>) {
        if self.lookups.asked_peers.contains_key(&lookup) {
            return;
        }
        if self.lookups.asked_peers.len() >= LOOKUPS_MAX {
            return effects.push(Effect::LookupFinished { lookup, response: None });
        }
        self.lookups.asked_peers.insert(lookup, BTreeSet::new());
        self.continue_lookup(lookup, now, effects);
    }

    /// Asks the next peer, or ends the lookup if every connected peer has been asked.
    pub(super) fn continue_lookup(
        &mut self,
        lookup: LookupKey,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        let Some(asked_peers) = self.lookups.asked_peers.get_mut(&lookup) else { return };
        let last = self.lookups.last_source;
        // Peers that have strikes are asked last, because each of them may take the full timeout of
        // 30 seconds.
        let remaining = self.links.iter().filter(|(node, _)| !asked_peers.contains(node));
        let next =
            remaining.min_by_key(|(node, link)| (link.strikes(now), last >= Some(**node), **node));
        match next.map(|(node, _)| *node) {
            Some(node) => {
                asked_peers.insert(node);
                self.send_request(node, lookup.request(), now, effects);
            }
            None => {
                self.lookups.asked_peers.remove(&lookup);
                effects.push(Effect::LookupFinished { lookup, response: None });
            }
        }
    }

    /// Handles a peer's response to a lookup. `None` means that the peer did not respond.
    pub(super) fn on_lookup_response(
        &mut self,
        node: NodeId,
        lookup: LookupKey,
        response: Option<Response>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        match response {
            Some(answer) if lookup.is_answered_by(&answer) => {
                if self.lookups.asked_peers.remove(&lookup).is_some() {
                    self.lookups.last_source = Some(node);
                    effects.push(Effect::LookupFinished { lookup, response: Some(answer) });
                }
                return;
            }
            Some(Response::Absent | Response::Busy) | None => {}
            Some(_) => self.strike(node, Misbehaviour::ProtocolViolation, now, effects),
        }
        self.continue_lookup(lookup, now, effects);
    }

    /// Checks that each lookup is waiting for a response from exactly one peer.
    pub(super) fn check_lookups(&self) {
        let running = &self.lookups.asked_peers;
        assert!(running.len() <= LOOKUPS_MAX, "{} lookups", running.len());
        let mut pending = BTreeSet::new();
        for sent in self.pending_requests.values() {
            if let Some(lookup) = LookupKey::from_request(&sent.request) {
                assert!(pending.insert(lookup), "two peers are asked for {lookup:?}");
                assert!(
                    running.get(&lookup).is_some_and(|nodes| nodes.contains(&sent.node)),
                    "a request for {lookup:?}, which has ended"
                );
            }
        }
        assert_eq!(pending.len(), running.len(), "a lookup without a request");
    }
}
