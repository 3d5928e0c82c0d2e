//! Rebuild requests from other attesters (SPEC §20).
//!
//! A rebuild request never affects a verdict. It only suggests work to rebuilders. For this
//! reason, only the latest request from each key is remembered, and only for a limited time. Each
//! key has a rate limit, and the number of requests from unknown keys is also limited.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    key::AttesterKey,
    rebuild_request::{RebuildRequest, UnverifiedRebuildRequest},
};

use super::limits::{
    REBUILD_REQUEST_INTERVAL, REBUILD_REQUEST_LIFETIME, UNKNOWN_REBUILD_REQUESTS_MAX,
};
use super::{Effect, Misbehaviour, NodeId, Relay, Replicator, Time};

/// All known rebuild requests.
#[derive(Debug, Clone, Default)]
pub(super) struct RebuildRequests {
    /// The latest request from each key, and its arrival time.
    latest: BTreeMap<AttesterKey, (RebuildRequest, Time)>,
}

impl RebuildRequests {
    /// Removes expired requests.
    fn remove_expired(&mut self, now: Time) {
        self.latest.retain(|_, (_, received_at)| received_at.after(REBUILD_REQUEST_LIFETIME) > now);
    }

    /// Returns `true` if a request may be new. This is checked before the signature is verified.
    fn is_wanted(
        &self,
        request: &UnverifiedRebuildRequest,
        follow: &BTreeSet<AttesterKey>,
        now: Time,
    ) -> bool {
        match self.latest.get(&request.attester()) {
            // A cancellation is accepted at any time. It does not shorten the interval before the
            // next request.
            Some((known, received)) => {
                let due = received.after(REBUILD_REQUEST_INTERVAL) <= now
                    || request.is_empty() && !known.actions().is_empty();
                request.number() > known.number() && due
            }
            None if follow.contains(&request.attester()) => true,
            None => {
                let unknown_keys = self.latest.keys().filter(|key| !follow.contains(key)).count();
                unknown_keys < UNKNOWN_REBUILD_REQUESTS_MAX && !request.is_empty()
            }
        }
    }
}

impl Replicator {
    /// Returns all known rebuild requests, including those from this node. A cancelled request is
    /// included as an empty one.
    pub fn rebuild_requests(&self, now: Time) -> impl Iterator<Item = &RebuildRequest> {
        let is_current =
            move |received_at: &Time| received_at.after(REBUILD_REQUEST_LIFETIME) > now;
        self.rebuild_requests
            .latest
            .values()
            .filter(move |(_, received_at)| is_current(received_at))
            .map(|(request, _)| request)
    }

    /// Publishes a rebuild request from this node's owner.
    pub(super) fn publish_rebuild_request(
        &mut self,
        request: RebuildRequest,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        self.rebuild_requests.remove_expired(now);
        self.rebuild_requests.latest.insert(request.attester(), (request.clone(), now));
        effects.push(Effect::PublishRebuildRequest { request });
    }

    pub(super) fn on_rebuild_request(
        &mut self,
        node: NodeId,
        message: u64,
        request: Option<UnverifiedRebuildRequest>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) {
        self.rebuild_requests.remove_expired(now);
        let reject = Effect::Relay { message, decision: Relay::Reject };
        let Some(request) = request else {
            effects.push(reject);
            return self.strike(node, Misbehaviour::ProtocolViolation, now, effects);
        };
        let is_allowed =
            self.links.get_mut(&node).is_some_and(|link| link.rebuild_requests.take(1, now));
        let broken = self.equivocators.contains(&request.attester());
        if !is_allowed || broken || !self.rebuild_requests.is_wanted(&request, &self.follow, now) {
            return effects.push(Effect::Relay { message, decision: Relay::Ignore });
        }
        match request.verify() {
            Ok(request) => {
                let before = self
                    .rebuild_requests
                    .latest
                    .get(&request.attester())
                    .map(|(_, received_at)| *received_at);
                let received =
                    if request.actions().is_empty() { before.unwrap_or(now) } else { now };
                self.rebuild_requests.latest.insert(request.attester(), (request, received));
                effects.push(Effect::Relay { message, decision: Relay::Accept });
            }
            Err(_) => {
                effects.push(reject);
                self.strike(node, Misbehaviour::Forged, now, effects);
            }
        }
    }
}
