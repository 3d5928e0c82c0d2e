//! Attacks on a node by peers, a package, a local user and a web page. The node runs in its own
//! process. For each attack, the test prints the cost to the attacker and to the node. The node
//! stays within its limits, and keeps serving a peer that its owner has configured.

use std::{
    collections::BTreeMap,
    fs,
    io::{Read as _, Write as _},
    net::{Ipv4Addr, SocketAddrV4, TcpStream},
    ops::Bound::{Excluded, Unbounded},
    os::unix::{fs::PermissionsExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use node::net::Multiaddr;
use protocol::{
    action::Action,
    evidence::{Evidence, Revocation},
    feed::Head,
    id::{ActionId, NarHash, StatementId},
    key::{AttesterKey, SigningKey},
    limits::{OUTPUTS_MAX, RESPONSE_BYTES_MAX, RESPONSE_HEADS_MAX},
    message::{FeedHead, Gossip, ProofsDigest, Request, Response, count_fitting},
    name::Name,
    output::{Output, Outputs},
    statement::{Attestation, Body, Platform, Signed, Statement},
};
use replication::{
    limits::{UNKNOWN_BYTES_MAX, UNKNOWN_FEED_BYTES_MAX, UNKNOWN_RATE},
    peering::{INCOMING_PEERS_MAX, PEERS_PER_ADDRESS_MAX},
};
use tests::{
    hostile::{HostilePeer, Keypair, Responses},
    machine::{Machine, STEP_TIMEOUT},
};
use tokio::task::JoinSet;

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// The node's memory limit in MiB, enforced by the operating system.
const MEMORY_MIB_MAX: u64 = 900;

/// Loopback addresses of an attacker and of the configured peer.
const ATTACKER: &str = "127.0.0.2";
const FRIEND: &str = "127.0.0.1";

/// Loopback addresses for an attacker with enough addresses to exhaust the node's connection slots.
const ATTACKERS: [&str; 5] = ["127.0.0.3", "127.0.0.4", "127.0.0.5", "127.0.0.6", "127.0.0.7"];

/// Number of connections from each of [`ATTACKERS`]. This is more than the node keeps.
const CONNECTIONS: usize = PEERS_PER_ADDRESS_MAX + 8;

/// Node resources that an attack could exhaust.
#[derive(Clone, Copy)]
struct Usage {
    /// Bytes in the journal, and in all other files in the store.
    journal: u64,
    others: u64,
    /// CPU time in clock ticks.
    cpu: u64,
    /// Peak memory usage so far, in KiB.
    memory: u64,
}

/// A node under attack.
struct Victim {
    machine: Machine,
    address: Multiaddr,
    /// The node key of the peer that the owner has configured.
    friend: Keypair,
}

impl Victim {
    fn start() -> Self {
        let machine = Machine::new(ASSIZE).with_memory_limit(MEMORY_MIB_MAX).with_flag("--watch");
        machine
            .sandbox
            .configure("{ watch: { limits: { seconds: 3, memory: 64 * 1024 * 1024 } } }");
        let friend = Keypair::generate_ed25519();
        // Nothing listens on this address, so the configured peer has to initiate the connection.
        let address = format!("/ip4/{FRIEND}/tcp/1/p2p/{}", friend.public().to_peer_id());
        machine.sandbox.ok(["peer", "add", &address]);
        let machine = machine.start();
        let address = machine.address.parse().expect("an address");
        Self { machine, address, friend }
    }

    /// Returns the dashboard's host and port, and the path that contains its token.
    fn dashboard(&self) -> (String, String) {
        let url = self.machine.sandbox.ok(["dashboard"]);
        let (host, path) = url.trim().trim_start_matches("http://").split_once('/').expect("a URL");
        (host.into(), format!("/{path}"))
    }

    fn process(&self) -> PathBuf {
        let id = self.machine.running.as_ref().expect("the node runs").id();
        Path::new("/proc").join(id.to_string())
    }

    fn usage(&self) -> Usage {
        let home = self.machine.sandbox.home();
        let journal = size(&home.join("journal"));
        let read = |name| fs::read_to_string(self.process().join(name)).expect("the node runs");
        let status = read("status");
        let memory = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("a value");
        Usage {
            journal,
            others: size(home) - journal,
            cpu: cpu_ticks(&read("stat")),
            memory: memory.trim().trim_end_matches(" kB").parse().expect("a number"),
        }
    }

    /// Checks that the configured peer can connect, and that the node responds both to that peer
    /// and to commands.
    async fn check_service(&self) {
        let key = self.friend.clone();
        let friend = HostilePeer::connect_with_key(&self.address, FRIEND, key, nothing()).await;
        assert!(friend.is_some(), "the node does not serve the peer that its owner has named");
        self.machine.sandbox.ok(["node", "status"]);
    }

    /// Prints the costs of an attack. `sent` is the number of bytes that the attackers sent, and
    /// `attacker_cpu` the CPU time that this process has used since the attack began.
    fn report(&self, attack: &str, before: Usage, attacker_cpu: u64, sent: u64) -> Usage {
        let after = self.usage();
        let attacker_cpu = own_cpu() - attacker_cpu;
        eprintln!(
            "{attack:<12} {:>9} KiB {:>5} ticks  {:>5} ticks {:>5} MiB {:>7} KiB {:>7} KiB",
            sent >> 10,
            attacker_cpu,
            after.cpu - before.cpu,
            after.memory >> 10,
            (after.journal - before.journal) >> 10,
            after.others.saturating_sub(before.others) >> 10,
        );
        assert!(after.memory >> 10 < MEMORY_MIB_MAX, "{} MiB", after.memory >> 10);
        after
    }
}

/// Returns the total length of the files in a directory.
fn size(path: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(path) else {
        return fs::symlink_metadata(path).map_or(0, |metadata| metadata.len());
    };
    entries.filter_map(Result::ok).map(|entry| size(&entry.path())).sum()
}

/// Parses the CPU time from the contents of `/proc/*/stat`, including finished child processes.
fn cpu_ticks(stat: &str) -> u64 {
    let (_, fields) = stat.rsplit_once(')').expect("the name is in parentheses");
    let times = fields.split_whitespace().skip(11).take(4);
    times.map(|ticks| ticks.parse::<u64>().expect("a number")).sum()
}

fn own_cpu() -> u64 {
    cpu_ticks(&fs::read_to_string("/proc/self/stat").expect("this process runs"))
}

/// Returns the responses of a peer that has no data to offer.
fn nothing() -> Responses {
    Arc::new(|request| {
        Some(match request {
            Request::Heads { .. } => Response::Heads { heads: Vec::new(), more: false },
            _ => Response::Absent,
        })
    })
}

fn key(n: u64) -> SigningKey {
    let mut secret = [7; 32];
    secret[..8].copy_from_slice(&n.to_be_bytes());
    SigningKey::from_bytes(&secret)
}

/// Returns a feed of `len` statements of 160 KiB each.
fn long_feed(n: u64, len: u64) -> Vec<Signed> {
    let attester = AttesterKey::from_signing_key(&key(n));
    let name = |text: String| Name::new(&text).expect("a name");
    let output = |number| {
        let output = Output { nar: NarHash::from_bytes([1; 32]), size: 1 };
        (name(format!("{number:0>120}")), output)
    };
    let outputs: Outputs = (0..OUTPUTS_MAX).map(output).collect();
    let mut head = Head::empty(attester);
    let next = |_| {
        let platform = || name("none".into());
        let body = Body::Built(Attestation {
            action: ActionId::from_bytes([1; 32]),
            outputs: outputs.clone(),
            execution_proof: None,
            platform: Platform { engine: platform(), arch: platform(), os: platform() },
        });
        let statement = Statement { attester, seq: head.len(), prev: head.last(), time: 0, body };
        let signed = statement.sign(&key(n)).expect("it is short enough");
        head = Head::after(&signed);
        signed
    };
    (0..len).map(next).collect()
}

/// Returns the responses of a peer that announces and serves the given feeds.
fn with_feeds(feeds: BTreeMap<AttesterKey, Vec<Signed>>) -> Responses {
    Arc::new(move |request| {
        Some(match request {
            Request::Heads { after } => {
                let from = after.map_or(Unbounded, Excluded);
                let head = |(attester, feed): (&AttesterKey, &Vec<Signed>)| FeedHead {
                    attester: *attester,
                    len: feed.len() as u64,
                    last: feed.last().expect("the feed is not empty").id(),
                    proofs: ProofsDigest::default(),
                };
                let heads = feeds.range((from, Unbounded)).map(head).collect();
                Response::Heads { heads, more: false }
            }
            Request::Statements { attester, from } => {
                let feed = feeds.get(&attester).into_iter().flatten().skip(from as usize);
                let mut items: Vec<_> =
                    feed.take(8).map(|signed| Evidence::Statement(signed.clone()).into()).collect();
                items.truncate(count_fitting(&items, RESPONSE_BYTES_MAX));
                Response::Items(items)
            }
            _ => Response::Absent,
        })
    })
}

/// Returns the responses of a peer that announces sixteen pages of feeds, but sends none of them.
fn with_false_heads(n: u8) -> Responses {
    Arc::new(move |request| {
        let Request::Heads { after } = request else { return None };
        let page = after.map_or(0, |after| after.as_bytes()[0] + 1);
        let head = |number: usize| {
            let mut bytes = [n; 32];
            bytes[0] = page;
            bytes[1..9].copy_from_slice(&(number as u64).to_be_bytes());
            let last = StatementId::from_bytes(bytes);
            let attester = AttesterKey::from_bytes(bytes);
            FeedHead { attester, len: 1000, last, proofs: ProofsDigest::default() }
        };
        Some(Response::Heads { heads: (0..RESPONSE_HEADS_MAX).map(head).collect(), more: true })
    })
}

async fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    let end = Instant::now() + STEP_TIMEOUT;
    while !condition() {
        assert!(Instant::now() < end, "not in time: {description}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn connect(victim: &Victim, responses: Responses) -> HostilePeer {
    let peer = HostilePeer::connect(&victim.address, ATTACKER, responses).await;
    peer.expect("the node accepts unknown peers")
}

/// Long statements from many unknown keys stay within the per-peer quota and are never written to
/// the journal.
async fn flood_with_statements(victim: &Victim) -> u64 {
    let feeds: BTreeMap<_, _> =
        (0..4).map(|n| (AttesterKey::from_signing_key(&key(n)), long_feed(n, 12))).collect();
    let peer = connect(victim, with_feeds(feeds)).await;
    let stored = || {
        let status = victim.machine.sandbox.json(&["node", "status"]);
        status["feeds"]["unknownBytes"].as_u64().expect("a number")
    };
    wait_until("the node has used up the limit of the peer", || stored() >= UNKNOWN_RATE.burst)
        .await;
    victim.check_service().await;
    let most = UNKNOWN_RATE.burst + 2 * RESPONSE_BYTES_MAX as u64;
    assert!(stored() <= most.min(UNKNOWN_BYTES_MAX), "{} bytes", stored());
    peer.sent()
}

/// Floods the node with concurrent requests for long statements.
async fn flood_with_requests(victim: &Victim) -> u64 {
    let mut peers = Vec::new();
    for _ in 0..8 {
        peers.push(Arc::new(connect(victim, nothing()).await));
    }
    let mut requests = JoinSet::new();
    for n in 0..256 {
        let peer = peers[n % peers.len()].clone();
        let attester = AttesterKey::from_signing_key(&key(n as u64 % 4));
        requests.spawn(async move {
            let long = Request::Statements { attester, from: 0 };
            let log = Request::Log { action: ActionId::from_bytes([1; 32]) };
            peer.request(if n % 8 == 0 { &log } else { &long }).await
        });
    }
    victim.check_service().await;
    let answers = requests.join_all().await;
    let long =
        |answer: &Option<Response>| matches!(answer, Some(Response::Items(i)) if !i.is_empty());
    assert!(answers.iter().any(long), "no request was answered");
    peers.iter().map(|peer| peer.sent()).sum()
}

/// Floods the node with announcements of up to a quarter of a million feeds.
async fn flood_with_heads(victim: &Victim) -> u64 {
    let mut peers = Vec::new();
    for n in 0..4 {
        peers.push(connect(victim, with_false_heads(n)).await);
    }
    let page = (RESPONSE_HEADS_MAX * 100) as u64;
    // A peer drops some requests if several arrive at once, so not every peer sends all pages.
    wait_until("the node has read heads", || peers.iter().all(|peer| peer.sent() > page)).await;
    victim.check_service().await;
    let status = victim.machine.sandbox.json(&["node", "status"]);
    assert_eq!(status["feeds"]["missing"], 0, "feeds of unknown keys are not missing");
    peers.iter().map(HostilePeer::sent).sum()
}

/// Six thousand revocations of one key, each superseding the last, stay within the per-key quota.
async fn flood_with_revocations(victim: &Victim) -> u64 {
    // The first attack has exhausted the other address's quota.
    let peer = HostilePeer::connect(&victim.address, ATTACKERS[0], nothing()).await;
    let peer = peer.expect("the node accepts unknown peers");
    for batch in 0..30_u64 {
        let revocation = |n| {
            let since = 10_000 - batch * 200 - n;
            Evidence::Revocation(Revocation::sign(&key(100), since)).into()
        };
        peer.publish(&Gossip((0..200).map(revocation).collect())).await;
    }
    victim.check_service().await;
    let home = victim.machine.sandbox.home();
    let files = fs::read_dir(home.join("unknown")).expect("a directory").filter_map(Result::ok);
    let longest = files.map(|file| size(&file.path())).max().unwrap_or(0);
    let most = UNKNOWN_FEED_BYTES_MAX + 2 * RESPONSE_BYTES_MAX as u64;
    assert!(longest <= most, "{longest} bytes");
    peer.sent()
}

/// Silent connections from one address do not lock out other peers. Neither do established
/// connections from several addresses, of which the node keeps a bounded number.
async fn flood_with_connections(victim: &Victim) -> u64 {
    let port = victim.machine.address.split('/').nth(4).expect("a TCP address");
    let port = port.parse().expect("a port");
    let sockets: Vec<TcpStream> = (0..200).filter_map(|_| connect_silently(port)).collect();
    assert!(!sockets.is_empty(), "the attacker cannot connect");
    victim.check_service().await;
    drop(sockets);
    let mut peers = Vec::new();
    let kept = || {
        victim.machine.sandbox.json(&["node", "status"])["peers"].as_object().expect("a map").len()
    };
    for (addresses, address) in (1..).zip(ATTACKERS) {
        for _ in 0..CONNECTIONS {
            peers.extend(HostilePeer::connect(&victim.address, address, nothing()).await);
        }
        let bound = INCOMING_PEERS_MAX.min(addresses * PEERS_PER_ADDRESS_MAX);
        wait_until("the node has dropped the surplus peers", || kept() == bound).await;
    }
    let newcomer = HostilePeer::connect(&victim.address, FRIEND, nothing()).await;
    assert!(newcomer.is_some(), "the attackers have taken all connections");
    victim.check_service().await;
    peers.iter().map(HostilePeer::sent).sum()
}

/// Opens a TCP connection from the attacker's address.
fn connect_silently(port: u16) -> Option<TcpStream> {
    use rustix::net::{AddressFamily, SocketType, bind, connect, socket};
    let socket = socket(AddressFamily::INET, SocketType::STREAM, None).ok()?;
    let ip: Ipv4Addr = ATTACKER.parse().expect("an address");
    bind(&socket, &SocketAddrV4::new(ip, 0)).ok()?;
    connect(&socket, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, port)).ok()?;
    Some(socket.into())
}

/// Sends a request, and returns the status code of the response.
fn http_status(host: &str, head: &str) -> String {
    let mut stream = TcpStream::connect(host).expect("the dashboard listens");
    stream.write_all(format!("{head}\r\nConnection: close\r\n\r\n").as_bytes()).expect("a request");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response.split(' ').nth(1).expect("a status").into()
}

/// Another local user can neither access the store nor block the dashboard.
async fn attack_as_local_user(victim: &Victim) -> u64 {
    let home = victim.machine.sandbox.home();
    if rustix::process::geteuid().is_root() {
        // Make sure that only the store's own permissions block access.
        let parent = home.parent().expect("a directory");
        fs::set_permissions(parent, fs::Permissions::from_mode(0o755)).expect("a mode");
        for attempt in [
            "cat $0/keys/attester",
            "ls $0/journal",
            "flock -n $0/lock true",
            "stat $0/node.sock",
            "touch $0/modules/x",
        ] {
            let mut command = Command::new("sh");
            command.args(["-c", attempt]).arg(home).env("LC_ALL", "C").uid(65534).gid(65534);
            let output = tests::run_command(command);
            assert!(output.err.contains("Permission denied"), "{attempt}: {}", output.err);
        }
    } else {
        tests::skip("acting as another user needs root");
    }
    let (host, login) = victim.dashboard();
    let _idle: Vec<_> = (0..200).map(|_| TcpStream::connect(&host).expect("a socket")).collect();
    let mut sent = 0;
    for guess in 0..500 {
        let request = format!("GET /?token={guess:032x} HTTP/1.1\r\nHost: {host}");
        assert_eq!(http_status(&host, &request), "401");
        sent += request.len() as u64;
    }
    assert_eq!(http_status(&host, &format!("GET {login} HTTP/1.1\r\nHost: {host}")), "303");
    victim.check_service().await;
    sent
}

/// A page in a real browser floods the dashboard. The page cannot read anything, even though it
/// knows the token.
async fn attack_from_web_page(victim: &Victim) -> u64 {
    let (host, login) = victim.dashboard();
    let page = format!(
        "<body><script type=module>
         let read = 0;
         for (let n = 0; n < 100; n++) {{
           await fetch('http://{host}/policy', {{ method: 'POST', mode: 'no-cors' }})
             .catch(() => {{}});
           await fetch('http://{host}{login}', {{ credentials: 'include' }})
             .then(() => read++, () => {{}});
         }}
         document.body.textContent = `read: ${{read}}`;
         </script>"
    );
    let directory = victim.machine.sandbox.write("page.html", &page).project();
    let mut browser = Command::new("chromium");
    browser.args([
        "--headless",
        "--disable-gpu",
        "--disable-background-networking",
        "--no-first-run",
    ]);
    browser.args([
        "--disable-component-update",
        "--no-proxy-server",
        "--enable-logging=stderr",
        "--virtual-time-budget=60000",
    ]);
    browser.args(rustix::process::geteuid().is_root().then_some("--no-sandbox"));
    browser.arg(format!("--user-data-dir={}/browser", directory.display()));
    browser.arg("--dump-dom").arg(format!("file://{}/page.html", directory.display()));
    let browser = browser.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let browser = browser.expect("this test needs Chromium");
    victim.check_service().await;
    let output = browser.wait_with_output().expect("the browser exits");
    let [shown, log] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    // This message shows that the requests reached the dashboard.
    assert!(log.contains("No 'Access-Control-Allow-Origin' header"), "{log}");
    assert!(shown.contains("read: 0"), "{shown}");
    // After DNS rebinding, the page has the dashboard's origin, but not its host name.
    assert_eq!(http_status(&host, &format!("GET {login} HTTP/1.1\r\nHost: evil.example")), "421");
    victim.check_service().await;
    page.len() as u64
}

/// Records a variant of package `a`'s action that runs a different program. The action is not
/// executed.
fn replace_program(machine: &Machine, module: &[u8]) -> ActionId {
    let shown = machine.sandbox.write("x.wasm", module).json(&["show", "a"]);
    let id = shown["action"].as_str().expect("an action").parse().expect("an id");
    let nar = machine.sandbox.ok(["nar", "hash", "x.wasm"]).trim().parse().expect("a hash");
    let store = machine.store();
    let path = machine.sandbox.project().join("x.wasm");
    node::source::add(&store, &path, &[], nar).expect("a source");
    let Ok(Some(Action::Build(mut build))) = store.action(&id) else { panic!("`a` is a build") };
    build.inputs.values_mut().for_each(|input| *input = nar);
    let action = Action::Build(build);
    store.record_all(&[store::Fact::Action(action.clone())]).expect("a record");
    action.id()
}

/// An attester in the roster makes the node rebuild programs that exhaust its time and memory and
/// overload its compiler. The node gives up on each, and signs nothing about them.
async fn attack_with_packages(victim: &Victim) -> u64 {
    let values = "v128 ".repeat(1000);
    let calls = format!("(func {}{})", "(call $give)".repeat(40), "(call $take)".repeat(40));
    let bomb = format!(
        "(func $give (result {values}) (unreachable)) (func $take (param {values})) {}",
        calls.repeat(200)
    );
    let programs = [
        ("(loop (br 0))", ""),
        ("(loop (drop (memory.grow (i32.const 256))) (br 0))", ""),
        ("", &bomb),
    ];
    let attacker = Machine::new(ASSIZE);
    attacker.sandbox.configure("{ attest: false }").build("a");
    attacker.key();
    let mut sent = 0;
    for (start, rest) in programs {
        let module = format!(
            "(module (memory (export \"memory\") 1) (func (export \"_start\") {start}) {rest})"
        );
        let module = wat::parse_str(module).expect("the test's own module");
        sent += module.len() as u64;
        let action = replace_program(&attacker, &module);
        let output = Output { nar: NarHash::from_bytes([1; 32]), size: 1 };
        attacker.attest(action, Outputs::from([(Name::out(), output)]), None);
    }
    let attacker = attacker.start();
    victim.machine.trust("mallory", &attacker);
    victim.machine.sandbox.ok(["peer", "add", &attacker.address]);
    for _ in programs {
        victim.machine.wait_for_event("began");
        victim.check_service().await;
        let refused = victim.machine.wait_for_event("refused").to_string();
        assert!(refused.contains("limit") || refused.contains("timed out"), "{refused}");
    }
    assert_eq!(victim.machine.sandbox.ok(["attest", "list", "self"]), "");
    sent
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run `.ci/test tests/attacks`"]
async fn attacked_node_stays_within_limits() {
    let victim = Victim::start();
    victim.check_service().await;
    eprintln!("{:<12} {:^27}  {:^40}", "", "attacker", "node");
    eprintln!(
        "{:<12} {:>13} {:>11}  {:>11} {:>9} {:>11} {:>11}",
        "attack", "sent", "CPU", "CPU", "memory", "journal", "other files"
    );
    let mut usage = victim.usage();
    let journal = usage.journal;
    macro_rules! attack {
        ($name:literal, $attack:ident) => {
            let cpu = own_cpu();
            let sent = $attack(&victim).await;
            usage = victim.report($name, usage, cpu, sent);
        };
    }
    attack!("statements", flood_with_statements);
    attack!("requests", flood_with_requests);
    attack!("heads", flood_with_heads);
    attack!("revocations", flood_with_revocations);
    attack!("connections", flood_with_connections);
    attack!("local user", attack_as_local_user);
    attack!("web page", attack_from_web_page);
    assert_eq!(usage.journal, journal, "the journal is for the roster");
    attack!("package", attack_with_packages);
    assert!(usage.journal - journal < 64 << 10, "{} bytes", usage.journal - journal);
}
