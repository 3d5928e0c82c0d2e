//! Runs the commands in `docs/guides/trust.md` for three people, each with their own store, and
//! tests the other key and trust commands.

use std::{collections::BTreeMap, fs, path::PathBuf, process::Command};

use protocol::{
    evidence::{self, Evidence, UnverifiedEvidence},
    id::{ActionId, NarHash, StatementId},
    key::{AttesterKey, SigningKey, parse_secret},
    name::Name,
    output::Output,
    statement::{Attestation, Body, Platform, Signed, Statement},
};
use tests::{
    manual::{blocks, commands},
    repository,
};

/// A directory with the project and a store for each person.
struct Workspace {
    dir: tempfile::TempDir,
}

/// The output of a command.
struct CommandOutput {
    code: i32,
    out: String,
    err: String,
}

impl Workspace {
    fn new(project: &str) -> Self {
        let workspace = Self { dir: tempfile::tempdir().unwrap() };
        fs::write(workspace.path("build.jsonnet"), project).unwrap();
        for tool in ["files.wasm", "unpack.wasm"] {
            fs::copy(repository().join("packages/stage0/seeds").join(tool), workspace.path(tool))
                .unwrap();
        }
        workspace
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Runs a shell command with a person's store.
    fn shell(&self, person: &str, line: &str) -> CommandOutput {
        let script = format!("assize() {{ \"$ASSIZE\" \"$@\"; }}\n{line}");
        let output = Command::new("sh")
            .args(["-c", &script])
            .current_dir(self.dir.path())
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("HOME", self.path("home"))
            .env("ASSIZE", env!("CARGO_BIN_EXE_assize"))
            .env("ASSIZE_HOME", self.path(person))
            .env("ASSIZE_CACHE", self.path("cache"))
            .env(platform::process::STRICT, "1")
            .output()
            .unwrap();
        CommandOutput {
            code: output.status.code().unwrap_or(-1),
            out: String::from_utf8(output.stdout).unwrap(),
            err: String::from_utf8(output.stderr).unwrap(),
        }
    }

    #[track_caller]
    fn ok(&self, person: &str, line: &str) -> String {
        let output = self.shell(person, line);
        assert_eq!(output.code, 0, "{person}$ {line}\n{}{}", output.out, output.err);
        output.out
    }

    fn key(&self, person: &str) -> SigningKey {
        parse_secret(
            fs::read_to_string(self.path(person).join("keys/attester")).unwrap().trim_end(),
        )
        .unwrap()
    }

    /// Reads the statements in an evidence file.
    fn statements(&self, file: &str) -> Vec<Signed> {
        let bytes = fs::read(self.path(file)).unwrap();
        let items = evidence::read(&bytes).unwrap();
        let item = |item: UnverifiedEvidence| match item.verify().unwrap() {
            Evidence::Statement(signed) => Some(signed),
            _ => None,
        };
        items.filter_map(|read| item(read.unwrap())).collect()
    }

    fn write(&self, file: &str, statements: &[Signed]) {
        let items = statements.iter().map(|signed| Evidence::Statement(signed.clone()).to_bytes());
        fs::write(
            self.path(file),
            [evidence::MAGIC.to_vec()].into_iter().chain(items).collect::<Vec<_>>().concat(),
        )
        .unwrap();
    }

    /// Attests that an action produced a fabricated output. The statement is added to the feed in
    /// `file`, or replaces its last entry if `replace_last` is set.
    fn forge(&self, person: &str, action: ActionId, file: &str, replace_last: bool) {
        let mut feed = self.statements(file);
        if replace_last {
            feed.pop();
        }
        let lie = format!("made up {replace_last}");
        self.forge_output(person, action, file, feed, (Name::out(), &lie));
    }

    /// Attests that an action produced `output`, which consists of a name and a fabricated archive.
    /// Writes the feed with the new statement to `file`.
    fn forge_output(
        &self,
        person: &str,
        action: ActionId,
        file: &str,
        mut feed: Vec<Signed>,
        (name, archive): (Name, &str),
    ) {
        let key = self.key(person);
        let (seq, prev) = match feed.last() {
            Some(last) => (last.statement().seq + 1, last.id()),
            None => (0, StatementId::from_bytes([0; 32])),
        };
        let output = Output { nar: NarHash::from_archive(archive.as_bytes()), size: 1 };
        let body = Body::Built(Attestation {
            action,
            outputs: BTreeMap::from([(name, output)]),
            execution_proof: Some(protocol::execution_proof::ExecutionProof::from_bytes([7; 32])),
            platform: Platform::current(Name::new("wasmtime-48.0.8").unwrap()),
        });
        let statement =
            Statement { attester: AttesterKey::from_signing_key(&key), seq, prev, time: 0, body };
        feed.push(statement.sign(&key).unwrap());
        self.write(file, &feed);
    }
}

#[test]
fn manual_commands_have_documented_output() {
    let manual = fs::read_to_string(repository().join("docs/guides/trust.md")).unwrap();
    let workspace = Workspace::new(blocks(&manual, "jsonnet")[0]);
    // The story goes on with a liar. Readers cannot play him, so `forge` stands for that.
    let story = format!("{manual}```console\n{}```\n", include_str!("trust_session.txt"));
    let commands = commands(&story, &["alice", "bob", "carol", "dave"]);
    assert!(commands.len() > 30, "only {} commands were found", commands.len());
    for command in commands {
        let person = command.person;
        let line = command.line;
        if let Some(forged) = line.strip_prefix("forge ") {
            let words: Vec<_> = forged.split(' ').collect();
            let shown: serde_json::Value = serde_json::from_str(
                &workspace.shell("carol", &format!("assize why {} --json", words[0])).out,
            )
            .unwrap();
            let action = shown["data"]["action"].as_str().unwrap().parse().unwrap();
            workspace.forge(person, action, words[1], words.contains(&"--again"));
            continue;
        }
        let output = workspace.shell(person, line);
        let messages = format!("{}{}", output.out, output.err);
        assert!(
            command.matches(output.code, &output.out),
            "{command:#?}\n{}\n{messages}",
            output.code
        );
    }
}

#[test]
fn manuals_about_keys_have_documented_output() {
    let read = |page| fs::read_to_string(repository().join("docs").join(page)).unwrap();
    for manual in ["guides/keys.md", "guides/stolen-key.md"].map(read) {
        let workspace = Workspace::new(blocks(&read("guides/trust.md"), "jsonnet")[0]);
        let commands = commands(&manual, &["alice", "bob", "carol", "new", "thief"]);
        assert!(commands.len() > 10, "only {} commands were found", commands.len());
        for command in commands {
            let CommandOutput { code, out, err } = workspace.shell(command.person, command.line);
            assert!(command.matches(code, &out), "{command:#?}\n{code}\n{out}{err}");
        }
    }
}

const PROJECT: &str = "
local assize = import 'assize.libsonnet';
local tools = assize.tools(assize.source('files.wasm'), assize.source('unpack.wasm'));
{
  a: tools.write({ name: 'a', file: 'a.txt', text: 'a\\n' }),
  b: tools.select({ name: 'b', from: $.a, globs: ['*.txt'] }),
}
";

/// Attested outputs are resolved from the leaves to the root, without builds or downloads.
#[test]
fn attested_graph_is_resolved_without_builds() {
    let workspace = Workspace::new(PROJECT);
    for person in ["alice", "bob"] {
        workspace.ok(person, "assize build --share b");
        workspace.ok(person, &format!("assize attest export -o {person}.evidence"));
        let key = workspace.ok(person, "assize key show");
        workspace.ok("carol", &format!("assize trust add {person} {key}"));
    }
    let unknown = workspace.shell("carol", "assize why --all b");
    assert_eq!(unknown.code, 10, "{}", unknown.err);
    assert!(
        unknown.out.contains("to build  a: ") && unknown.out.contains("to build  b: waits for a"),
        "{}",
        unknown.out
    );
    for person in ["alice", "bob"] {
        workspace.ok("carol", &format!("assize attest import {person}.evidence"));
    }
    let known = workspace.ok("carol", "assize why --all b");
    assert_eq!(known.matches("accepted").count(), 2, "{known}");
    // Bob retracts his statement about `a`. After that, the action of `b` is unknown, even though
    // Alice and Bob still agree on its outputs.
    workspace.ok("bob", "assize attest retract 0");
    let again = workspace.shell("bob", "assize attest retract 0");
    assert_eq!(
        (again.code, &*again.err),
        (0, "nothing to retract: the statement no longer counts\n")
    );
    workspace.ok("bob", "assize attest export -o bob.evidence");
    workspace.ok("carol", "assize attest import bob.evidence");
    let blocked = workspace.shell("carol", "assize why --all b");
    assert!(blocked.out.contains("to build  b: waits for a"), "{}", blocked.out);
    // Bob can attest `a` again, because he has built it.
    assert_eq!(workspace.ok("bob", "assize attest publish"), "");
    workspace.ok("bob", "assize attest publish --retracted");
    workspace.ok("bob", "assize attest export -o bob.evidence");
    workspace.ok("carol", "assize attest import bob.evidence");
    assert_eq!(workspace.ok("carol", "assize why --all b"), known);
}

/// Returns an attribute's action, as seen by `person`.
fn action_id(workspace: &Workspace, person: &str, attribute: &str) -> ActionId {
    let why = workspace.shell(person, &format!("assize why {attribute} --json"));
    let why: serde_json::Value = serde_json::from_str(&why.out).unwrap();
    why["data"]["action"].as_str().unwrap().parse().unwrap()
}

/// A statement about an undeclared output neither counts as a vote nor stops the build.
#[test]
fn statement_about_other_output_does_not_stop_build() {
    let workspace = Workspace::new(PROJECT);
    let key = workspace.ok("mallory", "assize key show");
    let action = action_id(&workspace, "alice", "a");
    let doc = Name::new("doc").unwrap();
    workspace.forge_output("mallory", action, "mallory.evidence", vec![], (doc, "doc"));
    workspace.ok("alice", &format!("assize trust add mallory {key}"));
    workspace.ok("alice", "assize attest import mallory.evidence");
    workspace.ok("alice", "assize policy use one");
    let why = workspace.shell("alice", "assize why a");
    assert_eq!(why.code, 10, "{}", why.out);
    assert!(why.out.contains("its output names do not match"), "{}", why.out);
    workspace.ok("alice", "assize build --offline b");
}

/// `assize build` reports dissent in the same words as `assize fetch`.
#[test]
fn build_reports_dissent() {
    let workspace = Workspace::new(PROJECT);
    for person in ["alice", "bob"] {
        workspace.ok(person, "assize build --share b");
        workspace.ok(person, &format!("assize attest export -o {person}.evidence"));
    }
    workspace.ok("alice", "assize store export b -o b.archive");
    workspace.ok("mallory", "assize key show");
    let action = action_id(&workspace, "alice", "a");
    workspace.forge_output("mallory", action, "mallory.evidence", vec![], (Name::out(), "lie"));
    for person in ["alice", "bob", "mallory"] {
        let key = workspace.ok(person, "assize key show");
        workspace.ok("carol", &format!("assize trust add {person} {key}"));
        workspace.ok("carol", &format!("assize attest import {person}.evidence"));
    }
    let policy = "{ policy: { rule: { atLeast: 2, of: 'everyone' } } }";
    fs::write(workspace.path("carol/config.jsonnet"), policy).unwrap();
    workspace.ok("carol", "assize store import b.archive");
    let alarm =
        "a: accepted: alice, bob agree (2 of 4 in everyone); ALARM: mallory got different outputs";
    for command in ["fetch", "build"] {
        let output = workspace.shell("carol", &format!("assize {command} --offline b"));
        assert_eq!(output.code, 0, "{}", output.err);
        assert!(output.err.contains(alarm), "{command}: {}", output.err);
    }
    let json = workspace.shell("carol", "assize build --offline b --json").err;
    assert!(json.contains(r#""dissenters":["mallory"]"#), "{json}");
}

/// `assize policy test` gives the verdict that the policy would give if it were in force, even for
/// a package that was never built here.
#[test]
fn tested_policy_gives_verdict_of_active_policy() {
    let workspace = Workspace::new(PROJECT);
    workspace.ok("alice", "assize build --share a");
    workspace.ok("alice", "assize attest export -o alice.evidence");
    for person in ["alice", "bob"] {
        let key = workspace.ok(person, "assize key show");
        workspace.ok("carol", &format!("assize trust add {person} {key}"));
    }
    workspace.ok("carol", "assize attest import alice.evidence");
    let policy = r#"{ "rule": "bob", "overrides": [{ "package": "a", "rule": "alice" }] }"#;
    fs::write(workspace.path("policy.json"), policy).unwrap();
    let tested: Vec<_> = ["a", "b"]
        .map(|package| {
            workspace.shell("carol", &format!("assize policy test {package} --policy policy.json"))
        })
        .into();
    fs::write(workspace.path("carol/config.jsonnet"), format!("{{ policy: {policy} }}")).unwrap();
    for (package, tested) in ["a", "b"].into_iter().zip(tested) {
        let active = workspace.shell("carol", &format!("assize why {package}"));
        assert_eq!((tested.code, tested.out), (active.code, active.out), "{}", tested.err);
    }
    assert_eq!(workspace.shell("carol", "assize why a").code, 0);
}

/// Checks that the report lists who made each program that a build runs, because every builder
/// implicitly trusts those parties.
#[test]
fn makers_of_executed_programs_can_deceive() {
    let workspace = Workspace::new(PROJECT);
    let packages = repository().join("packages");
    let command = format!("assize who-can-fool-me -f {} hello numbers.primes", packages.display());
    let answer = workspace.ok("alice", &command);
    let (hello, primes) = answer.split_once("`numbers.primes`: no builder").unwrap();
    assert!(primes.contains("(wat.wasm)") && !primes.contains("clang"), "{answer}");
    let manual = fs::read_to_string(repository().join("docs/policy.md")).unwrap();
    let documented = blocks(&manual, "console")[0].split_once('\n').unwrap().1;
    assert_eq!(hello.trim_end(), documented.trim_end());
}

/// Keys are never overwritten, and must not be readable by other users. A restored key continues
/// its feed.
#[test]
fn keys_are_protected_and_can_be_restored() {
    let workspace = Workspace::new(PROJECT);
    assert_eq!(workspace.shell("alice", "assize key backup copy").code, 4);
    workspace.ok("alice", "assize build --share b");
    let key = workspace.ok("alice", "assize key show");
    workspace.ok("alice", "assize key backup copy");
    assert_eq!(workspace.shell("alice", "assize key backup copy").code, 1);
    assert_eq!(workspace.shell("alice", "assize key restore copy").code, 13);
    workspace.ok("elsewhere", "assize key restore copy");
    assert_eq!(workspace.ok("elsewhere", "assize key show"), key);
    // The restored feed already contains these builds, so there are no new statements.
    workspace.ok("elsewhere", "assize build --share b");
    assert_eq!(workspace.ok("elsewhere", "assize attest list self").lines().count(), 2);
    workspace.ok("elsewhere", "chmod 644 elsewhere/keys/attester");
    let exposed = workspace.shell("elsewhere", "assize build --share b");
    assert_eq!(exposed.code, 13);
    assert!(
        exposed.err.contains("mode 644, not 600") && exposed.err.contains("hint: "),
        "{}",
        exposed.err
    );
    let mut mistyped = key.trim_end().to_owned();
    let other = if &mistyped[30..31] == "q" { "p" } else { "q" };
    mistyped.replace_range(30..31, other);
    let refused = workspace.shell("alice", &format!("assize trust add carol {mistyped}"));
    assert_eq!(refused.code, 2);
    assert!(
        refused.err.contains("the checksum of the key") || refused.err.contains("weak"),
        "{}",
        refused.err
    );
    let own = workspace.shell("alice", &format!("assize trust add me {key}"));
    assert_eq!(own.code, 12, "{}", own.err);
    // A revoked key signs nothing, and cannot name a successor.
    workspace.ok("elsewhere", "chmod 600 elsewhere/keys/attester");
    assert_eq!(workspace.shell("elsewhere", "assize key revoke").code, 2);
    workspace.ok("elsewhere", "assize key revoke --now");
    let built = workspace.shell("elsewhere", "assize build --rebuild b");
    assert_eq!(built.code, 0, "{}", built.err);
    let publish_refused = workspace.shell("elsewhere", "assize attest publish");
    assert_eq!(publish_refused.code, 1);
    assert!(publish_refused.err.contains("was revoked from entry 0 on"), "{}", publish_refused.err);
    assert_eq!(workspace.ok("elsewhere", "assize attest list self").lines().count(), 2);
    let rotated = workspace.shell("elsewhere", "assize key rotate");
    assert_eq!(rotated.code, 0, "{}", rotated.err);
    assert!(rotated.err.contains("cannot name a successor"), "{}", rotated.err);
    workspace.ok("elsewhere", "assize attest publish");
    assert_eq!(workspace.ok("elsewhere", "assize attest list self").lines().count(), 2);
}

/// Statements that this machine signed with earlier keys still count as its own.
#[test]
fn earlier_keys_belong_to_self() {
    let workspace = Workspace::new(PROJECT);
    workspace.ok("alice", "assize build --share b");
    for _ in 0..2 {
        workspace.ok("alice", "assize key rotate");
    }
    workspace.ok("alice", "assize attest publish");
    let mut feeds: Vec<_> =
        workspace.ok("alice", "assize attest list").lines().map(str::to_owned).collect();
    feeds.iter_mut().for_each(|line| *line = line.split_once("  ").unwrap().1.to_owned());
    feeds.sort();
    assert_eq!(feeds.len(), 3, "{feeds:?}");
    assert!(feeds[0].starts_with("self  2 statements"), "{feeds:?}");
    assert!(feeds[1..].iter().all(|line| line.starts_with("self (old key)  ")), "{feeds:?}");
}

/// A preset replaces another preset, but not a configuration that the user has edited.
#[test]
fn preset_does_not_replace_edited_configuration() {
    let workspace = Workspace::new(PROJECT);
    for preset in ["two-thirds", "one", "solo"] {
        workspace.ok("alice", &format!("assize policy use {preset}"));
    }
    assert!(workspace.ok("alice", "assize policy show").contains("all packages: solo: "));
    workspace.ok("alice", "echo '// mine' >> alice/config.jsonnet");
    let refused = workspace.shell("alice", "assize policy use one");
    assert_eq!(refused.code, 12, "{}", refused.err);
    assert!(refused.err.contains("was written by hand"), "{}", refused.err);
}

/// A crash or a configuration setting can leave builds unsigned. They can be signed later, but
/// only once.
#[test]
fn unsigned_builds_are_signed_once_later() {
    let workspace = Workspace::new(PROJECT);
    fs::create_dir_all(workspace.path("alice")).unwrap();
    fs::write(workspace.path("alice/config.jsonnet"), "{ attest: false }").unwrap();
    workspace.ok("alice", "assize build --share b");
    assert_eq!(workspace.ok("alice", "assize attest list"), "");
    assert_eq!(workspace.ok("alice", "assize attest publish").lines().count(), 2);
    assert_eq!(workspace.ok("alice", "assize attest publish"), "");
    assert_eq!(workspace.ok("alice", "assize attest list self").lines().count(), 2);
}

/// Invalid and incomplete evidence files are rejected with an error.
#[test]
fn bad_evidence_is_refused() {
    let workspace = Workspace::new(PROJECT);
    workspace.ok("alice", "assize build --share b");
    workspace.ok("alice", "assize attest export -o good.evidence");
    let good = fs::read(workspace.path("good.evidence")).unwrap();
    fs::write(workspace.path("cut.evidence"), &good[..good.len() - 5]).unwrap();
    let mut forged = good.clone();
    *forged.last_mut().unwrap() ^= 1;
    fs::write(workspace.path("forged.evidence"), forged).unwrap();
    fs::write(workspace.path("none.evidence"), b"hello").unwrap();
    for (file, code) in [("cut", 1), ("forged", 1), ("none", 1), ("absent", 4)] {
        for command in ["verify", "import"] {
            let output =
                workspace.shell("carol", &format!("assize attest {command} {file}.evidence"));
            assert!(
                output.code == code || output.code == 13,
                "{command} {file}: {} {}",
                output.code,
                output.err
            );
            assert!(
                output.err.starts_with("error: ") || output.err.contains("\nerror: "),
                "{}",
                output.err
            );
        }
    }
    // The valid items in the incomplete file have already been imported, so only the rest is new.
    assert_eq!(workspace.ok("carol", "assize attest import good.evidence"), "1 new, 1 known\n");
}
