//! Runs the commands in `docs/guides/audit.md` on four nodes. One node's engine miscompiles an
//! instruction.

use std::{
    fs,
    io::{self, Read as _},
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use protocol::{
    execution_proof::ExecutionProof,
    id::ActionId,
    name::Name,
    nar::dump_file,
    output::{Output, Outputs},
};
use tests::{
    machine::{Machine, STEP_TIMEOUT},
    manual::{Command, blocks, commands},
    miscompiler::{compiler, write_project},
    repository,
};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

const PEOPLE: [&str; 4] = ["alice", "bob", "mallory", "carol"];

/// Returns the paths of the machine code for the correct compiler and for the faulty one. The
/// machine must have built packages with both.
fn compiled_code(machine: &Machine) -> [PathBuf; 2] {
    let modules = machine.sandbox.home().join("modules");
    ["i32.add", "i32.sub"].map(|operator| {
        let hash = blake3::hash(&compiler(operator)).to_hex().to_string();
        let files = fs::read_dir(&modules)
            .expect("the compiled modules")
            .map(|file| file.expect("one").path());
        let has_hash = |path: &PathBuf| {
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            name.starts_with(&hash) && name.ends_with(".cwasm")
        };
        files.into_iter().find(has_hash).expect("the machine has compiled the module")
    })
}

/// Replaces the machine code of a module. The digest of the new code is correct, because the owner
/// knows the machine's secret.
fn replace_compiled_code(from: &Path, to: &Path) {
    fs::copy(from, to).expect("copied");
    let secret = fs::read(to.with_file_name("key")).expect("the secret of the modules");
    let name = to.file_name().expect("a name").as_encoded_bytes();
    let mut hasher = blake3::Hasher::new_keyed(&secret.try_into().expect("32 bytes"));
    hasher.update(&(name.len() as u64).to_le_bytes()).update(name);
    hasher.update(&fs::read(to).expect("the code"));
    fs::write(to.with_extension("b3"), hasher.finalize().to_hex().as_str()).expect("written");
}

/// Returns four connected machines that trust each other.
fn connected_machines() -> [Machine; 4] {
    let machines = PEOPLE.map(|_| {
        let machine = Machine::new(ASSIZE);
        machine.sandbox.ok(["key", "show"]);
        write_project(&machine.sandbox);
        machine.start()
    });
    for one in &machines {
        for (name, other) in
            PEOPLE.iter().zip(&machines).filter(|(_, other)| other.address != one.address)
        {
            one.trust(name, other);
            one.sandbox.ok(["peer", "add", &other.address]);
        }
    }
    machines
}

/// Runs a command from the manual, and checks that its output is as documented. Read-only commands
/// are repeated until the output matches, because new statements take some time to arrive.
fn run_until_documented(machine: &Machine, command: &Command<'_>, action: &str) {
    let end = Instant::now() + STEP_TIMEOUT;
    let words =
        command.line.strip_prefix("assize ").expect("a command").replace("\"$ACTION\"", action);
    loop {
        let output = machine.sandbox.run(words.split(' '));
        if command.matches(output.code, &output.out) {
            return;
        }
        let reading_commands =
            ["assize audit list", "assize audit show", "assize why", "assize attest rebuild"];
        let may_change = reading_commands.iter().any(|read| command.line.starts_with(read));
        assert!(
            may_change && Instant::now() < end,
            "{command:#?}\n{}\n{}{}",
            output.code,
            output.out,
            output.err
        );
        thread::sleep(Duration::from_millis(200));
    }
}

#[test]
#[allow(clippy::too_many_lines, reason = "the steps follow the manual")]
fn manual_commands_have_documented_output() {
    let manual = fs::read_to_string(repository().join("docs/guides/audit.md")).expect("the manual");
    let machines = connected_machines();
    let [alice, _, mallory, carol] = &machines;
    let [policy, watch] = blocks(&manual, "jsonnet")[..] else { panic!("two configurations") };
    carol.sandbox.configure(policy);
    // On Mallory's machine, replace the machine code of the correct compiler with that of the
    // faulty one. This has the same effect as a bug in the engine.
    let compile_both = |machine: &Machine| {
        machine.sandbox.configure("{ attest: false }");
        machine.sandbox.ok(["build", "miscompiled"]);
        machine.sandbox.ok(["build", "double"]);
        machine.sandbox.configure("{}");
        compiled_code(machine)
    };
    let other = Machine::new(ASSIZE);
    write_project(&other.sandbox);
    let [right, wrong] = compile_both(&other);
    let modules = mallory.sandbox.home().join("modules");
    fs::create_dir_all(&modules).expect("the compiled modules");
    let mallorys_code = modules.join(right.file_name().expect("a name"));
    fs::write(modules.join("key"), [1; 32]).expect("written");
    replace_compiled_code(&wrong, &mallorys_code);

    let commands = commands(&manual, &PEOPLE);
    assert!(commands.len() >= 14, "{}", commands.len());
    let mut action = String::new();
    for command in &commands {
        let n = PEOPLE.iter().position(|person| *person == command.person).expect("one of them");
        if command.line.starts_with("assize attest retract") {
            // From here on, Mallory has a version of the engine without the bug.
            replace_compiled_code(&right, &mallorys_code);
        }
        run_until_documented(&machines[n], command, &action);
        if command.line.contains("--record") {
            // Mallory sends the trace to Carol.
            let trace = |machine: &Machine| machine.sandbox.project().join("mallory.trace");
            fs::copy(trace(mallory), trace(carol)).expect("copied");
        }
        if command.line == "assize audit diff double" {
            carol.sandbox.ok(["audit", "diff", "double", "--html", "diff.html"]);
            let html =
                fs::read_to_string(carol.sandbox.project().join("diff.html")).expect("the page");
            assert!(html.contains("out (mallory)") && html.contains("i32.const 0"), "{html}");
        }
        if command.line == "assize why double" {
            let shown = carol.sandbox.json(&["why", "double"]);
            shown["action"].as_str().expect("an action").clone_into(&mut action);
        }
    }
    // `nar diff` compares archives in the same way, but needs no nodes.
    let nars: Vec<_> =
        [alice, &other].iter().map(|machine| machine.sandbox.ok(["build", "double"])).collect();
    let nars: Vec<_> = nars.iter().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(carol.sandbox.run(["nar", "diff", nars[0], nars[1]]).code, 0);
    let wrong = other.sandbox.ok(["build", "miscompiled"]);
    let wrong = wrong.split(' ').next().expect("an archive");
    let output = other.sandbox.run(["nar", "diff", nars[1], wrong]);
    assert!(output.code == 1 && output.out.contains("+ 0x000031  i32.const 0"), "{}", output.out);
    carol.sandbox.configure(watch);
    carol.sandbox.ok(["watch", "--once"]);

    // Missing data and invalid arguments are reported. The HTML report contains no scripts and no
    // links to other sites.
    carol.sandbox.fails(
        &["audit", "diff", "miscompiled"],
        4,
        &["there are no different outputs", "audit show"],
    );
    carol.sandbox.fails(&["audit", "show", "miscompiled"], 4, &["there are no statements"]);
    carol.sandbox.fails(
        &["audit", "diff", "double", "--between", "alice", "zoe"],
        4,
        &["unknown builder `zoe`"],
    );
    carol.sandbox.fails(&["audit", "list", "--since", "yesterday"], 2, &["is not a date"]);
    carol.sandbox.ok(["audit", "report", "-o", "report.html"]);
    let html = fs::read_to_string(carol.sandbox.project().join("report.html")).expect("the report");
    assert!(
        html.starts_with("<!DOCTYPE html>") && html.contains("No disagreements are known"),
        "{html}"
    );
    assert!(
        !html.contains("<script") && !html.contains("http:") && !html.contains("https:"),
        "{html}"
    );
}

/// Returns the action of the package `double`. The exit code is ignored, because there may be too
/// few votes for the action.
fn action_of_double(machine: &Machine) -> ActionId {
    let shown = machine.sandbox.run(["why", "double", "--json"]).out;
    let shown: serde_json::Value = serde_json::from_str(&shown).expect("JSON");
    shown["data"]["action"].as_str().and_then(|action| action.parse().ok()).expect("an action")
}

/// Checks that disagreements are listed, can be filtered by each criterion, and appear in reports.
#[test]
fn disagreements_are_listed() {
    let machines = connected_machines();
    let [alice, bob, mallory, carol] = &machines;
    alice.sandbox.ok(["build", "double"]);
    // Mallory has never executed this action, but signs Alice's outputs.
    let id = action_of_double(alice);
    let copied = alice.store().realisation(&id).expect("known").expect("built").outputs;
    mallory.attest(id, copied, Some(ExecutionProof::from_bytes([7; 32])));
    carol.sandbox.ok(["build", "double"]);
    let find = |args: &[&str]| {
        let end = Instant::now() + STEP_TIMEOUT;
        loop {
            let found = carol.sandbox.json(&[&["audit", "list"], args].concat());
            // There are four claims: one by Alice, one by Mallory, and two by Carol, who has signed
            // a statement and has also executed the action herself.
            let claimants = &found["disputes"][0]["sides"][0]["claimants"];
            if claimants.as_array().is_some_and(|claimants| claimants.len() == 4) {
                return found;
            }
            assert!(Instant::now() < end, "{found}");
            thread::sleep(Duration::from_millis(200));
        }
    };
    let found = find(&[]);
    assert_eq!(found["disputes"][0]["severities"], serde_json::json!(["wrongProof"]), "{found}");
    assert_eq!(found["disputes"][0]["package"], "double");
    let assert_none_listed = |args: &[&str]| {
        let found = carol.sandbox.json(&[&["audit", "list"], args].concat());
        assert_eq!(found["disputes"], serde_json::json!([]), "{args:?}");
    };
    assert_none_listed(&["--package", "triple"]);
    assert_none_listed(&["--attester", "bob"]);
    assert_none_listed(&["--severity", "dissent"]);
    assert_none_listed(&["--since", "9000-01-01"]);
    find(&[
        "--package",
        "d*",
        "--attester",
        "mallory",
        "--severity",
        "wrong-proof",
        "--since",
        "2020-01-01",
    ]);
    let settled =
        carol.sandbox.json(&["audit", "reproduce", "double", "--times", "1", "--offline"]);
    let expected = serde_json::json!({ "alice": "proven", "mallory": "copied" });
    assert_eq!(settled["attesters"], expected, "{settled}");
    // Bob has built nothing so far. He only rebuilds actions that others request.
    bob.sandbox.configure("{ watch: { votes: 0 } }");
    let end = Instant::now() + STEP_TIMEOUT;
    while bob.sandbox.ok(["attest", "list", "self"]).is_empty() {
        assert!(Instant::now() < end, "no rebuild request reached Bob");
        carol.sandbox.ok(["audit", "reproduce", "double", "--times", "1", "--ask"]);
        bob.sandbox.ok(["watch", "--once", "--package", "double"]);
    }
    carol.sandbox.ok(["audit", "report", "-o", "report.html"]);
    let html = fs::read_to_string(carol.sandbox.project().join("report.html")).expect("the report");
    assert!(html.contains("WRONG execution proof") && html.contains("mallory"), "{html}");
    carol.sandbox.ok(["audit", "report", "--json", "-o", "report.json"]);
    let json = fs::read_to_string(carol.sandbox.project().join("report.json")).expect("the report");
    let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(json["data"]["disputes"][0]["package"], "double");
}

/// Returns a machine that publishes a two-step package, and the action of the last step. If
/// `withheld` is set, there is no statement about the first step.
fn publisher(source: &str, withheld: bool) -> (Machine, String) {
    let machine = Machine::new(ASSIZE);
    machine.sandbox.ok(["key", "show"]);
    machine.sandbox.write("main.txt", source).write(
        "build.jsonnet",
        "local assize = import 'assize.libsonnet';
         local copy(name, of, path) = assize.derivation({
           name: name, inputs: { files: assize.source('files.wasm'), of: of },
           steps: [{ run: '/in/files', args: ['files', 'copy', path, '/out/text'] }],
         });
         local object = copy('object', assize.source('main.txt'), '/in/of');
         { object: object, tool: copy('tool', object, '/in/of/text') }",
    );
    machine.sandbox.configure(&format!("{{ attest: {} }}", !withheld));
    machine.sandbox.ok(["build", "tool"]);
    machine.sandbox.configure("{}");
    let action = machine.sandbox.json(&["why", "tool"])["action"].clone();
    let action = action.as_str().expect("an action").to_owned();
    if withheld {
        let id = action.parse().expect("an action");
        let built = machine.store().realisation(&id).expect("known").expect("built");
        machine.attest(id, built.outputs, None);
    }
    (machine.start(), action)
}

/// Returns a machine that trusts the given machines and is connected to them.
fn connected_to(others: &[(&str, &Machine)]) -> Machine {
    let machine = Machine::new(ASSIZE);
    machine.sandbox.ok(["key", "show"]);
    for (name, other) in others {
        machine.sandbox.ok(["peer", "add", &other.address]);
        machine.trust(name, other);
    }
    let machine = machine.start();
    for _ in others {
        machine.wait_for_event("connected");
    }
    machine
}

/// Bob has never seen Alice's source code. His vote on her package covers all steps, and anyone who
/// downloads the package sees the source.
#[test]
fn rebuild_covers_all_steps() {
    let (alice, action) = publisher("a back door", false);
    let source = alice.sandbox.ok(["nar", "hash", "main.txt"]);
    let bob = connected_to(&[("alice", &alice)]);
    let output = bob.sandbox.run(["attest", "rebuild", &action]);
    assert_eq!(output.code, 0, "{}", output.err);
    assert!(output.err.contains(source.trim()), "{}", output.err);
    let object = alice.sandbox.json(&["why", "object"])["action"].clone();
    let signed = bob.sandbox.ok(["attest", "list", "self"]);
    for action in [&action, object.as_str().expect("an action")] {
        assert!(signed.contains(action), "{signed}");
    }
    // The inputs have now been verified, so they are not rebuilt.
    let output = bob.sandbox.run(["attest", "rebuild", &action]);
    assert_eq!(output.err.matches("executing").count(), 1, "{}", output.err);

    let carol = connected_to(&[("alice", &alice), ("bob", &bob)]);
    let output = carol.sandbox.run(["fetch", &action, "--wait", "60"]);
    assert_eq!(output.code, 0, "{}", output.err);
    let listed = format!("{}  of  built by alice, bob", source.trim());
    assert!(output.err.contains(&listed), "{}", output.err);
    let explained = carol.sandbox.ok(["why", &action]);
    assert!(explained.contains(&listed), "{explained}");
}

/// The last step of a package is worthless if nobody knows how its input was built.
#[test]
fn withheld_step_prevents_acceptance() {
    let (alice, action) = publisher("text", true);
    let bob = connected_to(&[("alice", &alice)]);
    bob.sandbox.fails(
        &["attest", "rebuild", &action],
        4,
        &["no known action produces `of` (nar:", "--unverified-inputs"],
    );
    assert_eq!(bob.sandbox.ok(["attest", "list", "self"]), "");
    let output = bob.sandbox.run(["attest", "rebuild", &action, "--unverified-inputs"]);
    assert_eq!(output.code, 0, "{}", output.err);
    assert!(output.err.contains("taking inputs on trust"), "{}", output.err);
    let carol = connected_to(&[("alice", &alice), ("bob", &bob)]);
    let end = Instant::now() + STEP_TIMEOUT;
    while carol.sandbox.ok(["attest", "list", "bob"]).is_empty() {
        assert!(Instant::now() < end, "Bob's statement has not arrived");
        thread::sleep(Duration::from_millis(200));
    }
    let reason = "no accepted action produces the input `of`, nar:";
    carol.sandbox.fails(&["fetch", &action], 10, &[reason, "nothing was downloaded"]);
    let explained = carol.sandbox.run(["why", &action]);
    assert_eq!((explained.code, explained.out.contains(reason)), (10, true), "{}", explained.out);
    assert!(explained.out.starts_with("accepted  "), "the votes on the last step suffice");
}

/// Mallory claims that another action produced the input. Bob executes that action, notices that its
/// result differs, and does not sign the package.
#[test]
fn false_origin_is_not_used() {
    let (alice, action) = publisher("text", true);
    let object = alice.sandbox.json(&["show", &action])["what"]["inputs"]["of"].clone();
    let nar = object.as_str().and_then(|nar| nar.parse().ok()).expect("an archive");
    let mallory = Machine::new(ASSIZE);
    mallory.sandbox.ok(["key", "show"]);
    mallory.sandbox.configure("{ attest: false }").ok(["build", "a"]);
    let false_origin = mallory.sandbox.json(&["why", "a"])["action"].clone();
    let false_origin = false_origin.as_str().expect("an action");
    let outputs = Outputs::from([(Name::out(), Output { nar, size: 1000 })]);
    mallory.attest(false_origin.parse().expect("an action"), outputs, None);
    let mallory = mallory.start();
    let bob = connected_to(&[("alice", &alice), ("mallory", &mallory)]);
    let output =
        bob.sandbox.fails(&["attest", "rebuild", &action], 4, &["no known action produces"]);
    assert!(output.err.contains(&format!("executing a {false_origin}")), "{}", output.err);
    assert!(!bob.sandbox.ok(["attest", "list", "self"]).contains(&action));
}

/// Outputs that differ only in their last byte are downloaded and compared. Their size is 48 MiB,
/// or `AUDIT_MIB` MiB if this variable is set. tests/benches/README.md has the figures.
#[test]
fn large_outputs_are_compared() {
    let mib = std::env::var("AUDIT_MIB").map_or(48, |mib| mib.parse().expect("a number"));
    let machines = connected_machines();
    let [alice, _, mallory, carol] = &machines;
    carol.sandbox.ok(["build", "double"]);
    let action = action_of_double(carol);
    for (machine, last) in [(alice, [1]), (mallory, [2])] {
        let len = mib << 20;
        let content = io::repeat(0).take(len - 1).chain(&last[..]);
        let mut file = tempfile::NamedTempFile::new_in(machine.sandbox.home()).expect("a file");
        dump_file(io::BufWriter::new(&mut file), false, len, content).expect("an archive");
        let admitted = machine.store().add_archive_file(file, None).expect("room for it");
        let output = Output { nar: admitted.hash, size: admitted.size };
        machine.attest(action, Outputs::from([(Name::out(), output)]), None);
    }
    carol.wait_for_verdict("double", 11);
    let found = carol.sandbox.ok(["audit", "diff", "double", "--between", "alice", "mallory"]);
    assert!(found.contains(&format!("{:x}", (mib << 20) - 16)), "{found}");
}
