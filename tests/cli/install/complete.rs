//! The parts that come with an installed program, its names, and tools that are pinned without a group.

use tests::Sandbox;

use super::{ASSIZE, exiting};

/// Installs `tool`, whose output is the directory `tree`.
fn installed() -> Sandbox {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.write_program("tool", &exiting(0))
        .write("tree/bin/tool.wasm", exiting(1))
        .write("tree/bin/untool.wasm", exiting(2))
        .write("tree/bin/sort.wasm", exiting(3))
        .write("tree/bin/script", "#!/bin/sh\n")
        .write("tree/share/man/man1/tool.1", "page\n")
        .write("tree/share/licenses/tool/COPYING", "licence\n")
        .write("tree/share/bash-completion/completions/tool", "code\n")
        .script("ln -s tool.wasm tree/bin/retool; ln -s tool.1 tree/share/man/man1/retool.1; ln -s ../../../bin/script tree/share/man/man1/far.1
            ln -s ../../bin/tool.wasm tree/bin/outside; ln -s /bin/tool.wasm tree/bin/absolute; ln -s circle tree/bin/circle
            sed -i \"s,program.wasm,tree,; s,/in/program,&/.,; s,/out/bin/tool.wasm,/out,\" build.jsonnet; assize install -f . tool");
    sandbox
}

#[test]
fn second_commands_and_documents_follow_their_program() {
    let sandbox = installed();
    let list =
        "cd $ASSIZE_HOME; find bin/ share/ -type f 2>/dev/null | LC_ALL=C sort | xargs; true";
    let all = "bin/retool bin/tool bin/untool share/completions/bash/tool share/licenses/tool/COPYING share/man/man1/far.1 share/man/man1/retool.1 share/man/man1/tool.1\n";
    assert_eq!(sandbox.script(list), all);
    assert_eq!(
        ["retool", "untool"]
            .map(|command| sandbox.shell(&format!("$ASSIZE_HOME/bin/{command}")).code),
        [1, 2]
    );
    sandbox.ok(["remove", "tool"]);
    assert_eq!(sandbox.script(list), "\n");
    sandbox.ok(["rollback"]);
    assert_eq!(sandbox.script(list), all);
}

#[test]
fn info_and_why_know_installed_names() {
    let sandbox = installed();
    sandbox.script("assize install -f . tool --as other; rm build.jsonnet");
    for name in ["tool", "untool", "other"] {
        assert!(sandbox.ok(["info", name]).contains("already in the store"));
        assert!(sandbox.ok(["why", name]).contains("self"));
    }
}

#[test]
fn errors_speak_of_packages_and_versions() {
    let sandbox = Sandbox::warm(ASSIZE);
    let version = sandbox.ok(["eval", "jq.version"]);
    for command in ["install", "use", "run", "shell", "info", "build", "why"] {
        sandbox.fails(
            &[command, "unpackaged"],
            4,
            &["there is no package `unpackaged`", "assize search"],
        );
        sandbox.fails(&[command, "jq@1.7"], 4, &[version.trim().trim_matches('"')]);
    }
    sandbox.fails(&["update"], 4, &["assize upgrade"]);
}

#[test]
fn pins_leave_the_shell_of_an_inner_project() {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.ok(["use", "numbers.numbers"]);
    sandbox.write("inner/build.jsonnet", "{ shell:: { it: error 'the inner project' } }");
    for directory in ["inner", "inner/src"] {
        let output =
            sandbox.shell(&format!("mkdir -p {directory}; cd {directory}; assize shell -- true"));
        assert!(output.err.contains("the inner project"), "{output:?}");
    }
}

#[test]
fn pins_apply_below_their_file_however_it_is_saved() {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.ok(["use", "numbers.numbers"]);
    let resave = r"sed -i -e 's/$/\r/' -e '1s/^/\xef\xbb\xbf/' assize-tools.json assize-tools/*";
    assert_eq!(
        sandbox.script(&format!(
            "{resave}; assize store gc; mkdir a; cd a; assize shell -- numbers cubes"
        )),
        "1 8 27 64\n"
    );
    assert!(sandbox.ok(["allow", "numbers", "--env", "A"]).contains("read the variable A"));
    assert_eq!(
        sandbox.script("cd ..; assize install numbers.numbers >&2; assize allow numbers"),
        ""
    );
    sandbox.write("assize-tools.json", r#"{ "version": 3 }"#).fails(
        &["use"],
        1,
        &["assize-tools.json", "newer"],
    );
}
