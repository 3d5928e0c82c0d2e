//! Network benchmarks: `cargo bench --workspace --bench network`.
//!
//! All nodes run in this process and use the loopback interface, so CPU times include both ends of
//! each connection.

use std::{
    collections::BTreeSet,
    hint::black_box,
    io::{Read as _, Write as _},
    net::TcpStream,
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};

use node::{
    driver::DownloadState,
    net::{Config, Multiaddr},
};
use protocol::{
    id::NarHash,
    key::{AttesterKey, SigningKey},
    statement::Unverified,
};
use rustix::time::{ClockId, clock_gettime};
use store::Store;
use tests::inside::{LocalNode, archive, attestation};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::tcp::{OwnedReadHalf, OwnedWriteHalf},
};

/// Returns the CPU time that this process has used, in seconds.
fn cpu() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

async fn wait_until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// Measures how fast a node that was offline receives 100,000 statements.
async fn catch_up() {
    const STATEMENTS: u64 = 100_000;
    let key = SigningKey::from_bytes(&[7; 32]);
    let attester = AttesterKey::from_signing_key(&key);
    let home = tempfile::tempdir().unwrap();
    let store = Store::open(home.path(), |_| false).unwrap();
    for from in (0..STATEMENTS).step_by(10_000) {
        store.append_signed(&key, 0, (from..from + 10_000).map(attestation)).unwrap();
    }
    let bytes: Vec<_> = store
        .statements(&attester, 0)
        .take(20_000)
        .map(|signed| signed.unwrap().bytes().to_vec())
        .collect();
    let start = cpu();
    for bytes in &bytes {
        black_box(Unverified::from_bytes(bytes).unwrap().verify().unwrap());
    }
    let verify_rate = bytes.len() as f64 / (cpu() - start);
    drop(store);
    let full = LocalNode::start_in(home, &[], Config::default()).await;
    let time = Instant::now();
    let used = cpu();
    let empty = LocalNode::start(&[attester], std::slice::from_ref(&full.address)).await;
    wait_until(|| empty.store.head(&attester).unwrap().len() == STATEMENTS).await;
    let time = time.elapsed().as_secs_f64();
    let used = cpu() - used;
    let rate = STATEMENTS as f64;
    println!(
        "catch-up: {STATEMENTS} statements in {time:.1} s, {:.0}/s; {:.0} per CPU second of both ends; reading and verifying alone: {verify_rate:.0}/s: {:.2} of that rate in wall time",
        rate / time,
        rate / used,
        rate / time / verify_rate
    );
}

/// Measures gossip between ten nodes, each of which connects to up to two earlier ones and signs a
/// hundred statements per second.
async fn gossip() {
    const NODES: usize = 10;
    const STATEMENTS_PER_NODE: u64 = 1000;
    let keys: Vec<_> = (1..=NODES as u8).map(|n| SigningKey::from_bytes(&[n; 32])).collect();
    let attesters: Vec<_> = keys.iter().map(AttesterKey::from_signing_key).collect();
    let mut nodes: Vec<LocalNode> = Vec::new();
    for n in 0..NODES {
        let peers: Vec<_> = [1, 3]
            .iter()
            .filter_map(|back| n.checked_sub(*back))
            .map(|n| nodes[n].address.clone())
            .collect();
        nodes.push(LocalNode::start(&attesters, &peers).await);
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    let time = Instant::now();
    let used = cpu();
    for (n, (key, node)) in keys.iter().zip(&nodes).enumerate() {
        let key = key.clone();
        let store = node.store.clone();
        std::thread::spawn(move || {
            for batch in 0..STATEMENTS_PER_NODE / 10 {
                let next = time + Duration::from_millis(100 * batch);
                std::thread::sleep(next.saturating_duration_since(Instant::now()));
                let bodies =
                    (0..10).map(|entry| attestation(((n as u64) << 32) + batch * 10 + entry));
                store.append_signed(&key, 0, bodies).unwrap();
            }
        });
    }
    let all = |node: &LocalNode| {
        attesters
            .iter()
            .all(|attester| node.store.head(attester).unwrap().len() == STATEMENTS_PER_NODE)
    };
    wait_until(|| nodes.iter().all(all)).await;
    let time = time.elapsed().as_secs_f64();
    let used = cpu() - used;
    println!(
        "gossip: {NODES} nodes, {} statements offered over {} s, all received by all nodes after {time:.1} s; {used:.1} CPU seconds",
        NODES as u64 * STATEMENTS_PER_NODE,
        STATEMENTS_PER_NODE / 100
    );
}

/// Measures how fast a node downloads an archive from one or more other nodes, one of which may be
/// slow. The results are compared with plain TCP and nginx.
async fn transfer() {
    let archive = Arc::new(archive(1 << 30));
    let size = archive.len() as u64;
    let nar = NarHash::from_archive(&archive);
    let mut providers = Vec::new();
    for _ in 0..4 {
        let node = LocalNode::start(&[], &[]).await;
        node.store.add_archive(&archive[..], None, u64::MAX).unwrap();
        node.store.share(None, [&nar]).unwrap();
        providers.push(node);
    }
    let time = Instant::now();
    let used = cpu();
    transfer_by_tcp(archive.clone());
    let plain = time.elapsed().as_secs_f64();
    let used = cpu() - used;
    let rate = |time: f64| size as f64 / time / 1e6;
    println!("plain TCP into a synced file: {:.0} MB/s, {used:.2} CPU seconds", rate(plain));
    match transfer_by_nginx(&archive) {
        Some(time) => println!("nginx to curl, not synced: {:.0} MB/s", rate(time)),
        None => println!("nginx to curl: not measured, because one of them is not installed"),
    }
    drop(archive);
    let slow = start_slow_proxy(&providers[0].address, 10 << 20).await;
    // Measure the first transfers separately. They take longer, because a node must first compute
    // the archive's hash tree.
    let first = [1, 2, 4].map(|count| ("for the first time", count, None, 1));
    let cases = [(1, None), (2, None), (4, None), (2, Some(&slow)), (4, Some(&slow))];
    let again = cases.map(|(count, slow)| ("again", count, slow, 5));
    for (when, count, slow, times) in first.into_iter().chain(again) {
        let fast = providers[usize::from(slow.is_some())..count].iter().map(|node| &node.address);
        let peers: Vec<_> = slow.into_iter().chain(fast).cloned().collect();
        let mut runs = Vec::new();
        for _ in 0..times {
            let node = LocalNode::start(&[], &peers).await;
            node.client.wait_for_sync(Duration::from_secs(10)).await.unwrap();
            let time = Instant::now();
            let used = cpu();
            assert_eq!(node.client.download(nar, size, |_| {}).await.unwrap(), DownloadState::Done);
            runs.push((rate(time.elapsed().as_secs_f64()), cpu() - used));
        }
        runs.sort_by(|(a, ..), (b, ..)| a.total_cmp(b));
        let (median, used) = runs[runs.len() / 2];
        println!(
            "transfer of 1 GiB from {count}{}, {when}: {median:.0} MB/s ({:.0} to {:.0}), {used:.2} CPU seconds; \
             {:.2} of plain TCP's rate",
            if slow.is_some() { ", one of which is limited to 10 MiB/s" } else { "" },
            runs[0].0,
            runs[runs.len() - 1].0,
            median / rate(plain)
        );
    }
}

/// Sends bytes over plain TCP and writes them to a file that is synced to disk.
fn transfer_by_tcp(bytes: Arc<Vec<u8>>) {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let sender =
        std::thread::spawn(move || listener.accept().unwrap().0.write_all(&bytes).unwrap());
    let mut stream = TcpStream::connect(address).unwrap();
    let mut file = tempfile::tempfile().unwrap();
    let mut buffer = vec![0; 1 << 20];
    loop {
        let n = stream.read(&mut buffer).unwrap();
        if n == 0 {
            break;
        }
        file.write_all(&buffer[..n]).unwrap();
    }
    file.sync_all().unwrap();
    sender.join().unwrap();
}

/// Returns the time in seconds that curl takes to download `bytes` from nginx, or `None` if curl or
/// nginx is not installed.
fn transfer_by_nginx(bytes: &[u8]) -> Option<f64> {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    std::fs::write(path("archive"), bytes).unwrap();
    let port = tests::reserve_address().port();
    let config = format!(
        "daemon off; master_process off; pid {}; error_log {}; events {{}} http {{ access_log off; sendfile on; server {{ listen 127.0.0.1:{port}; root {}; }} }}",
        path("pid"),
        path("log"),
        dir.path().display()
    );
    std::fs::write(path("config"), config).unwrap();
    let mut server =
        Command::new("nginx").args(["-c", &path("config"), "-e", &path("log")]).spawn().ok()?;
    let url = format!("http://127.0.0.1:{port}/archive");
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--fail", "--noproxy", "*", "--retry", "20", "--retry-connrefused"]);
    curl.args(["--output", &path("copy"), "--write-out", "%{time_total}", &url]);
    let output = curl.output().ok().filter(|said| said.status.success());
    let _ = server.kill();
    let _ = server.wait();
    String::from_utf8(output?.stdout).ok()?.parse().ok()
}

/// Starts a proxy that forwards at most `rate` bytes per second in each direction. Returns the
/// proxy's address.
async fn start_slow_proxy(address: &Multiaddr, rate: u64) -> Multiaddr {
    let text = address.to_string();
    let parts: Vec<&str> = text.split('/').collect();
    let port = parts[4].parse::<u16>().unwrap();
    let id = parts[6];
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy_port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let server = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            let ((client_in, client_out), (server_in, server_out)) =
                (client.into_split(), server.into_split());
            tokio::spawn(forward(client_in, server_out, rate));
            tokio::spawn(forward(server_in, client_out, rate));
        }
    });
    format!("/ip4/127.0.0.1/tcp/{proxy_port}/p2p/{id}").parse().unwrap()
}

async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, rate: u64) {
    let mut buffer = vec![0; 32 << 10];
    let start = Instant::now();
    let mut passed = 0;
    while let Ok(n @ 1..) = from.read(&mut buffer).await {
        passed += n as u64;
        let due = Duration::from_millis(passed * 1000 / rate);
        tokio::time::sleep(due.saturating_sub(start.elapsed())).await;
        if to.write_all(&buffer[..n]).await.is_err() {
            return;
        }
    }
}

/// Measures how long a new statement takes to reach all 200 nodes. Each node initially connects
/// to up to three earlier ones.
async fn spread() {
    const NODES: usize = 200;
    let key = SigningKey::from_bytes(&[7; 32]);
    let attester = AttesterKey::from_signing_key(&key);
    let mut nodes: Vec<LocalNode> = Vec::new();
    for n in 0..NODES {
        let peers: BTreeSet<_> =
            (1..=3).filter(|_| n > 0).map(|link| (n * 7919 / link + link * 31) % n).collect();
        let peers: Vec<_> = peers.into_iter().map(|n| nodes[n].address.clone()).collect();
        nodes.push(LocalNode::start(&[attester], &peers).await);
    }
    // Wait until the nodes are idle. At first, they open additional connections to maintain the
    // distributed hash table.
    let begun = Instant::now();
    let idle = loop {
        let used = cpu();
        tokio::time::sleep(Duration::from_secs(10)).await;
        let share = (cpu() - used) / 10.0;
        if share < 0.5 || begun.elapsed() > Duration::from_secs(120) {
            break share;
        }
    };
    let mut times = Vec::new();
    for n in 0..5_u64 {
        let time = Instant::now();
        let used = cpu();
        nodes[(n as usize * 41) % NODES].store.append_signed(&key, 0, [attestation(n)]).unwrap();
        for node in &nodes {
            wait_until(|| node.store.head(&attester).unwrap().len() == n + 1).await;
        }
        times.push((time.elapsed().as_secs_f64(), cpu() - used));
    }
    times.sort_by(|(a, ..), (b, ..)| a.total_cmp(b));
    let (time, used) = times[times.len() / 2];
    let worst = times.last().map_or(0.0, |(time, _)| *time);
    println!(
        "spread: {NODES} nodes, {idle:.2} cores when idle, one statement reaches all nodes after {time:.2} s (median of five, {worst:.2} at most), {used:.2} CPU seconds"
    );
}

fn main() {
    let only: Vec<String> = std::env::args().skip(1).filter(|arg| !arg.starts_with('-')).collect();
    let wanted = |name: &str| only.is_empty() || only.iter().any(|only| only == name);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        if wanted("catch-up") {
            catch_up().await;
        }
        if wanted("gossip") {
            gossip().await;
        }
        if wanted("spread") {
            spread().await;
        }
        if wanted("transfer") {
            transfer().await;
        }
    });
}
