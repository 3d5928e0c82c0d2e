//! Tests one state machine with scripted inputs: how it responds, what it requests and relays, and
//! which limits it imposes on peers.

use std::{assert_matches, collections::BTreeSet};

use protocol::{
    evidence::{Equivocation, Evidence, Revocation, UnverifiedEvidence},
    id::{ActionId, NarHash, StatementId},
    key::{AttesterKey, SigningKey},
    message::{FeedHead, Gossip, ProofsDigest, Request, Response},
    name::Name,
    output::Output,
    statement::{Attestation, Body, Statement, Unverified},
    swarm::HeadsDigest,
    time::Time,
};
use replication::{
    DownloadError, Effect, IngestResult, Input, LookupKey, Misbehaviour, NodeId, Relay, Serve,
    limits, signals::Signal,
};

use super::{
    CheckedReplicator, connection, feed, key, millis, node, signing_key, statement, world::Memory,
};

/// Returns a state machine that follows attester 7 and is connected to node 2, along with its
/// initial effects.
fn connected_replicator() -> (CheckedReplicator, Vec<Effect>) {
    let mut peer = CheckedReplicator::new([key(7)]);
    let effects = peer.handle(connection(node(2)), Time(0));
    (peer, effects)
}

#[test]
fn wrong_head_costs_one_request() {
    let (mut peer, effects) = connected_replicator();
    let [Effect::SendRequest { request_id, request: Request::Heads { after: None }, .. }] =
        effects[..]
    else {
        panic!()
    };
    let head = FeedHead { len: u64::MAX, ..Memory::default().head(&key(7)) };
    let answer = Some(Response::Heads { heads: vec![head], more: false });
    let effects = peer.handle(Input::ResponseReceived { request_id, response: answer }, Time(1));
    let [Effect::SendRequest { request_id, request: Request::Statements { from: 0, .. }, .. }] =
        effects[..]
    else {
        panic!("{effects:?}")
    };
    assert_eq!(peer.status().missing, u64::MAX);
    let effects = peer.handle(
        Input::ResponseReceived { request_id, response: Some(Response::Items(vec![])) },
        Time(2),
    );
    assert_eq!((effects, peer.status().missing), (vec![], 0));
}

#[test]
fn forging_peer_is_banned_for_limited_time() {
    let (mut peer, _) = connected_replicator();
    let mut bytes = feed(7, 1, None)[0].bytes().to_vec();
    bytes[3] ^= 1;
    let forged = UnverifiedEvidence::Statement(Unverified::from_bytes(&bytes).unwrap());
    for n in 0..3 {
        let gossip = Some(Gossip(vec![forged.clone()]));
        let effects =
            peer.handle(Input::GossipReceived { node: node(2), message: n, gossip }, Time(n));
        let [Effect::Ingest { task, .. }] = effects[..] else { panic!("{effects:?}") };
        let ingested = Input::Ingested { task, results: vec![IngestResult::Forged], heads: vec![] };
        let effects = peer.handle(ingested, Time(n));
        assert!(effects.contains(&Effect::Relay { message: n, decision: Relay::Reject }));
        assert_eq!(
            effects.contains(&Effect::Disconnect { node: node(2), reason: Misbehaviour::Forged }),
            n == 2
        );
    }
    let again = |peer: &mut CheckedReplicator, at| peer.handle(connection(node(2)), Time(at));
    let end = millis(limits::BAN_DURATION) + 2;
    for at in [10, end - 1] {
        assert_eq!(
            again(&mut peer, at),
            [Effect::Disconnect { node: node(2), reason: Misbehaviour::Banned }]
        );
    }
    assert_matches!(again(&mut peer, end)[..], [Effect::SendRequest { .. }], "the ban has ended");
}

/// A download is cancelled while the archive is being verified, and started again before the result
/// arrives.
#[test]
fn stale_import_result_keeps_new_download() {
    let (mut peer, _) = connected_replicator();
    let nar = NarHash::from_bytes([1; 32]);
    let want = |missing| Input::Download { nar, size: protocol::limits::PIECE_BYTES, missing };
    let damaged = || Input::ArchiveAdded { nar, result: Err(DownloadError::Corrupt) };
    let download_failed = Effect::DownloadFailed { nar, reason: DownloadError::Corrupt };
    assert!(peer.handle(want(BTreeSet::new()), Time(1)).contains(&Effect::AddArchive { nar }));
    peer.handle(Input::CancelDownload { nar }, Time(2));
    assert!(!peer.handle(damaged(), Time(2)).contains(&download_failed));
    peer.handle(want(BTreeSet::from([0])), Time(3));
    assert!(!peer.handle(damaged(), Time(4)).contains(&download_failed));
    peer.handle(Input::CancelDownload { nar }, Time(5));
    assert!(peer.handle(want(BTreeSet::new()), Time(6)).contains(&Effect::AddArchive { nar }));
    assert!(peer.handle(damaged(), Time(7)).contains(&download_failed));
}

/// Gossip that arrives faster than it can be verified is ignored, and the sender gets no strike.
#[test]
fn gossip_flood_is_ignored_without_strike() {
    let (mut peer, _) = connected_replicator();
    let all = feed(7, 1000, None);
    let mut ingest_count = 0;
    for n in 0..100 {
        let gossip = Some(Gossip(all.iter().map(statement).collect()));
        for effect in
            peer.handle(Input::GossipReceived { node: node(2), message: n, gossip }, Time(0))
        {
            match effect {
                Effect::Ingest { .. } => ingest_count += 1,
                Effect::Relay { decision: relay, .. } => assert_eq!(relay, Relay::Ignore),
                other => panic!("{other:?}"),
            }
        }
    }
    assert_eq!(ingest_count, limits::VERIFICATIONS_MAX);
    let ask = |ticket| Input::RequestReceived {
        node: node(2),
        reply_to: ticket,
        request: Request::Heads { after: None },
    };
    let busy = (0..2000).filter(|n| {
        let effects = peer.handle(ask(*n), Time(0));
        matches!(effects[..], [Effect::SendResponse { response: Response::Busy, .. }])
    });
    assert_eq!(busy.count(), 2000 - 512);
}

#[test]
fn invalid_messages_are_rejected() {
    let (mut peer, effects) = connected_replicator();
    let [Effect::SendRequest { request_id, .. }] = effects[..] else { panic!() };
    let effects =
        peer.handle(Input::GossipReceived { node: node(2), message: 1, gossip: None }, Time(0));
    assert_eq!(effects, [Effect::Relay { message: 1, decision: Relay::Reject }]);
    // A response of the wrong type is a protocol violation. So are statements from the wrong feed
    // or with wrong sequence numbers.
    let mut answer = Response::Items(vec![]);
    assert_eq!(
        peer.handle(Input::ResponseReceived { request_id, response: Some(answer) }, Time(0)),
        []
    );
    let (mut peer, effects) = connected_replicator();
    let [Effect::SendRequest { mut request_id, .. }] = effects[..] else { panic!() };
    let others = [
        feed(8, 3, None),
        feed(7, 3, None)[1..].to_vec(),
        feed(7, 3, None).into_iter().rev().collect(),
    ];
    let mut now = 0;
    for (n, items) in others.into_iter().enumerate() {
        let head = FeedHead { len: 3, ..Memory::default().head(&key(7)) };
        answer = Response::Heads { heads: vec![head], more: false };
        let effects =
            peer.handle(Input::ResponseReceived { request_id, response: Some(answer) }, Time(now));
        let [Effect::SendRequest { request_id: asked, .. }] = effects[..] else {
            panic!("{effects:?}")
        };
        let answer = Response::Items(items.iter().map(statement).collect());
        let effects = peer.handle(
            Input::ResponseReceived { request_id: asked, response: Some(answer) },
            Time(now),
        );
        if n == 2 {
            assert_eq!(
                effects,
                [Effect::Disconnect { node: node(2), reason: Misbehaviour::ProtocolViolation }]
            );
            break;
        }
        assert_eq!(effects, []);
        now += millis(limits::HEADS_INTERVAL);
        let effects = peer.handle(Input::Tick, Time(now));
        let [Effect::SendRequest { request_id: asked, .. }] = effects[..] else {
            panic!("{effects:?}")
        };
        request_id = asked;
    }
}

/// Returns the head of attester `n`'s feed after `len` statements.
fn head(n: u8, len: u64) -> FeedHead {
    head_of(key(n), len)
}

fn head_of(attester: AttesterKey, len: u64) -> FeedHead {
    let last = StatementId::from_bytes([len as u8; 32]);
    FeedHead { attester, len, last, proofs: ProofsDigest::default() }
}

/// Returns the `n`th of many unknown keys.
fn unknown_key(n: u32) -> AttesterKey {
    let mut bytes = [9; 32];
    bytes[..4].copy_from_slice(&n.to_be_bytes());
    AttesterKey::from_bytes(bytes)
}

fn local_heads(heads: Vec<FeedHead>) -> Input {
    Input::LocalAppend { items: vec![], heads }
}

fn response_received(request_id: u64, answer: Response) -> Input {
    Input::ResponseReceived { request_id, response: Some(answer) }
}

fn heads_response(heads: Vec<FeedHead>) -> Response {
    Response::Heads { heads, more: false }
}

/// Returns the recipient, the id and the content of each request in `effects`.
fn sent_requests(effects: &[Effect]) -> Vec<(u8, u64, Request)> {
    let sent_request = |effect: &Effect| match effect {
        Effect::SendRequest { node, request_id, request } => {
            Some((node.0[0], *request_id, request.clone()))
        }
        _ => None,
    };
    effects.iter().filter_map(sent_request).collect()
}

/// Returns the feeds whose statements are requested, each with the peer that receives the request.
fn requested_feeds(effects: &[Effect]) -> Vec<(u8, AttesterKey)> {
    let requested_feed = |(node, _, request)| match request {
        Request::Statements { attester, .. } => Some((node, attester)),
        _ => None,
    };
    sent_requests(effects).into_iter().filter_map(requested_feed).collect()
}

#[test]
fn requests_get_matching_responses() {
    let (mut peer, _) = connected_replicator();
    peer.handle(local_heads(vec![head(7, 3), head(8, 0)]), Time(0));
    assert_eq!((peer.head(&key(7)), peer.head(&key(9))), (Some(&head(7, 3)), None));
    assert_eq!((peer.followed(), peer.status().feeds), (&BTreeSet::from([key(7)]), 1));
    let mut respond = |request| match &peer
        .handle(Input::RequestReceived { node: node(2), reply_to: 5, request }, Time(0))[..]
    {
        [effect] => effect.clone(),
        other => panic!("{other:?}"),
    };
    let no_items = Effect::SendResponse { reply_to: 5, response: Response::Items(vec![]) };
    let statements = |n, from| Request::Statements { attester: key(n), from };
    let serve = |serve| Effect::Serve { reply_to: 5, serve };
    assert_eq!(respond(statements(7, 2)), serve(Serve::Statements { attester: key(7), from: 2 }));
    assert_eq!(respond(statements(7, 3)), no_items);
    assert_eq!(respond(statements(9, 0)), no_items);
    assert_eq!(
        respond(Request::Proofs { attester: key(8) }),
        serve(Serve::Proofs { attester: key(8) })
    );
    assert_eq!(respond(Request::Proofs { attester: key(9) }), no_items);
    let mut all = [head(7, 3), head(8, 0)];
    all.sort_by_key(|head| head.attester);
    for (after, expected) in
        [(None, &all[..]), (Some(all[0].attester), &all[1..]), (Some(all[1].attester), &[])]
    {
        let answer = respond(Request::Heads { after });
        assert_eq!(
            answer,
            Effect::SendResponse { reply_to: 5, response: heads_response(expected.to_vec()) }
        );
    }
}

/// Keys that a peer mentions in refused items take up no memory, and are not announced.
#[test]
fn key_without_evidence_is_not_remembered() {
    let (mut peer, _) = connected_replicator();
    let gossip = Some(Gossip(vec![statement(&feed(8, 1, None)[0])]));
    let effects = peer.handle(Input::GossipReceived { node: node(2), message: 1, gossip }, Time(0));
    let [Effect::Ingest { task, .. }] = effects[..] else { panic!("{effects:?}") };
    let heads = vec![head(8, 0)];
    peer.handle(Input::Ingested { task, results: vec![IngestResult::Forged], heads }, Time(0));
    assert_eq!(peer.head(&key(8)), None);
}

/// The state machine is synced once it has asked all peers and is not waiting for anything.
#[test]
fn synced_after_all_requests_are_done() {
    assert!(CheckedReplicator::new([]).is_synced(Time(0)));
    let (mut peer, effects) = connected_replicator();
    assert!(!peer.is_synced(Time(0)), "waits for heads");
    let effects = peer.handle(
        response_received(sent_requests(&effects)[0].1, heads_response(vec![head(7, 1)])),
        Time(1),
    );
    assert!(!peer.is_synced(Time(1)), "waits for statements");
    let items = Response::Items(vec![statement(&feed(7, 1, None)[0])]);
    let effects = peer.handle(response_received(sent_requests(&effects)[0].1, items), Time(2));
    let [Effect::Ingest { task, .. }] = effects[..] else { panic!("{effects:?}") };
    assert!(!peer.is_synced(Time(2)), "waits for the store");
    let ingested =
        Input::Ingested { task, results: vec![IngestResult::New], heads: vec![head(7, 1)] };
    assert_eq!(peer.handle(ingested, Time(3)), []);
    assert!(peer.is_synced(Time(3)));
    assert!(
        !peer.is_synced(Time(millis(limits::HEADS_INTERVAL))),
        "the next request for heads is due"
    );
    let want = Input::Download { nar: super::downloads::nar(1), size: 1, missing: [0].into() };
    assert_eq!(peer.handle(want, Time(4)).len(), 1);
    assert!(peer.is_synced(Time(4)), "downloads do not matter");
}

/// Heads are requested immediately when the set of followed attesters changes, and newly followed
/// feeds no longer count as unfollowed.
#[test]
fn follow_requests_heads_at_once() {
    let (mut peer, _) = connected_replicator();
    peer.handle(local_heads(vec![head(7, 3), head(8, 5), head(9, 4)]), Time(1));
    assert_eq!(peer.status().unfollowed_statements, 9);
    let follow = Input::Follow { attesters: [key(8)].into() };
    assert_eq!(sent_requests(&peer.handle(follow, Time(2)))[0].2, Request::Heads { after: None });
    assert_eq!((peer.status().unfollowed_statements, peer.status().statements), (7, 12));
}

/// The feed of an unknown key is not extended beyond its limit. Followed feeds come first.
#[test]
fn full_unknown_feed_is_not_extended() {
    let full = (unknown_key(0), limits::UNKNOWN_FEED_BYTES_MAX);
    let mut peer = CheckedReplicator::new([key(7)]).with_unknown([full]);
    let effects = peer.handle(connection(node(2)), Time(0));
    let announced = vec![head_of(unknown_key(0), 2), head_of(unknown_key(1), 1), head(7, 1)];
    let effects = peer.handle(
        response_received(sent_requests(&effects)[0].1, heads_response(announced)),
        Time(0),
    );
    assert_eq!(requested_feeds(&effects), [(2, key(7)), (2, unknown_key(1))]);
}

/// A peer that exceeds its quota for unknown keys is no longer asked about them, and its gossip
/// about them is ignored. Peers with other addresses are not affected. Reconnecting or changing the
/// node id does not reset the quota.
#[test]
fn each_address_brings_limited_bytes_about_unknown_keys() {
    let (mut peer, _) = connected_replicator();
    peer.handle(connection(node(3)), Time(0));
    let keys = limits::UNKNOWN_RATE.burst / limits::UNKNOWN_FEED_BYTES_MIN;
    let send = |peer: &mut CheckedReplicator, from, n: u64| {
        let mut secret = [1; 32];
        secret[..8].copy_from_slice(&n.to_be_bytes());
        let revocation = Revocation::sign(&SigningKey::from_bytes(&secret), 0);
        let gossip = Some(Gossip(vec![Evidence::Revocation(revocation).into()]));
        let input = Input::GossipReceived { node: node(from), message: n, gossip };
        let [Effect::Ingest { task, .. }] = peer.handle(input, Time(0))[..] else { return false };
        let results = vec![IngestResult::New];
        peer.handle(Input::Ingested { task, results, heads: vec![] }, Time(0));
        true
    };
    assert!((0..keys).all(|n| send(&mut peer, 2, n)));
    assert!(!send(&mut peer, 2, keys) && send(&mut peer, 3, keys));
    peer.handle(Input::Disconnected { node: node(2) }, Time(0));
    peer.handle(connection(node(2)), Time(0));
    let Input::Connected { address, .. } = connection(node(2)) else { panic!() };
    peer.handle(Input::Connected { node: node(4), address }, Time(0));
    assert!(!send(&mut peer, 2, keys + 1) && !send(&mut peer, 4, keys + 1));
}

/// A followed attester has a daily limit, but its revocation is stored even after the limit is
/// reached.
#[test]
fn daily_limit_does_not_apply_to_revocations() {
    let (mut peer, _) = connected_replicator();
    let known = feed(7, 1, None);
    let output = |n| {
        let output = Output { nar: NarHash::from_bytes([1; 32]), size: 1 };
        (Name::new(format!("{n:0>120}")).unwrap(), output)
    };
    let Body::Built(built) = known[0].statement().body.clone() else { panic!() };
    let body = Body::Built(Attestation { outputs: (0..1024).map(output).collect(), ..built });
    let long = Statement { body, ..known[0].statement().clone() }.sign(&signing_key(7)).unwrap();
    let long = statement(&long);
    let needed = limits::FOLLOWED_BYTES_PER_DAY / long.encoded_len() as u64 + 1;
    let mut send = |item: &UnverifiedEvidence, now| {
        let gossip = Some(Gossip(vec![item.clone()]));
        let input = Input::GossipReceived { node: node(2), message: 1, gossip };
        let task = peer.handle(input, Time(now)).into_iter().find_map(|effect| match effect {
            Effect::Ingest { task, .. } => Some(task),
            _ => None,
        })?;
        let results = vec![IngestResult::New];
        Some(peer.handle(Input::Ingested { task, results, heads: vec![] }, Time(now)))
    };
    let reached = Effect::DailyLimitReached { attester: key(7) };
    let notices = (1..=needed).map(|_| send(&long, 0).unwrap().contains(&reached));
    assert_eq!(notices.filter(|is_notice| *is_notice).count(), 1);
    assert_eq!(send(&long, 0), None);
    let revocation = Evidence::Revocation(Revocation::sign(&signing_key(7), 0)).into();
    assert!(send(&revocation, 0).is_some());
    assert!(send(&long, 24 * 3600 * 1000).is_some(), "the next day has begun");
}

/// The number of concurrent feed requests is limited, and each request goes to the least busy
/// peer.
#[test]
fn feed_requests_go_to_least_busy_peer() {
    let all: Vec<_> = (1..=10).map(|n| head(n, 1)).collect();
    let mut peer = CheckedReplicator::new(all.iter().map(|head| head.attester));
    let rounds = [2, 3].map(|n| sent_requests(&peer.handle(connection(node(n)), Time(0)))[0].1);
    let first = peer.handle(response_received(rounds[0], heads_response(all.clone())), Time(0));
    assert_eq!(
        (first.len(), requested_feeds(&first).len()),
        (limits::FEED_REQUESTS_MAX, limits::FEED_REQUESTS_MAX)
    );
    assert_eq!(peer.handle(response_received(rounds[1], heads_response(all)), Time(0)), []);
    // After one feed is done, the next one is requested.
    let next = peer
        .handle(response_received(sent_requests(&first)[0].1, Response::Items(vec![])), Time(0));
    assert_matches!(requested_feeds(&next)[..], [(3, _)], "{next:?}");
    // Feeds requested from the disconnected peer are requested again, from the other peer.
    let next = peer.handle(Input::Disconnected { node: node(2) }, Time(0));
    assert_eq!(requested_feeds(&next).len(), limits::FEED_REQUESTS_MAX - 1);
    // This response frees only one slot because the other requests are still pending.
    let next =
        peer.handle(response_received(sent_requests(&next)[0].1, Response::Items(vec![])), Time(0));
    assert_eq!(requested_feeds(&next).len(), 1);
}

/// Entries that cannot be stored are not requested again.
#[test]
fn useless_entries_are_not_requested_again() {
    for result in [IngestResult::Refused, IngestResult::Failed, IngestResult::Known] {
        let (mut peer, effects) = connected_replicator();
        let effects = peer.handle(
            response_received(sent_requests(&effects)[0].1, heads_response(vec![head(7, 2)])),
            Time(0),
        );
        let items = Response::Items(vec![statement(&feed(7, 1, None)[0])]);
        let effects = peer.handle(response_received(sent_requests(&effects)[0].1, items), Time(0));
        let [Effect::Ingest { task, .. }] = effects[..] else { panic!("{effects:?}") };
        let ingested = Input::Ingested { task, results: vec![result], heads: vec![head(7, 0)] };
        assert_eq!(peer.handle(ingested, Time(0)), []);
        assert_eq!(peer.status().missing, 0);
    }
}

/// An empty feed has no last entry, so its head cannot contradict another head.
#[test]
fn empty_feed_is_no_fork() {
    let (mut peer, effects) = connected_replicator();
    peer.handle(local_heads(vec![head(7, 0)]), Time(0));
    let other = FeedHead { last: StatementId::from_bytes([1; 32]), ..head(7, 0) };
    assert_eq!(
        peer.handle(
            response_received(sent_requests(&effects)[0].1, heads_response(vec![other])),
            Time(0)
        ),
        []
    );
}

/// The number of pages of heads that are requested from one peer is limited.
#[test]
fn heads_pages_are_limited() {
    let (mut peer, effects) = connected_replicator();
    let (mut request_id, mut pages) = (sent_requests(&effects)[0].1, 0);
    loop {
        pages += 1;
        let heads = vec![head_of(unknown_key(pages), 0)];
        let effects = peer
            .handle(response_received(request_id, Response::Heads { heads, more: true }), Time(0));
        let [(2, next, Request::Heads { after: Some(_) })] = sent_requests(&effects)[..] else {
            break;
        };
        request_id = next;
    }
    assert_eq!(pages, limits::HEADS_RESPONSES_MAX);
    // If the keys on a page do not come after those on the previous page, no more pages are
    // requested.
    let (mut peer, effects) = connected_replicator();
    let mut page = |request_id, n| {
        let answer = Response::Heads { heads: vec![head_of(unknown_key(n), 0)], more: true };
        sent_requests(&peer.handle(response_received(request_id, answer), Time(0)))
    };
    let again = page(sent_requests(&effects)[0].1, 2)[0].1;
    assert_eq!(page(again, 1), []);
}

/// A peer that announces many unknown keys costs little memory and few requests, and the node does
/// not wait for those feeds.
#[test]
fn announcements_of_unknown_keys_are_limited() {
    let (mut peer, effects) = connected_replicator();
    let proofs =
        ProofsDigest::from_proofs(&[Evidence::Revocation(Revocation::sign(&signing_key(7), 0))]);
    let heads = (0..=limits::ANNOUNCED_UNKNOWN_MAX as u32)
        .map(|n| FeedHead { proofs, ..head_of(unknown_key(n), 1) })
        .collect();
    let answer = Response::Heads { heads, more: false };
    let effects = peer.handle(response_received(sent_requests(&effects)[0].1, answer), Time(0));
    assert_eq!(requested_feeds(&effects).len(), 1);
    assert_eq!(effects.len(), 1 + limits::PROOF_REQUESTS_MAX as usize);
    assert!(peer.status().missing == 0 && peer.is_synced(Time(0)));
    // Each response frees a slot for a queued request.
    let mut pending = sent_requests(&effects);
    let mut answered = 0;
    while let Some((_, id, request)) = pending.pop() {
        if let Request::Proofs { .. } = request {
            let response = response_received(id, Response::Items(vec![]));
            pending.extend(sent_requests(&peer.handle(response, Time(0))));
            answered += 1;
        }
    }
    assert_eq!(answered, limits::UNKNOWN_PROOF_REQUESTS_MAX);
}

/// Proofs that a peer announces but does not send are requested only once.
#[test]
fn missing_proofs_are_requested_once() {
    let proof = Evidence::Revocation(Revocation::sign(&signing_key(7), 0));
    let other = Evidence::Revocation(Revocation::sign(&signing_key(8), 0));
    let announced = FeedHead { proofs: ProofsDigest::from_proofs([&proof]), ..head(7, 0) };
    let (mut peer, effects) = connected_replicator();
    let effects = peer.handle(
        response_received(sent_requests(&effects)[0].1, heads_response(vec![announced])),
        Time(0),
    );
    let [(2, request_id, Request::Proofs { .. })] = sent_requests(&effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(peer.handle(response_received(request_id, Response::Items(vec![])), Time(0)), []);
    let round = sent_requests(&peer.handle(Input::Tick, Time(millis(limits::HEADS_INTERVAL))));
    assert_eq!(
        peer.handle(
            response_received(round[0].1, heads_response(vec![announced])),
            Time(millis(limits::HEADS_INTERVAL))
        ),
        []
    );
    // Items that are not proofs, and proofs against another key, are protocol violations. The third
    // violation leads to a ban.
    let others = [statement(&feed(7, 1, None)[0]), other.into(), statement(&feed(8, 1, None)[0])];
    let (mut peer, effects) = connected_replicator();
    let mut request_id = sent_requests(&effects)[0].1;
    for (n, item) in others.into_iter().enumerate() {
        let proofs = ProofsDigest::from_proofs(&[Evidence::Revocation(Revocation::sign(
            &signing_key(7),
            n as u64,
        ))]);
        let now = Time(millis(limits::HEADS_INTERVAL) * n as u64);
        let effects = peer.handle(
            response_received(request_id, heads_response(vec![FeedHead { proofs, ..announced }])),
            now,
        );
        let effects = peer.handle(
            response_received(sent_requests(&effects)[0].1, Response::Items(vec![item])),
            now,
        );
        assert_eq!(effects.is_empty(), n < 2, "{effects:?}");
        let effects = peer.handle(Input::Tick, now.after(limits::HEADS_INTERVAL));
        request_id = sent_requests(&effects).first().map_or(0, |asked| asked.1);
    }
}

/// Returns the immediate decision about a gossip message, or `None` if the message has to be
/// verified first.
fn immediate_decision(
    peer: &mut CheckedReplicator,
    items: Vec<UnverifiedEvidence>,
) -> Option<Relay> {
    let input = Input::GossipReceived { node: node(2), message: 1, gossip: Some(Gossip(items)) };
    peer.handle(input, Time(0)).into_iter().find_map(|effect| match effect {
        Effect::Relay { message: 1, decision: relay } => Some(relay),
        _ => None,
    })
}

/// Gossip that contains nothing new is not verified again.
#[test]
fn known_gossip_is_ignored() {
    let (mut peer, _) = connected_replicator();
    let (known, fork) = (feed(7, 2, None), feed(7, 1, Some((0, 1))));
    let mut memory = Memory::default();
    memory.feeds.insert(key(7), known[..1].to_vec());
    peer.handle(local_heads(vec![memory.head(&key(7))]), Time(0));
    assert_eq!(immediate_decision(&mut peer, vec![statement(&known[0])]), Some(Relay::Ignore));
    assert_eq!(immediate_decision(&mut peer, vec![statement(&known[1])]), None);
    assert_eq!(immediate_decision(&mut peer, vec![statement(&fork[0])]), None);
    // Statements by a key that has equivocated are also ignored.
    let proof =
        Evidence::Equivocation(Equivocation::new(known[0].clone(), fork[0].clone()).unwrap());
    peer.handle(Input::LocalAppend { items: vec![proof.into()], heads: vec![] }, Time(0));
    assert_eq!(immediate_decision(&mut peer, vec![statement(&known[1])]), Some(Relay::Ignore));
}

/// No entry can follow the highest possible sequence number.
#[test]
fn highest_sequence_number_does_not_overflow() {
    let (mut peer, _) = connected_replicator();
    let known = feed(7, 1, None);
    peer.handle(local_heads(vec![head(7, 1)]), Time(0));
    let statement =
        Statement { seq: u64::MAX, prev: known[0].id(), ..known[0].statement().clone() };
    let last = Evidence::Statement(statement.sign(&signing_key(7)).unwrap());
    assert_eq!(immediate_decision(&mut peer, vec![last.into()]), None);
}

/// The rate of gossip from one peer is limited, no matter how fast the messages are verified.
#[test]
fn gossip_rate_of_one_peer_is_limited() {
    let (mut peer, _) = connected_replicator();
    let items: Vec<_> = feed(7, 1000, None).iter().map(statement).collect();
    let mut relays = Vec::new();
    for message in 0..=limits::GOSSIP_RATE.burst / 1000 {
        let gossip = Some(Gossip(items.clone()));
        match peer.handle(Input::GossipReceived { node: node(2), message, gossip }, Time(0))[..] {
            [Effect::Ingest { task, .. }] => {
                let ingested = Input::Ingested {
                    task,
                    results: vec![IngestResult::Known; 1000],
                    heads: vec![],
                };
                peer.handle(ingested, Time(0));
            }
            [Effect::Relay { message, decision: Relay::Ignore }] => relays.push(message),
            ref other => panic!("{other:?}"),
        }
    }
    assert_eq!(relays, [limits::GOSSIP_RATE.burst / 1000]);
}

/// Full batches are published immediately, and incomplete ones after a delay. There is a minimum
/// interval between two messages.
#[test]
fn gossip_is_published_in_batches() {
    let mut peer = CheckedReplicator::new([key(7)]);
    let mut all = feed(7, 2000, None).into_iter().cycle().map(|signed| statement(&signed));
    let mut append = |peer: &mut CheckedReplicator, n: usize, now| {
        let items = all.by_ref().take(n).collect();
        peer.handle(Input::LocalAppend { items, heads: vec![] }, Time(now))
    };
    let published = |effects: &[Effect]| match effects {
        [Effect::Publish { gossip: Gossip(items) }] => items.len(),
        other => panic!("{other:?}"),
    };
    let (full, delay) = (limits::GOSSIP_ITEMS_MAX, millis(limits::GOSSIP_INTERVAL));
    assert_eq!((published(&append(&mut peer, full, 0)), peer.next_tick()), (full, None));
    assert_eq!((append(&mut peer, 1, 20), peer.next_tick()), (vec![], Some(Time(20 + delay))));
    assert_eq!((append(&mut peer, full - 1, 21), peer.next_tick()), (vec![], Some(Time(delay))));
    assert_eq!(peer.handle(Input::Tick, Time(delay - 1)), []);
    assert_eq!(published(&peer.handle(Input::Tick, Time(delay))), full);
    // The previous message was sent long ago, so only the delay for incomplete batches applies.
    assert_eq!((append(&mut peer, 1, 1000), peer.next_tick()), (vec![], Some(Time(1000 + delay))));
    assert_eq!(peer.handle(Input::Tick, Time(1000 + delay - 1)), []);
    assert_eq!(published(&peer.handle(Input::Tick, Time(1000 + delay))), 1);
    // Items that do not fit into the outbox are dropped.
    assert_eq!(published(&append(&mut peer, limits::OUTBOX_ITEMS_MAX + 100, 2000)), full);
    assert_eq!(peer.status().outbox, limits::OUTBOX_ITEMS_MAX - full);
}

/// The number of remembered bans is limited.
#[test]
fn remembered_bans_are_limited() {
    let mut peer = CheckedReplicator::new([]);
    let node_id = |n: usize| {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&(n as u64).to_le_bytes());
        NodeId(bytes)
    };
    let mut connect_and_violate = |n, violations| {
        let node = node_id(n);
        let effects = peer.handle(connection(node), Time(0));
        let is_disconnected = (0..violations).any(|message| {
            let effects =
                peer.handle(Input::GossipReceived { node, message, gossip: None }, Time(0));
            effects.contains(&Effect::Disconnect { node, reason: Misbehaviour::ProtocolViolation })
        });
        peer.handle(Input::Disconnected { node }, Time(0));
        (effects == [Effect::Disconnect { node, reason: Misbehaviour::Banned }], is_disconnected)
    };
    assert_eq!(
        [connect_and_violate(0, 1), connect_and_violate(0, 2), connect_and_violate(0, 0)],
        [(false, false); 3],
        "a few strikes do not lead to a ban"
    );
    for n in 0..=limits::BANNED_NODES_MAX {
        assert_eq!(connect_and_violate(n, 3), (false, true), "{n}");
    }
    assert_eq!(connect_and_violate(0, 0), (true, false));
    assert_eq!(connect_and_violate(limits::BANNED_NODES_MAX - 1, 0), (true, false));
    assert_eq!(connect_and_violate(limits::BANNED_NODES_MAX, 0), (false, false));
}

#[test]
fn node_id_debug_shows_first_bytes() {
    assert_eq!(format!("{:?}", NodeId([0xa1; 32])), "a1a1a1a1");
}

/// Statements by unknown keys cannot bypass the limit by arriving in the same message as wanted
/// statements.
#[test]
fn mixed_gossip_does_not_bypass_limits() {
    let full = (key(8), limits::UNKNOWN_FEED_BYTES_MAX);
    let mut peer = CheckedReplicator::new([key(7)]).with_unknown([full]);
    peer.handle(connection(node(2)), Time(0));
    let known = feed(7, 2, None);
    let mut memory = Memory::default();
    memory.feeds.insert(key(7), known.clone());
    peer.handle(local_heads(vec![memory.head(&key(7))]), Time(0));
    let unwanted = statement(&feed(8, 1, None)[0]);
    assert_eq!(immediate_decision(&mut peer, vec![unwanted.clone()]), Some(Relay::Ignore));
    // The message also contains an old, known statement by a followed attester.
    let gossip = Some(Gossip(vec![statement(&known[0]), unwanted.clone()]));
    let effects = peer.handle(Input::GossipReceived { node: node(2), message: 1, gossip }, Time(0));
    let keeps = |e: &Effect| matches!(e, Effect::Ingest { items, .. } if items.contains(&unwanted));
    assert!(!effects.iter().any(keeps), "{effects:?}");
}

/// A key whose evidence was removed no longer counts as having reached its quota.
#[test]
fn removed_evidence_makes_room() {
    let full = (key(8), limits::UNKNOWN_FEED_BYTES_MAX);
    let mut peer = CheckedReplicator::new([]).with_unknown([full]);
    peer.handle(connection(node(2)), Time(0));
    let is_stored = |peer: &mut CheckedReplicator, message| {
        let gossip = Some(Gossip(vec![statement(&feed(8, 1, None)[0])]));
        let input = Input::GossipReceived { node: node(2), message, gossip };
        matches!(peer.handle(input, Time(0))[..], [Effect::Ingest { .. }])
    };
    assert!(!is_stored(&mut peer, 1));
    peer.handle(Input::UnknownRemoved { attester: key(8) }, Time(0));
    assert!(is_stored(&mut peer, 2));
}

/// An unresponsive peer is banned even if several requests expire at the same time.
#[test]
fn simultaneous_timeouts_lead_to_ban() {
    let all: Vec<_> = (1..=8).map(|n| head(n, 1)).collect();
    let mut peer = CheckedReplicator::new(all.iter().map(|head| head.attester));
    let mut effects = peer.handle(connection(node(2)), Time(0));
    for round in 0..2 {
        // The peer announces eight feeds and sends none of them, so eight requests expire at the
        // same time.
        let now = Time(round * millis(limits::HEADS_INTERVAL));
        let request_id = sent_requests(&effects)[0].1;
        let requests = peer.handle(response_received(request_id, heads_response(all.clone())), now);
        assert_eq!(requested_feeds(&requests).len(), limits::FEED_REQUESTS_MAX);
        effects = peer.handle(Input::Tick, now.after(limits::REQUEST_TIMEOUT));
        if round == 0 {
            assert_eq!(effects, [], "eight strikes do not lead to a ban");
            effects = peer.handle(Input::Tick, Time(millis(limits::HEADS_INTERVAL)));
        }
    }
    assert_eq!(effects, [Effect::Disconnect { node: node(2), reason: Misbehaviour::Timeout }]);
}

/// A response with new entries cancels one timeout strike, because a bad connection is not
/// misbehaviour.
#[test]
fn new_entries_forgive_one_timeout() {
    for sends_entries in [true, false] {
        let all: Vec<_> = (1..=8).map(|n| head(n, 1)).collect();
        let mut peer = CheckedReplicator::new(all.iter().map(|head| head.attester));
        let request_id = sent_requests(&peer.handle(connection(node(2)), Time(0)))[0].1;
        peer.handle(response_received(request_id, heads_response(all.clone())), Time(0));
        peer.handle(Input::Tick, Time(millis(limits::REQUEST_TIMEOUT)));
        // The peer has eight strikes for timeouts. In the next round, it answers four requests. One
        // of the responses contains new entries if `sends_entries` is set.
        let now = Time(millis(limits::HEADS_INTERVAL));
        let request_id = sent_requests(&peer.handle(Input::Tick, now))[0].1;
        let requests =
            sent_requests(&peer.handle(response_received(request_id, heads_response(all)), now));
        let is_first = |request: &Request| matches!(request, Request::Statements { attester, .. } if *attester == key(1));
        let (first, others): (Vec<_>, Vec<_>) =
            requests.into_iter().partition(|(.., request)| is_first(request));
        let items = if sends_entries { vec![statement(&feed(1, 1, None)[0])] } else { vec![] };
        let effects = peer.handle(response_received(first[0].1, Response::Items(items)), now);
        if let [Effect::Ingest { task, .. }] = effects[..] {
            peer.handle(
                Input::Ingested { task, results: vec![IngestResult::New], heads: vec![head(1, 1)] },
                now,
            );
        }
        for (_, request_id, _) in &others[..3] {
            peer.handle(response_received(*request_id, Response::Items(vec![])), now);
        }
        let effects = peer.handle(Input::Tick, now.after(limits::REQUEST_TIMEOUT));
        let refused =
            effects.contains(&Effect::Disconnect { node: node(2), reason: Misbehaviour::Timeout });
        assert_eq!(refused, !sends_entries, "{effects:?}");
    }
}

/// Sends an invalid message from node 2, and empty responses to all requests. Returns `true` if
/// node 2 is disconnected.
fn violates(peer: &mut CheckedReplicator, now: u64) -> bool {
    let effects =
        peer.handle(Input::GossipReceived { node: node(2), message: 1, gossip: None }, Time(now));
    for (_, request_id, _) in sent_requests(&effects) {
        peer.handle(response_received(request_id, heads_response(vec![])), Time(now));
    }
    effects.contains(&Effect::Disconnect { node: node(2), reason: Misbehaviour::ProtocolViolation })
}

/// New entries remove only strikes for timeouts, not those for protocol violations.
#[test]
fn new_entries_do_not_forgive_violations() {
    let mut peer = CheckedReplicator::new([key(1)]);
    peer.handle(connection(node(2)), Time(0));
    peer.handle(Input::Tick, Time(millis(limits::REQUEST_TIMEOUT)));
    assert!(
        !violates(&mut peer, millis(limits::REQUEST_TIMEOUT))
            && !violates(&mut peer, millis(limits::REQUEST_TIMEOUT))
    );
    let now = Time(millis(limits::HEADS_INTERVAL));
    let request_id = sent_requests(&peer.handle(Input::Tick, now))[0].1;
    let mut effects =
        peer.handle(response_received(request_id, heads_response(vec![head(1, 2)])), now);
    for (len, signed) in (1..).zip(&feed(1, 2, None)) {
        let request_id = sent_requests(&effects)[0].1;
        effects = peer
            .handle(response_received(request_id, Response::Items(vec![statement(signed)])), now);
        let [Effect::Ingest { task, .. }] = effects[..] else { panic!("{effects:?}") };
        effects = peer.handle(
            Input::Ingested { task, results: vec![IngestResult::New], heads: vec![head(1, len)] },
            now,
        );
    }
    assert!(violates(&mut peer, now.0), "eight strikes and four more lead to a ban");
}

/// One strike expires every [`limits::STRIKE_LIFE`]. A protocol violation counts as four
/// strikes, and twelve strikes lead to a ban.
#[test]
fn strikes_expire_one_by_one() {
    const LIFE: u64 = millis(limits::STRIKE_LIFE);
    for (times, is_banned) in [
        ([0, 0, 0], true),
        ([0, 0, LIFE - 1], true),
        ([0, 0, LIFE], false),
        // The first strike expires on time, even though others have been added since.
        ([0, LIFE - 1, LIFE - 1], true),
        ([0, LIFE - 1, LIFE], false),
        // Strikes that have already expired are not added to those for later violations.
        ([4 * LIFE, 4 * LIFE, 5 * LIFE - 1], true),
        ([4 * LIFE, 4 * LIFE, 5 * LIFE], false),
    ] {
        let (mut peer, effects) = connected_replicator();
        peer.handle(
            response_received(sent_requests(&effects)[0].1, heads_response(vec![])),
            Time(0),
        );
        assert_eq!(
            times.map(|now| violates(&mut peer, now)),
            [false, false, is_banned],
            "{times:?}"
        );
    }
    // One violation every 40 minutes never leads to a ban.
    let (mut peer, effects) = connected_replicator();
    peer.handle(response_received(sent_requests(&effects)[0].1, heads_response(vec![])), Time(0));
    assert!((0..200).all(|n| !violates(&mut peer, 4 * LIFE * n)));
}

/// Among the peers that have a feed, one without strikes is asked first, even if it is busier. A
/// peer whose last strike has expired is treated like the others.
#[test]
fn peer_without_strikes_is_asked_first() {
    let expired = 4 * millis(limits::STRIKE_LIFE);
    for (now, first) in [(millis(limits::HEADS_INTERVAL), 3), (expired - 1, 3), (expired, 2)] {
        let (mut peer, effects) = connected_replicator();
        peer.handle(
            response_received(sent_requests(&effects)[0].1, heads_response(vec![])),
            Time(0),
        );
        assert!(!violates(&mut peer, 0));
        let now = Time(now);
        let rounds = sent_requests(&peer.handle(connection(node(3)), now));
        let announce = |peer: &mut CheckedReplicator, n| {
            let request_id = rounds.iter().find(|(of, ..)| *of == n).unwrap().1;
            sent_requests(
                &peer.handle(response_received(request_id, heads_response(vec![head(7, 5)])), now),
            )
        };
        // Node 2 is asked because no other peer has the feed yet. Then node 3 also announces the
        // feed, while a lookup keeps that node busy.
        let request_id = announce(&mut peer, 2)[0].1;
        assert_eq!(announce(&mut peer, 3), []);
        let action = ActionId::from_bytes([1; 32]);
        let mut sought =
            sent_requests(&peer.handle(Input::Lookup { lookup: LookupKey::Action(action) }, now));
        if sought[0].0 == 2 {
            sought =
                sent_requests(&peer.handle(response_received(sought[0].1, Response::Absent), now));
        }
        assert_matches!(sought[..], [(3, _, Request::Action { .. })], "{sought:?}");
        let items = Response::Items(vec![statement(&feed(7, 1, None)[0])]);
        let effects = peer.handle(response_received(request_id, items), now);
        let [Effect::Ingest { task, .. }] = effects[..] else { panic!("{effects:?}") };
        let ingested =
            Input::Ingested { task, results: vec![IngestResult::New], heads: vec![head(7, 1)] };
        assert_eq!(requested_feeds(&peer.handle(ingested, now)), [(first, key(7))], "{now:?}");
    }
}

/// A peer with strikes cannot delay a well-behaved peer's feeds, no matter how many feeds it
/// announces.
#[test]
fn feeds_of_peers_without_strikes_come_first() {
    let mut all: Vec<_> = (1..=18).map(|n| head(n, 1)).collect();
    all.sort_by_key(|head| head.attester);
    let mut peer = CheckedReplicator::new(all.iter().map(|head| head.attester));
    let [liar, honest, silent] =
        [2, 3, 4].map(|n| sent_requests(&peer.handle(connection(node(n)), Time(0)))[0].1);
    peer.handle(Input::GossipReceived { node: node(2), message: 1, gossip: None }, Time(0));
    let announce = |peer: &mut CheckedReplicator, request_id, announced: &[FeedHead]| {
        requested_feeds(
            &peer
                .handle(response_received(request_id, heads_response(announced.to_vec())), Time(0)),
        )
    };
    assert_eq!(announce(&mut peer, silent, &all[10..]).len(), limits::FEED_REQUESTS_MAX);
    assert_eq!(
        [announce(&mut peer, liar, &all[..8]), announce(&mut peer, honest, &all[8..10])],
        [[], []]
    );
    assert_eq!(
        requested_feeds(&peer.handle(Input::Tick, Time(millis(limits::REQUEST_TIMEOUT) - 1))),
        []
    );
    // The requests to node 4 have expired, so all request slots are free again.
    let expected = [(3, 8), (3, 9), (2, 0), (2, 1), (2, 2), (2, 3), (2, 4), (2, 5)];
    let expected = expected.map(|(node, index): (u8, usize)| (node, all[index].attester));
    assert_eq!(
        requested_feeds(&peer.handle(Input::Tick, Time(millis(limits::REQUEST_TIMEOUT)))),
        expected
    );
}

#[test]
fn only_a_new_digest_causes_a_request_for_heads() {
    let (mut peer, mut effects) = connected_replicator();
    let ours = peer.0.heads_digest();
    let last = StatementId::from_bytes([1; 32]);
    let head = FeedHead { attester: key(7), len: 1, last, proofs: ProofsDigest::from_proofs(&[]) };
    let theirs = HeadsDigest::from_heads([&head]);
    for (second, digest, requests) in
        [(50, ours, 0), (100, ours, 0), (110, theirs, 1), (120, theirs, 0)]
    {
        let now = Time(second * 1000);
        for effect in effects {
            let Effect::SendRequest { request_id, request: Request::Heads { .. }, .. } = effect
            else {
                panic!("{effect:?}")
            };
            let response = Some(Response::Heads { heads: Vec::new(), more: false });
            peer.handle(Input::ResponseReceived { request_id, response }, now);
        }
        effects = peer.0.signal(Signal::Digest { node: node(2), digest }, now);
        effects.extend(peer.handle(Input::Tick, Time(now.0 + 1000)));
        assert_eq!(effects.len(), requests, "at {second} s");
    }
}

#[test]
fn equal_digest_does_not_replace_heads_that_were_lost() {
    for is_greeted_first in [false, true] {
        let (mut peer, effects) = connected_replicator();
        let [Effect::SendRequest { request_id, .. }] = effects[..] else { panic!("{effects:?}") };
        let digest = peer.0.heads_digest();
        let greeting = || Signal::Digest { node: node(2), digest };
        if is_greeted_first {
            assert!(peer.0.signal(greeting(), Time(0)).is_empty());
        }

        peer.handle(Input::ResponseReceived { request_id, response: None }, Time(0));
        let mut effects = peer.0.signal(greeting(), Time(0));
        effects.extend(peer.handle(Input::Tick, Time(5000)));

        assert_matches!(
            effects[..],
            [Effect::SendRequest { request: Request::Heads { .. }, .. }],
            "{effects:?}"
        );
    }
}
