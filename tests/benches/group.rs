//! Measures a newcomer's first commands, over a link with 50 ms of round-trip time and 100 Mbit/s.
//! Run it with `cargo bench --workspace --bench group -- STATEMENTS...`. It uses the `assize` on the
//! `PATH`, and the large stores of `.ci/prove`.
//!
//! With `audit` as its first argument, it measures a user's audits instead, and needs only jq.
//!
//! Three keys sign the real builds of a few packages. Invented actions fill up their feeds.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    path::Path,
    process::Command,
    sync::{Mutex, mpsc},
    thread::{sleep, spawn},
    time::{Duration, Instant},
};

use node::key::KeyFile;
use protocol::{
    evidence::{self, Evidence, UnverifiedEvidence},
    feed::Head,
    id::bare,
    statement::Statement,
};
use tests::inside::attestation;

const DELAY: Duration = Duration::from_millis(25);
const TIME_PER_BYTE: Duration = Duration::from_nanos(80);

/// Forwards one direction of a connection. A new connection costs a round trip, but has no slow start.
fn forward(mut from: TcpStream, mut to: TcpStream, handshake: Duration) {
    static BUSY_UNTIL: Mutex<Option<Instant>> = Mutex::new(None);
    let (sender, queue) = mpsc::sync_channel::<(Instant, Vec<u8>)>(32);
    to.set_nodelay(true).unwrap();
    spawn(move || {
        sleep(handshake);
        let mut buffer = [0; 16 << 10];
        while let Ok(len @ 1..) = from.read(&mut buffer) {
            let mut busy = BUSY_UNTIL.lock().unwrap();
            let sent = busy.max(Some(Instant::now())).unwrap() + TIME_PER_BYTE * len as u32;
            *busy = Some(sent);
            drop(busy);
            let Ok(()) = sender.send((sent + DELAY, buffer[..len].into())) else { break };
        }
    });
    spawn(move || {
        let _ = queue.iter().try_for_each(|(due, bytes)| {
            sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)
        });
        to.shutdown(Shutdown::Write)
    });
}

/// Returns the address of a proxy that delays and throttles connections to `server`.
fn slow_link(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    spawn(move || {
        for client in listener.incoming().flatten() {
            let server = TcpStream::connect(server).unwrap();
            forward(client.try_clone().unwrap(), server.try_clone().unwrap(), 2 * DELAY);
            forward(server, client, Duration::ZERO);
        }
    });
    address
}

/// Appends invented statements to a member's feed on the mirror, until it has `entries` of them.
fn fill(directory: &Path, member: u8, entries: u64) {
    let key = KeyFile::parse(&fs::read_to_string(directory.join(format!("{member}.key"))).unwrap())
        .unwrap();
    let path = directory.join("mirror/feeds").join(bare(&key.attester()));
    let mut file = evidence::MAGIC.to_vec();
    let mut head = Head::empty(key.attester());
    for item in evidence::read(&fs::read(&path).unwrap()).unwrap().flatten() {
        if let UnverifiedEvidence::Statement(old) = item {
            let old = old.assume_verified();
            head = Head::after(&old);
            file.extend(Evidence::Statement(old).to_bytes());
        }
    }
    for seq in head.len()..entries {
        let statement = Statement {
            attester: head.attester(),
            seq,
            prev: head.last(),
            time: 0,
            body: attestation(seq),
        };
        let signed = statement.sign(&key).unwrap();
        head = Head::after(&signed);
        file.extend(Evidence::Statement(signed).to_bytes());
    }
    fs::write(path, file).unwrap();
}

fn main() {
    let directory = tempfile::tempdir().unwrap();
    let server = tests::reserve_address();
    let link = slow_link(server);
    let step = |name: &str| {
        let mut script = Command::new(tests::repository().join("tests/benches/group.sh"));
        script.args([name, &server.to_string(), &link.to_string()]).arg(tests::cache());
        assert!(script.current_dir(&directory).status().unwrap().success());
    };
    let is_audit = std::env::args().any(|argument| argument == "audit");
    step(if is_audit { "found-with-jq" } else { "found" });
    for statements in std::env::args().flat_map(|argument| argument.parse::<u64>()) {
        println!("{statements} statements:");
        (1..=3).for_each(|member| fill(directory.path(), member, statements / 3));
        step(if is_audit { "audit" } else { "measure" });
    }
}
