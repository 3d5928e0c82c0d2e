//! Tests of the built-in packages, and of running and installing programs.

mod access;
mod complete;
mod implicit;
mod pins;
mod refusals;

use std::{env, fs, path::Path, thread, time::Instant};

use store::Store;
use tests::{CommandOutput, Sandbox, machine::Machine, repository};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// Returns a program that exits with `code`.
fn exiting(code: i32) -> Vec<u8> {
    let text = format!(
        r#"(module (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
             (memory (export "memory") 1) (func (export "_start") (call $exit (i32.const {code}))))"#
    );
    wat::parse_str(text).expect("the test's own module")
}

#[test]
fn builtin_packages_are_those_of_the_repository() {
    let sandbox = Sandbox::warm(ASSIZE);
    let packages = repository().join("packages");
    let expected = sandbox.ok(["eval", "-f", packages.to_str().unwrap(), "hello"]);
    assert_eq!(sandbox.ok(["eval", "hello"]), expected);
    let copy = fs::read_dir(sandbox.home().join("trees")).unwrap().next().unwrap().unwrap();
    // Evaluating all packages would fetch their sources, so compare the files.
    let files = "find . -type f ! -name '.*' ! -regex './\\([^/]*/\\)?[^/]*[.]md' \
        \\( ! -path './stage0/*' -o -path './stage0/seeds/*' \\) | sort | xargs sha256sum";
    let list = |directory: &Path| sandbox.script(&format!("cd {directory:?}; {files}"));
    assert_eq!(list(&copy.path()), list(&packages));
    fs::write(copy.path().join("hello/hello.c"), "").unwrap();
    fs::remove_file(copy.path().join("build.jsonnet")).unwrap();
    assert_eq!(sandbox.ok(["eval", "hello"]), expected);
    sandbox.fails(&["build"], 4, &["build.jsonnet"]);
}

#[test]
fn project_does_not_replace_builtin_program_unnoticed() {
    let sandbox = Sandbox::warm(ASSIZE);
    let cubes = ["run", "numbers.numbers", "--", "cubes"];
    assert_eq!(sandbox.ok(cubes), "1 8 27 64\n");
    sandbox.write_program("lua", &exiting(7));
    assert_eq!(sandbox.ok(cubes), "1 8 27 64\n");
    let replaced = sandbox.run(["run", "lua"]);
    assert!(replaced.code == 7 && replaced.err.contains("--builtin"), "{replaced:?}");
    sandbox.write("build.jsonnet", "{ numbers:: error 'hostile', x: self.numbers }");
    sandbox.fails(&cubes, 3, &["hostile", "--builtin"]);
    sandbox.ok(["run", "--builtin", "numbers.numbers", "--", "cubes"]);
    if std::os::unix::fs::chown(sandbox.project().join("build.jsonnet"), Some(4720), None).is_ok() {
        sandbox.fails(&cubes, 1, &["belongs to another user"]);
        sandbox.fails(&["eval", "-f", "."], 3, &["hostile"]);
    } else {
        tests::skip("changing an owner needs root");
    }
}

#[test]
fn hidden_builtin_package_is_found_in_a_project() {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.write_program("own", &exiting(0)).ok(["run", "own"]);
    sandbox.fails(&["run", "catalogue"], 4, &["`catalogue` has no main program"]);
    sandbox.fails(&["run", "onw"], 4, &["own"]);
}

#[test]
fn high_exit_codes_are_passed_on() {
    let sandbox = Sandbox::warm(ASSIZE);
    for (code, expected) in [(126, 126), (128, 128), (255, 255), (-1, 255)] {
        assert_eq!(sandbox.write_program("x", &exiting(code)).run(["run", "x"]).code, expected);
    }
}

#[test]
fn closed_pipe_ends_program() {
    // Writes far more data than fits in a pipe buffer, and ignores all errors.
    let yes = r#"(module
      (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
      (memory (export "memory") 1) (data (i32.const 0) "\10\00\00\00\00\10\00\00")
      (func (export "_start") (local $n i32) (loop
        (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))
        (local.set $n (i32.add (local.get $n) (i32.const 1)))
        (br_if 0 (i32.lt_u (local.get $n) (i32.const 10000))))))"#;
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.write_program("yes", &wat::parse_str(yes).unwrap());
    let mut child = sandbox.command(["run", "-q", "yes"]).spawn().unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert_eq!((output.status.code(), output.stderr), (Some(141), vec![]));
}

/// Returns the stage 0 tool `files`, which copies, joins, links and removes files.
fn files() -> Vec<u8> {
    fs::read(repository().join("packages/stage0/seeds/files.wasm")).expect("the seed")
}

#[test]
fn granted_directory_has_its_absolute_name() {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.write_program("files", &files()).write("a", "text");
    let refused = sandbox.run(["run", "files", "--", "copy", "a", "b"]);
    assert!(refused.err.contains("no access to `a`; add `--dir .`"), "{refused:?}");
    let to = sandbox.project().join("b");
    let copy = |dir| {
        sandbox.run(["run", "files", "--dir", dir, "--", "concat", to.to_str().unwrap(), "a"])
    };
    assert_eq!((copy(".:ro").code, to.exists()), (1, false));
    assert_eq!(copy(".").code, 0);
    assert_eq!(fs::read(&to).unwrap(), b"text");
}

#[test]
fn action_runs_only_while_accepted() {
    let [alice, bob] = [(); 2].map(|()| Machine::new(ASSIZE));
    let built = alice.sandbox.write_program("x", &exiting(7)).json(&["build", "x"]);
    let action = built[0]["action"].as_str().unwrap();
    assert_eq!(alice.sandbox.run(["run", action]).code, 7);
    let alice = alice.start();
    bob.trust("alice", &alice);
    bob.sandbox.configure("{ policy: { rule: 'alice' }, network: { mdns: false } }");
    bob.sandbox.ok(["peer", "add", &alice.address]);
    bob.sandbox.ok(["fetch", action, "--dry-run", "--wait", "120"]);
    bob.sandbox.fails(&["run", action, "--offline"], 4, &[&format!("assize fetch {action}")]);
    bob.sandbox.ok(["fetch", action]);
    assert_eq!(bob.sandbox.run(["run", action]).code, 7);
    bob.sandbox.configure("{}").fails(&["run", action, "--offline"], 10, &["not accepted"]);
}

/// A shell with `assize` and the installed programs on its `PATH`. The project directory doubles as
/// the user's home directory. It contains the store, whose name must be quoted in shell commands.
struct Shell {
    sandbox: Sandbox,
}

impl Shell {
    fn new() -> Self {
        let sandbox = Sandbox::new("bash");
        let user = sandbox.project();
        let home = user.join("data/it's $mine");
        let mut sandbox = sandbox.with_home(&home).with_compiled(ASSIZE, "files");
        let directory = Path::new(ASSIZE).parent().unwrap().display();
        let path = format!("{}/bin:{directory}:{}", home.display(), env::var("PATH").unwrap());
        sandbox.set_env("PATH", &path);
        sandbox.set_env("HOME", user.to_str().unwrap());
        Self { sandbox }
    }

    /// Creates a shell with the given program already installed.
    fn with(name: &str, wasm: &[u8]) -> Self {
        let shell = Self::new();
        shell.sandbox.write_program(name, wasm);
        shell.ok(&format!("assize install -f . {name}"));
        shell
    }

    fn run(&self, line: &str) -> CommandOutput {
        self.sandbox.run(["-ec", line])
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.code, 0, "{line}\n{output:#?}");
        output.out
    }

    #[track_caller]
    fn fails(&self, line: &str, code: i32, message: &str) {
        let output = self.run(line);
        assert!(output.code == code && output.err.contains(message), "{line}\n{output:#?}");
    }

    /// Writes a project whose program declares `access`.
    fn declare(&self, name: &str, wasm: &[u8], access: &str) {
        self.sandbox.write_program(name, wasm);
        let text = fs::read_to_string(self.sandbox.project().join("build.jsonnet")).unwrap();
        self.sandbox
            .write("build.jsonnet", text.replace("steps:", &format!("access: {access}, steps:")));
    }
}

#[test]
fn first_installation_can_be_undone() {
    Shell::new().fails("assize rollback", 4, "no earlier generation");
    let shell = Shell::with("x", &exiting(1));
    assert_eq!(shell.ok("assize rollback"), "removed x\n");
    assert_eq!(shell.run("x").code, 127);
    shell.fails("assize rollback", 4, "no earlier generation");
    shell.fails("assize rollback 1; x", 1, "generation 1");
    // The empty generation comes back after it was deleted.
    shell
        .ok("assize rollback; assize install -f . x; assize generations --keep 1; assize rollback");
    assert_eq!(shell.ok("assize list"), "");
}

#[test]
fn removal_names_the_commands_that_free_the_space() {
    let shell = Shell::with("x", &exiting(1));
    for command in ["assize remove --all", "assize store gc"] {
        let said = shell.ok(&format!("{command} 2>&1"));
        assert!(said.contains("generations keep x") && said.contains("--keep 1"), "{said}");
    }
    let said = shell.ok("assize generations --keep 1; assize store gc 2>&1");
    assert!(said.contains("0 archives kept") && !said.contains("generations keep"), "{said}");
}

#[test]
fn namesake_on_the_path_is_named() {
    let shell = Shell::new();
    shell.sandbox.write_program("x", &exiting(1));
    let native = "mkdir -p native; touch native/{x,y}; PATH=$PATH:$PWD/native";
    let said = shell.ok(&format!("{native}; assize install -f . x 2>&1"));
    assert!(said.contains("warning: `x` hides") && said.contains("/native/x`"), "{said}");
    let said = shell.ok(&format!("{native}; assize install -f . x --as y 2>&1"));
    assert!(said.contains("from the package `x`") && said.contains("/native/y`"), "{said}");
}

#[test]
fn generations_protect_archives_until_deleted() {
    let shell = Shell::with("x", &exiting(1));
    let upgrade = |code| {
        shell.sandbox.write("program.wasm", exiting(code));
        shell.ok("assize upgrade")
    };
    assert_eq!(upgrade(1), "");
    upgrade(2);
    shell.fails("assize rollback; x", 1, "generation 1");
    upgrade(3);
    // This also removes the machine code.
    shell.ok("rm build.jsonnet; assize store gc --older-than 0");
    shell.fails("assize upgrade", 4, "assize remove x");
    assert_eq!(shell.run("x").code, 3);
    shell.fails("assize rollback; x", 1, "generation 1");
    shell.fails("assize rollback 2; x", 2, "generation 2");
    let archives = r#"assize store gc >&2; find "$ASSIZE_HOME/cas" -type f | wc -l"#;
    assert_eq!(shell.ok(archives), "3\n");
    shell.fails("assize generations --keep 1; assize rollback 3", 4, "does not exist");
    assert_eq!(shell.ok(archives), "1\n");
    shell.fails("assize remove x y", 4, "`y` is not installed");
    assert_eq!(shell.run("x").code, 2);
    assert_eq!(shell.run("assize remove x; x").code, 127);
}

#[test]
fn installed_programs_need_neither_store_nor_evaluation() {
    let shell = Shell::with("x", &exiting(7));
    shell.sandbox.configure("error 'evaluated'").write("build.jsonnet", "error 'evaluated'");
    // No other process can open the store, because this process holds it open without serving it.
    let _store = Store::open(shell.sandbox.home(), |_| true).unwrap();
    let line = "timeout 300 sh -ec 'assize list; assize remove x; assize rollback; x --help'";
    assert_eq!(shell.run(line).code, 7);
}

#[test]
fn damage_is_reported_and_can_be_repaired() {
    let shell = Shell::with("x", &exiting(7));
    let damage = |files: &str| {
        shell.ok(&format!(r#"cd "$ASSIZE_HOME"; sed -i 's/_start/_START/; s/"nar"/"x"/' {files}"#))
    };
    damage("modules/*.cwasm");
    assert_eq!(shell.run("x").code, 7);
    damage("modules/*.cwasm cas/*/*");
    shell.fails("x", 21, "assize upgrade x");
    assert_eq!(shell.run("assize store verify --repair || true; assize upgrade x; x").code, 7);
    shell.ok("assize install -f . x --as y");
    damage("profile/2/generation.json");
    shell.fails("x", 21, "assize rollback");
    assert_eq!(shell.run("assize generations; assize rollback 1; x").code, 7);
}

#[test]
fn concurrent_and_killed_changes_lose_nothing() {
    let shell = Shell::with("x", &exiting(0));
    shell.ok("for n in a b c d; do assize install -f . x --as $n & done; wait; a; b; c; d");
    let begun = Instant::now();
    shell.ok("assize remove a b");
    let duration = begun.elapsed();
    for n in 0..30 {
        shell.ok("assize rollback 5");
        let mut child = shell.sandbox.command(["-c", "exec assize remove a b"]).spawn().unwrap();
        thread::sleep(duration * n / 25);
        child.kill().unwrap();
        let is_acknowledged = !child.wait_with_output().unwrap().stdout.is_empty();
        let listed = shell.ok("x; assize list | cut -c 1");
        assert!(
            listed == "c\nd\nx\n" || !is_acknowledged && listed == "a\nb\nc\nd\nx\n",
            "{listed}"
        );
        assert_eq!(shell.ok(r#"ls "$ASSIZE_HOME/bin/""#), listed);
    }
}

#[test]
fn project_cannot_take_over_commands() {
    let shell = Shell::new();
    shell.sandbox.write_program("numbers", &exiting(7));
    assert!(shell.ok("assize install numbers.numbers; numbers cubes").ends_with("1 8 27 64\n"));
    shell.fails("assize install -f . numbers", 1, "already installed");
    shell.fails("assize install -f . numbers --as assize", 2, "is taken");
    shell.fails("assize install -f . numbers --as ../x", 2, "invalid character");
    shell.sandbox.write_program("x", &exiting(7));
    shell.fails("assize install x", 4, "assize install -f . x");
    shell.ok(r#"assize install -f . x; sed -i "s/name: 'x'/name: 'ls'/" build.jsonnet"#);
    shell.fails("assize install -f . x", 1, "would hide the command");
    shell.ok("assize upgrade; ls");
}

#[test]
fn new_project_replaces_no_files() {
    let shell = Shell::new();
    shell.sandbox.write("my tool.2/src/main.c", "mine");
    assert_eq!(shell.ok("cd my*; assize init; assize eval my-tool-2 >&2; cat src/main.c"), "mine");
    shell.fails("assize init my*", 1, "build.jsonnet` already exists");
}

#[test]
fn programs_of_shell_are_kept_while_it_runs() {
    let shell = Shell::new();
    shell.sandbox.write_program("x", &exiting(7));
    let sweep = "assize generations --keep 1; assize store gc --older-than 0 >&2";
    assert_eq!(shell.run(&format!("assize shell x -- sh -ec '{sweep}; x'")).code, 7);
    assert_eq!(shell.run("x").code, 127);
    assert_eq!(shell.ok(&format!(r#"{sweep}; find "$ASSIZE_HOME/cas" -type f"#)), "");
}

#[test]
fn launchers_survive_an_upgrade_behind_a_symlink() {
    let shell = Shell::new();
    shell.sandbox.write_program("x", &exiting(7));
    shell.ok("mkdir -p bin 1; cp \"$(type -P assize)\" 1; ln -s ../1/assize bin; bin/assize install -f . x");
    let upgraded = "mv 1 2; ln -sf ../2/assize bin; PATH=/nowhere \"$ASSIZE_HOME/bin/x\"";
    assert_eq!(shell.run(upgraded).code, 7);
}
