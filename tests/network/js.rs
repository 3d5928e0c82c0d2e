//! Tests that a node works with an independent implementation of its protocols (SPEC §17).
//! js-libp2p connects to the node as a peer, and receives the node's gossip.
//!
//! `interop/peer.mjs` implements this peer.

use std::{
    io::{BufRead as _, BufReader},
    process::{Child, Stdio},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
};

use data_encoding::HEXLOWER;
use protocol::{
    evidence::UnverifiedEvidence,
    message::{self, Gossip},
    statement::Body,
};
use serde_json::Value;
use tests::{
    machine::{Machine, STEP_TIMEOUT},
    npm::Script,
};

/// A running `interop/peer.mjs`. Dropping this value closes the script's stdin, which causes the
/// script to exit.
struct Peer {
    child: Child,
    lines: mpsc::Receiver<String>,
    _script: Script,
}

impl Peer {
    /// Starts a peer that connects to the node at `address`.
    fn start(address: &str) -> Self {
        let script = Script::new("network/interop", "peer.mjs");
        let mut command = script.command();
        command.arg(address).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("Node.js starts");
        let stdout_lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        let (to, lines) = mpsc::channel();
        thread::spawn(move || {
            stdout_lines.map_while(Result::ok).try_for_each(|line| to.send(line))
        });
        Self { child, lines, _script: script }
    }

    /// Waits for the peer's next event, which must be `event`.
    fn expect_event(&self, event: &str) -> Value {
        let line = self.lines.recv_timeout(STEP_TIMEOUT);
        let line = line.unwrap_or_else(|error| panic!("no `{event}`: {error}"));
        let line: Value = serde_json::from_str(&line).expect("JSON");
        assert_eq!(line["event"], event, "{line}");
        line
    }

    /// Stops the peer, which must not report any more events.
    fn stop(mut self) {
        drop(self.child.stdin.take());
        assert_eq!(self.lines.recv_timeout(STEP_TIMEOUT), Err(RecvTimeoutError::Disconnected));
        assert_eq!(self.child.wait().expect("a process").code(), Some(0));
    }
}

/// The peer can identify the node, and receives gossip signed by the node's owner.
#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn js_libp2p_peer_receives_new_attestation() {
    let machine = Machine::new(env!("CARGO_BIN_EXE_assize"));
    // Create the key before the node starts, because a node publishes statements by its own key
    // only if the key already exists.
    let key = machine.key();
    let machine = machine.start();
    let peer = Peer::start(&machine.address);
    peer.expect_event("connected");
    machine.wait_for_event("connected");
    let identified = peer.expect_event("identified");
    assert!(
        identified["agent"].as_str().is_some_and(|agent| agent.starts_with("assize/")),
        "{identified}"
    );
    let protocols = identified["protocols"].as_array().expect("protocols");
    for protocol in [message::QUERY_PROTOCOL, message::BLOB_PROTOCOL] {
        assert!(protocols.iter().any(|spoken| spoken == protocol), "{identified}");
    }
    peer.expect_event("subscribed");
    assert_eq!(peer.expect_event("ping")["ok"], true);

    let nar = machine.sandbox.build("a");
    let gossip = peer.expect_event("gossip");
    let bytes =
        HEXLOWER.decode(gossip["hex"].as_str().expect("digits").as_bytes()).expect("digits");
    assert_eq!(gossip["bytes"], bytes.len());
    let Gossip(items) = Gossip::from_bytes(&bytes).expect("gossip");
    let [UnverifiedEvidence::Statement(statement)] = &items[..] else { panic!("{items:?}") };
    let signed = statement.clone().verify().expect("a good signature");
    assert_eq!(signed.statement().attester.to_string(), key);
    let Body::Built(attestation) = &signed.statement().body else { panic!("{signed:?}") };
    let nars: Vec<_> = attestation.outputs.values().map(|output| output.nar.to_string()).collect();
    assert_eq!(nars, [nar]);
    peer.stop();
}
