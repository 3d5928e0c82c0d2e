//! Adapts a module with the seed `graft`, and executes the result.

use std::fs;

use tests::{Sandbox, manual::blocks, repository};

/// A reactor that prints its data through a function of another host.
const REACTOR: &str = r#"(module
  (import "host" "print" (func $print (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (global (mut i32) (i32.const 0))
  (global $len (export "len") (mut i32) (i32.const 0))
  (data (i32.const 0) "\10")
  (data (i32.const 16) "/u /u /\00\00\00u\00\00\00")
  (func (export "_start") unreachable)
  (func (export "_initialize") (global.set $len (i32.const 14)))
  (func (export "run")
    (i32.store (i32.const 4) (global.get $len))
    (drop (call $print (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"#;

fn project(glue: &str, options: &str) -> Sandbox {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    let build = format!(
        "local assize = import 'assize.libsonnet';
         {{ p: assize.run({{
           name: 'p', tool: (import '@packages').stage0.graft, inputs: {{ src: assize.source('src') }},
           args: std.split('/in/src/reactor /out/bin/p.wasm --add /in/src/glue {options}', ' '),
         }}) }}"
    );
    sandbox
        .write("src/reactor", wat::parse_str(REACTOR).expect("a module"))
        .write("src/glue", wat::parse_str(glue).expect("a module"))
        .write("build.jsonnet", build)
        .ok(["add", "packages", "builtin"]);
    sandbox
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn reactor_becomes_a_program() {
    let manual = fs::read_to_string(repository().join("packages/stage0/README.md")).unwrap();
    let sandbox =
        project(blocks(&manual, "wat")[0], "--import host.print fd_write --replace /u /i");
    assert_eq!(sandbox.ok(["run", "p"]), "/i /i /\0\0\0i\0\0\0");
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn glue_uses_the_imports_globals_and_memory_of_the_module() {
    let glue = r#"(module
      (import "self" "run" (func $run))
      (import "host" "print" (func $print (param i32 i32 i32 i32) (result i32)))
      (import "self" "memory" (memory 1))
      (import "self" "len" (global $len (mut i32)))
      (func $prepare (global.set $len (i32.const 2)) (i32.store8 (i32.const 16) (i32.const 65)))
      (func (export "_start") (call $prepare) (call $run)
        (drop (call $print (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"#;
    assert_eq!(project(glue, "--import host.print fd_write").ok(["run", "p"]), "AuAu");
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn glue_implements_imports_and_adds_its_own() {
    let glue = r#"(module
      (import "wasi_snapshot_preview1" "fd_write"
        (func $write (param i32 i32 i32 i32) (result i32)))
      (import "self" "_initialize" (func $initialize))
      (import "self" "run" (func $run))
      (import "self" "memory" (memory 1))
      (global $length (mut i32) (i32.const 3))
      (data $text "new")
      (func (export "host.print") (param i32 i32 i32 i32) (result i32)
        (memory.init $text (i32.const 16) (i32.const 0) (global.get $length))
        (call $write (local.get 0) (local.get 1) (local.get 2) (local.get 3)))
      (func (export "_start") (call $initialize) (call $run)))"#;
    assert_eq!(project(glue, "--replace /u /i").ok(["run", "p"]), "new/i /\0\0\0i\0\0\0");
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn trapped_import_fails_only_when_called() {
    let glue = |name| {
        format!(r#"(module (import "self" "{name}" (func)) (func (export "_start") call 0))"#)
    };
    project(&glue("_initialize"), "--trap host").ok(["run", "p"]);
    let output = project(&glue("run"), "--trap host").run(["run", "p"]);
    assert!(output.code != 0 && output.err.contains("aborted"), "{}", output.err);
}

/// Function bodies with legacy exception instructions, and the digits that V8 prints for them.
/// `N!` prints the digit N. An exception that leaves the function prints its value and `x`.
const LEGACY: [(&str, &str); 10] = [
    // The first matching handler wins, and does not catch its own exceptions.
    (
        "try i32.const 1 throw $one
         catch $none 0! catch $one call $digit throw $none catch_all 0! end",
        "1x",
    ),
    ("try try i32.const 2 throw $one catch $none 0! end 0! catch_all 1! end 2!", "12"),
    // Parameters, several results, and several values in an exception.
    (
        "i32.const 1 i32.const 2 try (param i32 i32) (result i32 i32) throw $two catch $two end
         call $digit call $digit",
        "21",
    ),
    // `delegate` skips handlers, passes through blocks, and can leave the function.
    ("try try block try throw $none delegate 2 end catch_all 0! end 0! catch $none 1! end", "1"),
    ("try block try throw $none delegate 0 end catch $none 1! end", "1"),
    ("try try i32.const 4 throw $one delegate 1 catch_all 0! end", "4x"),
    ("try try throw $none catch_all try throw $none delegate 0 0! end catch_all 1! end", "1"),
    // `rethrow` of an outer handler, after an inner one has kept another exception.
    (
        "try i32.const 5 throw $one catch_all
           try try i32.const 6 throw $one catch_all rethrow 0 end
           catch $one call $digit rethrow 1 end
         end",
        "65x",
    ),
    // Branches out of bodies and handlers.
    (
        "block (result i32) try try i32.const 7 br 2 delegate 0 catch $one drop catch_all end
         i32.const 0 end call $digit",
        "7",
    ),
    (
        "(local $n i32) block loop
           try throw $none catch $none
             local.get $n call $digit local.get $n i32.const 1 local.set $n br_table 1 2 0
           catch_all end 0!
         end 0! end 2!",
        "012",
    ),
];

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn legacy_exceptions_keep_their_behaviour() {
    let mut module = r#"(module
      (import "host" "print" (func $print (param i32 i32 i32 i32) (result i32)))
      (memory (export "memory") 1)
      (data (i32.const 0) "\10\00\00\00\01")
      (tag $none) (tag $one (param i32)) (tag $two (param i32 i32))
      (func $digit (param i32)
        (i32.store8 (i32.const 16) (i32.add (local.get 0) (i32.const 48)))
        (drop (call $print (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8))))"#
        .to_owned();
    let mut start = String::new();
    let [x, newline] =
        ['x', '\n'].map(|character| format!("i32.const {} call $digit", character as i32 - 48));
    for (n, (body, _)) in LEGACY.iter().enumerate() {
        let body = (0..3).fold(body.to_string(), |body, digit| {
            body.replace(&format!("{digit}!"), &format!("i32.const {digit} call $digit"))
        });
        module += &format!("(func $case{n} {body})");
        start +=
            &format!(" try call $case{n} catch $one call $digit {x} catch_all {x} end {newline}");
    }
    module += &format!(r#"(func (export "_start") {start}))"#);
    let sandbox = project("(module)", "--import host.print fd_write");
    sandbox.write("src/reactor", wat::parse_str(module).expect("a module"));
    assert_eq!(
        Vec::from_iter(sandbox.ok(["run", "p"]).lines()),
        LEGACY.map(|(_, expected)| expected)
    );
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn command_calls_the_named_exports() {
    let sandbox = project("(module)", "");
    let build = |fields: &str| {
        format!(
            "{{ p: (import '@packages').tools.command({{
               name: 'p', from: (import 'assize.libsonnet').source('src'), module: 'reactor',
               {fields}
             }}) }}"
        )
    };
    let fields = "start: ['_initialize', 'run'], imports: { 'host.print': 'fd_write' }";
    sandbox.write("build.jsonnet", build(&format!("{fields}, replace: [['/u', '/i']]")));
    assert_eq!(sandbox.ok(["run", "p"]), "/i /i /\0\0\0i\0\0\0");
    let output = sandbox.write("build.jsonnet", build("main: 'run'")).run(["build"]);
    assert!(output.code != 0 && output.err.contains("unknown field `main`"), "{}", output.err);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn mistakes_are_named() {
    let valid = "--replace /u /i";
    for (glue, options, message) in [
        ("(module)", "--import host.other fd_read", "does not import `host.other`"),
        ("(module)", "--replace host HOST", "does not contain `host`"),
        ("(module)", "--replace /u /in", "the same length"),
        (r#"(module (import "self" "len" (func)))"#, valid, "imports `self.len`"),
        ("(module (memory 1))", valid, "only functions"),
        ("(module (func call 7))", valid, "no function 7"),
        ("(module)", "--trap other", "imports nothing from `other`"),
        ("(module (func try delegate 1))", valid, "no label 1"),
        ("(module (func try rethrow 0 end))", valid, "is not a handler"),
    ] {
        project(glue, options).fails(&["build"], 100, &[message]);
    }
    let sandbox = project("(module)", valid);
    sandbox.script("truncate -s -30 src/reactor");
    sandbox.fails(&["build"], 100, &["/in/src/reactor: unexpected end"]);
}
