//! Tests of rebuilders, and of attesters that sign false statements, with real nodes on the
//! loopback interface.

use node::attest;
use protocol::{
    action::{Action, BuildAction, FetchAction},
    derivation::{Recipe, Step},
    execution_proof::ExecutionProof,
    id::{ActionId, NarHash},
    name::{GuestPath, Name},
    nar,
    output::{Output, Outputs},
    sri::{Algorithm, Sri},
};
use store::{Fact, Store};
use tests::machine::Machine;

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// Creates a machine that has a key and trusts `others`. Its node will connect to their nodes.
fn machine(others: &[(&str, &Machine)]) -> Machine {
    let machine = Machine::new(ASSIZE);
    machine.sandbox.ok(["key", "show"]);
    for (name, other) in others {
        machine.trust(name, other);
        if !other.address.is_empty() {
            machine.sandbox.ok(["peer", "add", &other.address]);
        }
    }
    machine
}

fn action_id(machine: &Machine, attribute: &str) -> String {
    let shown = machine.sandbox.json(&["why", attribute]);
    shown["action"].as_str().expect("an action").to_owned()
}

/// A node that needs more votes requests a rebuild. A rebuilder that trusts this node's key
/// executes all builds, starting with the leaves. The rebuilder obtains the actions from the node
/// that has built them.
#[test]
fn rebuild_request_gets_missing_votes() {
    let alice = machine(&[]).start();
    let small = alice.sandbox.build("small");
    let bob = machine(&[("alice", &alice)]);
    // Bob ignores new attestations, but accepts Dave's rebuild requests.
    bob.sandbox.configure("{ watch: { votes: 0 } }");
    let bob = bob.with_flag("--watch").start();
    let dave = machine(&[("alice", &alice), ("bob", &bob)]);
    dave.sandbox.configure("{ policy: { rule: { atLeast: 2, of: ['alice', 'bob'] } } }");
    bob.trust("dave", &dave);
    let dave = dave.start();
    let output = dave.sandbox.run(["fetch", "small", "--wait", "120"]);
    assert_eq!(output.code, 0, "{}", output.err);
    assert!(output.out.starts_with(&small), "{}", output.out);
    assert!(output.err.contains("asking the builders"), "{}", output.err);
    let names: Vec<_> = (0..2).map(|_| bob.wait_for_event("rebuilt")["name"].clone()).collect();
    assert_eq!(names, ["large", "small"]);
    // Rebuild requests from unknown keys are ignored.
    let erin = machine(&[("alice", &alice)]).start();
    erin.sandbox.ok(["peer", "add", &bob.address]);
    erin.sandbox.configure("{ policy: { rule: { atLeast: 2, of: ['alice', 'self'] } } }");
    alice.sandbox.build("a");
    erin.wait_for_verdict("a", 10);
    assert_eq!(erin.sandbox.run(["fetch", "a", "--wait", "5"]).code, 10);
    let list = bob.sandbox.ok(["attest", "list", "self"]);
    assert_eq!(list.lines().count(), 2, "{list}");
}

/// A single command adds this machine's vote. Actions that have already been executed are not
/// executed again.
#[test]
fn rebuild_command_adds_vote() {
    let alice = machine(&[]).start();
    alice.sandbox.build("small");
    let action = action_id(&alice, "small");
    let bob = machine(&[("alice", &alice)]);
    let output = bob.sandbox.run(["attest", "rebuild", &action]);
    assert_eq!(output.code, 0, "{}", output.err);
    assert!(output.err.contains("executing small"), "{}", output.err);
    assert_eq!(output.out, format!("✔ small {action}: agrees with alice\n"));
    let again = bob.sandbox.json(&["attest", "rebuild", &action, "--offline"]);
    assert_eq!((&again["name"], &again["signed"]), (&"small".into(), &true.into()));
    assert_eq!(again["others"], serde_json::json!({ "alice": "proven" }));
    let unknown = ActionId::from_bytes([7; 32]).to_string();
    bob.sandbox.fails(&["attest", "rebuild", &unknown], 4, &["no node or mirror has", "peer add"]);
    bob.sandbox.fails(&["attest", "rebuild", "act:x"], 2, &["act:x"]);
}

/// Returns an action with one step, which runs `program`.
fn store_action(store: &Store, program: &str) -> Action {
    let wasm = wat::parse_str(program).expect("a module");
    let archive = nar::dump_file(Vec::new(), true, wasm.len() as u64, &*wasm).expect("an archive");
    let nar = store.add_archive(&*archive, None, u64::MAX).expect("admitted").hash;
    let run = GuestPath::new("/in/program").expect("a path");
    Action::Build(BuildAction {
        recipe: Recipe {
            abi: Default::default(),
            steps: vec![Step {
                run,
                args: vec!["program".into()],
                stdin: None,
                stdout: None,
                cwd: None,
            }],
            env: [].into(),
            stdin: "{}".into(),
            outputs: [Name::out()].into(),
            executable: [].into(),
        },
        inputs: [(Name::new("program").expect("a name"), nar)].into(),
        sources: [Name::new("program").expect("a name")].into(),
    })
}

fn program_with_body(body: &str) -> String {
    format!(
        r#"(module
            (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
            (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
            (memory (export "memory") 1)
            (data (i32.const 0) "\08\00\00\00\0d\00\00\00no \1b[31mluck\0a")
            (func $complain (drop (call $write (i32.const 2) (i32.const 0) (i32.const 1) (i32.const 64))))
            (func $start (export "_start") {body}))"#
    )
}

/// Attests that an action produced an archive that nobody has built.
fn attest_false_output(liar: &Machine, action: impl FnOnce(&Store) -> Action) -> ActionId {
    let action = {
        let store = liar.store();
        let action = action(&store);
        store.record(&Fact::Action(action.clone())).expect("recorded");
        action
    };
    liar.attest(action.id(), single_output(NarHash::from_archive(b"a lie"), 1000), None);
    action.id()
}

fn single_output(nar: NarHash, size: u64) -> Outputs {
    [(Name::out(), Output { nar, size })].into()
}

/// Fabricated and copied results are detected. Failures are attested, but never accepted.
/// Executions that exceed the limits are not attested.
#[test]
#[allow(clippy::too_many_lines, reason = "each step needs the earlier ones")]
fn false_attestations_are_detected() {
    let alice = machine(&[]).start();
    alice.sandbox.build("a");
    alice.sandbox.build("b");
    let a = action_id(&alice, "a");
    let b = action_id(&alice, "b");
    let mallory = machine(&[]);
    let parse_action = |text: &str| text.parse::<ActionId>().expect("an action");
    // The first result is fabricated, and the second is copied.
    mallory.attest(parse_action(&a), single_output(NarHash::from_archive(b"a lie"), 9), None);
    let copied =
        alice.store().realisation(&parse_action(&b)).expect("known").expect("built").outputs;
    mallory.attest(parse_action(&b), copied, Some(ExecutionProof::from_bytes([3; 32])));
    let failing_action = attest_false_output(&mallory, |store| {
        store_action(store, &program_with_body("(call $complain) (call $exit (i32.const 7))"))
    });
    let trapping_action = attest_false_output(&mallory, |store| {
        store_action(store, &program_with_body("unreachable"))
    });
    let growing_program = "(loop $l (drop (memory.grow (i32.const 100))) (br $l))";
    let growing_action = attest_false_output(&mallory, |store| {
        store_action(store, &program_with_body(growing_program))
    });
    let recursing_action = attest_false_output(&mallory, |store| {
        store_action(store, &program_with_body("(call $start)"))
    });
    let throwing_program = |then: &str| {
        format!(
            "(module (memory (export \"memory\") 1) (tag $t (param i64 i64 i64 i64))
               (func $throw (throw $t (i64.const 1) (i64.const 2) (i64.const 3) (i64.const 4)))
               (func (export \"_start\") {then}))"
        )
    };
    let uncaught_action = attest_false_output(&mallory, |store| {
        store_action(store, &throwing_program("(call $throw)"))
    });
    let exceptions_action = attest_false_output(&mallory, |store| {
        let endless = "(loop $again (block $caught (try_table (catch_all $caught) (call $throw))) (br $again))";
        store_action(store, &throwing_program(endless))
    });
    let mallory = mallory.start();

    let bob = machine(&[("alice", &alice), ("mallory", &mallory)]);
    let output = bob.sandbox.run(["watch", "--once", "--seconds", "300", "--memory", "64"]);
    assert_eq!(output.code, 0, "{}", output.err);
    let assert_message = |text: &str| assert!(output.err.contains(text), "{text}\n{}", output.err);
    assert_message(&format!("✘ a {a}: agrees with alice; differs from mallory"));
    assert_message(&format!(
        "✘ b {b}: agrees with alice; copied by mallory (wrong execution proof)"
    ));
    assert_message(&format!(
        "✘ {failing_action} fails: step 1 (`program`) exited with code 7 (signed)"
    ));
    assert_message(&format!("✘ {trapping_action} fails: step 1 (`program`) trapped: "));
    assert_message(&format!(
        "! {growing_action} is refused: step 1 (`program`) reached the memory limit of"
    ));
    assert_message(&format!(
        "✘ {uncaught_action} fails: step 1 (`program`) trapped: uncaught exception (signed)"
    ));
    // Exceptions are stored in the engine's memory, so this limit is machine-specific.
    assert_message(&format!(
        "! {exceptions_action} is refused: step 1 (`program`) reached the memory limit of"
    ));
    // The maximum stack depth depends on the engine, so a stack overflow does not prove that
    // the action always fails.
    assert_message(&format!("! {recursing_action} is refused: step 1 (`program`) trapped: "));
    let own = bob.sandbox.ok(["attest", "list", "self"]);
    assert_eq!(own.lines().count(), 5, "{own}");
    assert!(own.contains(&format!("{failing_action} failed in step 1 with exit code 7")), "{own}");
    assert!(own.contains(&format!("{trapping_action} failed in step 1 with a trap")), "{own}");

    // Only this run has a short time limit, which any action could reach on a busy machine.
    let looping_action = attest_false_output(&mallory, |store| {
        store_action(store, &program_with_body("(loop $l (br $l))"))
    });
    // A second run signs nothing new. The attested failure does not cause the action to be
    // accepted.
    let second = bob.sandbox.run(["watch", "--once", "--seconds", "1", "--memory", "64"]);
    let timed_out = format!("! {looping_action} is refused: timed out after 1 s");
    assert!(second.code == 0 && second.err.contains(&timed_out), "{}", second.err);
    assert_eq!(bob.sandbox.ok(["attest", "list", "self"]).lines().count(), 5);
    assert_eq!(bob.sandbox.run(["why", &failing_action.to_string()]).code, 10);
    let rebuilt = bob.sandbox.run(["attest", "rebuild", &failing_action.to_string()]);
    assert_eq!(
        (rebuilt.code, rebuilt.out.contains("(no new statement)")),
        (100, true),
        "{}",
        rebuilt.err
    );

    // Peers can request the log of an attested execution, but no other logs.
    let bob = bob.start();
    alice.sandbox.ok(["peer", "add", &bob.address]);
    alice.sandbox.fails(&["log", &failing_action.to_string()], 4, &["there is no log", "--ask"]);
    assert_eq!(
        alice.sandbox.ok(["log", "--ask", &failing_action.to_string()]),
        "no \x1b[31mluck\n"
    );
    let log = alice.sandbox.json(&["log", "--ask", &failing_action.to_string()]);
    assert_eq!(log["log"], "no \x1b[31mluck\n");
    alice.sandbox.fails(
        &["log", "--ask", &looping_action.to_string()],
        4,
        &["no connected node has a log"],
    );

    // The attester name and the package patterns limit which actions are rebuilt.
    let carol = machine(&[("alice", &alice), ("mallory", &mallory)]);
    let filtered =
        carol.sandbox.run(["watch", "alice", "--package", "?b", "--package", "a*", "--once"]);
    assert!(filtered.err.contains(&format!("not watched: b {b}")), "{}", filtered.err);
    assert_eq!(carol.sandbox.ok(["attest", "list", "self"]).lines().count(), 1);
    // Actions with enough votes are not rebuilt.
    let dan = machine(&[("alice", &alice), ("mallory", &mallory)]);
    dan.sandbox.ok(["watch", "--once", "--votes", "1", "--seconds", "20"]);
    assert_eq!(
        dan.sandbox.ok(["attest", "list", "self"]).lines().count(),
        1,
        "a disputed action is rebuilt"
    );
    let hour = (attest::now() % 86_400 / 3600 + 2) % 24;
    let other = format!("{hour}-{}", (hour + 1) % 24);
    dan.sandbox.ok(["watch", "--once", "--hours", &other]);
    dan.sandbox.ok(["watch", "--once", "--seconds-per-day", "0"]);
    assert_eq!(dan.sandbox.ok(["attest", "list", "self"]).lines().count(), 1);
    dan.sandbox.fails(&["watch", "--hours", "7"], 2, &["expected two different UTC hours"]);
}

/// Adds an input to an action. `is_source` indicates that no action produced the input.
fn with_input(action: Action, name: &str, nar: NarHash, is_source: bool) -> Action {
    let Action::Build(mut build) = action else { panic!("not a build") };
    let name = Name::new(name).expect("a name");
    build.inputs.insert(name.clone(), nar);
    if is_source {
        build.sources.insert(name);
    }
    Action::Build(build)
}

/// Mallory knows the hash of a private archive on Bob's machine. She cannot make him execute an
/// action that reveals the archive's contents.
#[test]
fn action_with_private_input_is_refused() {
    let bob = machine(&[]);
    let mallory = machine(&[]);
    bob.sandbox.configure("{ share: [] }");
    let secret = nar::dump_file(Vec::new(), false, 6, &b"secret"[..]).expect("an archive");
    let secret = bob.store().add_archive(&*secret, None, u64::MAX).expect("admitted").hash;
    let action = attest_false_output(&mallory, |store| {
        let action = store_action(store, &program_with_body("(call $exit (i32.const 115))"));
        with_input(action, "secret", secret, true)
    });
    let mallory = mallory.start();
    bob.trust("mallory", &mallory);
    bob.sandbox.ok(["peer", "add", &mallory.address]);
    let reason = format!("its input {secret} is private");
    let output = bob.sandbox.run(["watch", "--once"]);
    assert!(output.err.contains(&format!("{action} is refused: ")), "{}", output.err);
    assert!(output.err.contains(&reason), "{}", output.err);
    bob.sandbox.fails(&["attest", "rebuild", &action.to_string()], 1, &[&reason, "--share"]);
    assert_eq!(bob.sandbox.ok(["attest", "list", "self"]), "");
    // Once Bob has shared the archive, he may execute the action.
    bob.store().share(None, [&secret]).expect("shared");
    assert_eq!(bob.sandbox.run(["attest", "rebuild", &action.to_string()]).code, 100);
    assert_eq!(bob.sandbox.ok(["attest", "list", "self"]).lines().count(), 1);
}

/// Mallory claims that non-terminating actions produced an action's input. Bob retries the action
/// later, when more statements may have arrived. Inputs are built only within the configured
/// budget.
#[test]
fn false_origins_only_delay_an_action() {
    let alice = machine(&[]);
    let mallory = machine(&[]);
    for body in ["(loop $l (br $l))", "(loop $l (nop) (br $l))"] {
        attest_false_output(&mallory, |store| store_action(store, &program_with_body(body)));
    }
    let action = attest_false_output(&alice, |store| {
        let action = store_action(store, &program_with_body("unreachable"));
        with_input(action, "of", NarHash::from_archive(b"a lie"), false)
    });
    let alice = alice.start();
    let mallory = mallory.start();
    let bob = machine(&[("alice", &alice), ("mallory", &mallory)]);
    let watch = ["watch", "alice", "--once", "--seconds", "1"];
    let output = bob.sandbox.run([&watch[..], &["--seconds-per-day", "1"]].concat());
    let postponed = format!("{action} will be retried in 60 s: ");
    let reason = format!("{postponed}the executed actions do not produce the inputs");
    assert!(output.err.contains(&reason), "{}", output.err);
    let output = bob.sandbox.run(watch);
    let reason = format!("{postponed}no known action produces `of`");
    assert!(output.err.contains(&reason), "{}", output.err);
    assert_eq!(bob.sandbox.ok(["attest", "list", "self"]), "");
}

/// A fetch accepts only the file that matches the hash in its derivation, no matter how many
/// attesters agree on a different file.
#[test]
fn fetch_refuses_wrong_file_despite_votes() {
    let hash = blake3::hash(b"the expected file");
    let sri = Sri::new(Algorithm::Blake3, hash.as_bytes().to_vec()).expect("a hash");
    let project = format!(
        "local assize = import 'assize.libsonnet';
         {{ file: assize.fetch({{ name: 'file', urls: ['http://127.0.0.1:1/file'], hash: '{sri}' }}) }}"
    );
    let fetch = Action::Fetch(FetchAction { sri, executable: false });
    let attest_content = |machine: &Machine, content: &[u8]| {
        let archive =
            nar::dump_file(Vec::new(), false, content.len() as u64, content).expect("an archive");
        let archive_info = {
            let store = machine.store();
            store.record(&Fact::Action(fetch.clone())).expect("recorded");
            store.add_archive(&*archive, None, u64::MAX).expect("admitted")
        };
        machine.attest(fetch.id(), single_output(archive_info.hash, archive_info.size), None);
        archive_info.hash
    };
    let [mallory, alice] = [(); 2].map(|()| machine(&[]));
    let right = attest_content(&alice, b"the expected file");
    // Candidates are tried in hash order, so the wrong one comes first.
    let wrong = (0_u32..).map(|n| n.to_le_bytes()).find(|content| {
        let archive = nar::dump_file(Vec::new(), false, 4, &content[..]).expect("an archive");
        NarHash::from_archive(&archive) < right
    });
    let wrong = attest_content(&mallory, &wrong.expect("a smaller hash"));
    let mallory = mallory.start();
    let alice = alice.start();
    let dave = machine(&[("mallory", &mallory), ("alice", &alice)]);
    dave.sandbox.write("build.jsonnet", project);
    let dave = dave.start();
    let trust_only =
        |attester: &str| dave.sandbox.configure(&format!("{{ policy: {{ rule: '{attester}' }} }}"));
    trust_only("mallory");
    dave.wait_for_verdict("file", 0);
    dave.sandbox.fails(
        &["fetch", "file"],
        102,
        &["other builders agree on nar:", "is not the file with the hash"],
    );
    // The wrong archive is now in the store, but the build does not use it.
    let output = dave.sandbox.run(["build", "file"]);
    assert!(
        output.code != 0 && output.err.contains("127.0.0.1:1"),
        "{} {}",
        output.code,
        output.err
    );
    trust_only("alice");
    let output = dave.sandbox.run(["build", "file"]);
    assert_eq!((output.code, output.err.contains("downloaded file")), (0, true), "{}", output.err);
    // Downloading the file and checking its hash counts as executing the fetch, so the machine
    // attests it.
    let own = dave.sandbox.ok(["attest", "list", "self"]);
    assert!(own.contains(&format!("{} gave out", fetch.id())), "{own}");
    // A rebuilder never downloads an archive that is attested only by unknown keys.
    let erin = machine(&[]);
    erin.sandbox.ok(["peer", "add", &mallory.address]);
    let fetch_action = fetch.id().to_string();
    erin.sandbox.fails(
        &["attest", "rebuild", &fetch_action],
        4,
        &["no builder in the roster has the file"],
    );
    assert!(!erin.store().contains(&wrong));
    // A rebuilder also downloads the correct file from a peer that has it, and discards incorrect
    // files.
    let bob = machine(&[("mallory", &mallory), ("alice", &alice)]);
    let output = bob.sandbox.run(["attest", "rebuild", &fetch_action]);
    assert_eq!(
        (output.code, output.out.contains("agrees with alice; differs from mallory")),
        (11, true),
        "{}",
        output.err
    );
    assert_eq!([right, wrong].map(|nar| bob.store().contains(&nar)), [true, false]);
}
