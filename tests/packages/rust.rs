//! Builds Rust programs. The ignored tests need the compiler in the cache, which
//! `packages/rust/rebuild` makes; docs/contributing/testing.md has the commands.

use std::{fs, path::PathBuf, sync::LazyLock};

use tests::{
    Sandbox, cache, copy_dir,
    machine::Machine,
    manual::{blocks, commands},
    repository,
};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// A store with the compiler, and with the dependencies of `rust/`. It persists between runs.
static STORE: LazyLock<PathBuf> = LazyLock::new(|| {
    let home = cache().join("rust/home");
    assert!(home.exists(), "the compiler is missing; run `.ci/prove rust/compiler`");
    let sandbox = project(Sandbox::new(ASSIZE).with_home(&home), "");
    copy_workspace(&sandbox).ok(["build", "app"]);
    home
});

/// Writes a build file for the Cargo workspace in the project. `fields` are further arguments.
fn project(sandbox: Sandbox, fields: &str) -> Sandbox {
    sandbox.configure("{ baselineCompiler: false, share: [] }").write(
        "build.jsonnet",
        format!(
            "local assize = import 'assize.libsonnet', packages = import '@packages';
             packages.rust.workspace({{ src: assize.source('.'), {fields} }})"
        ),
    );
    sandbox.script("rm -f assize.lock; assize add packages builtin");
    sandbox
}

fn with_compiler(fields: &str) -> Sandbox {
    let sandbox = Sandbox::new(ASSIZE);
    copy_dir(&STORE, sandbox.home());
    project(sandbox, fields)
}

fn copy_workspace(sandbox: &Sandbox) -> &Sandbox {
    sandbox.script(&format!("cp -r '{}'/tests/packages/rust/. .", repository().display()));
    sandbox
}

/// Writes the package `one`. `manifest` is appended to its manifest.
fn write_package(sandbox: &Sandbox, manifest: &str, main: &str) {
    let manifest = format!("[package]\nname = 'one'\nedition = '2024'\n{manifest}");
    sandbox
        .write("Cargo.toml", manifest)
        .write("src/main.rs", main)
        .script("cargo generate-lockfile");
}

/// Like [`Sandbox::fails`], which would mistake the panic of a guest for one of Assize.
#[track_caller]
fn assert_panics(sandbox: &Sandbox, args: &[&str], code: i32, messages: &[&str]) {
    let output = sandbox.run(args);
    assert!(
        output.code == code && messages.iter().all(|message| output.err.contains(message)),
        "{}",
        output.err
    );
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn evaluation_fetches_crates_once_and_needs_no_compiler() {
    let sandbox = project(Sandbox::new(ASSIZE), "");
    assert!(copy_workspace(&sandbox).run(["eval", "app.drv"]).err.contains("serde"));
    let before = sandbox.ok(["eval", "app.drv"]);
    let again = sandbox.write("target/debug/app", "").run(["eval", "app.drv"]);
    assert_eq!((again.out, again.err), (before, String::new()));
    sandbox.script("echo 'regex = \"1\"' >> crates/shapes/Cargo.toml");
    let error = sandbox.run(["eval", "app.drv"]).err;
    assert!(error.contains("`regex 1` is missing") && error.contains("cargo update"), "{error}");
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn named_archive_comes_from_any_peer_but_must_match_its_hash() {
    let [owner, user] = [(); 2].map(|()| Machine::new(ASSIZE).start());
    let nar = owner.sandbox.script("printf abc > file; assize nar hash file");
    let build = format!(
        "local fetch(hash) = (import 'assize.libsonnet').fetch({{ name: 'file', archive: '{}+120', hash: hash }});
         {{ right: fetch('sha256-ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0='),
            wrong: fetch('sha256-47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=') }}",
        nar.trim()
    );
    let import = "assize nar dump file | assize store import -";
    owner.sandbox.write("build.jsonnet", &build).fails(
        &["build", "--offline", "right"],
        1,
        &[import],
    );
    owner.sandbox.script(&format!("{import}; assize build right"));
    user.sandbox.write("build.jsonnet", &build).ok(["peer", "add", &owner.address]);
    user.wait_for_event("connected");
    assert_eq!(user.sandbox.build("right"), nar.trim());
    user.sandbox.fails(&["build", "wrong"], 1, &[import]);
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn workspace_with_macros_and_scripts_is_reproducible() {
    let sandbox = with_compiler("");
    let output = copy_workspace(&sandbox).ok(["run", "app", "--", "--size", "3"]);
    assert_eq!(output, "{\"size\":3}\nno size 3 4 patched\nrc.1\n");
    // Every machine must get this hash.
    assert_eq!(sandbox.build("app"), "nar:yk2xjxr54bovqqmumn4oujd3zirgu7l7rklhsdr62jwmj7v3tuka");
    sandbox.ok(["build", "--rebuild", "app", "lib.shout"]);
    assert!(
        sandbox
            .script("assize build checks; assize log 'checks.\"crates/shapes/src/lib.rs\"'")
            .contains("2 passed")
    );
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn macros_and_build_dependencies_are_tools_in_the_bill() {
    let sandbox = with_compiler("");
    let bill: serde_json::Value =
        serde_json::from_str(&copy_workspace(&sandbox).ok(["sbom", "app"])).unwrap();
    let find = |list: &serde_json::Value, name| {
        list.as_array().unwrap().iter().find(|entry| entry["name"] == name).cloned()
    };
    assert_eq!(
        find(&bill["components"], "serde_json").unwrap()["licenses"][0]["expression"],
        "Apache-2.0 OR MIT"
    );
    assert!(find(&bill["components"], "fnv").is_some(), "a crate with a path is listed");
    for tool in ["autocfg", "clang", "rustc", "serde_derive", "syn"] {
        assert!(find(&bill["components"], tool).is_none(), "{tool}");
        assert!(find(&bill["formulation"][0]["components"], tool).is_some(), "{tool}");
    }
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn program_runs_in_a_script() {
    let sandbox = with_compiler("");
    let main = r#"
        use std::{env, fs, io};
        fn main() -> Result<(), Box<dyn std::error::Error>> {
            let args: Vec<_> = env::args().collect();
            let word = env::var("WORD")?;
            io::copy(&mut io::stdin(), &mut io::stdout())?;
            print!("{}{word}", fs::read_to_string(&args[1])?);
            eprint!("{word}");
            fs::write(&args[2], word)?;
            std::process::exit(env::var("STATUS")?.parse()?)
        }"#;
    write_package(&sandbox, "[[bin]]\nname = 'child'\npath = 'src/main.rs'", main);
    let check = "(import '@packages').sh.check.child((import 'build.jsonnet').child)";
    sandbox.write("check.jsonnet", check).ok(["build", "-f", "check.jsonnet"]);
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn change_rebuilds_crates_until_an_output_is_equal() {
    let sandbox = with_compiler("");
    copy_workspace(&sandbox).write("patched/README", "");
    assert_eq!(sandbox.executed("app"), ["fnv-1.0.99", "workspace-files"]);
    sandbox.script("sed -i s/patched/changed/ patched/src/lib.rs");
    assert_eq!(sandbox.executed("app"), ["app", "fnv-1.0.99", "workspace-files"]);
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn errors_have_locations_and_colours() {
    let mut sandbox = with_compiler("");
    copy_workspace(&sandbox).script("sed -i 's/(sides)/(corners)/' crates/app/src/main.rs");
    let messages =
        ["error: proc macro panicked", "--> crates/app/src/main.rs:18:", "no such variable"];
    assert_panics(&sandbox, &["build", "app"], 100, &messages);
    write_package(&sandbox, "", "fn main() { unsafe { std::arch::asm!(\"nop\") } }");
    sandbox.fails(
        &["build"],
        100,
        &["error[E0658]: inline assembly is not stable", "aborting due to"],
    );
    sandbox.set_env("TERM", "xterm");
    let terminal = sandbox.shell("env -u NO_COLOR script -qc 'assize build' /dev/null").out;
    assert!(terminal.contains("\x1b[91merror[E0658]"), "{terminal:?}");
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn generated_code_runs_and_has_debug_information() {
    for level in [0, 3] {
        let sandbox = with_compiler("");
        let profile = format!("[profile.release]\nopt-level = {level}\ndebug = true");
        write_package(&sandbox, &profile, include_str!("rust/codegen.rs"));
        assert_panics(
            &sandbox,
            &["run", "one"],
            134,
            &["panicked at src/main.rs:41:5", "one::out_of_bounds"],
        );
        // clang drops invalid debug information with a warning.
        assert!(!sandbox.ok(["log", "one"]).contains("debug info"));
        sandbox.ok(["build", "one", "-o", "result"]);
        let entry = sandbox.script("llvm-dwarfdump -c --name=out_of_bounds result/bin/one.wasm");
        assert!(
            ["src/main.rs", "(40)", "\"index\"", "usize"].iter().all(|part| entry.contains(part)),
            "{entry}"
        );
    }
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn c_code_of_a_build_script_is_compiled_or_declared() {
    let sandbox = with_compiler("");
    let main = "unsafe extern \"C\" { safe fn f() -> i32; } fn main() { print!(\"{}\", f()) }";
    write_package(&sandbox, "[build-dependencies]\ncc = '1'", main);
    sandbox.write("c/f.c", "int f(void) { return 42; }");
    sandbox.write("build.rs", "fn main() { cc::Build::new().file(\"c/f.c\").compile(\"f\") }");
    assert_eq!(sandbox.ok(["run", "one"]), "42");
    sandbox.write("build.rs", "fn main() { std::process::exit(std::process::Command::new(\"cmake\").status().map_or(1, |_| 0)) }");
    sandbox.fails(
        &["build"],
        100,
        &["`cmake`, which a build does not have", "'one': { script: false"],
    );
    let object = "packages.cc.object({ name: 'f', src: assize.source('c'), file: 'f.c' })";
    let library = format!("packages.cc.library({{ name: 'f', objects: [{object}] }})");
    let sandbox = project(
        sandbox,
        &format!("overrides: {{ one: {{ script: false, libraries: [{library}] }} }}"),
    );
    assert_eq!(sandbox.ok(["run", "one"]), "42");
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn manual_has_documented_output() {
    let manual =
        fs::read_to_string(repository().join("docs/packaging/rust.md")).expect("the manual");
    let sandbox = with_compiler("");
    sandbox.script("rm assize.lock build.jsonnet");
    for command in commands(&manual, &[""]) {
        let output = sandbox.shell(command.line);
        assert!(command.matches(output.code, &output.out), "{command:?}\n{output:?}");
    }
    assert_eq!(sandbox.script("cat build.jsonnet"), blocks(&manual, "jsonnet")[0]);
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn git_dependency_is_fetched_or_comes_from_an_override() {
    let sandbox = with_compiler("");
    let origin = sandbox.script(
        "cargo new -q --lib --vcs git ../sum && cp -r ../sum copy && cd ../sum && git add . &&
         git -c user.name=a -c user.email=a@example.com commit -qm first && pwd",
    );
    write_package(
        &sandbox,
        &format!("[dependencies]\nsum.git = 'file://{}'", origin.trim()),
        "fn main() { print!(\"{}\", sum::add(1, 2)) } #[test] fn broken() { panic!() }",
    );
    assert_eq!(sandbox.ok(["run", "one"]), "3");
    sandbox.script("sed -i 's/left + right/left * right/' copy/src/lib.rs");
    let fields = "overrides: { sum: { src: assize.source('copy') } }";
    let sandbox = project(sandbox, fields);
    assert_eq!(sandbox.ok(["run", "one"]), "2");
    assert_panics(&sandbox, &["build", "checks"], 100, &["explicit panic"]);
    project(sandbox, &format!("{fields}, testArgs: ['--skip=broken']")).ok(["build", "checks"]);
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn kept_ir_gives_the_same_program_and_saves_clang_its_work() {
    let sandbox = with_compiler("");
    sandbox.write("src/lib.rs", "pub fn greet() { println!(\"hello\") }\n");
    write_package(&sandbox, "", "fn main() { one::greet() }");
    let expected = sandbox.build("one");
    sandbox.script("sed -i 's/rust.workspace/rust { keepIR:: true }.workspace/' build.jsonnet");
    assert!(sandbox.executed("one").contains(&"one-0.0.0-object".into()));
    assert_eq!(sandbox.build("one"), expected);
    sandbox.script("echo '// A comment.' >> src/lib.rs");
    assert_eq!(sandbox.executed("one"), ["one", "one-0.0.0", "one-0.0.0-ir", "workspace-files"]);
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn votes_replace_the_compiler_and_a_rebuilder_gets_it_from_a_peer() {
    let machines = [(); 3].map(|()| Machine::new(ASSIZE));
    // Only the builder gets the compiler. The machine code just saves time.
    for machine in &machines {
        copy_dir(&STORE.join("modules"), &machine.sandbox.home().join("modules"));
        machine.sandbox.configure("{ baselineCompiler: false, policy: 'one' }");
        machine.sandbox.script("rm ./*; cargo init -q --name one; cargo add -q itoa; assize init");
    }
    let [builder, user, rebuilder] = machines.map(Machine::start);
    builder.sandbox.script(&format!(
        "for file in {:?}/rust{{c-*.wasm,-std-1*.tar}}; do
           assize nar dump \"$file\" | assize store import -
         done",
        cache().join("rust")
    ));
    let nar = builder.sandbox.build("one");
    let action = builder.sandbox.script("assize show one | grep -om1 'act:.*'");
    for machine in [&user, &rebuilder] {
        machine.trust("builder", &builder);
        machine.sandbox.ok(["peer", "add", &builder.address]);
        machine.wait_for_event("connected");
    }
    assert_eq!(user.sandbox.json(&["fetch", "one", "--wait", "180"])[0]["nar"], nar);
    assert_eq!(user.sandbox.ok(["run", "one"]), "Hello, world!\n");
    assert!(!user.sandbox.ok(["store", "ls"]).contains("rustc"));
    rebuilder.sandbox.ok(["attest", "rebuild", action.trim()]);
    let built = rebuilder.sandbox.ok(["store", "ls"]);
    assert!(["rustc", "itoa", &nar].iter().all(|part| built.contains(part)), "{built}");
}

/// These tests keep their builds in [`STORE`], so that an interrupted run can be continued.
mod large {
    use super::*;

    fn sandbox() -> Sandbox {
        let sandbox = project(Sandbox::new(ASSIZE).with_home(&STORE), "");
        sandbox.write("build.jsonnet", "import '@packages'");
        sandbox
    }

    /// Builds a package, and compares it with the published hash.
    #[track_caller]
    fn assert_reproduced(sandbox: &Sandbox, attribute: &str) {
        let row = format!("| `{attribute}` | `{}` |", sandbox.build(attribute));
        let page =
            fs::read_to_string(repository().join("docs/packaging/rust.md")).expect("the page");
        assert!(page.contains(&row), "{row}");
    }

    #[test]
    #[ignore = "run `.ci/prove rust/seeds`"]
    fn committed_seeds_equal_rebuilt_seeds() {
        let stage0 = repository().join("packages/stage0");
        let sandbox = sandbox();
        let compiler = "nar:5fjrygspvhmrdvcpxz3jdrh44ndaewy6ubqpgbp3e7qjmfo5vs2q";
        sandbox.script(&format!("assize nar ls {compiler} || assize bootstrap {compiler}"));

        sandbox.script(&format!("{stage0:?}/rebuild seeds && diff -r {stage0:?}/seeds seeds >&2"));
    }

    #[test]
    #[ignore = "run `.ci/prove release/itself-crates`"]
    fn pure_crates_of_assize_build() {
        let sandbox = project(sandbox(), "packages: ['protocol', 'trust']");
        sandbox.script(&format!(
            "tar -C {:?} --exclude=target --exclude=.git -c . | tar -x",
            repository()
        ));
        sandbox.ok(["build", "lib.protocol", "lib.trust"]);
    }

    #[test]
    #[ignore = "run `.ci/prove rust/ripgrep`"]
    fn ripgrep_searches_a_directory() {
        let sandbox = sandbox();
        assert_reproduced(&sandbox, "rg");
        sandbox.build("rg.check");
        sandbox.write("a/b", "hay\nneedle 7\n").write("a/c", "needle 8\n").write("a/.ignore", "c");
        let found = sandbox.script(r"assize install rg >&2; rg -n 'needle \d' a");
        assert_eq!(found, "a/b:2:needle 7\n");
    }

    #[test]
    #[ignore = "run `.ci/prove rust/library`"]
    fn standard_library_builds_and_passes_the_tests_of_core() {
        sandbox().ok(["build", "rust.stdFromSource", "rust.checks"]);
    }

    #[test]
    #[ignore = "run `.ci/prove rust/typst`"]
    fn typst_writes_the_same_pdf() {
        assert_eq!(sandbox().build("typst"), tests::proved()["typst"]);
        assert_reproduced(&sandbox(), "typst.check");
    }

    #[test]
    #[ignore = "run `.ci/prove rust/fixpoint`"]
    fn wasm_compiler_reaches_a_fixpoint() {
        let sandbox = sandbox();
        assert_eq!(sandbox.build("rust.next.rustc"), tests::proved()["rust.next.rustc"]);
        assert_eq!(sandbox.build("rust.next.next.rustc"), sandbox.build("rust.next.rustc"));
    }
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn installed_program_uses_the_system_layer() {
    let main = r#"use std::{env, fs, os::fd::AsRawFd, process};
        unsafe extern "C" { safe fn flock(fd: i32, how: i32) -> i32; }
        fn main() {
            let copy = env::temp_dir().join(process::id().to_string());
            fs::copy("a", &copy).and(fs::copy(&copy, "b")).unwrap();
            println!("{}", flock(fs::File::open("a").unwrap().as_raw_fd(), 6));
        }"#;
    let sandbox = with_compiler("");
    write_package(&sandbox, "", main);
    let script =
        "assize install -f . one >&2; touch a; chmod 710 a; one; flock a one; stat -c %a b";
    assert_eq!(sandbox.script(script), "0\n-1\n710\n");
}
