//! Follows the manuals that need large packages. `.ci/prove` builds those packages in the cache, and
//! then runs these tests.

use std::fs;

use tests::{Sandbox, cache, manual::commands, repository};

/// Creates the files that a manual shows, and runs its commands, in the order of the text.
fn follow(path: &str, store: &str) {
    let manual = fs::read_to_string(repository().join(path)).expect("the manual");
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize")).with_home(&cache().join(store));
    sandbox.configure("{ baselineCompiler: false, share: [] }");
    let parts: Vec<_> = manual.split("```").collect();
    let mut executed = 0;
    for [text, block] in parts.as_chunks().0 {
        let request = text.trim_end().lines().last().unwrap_or_default();
        let file =
            ["Create `", "Replace `"].into_iter().find_map(|verb| request.strip_prefix(verb));
        if let Some(file) = file.and_then(|rest| rest.strip_suffix("`:")) {
            sandbox.write(file, block.split_once('\n').expect("a language").1);
        }
        for command in commands(&format!("```{block}```"), &[""]) {
            let output = sandbox.shell(command.line);
            assert!(command.matches(output.code, &output.out), "{command:?}\n{output:#?}");
            executed += 1;
        }
    }
    assert!(executed > 0, "{path} has no commands");
}

#[test]
#[ignore = "run `.ci/prove set/interpreters`"]
fn set_builds_from_lock_files() {
    follow("docs/packaging/lock-files.md", "set");
}

#[test]
#[ignore = "run `.ci/prove set/scripts`"]
fn set_runs_scripts_and_makefiles() {
    follow("docs/packaging/shell.md", "set");
}

#[test]
#[ignore = "run `.ci/prove set/figure`"]
fn set_draws_figure() {
    follow("docs/packaging/examples/figure.md", "set");
}

#[test]
#[ignore = "run `.ci/prove set/bitstream`"]
fn set_writes_bitstream() {
    follow("docs/packaging/examples/bitstream.md", "set");
}

#[test]
#[ignore = "run `.ci/prove set/circuits`"]
fn set_simulates_circuits() {
    follow("docs/packaging/examples/circuits.md", "set");
}

#[test]
#[ignore = "run `.ci/prove set/duckdb`"]
fn set_queries_data() {
    follow("packages/duckdb/README.md", "set");
}

#[test]
#[ignore = "run `.ci/prove set/firmware`"]
fn set_builds_firmware() {
    follow("packages/avr/README.md", "set");
}

#[test]
#[ignore = "run `.ci/prove set/whole`"]
fn set_becomes_site() {
    follow("docs/guides/site.md", "set");
}

#[test]
#[ignore = "run `.ci/prove set/scripts`"]
fn set_has_unix_programs() {
    follow("packages/unix/README.md", "set");
}

#[test]
#[ignore = "run `.ci/prove set/whole`"]
fn set_is_built_in() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize")).with_home(&cache().join("set"));
    let packages = repository().join("packages");
    assert_eq!(sandbox.ok(["eval"]), sandbox.ok(["eval", "-f", packages.to_str().unwrap()]));
    let checks = sandbox.ok(["build", "--builtin", "--all", "--dry-run"]);
    assert!(checks.contains("mkdocs.check") && !checks.contains("to build"), "{checks}");
}

#[test]
#[ignore = "run `.ci/prove set/sockets`"]
fn set_builds_with_sockets() {
    follow("docs/packaging/sockets.md", "set");
}

/// Runs a class of the Python tests in a directory.
fn run_class(directory: &str, class: &str, store: &str) {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize")).with_home(&cache().join(store));
    sandbox.configure("{ baselineCompiler: false, share: [] }");
    sandbox.script(&format!("python3 -B {:?} {class}", repository().join(directory)));
}

#[test]
#[ignore = "run `.ci/prove set/sockets`"]
fn set_uses_sockets() {
    run_class("tests/packages/sockets", "Set", "set");
}

#[test]
#[ignore = "run `.ci/prove set/interpreters`"]
fn set_starts_from_saved_states() {
    run_class("tests/packages/states", "States", "set");
}

#[test]
#[ignore = "run `.ci/prove rust/projects`"]
fn rust_uses_sockets() {
    run_class("tests/packages/sockets", "Rust", "rust/home");
}

#[test]
#[ignore = "run `.ci/prove go/programs`"]
fn go_builds_module() {
    follow("docs/packaging/go.md", "go/home");
}

#[test]
#[ignore = "run `.ci/prove rust/typst`"]
fn rust_builds_typst() {
    follow("docs/packaging/examples/pdf.md", "rust/home");
}
