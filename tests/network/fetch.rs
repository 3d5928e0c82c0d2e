//! Tests that download outputs from the nodes that built them. The nodes are real, and use the
//! loopback interface.

use protocol::id::NarHash;
use tests::machine::Machine;

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

const TWO_OF_THREE: &str = "{ policy: { rule: { atLeast: 2, of: ['alice', 'bob', 'carol'] } } }";

/// Returns three builders with running nodes, and a fourth machine. The fourth machine accepts
/// outputs that have two of the builders' three votes, and its node will connect to the builders'
/// nodes.
fn builders() -> ([Machine; 3], Machine) {
    let builders = [(); 3].map(|()| Machine::new(ASSIZE));
    let dave = Machine::new(ASSIZE);
    for builder in &builders {
        builder.sandbox.ok(["key", "show"]);
    }
    let builders = builders.map(Machine::start);
    for (name, builder) in ["alice", "bob", "carol"].iter().zip(&builders) {
        dave.trust(name, builder);
        dave.sandbox.ok(["peer", "add", &builder.address]);
    }
    dave.sandbox.configure(TWO_OF_THREE);
    (builders, dave)
}

/// An output is downloaded instead of built, but only after two of three builders agree. This works
/// with and without a running node.
#[test]
fn two_of_three_votes_allow_download() {
    let ([alice, bob, _carol], mut dave) = builders();
    for node_runs in [false, true] {
        let attribute = if node_runs { "small" } else { "large" };
        if node_runs {
            dave = dave.start();
        }
        let nar = alice.sandbox.build(attribute);
        let output = dave.sandbox.run(["fetch", attribute]);
        assert_eq!(output.code, 10, "{}", output.err);
        assert!(output.err.contains("not enough votes yet"), "{}", output.err);
        assert_eq!(bob.sandbox.build(attribute), nar);
        let planned = dave.sandbox.run(["fetch", attribute, "--dry-run", "--wait", "60"]);
        assert_eq!(planned.code, 0, "{}", planned.err);
        assert!(planned.err.contains("1 archive to download, 5.0 MiB"), "{}", planned.err);
        assert!(planned.err.contains("accepted"), "{}", planned.err);
        let output = dave.sandbox.run(["fetch", attribute, "--pin", attribute]);
        assert_eq!(output.code, 0, "{}", output.err);
        assert!(output.out.starts_with(&format!("{nar}  {attribute}  5.0 MiB")), "{}", output.out);
        // The second time, there is nothing to download.
        let output = dave.sandbox.run(["fetch", attribute, "--offline"]);
        assert_eq!((output.code, output.err.contains("download")), (0, false), "{}", output.err);
    }
    // Only the two fetched outputs were downloaded.
    let usage = dave.sandbox.json(&["store", "df"]);
    assert_eq!(usage["archives"]["files"], 2, "{usage}");
    // Commands find the action of a package whose inputs were built elsewhere.
    let action = |machine: &Machine| machine.sandbox.json(&["show", "small"])["action"].clone();
    assert!(action(&alice).is_string() && action(&dave) == action(&alice));
    dave.sandbox.ok(["store", "verify"]);
}

/// A clock skew of one day has no effect, because feeds are ordered by sequence number
/// and timeouts use the monotonic clock.
#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn wrong_clocks_do_not_prevent_downloads() {
    let [alice, bob, dave] = ["-1d", "+1d", "+0"].map(|offset| {
        let mut machine = Machine::new(ASSIZE);
        let library = machine.sandbox.calendar_library();
        machine.sandbox.set_env("LD_PRELOAD", &library);
        machine.sandbox.set_env("CALENDAR_OFFSET", offset);
        machine.sandbox.ok(["key", "show"]);
        machine.start()
    });
    for (name, builder) in [("alice", &alice), ("bob", &bob)] {
        dave.trust(name, builder);
        dave.sandbox.ok(["peer", "add", &builder.address]);
    }
    dave.sandbox.configure("{ policy: { rule: { atLeast: 'all', of: ['alice', 'bob'] } } }");
    for attribute in ["small", "large"] {
        let nar = alice.sandbox.build(attribute);
        assert_eq!(bob.sandbox.build(attribute), nar);
        let output = dave.sandbox.run(["fetch", attribute, "--wait", "60"]);
        assert_eq!(output.code, 0, "{}", output.err);
        assert!(output.out.starts_with(&nar), "{}", output.out);
    }
    // Make sure that the clocks really differed.
    let days: Vec<_> = [&alice, &bob].map(first_statement_time).into();
    assert!(days[0] + 40 * 3600 < days[1], "{days:?}");
}

/// Returns the time of the first statement that a machine has signed, in seconds since the Unix
/// epoch.
fn first_statement_time(machine: &Machine) -> u64 {
    let key = machine.key().parse().expect("a key");
    let first = machine.store().statements(&key, 0).next().expect("a statement").expect("a store");
    first.statement().time
}

/// A build downloads accepted outputs and executes the rest. With `--no-substitute` it executes
/// everything.
#[test]
fn build_downloads_accepted_outputs() {
    let ([alice, bob, carol], dave) = builders();
    let dave = dave.start();
    for builder in [&alice, &bob] {
        builder.sandbox.build("large");
    }
    let nar = carol.sandbox.build("small");
    dave.wait_for_verdict("large", 0);
    let output = dave.sandbox.run(["build", "small"]);
    assert_eq!(output.code, 0, "{}", output.err);
    assert!(output.out.starts_with(&nar), "{}", output.out);
    let downloaded = output.err.contains("✔ downloaded large");
    let built = output.err.contains("✔ built small");
    assert!(downloaded && built && !output.err.contains("built large"), "{}", output.err);
    // Only the executed build is signed.
    let list = dave.sandbox.ok(["attest", "list"]);
    assert!(list.lines().any(|line| line.ends_with("  self  1 statement")), "{list}");

    let erin = Machine::new(ASSIZE);
    erin.trust("alice", &alice);
    erin.trust("bob", &bob);
    erin.sandbox.configure("{ policy: { rule: { atLeast: 2, of: ['alice', 'bob'] } } }");
    erin.sandbox.ok(["peer", "add", &alice.address]);
    erin.sandbox.ok(["peer", "add", &bob.address]);
    assert_eq!(erin.sandbox.executed("a"), ["a"]);
    let output = erin.sandbox.run(["build", "small", "--no-substitute"]);
    assert!(
        output.err.contains("✔ built large") && output.err.contains("✔ built small"),
        "{}",
        output.err
    );
}

/// A download fails with a clear error if no reachable peer has the archive. The download succeeds
/// as soon as another peer has a copy.
#[test]
fn download_works_again_with_new_provider() {
    let ([mut alice, mut bob, carol], dave) = builders();
    for builder in [&alice, &bob] {
        builder.sandbox.build("large");
    }
    let dave = dave.start();
    dave.wait_for_verdict("large", 0);
    alice.kill();
    bob.kill();
    let output = dave.sandbox.run(["fetch", "large"]);
    assert_eq!(output.code, 20, "{}", output.err);
    // The cause depends on whether the hash table had spread the announcements of Alice and Bob.
    let causes = ["no reachable peer or mirror has it", "has announced it, but is unreachable"];
    assert!(causes.iter().any(|cause| output.err.contains(cause)), "{}", output.err);
    // Any peer may provide the archive, whether or not its vote was needed.
    carol.sandbox.build("large");
    dave.sandbox.ok(["fetch", "large"]);
    let output = dave.sandbox.run(["build", "large"]);
    assert_eq!((output.code, output.err.contains("built")), (0, false), "{}", output.err);
    let output = dave.sandbox.run(["build", "small"]);
    assert!(output.err.contains("✔ built small"), "{}", output.err);
}

/// A provider does not send corrupted archives. If all providers have corrupted copies, the
/// download fails and leaves nothing in the store. The download succeeds as soon as one provider
/// has an intact copy.
#[test]
fn damaged_archive_is_not_downloaded() {
    let ([alice, bob, _carol], dave) = builders();
    let nar = alice.sandbox.build("large");
    bob.sandbox.build("large");
    let hex = nar.parse::<NarHash>().expect("a hash").to_hex();
    let archive_path = |machine: &Machine| {
        machine.sandbox.home().join("cas").join(&hex[..2]).join(format!("{}.nar", &hex[2..]))
    };
    let intact = std::fs::read(archive_path(&alice)).expect("the archive");
    let replace_archive = |machine: &Machine, bytes: &[u8]| {
        std::fs::remove_file(archive_path(machine)).expect("a file");
        std::fs::write(archive_path(machine), bytes).expect("a file");
    };
    let mut damaged = intact.clone();
    damaged[intact.len() / 2] ^= 1;
    replace_archive(&alice, &damaged);
    replace_archive(&bob, &damaged);
    let dave = dave.start();
    dave.wait_for_verdict("large", 0);
    let output = dave.sandbox.run(["fetch", "large"]);
    assert_eq!(output.code, 20, "{}", output.err);
    assert!(output.err.contains("no reachable peer or mirror has it"), "{}", output.err);
    assert!(output.err.contains("assize build"), "{}", output.err);
    assert!(!archive_path(&dave).exists());
    assert!(!archive_path(&bob).exists(), "the provider has noticed the damage");
    std::fs::write(archive_path(&bob), &intact).expect("a file");
    dave.sandbox.ok(["fetch", "large"]);
    dave.sandbox.ok(["store", "verify"]);
}

/// A node finds a provider through a peer that has no copy of the archive. No other peer is
/// configured.
#[test]
fn provider_is_found_through_common_peer() {
    let free = tests::reserve_address();
    let listen = format!("/ip4/127.0.0.1/tcp/{}", free.port());
    let hub = Machine::new(ASSIZE);
    hub.sandbox
        .configure(&format!("{{ network: {{ external: ['{listen}'], listen: ['{listen}'] }} }}"));
    let hub = hub.with_address(&listen).start();
    let alice = Machine::new(ASSIZE);
    alice.sandbox.ok(["key", "show"]);
    alice.sandbox.ok(["peer", "add", &hub.address]);
    let alice = alice.start();
    // The hub tests whether Alice's node is reachable.
    assert_eq!(alice.wait_for_event("reachable")["reachable"]["is"], "yes");
    let dave = Machine::new(ASSIZE);
    dave.trust("alice", &alice);
    dave.sandbox.configure("{ policy: 'one' }");
    dave.sandbox.ok(["peer", "add", &hub.address]);
    let dave = dave.start();
    let nar = alice.sandbox.build("large");
    dave.wait_for_verdict("large", 0);
    dave.assert_fetches("large", &nar);
    assert_eq!(hub.sandbox.json(&["store", "df"])["archives"]["files"], 0);
}
