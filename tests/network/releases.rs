//! Tests of releases, with honest and lying publishers. `tests/packages/set/` runs
//! docs/guides/publish.md.

use node::{attest, key::Keys};
use protocol::{output::Output, release::Release, statement::Body};
use tests::machine::Machine;

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

fn machine() -> Machine {
    let machine = Machine::new(ASSIZE);
    machine.sandbox.configure("{ share: [], network: { mdns: false } }");
    machine
}

/// Publishes a version of `tool`, which exits with `code`. Returns the entry of the release.
fn publish(machine: &Machine, version: &str, code: i32) -> String {
    let program = format!(
        r#"(module (import "wasi_snapshot_preview1" "proc_exit" (func (param i32)))
             (memory (export "memory") 1) (func (export "_start") (call 0 (i32.const {code}))))"#
    );
    let sandbox = machine.sandbox.write_program("tool", &wat::parse_str(program).unwrap());
    sandbox.json(&["publish", "--version", version])["seq"].to_string()
}

fn follow(machine: &Machine, name: &str, publisher: &Machine) {
    machine.trust(name, publisher);
    machine.sandbox.ok(["peer", "add", &publisher.address]);
}

/// Signs a changed copy of the release in `entry`.
fn forge(machine: &Machine, entry: &str, version: &str, change: impl FnOnce(&mut Release)) {
    let store = machine.store();
    let key = Keys::new(store.home()).load().unwrap().unwrap();
    let signed = store.statements(&key.attester(), entry.parse().unwrap()).next().unwrap().unwrap();
    let Body::Release(mut release) = signed.statement().body.clone() else { panic!("{signed:?}") };
    release.version = version.parse().unwrap();
    change(&mut release);
    store.append_signed(&key, attest::now(), [Body::Release(release)]).unwrap();
}

#[test]
fn upgrade_follows_highest_valid_version() {
    let alice = machine().start();
    let bob = machine();
    let runs =
        |command: &str| bob.sandbox.script(&format!("assize {command} >&2; tool || echo $?"));
    publish(&alice, "1.9", 9);
    alice.sandbox.fails(&["publish", "--version", "1.9"], 1, &["already published"]);
    bob.sandbox.fails(&["install", "alice/tool"], 4, &["not in your roster"]);
    follow(&bob, "alice", &alice);
    // Only a rule that names the publisher applies to a release.
    for (name, code) in [("alice+tool", 0), ("tool", 10)] {
        bob.sandbox.write("policy.json", format!(r#"{{"preset": "majority", "overrides": [{{"package": "{name}", "rule": "alice"}}]}}"#));
        assert_eq!(bob.sandbox.run(["verify", "alice/tool", "--policy", "policy.json"]).code, code);
    }
    assert_eq!(runs("install alice/tool"), "9\n");
    let entry = publish(&alice, "1.10", 10);
    publish(&alice, "2.0-rc.1", 20);
    publish(&alice, "1.2", 2);
    forge(&alice, &entry, "1.9", |_| {});
    alice.sandbox.ok(["store", "gc"]);
    assert_eq!(runs("upgrade"), "10\n");
    alice.sandbox.ok(["attest", "retract", &entry]);
    forge(&alice, &entry, "1.10", |_| {});
    assert_eq!(runs("upgrade"), "9\n");
    assert_eq!(runs("install alice/tool@1.2 >&2; assize upgrade"), "2\n");
    assert_eq!(bob.sandbox.run(["shell", "alice/tool@2.0-rc.1", "--", "tool"]).code, 20);
}

#[test]
fn lying_publisher_is_refused() {
    let alice = machine().start();
    let bob = machine();
    let entry = publish(&alice, "1", 0);
    follow(&bob, "alice", &alice);
    forge(&alice, &entry, "2", |release| release.package.as_mut().unwrap().output = release.source);
    for command in ["install", "verify"] {
        bob.sandbox.fails(&[command, "alice/tool"], 102, &["not built from its sources"]);
    }
    // These sources would make Bob evaluate his own project.
    let own = bob.sandbox.project();
    alice
        .sandbox
        .script(&format!("mkdir t; ln -s {} t/project; assize nar dump t > t.nar", own.display()));
    let archive = std::fs::read(alice.sandbox.project().join("t.nar")).unwrap();
    let added = alice.store().add_archive(&archive[..], None, 1 << 20).unwrap();
    alice.store().share(None, [&added.hash]).unwrap();
    forge(&alice, &entry, "3", |release| {
        release.source = Output { nar: added.hash, size: added.size }
    });
    bob.sandbox.fails(&["build", "alice/tool"], 1, &["does not belong"]);
    forge(&alice, &entry, "4", |release| {
        release.source = Output { nar: protocol::id::NarHash::from_archive(b""), size: u64::MAX };
        release.description = "\u{1b}[2J\nlua".into();
    });
    bob.sandbox.fails(&["install", "alice/tool"], 1, &["512.0 MiB"]);
    assert!(!bob.sandbox.ok(["search", "alice/"]).trim_end().contains(char::is_control));
    assert_eq!(bob.sandbox.ok(["list"]), "");
}

#[test]
fn only_builders_of_all_steps_have_reproduced() {
    let alice = machine().start();
    alice.sandbox.ok(["publish", "small", "--version", "1"]);
    let lazy = machine().start();
    let watcher = machine().with_flag("--watch");
    let user = machine();
    follow(&watcher, "alice", &alice);
    let watcher = watcher.start();
    follow(&lazy, "alice", &alice);
    lazy.sandbox.configure("{ policy: 'one' }");
    lazy.wait_for_verdict("alice/small", 0);
    lazy.sandbox.ok(["build", "--share", "--rebuild", "alice/small"]);
    for (name, other) in [("alice", &alice), ("lazy", &lazy), ("watcher", &watcher)] {
        follow(&user, name, other);
    }
    user.sandbox.configure("{ policy: { rule: 'watcher' }, network: { mdns: false } }");
    user.wait_for_verdict("alice/small", 0);
    assert_eq!(user.sandbox.run(["verify", "alice/small", "--policy", "majority"]).code, 10);
    // The package only copies a binary file.
    let said = user.sandbox.ok(["verify", "alice/small"]);
    assert!(said.contains("repeated by alice, watcher, with 1 input"), "{said}");
    assert!(said.contains("large.bin") && !said.contains("from source"), "{said}");
}

#[test]
fn release_file_needs_known_key_and_intact_content() {
    let alice = machine();
    let bob = machine();
    let old_key = alice.key();
    alice.sandbox.ok(["key", "rotate"]);
    let entry = publish(&alice, "1", 7);
    let to = bob.sandbox.project().display().to_string();
    alice.sandbox.script(&format!("assize release tool -o {to}/t.assize"));
    bob.sandbox.configure("{ policy: 'one' }").fails(
        &["install", "t.assize"],
        4,
        &["not in your roster"],
    );
    bob.sandbox.ok(["trust", "add", "alice", &old_key]);
    assert_eq!(bob.sandbox.shell("assize install t.assize && assize upgrade && tool").code, 7);
    assert_eq!(bob.sandbox.ok(["store", "ls"]), "");
    for (damage, code) in [
        ("echo >> output/bin/tool.wasm; sha256sum output/bin/* > SHA256SUMS", 102),
        ("echo >> source/project/build.jsonnet", 102),
        ("mv output ../moved; ln -s $PWD/../moved output", 102),
        ("echo >> SHA256SUMS", 102),
        ("sed -i s/tool/fool/ evidence", 13),
        ("touch README", 1),
    ] {
        bob.sandbox.script(&format!(
            "assize nar restore t.assize x; (cd x; {damage}); assize nar dump x > x.assize; rm -r x"
        ));
        bob.sandbox.fails(&["verify", "x.assize"], code, &["cannot use `x.assize`"]);
    }
    // Evidence in the store takes precedence: first against the vote, then against the release.
    for (retracted, code) in [("0", 10), (&entry, 13)] {
        alice.sandbox.script(&format!(
            "assize attest retract {retracted}; assize attest export -o {to}/feed"
        ));
        assert_eq!(
            bob.sandbox.shell("assize attest import feed; assize verify t.assize").code,
            code
        );
    }
}

#[test]
fn only_used_files_are_published() {
    let alice = machine();
    let sandbox =
        alice.sandbox.write("src/a", "").write("src/key", "").write("src/.env", "").write(
            "build.jsonnet",
            "local assize = import 'assize.libsonnet';
         assize.run({ name: 'x', version: '1', tool: assize.source('files.wasm'),
                      args: [assize.source('large.bin').path, importstr 'src/a'],
                      inputs: { src: assize.source('src', ['key', '.env']) } })",
        );
    assert_eq!(
        sandbox.ok(["publish", "--dry-run"]),
        "project/build.jsonnet\nproject/files.wasm\nproject/src/a\n"
    );
    let set = sandbox.ok(["publish", "--set", "x", "--version", "1", "--dry-run"]);
    assert!(set.contains("src/key") && !set.contains(".env"), "{set}");
    sandbox.fails(&["publish"], 100, &[]);
    sandbox.write("src/.netrc", "").fails(&["publish"], 1, &["src/.netrc"]);
    assert_eq!(sandbox.script("ls $ASSIZE_HOME/shared"), "");
}

#[test]
fn published_set_is_pinned_by_key() {
    let alice = machine().start();
    let bob = machine();
    let carol = machine();
    let publish = |n: &str| {
        alice.sandbox.write("set/build.jsonnet", n).ok([
            "publish",
            "-f",
            "set",
            "--set",
            "s",
            "--version",
            n,
        ]);
    };
    publish("1");
    follow(&bob, "alice", &alice);
    follow(&carol, "upstream", &alice);
    bob.sandbox.fails(&["install", "alice/s"], 2, &["`assize add s alice/s`"]);
    bob.sandbox.write("build.jsonnet", "{ s: import '@s' }").ok(["add", "s", "alice/s"]);
    publish("2");
    let script = format!(
        "cd {}; assize eval s; assize update >&2; assize eval s",
        bob.sandbox.project().display()
    );
    assert_eq!(carol.sandbox.script(&script), "1\n2\n");
}
