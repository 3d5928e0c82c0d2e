//! Tests of honest nodes in a network that also contains hostile nodes. The hostile nodes send
//! spam, false heads, wrong archives and garbage, and flood the Assize and libp2p protocols. Valid
//! statements still reach all honest nodes, invalid data reaches none, and memory use stays within
//! its limit.

use std::{assert_matches, collections::BTreeSet, time::Duration};

use futures::{AsyncWriteExt as _, StreamExt as _};
use libp2p::{Multiaddr, PeerId, Stream, StreamProtocol, gossipsub::IdentTopic, swarm::SwarmEvent};
use node::{
    attest::{Attested, attest, platform},
    driver::DownloadState,
    judgement::{displayed_name, package_name},
    key::Keys,
    net::Config,
    sharing,
};
use protocol::{
    action::{Action, BuildAction},
    derivation::{Recipe, Step},
    execution_proof::{ExecutionProof, TranscriptHash},
    id::{ActionId, NarHash, StatementId},
    key::{AttesterKey, SigningKey},
    message::{self, FeedHead, PieceRequest, PieceResponse, ProofsDigest, Request, Response},
    name::{GuestPath, Name},
    nar,
    output::Output,
    rebuild_request::RebuildRequest,
    statement::{Attestation, Body},
};
use replication::limits::{REBUILD_REQUEST_INTERVAL, UNKNOWN_REBUILD_REQUESTS_MAX};
use store::{Fact, Realisation, Store};
use tests::{
    hostile::{QUERY, dial, hostile_swarm, receive, send},
    inside::{LocalNode, archive, attestation},
};
use tokio::time::{sleep, timeout};

const HONEST: usize = 7;
const HOSTILE: usize = 3;
const STATEMENTS: u64 = 300;

/// The approximate time at which this test was written, in seconds since the Unix epoch.
const NOW: u64 = 1_800_000_000;

const STEP_TIMEOUT: Duration = Duration::from_secs(120);

/// Maximum memory usage of this process, in bytes. The process runs ten nodes. Each may buffer the
/// pieces that it is downloading and uploading.
const MEMORY_BYTES_MAX: u64 = 512 << 20;

/// Standard libp2p protocols, which nodes support in addition to Assize's own.
const PING: StreamProtocol = StreamProtocol::new("/ipfs/ping/1.0.0");
const IDENTIFY: StreamProtocol = StreamProtocol::new("/ipfs/id/1.0.0");
const IDENTIFY_PUSH: StreamProtocol = StreamProtocol::new("/ipfs/id/push/1.0.0");
const KADEMLIA: StreamProtocol = StreamProtocol::new("/assize/kad/1");

const BLOB: StreamProtocol = StreamProtocol::new(message::BLOB_PROTOCOL);

/// Claims to have every feed and every archive, but sends wrong data or none.
async fn send_false_responses(
    mut stream: Stream,
    about: AttesterKey,
    n: u64,
) -> std::io::Result<()> {
    let request = receive(&mut stream).await?;
    let answer = match Request::from_bytes(&request) {
        Ok(Request::Heads { .. }) => {
            let last = StatementId::from_bytes([7; 32]);
            let head = FeedHead {
                attester: about,
                len: u64::MAX - n,
                last,
                proofs: ProofsDigest::default(),
            };
            Response::Heads { heads: vec![head], more: true }.to_bytes()
        }
        Ok(Request::Have { nars }) => Response::Have(nars).to_bytes(),
        Ok(_) if n.is_multiple_of(2) => vec![0xff; 1000],
        Ok(_) => Response::Items(Vec::new()).to_bytes(),
        Err(_) => Vec::new(),
    };
    send(&mut stream, &answer).await
}

/// Sends the requested number of bytes, but with the wrong content.
async fn send_wrong_piece(mut stream: Stream) -> std::io::Result<()> {
    let request =
        PieceRequest::from_bytes(&receive(&mut stream).await?).map_err(std::io::Error::other)?;
    let bytes = vec![0x5a; (request.bytes().end - request.bytes().start) as usize];
    let answer = PieceResponse::Piece { zstd: false, len: bytes.len() as u64 };
    send(&mut stream, &answer.to_bytes()).await?;
    stream.write_all(&bytes).await?;
    stream.flush().await
}

/// Opens streams continuously. On some streams it sends nothing or too much data. On others it
/// requests data but never reads the response.
async fn flood_assize_protocols(
    mut streams: libp2p_stream::Control,
    to: PeerId,
    nar: NarHash,
    size: u64,
) {
    let mut held = Vec::new();
    for n in 0..=u64::MAX {
        let protocol = if n.is_multiple_of(2) { QUERY } else { BLOB };
        let Ok(Ok(mut stream)) =
            timeout(Duration::from_secs(5), streams.open_stream(to, protocol)).await
        else {
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        let result = match n % 5 {
            0 => stream.write_all(&[0xff; 64]).await,
            1 => {
                let request =
                    PieceRequest { nar, size, piece: n % message::piece_count(size), zstd: false };
                send(&mut stream, &request.to_bytes()).await
            }
            2 => send(&mut stream, &[0x80; 100]).await,
            3 => stream.write_all(&[0, 0, 0, 64, 1, 2, 3]).await,
            _ => Ok(()),
        };
        if result.is_ok() && held.len() < 500 {
            held.push(stream);
        }
        tokio::task::yield_now().await;
    }
}

/// Encodes a protocol buffer field that contains bytes.
fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    [&varint(u64::from(number) << 3 | 2), &varint(bytes.len() as u64), bytes].concat()
}

fn varint(mut n: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while n >= 0x80 {
        bytes.push(n as u8 | 0x80);
        n >>= 7;
    }
    bytes.push(n as u8);
    bytes
}

/// Prefixes a message with its length.
fn delimited(message: &[u8]) -> Vec<u8> {
    [&varint(message.len() as u64), message].concat()
}

/// Returns a valid message for the distributed hash table. Depending on `n`, it claims to have an
/// unknown archive, asks the node to store a value, or starts a search.
fn hash_table_message(n: u64, own_id: PeerId) -> Vec<u8> {
    let key = field(2, &[&n.to_le_bytes()[..], &[0; 24]].concat());
    let message_type = |kind: u8| vec![1 << 3, kind];
    let address: Multiaddr = format!("/ip4/127.0.0.1/tcp/{}", 1 + n % 60_000).parse().unwrap();
    let own_record = [field(1, &own_id.to_bytes()), field(2, &address.to_vec())].concat();
    let message = match n % 3 {
        0 => [message_type(2), key, field(9, &own_record)].concat(),
        1 => {
            let record = [field(1, &n.to_le_bytes()), field(2, &[0x77; 8000])].concat();
            [message_type(0), key, field(3, &record)].concat()
        }
        _ => [message_type(4), key].concat(),
    };
    delimited(&message)
}

/// Floods the libp2p protocols with continuous pings, long lists of addresses, and more requests
/// than a node answers.
async fn flood_libp2p_protocols(mut streams: libp2p_stream::Control, to: PeerId, own_id: PeerId) {
    let mut held = Vec::new();
    for n in 0..=u64::MAX {
        let protocol = [PING, IDENTIFY, IDENTIFY_PUSH, KADEMLIA][(n % 4) as usize].clone();
        let Ok(Ok(mut stream)) =
            timeout(Duration::from_secs(5), streams.open_stream(to, protocol.clone())).await
        else {
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        let send_messages = async {
            for round in 0..50 {
                let data = match () {
                    () if protocol == PING => vec![round; 32],
                    () if protocol == IDENTIFY => return Ok(()),
                    () if protocol == IDENTIFY_PUSH => {
                        let address = |host: u64| {
                            let address = format!("/ip4/10.0.{}.{}/tcp/1", n % 250, host % 250);
                            field(2, &address.parse::<Multiaddr>().unwrap().to_vec())
                        };
                        delimited(&(0..200).flat_map(address).collect::<Vec<_>>())
                    }
                    () => hash_table_message(n * 50 + u64::from(round), own_id),
                };
                stream.write_all(&data).await?;
                stream.flush().await?;
            }
            Ok::<_, std::io::Error>(())
        };
        let result = timeout(Duration::from_secs(2), send_messages).await;
        if !matches!(result, Ok(Err(_))) && held.len() < 500 {
            held.push(stream);
        }
        tokio::task::yield_now().await;
    }
}

async fn run_hostile_node(honest: Vec<Multiaddr>, about: AttesterKey, nar: NarHash, size: u64) {
    let mut swarm = hostile_swarm("127.0.0.1");
    let mut control = swarm.behaviour().stream.new_control();
    let mut queries = control.accept(QUERY).unwrap();
    let mut blobs = control.accept(BLOB).unwrap();
    for address in honest {
        let peer = address.iter().last();
        if let Some(libp2p::multiaddr::Protocol::P2p(peer)) = peer {
            tokio::spawn(flood_assize_protocols(control.clone(), peer, nar, size));
            tokio::spawn(flood_libp2p_protocols(control.clone(), peer, *swarm.local_peer_id()));
        }
        dial(&mut swarm, address);
    }
    let mut spam = tokio::time::interval(Duration::from_millis(5));
    let mut n = 0_u64;
    loop {
        tokio::select! {
            _ = swarm.select_next_some() => {}
            Some((_, stream)) = queries.next() => { tokio::spawn(send_false_responses(stream, about, n)); }
            Some((_, stream)) = blobs.next() => { tokio::spawn(send_wrong_piece(stream)); }
            _ = spam.tick() => {
                let data = [&n.to_le_bytes()[..], &[0x99; 30_000]].concat();
                let gossip = &mut swarm.behaviour_mut().gossip;
                let _ = gossip.publish(IdentTopic::new(message::FEED_TOPIC), data);
                // Valid rebuild requests, each signed with a new key.
                let mut secret = [9; 32];
                secret[..8].copy_from_slice(&n.to_le_bytes());
                let request = RebuildRequest::sign(&SigningKey::from_bytes(&secret), n, [ActionId::from_bytes(secret)]);
                let _ = gossip.publish(IdentTopic::new(message::REBUILD_REQUEST_TOPIC), request.to_bytes());
            }
        }
        n += 1;
    }
}

/// Returns the peak memory of this process in bytes, if the system reports it.
fn peak_memory() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? << 10)
}

async fn wait_until(description: &str, condition: impl Fn() -> bool) {
    let waits = async {
        while !condition() {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(STEP_TIMEOUT, waits).await.unwrap_or_else(|_| panic!("not in time: {description}"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run `.ci/test tests/attacks`"]
#[allow(clippy::too_many_lines, reason = "each step needs the earlier ones")]
async fn hostile_nodes_do_not_stop_replication() {
    let key = SigningKey::from_bytes(&[7; 32]);
    let alice = AttesterKey::from_signing_key(&key);
    let mut honest: Vec<LocalNode> = Vec::new();
    for n in 0..HONEST {
        // Each node connects only to the previous one, so data must pass through all nodes to reach
        // the last one.
        let peers: Vec<_> =
            n.checked_sub(1).map(|n| honest[n].address.clone()).into_iter().collect();
        honest.push(LocalNode::start(&[alice], &peers).await);
    }
    // The first two nodes have the archive.
    let first = &honest[0];
    let last = &honest[HONEST - 1];
    let archive = archive(12 << 20);
    let nar = first.store.add_archive(&archive[..], None, u64::MAX).unwrap().hash;
    let size = archive.len() as u64;
    honest[1].store.add_archive(&archive[..], None, u64::MAX).unwrap();
    honest[..2].iter().for_each(|node| node.store.share(None, [&nar]).unwrap());
    let addresses: Vec<_> = honest.iter().map(|node| node.address.clone()).collect();
    let hostile: Vec<_> = (0..HOSTILE)
        .map(|_| tokio::spawn(run_hostile_node(addresses.clone(), alice, nar, size)))
        .collect();
    // Let the hostile nodes start their attacks before the first statement is signed.
    sleep(Duration::from_secs(1)).await;
    for n in 0..STATEMENTS {
        // The clock jumps by a day or two. This must have no effect, because a feed is ordered by
        // sequence numbers.
        let day = 86_400 * (n % 3);
        first.store.append_signed(&key, NOW - 86_400 + day, [attestation(n)]).unwrap();
        if n.is_multiple_of(50) {
            sleep(Duration::from_millis(100)).await;
        }
    }
    for (n, node) in honest.iter().enumerate() {
        let all = || node.store.head(&alice).unwrap().len() == STATEMENTS;
        wait_until(&format!("node {n} has all statements"), all).await;
        // The node has stored no statements by other keys, and no proofs against this key.
        assert_eq!(node.store.attesters().unwrap(), [alice]);
        assert_eq!(node.store.key_evidence(&alice).unwrap(), []);
    }
    // This node is directly connected to a peer that has the archive.
    let downloader = &honest[2];
    let fetched = timeout(STEP_TIMEOUT, downloader.client.download(nar, size, |_| {}))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(fetched, DownloadState::Done);
    assert!(downloader.store.open_nar(&nar).unwrap().bytes() == archive);
    wait_until("a node that sends wrong bytes is banned", || {
        !downloader.banned.lock().unwrap().is_empty()
    })
    .await;
    let public_key =
        |node: &LocalNode| Keys::new(node.store.home()).node().unwrap().verifying_key().to_bytes();
    let honest_ids: BTreeSet<_> = honest
        .iter()
        .filter_map(|node| node::net::peers::id_of(&public_key(node)))
        .map(|id| id.to_string())
        .collect();
    for node in &honest {
        let banned = node.banned.lock().unwrap();
        assert!(banned.is_disjoint(&honest_ids), "an honest node was banned: {banned:?}");
    }
    // A rebuild request from a followed attester reaches the last node. That node stores only a
    // limited number of requests from unknown keys.
    let request_arrives = async {
        for number in 1.. {
            first
                .client
                .publish_rebuild_request(RebuildRequest::sign(
                    &key,
                    number,
                    [ActionId::from_bytes([1; 32])],
                ))
                .await
                .unwrap();
            sleep(REBUILD_REQUEST_INTERVAL + Duration::from_millis(500)).await;
            let requests = last.client.rebuild_requests().await.unwrap();
            assert!(requests.len() <= UNKNOWN_REBUILD_REQUESTS_MAX + 1, "{}", requests.len());
            if requests.contains_key(&alice) {
                return;
            }
        }
    };
    timeout(STEP_TIMEOUT, request_arrives).await.expect("the rebuild request arrives");
    if let Some(memory) = peak_memory() {
        assert!(memory < MEMORY_BYTES_MAX, "{} MiB", memory >> 20);
        eprintln!("peak memory: {} MiB", memory >> 20);
    }
    hostile.iter().for_each(tokio::task::JoinHandle::abort);
    for node in [first, last] {
        node.stop().await;
    }
}

/// An unknown peer, which knows only the node's address.
struct UnknownPeer {
    streams: libp2p_stream::Control,
    node: PeerId,
}

impl UnknownPeer {
    async fn connect(node: &LocalNode) -> Self {
        let mut swarm = hostile_swarm("127.0.0.1");
        dial(&mut swarm, node.address.clone());
        let streams = swarm.behaviour().stream.new_control();
        tokio::spawn(async move {
            loop {
                swarm.select_next_some().await;
            }
        });
        let Some(libp2p::multiaddr::Protocol::P2p(node)) = node.address.iter().last() else {
            panic!("the address ends with the id")
        };
        Self { streams, node }
    }

    async fn send(&mut self, protocol: StreamProtocol, request: &[u8]) -> Vec<u8> {
        let exchange = async {
            // The connection may not be established yet.
            let mut stream = loop {
                match self.streams.open_stream(self.node, protocol.clone()).await {
                    Ok(stream) => break stream,
                    Err(_) => sleep(Duration::from_millis(20)).await,
                }
            };
            send(&mut stream, request).await.unwrap();
            receive(&mut stream).await.unwrap()
        };
        timeout(STEP_TIMEOUT, exchange).await.unwrap()
    }

    async fn ask(&mut self, request: Request) -> Response {
        Response::from_bytes(&self.send(QUERY, &request.to_bytes()).await).unwrap()
    }

    /// Returns `true` if the node offers the archive and sends it.
    async fn gets(&mut self, nar: NarHash, size: u64) -> bool {
        let request = PieceRequest { nar, size, piece: 0, zstd: false };
        let sent = PieceResponse::from_bytes(&self.send(BLOB, &request.to_bytes()).await).unwrap();
        let offered = self.ask(Request::Have { nars: [nar].into() }).await;
        let is_sent = matches!(sent, PieceResponse::Piece { .. });
        assert!(is_sent || sent == PieceResponse::Absent);
        assert_eq!(offered, Response::Have(is_sent.then_some(nar).into_iter().collect()));
        is_sent
    }
}

/// Records a build whose source is `source`, and returns the action and the result.
fn record_build(store: &Store, source: &[u8]) -> (Action, Realisation) {
    let add = |content: &[u8]| {
        let nar = nar::dump_file(Vec::new(), false, content.len() as u64, content).unwrap();
        store.add_archive(&nar[..], None, u64::MAX).unwrap()
    };
    let output = [source, b" built"].concat();
    let source = add(source);
    let output = add(&output);
    let name = Name::new("src").unwrap();
    let run = GuestPath::new("/in/src").unwrap();
    let recipe = Recipe {
        abi: Default::default(),
        steps: vec![Step { run, args: vec!["src".into()], stdin: None, stdout: None, cwd: None }],
        env: [].into(),
        stdin: "{}".into(),
        outputs: [Name::out()].into(),
        executable: [].into(),
    };
    let action = Action::Build(BuildAction {
        recipe,
        inputs: [(name.clone(), source.hash)].into(),
        sources: [name.clone()].into(),
    });
    let built = Realisation {
        action: action.id(),
        derivation: None,
        name,
        outputs: [(Name::out(), Output { nar: output.hash, size: output.size })].into(),
        finished: NOW,
        duration: Duration::ZERO,
        transcript: Some(TranscriptHash::from_fetched_archive(&output.hash.as_bytes()[..])),
    };
    store.record_all(&[Fact::Action(action.clone()), Fact::Built(built.clone())]).unwrap();
    (action, built)
}

/// A peer that knows all ids and hashes still cannot retrieve any part of a private build. If the
/// peer signs a statement about the build, it learns the owner's vote, but still gets no data.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "run `.ci/test tests/attacks`"]
async fn unknown_peer_gets_only_shared_builds() {
    let node = LocalNode::start(&[], &[]).await;
    let mut peer = UnknownPeer::connect(&node).await;
    let [key, other] = [1, 2].map(|n| SigningKey::from_bytes(&[n; 32]));
    let key = node::attest::Attester { key: key.into(), sync: None };
    let (action, built) = record_build(&node.store, b"DB_PASSWORD=hunter2");
    let id = action.id();
    let source = *action.inputs().next().unwrap();
    let source_size = node.store.open_nar(&source).unwrap().size();
    let output = built.outputs[&Name::out()];
    let requests = [Request::Action { action: id }, Request::Log { action: id }];
    node.store.create_log(&id).unwrap();

    assert_eq!(attest(&node.store, &key, &built).unwrap(), Attested::Private);
    let false_claim = Attestation {
        action: id,
        outputs: built.outputs.clone(),
        execution_proof: Some(ExecutionProof::from_bytes([7; 32])),
        platform: platform(),
    };
    for is_signed_by_peer in [false, true] {
        if is_signed_by_peer {
            let body = [Body::Built(false_claim.clone())];
            node.store.append_signed(&other, NOW, body).unwrap();
            assert_matches!(attest(&node.store, &key, &built).unwrap(), Attested::New(_));
            assert_eq!(attest(&node.store, &key, &built).unwrap(), Attested::Known);
        }
        for request in &requests {
            assert_eq!(peer.ask(request.clone()).await, Response::Absent);
        }
        assert!(!peer.gets(source, source_size).await);
        assert!(!peer.gets(output.nar, output.size).await);
    }

    sharing::share(&node.store, &action, &built.outputs).unwrap();
    let Response::Action(known) = peer.ask(requests[0].clone()).await else { panic!("absent") };
    assert_eq!((known.action, known.sizes), (action, vec![source_size]));
    assert!(peer.gets(source, source_size).await);
    assert!(peer.gets(output.nar, output.size).await);
}

/// Two owners built the same private project, and each received a statement from the other. Their
/// outputs stay private. Actions from peers cannot be used to copy private archives.
#[test]
#[ignore = "run `.ci/test tests/attacks`"]
fn proofs_share_nothing() {
    let home = tempfile::tempdir().unwrap();
    let store = std::sync::Arc::new(Store::open(home.path(), |_| false).unwrap());
    let [key, other] = [1, 2].map(|n| SigningKey::from_bytes(&[n; 32]));
    let key = node::attest::Attester { key: key.into(), sync: None };
    let (action, built) = record_build(&store, b"source");
    let claim =
        Body::Built(node::attest::attestation(&built, &AttesterKey::from_signing_key(&other)));
    store.append_signed(&other, NOW, [claim]).unwrap();
    assert_matches!(attest(&store, &key, &built).unwrap(), Attested::New(_));
    let source = *action.inputs().next().unwrap();
    let output = built.outputs[&Name::out()].nar;
    assert!(!store.is_shared_nar(&output) && !store.is_shared_nar(&source));
    // The result belongs to no project, so a peer may have chosen its name.
    assert_eq!(package_name(&store, &action.id()).unwrap(), Name::unknown());
    assert_eq!(displayed_name(&store, &action.id()).unwrap(), built.name);

    sharing::share_from_peer(&store, &action).unwrap();
    assert!(!store.is_shared_action(&action.id()));
    store.share(None, [&source]).unwrap();
    sharing::share_from_peer(&store, &action).unwrap();
    assert!(store.is_shared_action(&action.id()));
}

/// With `peersOnly`, a node connects to its configured peers and refuses all other nodes.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "run `.ci/test tests/attacks`"]
async fn private_network_refuses_unknown_nodes() {
    let peer = LocalNode::start(&[], &[]).await;
    let config = Config { peers_only: true, ..Config::default() };
    let home = tempfile::tempdir().unwrap();
    let node = LocalNode::start_in(home, std::slice::from_ref(&peer.address), config).await;
    let mut swarm = hostile_swarm("127.0.0.1");
    dial(&mut swarm, node.address.clone());
    let refused = async {
        loop {
            let event = swarm.select_next_some().await;
            if matches!(
                event,
                SwarmEvent::ConnectionClosed { .. } | SwarmEvent::OutgoingConnectionError { .. }
            ) {
                return;
            }
        }
    };
    timeout(STEP_TIMEOUT, refused).await.expect("the node refuses the connection");
    let connected = async {
        while node.client.status().await.unwrap().peers.len() != 1 {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(STEP_TIMEOUT, connected).await.expect("the node connects to its peer");
}
