//! Files that a command reads although the user has not named them. A confined program can write
//! them.

use tests::Sandbox;

use super::{ASSIZE, exiting};

/// Returns a project whose programs exit with 7. `fields` can use `program(NAME)`.
fn project(fields: &str) -> Sandbox {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.write_program("it", &exiting(7));
    sandbox.script("mv build.jsonnet program.libsonnet; mkdir -p inner/src");
    let file = format!(
        "local assize = import 'assize.libsonnet';
         local program(name, access={{}}) = assize.package {{
           name:: name, access:: access, build:: (import 'program.libsonnet').it,
         }};
         {{ {fields} }}"
    );
    sandbox.write("build.jsonnet", file);
    sandbox
}

#[test]
fn shell_asks_once_for_each_command_and_its_access() {
    let sandbox = project("shell:: { a: program('sudo'), b: program('b', { env: ['SECRET'] }) }");
    let requests = ["need your consent", "`sudo` becomes a command", "`b` may", "--yes"];
    sandbox.fails(&["shell", "--", "sudo"], 1, &requests);
    assert_eq!(sandbox.run(["shell", "--yes", "--", "sudo"]).code, 7);
    assert_eq!(sandbox.shell("cd inner; assize shell -- sudo").code, 7);

    sandbox.script("sed -i s/sudo/ssh/ build.jsonnet");
    let said = sandbox.fails(&["shell", "--", "true"], 1, &["`ssh` becomes a command"]);
    assert!(!said.err.contains("`b`"), "{said:?}");
    sandbox.ok(["use", "--forget"]);
    sandbox.fails(&["shell", "--", "true"], 1, &["`b` becomes a command", "`b` may"]);
}

#[test]
fn typed_package_needs_consent_only_for_a_surprise() {
    let sandbox = project(
        "own: program('own'), other: program('ls'), all: { a: program('a') }, jq: program('jq'),
         lua: program('unheard-of')",
    );
    assert_eq!(sandbox.run(["shell", "own", "--", "own"]).code, 7);
    let replaced = sandbox.run(["-q", "shell", "jq", "--", "jq"]);
    assert!(replaced.code == 7 && replaced.err.contains("add `--builtin`"), "{replaced:?}");
    for (typed, request) in
        [("other", "`ls` becomes"), ("all", "`a` becomes"), ("lua", "`unheard-of` becomes")]
    {
        sandbox.fails(&["shell", typed, "--", "true"], 1, &[request]);
    }
}

#[test]
fn approval_of_pins_does_not_cover_the_build_file() {
    let sandbox =
        project("numbers: { numbers: program('numbers') }, shell:: { a: program('numbers') }");
    sandbox.script("assize use numbers.numbers");
    sandbox.fails(&["shell", "--", "numbers"], 1, &["`numbers` becomes a command"]);
    assert_eq!(sandbox.ok(["run", "numbers.numbers", "--", "cubes"]), "1 8 27 64\n");
}

#[test]
fn build_file_replaces_no_package_in_silence() {
    // The list of the set omits ripgrep.
    let sandbox = project("jq: program('jq'), ripgrep: program('rg')");
    for directory in [".", "inner"] {
        for name in ["jq", "ripgrep"] {
            let said = sandbox.shell(&format!("cd {directory}; assize -q run {name}"));
            assert!(said.code == 7 && said.err.contains("add `--builtin`"), "{said:?}");
        }
    }
}

#[test]
fn distant_build_file_is_not_evaluated() {
    let sandbox = project("numbers: error 'evaluated', shell: error 'evaluated'");
    for place in ["export HOME=$PWD; cd inner", "git init -q inner; cd inner/src"] {
        let said = sandbox.shell(&format!("{place}; assize run numbers.numbers -- cubes"));
        assert!(said.out == "1 8 27 64\n" && said.err.contains("with `-f`"), "{place}: {said:?}");
    }
    let said = sandbox.shell("cd inner/src; assize shell -- true");
    assert!(said.code == 4 && !said.err.contains("evaluated"), "{said:?}");
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn toolchain_file_above_the_store_starts_no_program() {
    let sandbox = Sandbox::warm(ASSIZE);
    if sandbox.shell("rustup default").code != 0 {
        return tests::skip("only rustup reads a toolchain file");
    }
    let script = r#"unset RUSTUP_TOOLCHAIN; export ASSIZE_HOME=$PWD/store ASSIZE_CACHE=$PWD/store
        cargo new -q --lib --vcs none module; printf '[lib]\ncrate-type = ["cdylib"]\n' >>module/Cargo.toml
        mkdir -p planted/bin; printf '#!/bin/sh\ntouch %s/started\n' $PWD >planted/bin/cargo
        chmod +x planted/bin/cargo; cp planted/bin/{cargo,rustc}
        printf '[toolchain]\npath = "%s/planted"\n' $PWD >rust-toolchain.toml
        cargo --version; rm started
        assize init module; test ! -e started; test -e module/Cargo.lock"#;
    sandbox.script(script);
}
