//! Tests of the cache: machine code from two compilers, and reused evaluations.

use std::time::{Duration, Instant};

use tests::{
    Sandbox,
    machine::{Machine, STEP_TIMEOUT},
};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// Creates a project whose program `p` is large enough for the baseline compiler.
fn large_program(code: &str) -> Sandbox {
    let padding = "a".repeat(4 << 20);
    let text = format!(
        r#"(module (memory (export "memory") 1) (func $f) (func (export "_start") {code}) (@custom "padding" "{padding}"))"#
    );
    let sandbox = Sandbox::new(ASSIZE);
    sandbox.write_program("p", &wat::parse_str(text).unwrap());
    sandbox
}

/// Returns the number of files with baseline code, and the number of those with optimized code.
fn compiled(sandbox: &Sandbox) -> (usize, usize) {
    let files = sandbox.script("ls $ASSIZE_CACHE/modules");
    let baseline = files.matches("-baseline.cwasm").count();
    (baseline, files.matches(".cwasm").count() - baseline)
}

#[test]
#[cfg(target_arch = "x86_64")]
fn large_program_is_optimized_after_command_has_exited() {
    let sandbox = large_program("");
    sandbox.build("p");
    let turn = std::fs::File::open(sandbox.home().join("modules/key")).unwrap();
    turn.lock().unwrap();
    sandbox.script("assize install -f . p; p; assize run p");
    assert_eq!(compiled(&sandbox), (1, 1));
    drop(turn);
    let end = Instant::now() + STEP_TIMEOUT;
    while compiled(&sandbox) != (1, 2) {
        assert!(Instant::now() < end, "the optimizer does not finish");
        std::thread::sleep(Duration::from_millis(50));
    }
    sandbox.script("rm $ASSIZE_CACHE/modules/*-baseline.*; p; assize run p");
    assert_eq!(compiled(&sandbox), (0, 2));
}

#[test]
fn baseline_compiler_is_skipped_if_unsuitable_or_turned_off() {
    for (code, config) in [("return_call $f", "{}"), ("", "{ baselineCompiler: false }")] {
        let sandbox = large_program(code);
        sandbox.configure(config).ok(["run", "p"]);
        assert_eq!(compiled(&sandbox), (0, 2));
    }
}

#[test]
fn stores_share_machine_code_in_private_cache() {
    let machine = Machine::new(ASSIZE);
    let compiles = |home: &str| {
        let line =
            format!("ASSIZE_CACHE= XDG_CACHE_HOME=$PWD/cache assize --home {home} build a 2>&1");
        machine.sandbox.script(&line).contains("to machine code")
    };
    assert_eq!([compiles("one"), compiles("two")], [true, false]);
    machine.sandbox.script("chmod 777 cache/assize");
    assert!(compiles("three"));
}

#[test]
fn evaluation_is_reused_until_anything_it_used_changes() {
    let sandbox = Sandbox::new(ASSIZE);
    sandbox.write(
        "build.jsonnet",
        "{ a: importstr 'link', b: (import 'assize.libsonnet').source('src', ['*.o']).nar, c:: { d: import 'later' } }",
    );
    sandbox.script("mkdir src; echo 1 | tee one src/a; echo 2 > two; ln -s one link");
    // An entry is replaced whenever its request is evaluated.
    let entries = || sandbox.script("stat -c '%i %z' $ASSIZE_CACHE/evaluations/*");
    let mut value = sandbox.ok(["eval"]);
    let before = entries();
    assert_eq!(sandbox.script("touch one src/a src/a.o other; assize eval"), value);
    assert_eq!(entries(), before);
    for change in [
        "touch -r one time; echo 3 > one; touch -r time one",
        "ln -sf two link",
        "echo 2 > src/a",
        "chmod +x src/a",
        "touch src/b",
    ] {
        let new = sandbox.script(&format!("{change}; assize eval"));
        assert_ne!(std::mem::replace(&mut value, new), value, "{change}");
    }
    assert_eq!(
        sandbox.script("sed -i s/nar:/rar:/ $ASSIZE_CACHE/evaluations/*; assize eval"),
        value
    );
    let lists = sandbox.script("assize eval -l c; echo 1 > later; assize eval -l c");
    assert_eq!(lists, "c.d  error\nc.d  number\n");
    sandbox.write("later", "std.trace('seen', 1)");
    assert!((0..2).all(|_| sandbox.run(["eval", "c"]).err.contains("seen")));
}

#[test]
fn repeated_build_notices_sharing_collection_and_retraction() {
    let machine = Machine::new(ASSIZE);
    let sandbox = machine.sandbox.configure("{ share: [] }");
    sandbox.script("assize build small; assize build --share small");
    assert_eq!(sandbox.ok(["attest", "list", "self"]).matches(" gave ").count(), 2);
    sandbox.ok(["store", "gc"]);
    assert_eq!(sandbox.executed("small"), ["large", "small"]);
    sandbox.script("assize attest retract 0; assize attest retract 1");
    assert_eq!(sandbox.executed("small"), ["large", "small"]);
}

#[test]
fn repeated_commands_notice_changes_to_votes_and_policy() {
    let machine = Machine::new(ASSIZE);
    let sandbox = &machine.sandbox;
    let news = "assize --home a attest export -o news; assize attest import news";
    let trust =
        "assize trust add a $(assize --home a key show | grep -o 'key:[a-z2-7]*' | head -1)";
    sandbox.configure("{ policy: 'one' }").script(&format!(
        "assize --home a build --share small; {trust}; {news}
         assize --home a store export small -o - | assize store import -"
    ));
    let assert_accepted = || {
        for _ in 0..2 {
            assert_eq!(sandbox.run(["why", "small"]).code, 0);
            assert!(sandbox.executed("small").is_empty());
        }
    };
    assert_accepted();
    // Only the verdict on the dependency changes.
    sandbox
        .configure("{ policy: { rule: 'one', overrides: [{ package: 'large', rule: 'self' }] } }");
    assert_ne!(sandbox.run(["why", "small"]).code, 0);
    sandbox.configure("{ policy: 'one' }");
    assert_accepted();
    sandbox.script(&format!("assize --home a attest retract 0; {news}"));
    assert_ne!(sandbox.run(["why", "small"]).code, 0);
    assert_eq!(sandbox.executed("small"), ["large"]);
}
