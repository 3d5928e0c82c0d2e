//! Rebuild requests and lookups (SPEC §20).

use protocol::{
    action::{Action, FetchAction},
    id::ActionId,
    key::SigningKey,
    message::{KnownAction, Request, Response},
    rebuild_request::{RebuildRequest, UnverifiedRebuildRequest},
    time::Time,
};
use replication::{
    Effect, Input, LookupKey, Misbehaviour, NodeId, Relay, Replicator, Serve,
    limits::{
        BAN_DURATION, LOOKUPS_MAX, REBUILD_REQUEST_INTERVAL, REBUILD_REQUEST_LIFETIME,
        REBUILD_REQUEST_RATE, REQUEST_TIMEOUT, UNKNOWN_REBUILD_REQUESTS_MAX,
    },
};

use super::{CheckedReplicator, connection, key, millis, node, signing_key, world::World};

const INTERVAL: u64 = millis(REBUILD_REQUEST_INTERVAL);
const LIFETIME: u64 = millis(REBUILD_REQUEST_LIFETIME);

/// Returns a state machine that follows attester 7 and is connected to the given nodes.
fn connected(nodes: &[u8]) -> CheckedReplicator {
    let mut peer = CheckedReplicator::new([key(7)]);
    for n in nodes {
        peer.handle(connection(node(*n)), Time(0));
    }
    peer
}

pub(super) fn action(n: u8) -> Action {
    let sri = protocol::sri::Sri::new(protocol::sri::Algorithm::Blake3, vec![n; 32]).unwrap();
    Action::Fetch(FetchAction { sri, executable: false })
}

fn rebuild_request(attester: u8, number: u64) -> RebuildRequest {
    RebuildRequest::sign(&signing_key(attester), number, [action(1).id()])
}

/// Returns the decision about a rebuild request that node 2 relays.
fn receive(
    peer: &mut CheckedReplicator,
    request: impl Into<UnverifiedRebuildRequest>,
    now: u64,
) -> Relay {
    let heard =
        Input::RebuildRequestReceived { node: node(2), message: 9, request: Some(request.into()) };
    let mut relays = peer.handle(heard, Time(now)).into_iter().filter_map(|effect| match effect {
        Effect::Relay { message: 9, decision: relay } => Some(relay),
        _ => None,
    });
    relays.next_back().unwrap()
}

fn request_numbers(peer: &Replicator, now: u64) -> Vec<u64> {
    peer.rebuild_requests(Time(now)).map(RebuildRequest::number).collect()
}

#[test]
fn latest_request_counts_until_it_expires() {
    let mut peer = connected(&[2]);
    assert_eq!(receive(&mut peer, rebuild_request(7, 5), 0), Relay::Accept);
    assert_eq!(receive(&mut peer, rebuild_request(7, 6), INTERVAL - 1), Relay::Ignore, "too soon");
    assert_eq!(receive(&mut peer, rebuild_request(7, 5), INTERVAL), Relay::Ignore, "the same");
    assert_eq!(receive(&mut peer, rebuild_request(7, 4), INTERVAL), Relay::Ignore, "an older one");
    assert_eq!(receive(&mut peer, rebuild_request(7, 6), INTERVAL), Relay::Accept);
    assert_eq!(request_numbers(&peer, INTERVAL + LIFETIME - 1), [6]);
    assert_eq!(request_numbers(&peer, INTERVAL + LIFETIME), [0; 0]);
    let cancellation = |number| RebuildRequest::sign(&signing_key(7), number, []);
    assert_eq!(
        receive(&mut peer, cancellation(7), INTERVAL + 1),
        Relay::Accept,
        "a cancellation is accepted at any time"
    );
    assert!(peer.rebuild_requests(Time(INTERVAL + 1)).all(|request| request.actions().is_empty()));
    assert_eq!(
        receive(&mut peer, cancellation(8), INTERVAL + 2),
        Relay::Ignore,
        "already cancelled"
    );
    assert_eq!(
        receive(&mut peer, rebuild_request(7, 9), 2 * INTERVAL - 1),
        Relay::Ignore,
        "too soon after the last request"
    );
    assert_eq!(receive(&mut peer, rebuild_request(7, 9), 2 * INTERVAL), Relay::Accept);
}

#[test]
fn only_requests_of_unknown_keys_are_limited() {
    let mut peer = connected(&[2]);
    let unknown_key_request = |n: usize| {
        let mut bytes = [3; 32];
        bytes[..8].copy_from_slice(&(n as u64).to_le_bytes());
        RebuildRequest::sign(&SigningKey::from_bytes(&bytes), 1, [action(1).id()])
    };
    for n in 0..UNKNOWN_REBUILD_REQUESTS_MAX {
        assert_eq!(receive(&mut peer, unknown_key_request(n), 0), Relay::Accept, "{n}");
    }
    assert_eq!(
        receive(&mut peer, unknown_key_request(UNKNOWN_REBUILD_REQUESTS_MAX), 0),
        Relay::Ignore
    );
    assert_eq!(receive(&mut peer, rebuild_request(7, 1), 0), Relay::Accept);
    assert_eq!(peer.rebuild_requests(Time(0)).count(), UNKNOWN_REBUILD_REQUESTS_MAX + 1);
    // Expired requests make room for new ones.
    assert_eq!(
        receive(&mut peer, unknown_key_request(UNKNOWN_REBUILD_REQUESTS_MAX), LIFETIME),
        Relay::Accept
    );
    assert_eq!(peer.rebuild_requests(Time(LIFETIME)).count(), 1);
}

#[test]
fn request_flood_is_ignored_without_verification() {
    let mut peer = connected(&[2]);
    let forged = || {
        let mut bytes = rebuild_request(9, 1).to_bytes();
        *bytes.last_mut().unwrap() ^= 1;
        UnverifiedRebuildRequest::from_bytes(&bytes).unwrap()
    };
    assert_eq!(receive(&mut peer, rebuild_request(7, 1), 0), Relay::Accept);
    for _ in 1..REBUILD_REQUEST_RATE.burst {
        assert_eq!(receive(&mut peer, rebuild_request(7, 1), 0), Relay::Ignore);
    }
    assert_eq!(receive(&mut peer, forged(), 0), Relay::Ignore, "not verified");
    assert_eq!(
        receive(&mut peer, forged(), 1000 / REBUILD_REQUEST_RATE.per_second + 1),
        Relay::Reject,
        "verified"
    );
}

#[test]
fn invalid_requests_lead_to_ban() {
    let mut peer = connected(&[2]);
    let invalid = |message| Input::RebuildRequestReceived { node: node(2), message, request: None };
    for n in 0..3 {
        let effects = peer.handle(invalid(n), Time(n));
        assert!(effects.contains(&Effect::Relay { message: n, decision: Relay::Reject }));
        assert_eq!(
            effects.contains(&Effect::Disconnect {
                node: node(2),
                reason: Misbehaviour::ProtocolViolation
            }),
            n == 2
        );
    }
    let effects = peer.handle(connection(node(2)), Time(millis(BAN_DURATION)));
    assert_eq!(effects, [Effect::Disconnect { node: node(2), reason: Misbehaviour::Banned }]);
}

#[test]
fn local_request_is_published() {
    let mut peer = connected(&[]);
    let effects =
        peer.handle(Input::LocalRebuildRequest { request: rebuild_request(1, 3) }, Time(5));
    assert_eq!(effects, [Effect::PublishRebuildRequest { request: rebuild_request(1, 3) }]);
    assert_eq!(request_numbers(&peer, 5), [3]);
}

/// Returns the peer to which a lookup request is sent, and the request id.
fn lookup_request(effects: &[Effect]) -> Option<(NodeId, u64)> {
    effects.iter().find_map(|effect| match effect {
        Effect::SendRequest {
            node,
            request_id: question,
            request: Request::Action { .. } | Request::Log { .. },
        } => Some((*node, *question)),
        _ => None,
    })
}

fn respond(peer: &mut CheckedReplicator, request_id: u64, answer: Option<Response>) -> Vec<Effect> {
    answer_at(peer, request_id, answer, 1)
}

fn answer_at(
    peer: &mut CheckedReplicator,
    question: u64,
    answer: Option<Response>,
    now: u64,
) -> Vec<Effect> {
    peer.handle(Input::ResponseReceived { request_id: question, response: answer }, Time(now))
}

fn known_action(n: u8) -> Box<KnownAction> {
    Box::new(KnownAction { action: action(n), name: None, sizes: vec![] })
}

#[test]
fn lookup_asks_peers_in_turn() {
    let mut peer = connected(&[2, 3, 4, 5]);
    let wanted = action(1).id();
    let look_up = |peer: &mut CheckedReplicator| {
        peer.handle(Input::Lookup { lookup: LookupKey::Action(wanted) }, Time(1))
    };
    let (first, request_id) = lookup_request(&look_up(&mut peer)).unwrap();
    assert_eq!(first, node(2));
    assert_eq!(lookup_request(&look_up(&mut peer)), None, "the lookup is already running");
    let (second, request_id) =
        lookup_request(&respond(&mut peer, request_id, Some(Response::Absent))).unwrap();
    assert_eq!(second, node(3));
    // The response contains an action other than the requested one.
    let (third, _) =
        lookup_request(&respond(&mut peer, request_id, Some(Response::Action(known_action(2)))))
            .unwrap();
    assert_eq!(third, node(4));
    let effects = peer.handle(Input::Disconnected { node: node(4) }, Time(1));
    let (fourth, request_id) = lookup_request(&effects).unwrap();
    assert_eq!(fourth, node(5));
    let effects = respond(&mut peer, request_id, Some(Response::Action(known_action(1))));
    assert_eq!(
        effects,
        [Effect::LookupFinished {
            lookup: LookupKey::Action(wanted),
            response: Some(Response::Action(known_action(1)))
        }]
    );
    // The next lookup begins with a different peer.
    assert_eq!(lookup_request(&look_up(&mut peer)).unwrap().0, node(2));
}

#[test]
fn lookup_ends_if_no_peer_has_the_action() {
    let wanted = action(1).id();
    let not_found = [Effect::LookupFinished { lookup: LookupKey::Action(wanted), response: None }];
    assert_eq!(
        connected(&[]).handle(Input::Lookup { lookup: LookupKey::Action(wanted) }, Time(1)),
        not_found
    );
    let mut peer = connected(&[2]);
    for silence in [None, Some(Response::Busy), Some(Response::Absent)] {
        let (_, request_id) = lookup_request(
            &peer.handle(Input::Lookup { lookup: LookupKey::Action(wanted) }, Time(1)),
        )
        .unwrap();
        assert_eq!(respond(&mut peer, request_id, silence), not_found);
    }
    let (_, request_id) =
        lookup_request(&peer.handle(Input::Lookup { lookup: LookupKey::Action(wanted) }, Time(1)))
            .unwrap();
    let effects = respond(&mut peer, request_id, Some(Response::Have(vec![])));
    assert_eq!(effects, not_found, "a response of the wrong kind");
}

/// The peer that answered the previous lookup is asked last, so that all peers take turns.
#[test]
fn lookups_begin_with_different_peers() {
    let mut peer = connected(&[2, 3, 4]);
    let lookup = LookupKey::Action(action(1).id());
    for turn in [2, 3, 4, 2] {
        let (asked, request_id) =
            lookup_request(&peer.handle(Input::Lookup { lookup }, Time(1))).unwrap();
        assert_eq!(asked, node(turn));
        let found = Some(Response::Action(known_action(1)));
        let effects = respond(&mut peer, request_id, found.clone());
        assert_eq!(effects, [Effect::LookupFinished { lookup, response: found }]);
    }
}

/// A peer that failed to respond once does not delay the next lookup.
#[test]
fn silent_peer_is_asked_last() {
    let mut peer = connected(&[2, 3]);
    let first_asked = |peer: &mut CheckedReplicator, n, now| {
        lookup_request(
            &peer.handle(Input::Lookup { lookup: LookupKey::Action(action(n).id()) }, Time(now)),
        )
        .unwrap()
        .0
    };
    assert_eq!(first_asked(&mut peer, 1, 1), node(2));
    let (next, request_id) =
        lookup_request(&peer.handle(Input::Tick, Time(millis(REQUEST_TIMEOUT) + 1))).unwrap();
    assert_eq!(next, node(3));
    answer_at(&mut peer, request_id, Some(Response::Absent), millis(REQUEST_TIMEOUT) + 2);
    assert_eq!(first_asked(&mut peer, 2, millis(REQUEST_TIMEOUT) + 3), node(3));
}

#[test]
fn number_of_lookups_is_limited() {
    let mut peer = connected(&[2]);
    let look_up = |peer: &mut CheckedReplicator, n: usize| {
        peer.handle(
            Input::Lookup { lookup: LookupKey::Action(ActionId::from_bytes([n as u8; 32])) },
            Time(1),
        )
    };
    for n in 0..LOOKUPS_MAX {
        assert!(lookup_request(&look_up(&mut peer, n)).is_some());
    }
    let action = ActionId::from_bytes([LOOKUPS_MAX as u8; 32]);
    assert_eq!(
        look_up(&mut peer, LOOKUPS_MAX),
        [Effect::LookupFinished { lookup: LookupKey::Action(action), response: None }]
    );
}

#[test]
fn lookups_of_peers_are_served() {
    let mut peer = connected(&[2]);
    let action = action(1).id();
    let lookups = [
        (Request::Action { action }, LookupKey::Action(action)),
        (Request::Log { action }, LookupKey::Log(action)),
    ];
    for (request, lookup) in lookups {
        let effects =
            peer.handle(Input::RequestReceived { node: node(2), reply_to: 4, request }, Time(1));
        assert_eq!(effects, [Effect::Serve { reply_to: 4, serve: Serve::Lookup(lookup) }]);
    }
}

#[test]
fn rebuild_request_reaches_all_nodes() {
    let mut world = World::new(4, &[]);
    (1..4).for_each(|n| world.connect(n, n + 1));
    world.input(1, Input::LocalRebuildRequest { request: rebuild_request(1, 1) });
    world.run(1000);
    for n in 1..=4 {
        assert_eq!(request_numbers(&world.nodes[&n].peer, world.now), [1], "node {n}");
    }
}

/// An action and its log are separate lookups, and a response to one does not answer the other.
#[test]
fn log_and_action_lookups_are_separate() {
    let mut peer = connected(&[2, 3, 4]);
    let action = action(1).id();
    let log = || Response::Log { end: b"a".to_vec(), before: 0 };
    let (_, about_log) =
        lookup_request(&peer.handle(Input::Lookup { lookup: LookupKey::Log(action) }, Time(1)))
            .unwrap();
    let (_, about_action) =
        lookup_request(&peer.handle(Input::Lookup { lookup: LookupKey::Action(action) }, Time(1)))
            .unwrap();
    let (next, about_log) =
        lookup_request(&respond(&mut peer, about_log, Some(Response::Action(known_action(1)))))
            .unwrap();
    assert_eq!(next, node(3));
    let (_, about_action) = lookup_request(&respond(&mut peer, about_action, Some(log()))).unwrap();
    let effects = respond(&mut peer, about_log, Some(log()));
    assert_eq!(
        effects,
        [Effect::LookupFinished { lookup: LookupKey::Log(action), response: Some(log()) }]
    );
    let effects = respond(&mut peer, about_action, Some(Response::Action(known_action(1))));
    let found = Some(Response::Action(known_action(1)));
    assert_eq!(
        effects,
        [Effect::LookupFinished { lookup: LookupKey::Action(action), response: found }]
    );
}
