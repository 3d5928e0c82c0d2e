//! A node's HTTP port under clients that hold their connections and do nothing.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::Duration,
};

use tests::{machine::STEP_TIMEOUT, reserve_address};

use super::{club::Club, servers::Host};

const CLIENTS: usize = 10_000;
const ARCHIVE_BYTES: usize = 48 << 20;

/// Returns a node that serves one large archive, with its address and the archive's path.
fn serve() -> (Club, SocketAddr, String) {
    let club = Club::new(Host::plain());
    let address = reserve_address();
    let built = club.ok(&format!(
        r#"head -c {ARCHIVE_BYTES} /dev/urandom >set/noise
        echo "+ {{ big: assize.run({{ name: 'big', tool: assize.source('files.wasm'), inputs: {{ it: assize.source('noise') }},
          args: ['copy', '/in/it', '/out/it'] }}) }}" >>set/build.jsonnet
        alice -q build -f set big --share | cut -c5-56
        ASSIZE_HOME=$TOP/alice assize node run --http {address} &>node.log </dev/null & echo $! >pid
        eventually curl -f http://{address}/heads"#
    ));
    let path = format!("/archives/{}", built.text.trim());
    (club, address, path)
}

fn resident_mib(club: &Club) -> u64 {
    let pid = fs::read_to_string(club.sandbox.project().join("pid")).unwrap();
    let status = fs::read_to_string(format!("/proc/{}/status", pid.trim())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() >> 10
}

/// Connects with a small buffer, as over a real network. Repeats the attempt while the port's queue is full.
fn connect(address: SocketAddr, buffer: usize) -> TcpStream {
    use rustix::net::{AddressFamily, SocketType, sockopt};

    loop {
        let socket = rustix::net::socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
        sockopt::set_socket_recv_buffer_size(&socket, buffer).unwrap();
        sockopt::set_socket_timeout(
            &socket,
            sockopt::Timeout::Send,
            Some(Duration::from_millis(20)),
        )
        .unwrap();
        if rustix::net::connect(&socket, &address).is_ok() {
            let stream = TcpStream::from(socket);
            stream.set_write_timeout(Some(STEP_TIMEOUT)).unwrap();
            stream.set_read_timeout(Some(STEP_TIMEOUT)).unwrap();
            return stream;
        }
    }
}

fn request(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nHost: node\r\n\r\n")
}

#[test]
#[ignore = "run `.ci/test tests/attacks`"]
fn stalled_crowd_neither_fills_the_memory_nor_ends_a_download() {
    platform::process::raise_descriptors();
    let (club, address, path) = serve();
    let stalls = [
        String::new(),
        "GET /hea".into(),
        format!("GET /heads HTTP/1.1\r\nFiller: {}", "a".repeat(30_000)),
        "GET /heads HTTP/1.1\r\nHost: node\r\nContent-Length: 1000000\r\n\r\n".into(),
        request("/heads"),
        request("/heads").repeat(20),
        request(&path).repeat(2),
        request(&format!("{path}.zst")),
    ];

    let before = resident_mib(&club);
    let is_crowded = AtomicBool::new(true);
    let mut download = connect(address, 64 << 10);
    download
        .write_all(request(&path).replace("node", "node\r\nConnection: close").as_bytes())
        .unwrap();

    let (received, peak) = thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let (mut received, mut piece) = (0, vec![0; 32 << 10]);
            while let Ok(len @ 1..) = download.read(&mut piece) {
                received += len;
                if is_crowded.load(Relaxed) {
                    thread::sleep(Duration::from_millis(50));
                }
            }
            received
        });

        let mut peak = before;
        let mut crowd = Vec::new();
        for stall in stalls.iter().cycle().take(CLIENTS) {
            let mut client = connect(address, 4096);
            // The node may already have given this client up.
            let _ = client.write_all(stall.as_bytes());
            crowd.push(client);
            if crowd.len() % 100 == 0 {
                peak = peak.max(resident_mib(&club));
            }
        }

        club.ok(&format!("eventually curl -f http://{address}/heads"));
        is_crowded.store(false, Relaxed);
        (reader.join().unwrap(), peak)
    });

    println!("the node has grown from {before} to {peak} MiB");
    assert!(received > ARCHIVE_BYTES, "the download has ended after {received} bytes");
    assert!(peak < before + 100, "the node has grown from {before} to {peak} MiB");
}

#[test]
#[ignore = "run `.ci/test tests/attacks`"]
fn silent_clients_are_given_up_without_a_crowd() {
    let (club, address, path) = serve();
    let _clients = ["GET /hea".into(), request("/heads"), request(&path)].map(|stall: String| {
        let mut client = connect(address, 4096);
        client.write_all(stall.as_bytes()).unwrap();
        client
    });

    let port = address.port();
    let held = format!(
        "held() {{ [ $(ss -Htnp state all 'sport = :{port}' | grep -v LISTEN | grep -c pid=) = $1 ]; }}"
    );
    club.ok(&format!("{held}; eventually held 3; eventually held 0"));
}
