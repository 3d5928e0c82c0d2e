//! Tests of everyday use: concurrent commands, hints, shell completions and machine administration.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read, Write as _},
    process::Child,
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};
use tests::{
    Sandbox,
    machine::{Machine, STEP_TIMEOUT},
    manual, repository,
};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// A program that prints one line and never exits.
const SPIN: &str = r#"(module
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (data (i32.const 0) "\10\00\00\00\09\00\00\00") (data (i32.const 16) "spinning\n")
  (func (export "_start")
    (drop (call $write (i32.const 2) (i32.const 0) (i32.const 1) (i32.const 8)))
    (loop (br 0))))"#;

/// A command running in the background, as if in another terminal. The process is killed when this
/// value is dropped.
struct Background(Child);

impl Background {
    fn start(sandbox: &Sandbox, args: &[&str]) -> Self {
        Self(sandbox.command(args).spawn().expect("the program starts"))
    }

    #[track_caller]
    fn wait_for_message(&mut self, text: &str) {
        wait_for_line(self.0.stderr.as_mut().expect("a pipe"), text);
    }

    /// Waits for the command to exit successfully, and returns its stderr.
    #[track_caller]
    fn finish(mut self) -> String {
        let err = std::io::read_to_string(self.0.stderr.take().expect("a pipe")).expect("text");
        assert!(self.0.wait().expect("a process").success(), "{err}");
        err
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[track_caller]
fn wait_for_line(from: impl Read, text: &str) {
    let mut lines = BufReader::new(from).lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains(text)), "the output ended without `{text}`");
}

#[track_caller]
fn wait_until(mut condition: impl FnMut() -> bool) {
    let end = Instant::now() + 5 * STEP_TIMEOUT;
    while !condition() {
        assert!(Instant::now() < end, "the condition was never met");
        thread::sleep(Duration::from_millis(50));
    }
}

fn machine() -> Machine {
    let machine = Machine::new(ASSIZE);
    let config = "{ policy: 'one', network: { listen: ['/ip4/127.0.0.1/tcp/0'], mdns: false } }";
    machine.sandbox.configure(config);
    machine
}

/// Starts a build that never finishes.
fn spin(sandbox: &Sandbox) -> Background {
    sandbox.write("spin.wasm", wat::parse_str(SPIN).expect("the test's own module")).write(
        "spin.jsonnet",
        "local assize = import 'assize.libsonnet';
         assize.derivation({
           name: 'spin', inputs: { spin: assize.source('spin.wasm') }, steps: [{ run: '/in/spin' }],
         })",
    );
    let build = Background::start(sandbox, &["build", "-f", "spin.jsonnet"]);
    wait_until(|| sandbox.json(&["status"])[0]["activity"] == "executing");
    build
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn commands_work_during_endless_build() {
    let machine = machine();
    let sandbox = &machine.sandbox;
    let program = "(module (memory (export \"memory\") 1) (func (export \"_start\")))";
    sandbox.write_program("tool", &wat::parse_str(program).expect("the test's own module"));
    let first = spin(sandbox);
    let mut log = Background::start(sandbox, &["log", "--follow", "-f", "spin.jsonnet"]);
    wait_for_line(log.0.stdout.as_mut().expect("a pipe"), "spinning");
    let mut gc = Background::start(sandbox, &["store", "gc"]);
    gc.wait_for_message("waiting for other commands");
    for line in ["run tool", "why tool", "node start", "store ls", "node stop", "store verify"] {
        sandbox.ok(line.split(' '));
    }

    // A suspended build delays only the commands that need its result.
    wait_until(|| fs::File::open(sandbox.home().join("lock")).unwrap().try_lock().is_ok());
    kill_process(Pid::from_child(&first.0), Signal::STOP).expect("the build is running");
    assert_eq!(sandbox.executed("tool"), [""; 0]);
    let mut second = Background::start(sandbox, &["build", "-f", "spin.jsonnet"]);
    second.wait_for_message(&format!("waiting for process {}, which is already", first.0.id()));
    drop(first);
    wait_until(|| sandbox.ok(["status"]).contains(&format!("process {} ", second.0.id())));
    drop(second);
    log.finish();
    assert!(gc.finish().contains("0 archives kept"));
    assert_eq!(sandbox.ok(["status"]), "");
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn stopped_node_has_released_its_store() {
    let machine = machine();
    let sandbox = &machine.sandbox;
    for _ in 0..10 {
        sandbox.ok(["node", "start"]);
        sandbox.ok(["node", "stop"]);
        fs::File::open(sandbox.home().join("lock")).unwrap().try_lock().unwrap();
    }
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn concurrent_builds_execute_and_sign_each_action_once() {
    let machine = machine();
    let builds: Vec<_> = (0..4).map(|_| Background::start(&machine.sandbox, &["build"])).collect();
    let mut machine = machine.start();
    machine.kill();
    let messages: String = builds.into_iter().map(Background::finish).collect();
    assert_eq!(messages.matches("✔ built").count(), 5, "{messages}");
    let key = machine.key().parse().expect("a key");
    assert_eq!(machine.store().head(&key).expect("the feed").len(), 5);
}

/// The build and each of the downloads start their own temporary node.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn downloads_and_new_node_work_beside_temporary_node() {
    let alice = machine();
    alice.sandbox.ok(["build", "a", "b", "c"]);
    let alice = alice.start();
    let bob = machine();
    bob.trust("alice", &alice);
    alice.trust("bob", &bob);
    bob.sandbox.ok(["peer", "add", &alice.address]);
    let build = spin(&bob.sandbox);
    bob.wait_for_verdict("c", 0);
    for fetch in ["a", "b", "c"].map(|name| Background::start(&bob.sandbox, &["fetch", name])) {
        fetch.finish();
    }
    let bob = bob.start();
    bob.wait_for_event("connected");
    drop(build);
    bob.wait_for_event("disconnected");
    bob.sandbox.build("large");
    wait_until(|| alice.sandbox.run(["why", "large"]).code == 0);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn report_contains_verifiable_evidence() {
    let sandbox = Sandbox::new(ASSIZE);
    sandbox.ok(["demo", "--keep", "kept"]);
    sandbox.fails(&["demo", "--keep", "kept"], 1, &["does not exist yet"]);
    sandbox.ok("--home kept/dave audit report -o report.html".split(' '));
    let report = fs::read_to_string(sandbox.project().join("report.html")).expect("the report");
    let command =
        report.split(['<', '>']).find(|text| text.starts_with("sed ")).expect("a command");
    let checked = sandbox.shell(command);
    assert!(checked.out.contains("! equivocated: entry "), "{checked:?}");

    let as_dave =
        |line: &str| sandbox.ok(format!("--home kept/dave {line} --file kept/project").split(' '));
    as_dave("build --offline --no-substitute squares");
    assert!(as_dave("audit diff --offline squares").contains("carol"));
    // Carol's equivocation has voided her vote, but must not erase her lie.
    let shown = as_dave("audit show squares");
    assert!(
        shown.starts_with("dissent  squares") && shown.contains("carol  (does not count"),
        "{shown}"
    );
    assert!(as_dave("audit reproduce --offline squares").contains("! carol: not counted"));
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn pasted_hints_work_in_other_directory() {
    let machine = machine();
    let sandbox = &machine.sandbox;
    sandbox.shell("mkdir 'my files' && mv *.* 'my files'");
    for line in ["build --dry-run a", "show b", "log small", "show .", "policy test --policy one c"]
    {
        let first = sandbox.shell(&format!("assize {line} -f 'my files'"));
        let hint = first.err.split('`').find(|part| part.starts_with("assize "));
        let next = sandbox.shell(hint.unwrap_or_else(|| panic!("{line}: {first:?}")));
        assert!(!next.out.is_empty() && !next.err.contains("error"), "{first:?}\n{next:?}");
    }
    assert_eq!(sandbox.ok(["store", "ls"]).lines().count(), 4, "`a` was not requested");
    let full = sandbox.shell("assize store ls > /dev/full");
    assert!(full.err.contains("hint: the disk is full"), "{full:?}");
}

fn page(name: &str) -> String {
    fs::read_to_string(repository().join("docs").join(name)).expect("the page")
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn first_example_of_fetch_is_valid() {
    let sandbox = Sandbox::new(ASSIZE);
    sandbox.write("build.jsonnet", manual::blocks(&page("fetching.md"), "jsonnet")[0]);
    sandbox.fails(&["build", "--offline", "six"], 1, &["network access is disabled"]);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn exported_action_includes_outputs() {
    let sandbox = &machine().sandbox;
    let built = sandbox.json(&["build", "a"]);
    sandbox.ok(["store", "export", built[0]["action"].as_str().unwrap(), "-o", "a.bundle"]);
    assert_eq!(sandbox.json(&["store", "import", "a.bundle"])["nars"][0], built[0]["nar"]);
    sandbox.fails(&["nar", "restore", "a.bundle", "o/."], 1, &["does not end in a file name"]);
}

/// Requests a monitoring page from the running node.
fn get(sandbox: &Sandbox, path: &str) -> String {
    let mut stream = store::socket::connect(&sandbox.home().join("node.sock")).expect("a node");
    write!(stream, "GET {path} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n").unwrap();
    std::io::read_to_string(stream).expect("a response")
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn monitoring_shows_equivocation_of_own_key() {
    let machine = machine();
    let sandbox = &machine.sandbox;
    sandbox.build("a");
    sandbox.ok(["node", "start"]);
    wait_until(|| get(sandbox, "/metrics").contains("\nassize_actions_accepted 1\n"));
    assert!(get(sandbox, "/health").ends_with("\nok\n"));

    machine.equivocate();
    let health = get(sandbox, "/health");
    assert!(health.starts_with("HTTP/1.1 503 ") && health.contains("cannot vote"), "{health}");
    wait_until(|| get(sandbox, "/metrics").contains("\nassize_keys_equivocated 1\n"));
    let metrics = get(sandbox, "/metrics");
    assert!(metrics.contains("\nassize_own_key_invalid 1\n"), "{metrics}");
    let pages = page("monitoring.md") + &page("upgrading.md");
    for line in metrics.lines().filter_map(|line| line.strip_prefix("# TYPE assize_")) {
        let name = line.replace(" counter", "_total").replace(" gauge", "");
        assert!(pages.contains(&format!("`{name}`")), "{name} is not documented");
    }
    let log = sandbox.home().join("node.log");
    wait_until(|| fs::read_to_string(&log).expect("the log").contains("Z listening on "));
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn bash_completes_packages_and_names() {
    let sandbox = &machine().sandbox;
    sandbox.write("other.jsonnet", "{ sets: { primes: {} }, 's$(reboot)': {} }");
    sandbox.ok(["trust", "add", "alice", &machine().key()]);
    for (words, expected) in [
        ("bui", "build"),
        ("build a l", "large"),
        ("build -f other.jsonnet s", "sets"),
        ("log --file = other.jsonnet sets.pr", "sets.primes"),
        ("build -f missing ''", ""),
        ("build --dry", "--dry-run"),
        ("build -f ''", "files"),
        ("run a -- ''", "files"),
        ("--json trust remove ''", "alice"),
        ("--home empty trust remove ''", ""),
        ("policy use tw", "two-thirds"),
        ("--color n", "never"),
    ] {
        let script = format!(
            ". <(assize completions bash); compopt() {{ echo files; }}; COMP_WORDS=(assize {words})
             COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); _assize; echo ${{COMPREPLY[@]}}"
        );
        assert_eq!(sandbox.shell(&script).out.trim(), expected, "{words}");
    }
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn commands_in_operating_manual_work() {
    let people = ["m1", "m2", "alice"];
    let machines = people.map(|_| machine());
    let config =
        "{ fetch: { offline: true }, network: { listen: ['/ip4/127.0.0.1/tcp/0'], mdns: false } }";
    machines.iter().for_each(|machine| _ = machine.sandbox.configure(config));
    let project = machines[0].sandbox.project();
    for command in manual::commands(&page("guides/operate.md"), &people) {
        let at = people.iter().position(|person| *person == command.person).expect("a person");
        let sandbox = &machines[at].sandbox;

        let output = sandbox.shell(&format!("cd '{}'; {}", project.display(), command.line));
        assert!(command.matches(output.code, &output.out), "{command:?}\n{output:?}");
    }
}
