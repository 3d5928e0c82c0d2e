//! Tests with real software: the package set, which is built from source by compilers that run as
//! WebAssembly.
//!
//! The store of `tests/packages/fixture` has clang and some packages, which are rebuilt only when
//! their inputs change. Everything else is rebuilt on every test run.

mod debugging;
mod system;

use std::{
    fs,
    path::{Path, PathBuf},
    sync::LazyLock,
};

use tests::{
    Sandbox, cache, copy_dir, copy_fixture,
    machine::Machine,
    manual::{blocks, commands},
    repository, run_with_stdin,
};

/// Returns a store in which this test run has built the packages that the tests use. Their hashes
/// must match those in `proved.txt`.
fn store_with_packages() -> &'static Path {
    // After a failure, a `OnceLock` would repeat all builds for each test.
    static BUILT: LazyLock<PathBuf> = LazyLock::new(|| {
        // Keep this directory after the test run. The next run deletes it.
        let home = cache().join("built");
        if home.exists() {
            fs::remove_dir_all(&home).expect("the store of an earlier run can be deleted");
        }
        copy_fixture(&home);
        let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize")).with_home(&home);
        sandbox.configure("{ baselineCompiler: false }");
        let used = "hello minigzip lua sqlite primes jq jq.check xz quickjs";
        let hashes = tests::proved();
        let known: Vec<_> = used.split(' ').map(|name| (name, hashes[name].as_str())).collect();
        let mut args =
            vec!["build".to_owned(), "-f".into(), packages(), "--json".into(), "-q".into()];
        args.extend(known.iter().map(|(attribute, _)| (*attribute).to_owned()));
        let result: serde_json::Value = serde_json::from_str(&sandbox.ok(&args)).expect("JSON");
        let outputs = result["data"].as_array().expect("outputs").iter();
        let found: Vec<_> =
            outputs.map(|output| (output["attribute"].as_str(), output["nar"].as_str())).collect();
        let known: Vec<_> = known.into_iter().map(|(a, nar)| (Some(a), Some(nar))).collect();
        assert_eq!(found, known, "after a change, run `.ci/prove {used}`");
        home
    });
    &BUILT
}

/// Creates a project whose store contains all packages.
fn sandbox() -> Sandbox {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    copy_dir(store_with_packages(), sandbox.home());
    sandbox
}

fn packages() -> String {
    repository().join("packages").to_string_lossy().into_owned()
}

fn build(sandbox: &Sandbox, attribute: &str) -> String {
    let data = sandbox.json(&["build", "-f", &packages(), attribute]);
    data[0]["nar"].as_str().expect("a hash").to_owned()
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn commands_of_a_script_keep_their_machine_code() {
    let sandbox = sandbox();
    let module =
        wat::parse_str(r#"(module (memory (export "memory") 7) (func (export "_start")))"#)
            .unwrap();
    sandbox.write("tools/bin/idle.wasm", &module).write(
        "build.jsonnet",
        "{ it: (import '@packages').sh.run({
           name: 'it', inputs: { tools: (import 'assize.libsonnet').source('tools') }, script: 'idle',
         }) }",
    );
    sandbox.ok(["add", "packages", "builtin"]);
    sandbox.build("it");
    let code = format!("ls $ASSIZE_CACHE/modules/{}-*.cwasm | wc -l", blake3::hash(&module));
    assert_eq!(sandbox.script(&code), "1\n");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn lua_runs_and_builds() {
    let sandbox = sandbox();
    let packages = packages();
    let lua = |script: &str| sandbox.ok(["run", "-q", "-f", &packages, "lua", "--", "-e", script]);
    assert_eq!(lua("print(_VERSION)"), "Lua 5.4\n");
    // Lua errors are implemented as WebAssembly exceptions.
    assert_eq!(lua("print(pcall(error, 'thrown', 0))"), "false\tthrown\n");
    let primes = build(&sandbox, "primes");
    assert!(sandbox.cat(&primes, "primes.txt").starts_with("2 3 5 7 11 13 17 19 23 29\n31 "));
    assert!(sandbox.ok(["log", "-f", &packages, "primes"]).starts_with("168 primes up to 1000"));
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn scripts_are_reproducible_and_name_their_failures() {
    let sandbox = sandbox();
    for check in ["sh.check.language", "sh.check.programs"] {
        build(&sandbox, check);
        sandbox.ok(["build", "-f", &packages(), "--rebuild", check]);
    }
    sandbox.write(
        "build.jsonnet",
        "(import '@packages').sh.run({ name: 'a', script: importstr 'a.sh' })",
    );
    sandbox.ok(["add", "packages", "builtin"]);
    for (script, message) in [
        ("\u{feff}true\r\n\r\nfalse | cat\r\n", "line 3: exit code 1: false | cat"),
        ("\nf() {\n  cat x\n}\nf", "line 3: exit code 1: cat x"),
        ("\necho false >b\n. ./b", "./b: line 1: exit code 1: false"),
        ("\n{ :; } >no/a\n:", "line 2: exit code 1"),
        ("truncate -s 65M a; cat a | { echo; dd of=b bs=1M; } | head -1 || true", "a pipe holds"),
        ("true\nfalse && x\n\n# c\n", "line 2: exit code 1: false && x"),
        ("\nnothing", "line 2: nothing: not found"),
        ("\necho $nothing", "line 2: nothing: parameter not set"),
        ("\nfi", "line 2: syntax error"),
        ("truncate -s 67108865 a; cat a | wc -c || true", "a pipe holds 67108864 bytes"),
        ("echo a > >(read -r a) || true", "makes no progress"),
        ("(until [ -e go ]; do sleep 1; done) &\ntouch go", "in: sleep 1"),
        ("sh -c 'until [ -e go ]; do :; done' &\ntouch go", "makes no progress"),
    ] {
        sandbox.write("a.sh", script).fails(&["build"], 100, &[message]);
    }
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn time_limit_names_the_running_command() {
    let sandbox = sandbox();
    let script = r#"script: "awk 'BEGIN { while (1); }'", limits: { seconds: 5 }"#;
    sandbox
        .write("build.jsonnet", format!("(import '@packages').sh.run({{ name: 'a', {script} }})"));
    let output = sandbox.shell("assize add packages builtin; assize build");
    assert!(output.code != 0 && output.err.contains("in: awk BEGIN { while"), "{output:?}");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn program_that_needs_its_alarm_is_stopped() {
    let sandbox = sandbox();
    sandbox.write("a/Makefile", "check: spin\n\t./spin\n");
    sandbox
        .write("a/spin.c", "#include <unistd.h>\nint main() { alarm(1); for (;;); }")
        .ok(["init", "a"]);
    sandbox.fails(&["build", "-f", "a"], 100, &["its alarm cannot interrupt it", "in: ./spin"]);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn keep_going_shows_each_error() {
    let sandbox = sandbox();
    sandbox.write("a/one.c", "#error first").write("a/two.c", "#error second").ok(["init", "a"]);
    for command in ["build", "install"] {
        sandbox.fails(
            &[command, "--keep-going", "-f", "a", "a"],
            100,
            &["#error first", "#error second"],
        );
    }
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn call_with_another_signature_fails_the_build() {
    let sandbox = sandbox();
    sandbox.write("made/Makefile", "LDFLAGS = -s\nmain: main.o greet.o\n");
    for project in ["plain", "made"] {
        sandbox.write(&format!("{project}/greet.c"), "int greet(void) { return 1; }");
        sandbox.write(&format!("{project}/main.c"), "void greet(void); int main() { greet(); }");
        sandbox.ok(["init", project]);
        sandbox.fails(&["build", "-f", project, project], 100, &["signature", ": greet"]);
    }
    sandbox.script("cd made; sed -i 's/dependencies/allowSignatureMismatch:: true, &/' build.jsonnet; assize build");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn init_uses_the_makefile() {
    let sandbox = sandbox();
    sandbox
        .write("a-1.0/Makefile", "hi: hi.o\r\n")
        .write("a-1.0/hi.c", "int puts(const char *); int main() { puts(\"hi\"); }");
    assert_eq!(sandbox.script("cd a-1.0; assize init; assize run a-1-0"), "hi\n");
    sandbox.write("a-1.0/other", "\x7fELF").fails(&["build", "-f", "a-1.0"], 100, &["make clean"]);
    let output =
        sandbox.shell("cd a-1.0; sed -i s/dependencies/buildInputs/ build.jsonnet; assize build");
    assert!(output.code != 0 && output.err.contains("use `dependencies`"), "{output:?}");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn minigzip_round_trips_and_detects_damage() {
    let sandbox = sandbox();
    let packages = packages();
    let text = "assize ".repeat(1000);
    let command = |args: &[&str]| {
        sandbox.command(["run", "-q", "-f", &packages, "minigzip"].iter().chain(args))
    };
    let compressed = command(&[]);
    let output = {
        let mut command = compressed;
        let mut file = tempfile::tempfile().expect("a file");
        std::io::Write::write_all(&mut file, text.as_bytes()).expect("a file");
        std::io::Seek::rewind(&mut file).expect("a file");
        command.stdin(file);
        command.output().expect("the program starts")
    };
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.stdout.len() < 100);
    assert_eq!(run_with_stdin(command(&["--", "-d"]), &output.stdout).out, text);
    let damaged = run_with_stdin(command(&["--", "-d"]), &output.stdout[..50]);
    assert_eq!((damaged.code, damaged.err.trim()), (1, "minigzip: the input ends early"));
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn sqlite_stores_and_queries_data() {
    let sandbox = sandbox();
    let packages = packages();
    let query = |database: &str, statements: &str| {
        let args =
            ["run", "-q", "-f", &packages, "sqlite", "--dir", ".", "--", database, statements];
        sandbox.ok(args)
    };
    assert_eq!(query(":memory:", "select 6 * 7, 'x' || 'y'"), "42|xy\n");
    query("t.db", "create table t(a, b); insert into t values (1, 'one'), (2, 'two')");
    assert_eq!(query("t.db", "select b from t where a = 2"), "two\n");
    assert!(fs::metadata(sandbox.project().join("t.db")).expect("the database").len() > 4096);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn xz_replaces_files_and_restores_them() {
    let sandbox = sandbox();
    let text = "assize ".repeat(1000);
    sandbox.write("a", &text).ok(["run", "xz", "--dir", ".", "--", "a"]);
    assert!(!sandbox.project().join("a").exists());
    assert!(fs::read(sandbox.project().join("a.xz")).expect("the result").len() < 200);
    sandbox.ok(["shell", "xz", "--", "xz", "-d", "a.xz"]);
    assert_eq!(fs::read_to_string(sandbox.project().join("a")).expect("the original"), text);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn quickjs_runs_scripts() {
    let script = "try { null.x } catch { console.log(2n ** 64n + '', /a+/.exec('baa')[0]) }";
    assert_eq!(sandbox().ok(["run", "quickjs", "--", "-e", script]), "18446744073709551616 aa\n");
}

/// Writes a build file in which `cc` is the packaged compiler, and `src` is the directory `src`.
fn write_c_project(sandbox: &Sandbox, value: &str) {
    copy_dir(&repository().join("packages"), &sandbox.project().join("packages"));
    sandbox.write(
        "build.jsonnet",
        format!(
            "local assize = import 'assize.libsonnet', packages = import 'packages/build.jsonnet';
             local cc = packages.cc, src = assize.source('src');
             local program(cc, name, files) =
               cc.program({{ name: name, objects: cc.units({{ name: name, src: src, files: files }}) }});
             {value}"
        ),
    );
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn changed_file_is_compiled_alone() {
    let sandbox = sandbox();
    write_c_project(&sandbox, "{ sum: program(cc, 'sum', ['main.c', 'add.c']) }");
    let main = "#include \"add.h\"\nint main(void) { return add(40, 2); }\n";
    sandbox.write("src/main.c", main).write("src/add.h", "int add(int, int);\n");
    sandbox.write("src/add.c", "#include \"add.h\"\nint add(int a, int b) { return a + b; }\n");
    assert_eq!(sandbox.executed("sum"), ["sum", "sum-add", "sum-files", "sum-main"]);
    assert_eq!(sandbox.run(["run", "-q", "sum"]).code, 42);
    // Adding a comment recompiles the file. The object file stays the same, so the
    // program is not relinked.
    sandbox
        .write("src/add.c", "#include \"add.h\"\nint add(int a, int b) { return a + b; } // sum\n");
    assert_eq!(sandbox.executed("sum"), ["sum-add", "sum-files"]);
    // Changing the code recompiles the file and relinks the program.
    sandbox.write("src/add.c", "#include \"add.h\"\nint add(int a, int b) { return a - b; }\n");
    assert_eq!(sandbox.executed("sum"), ["sum", "sum-add", "sum-files"]);
    assert_eq!(sandbox.run(["run", "-q", "sum"]).code, 38);
    // On a syntax error, the output contains the compiler's message and the source location.
    sandbox.write("src/add.c", "int add(int a, int b) { return a }\n");
    sandbox.fails(&["build", "sum"], 100, &["exited with code 1", "add.c:1:", "expected ';'"]);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn changed_comment_in_header_recompiles_only_its_readers() {
    let sandbox = sandbox();
    write_c_project(
        &sandbox,
        "local lib = cc.library({
           name: 'x',
           objects: cc.units({ name: 'x', src: assize.source('x'), files: ['x.c'] }),
           headers: assize.source('x/api'),
         });
         { sum: cc.program({ name: 'sum', libraries: [lib], objects: cc.units({
           name: 'sum', src: src, files: ['main.c', '*/*.c'], exclude: ['*/old.c'],
           include: ['inc'], dependencies: [lib],
         }) }) }",
    );
    let files = [
        ("src/main.c", "int a(void), b(void); int main(void) { return a() + b(); }"),
        ("src/lib/a.c", "#include <a.h>\nint a(void) { return A; }"),
        ("src/lib/b.c", "#include <x.h>\nint b(void) { return x(); }"),
        ("src/lib/old.c", "#error excluded"),
        ("src/inc/a.h", "#include \"../deep.inc\""),
        ("src/deep.inc", "#define A 40"),
        ("x/x.c", "int x(void) { return 2; }"),
        ("x/api/x.h", "int x(void);"),
    ];
    for (path, text) in files {
        sandbox.write(path, text);
    }
    assert_eq!(sandbox.run(["run", "-q", "sum"]).code, 42);
    sandbox.write("src/deep.inc", "// A comment.\n#define A 40");
    assert_eq!(sandbox.executed("sum"), ["sum-a", "sum-files"]);
    sandbox.write("x/api/x.h", "int x(void); // A comment.");
    assert_eq!(sandbox.executed("sum"), ["sum-b", "sum-files", "x-files"]);
    sandbox.write("src/deep.inc", "#define A 41");
    assert_eq!(sandbox.run(["run", "-q", "sum"]).code, 43);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn changed_system_layer_repeats_only_links() {
    let sandbox = sandbox();
    // bc runs its `configure`, awk, and a first version of itself.
    build(&sandbox, "bc");
    build(&sandbox, "yacc");
    sandbox.script(&format!(
        "cp -r {:?}/. .; sed -i 's/errno = 0;/errno = 0, __assize_has_system *= 2;/' system/c/start.c",
        packages()
    ));
    let others = |attribute| {
        let mut names = sandbox.executed(attribute);
        names.retain(|name| !name.starts_with("system"));
        names
    };
    // The shell needs awk, which needs yacc and a generator of its own.
    for tool in ["sh.inputs.shell", "sh.make", "frozen.awk"] {
        assert_eq!(sandbox.executed(tool), [""; 0], "{tool}");
    }
    // A second build adds the extras.
    for (program, builds) in [("bc", 2), ("minigzip", 1), ("yacc", 2)] {
        assert_eq!(others(program), vec![program; builds]);
    }
    assert_ne!(sandbox.build("minigzip"), tests::proved()["minigzip"]);

    // Scripts that link no installed program keep their derivations.
    let derivation = |file: &str, name| {
        sandbox.json(&["build", "--dry-run", "-f", file, name])[0]["derivation"].clone()
    };
    for name in ["mbedtls", "webfsd"] {
        assert_eq!(derivation(".", name), derivation(&packages(), name), "{name}");
    }
    assert_ne!(derivation(".", "sh.pkgconf"), derivation(&packages(), "sh.pkgconf"));
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn streams_have_large_buffers_by_default() {
    let sandbox = sandbox();
    sandbox.ok(["build", "-f", &packages(), "fast.check"]);
    sandbox
        .write(
            "a.c",
            "#include <stdio.h>
             #include <stdio_ext.h>
             int main(void) { printf(\"%zu\", __fbufsize(fopen(\"/tmp/a\", \"w\"))); }",
        )
        .write(
            "build.jsonnet",
            "local assize = import 'assize.libsonnet', packages = import '@packages';
             local size(cc) = assize.run({ name: 'size', stdout: '/out/size', tool: cc.program({
               name: 'a', objects: cc.units({ name: 'a', src: assize.source('.'), files: ['a.c'] }) }) });
             { usual: size(packages.cc), small: size(packages.cc { largeBuffers:: false }) }",
        );
    sandbox.ok(["add", "packages", "builtin"]);
    let size = |name| sandbox.cat(&sandbox.build(name), "size");
    assert_eq!([size("usual"), size("small")], ["32768", "1024"]);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn pattern_without_match_fails() {
    let sandbox = sandbox();
    write_c_project(&sandbox, "{ a: program(cc, 'a', ['*.c', '*.cc']) }");
    sandbox.write("src/a.c", "").fails(&["build", "a"], 3, &["no file matches `*.cc`"]);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn stack_is_large_and_overflow_traps() {
    let sandbox = sandbox();
    write_c_project(&sandbox, "{ deep: program(cc, 'deep', ['deep.c']) }");
    let program = "#include <stdlib.h>
        int deep(int n) {
          volatile char kib[1024];
          kib[n & 1023] = 0;
          return n && deep(n - 1) + kib[n & 1023];
        }
        int main(int argc, char **argv) { return deep(atoi(argv[1])); }";
    sandbox.write("src/deep.c", program).ok(["run", "deep", "--", "1024"]);
    sandbox.fails(&["run", "deep", "--", "-1"], 134, &["out of bounds memory access"]);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn features_of_a_library_reach_the_linker() {
    let sandbox = sandbox();
    write_c_project(
        &sandbox,
        "local full = cc { setjmp:: true, posix:: true, exceptions:: true };
         local objects(cc, files) = cc.units({ name: 'a', src: src, files: files });
         local lib = assize.package {
           name:: 'lib',
           build:: cc.library({ name: 'a', objects: objects(full, ['jump.c', 'throw.cpp']) }),
         };
         { all: cc.program({ name: 'all', objects: objects(cc, ['main.c']), libraries: [lib] }),
           plain: program(cc, 'plain', ['throw.cpp']) }",
    );
    let jump = "#include <setjmp.h>
        #include <unistd.h>
        int jump(void) { jmp_buf b; if (setjmp(b)) return 40 + getuid(); longjmp(b, getpid()); }";
    let throw = r#"#include <string>
        extern "C" int caught() { try { return std::stoi("x"); } catch (...) { return 2; } }"#;
    sandbox.write("src/jump.c", jump).write("src/throw.cpp", throw);
    sandbox.write("src/main.c", "int jump(), caught(); int main() { return jump() + caught(); }");
    assert_eq!(sandbox.run(["run", "-q", "all"]).code, 42);
    sandbox.fails(&["build", "plain"], 100, &["exceptions disabled"]);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn compiled_programs_start_in_cwd() {
    let sandbox = sandbox();
    let program = r#"#include <stdio.h>
        #include <sys/stat.h>
        #include <unistd.h>
        int main() {
          if (mkdir("out", 0755) || !fopen("out/x", "w")) return 1;
          if (access("/build/a/out/x", F_OK) || access("../a/out/x", F_OK)) return 2;
          puts(getcwd(new char[99], 99));
        }"#;
    write_c_project(
        sandbox.write("src/main.cpp", program),
        "local pwd = program(cc, 'pwd', ['main.cpp']);
         assize.derivation({ name: 'x', inputs: { pwd: pwd, files: cc.tools.files }, steps: [
           { run: '/in/files', args: ['files', 'mkdir', '/build/a'] },
           { run: '/in/pwd/bin/pwd.wasm', cwd: '/build/a', stdout: '/out/pwd' },
         ] })",
    );
    assert_eq!(sandbox.cat(&sandbox.build("."), "pwd"), "/build/a\n");
}

/// Listing the packages must not fetch anything, so this test runs offline in an empty store.
#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn catalogue_is_up_to_date() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    sandbox.configure("{ fetch: { offline: true } }");
    let read = |path| fs::read_to_string(repository().join(path)).expect("a file");
    let catalogue = sandbox.cat(&build(&sandbox, "catalogue"), "catalogue.md");
    assert!(catalogue == read("docs/catalogue.md"), "see packages/README.md for the command");
    let pages = catalogue + &read("packages/README.md");
    for package in sandbox.json(&["eval", "-f", &packages(), "--list"]).as_array().expect("a list")
    {
        let name = package["path"].as_str().expect("a name").trim_matches('"');
        assert!(package["kind"] != "error" && pages.contains(&format!("`{name}`")), "{package}");
    }
    // `.ci/prove` finds the other packages by itself.
    let claims = read("tests/proofs.toml");
    let hidden = sandbox.json(&["eval", "-f", &packages(), "hiddenPackages"]);
    for name in hidden.as_array().expect("a list") {
        assert!(claims.contains(&name.to_string()), "tests/proofs.toml lacks {name}");
    }
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn overlay_reaches_dependent_packages() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    sandbox.write(
        "build.jsonnet",
        "local old = import '@packages', new = old { zlib+: { flags+:: ['-g'] } };
         { [name]: old[name].drv == new[name].drv for name in ['minigzip', 'lua'] }",
    );
    let found = sandbox.script("assize add packages builtin >&2; assize eval | tr -d ' \\n'");
    assert_eq!(found, r#"{"lua":true,"minigzip":false}"#);
}

/// Builds the example project in packages/README.md.
#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn example_project_has_documented_output() {
    let manual =
        fs::read_to_string(repository().join("packages/README.md")).expect("packages/README.md");
    let [c, project] = ["c", "jsonnet"].map(|language| blocks(&manual, language).concat());
    let sandbox = sandbox();
    sandbox.write("src/hello.c", c).write("build.jsonnet", project);
    for command in commands(&manual, &[""]) {
        let output = sandbox.shell(command.line);
        assert!(command.matches(output.code, &output.out), "{command:?}\n{output:?}");
    }
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn publishing_manual_has_documented_output() {
    let manual =
        fs::read_to_string(repository().join("docs/guides/publish.md")).expect("the manual");
    let people = ["alice", "bob", "carol", "dave"];
    let machines = people.map(|_| Machine::new(env!("CARGO_BIN_EXE_assize")));
    let [alice, bob, carol, dave] = machines.each_ref().map(|machine| &machine.sandbox);
    for sandbox in [alice, bob, carol, dave] {
        sandbox
            .configure("{ share: [], network: { listen: ['/ip4/127.0.0.1/tcp/0'], mdns: false } }");
    }
    for builder in [alice, bob] {
        copy_fixture(builder.home());
        builder.script("rm -r $ASSIZE_HOME/keys");
    }
    alice.write("tally/src/main.c", blocks(&manual, "c").concat());
    for command in commands(&manual, &people) {
        let at = people.iter().position(|person| *person == command.person).expect("a person");
        let line = format!("cd '{}'; {}", alice.project().display(), command.line);
        let output = machines[at].sandbox.shell(&line);
        assert!(command.matches(output.code, &output.out), "{command:?}\n{output:?}");
    }
    for user in [carol, dave] {
        assert_eq!(user.ok(["store", "ls"]), "", "users build nothing");
    }
}

/// Builds again with baseline code. Assize fails if an output or a transcript differs from the
/// recorded one, which is from optimized code.
#[test]
#[ignore = "run `.ci/test tests/packages`"]
#[cfg(target_arch = "x86_64")]
fn baseline_code_gives_same_results() {
    let sandbox = sandbox();
    let program =
        "template<class T> struct S { virtual T f(T x) { return x * (0.0 / 0.0); } }; S<double> s;";
    sandbox.write("src/a.cpp", program).write(
        "build.jsonnet",
        "local assize = import 'assize.libsonnet', packages = import '@packages';
         { link: packages.lua,
           cpp: packages.cc.object({ name: 'a', src: assize.source('src'), file: 'a.cpp' }) }",
    );
    sandbox.script(
        "assize add packages builtin; assize build; find $ASSIZE_CACHE/modules -size +8M -delete",
    );
    // The optimizer waits for this lock, and ends when the cache is gone.
    let turn = fs::File::open(sandbox.home().join("modules/key")).expect("the secret");
    turn.lock().expect("a lock");
    sandbox.ok(["build", "--rebuild", "link", "cpp"]);
    assert_eq!(sandbox.script("ls $ASSIZE_CACHE/modules/*-baseline.cwasm | wc -l"), "1\n");
    drop(sandbox);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn install_manual_has_documented_output() {
    let manual = fs::read_to_string(repository().join("docs/guides/use.md")).expect("the manual");
    // `tests/cli/listening.rs` and `components.rs` test the rest, with programs of their own.
    let (manual, _) = manual.split_once("## Run a program").expect("the heading");
    follow_in_home(manual, 21);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn access_manual_has_documented_output() {
    follow_in_home(
        &fs::read_to_string(repository().join("docs/guides/access.md")).expect("the manual"),
        15,
    );
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn tutorial_has_documented_output() {
    let read = |path| fs::read_to_string(repository().join(path)).expect("the page");
    follow_in_home(&read("docs/tutorial.md"), 26);
    let readme = read("README.md");
    let example =
        blocks(&readme, "console").into_iter().find(|block| block.contains("assize verify"));
    follow_in_home(&format!("```console\n{}```\n", example.expect("an example")), 2);
}

fn follow_in_home(manual: &str, commands_min: usize) {
    let shell = Sandbox::new("sh");
    copy_dir(store_with_packages(), &shell.project().join(".local/share/assize"));
    let directory = Path::new(env!("CARGO_BIN_EXE_assize")).parent().expect("a directory");
    let path = format!("{}:{}", directory.display(), std::env::var("PATH").expect("a PATH"));
    let guide = fs::read_to_string(repository().join("docs/guides/use.md")).expect("the manual");
    let profile = blocks(&guide, "sh")[0];
    let commands = commands(manual, &[""]);
    assert!(commands.len() >= commands_min);
    let mut directory = shell.project().to_owned();
    for command in commands {
        let mut process = shell.command(["-c", &format!("{profile}{}", command.line)]);
        process.current_dir(&directory);
        directory.extend(command.line.strip_prefix("cd ").filter(|path| !path.contains(' ')));
        process.env("PATH", &path).env("HOME", shell.project());
        process.env("ASSIZE_CACHE", shell.project().join(".local/share/assize"));
        process.env_remove("ASSIZE_HOME").env_remove("XDG_DATA_HOME");
        let output = tests::run_command(process);
        assert!(command.matches(output.code, &output.out), "{}\n{output:#?}", command.line);
    }
}

/// Runs the commands in the README exactly as they are written.
#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn readme_commands_have_documented_output() {
    let readme = fs::read_to_string(repository().join("README.md")).expect("README.md");
    let package =
        fs::read_to_string(repository().join("packages/lua/primes.libsonnet")).expect("a package");
    let (_comment, package) = package.split_once('\n').expect("lines");
    assert!(readme.contains(package), "the README does not contain the current package");
    let sandbox = sandbox();
    let mut subcommands = Vec::new();
    for command in commands(&readme, &[""]) {
        // Skip the other command, which would run the whole test suite, including this test.
        let Some(line) = command.line.strip_prefix("cargo run -p cli -- ") else {
            continue;
        };
        let args = words(line);
        let mut process = sandbox.command(&args);
        process.current_dir(repository());
        let output = tests::run_command(process);
        let is_documented = command.matches(output.code, &output.out);
        assert!(is_documented, "{line}\n{}{}", output.out, output.err);
        if args[0] == "demo" {
            let lie = String::from_iter(
                blocks(&readme, "text")[0].lines().map(|line| format!("  {line}\n")),
            );
            assert!(output.out.contains(&lie), "{}", output.out);
            assert!(output.err.contains(" working on "), "no progress is shown\n{}", output.err);
        }
        subcommands.push(args[0].clone());
    }
    assert_eq!(subcommands, ["demo", "build"]);
}

/// Splits a command line as a shell would, but supports only single quotes.
fn words(line: &str) -> Vec<String> {
    let parts = line.split('\'').enumerate();
    let words = parts.flat_map(|(n, part)| match n % 2 {
        0 => part.split_whitespace().map(str::to_owned).collect(),
        _ => vec![part.to_owned()],
    });
    words.collect()
}
