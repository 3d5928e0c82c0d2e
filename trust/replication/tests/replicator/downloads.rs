//! Tests of concurrent downloads from several peers, some of which are slow, send corrupt data or
//! disconnect.

use std::{collections::BTreeSet, time::Duration};

use protocol::{
    id::NarHash,
    limits::{PIECE_BYTES, REQUEST_ARCHIVES_MAX},
    message::{Request, Response},
    time::Time,
};
use replication::{DownloadError, Effect, Input, Misbehaviour, NodeId, PieceResult, limits};

use super::{CheckedReplicator, connection, millis, node, world::World};

pub(super) fn nar(n: u8) -> NarHash {
    NarHash::from_bytes([n; 32])
}

/// Creates `count` connected nodes. All but the first have archive 1.
fn world_with_archive(count: u8) -> World {
    let mut world = World::new(count, &[]).fully_connected();
    for n in 2..=count {
        world.nodes.get_mut(&n).unwrap().memory.nars.insert(nar(1));
    }
    world.run(1000);
    world
}

fn has_archive(world: &World, n: u8) -> bool {
    world.nodes[&n].memory.nars.contains(&nar(1))
}

#[test]
fn pieces_come_from_several_peers() {
    let mut world = world_with_archive(4);
    world.download(1, nar(1), 100);
    world.run(5000);
    assert!(has_archive(&world, 1));
    assert_eq!(world.sent_pieces.values().sum::<usize>(), 100);
    assert!(
        world.sent_pieces.values().all(|sent| (20..60).contains(sent)),
        "{:?}",
        world.sent_pieces
    );
    assert_eq!(world.nodes[&1].peer.status().downloads, 0);
}

/// Work moves from slow peers to fast ones, so that a very slow peer does not delay a download.
#[test]
fn slow_peer_does_not_delay_download() {
    let mut world = world_with_archive(3);
    world.piece_millis.insert(3, 60_000);
    world.download(1, nar(1), 200);
    // Node 2 can send all pieces in two seconds.
    world.run(6000);
    assert!(has_archive(&world, 1));
    assert!(world.sent_pieces[&3] <= 2, "{:?}", world.sent_pieces);
    assert_eq!(world.disconnected, []);
}

/// A peer that sends corrupt data is banned immediately, so only the pieces that have already been
/// requested from it are wasted.
#[test]
fn peers_with_wrong_data_are_banned() {
    let mut world = world_with_archive(5);
    world.liars = BTreeSet::from([2, 3, 4]);
    world.download(1, nar(1), 50);
    world.run(5000);
    assert!(has_archive(&world, 1));
    let mut banned: Vec<_> = world.disconnected.clone();
    banned.sort();
    assert_eq!(banned, [2, 3, 4].map(|liar| (1, liar, Misbehaviour::CorruptPiece)));
    assert!([2, 3, 4].iter().all(|liar| world.sent_pieces[liar] <= 2), "{:?}", world.sent_pieces);
}

/// If all peers send corrupt data, the download fails and nothing is stored.
#[test]
fn download_fails_if_all_peers_send_wrong_data() {
    let mut world = world_with_archive(4);
    world.liars = BTreeSet::from([2, 3, 4]);
    world.download(1, nar(1), 50);
    world.run(20_000);
    assert!(!has_archive(&world, 1));
    assert_eq!(world.failed_downloads, [(1, nar(1), DownloadError::NotFound)]);
}

#[test]
fn disconnected_sources_are_replaced() {
    let mut world = world_with_archive(4);
    world.download(1, nar(1), 300);
    world.run(200);
    world.disconnect(1, 2);
    world.run(200);
    world.disconnect(1, 3);
    world.run(10_000);
    assert!(has_archive(&world, 1));
    assert_eq!(world.disconnected, []);
}

/// A search starts for an archive that no connected peer has. The archive is then requested from
/// peers that the search finds, and from peers that connect in the meantime.
#[test]
fn missing_archive_starts_search() {
    for is_found in [false, true] {
        let mut world = World::new(3, &[]);
        world.connect(1, 2);
        world.nodes.get_mut(&3).unwrap().memory.nars.insert(nar(1));
        if is_found {
            world.findable.insert(3);
        }
        world.download(1, nar(1), 3);
        world.run(millis(limits::SEARCH_GRACE) + 1000);
        assert_eq!((world.searches, has_archive(&world, 1)), (1, is_found));
        let failure = (!is_found).then_some((1, nar(1), DownloadError::NotFound));
        assert_eq!(world.failed_downloads, failure.into_iter().collect::<Vec<_>>());
    }
    let mut world = World::new(2, &[]);
    world.nodes.get_mut(&2).unwrap().memory.nars.insert(nar(1));
    world.download(1, nar(1), 3);
    world.run(millis(limits::SEARCH_GRACE) - 1000);
    world.connect(1, 2);
    world.run(1000);
    assert!(has_archive(&world, 1));
}

/// Availability requests are batched, so that many archives need only a few requests.
#[test]
fn availability_requests_are_batched() {
    let mut world = World::new(2, &[]).fully_connected();
    let all: Vec<_> = (0..1000_u32).map(|n| NarHash::from_archive(&n.to_le_bytes())).collect();
    world.nodes.get_mut(&2).unwrap().memory.nars.extend(&all);
    world.run(1000);
    let before = world.answered_requests;
    all.iter().for_each(|nar| world.download(1, *nar, 1));
    world.run(60_000);
    assert_eq!(world.nodes[&1].memory.nars.len(), 1000);
    assert!(
        world.answered_requests - before <= 2 * 1000_usize.div_ceil(REQUEST_ARCHIVES_MAX) + 4,
        "{}",
        world.answered_requests - before
    );
}

/// Returns a state machine that is downloading archive 1, along with its piece requests. The
/// archive has `pieces` pieces. Each of `nodes` is connected and has the archive.
fn downloading(pieces: u64, nodes: &[u8]) -> (CheckedReplicator, Vec<Effect>) {
    let mut peer = CheckedReplicator::new([]);
    for n in nodes {
        peer.handle(connection(node(*n)), Time(0));
    }
    let effects = peer.handle(download(1, pieces), Time(0));
    let respond = |request_id| {
        let answer = Some(Response::Have(vec![nar(1)]));
        peer.handle(Input::ResponseReceived { request_id, response: answer }, Time(0))
    };
    let effects = availability_requests(&effects).into_iter().flat_map(respond).collect();
    (peer, effects)
}

fn download(n: u8, pieces: u64) -> Input {
    Input::Download { nar: nar(n), size: pieces * PIECE_BYTES, missing: (0..pieces).collect() }
}

/// Returns the ids of the availability requests. Panics if there is any other effect.
#[track_caller]
fn availability_requests(effects: &[Effect]) -> Vec<u64> {
    let request_id = |effect: &Effect| match effect {
        Effect::SendRequest { request_id, request: Request::Have { .. }, .. } => *request_id,
        other => panic!("{other:?}"),
    };
    effects.iter().map(request_id).collect()
}

fn tasks(effects: &[Effect]) -> Vec<u64> {
    effects
        .iter()
        .filter_map(|e| if let Effect::DownloadPiece { task, .. } = e { Some(*task) } else { None })
        .collect()
}

/// Returns the peer, the archive and the index of each requested piece.
fn requested_pieces(effects: &[Effect]) -> Vec<(NodeId, NarHash, u64)> {
    let requested_piece = |effect: &Effect| match effect {
        Effect::DownloadPiece { node, nar, piece, .. } => Some((*node, *nar, *piece)),
        _ => None,
    };
    effects.iter().filter_map(requested_piece).collect()
}

fn received(task: u64) -> Input {
    Input::PieceFinished { task, result: PieceResult::Received { bytes: PIECE_BYTES } }
}

/// Once a peer's speed is known, the peer is asked for as many pieces at a time as it can send in
/// two seconds.
#[test]
fn concurrent_pieces_match_peer_speed() {
    let (mut peer, effects) = downloading(1000, &[2]);
    let mut asked = tasks(&effects);
    assert_eq!(asked.len(), 2);
    assert_eq!(
        peer.next_tick(),
        Some(Time(millis(limits::REQUEST_TIMEOUT))),
        "nothing is due before the request times out"
    );
    // Pieces arrive in the order in which they were requested. After each of them, `more`
    // additional pieces are requested.
    for (at, more) in [
        (1000, 3),  // 2 in flight for 1 s: 2 pieces per second, so 4 may be in flight.
        (2000, 1),  // 4 in flight for 2 s: still 2 pieces per second.
        (5000, 0),  // 4 in flight for 4 s: the average drops to 1.75 pieces per second.
        (5000, 1),  // 3 in flight for 4 s: the average drops to 1.5.
        (13000, 0), // 3 in flight for 12 s: the average drops to 1.19.
    ] {
        let effects = peer.handle(received(asked.remove(0)), Time(at));
        assert_eq!((at, effects.len()), (at, more));
        asked.extend(tasks(&effects));
    }
}

/// Pieces are compressed if the connection is known to be slow.
#[test]
fn slow_connection_gets_compressed_pieces() {
    for (bytes, expected) in
        [(limits::ZSTD_SPEED_MAX / 2 - 1, true), (limits::ZSTD_SPEED_MAX / 2, false)]
    {
        let zstd = |effects: &[Effect]| -> Vec<bool> {
            let zstd = effects.iter().filter_map(|e| match e {
                Effect::DownloadPiece { zstd, .. } => Some(*zstd),
                _ => None,
            });
            zstd.collect()
        };
        let (mut peer, effects) = downloading(1000, &[2]);
        // A connection counts as slow until it has been measured.
        assert_eq!(zstd(&effects), [true; 2]);
        // One of the two pieces arrives after one second.
        let came = Input::PieceFinished {
            task: tasks(&effects)[0],
            result: PieceResult::Received { bytes },
        };
        let then = zstd(&peer.handle(came, Time(1000)));
        assert!(!then.is_empty() && then.iter().all(|zstd| *zstd == expected), "{then:?}");
    }
}

/// A piece that one peer sends too slowly is also requested from a second peer. The first copy to
/// arrive is used.
#[test]
fn slow_piece_is_requested_from_second_peer() {
    let (mut peer, effects) = downloading(1, &[2, 3]);
    assert_eq!(requested_pieces(&effects), [(node(2), nar(1), 0)]);
    let slow_task = tasks(&effects)[0];
    assert_eq!(peer.next_tick(), Some(Time(200)), "the peer may be slow");
    let late = 2 * millis(limits::SLOW_PIECE);
    assert_eq!(peer.handle(Input::Tick, Time(late - 1)), []);
    let effects = peer.handle(Input::Tick, Time(late));
    assert_eq!(requested_pieces(&effects), [(node(3), nar(1), 0)]);
    let second_task = tasks(&effects)[0];
    // No third peer is asked.
    let effects = peer.handle(connection(node(4)), Time(late));
    let request_id = effects.iter().find_map(|e| match e {
        Effect::SendRequest { request_id: question, request: Request::Have { .. }, .. } => {
            Some(*question)
        }
        _ => None,
    });
    let answer = Input::ResponseReceived {
        request_id: request_id.unwrap(),
        response: Some(Response::Have(vec![nar(1)])),
    };
    assert_eq!(peer.handle(answer, Time(late)), []);
    assert_eq!(peer.handle(Input::Tick, Time(2 * late)), []);
    let effects = peer.handle(received(second_task), Time(2 * late));
    assert_eq!(
        effects,
        [Effect::CancelPiece { task: slow_task }, Effect::AddArchive { nar: nar(1) }]
    );
    // No piece request is left that could time out.
    assert_eq!(peer.next_tick(), Some(Time(millis(limits::REQUEST_TIMEOUT))));
    for n in [2, 3, 4] {
        assert_eq!(peer.handle(Input::Disconnected { node: node(n) }, Time(2 * late)), []);
    }
}

/// A piece is slow if it takes twice as long as another peer would need.
#[test]
fn twice_the_expected_time_is_slow() {
    let (mut peer, effects) = downloading(3, &[2, 3]);
    assert_eq!(
        requested_pieces(&effects),
        [(node(2), nar(1), 0), (node(2), nar(1), 1), (node(3), nar(1), 2)]
    );
    assert_eq!(peer.handle(received(tasks(&effects)[2]), Time(500)), []);
    assert_eq!(peer.handle(Input::Tick, Time(999)), []);
    let effects = peer.handle(Input::Tick, Time(1000));
    assert_eq!(requested_pieces(&effects), [(node(3), nar(1), 0), (node(3), nar(1), 1)]);
}

/// No piece counts as slow if there is only one source, or if other pieces can still be requested.
#[test]
fn no_slow_check_without_idle_source() {
    for (pieces, nodes) in [(1, &[2][..]), (1000, &[2, 3])] {
        assert_eq!(
            downloading(pieces, nodes).0.next_tick(),
            Some(Time(millis(limits::REQUEST_TIMEOUT))),
            "{pieces}"
        );
    }
}

/// Two concurrent downloads do not affect each other.
#[test]
fn concurrent_downloads_are_independent() {
    let (mut peer, effects) = downloading(2, &[2, 3]);
    let first = tasks(&effects);
    let asked = availability_requests(&peer.handle(download(2, 2), Time(0)));
    let answer = |request_id, nars| Input::ResponseReceived {
        request_id,
        response: Some(Response::Have(nars)),
    };
    assert_eq!(peer.handle(answer(asked[0], vec![]), Time(0)), []);
    let effects = peer.handle(answer(asked[1], vec![nar(2)]), Time(0));
    assert_eq!(requested_pieces(&effects), [(node(3), nar(2), 0), (node(3), nar(2), 1)]);
    let second = tasks(&effects);
    assert_eq!(peer.handle(received(first[0]), Time(10)), []);
    assert_eq!(peer.handle(received(first[1]), Time(10)), [Effect::AddArchive { nar: nar(1) }]);
    // Cancel the second download.
    let cancelled: Vec<_> = second.iter().map(|task| Effect::CancelPiece { task: *task }).collect();
    assert_eq!(peer.handle(Input::CancelDownload { nar: nar(2) }, Time(10)), cancelled);
    assert_eq!(peer.handle(received(second[0]), Time(10)), []);
    assert_eq!(peer.status().downloads, 1);
}

/// A peer that is too busy to list its archives is asked again, and no search starts in the
/// meantime.
#[test]
fn busy_peer_is_asked_again() {
    let mut peer = CheckedReplicator::new([]);
    peer.handle(connection(node(2)), Time(0));
    let asked = availability_requests(&peer.handle(download(1, 1), Time(0)));
    assert_eq!(asked.len(), 1);
    let busy = Input::ResponseReceived { request_id: asked[0], response: Some(Response::Busy) };
    assert_eq!(peer.handle(busy, Time(10)), []);
    let retry_at = 10 + millis(limits::RETRY_DELAY);
    assert_eq!(peer.next_tick(), Some(Time(retry_at)));
    assert_eq!(peer.handle(Input::Tick, Time(retry_at - 1)), []);
    assert_eq!(availability_requests(&peer.handle(Input::Tick, Time(retry_at))).len(), 1);
}

/// A peer that is always busy does not prevent a search for other peers.
#[test]
fn always_busy_peer_does_not_prevent_search() {
    let mut peer = CheckedReplicator::new([]);
    let mut effects = peer.handle(connection(node(2)), Time(0));
    effects.extend(peer.handle(download(1, 1), Time(0)));
    let mut now = Time(0);
    while now < Time(3_600_000) {
        for effect in std::mem::take(&mut effects) {
            let Effect::SendRequest { request_id, .. } = effect else {
                return assert_eq!(effect, Effect::Search { nar: nar(1) });
            };
            effects.extend(peer.handle(
                Input::ResponseReceived { request_id, response: Some(Response::Busy) },
                now,
            ));
        }
        if effects.is_empty() {
            now = peer.next_tick().unwrap();
            effects = peer.handle(Input::Tick, now);
        }
    }
    panic!("a peer that is always busy prevented the search for an hour");
}

/// Peers found by a search have a limited time to connect.
#[test]
fn download_fails_after_search_grace() {
    let mut peer = CheckedReplicator::new([]);
    assert_eq!(peer.handle(download(1, 1), Time(0)), [Effect::Search { nar: nar(1) }]);
    assert_eq!(peer.handle(Input::SearchEnded { nar: nar(1) }, Time(10)), []);
    let end = 10 + millis(limits::SEARCH_GRACE);
    assert_eq!(peer.next_tick(), Some(Time(end)));
    assert_eq!(peer.handle(Input::Tick, Time(end - 1)), []);
    let failed = Effect::DownloadFailed { nar: nar(1), reason: DownloadError::NotFound };
    assert_eq!(peer.handle(Input::Tick, Time(end)), [failed]);
}

/// When a download fails, its request slots are immediately reused for other downloads.
#[test]
fn failed_download_frees_slots() {
    let (mut peer, effects) = downloading(1000, &[2]);
    let asked = tasks(&effects);
    assert_eq!(asked.len(), 2, "both slots are in use");
    let [request_id] = availability_requests(&peer.handle(download(2, 10), Time(0)))[..] else {
        panic!("one request")
    };
    let answer = Some(Response::Have(vec![nar(2)]));
    peer.handle(Input::ResponseReceived { request_id, response: answer }, Time(0));
    // The only peer with the first archive has lost it.
    let lost = Input::PieceFinished { task: asked[0], result: PieceResult::Absent };
    assert_eq!(requested_pieces(&peer.handle(lost, Time(1))), [(node(2), nar(2), 0)]);
    peer.handle(Input::SearchEnded { nar: nar(1) }, Time(10));
    let effects = peer.handle(Input::Tick, Time(10 + millis(limits::SEARCH_GRACE)));
    assert!(effects.contains(&Effect::CancelPiece { task: asked[1] }), "{effects:?}");
    assert_eq!(requested_pieces(&effects), [(node(2), nar(2), 1)]);
}

/// The number of concurrent pieces per peer and the number of downloads are limited.
#[test]
fn pieces_and_downloads_are_limited() {
    let (mut peer, effects) = downloading(1000, &[2]);
    let mut asked = tasks(&effects);
    assert_eq!(asked.len(), 2);
    for at in 0..100 {
        let effects = peer.handle(received(asked.remove(0)), Time(at));
        asked.extend(tasks(&effects));
        assert!(asked.len() <= limits::PIECE_REQUESTS_PER_PEER_MAX);
    }
    assert_eq!(asked.len(), limits::PIECE_REQUESTS_PER_PEER_MAX);
    let hashes = (0..limits::DOWNLOADS_MAX as u32).map(|n| NarHash::from_archive(&n.to_le_bytes()));
    for nar in hashes.clone() {
        peer.handle(Input::Download { nar, size: 1, missing: [0].into() }, Time(100));
    }
    assert_eq!(peer.status().downloads, limits::DOWNLOADS_MAX);
    let effects = peer.handle(download(9, 1), Time(100));
    assert!(
        effects.contains(&Effect::DownloadFailed { nar: nar(9), reason: DownloadError::TooMany }),
        "{effects:?}"
    );
}

/// After too many failures or busy responses, a peer is no longer asked for an archive.
#[test]
fn source_is_dropped_after_repeated_failures() {
    for (piece, limit) in [
        (PieceResult::Failed, limits::PIECE_FAILURES_MAX),
        (PieceResult::Busy, limits::PIECE_BUSY_MAX),
    ] {
        let (mut peer, effects) = downloading(1000, &[2]);
        let (mut asked, mut now, mut failed) = (tasks(&effects), 0, 0);
        while !asked.is_empty() {
            let task = asked.remove(0);
            asked.extend(tasks(
                &peer.handle(Input::PieceFinished { task, result: piece }, Time(now)),
            ));
            failed += 1;
            now += millis(limits::RETRY_DELAY);
            asked.extend(tasks(&peer.handle(Input::Tick, Time(now))));
        }
        assert!((limit..=limit + 1).contains(&failed), "{failed}");
    }
    // If a peer sends nothing at all, the requests to that peer are cancelled after the timeout.
    let (mut peer, effects) = downloading(1000, &[2]);
    assert_eq!(tasks(&effects).len(), 2);
    let effects = peer.handle(Input::Tick, Time(millis(limits::PIECE_TIMEOUT)));
    assert_eq!(effects.iter().filter(|e| matches!(e, Effect::CancelPiece { .. })).count(), 2);
}

#[test]
fn full_disk_fails_download() {
    let (mut peer, effects) = downloading(1000, &[2]);
    let task = tasks(&effects)[0];
    let effects = peer.handle(Input::PieceFinished { task, result: PieceResult::Disk }, Time(1));
    assert!(effects.contains(&Effect::DownloadFailed { nar: nar(1), reason: DownloadError::Disk }));
    assert!(effects.contains(&Effect::CancelPiece { task: tasks(&downloading(1000, &[2]).1)[1] }));
    assert_eq!(peer.status().downloads, 0);
}

/// Listing an archive that was not in the request is a protocol violation.
#[test]
fn unrequested_availability_is_violation() {
    let mut peer = CheckedReplicator::new([]);
    peer.handle(connection(node(2)), Time(0));
    for round in 0..3 {
        let effects = peer.handle(download(round, 1), Time(0));
        let [Effect::SendRequest { request_id, .. }, ..] = effects[..] else {
            panic!("{effects:?}")
        };
        let answer = Some(Response::Have(vec![nar(99)]));
        let effects =
            peer.handle(Input::ResponseReceived { request_id, response: answer }, Time(0));
        let disconnect =
            Effect::Disconnect { node: node(2), reason: Misbehaviour::ProtocolViolation };
        assert_eq!(effects.contains(&disconnect), round == 2, "{effects:?}");
    }
}

/// The next tick is never in the past. If it were, the caller would busy-loop.
#[test]
fn next_tick_is_in_the_future() {
    let mut peer = CheckedReplicator::new([]);
    let (size, missing) = (1000 * PIECE_BYTES, (0..1000).collect());
    let effects = peer.handle(Input::Download { nar: nar(1), size, missing }, Time(0));
    assert_eq!(effects, [Effect::Search { nar: nar(1) }]);
    peer.handle(Input::SearchEnded { nar: nar(1) }, Time(0));
    let effects = peer.handle(connection(node(2)), Time(1));
    let request_id = effects.iter().find_map(|e| match e {
        Effect::SendRequest { request_id, request: Request::Have { .. }, .. } => Some(*request_id),
        _ => None,
    });
    let grace_end = Time(millis(limits::SEARCH_GRACE));
    peer.handle(Input::Tick, grace_end);
    assert!(peer.next_tick() > Some(grace_end), "the peer has not responded yet");
    let answer = Some(Response::Have(vec![nar(1)]));
    peer.handle(
        Input::ResponseReceived { request_id: request_id.unwrap(), response: answer },
        grace_end,
    );
    let later = grace_end.after(Duration::from_millis(100));
    peer.handle(Input::Tick, later);
    assert!(peer.next_tick() > Some(later), "the pieces have not arrived yet");
}
