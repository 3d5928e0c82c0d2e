//! Tests of real nodes, which run in separate processes and exchange statements over the loopback
//! interface.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use tests::{
    Sandbox,
    machine::{Machine, STEP_TIMEOUT},
    repository,
};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// Two machines build the same package. A third machine receives both attestations, and accepts the
/// output because both of the required votes agree.
#[test]
fn third_node_accepts_matching_builds() {
    let alice = Machine::new(ASSIZE);
    let bob = Machine::new(ASSIZE);
    let carol = Machine::new(ASSIZE);
    alice.sandbox.build("a");
    let alice = alice.start();
    let bob = bob.start();
    carol.trust("alice", &alice);
    bob.sandbox.build("b");
    carol.trust("bob", &bob);
    carol.sandbox.configure("{ policy: { rule: { atLeast: 2, of: ['alice', 'bob'] } } }");
    assert_eq!(carol.sandbox.run(["why", "a"]).code, 10);
    // The nodes form a line: Carol receives Bob's statements through Alice.
    carol.sandbox.ok(["peer", "add", &alice.address]);
    bob.sandbox.ok(["peer", "add", &alice.address]);
    let carol = carol.start();
    carol.wait_for_event("connected");
    bob.wait_for_event("connected");
    // Alice signed her attestation before her node was started. Bob signs his while his node is
    // running.
    bob.sandbox.build("a");
    let reasons = carol.wait_for_verdict("a", 0);
    assert!(reasons.contains("alice") && reasons.contains("bob"), "{reasons}");
    let status = carol.sandbox.json(&["node", "status"]);
    assert_eq!(status["feeds"]["followed"], 2);
    assert_eq!(status["feeds"]["missing"], 0);
    assert_eq!(status["peers"].as_object().map(|peers| peers.len()), Some(1));

    // A node that was stopped receives all missed statements after it is restarted.
    let mut carol = carol;
    carol.kill();
    alice.sandbox.build("c");
    bob.sandbox.build("c");
    let carol = carol.start();
    carol.wait_for_verdict("c", 0);
    carol.sandbox.ok(["store", "verify"]);
}

/// Two stores sign different statements with the same key, and each statement reaches a different
/// node. Together, the statements prove the equivocation, and the key loses its votes.
#[test]
fn equivocation_is_detected_by_all_nodes() {
    let alice = Machine::new(ASSIZE);
    let bob = Machine::new(ASSIZE);
    let carol = Machine::new(ASSIZE);
    let mallory = Machine::new(ASSIZE);
    // Restore the key in a second store. From then on, each store extends the feed independently.
    mallory.sandbox.build("a");
    let twin = Machine::new(ASSIZE);
    mallory.sandbox.ok(["key", "backup", "backup"]);
    let backup = mallory.sandbox.project().join("backup");
    twin.sandbox.ok(["key", "restore", backup.to_str().expect("a path")]);
    twin.sandbox.ok(["attest", "publish", "--force"]);
    mallory.sandbox.build("b");
    twin.sandbox.build("c");
    for machine in [&alice, &bob, &carol] {
        machine.trust("mallory", &mallory);
    }
    let mallory = mallory.start();
    let twin = twin.start();
    alice.sandbox.ok(["peer", "add", &mallory.address]);
    bob.sandbox.ok(["peer", "add", &twin.address]);
    let alice = alice.start();
    let bob = bob.start();
    alice.sandbox.configure("{ policy: 'one' }");
    bob.sandbox.configure("{ policy: 'one' }");
    alice.wait_for_verdict("b", 0);
    bob.wait_for_verdict("c", 0);
    carol.sandbox.ok(["peer", "add", &alice.address]);
    carol.sandbox.ok(["peer", "add", &bob.address]);
    carol.sandbox.configure("{ policy: 'one' }");
    let carol = carol.start();
    // All nodes receive the proof, no matter which of them detected the equivocation.
    for machine in [&alice, &bob, &carol] {
        let reasons = machine.wait_for_verdict("a", 10);
        assert!(reasons.contains("mallory"), "{reasons}");
    }
}

/// A second node for the same store fails with a clear error. A node stops gracefully, and can be
/// restarted after it is killed.
#[test]
fn node_is_exclusive_and_restarts_after_kill() {
    let machine = Machine::new(ASSIZE);
    machine.sandbox.fails(&["node", "status"], 20, &["no node is running", "assize node start"]);
    machine.sandbox.fails(&["node", "stop"], 20, &["no node is running"]);
    let mut machine = machine.start();
    machine.sandbox.fails(
        &["node", "run", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"],
        1,
        &["a node is already running", "assize node stop"],
    );
    // All other commands still work.
    machine.sandbox.build("a");
    assert_eq!(machine.sandbox.json(&["store", "ls"]).as_array().map(Vec::len), Some(1));
    let id = machine.address.rsplit('/').next().expect("an id").to_owned();
    let end = Instant::now() + STEP_TIMEOUT;
    loop {
        let status = machine.sandbox.json(&["node", "status"]);
        assert_eq!(status["node"], id.as_str());
        if status["feeds"]["statements"] == 1 {
            break;
        }
        assert!(Instant::now() < end, "{status}");
        thread::sleep(Duration::from_millis(100));
    }
    machine.sandbox.ok(["node", "stop"]);
    let exit_status =
        machine.running.as_mut().expect("the node was started").wait().expect("a process");
    assert_eq!(exit_status.code(), Some(0));
    machine.sandbox.ok(["store", "verify"]);
    // A killed node does not remove its sockets, but they do not prevent a restart.
    let mut machine = machine.start();
    machine.kill();
    machine.sandbox.fails(&["node", "status"], 20, &["no node is running"]);
    machine.sandbox.ok(["store", "verify"]);
    machine.start().sandbox.ok(["node", "status"]);
}

/// Runs the six commands from the manual on two machines.
#[test]
fn manual_commands_connect_two_machines() {
    let manual =
        std::fs::read_to_string(repository().join("docs/guides/share.md")).expect("the manual");
    let machines = [("alice$ ", Machine::new(ASSIZE)), ("bob$ ", Machine::new(ASSIZE))];
    // By default, all projects are private.
    machines.iter().for_each(|(_, machine)| _ = machine.sandbox.configure("{ share: [] }"));
    let mut command_count = 0;
    let mut ticket = String::new();
    let mut lines = manual.lines().peekable();
    while let Some(line) = lines.next() {
        let command_on_machine = |(prompt, machine)| Some((line.strip_prefix(prompt)?, machine));
        let Some((command, machine)) = machines
            .iter()
            .map(|(prompt, machine)| (*prompt, machine))
            .find_map(command_on_machine)
        else {
            continue;
        };
        let words = command.strip_prefix("assize ").expect("a command").split(' ');
        let mut words: Vec<_> =
            words.map(|word| if word == "peer:…" { &ticket } else { word }.to_owned()).collect();
        if command == "assize node start" {
            // Use a free port, because several nodes run on this machine.
            words.extend(["--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"].map(str::to_owned));
        }
        let mut process = machine.sandbox.command(&words);
        process.current_dir(repository());
        let output = tests::run_command(process);
        assert_eq!(output.code, 0, "{command}\n{}{}", output.out, output.err);
        if let Some(shown) = lines.next_if(|line| !line.contains("$ ") && *line != "```") {
            assert!(
                output.out.starts_with(shown.trim_end_matches('…')),
                "{command}\n{}",
                output.out
            );
        }
        if command == "assize peer invite" {
            ticket = output.out.trim().to_owned();
        }
        command_count += 1;
    }
    assert_eq!(command_count, 6);
    let [(_, alice), (_, bob)] = &machines;
    assert_eq!(
        bob.sandbox.json(&["store", "ls"]).as_array().map_or(0, Vec::len),
        0,
        "Bob has built nothing"
    );
    alice.sandbox.ok(["node", "start"]);
    let qr = alice.sandbox.run(["peer", "invite", "--qr"]);
    assert!(qr.err.lines().count() > 20 && qr.out.starts_with("peer:"), "{}", qr.err);
    bob.sandbox.fails(
        &["peer", "add", &ticket[..ticket.len() - 1]],
        2,
        &["is incomplete", "peer invite"],
    );
    alice.sandbox.ok(["node", "stop"]);
    alice.sandbox.fails(&["peer", "invite"], 20, &["no node is running", "assize node start"]);
    alice.sandbox.fails(
        &["node", "start", "--listen", "/ip4/127.0.0.1"],
        1,
        &["cannot listen", "node.log"],
    );
}

/// Apart from the commands that the previous test runs, the manual contains only the three that are
/// checked here.
#[test]
fn manual_contains_only_tested_commands() {
    let manual =
        std::fs::read_to_string(repository().join("docs/guides/share.md")).expect("the manual");
    let commands: Vec<_> = manual.lines().filter_map(|line| line.strip_prefix("$ ")).collect();
    let [run, add, status] = commands[..] else { panic!("{commands:?}") };
    assert_eq!((run, status), ("assize node run", "assize node status"));
    assert!(add.starts_with("assize peer add /ip4/"), "{add}");
    // The manual mentions the correct default port.
    let sandbox = Sandbox::new(ASSIZE);
    assert!(sandbox.ok(["node", "run", "--help"]).contains("port 4720"));
    assert!(node::net::LISTEN.iter().all(|address| address.contains("/4720")));
}

/// A node notifies its supervisor when it is ready, periodically while running, and when it stops.
/// The node also serves metrics over HTTP.
#[test]
fn node_notifies_supervisor_and_serves_metrics() {
    let machine = Machine::new(ASSIZE);
    let socket = machine.sandbox.project().join("notify");
    let notifications = std::os::unix::net::UnixDatagram::bind(&socket).expect("a socket");
    notifications.set_read_timeout(Some(STEP_TIMEOUT)).expect("a timeout");

    let metrics = tests::reserve_address();
    let metrics = metrics.to_string();
    let mut command = machine.sandbox.command([
        "node",
        "run",
        "--no-mdns",
        "--listen",
        "/ip4/127.0.0.1/tcp/0",
        "--metrics",
        &metrics,
    ]);
    command.env("NOTIFY_SOCKET", &socket).env("WATCHDOG_USEC", "200000");
    command.stdout(std::process::Stdio::null()).stderr(std::process::Stdio::null());
    let mut node = command.spawn().expect("the program starts");
    let mut buffer = [0; 256];
    let mut next_notification = || {
        let len = notifications.recv(&mut buffer).expect("a notification arrives");
        String::from_utf8_lossy(&buffer[..len]).into_owned()
    };
    assert!(next_notification().contains("READY=1"));
    (0..3).for_each(|_| assert!(next_notification().contains("WATCHDOG=1")));
    let get_from = |host: &str, path: &str| {
        let mut stream = std::net::TcpStream::connect(&metrics).expect("the node listens");
        write!(stream, "GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")
            .expect("the request is sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("the node responds");
        answer
    };
    // Another site cannot read the metrics by pointing its DNS name at this address.
    assert!(get_from("evil.example", "/metrics").starts_with("HTTP/1.1 421 "));
    let get = |path: &str| get_from(&metrics, path);
    let exposition = get("/metrics");
    assert!(
        exposition.starts_with("HTTP/1.1 200 OK\r\n") && exposition.ends_with("# EOF\n"),
        "{exposition}"
    );
    let help_lines: Vec<_> =
        exposition.lines().filter(|line| line.starts_with("# HELP ")).collect();
    assert!(help_lines.len() >= 30, "{}: {help_lines:#?}", help_lines.len());
    for name in
        ["assize_uptime_seconds", "assize_feeds_followed", "assize_pieces_sent_bytes", "libp2p_"]
    {
        assert!(help_lines.iter().any(|line| line.contains(name)), "{name}: {help_lines:#?}");
    }
    assert!(get("/health").ends_with("\r\n\r\nok\n") && get("/ready").ends_with("\r\n\r\nready\n"));
    assert!(
        get("/v1/stop").starts_with("HTTP/1.1 404 "),
        "the metrics server refuses control requests"
    );
    // SIGINT stops the node gracefully, just like SIGTERM.
    let pid = rustix::process::Pid::from_child(&node);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).expect("the node runs");
    while !next_notification().contains("STOPPING=1") {}
    assert_eq!(node.wait().expect("the node was started").code(), Some(0));
    for socket in ["node.sock", "store.sock"] {
        assert!(!machine.sandbox.home().join(socket).exists(), "{socket} still exists");
    }
    // The systemd units use only commands and flags that exist.
    let read = |path| std::fs::read_to_string(repository().join(path)).expect("the unit");
    let units = read("docs/assize.service") + &read("docs/assize@.service");
    // systemd also runs `ExecStop` once the node has ended, and restarts the node if that fails.
    assert!(!units.contains("\nExecStop") && units.matches("\nRestart=on-failure\n").count() == 2);
    for line in units.lines().filter(|line| line.starts_with("Exec")) {
        let words =
            line.split_once("/assize ").expect("our program").1.split(' ').chain(["--help"]);
        machine.sandbox.ok(words);
    }
}

/// If too many commands are already waiting for statements, the next command reports that some
/// statements may be missing.
#[test]
fn too_many_sync_waiters_are_refused() {
    let machine = Machine::new(ASSIZE);
    // This peer accepts the connection, but never answers.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = silent.local_addr().expect("an address").port();
    let id = "12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5";
    machine.sandbox.ok(["peer", "add", &format!("/ip4/127.0.0.1/tcp/{port}/p2p/{id}")]);
    let machine = machine.start();
    let (to, answers) = std::sync::mpsc::channel();
    for _ in 0..65 {
        let socket = machine.sandbox.home().join("node.sock");
        let mut stream = std::os::unix::net::UnixStream::connect(socket).expect("the node listens");
        let request = b"GET /v1/synced HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n";
        stream.write_all(request).expect("the request is sent");
        let to = to.clone();
        thread::spawn(move || {
            let mut answer = String::new();
            let _ = stream.read_to_string(&mut answer);
            to.send(answer)
        });
    }
    let first = answers.recv_timeout(STEP_TIMEOUT).expect("an answer");
    assert!(
        first.starts_with("HTTP/1.1 200 OK\r\n") && first.ends_with("\r\n\r\nfalse"),
        "{first}"
    );
}

#[test]
fn peer_addresses_are_validated() {
    let machine = Machine::new(ASSIZE);
    let id = "12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5";
    machine.sandbox.fails(&["peer", "add", "example.org"], 2, &["not a valid address", "/p2p/"]);
    machine.sandbox.fails(
        &["peer", "add", "/ip4/192.0.2.1/tcp/4720"],
        2,
        &["does not end with", "whole address"],
    );
    machine.sandbox.ok(["peer", "add", &format!("/ip4/192.0.2.1/tcp/4720/p2p/{id}")]);
    assert_eq!(machine.sandbox.ok(["peer", "list"]), format!("{id}  /ip4/192.0.2.1/tcp/4720\n"));
    machine.sandbox.fails(&["peer", "remove", "nobody"], 4, &["no node `nobody`"]);
    machine.sandbox.ok(["peer", "remove", id]);
    assert_eq!(machine.sandbox.ok(["peer", "list"]), "");
    machine.sandbox.fails(&["node", "run", "--listen", "/ip4/127.0.0.1"], 1, &["cannot listen"]);
}

/// A script may delete its temporary settings as soon as a node has released the store.
#[test]
fn node_hides_its_new_store_at_the_start_and_writes_no_settings_at_the_end() {
    let sandbox = Sandbox::new(ASSIZE);
    let run = ["node", "run", "--no-mdns", "--json", "--listen", "/ip4/127.0.0.1/tcp/0"];
    let mut node = sandbox.command(run).spawn().expect("a node");
    let mut log = BufReader::new(node.stderr.take().expect("a pipe")).lines();
    assert!(log.any(|line| line.expect("a line").contains("listening")));

    let settings = sandbox.project().with_file_name("config");
    let known_stores = std::fs::read_dir(settings.join("assize/stores")).map_or(0, Iterator::count);
    std::fs::remove_dir_all(&settings).expect("the settings");

    Command::new("sh").args(["-c", &format!("kill {}", node.id())]).status().expect("a shell");
    assert!(node.wait().expect("a process").success());
    assert_eq!(known_stores, 1);
    assert!(!settings.exists());
}
