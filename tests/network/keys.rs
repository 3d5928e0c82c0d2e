//! Tests for restored, cloned, stolen and encrypted keys, keys held in ssh-agent, and withheld
//! news.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use serde_json::Value;
use tests::{
    CommandOutput,
    machine::{Machine, STEP_TIMEOUT},
    run_command,
};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

fn machine() -> Machine {
    let machine = Machine::new(ASSIZE);
    machine.sandbox.configure("{ policy: 'one', network: { mdns: false } }");
    machine
}

/// Returns a shell command that runs in the machine's environment. `$0` is the `assize` binary.
fn shell(machine: &Machine, script: &str) -> Command {
    let assize = machine.sandbox.command([""]);
    let mut shell = Command::new("sh");
    shell.args(["-ec", script, ASSIZE]).current_dir(machine.sandbox.project());
    shell.envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
    shell
}

#[track_caller]
fn sh(machine: &Machine, script: &str) -> CommandOutput {
    let output = run_command(shell(machine, script));
    assert_eq!(output.code, 0, "{script}\n{}{}", output.out, output.err);
    output
}

fn path(machine: &Machine, name: &str) -> String {
    machine.sandbox.project().join(name).display().to_string()
}

fn entries(machine: &Machine) -> usize {
    machine.sandbox.ok(["attest", "list", "self"]).lines().count()
}

fn send_feed(from: &Machine, to: &Machine) -> String {
    from.sandbox.ok(["attest", "export", "-o", "feed"]);
    to.sandbox.ok(["attest", "import", &path(from, "feed")])
}

/// Returns Alice, whose node is not running, and Bob, who trusts her and is her peer.
fn alice_and_bob() -> (Machine, Machine) {
    let alice = machine();
    let bob = machine();
    bob.trust("alice", &alice);
    let bob = bob.start();
    alice.sandbox.ok(["peer", "add", &bob.address]);
    (alice, bob)
}

#[track_caller]
fn assert_accepted(machine: &Machine, packages: &[&str]) {
    packages.iter().for_each(|package| _ = machine.wait_for_verdict(package, 0));
}

#[track_caller]
fn assert_unsigned(machine: &Machine, args: &str, reason: &str) {
    let err = sh(machine, &format!("$0 build {args}")).err;
    assert!(err.contains("not signed: ") && err.contains(reason), "{err}");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn restored_key_waits_for_peer_and_continues_its_feed() {
    let (alice, mut bob) = alice_and_bob();
    sh(&alice, "$0 build a; $0 key backup backup; $0 build b");
    send_feed(&alice, &bob);
    bob.kill();
    let new = machine();
    new.sandbox.ok(["key", "restore", &path(&alice, "backup")]);
    assert_unsigned(&new, "c", "the key was restored");
    for command in [&["attest", "retract", "0"][..], &["key", "rotate"], &["attest", "publish"]] {
        new.sandbox.fails(command, 1, &["the key was restored", "--force"]);
    }
    assert!(new.sandbox.ok(["doctor"]).contains("the key was restored"));
    assert_eq!(entries(&new), 1);
    let bob = bob.start();
    new.sandbox.ok(["attest", "publish"]);
    assert_eq!(entries(&new), 3);
    send_feed(&new, &bob);
    assert_accepted(&bob, &["a", "b", "c"]);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn copy_of_store_continues_its_feed() {
    let (alice, bob) = alice_and_bob();
    sh(&alice, "$0 build a; cp -a $ASSIZE_HOME copy; $0 build b");
    send_feed(&alice, &bob);
    sh(&alice, "rm -r $ASSIZE_HOME; mv copy $ASSIZE_HOME");
    assert_unsigned(&alice, "--offline c", "restored or copied");
    let alice = alice.start();
    alice.sandbox.build("c");
    assert_accepted(&bob, &["c", "b", "a"]);
}

/// Rolls a store back to its state before `b` was built, but leaves the key file untouched.
fn roll_back(alice: &Machine, bob: &Machine) {
    sh(alice, "$0 build a; cp -a $ASSIZE_HOME copy; $0 build b");
    send_feed(alice, bob);
    sh(
        alice,
        "rm -r copy/keys; mv $ASSIZE_HOME/keys copy; rm -r $ASSIZE_HOME; mv copy $ASSIZE_HOME",
    );
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn snapshot_without_reboot_signs_no_second_entry() {
    let (alice, bob) = alice_and_bob();
    roll_back(&alice, &bob);
    assert_unsigned(&alice, "c", "this store did not sign entry 1");
    alice.sandbox.ok(["attest", "publish", "--force"]);
    send_feed(&alice, &bob);
    assert_accepted(&bob, &["a", "b", "c"]);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn rebooted_server_gets_its_feed_from_nodes_that_call_it() {
    let mut alice = machine().start();
    let bob = machine();
    bob.trust("alice", &alice);
    alice.kill();
    roll_back(&alice, &bob);
    let file = alice.sandbox.home().join("keys/confirmed.json");
    let mut record: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    record["confirmed"]["bootId"] = "earlier".into();
    fs::write(&file, record.to_string()).unwrap();
    assert_unsigned(&alice, "c", "since this machine started");
    let alice = alice.with_address("").start();
    bob.sandbox.ok(["peer", "add", &alice.address]);
    let bob = bob.start();
    alice.wait_for_event("warning");
    alice.sandbox.ok(["attest", "publish"]);
    assert_accepted(&bob, &["c", "b", "a"]);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn original_stops_signing_when_clone_has_signed() {
    let (alice, bob) = alice_and_bob();
    alice.sandbox.build("a");
    send_feed(&alice, &bob);
    let clone = machine();
    sh(
        &clone,
        &format!(
            "rm -r $ASSIZE_HOME; cp -a {} $ASSIZE_HOME; $0 build b",
            alice.sandbox.home().display()
        ),
    );
    send_feed(&clone, &bob);
    let alice = alice.start();
    assert_unsigned(&alice, "c", "also in use elsewhere");
    let doctor = alice.sandbox.run(["doctor"]);
    assert!(doctor.code == 1 && doctor.out.contains("did not sign entry 1"), "{}", doctor.out);
    assert_eq!(entries(&alice), 2);
    assert_accepted(&bob, &["a", "b"]);
}

/// The thief has the key from the beginning, and signs a feed of their own starting at entry 0.
#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn revocation_keeps_only_entries_of_owner() {
    let [alice, thief, early, late, deceived] = [(); 5].map(|()| machine());
    [&early, &late, &deceived].iter().for_each(|user| user.trust("alice", &alice));
    sh(&alice, "$0 key backup stolen; $0 build a; $0 build b");
    let stolen = path(&alice, "stolen");
    sh(&thief, &format!("$0 key restore {stolen}; $0 attest publish --force; $0 build c"));
    send_feed(&alice, &early);
    assert!(send_feed(&thief, &early).contains("equivocated"));
    early.wait_for_verdict("a", 10);
    // This user has the equivocation proof, but no feed entries.
    early.sandbox.ok(["attest", "export", "alice", "--from", "9", "-o", "proof"]);
    late.sandbox.ok(["attest", "import", &path(&early, "proof")]);
    send_feed(&thief, &deceived);
    assert_accepted(&deceived, &["c"]);

    alice.sandbox.fails(&["key", "revoke", "--now", "--since", "3"], 2, &["does not exist"]);
    // The owner finds out that the theft happened earlier than they thought.
    sh(&alice, "$0 key revoke --now --since 2; $0 key revoke --now --since 1");
    let alice = alice.start();
    let [early, late, deceived] = [early, late, deceived].map(|user| {
        user.sandbox.ok(["peer", "add", &alice.address]);
        user.start()
    });
    for user in [&early, &late] {
        assert_accepted(user, &["a"]);
        user.wait_for_verdict("b", 10);
    }
    deceived.wait_for_verdict("c", 10);
    assert!(send_feed(&thief, &early).contains("still count"));
    assert_accepted(&early, &["a"]);
    early.sandbox.ok(["store", "verify"]);
}

/// Signs the result of `a` with a timestamp three days in the past.
fn build_in_the_past(alice: &Machine) {
    alice.sandbox.configure("{ attest: false }");
    sh(alice, &format!("$0 build a; {} $0 attest publish", hours_ago(alice, 73)));
}

/// Returns the variables with which a command runs in the past.
fn hours_ago(machine: &Machine, hours: u32) -> String {
    format!("LD_PRELOAD={} CALENDAR_OFFSET=-{hours}h", machine.sandbox.calendar_library())
}

fn user_with_fresh_policy(alice: &Machine) -> Machine {
    let user = machine();
    user.trust("alice", alice);
    send_feed(alice, &user);
    assert!(user.wait_for_verdict("a", 0).contains("alice: agrees, as of 3 days ago"));
    user.sandbox.configure("{ policy: { preset: 'one', fresh: '2 days' } }");
    assert!(user.wait_for_verdict("a", 10).contains("the policy requires a more recent signature"));
    user
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn node_keeps_old_votes_fresh_through_other_nodes() {
    let alice = machine();
    build_in_the_past(&alice);
    let user = user_with_fresh_policy(&alice);
    let alice = alice.start();
    let end = Instant::now() + STEP_TIMEOUT;
    while !sh(&alice, "$0 attest export -o - | $0 attest verify -").out.contains("the feed had") {
        assert!(Instant::now() < end, "the node has signed no head");
        thread::sleep(Duration::from_millis(100));
    }
    // This node does not follow Alice.
    let relay = machine();
    relay.sandbox.ok(["peer", "add", &alice.address]);
    let relay = relay.start();
    user.sandbox.ok(["peer", "add", &relay.address]);
    user.sandbox.configure(
        "{ policy: { preset: 'one', fresh: '2 days' }, network: { mdns: false, peersOnly: true } }",
    );
    while user.sandbox.run(["fetch", "--dry-run", "a"]).code != 0 {
        assert!(Instant::now() < end, "the head has not arrived");
    }
    assert_accepted(&user, &["a"]);
    assert_eq!(entries(&alice), 1);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn new_head_does_not_hide_withheld_retraction() {
    let alice = machine();
    build_in_the_past(&alice);
    let user = user_with_fresh_policy(&alice);
    let past = hours_ago(&alice, 72);
    sh(&alice, &format!("{past} $0 attest retract 0; $0 attest publish"));
    alice.sandbox.ok(["attest", "export", "--from", "9", "-o", "head"]);
    assert_eq!(user.sandbox.ok(["attest", "import", &path(&alice, "head")]), "1 new, 0 known\n");
    user.sandbox.fails(&["fetch", "--offline", "a"], 10, &["no recent signature from alice"]);
    send_feed(&alice, &user);
    assert!(user.wait_for_verdict("a", 10).contains("retracted by entry 1"));
    let revoked = sh(&alice, "$0 key revoke --now --since 1; $0 key rotate; $0 attest publish");
    assert!(revoked.err.contains("entry 0 will count again"), "{}", revoked.err);
    assert_eq!(entries(&alice), 0);
}

struct Agent(Child);

impl Agent {
    fn start(machine: &mut Machine) -> Self {
        let socket = path(machine, "agent");
        machine.sandbox.set_env("SSH_AUTH_SOCK", &socket);
        let mut command = Command::new("ssh-agent");
        command.args(["-D", "-a", &socket]).stdout(Stdio::null());
        let agent = Self(command.spawn().expect("this test needs ssh-agent"));
        sh(machine, "timeout 60 sh -c 'until ssh-add -D; do sleep 0.1; done'");
        agent
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs a command without a terminal, so that it cannot ask for a passphrase. Asserts that the
/// command fails.
#[track_caller]
fn assert_locked(machine: &Machine, command: &str, message: &str) {
    let output = run_command(shell(machine, &format!("setsid -w env {command}")));
    assert!(output.code == 13 && output.err.contains(message), "{}: {}", output.code, output.err);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn encrypted_key_signs_with_passphrase_or_agent() {
    let mut alice = machine();
    let _agent = Agent::start(&mut alice);
    alice.sandbox.write("right", "open sesame\n").write("wrong", "no").write("empty", "\n");
    assert_locked(&alice, "ASSIZE_PASSPHRASE_FILE=empty $0 key encrypt", "empty");
    sh(&alice, "export ASSIZE_PASSPHRASE_FILE=right; $0 key rotate; $0 key encrypt; $0 key rotate");
    sh(&alice, "$0 key backup backup; ! grep -r secret: $ASSIZE_HOME/keys backup");
    assert_locked(&alice, "$0 build a", "ASSIZE_PASSPHRASE_FILE");
    assert_locked(&alice, "$0 node start --watch", "ssh-add");
    assert_locked(&alice, "ASSIZE_PASSPHRASE_FILE=wrong $0 build a", "wrong passphrase");
    // The node does not need a secret.
    let alice = alice.start();
    sh(&alice, "ASSIZE_PASSPHRASE_FILE=right $0 build a");
    sh(
        &alice,
        "printf '#!/bin/sh\\ncat right' > ask; chmod +x ask
         SSH_ASKPASS=./ask SSH_ASKPASS_REQUIRE=force ssh-add $ASSIZE_HOME/keys/attester
         $0 build b; ssh-add -D",
    );
    alice.sandbox.configure("{ share: [] }");
    sh(&alice, "setsid -w $0 build c; ASSIZE_PASSPHRASE_FILE=right $0 key decrypt");
    alice.sandbox.ok(["build", "--share", "c"]);
    let bob = machine();
    bob.trust("alice", &alice);
    send_feed(&alice, &bob);
    assert_accepted(&bob, &["a", "b", "c"]);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn key_that_only_agent_has_succeeds_old_key() {
    let mut alice = machine();
    let _agent = Agent::start(&mut alice);
    let bob = machine();
    bob.trust("alice", &alice);
    sh(&alice, "ssh-keygen -t ed25519 -N '' -f builder; ssh-keygen -t ecdsa -N '' -f other");
    assert_locked(&alice, "$0 key rotate --ssh-key other.pub", "does not contain a valid key");
    assert_locked(&alice, "$0 key rotate --ssh-key builder.pub", "ssh-agent does not have");
    let alice = alice.start();
    sh(&alice, "ssh-add builder; rm builder; $0 key rotate --ssh-key builder.pub; $0 build a");
    assert_locked(&alice, "$0 key rotate --ssh-key builder.pub", "has already been used");
    bob.sandbox.ok(["peer", "add", &alice.address]);
    assert_accepted(&bob.start(), &["a"]);
    sh(&alice, "$0 attest export --in-toto a -o a.json; $0 key revoke -o revocation; ssh-add -D");
    assert_locked(&alice, "$0 build b", "ssh-agent does not have");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn terminal_does_not_show_passphrase() {
    let alice = machine();
    let mut command = shell(&alice, "exec script -qec \"$0 -q key encrypt\" /dev/null");
    let mut terminal = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut screen = BufReader::new(terminal.stdout.take().unwrap());
    let mut shown = Vec::new();
    for _ in 0..2 {
        screen.read_until(b':', &mut shown).unwrap();
        terminal.stdin.as_ref().unwrap().write_all(b"open sesame\n").unwrap();
    }
    screen.read_to_end(&mut shown).unwrap();
    let shown = String::from_utf8_lossy(&shown);
    assert!(terminal.wait().unwrap().success() && !shown.contains("sesame"), "{shown}");
    sh(&alice, "ssh-keygen -y -P 'open sesame' -f $ASSIZE_HOME/keys/attester");
}
