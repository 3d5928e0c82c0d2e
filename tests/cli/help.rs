//! Runs the examples from the help texts of all commands.

use std::{
    env,
    path::Path,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use node::attest;
use protocol::{
    action::Action,
    key::SigningKey,
    name::Name,
    output::{Output, Outputs},
    statement::{Attestation, Body},
};
use store::Store;
use tests::{CommandOutput, Sandbox, machine::STEP_TIMEOUT, run_command};

/// Commands whose examples run first, because most other examples need a package and a node.
const FIRST: [&str; 2] = ["build", "node start"];

/// Commands whose examples run last, because they remove or replace state that other examples need.
/// `peer add` follows `node stop`, so that no node tries to connect to the address in the example.
const LAST: [&str; 8] = [
    "attest retract",
    "trust remove",
    "store unpin",
    "key rotate",
    "node stop",
    "node run",
    "peer add",
    "peer remove",
];

/// Commands whose examples run in this order, in a store without network access.
const IN_GROUP: [&str; 11] = [
    "group draft",
    "group sign",
    "join",
    "group",
    "group show",
    "group build",
    "group workflow",
    "push",
    "group leave",
    "group start",
    "group change",
];

/// Commands that refuse to replace a key or a configuration, and therefore each need an empty home
/// directory.
const IN_EMPTY_HOME: [&str; 2] = ["key restore", "policy use"];

/// Commands whose examples need clang. `tests/packages/port.rs` runs them.
const WITH_CLANG: [&str; 1] = ["port"];

/// A shell in a project with the package `lua`, whose program ignores its arguments and does
/// nothing.
struct Shell {
    sandbox: Sandbox,
}

impl Shell {
    fn new() -> Self {
        let mut sandbox = Sandbox::new("sh");
        let program = "(module (memory (export \"memory\") 1) (func (export \"_start\")))";
        sandbox.write_program("lua", &wat::parse_str(program).expect("the test's own module"));
        sandbox.configure("{ network: { listen: ['/ip4/127.0.0.1/tcp/0'], mdns: false } }");
        let executable = Path::new(env!("CARGO_BIN_EXE_assize"));
        let mut path = vec![executable.parent().expect("a directory").to_owned()];
        path.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
        let path = env::join_paths(path).expect("a search path");
        sandbox.set_env("PATH", path.to_str().expect("UTF-8"));
        let home = sandbox.project();
        sandbox.set_env("HOME", home.to_str().expect("UTF-8"));
        sandbox.write("passphrase", "secret");
        sandbox.set_env("ASSIZE_PASSPHRASE_FILE", "passphrase");
        Self { sandbox }
    }

    fn command(&self, line: &str) -> Command {
        self.sandbox.command(["-c", line])
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        check(line, run_command(self.command(line)))
    }

    /// Runs one of a command's examples and asserts that it succeeds.
    fn run_example(&self, command: &str, line: &str) {
        if command == "node run" {
            let running = self.command(line).spawn().expect("the shell starts");
            let end = Instant::now() + STEP_TIMEOUT;
            while run_command(self.command("assize node status")).code != 0 {
                assert!(Instant::now() < end, "`{line}` does not start a node");
                thread::sleep(Duration::from_millis(50));
            }
            self.ok("assize node stop");
            let ended = running.wait_with_output().expect("the shell ends");
            assert!(ended.status.success(), "{line}\n{}", String::from_utf8_lossy(&ended.stderr));
            return;
        }
        let mut example = self.command(line);
        if IN_EMPTY_HOME.contains(&command) {
            let home = self.sandbox.project().join(command);
            example.env("ASSIZE_HOME", &home).env("XDG_CONFIG_HOME", &home);
        }
        check(line, run_command(example));
    }
}

impl Drop for Shell {
    /// Stops the node that an example has started in the background.
    fn drop(&mut self) {
        run_command(self.command("assize node stop"));
    }
}

#[track_caller]
fn check(line: &str, output: CommandOutput) -> String {
    assert_eq!(output.code, 0, "{line}\n{}{}", output.out, output.err);
    output.out
}

/// Adds the examples of `command` and of its subcommands to `examples`. Panics if a help text does
/// not end with one or two examples of its command.
fn collect_examples(shell: &Shell, command: &str, examples: &mut Vec<(String, Vec<String>)>) {
    let asked = if command.is_empty() { "--all" } else { command };
    let help = shell.ok(&format!("assize {asked} --help"));
    let (help, end) = help.rsplit_once("\nExamples:\n").unwrap_or((&help, ""));
    let lines: Vec<_> = end.lines().map(|line| line.trim_start().to_owned()).collect();
    let start = format!("assize {command}");
    assert!(
        matches!(lines.len(), 1 | 2) && lines.iter().all(|line| line.starts_with(&start)),
        "`{start} --help` must end with one or two examples, which begin with `{start}`: {lines:?}"
    );
    examples.push((command.to_owned(), lines));
    let is_list = |part: &&str| part.to_lowercase().contains("commands:\n");
    for line in help.split("\n\n").filter(is_list).flat_map(|list| list.lines().skip(1)) {
        // If a line continues the description of the previous command, it is indented further, and
        // `name` is empty.
        let name = line[2..].split(' ').next().unwrap_or_default();
        if !name.is_empty() {
            collect_examples(shell, format!("{command} {name}").trim_start(), examples);
        }
    }
}

/// Signs a false attestation for the package `lua` using a different key. The attestation claims
/// that the output is one of the package's inputs.
fn dispute_package(home: &Path) {
    let store = Store::open(home, |_| true).expect("the store");
    // `lua` is the oldest build.
    let built = store.realisations().expect("the index");
    let action = built.last().expect("a build").expect("a fact").action;
    let Some(Action::Build(build)) = store.action(&action).expect("the index") else {
        panic!("{action} is not a build");
    };
    let nar = *build.inputs.values().next().expect("an input");
    let size = store.open_nar(&nar).expect("the input").bytes().len() as u64;
    let outputs = Outputs::from([(Name::out(), Output { nar, size })]);
    let platform = attest::platform();
    let claim = Attestation { action, outputs, execution_proof: None, platform };
    let key = SigningKey::from_bytes(&[7; 32]);
    store.append_signed(&key, attest::now(), [Body::Built(claim)]).expect("a statement");
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn examples_in_help_texts_succeed() {
    let shell = Shell::new();
    let mut examples = Vec::new();
    collect_examples(&shell, "", &mut examples);
    assert!(examples.len() > 60, "only {examples:?}");
    examples.retain(|(command, _)| !WITH_CLANG.contains(&command.as_str()));
    let member = Shell::new();
    member.sandbox.configure("{ fetch: { offline: true } }");
    for command in IN_GROUP {
        let (_, lines) =
            examples.extract_if(.., |(name, _)| *name == command).next().expect("a command");
        lines.iter().for_each(|line| _ = member.ok(line));
    }
    let position = |list: &[&str], command: &str| list.iter().position(|name| *name == command);
    // The sort is stable, so all other commands keep the order in which the help lists them.
    examples.sort_by_key(|(command, _)| match position(&FIRST, command) {
        Some(n) => (0, n),
        None => position(&LAST, command).map_or((1, 0), |n| (2, n)),
    });
    shell.ok("assize nar dump build.jsonnet > old.nar && cp old.nar new.nar");
    for (command, lines) in &examples {
        if command == "audit diff" {
            dispute_package(shell.sandbox.home());
        }
        if command == "store unpin" {
            shell.ok("assize build lua --pin favourites");
        }
        lines.iter().for_each(|line| shell.run_example(command, line));
    }
}
