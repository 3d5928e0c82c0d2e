//! Builds that run hostile WebAssembly. Each build stays within its limits, fails with a clear
//! error, and leaves the store intact.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::{Child, Command},
};

use tests::Sandbox;

const WASI: &str = "wasi_snapshot_preview1";

/// Creates a project with one derivation, which runs a module that consists of `body`.
fn sandbox(body: &str, limits: &str) -> Sandbox {
    module(wat::parse_str(format!("(module {body})")).expect("the test's own module"), limits)
}

fn module(wasm: Vec<u8>, limits: &str) -> Sandbox {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    sandbox.write("x.wasm", wasm).write(
        "build.jsonnet",
        format!(
            "local assize = import 'assize.libsonnet';
             assize.derivation({{
               name: 'x', inputs: {{ x: assize.source('x.wasm') }},
               steps: [{{ run: '/in/x', args: ['x'] }}], limits: {{ {limits} }},
             }})"
        ),
    );
    sandbox
}

/// Asserts that the build fails with `code` and prints all `messages`. Afterwards, the store must
/// be intact and contain no temporary files.
#[track_caller]
fn assert_build_fails(sandbox: &Sandbox, code: i32, messages: &[&str]) {
    let output = sandbox.fails(&["build"], code, messages);
    assert!(output.err.contains("hint: "), "{}", output.err);
    sandbox.ok(["store", "verify"]);
    let temporary_files =
        std::fs::read_dir(sandbox.home().join("tmp")).expect("the store's tmp").count();
    assert_eq!(temporary_files, 0, "files are left in tmp/");
}

#[test]
fn infinite_loop_ends_at_time_limit() {
    let sandbox = sandbox(
        "(memory (export \"memory\") 1) (func (export \"_start\") (loop (br 0)))",
        "seconds: 1",
    );
    assert_build_fails(&sandbox, 101, &["timed out after 1 s"]);
}

#[test]
fn infinite_start_function_ends_at_time_limit() {
    let sandbox = sandbox(
        "(memory (export \"memory\") 1) (func $s (loop (br 0))) (start $s) (func (export \"_start\"))",
        "seconds: 1",
    );
    assert_build_fails(&sandbox, 101, &["timed out after 1 s"]);
}

#[test]
fn growing_memory_ends_at_memory_limit() {
    let sandbox = sandbox(
        "(memory (export \"memory\") 1)
         (func (export \"_start\") (loop (drop (memory.grow (i32.const 256))) (br 0)))",
        "memory: 64 * 1024 * 1024",
    );
    assert_build_fails(&sandbox, 100, &["the memory limit of 67108864 bytes"]);
}

#[test]
fn large_initial_memory_exceeds_limit() {
    let sandbox = sandbox(
        "(memory (export \"memory\") 65536) (func (export \"_start\"))",
        "memory: 64 * 1024 * 1024",
    );
    assert_build_fails(&sandbox, 100, &["the memory limit of 67108864 bytes"]);
}

#[test]
fn growing_table_ends_at_memory_limit() {
    let sandbox = sandbox(
        "(memory (export \"memory\") 1) (table $t 1 funcref)
         (func (export \"_start\")
           (loop (drop (table.grow $t (ref.null func) (i32.const 1000000))) (br 0)))",
        "memory: 64 * 1024 * 1024",
    );
    assert_build_fails(&sandbox, 100, &["the memory limit of 67108864 bytes"]);
}

/// Checks that the memory limit also covers exceptions, which are stored in the engine's own
/// memory.
#[test]
fn endless_exceptions_end_at_memory_limit() {
    let values = |each: &str| each.repeat(100);
    let body = format!(
        "(memory (export \"memory\") 1) (tag $t (param {}))
         (func (export \"_start\")
           (loop $again
             (block $caught (result {})
               (try_table (catch $t $caught) (throw $t {}))
               (unreachable))
             {}
             (br $again)))",
        values("i64 "),
        values("i64 "),
        values("(i64.const 7)"),
        values("(drop)")
    );
    assert_build_fails(
        &sandbox(&body, "memory: 64 * 1024 * 1024"),
        100,
        &["the memory limit of 67108864 bytes"],
    );
}

/// Uses a small module that keeps the compiler of even a fast machine busy for many seconds.
#[test]
fn compiling_counts_toward_time_limit() {
    let values = "v128 ".repeat(1000);
    let calls = "(call $give) ".repeat(40) + &"(call $take) ".repeat(40);
    let functions = format!("(func {calls})").repeat(240);
    let body = format!(
        "(memory (export \"memory\") 1) (func (export \"_start\"))
         (func $give (result {values}) (unreachable)) (func $take (param {values})) {functions}"
    );
    assert_build_fails(
        &sandbox(&body, "seconds: 1"),
        101,
        &["timed out after 1 s while compiling `/in/x`"],
    );
}

#[test]
fn deep_recursion_traps_with_backtrace() {
    let sandbox = sandbox(
        "(memory (export \"memory\") 1)
         (func $deep (param i32) (result i32) (i32.add (call $deep (local.get 0)) (i32.const 1)))
         (func (export \"_start\") (drop (call $deep (i32.const 1))))",
        "",
    );
    assert_build_fails(&sandbox, 100, &["trapped", "call stack exhausted", "deep"]);
}

#[test]
fn trap_names_its_function() {
    let sandbox = sandbox(
        "(memory (export \"memory\") 1)
         (func $careless (unreachable)) (func (export \"_start\") (call $careless))",
        "",
    );
    assert_build_fails(&sandbox, 100, &["step 1 (`x`) aborted", "careless"]);
}

#[test]
fn endless_stdout_ends_at_log_limit() {
    let sandbox = sandbox(
        &format!(
            "(import \"{WASI}\" \"fd_write\" (func $write (param i32 i32 i32 i32) (result i32)))
             (memory (export \"memory\") 2)
             (data (i32.const 0) \"\\10\\00\\00\\00\\00\\80\\00\\00\")
             (func (export \"_start\")
               (loop (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8))) (br 0)))"
        ),
        "",
    );
    sandbox.configure("{ limits: { log: 1000000 } }");
    assert_build_fails(&sandbox, 100, &["the log limit of 1000000 bytes"]);
    let log = sandbox.command(["log", ".", "--raw"]).output().expect("the program starts");
    assert!(log.status.success(), "{}", String::from_utf8_lossy(&log.stderr));
    assert!((900_000..=1_000_000).contains(&log.stdout.len()), "{} bytes", log.stdout.len());
}

/// Returns a module body that opens `/build/f` for writing as descriptor 4, with a 32 KiB buffer
/// at address 16.
fn body_with_file(body: &str) -> String {
    format!(
        "(import \"{WASI}\" \"path_open\"
           (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
         (import \"{WASI}\" \"fd_write\" (func $write (param i32 i32 i32 i32) (result i32)))
         (import \"{WASI}\" \"fd_filestat_set_size\" (func $resize (param i32 i64) (result i32)))
         (memory (export \"memory\") 2)
         (data (i32.const 0) \"\\10\\00\\00\\00\\00\\80\\00\\00\")
         (data (i32.const 65536) \"build/f\")
         (func (export \"_start\")
           (drop (call $open (i32.const 3) (i32.const 0) (i32.const 65536) (i32.const 7) (i32.const 1)
                             (i64.const -1) (i64.const -1) (i32.const 0) (i32.const 8)))
           {body})"
    )
}

#[test]
fn growing_file_ends_at_disk_limit() {
    let body = body_with_file(
        "(loop (drop (call $write (i32.const 4) (i32.const 0) (i32.const 1) (i32.const 8))) (br 0))",
    );
    assert_build_fails(
        &sandbox(&body, "disk: 10000000"),
        100,
        &["the disk limit of 10000000 bytes"],
    );
}

#[test]
fn sparse_file_counts_with_its_length() {
    let body = body_with_file("(drop (call $resize (i32.const 4) (i64.const 1000000000000)))");
    assert_build_fails(
        &sandbox(&body, "disk: 10000000"),
        100,
        &["the disk limit of 10000000 bytes"],
    );
}

#[test]
fn many_files_end_at_file_limit() {
    // Creates `/build/AAAA` and many more directories, by incrementing the last four characters of
    // the name.
    let body = format!(
        "(import \"{WASI}\" \"path_create_directory\" (func $make (param i32 i32 i32) (result i32)))
         (memory (export \"memory\") 1)
         (data (i32.const 0) \"build/AAAA\")
         (func (export \"_start\")
           (loop
             (drop (call $make (i32.const 3) (i32.const 0) (i32.const 10)))
             (i32.store (i32.const 6)
               (i32.or (i32.const 0x40404040)
                 (i32.and (i32.const 0x0f0f0f0f) (i32.add (i32.load (i32.const 6)) (i32.const 0x31313131)))))
             (i32.store8 (i32.const 6) (i32.add (i32.load8_u (i32.const 6)) (i32.const 1)))
             (br 0)))"
    );
    let sandbox = sandbox(&body, "seconds: 30");
    sandbox.configure("{ limits: { files: 10 } }");
    assert_build_fails(&sandbox, 100, &["the limit of 10 files"]);
}

#[test]
fn too_many_locals_are_refused() {
    // A function with 600 declarations of 2^24 locals each. The text format cannot express this
    // compactly, so the module is assembled by hand.
    let mut body = vec![];
    write_leb128(&mut body, 600);
    for _ in 0..600 {
        write_leb128(&mut body, 1 << 24);
        body.push(0x7f);
    }
    body.push(0x0b);
    let sandbox = module(module_with_code(&body), "");
    assert_build_fails(&sandbox, 100, &["cannot be used", "locals"]);
}

#[test]
fn too_many_local_declarations_are_refused() {
    let mut body = vec![];
    write_leb128(&mut body, 5_000_000);
    for _ in 0..5_000_000 {
        body.extend([1, 0x7f]);
    }
    body.push(0x0b);
    let sandbox = module(module_with_code(&body), "");
    assert_build_fails(&sandbox, 100, &["cannot be used"]);
}

fn write_leb128(to: &mut Vec<u8>, mut n: u32) {
    while n >= 0x80 {
        to.push(n as u8 | 0x80);
        n >>= 7;
    }
    to.push(n as u8);
}

/// Returns a module with a memory and a function `_start`, whose body is `body`.
fn module_with_code(body: &[u8]) -> Vec<u8> {
    let mut wasm = b"\0asm\x01\0\0\0\x01\x04\x01\x60\0\0\x03\x02\x01\0\x05\x03\x01\0\x01".to_vec();
    wasm.extend(b"\x07\x13\x02\x06_start\0\0\x06memory\x02\0");
    let mut code = vec![1];
    write_leb128(&mut code, body.len() as u32);
    code.extend(body);
    wasm.push(10);
    write_leb128(&mut wasm, code.len() as u32);
    wasm.extend(code);
    wasm
}

#[test]
fn unusable_module_is_refused_with_reason() {
    let assert_refused =
        |wasm: Vec<u8>, reason: &str| assert_build_fails(&module(wasm, ""), 100, &[reason]);
    assert_refused(b"#!/bin/sh\nrm -rf /\n".to_vec(), "not a wasm module");
    assert_refused(vec![], "not a wasm module");
    assert_refused(b"\0asm\x0d\0\x01\0".to_vec(), "a component");
    assert_refused(b"\0asm\x01\0\0\0\xff\xff\xff".to_vec(), "cannot be used");
    let text =
        |body: &str| wat::parse_str(format!("(module {body})")).expect("the test's own module");
    assert_refused(text("(import \"env\" \"fork\" (func))"), "it imports `env` `fork`");
    assert_refused(
        text(&format!("(import \"{WASI}\" \"thread_spawn\" (func))")),
        "it imports `wasi_snapshot_preview1` `thread_spawn`",
    );
    assert_refused(text("(memory (export \"memory\") 1 1 shared)"), "shared memory");
    assert_refused(
        text(
            "(memory (export \"memory\") 1)
             (func (export \"_start\") (local v128)
               (drop (f32x4.relaxed_madd (local.get 0) (local.get 0) (local.get 0))))",
        ),
        "compile it without `-mrelaxed-simd`",
    );
    assert_refused(text("(memory (export \"memory\") 1)"), "it does not export `_start`");
    assert_refused(text("(func (export \"_start\"))"), "it does not export `memory`");
    assert_refused(
        text("(memory (export \"memory\") 1) (func (export \"_start\") (i32.const 1))"),
        "cannot be used",
    );
}

#[test]
fn pointer_outside_of_memory_gives_efault() {
    let body = format!(
        "(import \"{WASI}\" \"random_get\" (func $random (param i32 i32) (result i32)))
         (import \"{WASI}\" \"proc_exit\" (func $exit (param i32)))
         (memory (export \"memory\") 1)
         (func (export \"_start\")
           (call $exit (call $random (i32.const 0xfffffff0) (i32.const 0xfffffff0))))"
    );
    // Error code 21 is EFAULT.
    assert_build_fails(&sandbox(&body, ""), 100, &["exited with code 21"]);
}

/// Starts a build that never finishes. Returns the process and its worker's id.
fn endless_build(sandbox: &Sandbox) -> (Child, String) {
    let mut child = sandbox.command(["build"]).spawn().expect("the program starts");
    let worker = loop {
        let children = format!("/proc/{0}/task/{0}/children", child.id());
        let tasks = std::fs::read_dir(format!("/proc/{}/task", child.id())).expect("a process");
        let all: Vec<String> = tasks
            .flatten()
            .filter_map(|task| std::fs::read_to_string(task.path().join("children")).ok())
            .chain(std::fs::read_to_string(children))
            .flat_map(|list| list.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
            .collect();
        let is_build = |pid: &String| {
            std::fs::read(format!("/proc/{pid}/cmdline"))
                .is_ok_and(|line| line.ends_with(b"worker\0build\0"))
        };
        if let Some(pid) = all.into_iter().find(is_build) {
            break pid;
        }
        assert!(
            child.try_wait().expect("a process").is_none(),
            "the build ended before its worker was found"
        );
        std::thread::sleep(std::time::Duration::from_millis(20));
    };
    (child, worker)
}

const ENDLESS: &str = "(memory (export \"memory\") 1) (func (export \"_start\") (loop (br 0)))";

#[test]
fn killed_worker_fails_build() {
    let sandbox = sandbox(ENDLESS, "seconds: 60");
    let (child, worker) = endless_build(&sandbox);
    let killed = Command::new("sh").args(["-c", "kill -9 $0", &worker]).status();
    assert!(killed.expect("kill runs").success());
    let output = child.wait_with_output().expect("a process");
    let err = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(100), "{err}");
    assert!(err.contains("ended without an answer"), "{err}");
    sandbox.ok(["store", "verify"]);
}

/// The sandbox's restrictions are tested in `store/platform/tests/confine/`.
#[test]
fn worker_enters_sandbox_without_environment() {
    let sandbox = sandbox(ENDLESS, "seconds: 60");
    let (mut child, worker) = endless_build(&sandbox);
    let read = |name: &str| std::fs::read_to_string(format!("/proc/{worker}/{name}"));
    // The worker enters the sandbox after it has read its job.
    while !read("status").expect("the worker runs").contains("\nSeccomp:\t2\n") {
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    assert!(read("status").expect("the worker runs").contains("\nNoNewPrivs:\t1\n"));
    // Users never set this variable, so their workers get none.
    let strict = format!("{}=1\0", platform::process::STRICT);
    assert_eq!(read("environ").expect("the worker runs"), strict);
    child.kill().expect("a process");
    child.wait().expect("a process");
}

#[test]
fn builds_for_others_need_a_sandbox() {
    let sandbox = sandbox("(memory (export \"memory\") 1) (func (export \"_start\"))", "");
    sandbox.configure("{ network: { listen: ['/ip4/127.0.0.1/tcp/0'], mdns: false } }");
    let on_old_kernel = || {
        hide_landlock();
        sandbox.ok(["build"]);
        assert!(sandbox.run(["doctor"]).out.contains("the kernel does not provide Landlock"));
        for command in [&["watch", "--once"][..], &["node", "run", "--watch"]] {
            sandbox.fails(command, 1, &["without a sandbox", "Landlock", "run `assize doctor`"]);
        }
        sandbox
            .configure("{ buildUnconfined: true, network: { mdns: false } }")
            .ok(["watch", "--once"]);
        assert!(sandbox.run(["doctor"]).out.contains("builds for others run all the same"));
    };
    std::thread::scope(|scope| scope.spawn(on_old_kernel).join().expect("a successful test"));
}

/// Makes Landlock appear unavailable, as on an old kernel, for this thread and the processes that
/// it starts.
fn hide_landlock() {
    const ENOSYS: u32 = 38;
    let filter = serde_json::json!({ "old": {
        "match_action": { "errno": ENOSYS }, "mismatch_action": "allow",
        "filter": [{ "syscall": "landlock_create_ruleset" }],
    }});
    let processor = std::env::consts::ARCH.try_into().expect("a known processor");
    let filters = seccompiler::compile_from_json(filter.to_string().as_bytes(), processor);
    seccompiler::apply_filter(&filters.expect("a valid filter")["old"]).expect("a filter");
}

/// Creates a project in which each of three packages runs a program that prints its own name.
fn programs() -> Sandbox {
    let program = |name: &str| {
        let text = format!(
            "(module (import \"{WASI}\" \"fd_write\" (func $write (param i32 i32 i32 i32) (result i32)))
             (memory (export \"memory\") 1) (data (i32.const 0) \"\\10\\00\\00\\00\\04\\00\\00\\00\")
             (data (i32.const 16) \"{name}\")
             (func (export \"_start\")
               (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"
        );
        wat::parse_str(text).expect("the test's own module")
    };
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    sandbox.write("good.wasm", program("good")).write("evil.wasm", program("evil")).write(
        "build.jsonnet",
        "local assize = import 'assize.libsonnet';
         local run(program, argument) = assize.derivation({
           name: program, inputs: { program: assize.source(program + '.wasm') },
           steps: [{ run: '/in/program', args: [argument], stdout: '/out/name' }],
         });
         { first: run('good', '1'), evil: run('evil', '1'), second: run('good', '2') }",
    );
    sandbox
}

/// Returns the files under `directory` that have the given extension and contain `content`.
fn files(directory: &Path, extension: &str, content: &[u8]) -> BTreeSet<PathBuf> {
    let mut found = BTreeSet::new();
    for entry in std::fs::read_dir(directory).expect("a directory").flatten() {
        let path = entry.path();
        if path.is_dir() {
            found.append(&mut files(&path, extension, content));
        } else if path.extension().is_some_and(|kind| kind == extension)
            && std::fs::read(&path)
                .expect("a file")
                .windows(content.len())
                .any(|window| window == content)
        {
            found.insert(path);
        }
    }
    found
}

#[test]
fn replaced_machine_code_is_detected_and_compiled_again() {
    let sandbox = programs();
    let modules = || files(&sandbox.home().join("modules"), "cwasm", b"ELF");
    sandbox.build("first");
    let good = modules().pop_first().expect("a compiled module");
    sandbox.build("evil");
    let evil = modules().into_iter().find(|path| *path != good).expect("a compiled module");
    for extension in ["cwasm", "b3"] {
        let [from, to] = [&evil, &good].map(|path| path.with_extension(extension));
        std::fs::copy(from, to).expect("a copy");
    }
    sandbox.fails(&["store", "verify"], 21, &["the store is corrupted"]);
    let nar = sandbox.build("second");
    assert_eq!(sandbox.cat(&nar, "name"), "good");
    sandbox.ok(["store", "verify"]);
}

#[test]
fn replaced_archive_is_not_used() {
    let sandbox = programs();
    let archives = || files(&sandbox.home().join("cas"), "nar", b"\0asm");
    sandbox.build("first");
    let good = archives().pop_first().expect("the archive of a program");
    sandbox.build("evil");
    let evil = archives().into_iter().find(|path| *path != good).expect("another archive");
    std::fs::remove_file(&good).expect("an archive");
    std::fs::write(&good, std::fs::read(evil).expect("an archive")).expect("an archive");

    sandbox.fails(
        &["build", "second"],
        21,
        &["corrupted on disk", "hint: run `assize store verify"],
    );
    sandbox.ok(["store", "verify", "--repair"]);
    let nar = sandbox.build("second");
    assert_eq!(sandbox.cat(&nar, "name"), "good");
}

#[test]
fn hard_links_count_toward_disk_limit() {
    // `/out/AAAA` is 400 kB and has 300 additional hard links. An archive contains a
    // separate copy for each link, so the archive would be 120 MB.
    let body = format!(
        "(import \"{WASI}\" \"path_open\"
           (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
         (import \"{WASI}\" \"fd_filestat_set_size\" (func $resize (param i32 i64) (result i32)))
         (import \"{WASI}\" \"path_link\"
           (func $link (param i32 i32 i32 i32 i32 i32 i32) (result i32)))
         (memory (export \"memory\") 1)
         (data (i32.const 0) \"out/AAAA\") (data (i32.const 16) \"out/BAAA\")
         (func (export \"_start\") (local $n i32)
           (drop (call $open (i32.const 3) (i32.const 0) (i32.const 0) (i32.const 8) (i32.const 1)
                             (i64.const -1) (i64.const -1) (i32.const 0) (i32.const 32)))
           (drop (call $resize (i32.const 4) (i64.const 400000)))
           (loop
             (i32.store8 (i32.const 21) (i32.add (i32.const 65) (i32.rem_u (local.get $n) (i32.const 20))))
             (i32.store8 (i32.const 22) (i32.add (i32.const 65) (i32.div_u (local.get $n) (i32.const 20))))
             (drop (call $link (i32.const 3) (i32.const 0) (i32.const 0) (i32.const 8)
                               (i32.const 3) (i32.const 16) (i32.const 8)))
             (local.set $n (i32.add (local.get $n) (i32.const 1)))
             (br_if 0 (i32.lt_u (local.get $n) (i32.const 300)))))"
    );
    assert_build_fails(&sandbox(&body, "disk: 1000000"), 100, &["exceeds the disk limit"]);
}

#[test]
fn extreme_timeouts_and_cookies_are_harmless() {
    let body = format!(
        "(import \"{WASI}\" \"poll_oneoff\" (func $poll (param i32 i32 i32 i32) (result i32)))
         (import \"{WASI}\" \"clock_time_get\" (func $clock (param i32 i64 i32) (result i32)))
         (import \"{WASI}\" \"fd_readdir\" (func $list (param i32 i32 i32 i64 i32) (result i32)))
         (import \"{WASI}\" \"proc_exit\" (func $exit (param i32)))
         (memory (export \"memory\") 1)
         (func $wait
           (i32.store (i32.const 16) (i32.const 1))
           (i64.store (i32.const 24) (i64.const -1))
           (drop (call $poll (i32.const 0) (i32.const 64) (i32.const 1) (i32.const 128)))
           (drop (call $clock (i32.const 1) (i64.const 0) (i32.const 136))))
         (func $begin (call $wait) (call $wait)
           (if (i64.ne (i64.load (i32.const 136)) (i64.const 0x4000000000000000)) (then (call $exit (i32.const 1))))
           (drop (call $list (i32.const 3) (i32.const 256) (i32.const 256) (i64.const -1) (i32.const 144)))
           (if (i32.load (i32.const 144)) (then (call $exit (i32.const 2))))
           ;; An exit with code 0 before `_start` is a success.
           (call $exit (i32.const 0)))
         (start $begin)
         (func (export \"_start\") (unreachable))"
    );
    sandbox(&body, "").ok(["build"]);
}

#[test]
fn misused_children_and_plugins_abort_without_a_statement() {
    let run = |len, fd| {
        format!(
            "(drop (call $run (i32.const 0) (i32.const {len}) (i32.const 0) (i32.const 0) (i32.const {fd}) (i32.const 1) (i32.const 2)))"
        )
    };
    let load = |len| format!("(drop (call $load (i32.const 0) (i32.const {len})))");
    let call = |instance| format!("(drop (call $call (i32.const {instance}) (i64.const 0)))");
    let read = "(call $read (i32.const 0) (i32.const 65535) (i32.const 0) (i32.const 2))";
    let grow = "(drop (memory.grow (i32.const 600)))";
    let spawn = |len, pairs| {
        format!(
            "(drop (call $spawn (i32.const 0) (i32.const {len}) (i32.const 0) (i32.const 0) (i32.const 16) (i32.const {pairs})))"
        )
    };
    let pipe = "(drop (call $pipe (i64.const 1))) (i32.store (i32.const 20) (i32.const 1))";
    let [get, put] = [("get", 4), ("put", 5)].map(|(name, fd)| {
        format!(
            "(drop (call ${name} (i32.const {fd}) (i32.const 16) (i32.const 1) (i32.const 24)))"
        )
    });
    for (body, message) in [
        (run(6, 0), "at most 64 ancestors"),
        (spawn(7, 0), "at most 64 ancestors"),
        (spawn(6, 0), "no final NUL"),
        (format!("{grow} {}", spawn(127_105, 0)), "has 4194305 bytes"),
        (format!("{grow} {}", spawn(127_104, 0)), "the memory limit"),
        (format!("(i32.store (i32.const 16) (i32.const 1024)) {}", spawn(7, 1)), "not below 1024"),
        (format!("{grow} {}", spawn(7, 0)), "the memory limit"),
        // Each process stays within its own stack, but together they would exceed that of the thread.
        ("(call $down (i32.const 500000))".into(), "stack exhausted"),
        (format!("{pipe} {put} {put} {get} {get}"), "a pipe holds 1 bytes"),
        (format!("{pipe} {get} {put}"), "before its writer"),
        (format!("(loop {pipe} (br 0))"), "no descriptor is free"),
        (run(5, 0), "no final NUL"),
        (run(6, 9), "is not open"),
        (run(-1, 0), "at most 4194304"),
        (format!("{grow} {}", run(6, 0)), "the memory limit"),
        (format!("{grow} {}", load(5)), "the memory limit"),
        (load(5), "at most 256 plugins"),
        (load(2), "`/i` cannot be used: it does not exist"),
        (call(0), "stack exhausted"),
        (call(1), "instance 1 does not exist"),
        (read.into(), "is the caller"),
        (format!("(if (call $close (i32.const 0)) (then {read})) {}", load(5)), "out of bounds"),
    ] {
        let module = format!(
            r#"(import "assize" "process_run" (func $run (param i32 i32 i32 i32 i32 i32 i32) (result i32)))
               (import "assize" "plugin_load" (func $load (param i32 i32) (result i32)))
               (import "assize" "plugin_call" (func $call (param i32 i64) (result i64)))
               (import "assize" "plugin_read" (func $read (param i32 i32 i32 i32)))
               (import "{WASI}" "fd_close" (func $close (param i32) (result i32)))
               (import "assize" "process_spawn" (func $spawn (param i32 i32 i32 i32 i32 i32) (result i32)))
               (import "assize" "pipe_open" (func $pipe (param i64) (result i64)))
               (import "{WASI}" "fd_read" (func $get (param i32 i32 i32 i32) (result i32)))
               (import "{WASI}" "fd_write" (func $put (param i32 i32 i32 i32) (result i32)))
               (memory (export "memory") 1) (data (i32.const 0) "/in/x\00")
               (func $down (param i32) (if (local.get 0) (then (call $down (i32.sub (local.get 0) (i32.const 1)))) (else {})))
               (func (export "_call") (param i64) (result i64) {} (i64.const 0))
               (func (export "_start") {body})"#,
            spawn(7, 0),
            call(0)
        );
        let sandbox = sandbox(&module, "memory: 64 * 1024 * 1024");
        assert_build_fails(&sandbox, 100, &[message]);
        sandbox.run(["attest", "rebuild", "."]);
        assert_eq!(sandbox.run(["attest", "list", "self"]).out, "", "{body}");
    }
}
