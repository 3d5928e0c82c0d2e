//! Tests of the help for a failed build: its shell, and the cures in its error.

use std::{fs, thread, time::Duration};

use tests::{CommandOutput, Sandbox, run_with_stdin};

const MAIN: &str = "int puts(const char *);\nint main(void) { puts(WORD) }\n";

/// Creates a project with the package `tool`, whose source has these files.
fn project(fields: &str, files: &[(&str, &str)]) -> Sandbox {
    let sandbox = super::sandbox();
    for (name, text) in files {
        sandbox.write(&format!("src/{name}"), text);
    }
    define(&sandbox, fields);
    sandbox.ok(["add", "packages", "builtin"]);
    sandbox
}

fn define(sandbox: &Sandbox, fields: &str) {
    let text = format!(
        "local assize = import 'assize.libsonnet', packages = import '@packages';
         local common = {{ name:: 'tool', src:: assize.source('src'), flags:: ['-DWORD=\"hi\"'], {fields} }};
         {{ tool: packages.sh.program + common, units: packages.unix.program + common {{ files:: ['tool.c'] }} }}"
    );
    sandbox.write("build.jsonnet", text);
}

fn shell(sandbox: &Sandbox, attribute: &str, moment: &str, lines: &str) -> CommandOutput {
    let mut command = sandbox.command(["build", attribute, &format!("--shell={moment}")]);
    command.env("VISUAL", "sed -i 's/WORD)/&;/'");
    run_with_stdin(command, lines.as_bytes())
}

struct Tmux<'s>(&'s Sandbox);

impl Tmux<'_> {
    #[track_caller]
    fn types(&self, keys: &str, until: &str) {
        self.0.script(&format!("tmux -S ../tmux send-keys {keys}"));
        let screen = || self.0.script("tmux -S ../tmux capture-pane -p");
        for _ in 0..2400 {
            if screen().contains(until) {
                return;
            }
            thread::sleep(Duration::from_millis(50));
        }
        panic!("{until:?} is not on the screen:\n{}", screen());
    }
}

impl Drop for Tmux<'_> {
    fn drop(&mut self) {
        self.0.shell("tmux -S ../tmux kill-server");
    }
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn packager_mends_a_build_in_tmux() {
    let fields = "env:: { COLOUR: 'red' }, preparePhase:: 'echo prepared >>notes',";
    let spin = "int dprintf(int, const char *, ...); int main(void) { dprintf(2, \"spins\\n\"); for (;;); }";
    let files = [("Makefile", "tool:\n"), ("tool.c", MAIN), ("spin.c", spin), ("notes", "")];
    let sandbox = project(fields, &files);
    sandbox
        .script("VISUAL='nano -I' PS1=host: tmux -S ../tmux -f /dev/null new -d -x150 -y99 env sh");
    let tmux = Tmux(&sandbox);
    tmux.types("'assize build tool --shell' Enter", "[tool /build]$");
    tmux.types("'shade=dark$COLOUR; buildP' Tab '; echo status $?' Enter", "status 2\n[tool");
    tmux.types("'edit to' Tab Enter", "GNU nano");
    tmux.types(r"Down End Left '\;' C-s C-x", "edit tool.c\n[tool");
    tmux.types("Up Up Enter", "status 0\n[tool");
    tmux.types("'make spin && ./spin' Enter", "spins\n");
    tmux.types("C-c", "spins\n[tool");
    tmux.types("'echo $shade $(./tool)' Enter", "darkred hi\n[tool");
    tmux.types("'installPhase && finishPhase; echo built $?' Enter", "built 0\n[tool");
    tmux.types("C-d", "[assize.source('tool.patch')]");

    assert_eq!(fs::read_to_string(sandbox.project().join("src/tool.c")).unwrap(), MAIN);
    assert!(!sandbox.script("cat tool.patch").contains("prepared"));
    assert!(sandbox.ok(["build", "--dry-run", "tool"]).contains("to build"));
    define(&sandbox, &format!("{fields} patches:: [assize.source('tool.patch')]"));
    assert_eq!(sandbox.ok(["run", "tool"]), "hi\n");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn ctrl_c_opens_the_shell_in_a_build_that_hangs() {
    let fields = "checkPhase:: 'touch begun; echo hangs; until [ -e ready ]; do :; done'";
    let sandbox = project(fields, &[("Makefile", "tool:\n"), ("tool.c", "int main(void) {}")]);
    sandbox.script("tmux -S ../tmux -f /dev/null new -d -x150 -y99 env sh");
    let tmux = Tmux(&sandbox);
    tmux.types("'assize build tool --shell' Enter", "hangs\n");
    tmux.types("C-c", "[tool /build]$");
    // This loop makes no system call, at which the shell could be stopped.
    tmux.types("'echo b* t*; while :; do :; done' Enter", "begun tool tool.c\n");
    tmux.types("C-c", "tool.c\n^C");
    for answer in ["another Ctrl-C abandons", "error: interrupted"] {
        // Signals that arrive together count as one.
        thread::sleep(Duration::from_secs(1));
        tmux.types("C-c", answer);
    }
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn shell_opens_at_each_moment_and_stores_nothing() {
    let sandbox = project("", &[("Makefile", "tool:\n"), ("tool.c", "int main(void) {}")]);
    let look = "echo * /out/bin/*.wasm\nexit 7\n";
    for (moment, files) in [
        ("start", "Makefile tool.c /out/bin/*.wasm"),
        ("checkPhase", "Makefile tool tool.c /out/bin/*.wasm"),
        ("4", "Makefile tool tool.c /out/bin/*.wasm"),
        ("failure", "Makefile tool tool.c /out/bin/tool.wasm"),
    ] {
        let output = shell(&sandbox, "tool", moment, look);
        assert!(output.code == 7 && output.out.contains(files), "{output:?}");
    }
    assert!(shell(&sandbox, "tool", "chek", "").err.contains("`checkPhase`"));
    assert!(!sandbox.project().join("tool.patch").exists());
    assert_eq!(sandbox.executed("tool"), ["tool"]);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn patch_has_new_changed_and_deleted_files() {
    let files = [("Makefile", "tool:\n"), ("a b", "1\r\n2"), ("old", "1\n"), ("raw", "\0")];
    let sandbox = project("", &files);
    sandbox.write("tool.patch", "mine");
    let lines = "sed -i s/2/3/ 'a b'; rm old; echo >>raw\ncat >tool.c <<END\nint main(void) {}\nEND\nchanges tool.c\n";
    assert!(shell(&sandbox, "tool", "start", lines).err.contains("`tool-2.patch`"));
    assert_eq!(sandbox.script("cat tool.patch"), "mine");
    assert!(!sandbox.script("cat tool-2.patch").contains("raw"));
    let check = r#"checkPhase:: '[ ! -e old ] && printf "1\\r\\n3" | cmp - "a b"'"#;
    define(&sandbox, &format!("patches:: [assize.source('tool-2.patch')], {check}"));
    sandbox.build("tool");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn editor_can_create_a_file() {
    let sandbox = project("", &[("Makefile", "tool:\n")]);
    let mut command = sandbox.command(["build", "tool", "--shell=start"]);
    command.env("VISUAL", "cp src/Makefile");
    let output = run_with_stdin(command, b"edit new.mk\n");
    assert!(output.code == 0 && !output.out.contains("the patch"), "{output:?}");
    assert!(sandbox.script("cat tool.patch").contains("+++ b/new.mk\n@@ -0,0 +1 @@\n+tool:"));
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn shell_names_what_the_patch_cannot_have() {
    let fields = "preparePhase:: 'echo 2 | tee notes generated'";
    let sandbox = project(fields, &[("notes", "1\n"), ("old", "1\n")]);
    let lines = "echo 3 >notes; mv old new; touch empty; changes empty\n";
    let output = shell(&sandbox, "tool", "buildPhase", lines);
    for notice in ["changes FILE: new\n", "a step has changed notes", "empty, which is empty"] {
        assert!(output.out.contains(notice), "{output:?}");
    }
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn shell_opens_where_a_patch_fails() {
    let sandbox = project("patches:: [assize.source('old.patch')]", &[("notes", "present\n")]);
    sandbox.write("old.patch", "--- a/notes\n+++ b/notes\n@@ -1 +1 @@\n-1\n+2\n");
    sandbox.fails(&["build", "tool"], 100, &["make it again with `--shell=start`"]);
    let output = shell(&sandbox, "tool", "failure", "cat /in/src/notes\n");
    assert!(output.code == 0 && output.out.contains("present"), "{output:?}");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn shell_opens_in_failed_dependency_that_has_no_script() {
    let sandbox = project("", &[("tool.c", MAIN)]);
    let output = shell(&sandbox, "units", "failure", "edit /in/src/tool.c\nstep 1 && ls /out\n");
    assert!(output.code == 0 && output.out.contains("tool.o"), "{output:?}");
    define(&sandbox, "patches:: [assize.source('tool-tool.patch')]");
    assert_eq!(sandbox.ok(["run", "units"]), "hi\n");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn code_of_the_build_controls_neither_terminal_nor_editor() {
    let script =
        "printf '\\033]0;title\\a'; printf 'edit /build/tool.c' >/tmp/.shell/request; read -r a";
    let sandbox = project("", &[("tool.c", MAIN), ("foreign", script)]);
    let lines =
        "./foreign\ntruncate -s 65M a; cat a | wc -c\nls a; truncate -s 16777217 a; edit a\n";
    let output = shell(&sandbox, "tool", "start", lines);
    assert!(output.out.contains("title") && !output.out.contains('\x1b'), "{output:?}");
    assert!(!sandbox.project().join("tool.patch").exists());
    assert!(output.err.contains("a new shell with the same files"), "{output:?}");
    assert!(output.out.contains("\na\ncannot edit /build/a: it has more than"), "{output:?}");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn failure_names_its_cure() {
    let sandbox = project("", &[("Makefile", "tool:\n"), ("tool.c", "#include <zlib.h>")]);
    sandbox.fails(&["build", "tool"], 100, &["`packages.zlib` has `zlib.h`"]);
    sandbox
        .write("src/tool.c", "int main(void) {}")
        .write("src/Makefile", "LDLIBS = -lpng\ntool:\n");
    sandbox.fails(&["build", "tool"], 100, &["`packages.libpng` has `-lpng`"]);
    sandbox
        .write("src/Makefile", "tool:\ncheck:\n\t@echo 1 is not 2; echo FAIL: sums; seq 99; false");
    sandbox.fails(&["build", "tool"], 100, &["the first failed test", "1 is not 2"]);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn makefile_can_throw_ask_for_a_runtime_and_link_a_second_name() {
    let makefile = "tool:
check:
\ttest \"$$(wasmtime run --dir . -W all --env A=1 tool -x)\" = '1 -x'
\ttest \"$$(wasmer run ./tool --dir=. --env=A=2 -- -y)\" = '2 -y'
\tfor each in iwasm wasm3 wasmedge 'wazero run'; do test \"$$($$each tool -z)\" = ' -z' || exit; done
install:
\tcp tool $(PREFIX)/bin
\tln -s $(PREFIX)/bin/tool $(PREFIX)/bin/second && chmod +x $(PREFIX)/bin/second
\tln -s second $(PREFIX)/bin/third
";
    let source = r#"#include <cstdio>
        #include <cstdlib>
        int main(int count, char **words) try { throw words[count - 1]; }
        catch (char *word) { printf("%s %s", getenv("A") ?: "", word); }"#;
    let sandbox = project("", &[("Makefile", makefile), ("tool.cpp", source)]);
    sandbox.ok(["install", "-f", ".", "tool"]);
    for name in ["second", "third"] {
        assert!(sandbox.ok(["run", "tool", "--program", &format!("bin/{name}")]).ends_with(name));
        assert!(sandbox.script(name).ends_with(name));
    }
}
