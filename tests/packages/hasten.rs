//! Tests of the seed `hasten`, which execute its results.

use std::fs;

use tests::{Sandbox, repository};

/// Creates a project in which `fast` is `module` without the calls of function 1, and `tool` the seed.
fn project(module: &[u8], fields: &str) -> Sandbox {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    let text = format!(
        "local assize = import 'assize.libsonnet', tool = assize.source('tool'), module = assize.source('module');
         local hasten(tool, options) = assize.run({{
           name: 'fast', tool: tool, inputs: {{ module: module }}, mainProgram: 'a', args: ['/in/module', '/out/a'] + options,
         }});
         {{ fast: hasten(tool, ['--never', '1', '--zero', '16']), {fields} }}"
    );
    sandbox.write("tool", seed()).write("module", module).write("build.jsonnet", text);
    sandbox
}

fn seed() -> Vec<u8> {
    fs::read(repository().join("packages/stage0/seeds/hasten.wasm")).unwrap()
}

/// Returns a program that exits with the result of `main`. A failed assertion exits with 99.
fn program(main: &str) -> Vec<u8> {
    let text = format!(
        r#"(module
          (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
          (memory (export "memory") 1) (global (mut i32) (i32.const 1024)) (data (i32.const 16) "\01\05")
          (func $failed (call $exit (i32.const 99)))
          (func $five (result i32) (i32.load8_u (i32.const 17)))
          (func $put (param i32) (result i32) (i32.store (local.get 0) (i32.const 7)) (i32.const 1))
          (func $next (result i32) (local i32) (local.tee 0 (i32.add (local.get 0) (call $five))))
          (func $main (result i32) (local $frame i32) (local $sum i32)
            (global.set 0 (local.tee $frame (i32.sub (global.get 0) (i32.const 16)))) {main})
          (func (export "_start") (call $exit (call $main))))"#
    );
    wat::parse_str(text).unwrap()
}

#[test]
fn only_assumptions_change_a_result() {
    let sandbox = project(b"", "");
    for (main, code) in [
        // A false assertion and a flag that is on show that both are gone.
        ("(block (br_if 0 (i32.eqz (call $five))) (call $failed)) (i32.const 1)", 1),
        ("(i32.add (i32.load8_u (i32.const 16)) (i32.const 2))", 2),
        // The effect of a call stays, although only an assertion reads its result.
        ("(block (br_if 0 (call $put (i32.const 32))) (call $failed)) (i32.load (i32.const 32))", 7),
        // A frame leaves the memory, unless its address escapes.
        ("(drop (call $put (local.get $frame))) (i32.add (i32.load (local.get $frame)) (i32.load (i32.const 1008)))", 7),
        ("(i32.store (i32.const 32) (local.get $frame)) (drop (call $put (i32.load (i32.const 32)))) (i32.load (local.get $frame))", 7),
        ("(i64.store (local.get $frame) (i64.const 0x0807060504030201)) (i32.store8 offset=5 (local.get $frame) (i32.const 0x110))
          (i32.add (i32.load8_u offset=6 (local.get $frame))
            (i32.wrap_i64 (i64.and (i64.shr_u (i64.load (local.get $frame)) (i64.const 40)) (i64.const 255))))", 23),
        // An inlined function begins with empty locals in each round.
        ("(loop (br_if 0 (i32.lt_u (local.tee $sum (i32.add (local.get $sum) (call $next))) (i32.const 17)))) (local.get $sum)", 20),
        ("(block (block (br_table 0 1 (call $five))) (local.set $sum (i32.const 8))) (i32.add (local.get $sum) (i32.const 3))", 3),
        ("(i32.add (i32.lt_s (i32.const -1) (i32.const 0)) (i32.ge_u (i32.const -1) (i32.const 0)))", 2),
    ] {
        let output = sandbox.write("module", program(main)).run(["run", "fast"]);
        assert!(output.code == code && !output.err.contains("error"), "{main}: {output:?}");
    }
    sandbox.write(
        "module",
        program("(block (br_if 0 (i32.eqz (call $five))) unreachable) (i32.const 0)"),
    );
    assert!(sandbox.run(["run", "fast"]).err.contains("aborted"));
}

#[test]
fn hastened_tool_gives_the_same_output() {
    let sandbox = project(&seed(), "once: hasten(tool, []), twice: hasten($.once, [])");
    assert_eq!(sandbox.build("once"), sandbox.build("twice"));
}

#[test]
fn unsupported_module_is_refused() {
    let sandbox = project(&seed()[..999], "");
    sandbox.fails(&["build", "fast"], 100, &["hasten: /in/module: "]);
    for main in
        ["(i32x4.extract_lane 0 (v128.const i64x2 0 0))", "(block (result i32) (i32.const 1))"]
    {
        sandbox.write("module", program(main)).fails(
            &["build", "fast"],
            100,
            &["is not supported"],
        );
    }
}
