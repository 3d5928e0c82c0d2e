//! Tests of the built-in packages, and of running and installing programs.

use std::fs;

use tests::{Sandbox, machine::Machine, repository};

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
    let sandbox = Sandbox::new(ASSIZE);
    let packages = repository().join("packages");
    let expected = sandbox.ok(["eval", "-f", packages.to_str().unwrap()]);
    assert_eq!(sandbox.ok(["eval"]), expected);
    let copy = fs::read_dir(sandbox.home().join("builtin")).unwrap().next().unwrap().unwrap();
    fs::write(copy.path().join("hello/hello.c"), "").unwrap();
    fs::remove_file(copy.path().join("build.jsonnet")).unwrap();
    assert_eq!(sandbox.ok(["eval"]), expected);
    sandbox.fails(&["build"], 4, &["build.jsonnet"]);
}

#[test]
fn project_does_not_replace_builtin_program_unnoticed() {
    let sandbox = Sandbox::new(ASSIZE);
    let cubes = ["run", "numbers.numbers", "--", "cubes"];
    assert_eq!(sandbox.ok(cubes), "1 8 27 64\n");
    sandbox.write_program("lua", &exiting(7));
    assert_eq!(sandbox.ok(cubes), "1 8 27 64\n");
    let replaced = sandbox.run(["run", "lua"]);
    assert!(replaced.code == 7 && replaced.err.contains("--builtin"), "{replaced:?}");
    sandbox.write("build.jsonnet", "error 'hostile'");
    sandbox.fails(&cubes, 3, &["hostile", "--builtin"]);
    sandbox.ok(["run", "--builtin", "numbers.numbers", "--", "cubes"]);
    // Only root can give a file away.
    if std::os::unix::fs::chown(sandbox.project().join("build.jsonnet"), Some(4720), None).is_ok() {
        sandbox.fails(&cubes, 1, &["belongs to another user"]);
        sandbox.fails(&["eval", "-f", "."], 3, &["hostile"]);
    }
}

#[test]
fn high_exit_codes_are_passed_on() {
    let sandbox = Sandbox::new(ASSIZE);
    for (code, expected) in [(126, 126), (128, 128), (255, 255), (-1, 255)] {
        assert_eq!(sandbox.write_program("x", &exiting(code)).run(["run", "x"]).code, expected);
    }
}

#[test]
fn closed_pipe_ends_program() {
    // Writes much more than a pipe holds, and ignores all errors.
    let yes = r#"(module
      (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
      (memory (export "memory") 1) (data (i32.const 0) "\10\00\00\00\00\10\00\00")
      (func (export "_start") (local $n i32) (loop
        (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))
        (local.set $n (i32.add (local.get $n) (i32.const 1)))
        (br_if 0 (i32.lt_u (local.get $n) (i32.const 10000))))))"#;
    let sandbox = Sandbox::new(ASSIZE);
    sandbox.write_program("yes", &wat::parse_str(yes).unwrap());
    let mut child = sandbox.command(["run", "-q", "yes"]).spawn().unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert_eq!((output.status.code(), output.stderr), (Some(141), vec![]));
}

/// Returns the tool `files` of stage 0, which copies, joins, links and removes files.
fn files() -> Vec<u8> {
    fs::read(repository().join("packages/stage0/seeds/files.wasm")).expect("the seed")
}

#[test]
fn granted_directory_has_its_absolute_name() {
    let sandbox = Sandbox::new(ASSIZE);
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
