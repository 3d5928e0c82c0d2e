//! Checks files against foreign sources, and adopts Cargo projects. No test here needs a compiler.

mod cargo;
mod dissent;
mod hosts;
mod stamps;
mod subjects;

use tests::{Sandbox, machine::Machine};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

const COMMIT: &str =
    "git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -qm a";

/// Writes a project whose output has two modules, and builds it to `pkg`.
fn build_modules(sandbox: &Sandbox) -> &Sandbox {
    write_modules(sandbox).ok(["build", "-o", "pkg"]);
    sandbox
}

fn write_modules(sandbox: &Sandbox) -> &Sandbox {
    let module =
        |number| format!("(module (func $same) (func $answer (result i32) i32.const {number}))");
    sandbox.write("a.wat", module(42)).write("b.wat", module(7)).write(".gitignore", "pkg");
    sandbox.write(
        "build.jsonnet",
        "local assize = import 'assize.libsonnet';
         assize.derivation({
           name: 'app',
           inputs: { wat: (import '@packages').stage0.wat, src: assize.source('.') },
           steps: [{ run: '/in/wat', args: ['wat', '/in/src/%s.wat' % name, '/out/%s.wasm' % name] } for name in ['a', 'b']],
         })",
    );
    sandbox.ok(["add", "packages", "builtin"]);
    sandbox
}

#[test]
fn stranger_rebuilds_a_directory_or_a_commit_and_shares_nothing() {
    let author = Sandbox::warm(ASSIZE);
    let sum = build_modules(&author).script("sha256sum <pkg/a.wasm | cut -c-64");
    let commit = author.script(&format!(
        "echo 'a.wat export-ignore' >.gitattributes; {COMMIT}; git tag v1; git rev-parse HEAD"
    ));
    let source = author.project().display().to_string();
    let stranger = Sandbox::warm(ASSIZE);
    stranger.script(&format!("cp '{source}/pkg/a.wasm' download"));
    stranger.fails(&["verify", "download"], 1, &["source is unknown"]);
    assert!(stranger.ok(["verify", "download", &source]).contains(sum.trim()));
    author.script(&format!("sed -i s/42/43/ a.wat; {COMMIT}"));
    for revision in [commit.trim(), &commit[..10], "v1"] {
        let result = stranger.json(&["verify", "download", &format!("{source}#{revision}")]);
        assert_eq!(result["source"], format!("file://{source}#{}", commit.trim()));
        assert!(result["equal"] == true && result["path"] == "a.wasm", "{result}");
    }
    let changed = stranger.run(["verify", "download", &format!("{source}#HEAD")]);
    assert_eq!(changed.code, 102);
    stranger.fails(&["verify", "download", &format!("{source}#v2")], 1, &["the commit"]);
    stranger.fails(&["verify", "download", "ext::touch ran#v1"], 1, &["not allowed"]);
    assert!(!stranger.ok(["--json", "attest", "list", "self"]).contains("built"));
}

#[test]
fn other_file_is_explained_by_section_and_function() {
    let sandbox = Sandbox::warm(ASSIZE);
    build_modules(&sandbox).script("cp pkg/b.wasm pkg/a.wasm");
    let found = sandbox.run(["verify", "pkg/a.wasm"]);
    let words = ["code", "answer", "i32.const 42", "i32.const 7"];
    assert!(found.code == 102 && words.iter().all(|word| found.out.contains(word)), "{found:?}");
    assert_eq!(sandbox.write("pkg/a.wasm", "").run(["verify", "pkg/a.wasm"]).code, 102);
    sandbox.fails(&["verify", "pkg/none.wasm"], 4, &["cannot read"]);

    let component = |number| {
        wat::parse_str(format!("(component (core module (func $inner i32.const {number} drop)))"))
            .unwrap()
    };
    sandbox.write_program("app", &component(1)).write("app.wasm", component(2));
    assert!(sandbox.run(["verify", "app.wasm"]).out.contains("i32.const 2"));
}

#[test]
fn committed_file_must_be_built_and_not_copied() {
    let sandbox = Sandbox::warm(ASSIZE);
    build_modules(&sandbox)
        .script("rm .gitignore; git init -q; git add .; assize verify pkg/a.wasm");
    sandbox.script(
        "sed -i \"s/stage0.wat/stage0.files/; s|'/in/src/%s.wat'|'copy', '/in/src/pkg/%s.wasm'|\" build.jsonnet; assize build",
    );
    sandbox.fails(&["verify", "pkg/a.wasm"], 100, &["without that copy"]);
}

#[test]
fn foreign_source_stays_in_its_directory() {
    let sandbox = Sandbox::warm(ASSIZE);
    build_modules(&sandbox)
        .script("mkdir foreign; ln -s ../build.jsonnet foreign; ln -s .. foreign/up");
    sandbox.fails(&["verify", "pkg/a.wasm", "foreign"], 2, &["outside"]);
    sandbox.fails(&["verify", "pkg/a.wasm", "foreign", "--subdirectory=up"], 2, &["outside"]);
    sandbox.script(&format!(
        "{COMMIT}; git config core.fsmonitor 'touch ran'; assize verify pkg/a.wasm .. --subdirectory project; [ ! -e ran ]"
    ));
}

#[test]
fn unknown_builtin_set_is_replaced_with_a_warning() {
    let sandbox = Sandbox::warm(ASSIZE);
    build_modules(&sandbox)
        .script("sed -i \"s/nar:[a-z2-7]*/$(assize nar hash a.wat)/\" assize.lock");
    let found = sandbox.run(["verify", "--offline", "pkg/a.wasm"]);
    assert!(found.code == 0 && found.err.contains("this version's packages"), "{found:?}");
}

#[test]
fn votes_replace_the_build_and_explain_a_file() {
    let [author, user] = [(); 2].map(|()| Machine::new(ASSIZE).start());
    let nar = build_modules(&author.sandbox).build(".");
    user.sandbox
        .configure("{ policy: 'one' }")
        .script(&format!("cp -r {:?}/. .", author.sandbox.project()));
    user.trust("author", &author);
    user.sandbox.ok(["peer", "add", &author.address]);
    user.wait_for_verdict(".", 0);
    let user = &user.sandbox;
    user.fails(&["why", "pkg/a.wasm"], 4, &["assize verify"]);
    assert_eq!(user.json(&["verify", "pkg/a.wasm"])["reproducedBy"], serde_json::json!(["author"]));
    for subject in [&nar, "pkg/a.wasm"] {
        assert_eq!(user.json(&["why", subject])["action"], user.json(&["why", "."])["action"]);
    }
    assert!(user.ok(["verify", "pkg/a.wasm", "--no-substitute"]).contains("author, self"));
}

#[test]
fn output_replaces_only_its_unchanged_predecessor() {
    let sandbox = Sandbox::warm(ASSIZE);
    build_modules(&sandbox).script("sed -i \"s/, 'b'//\" build.jsonnet; assize build -o ./pkg/");
    assert_eq!(sandbox.script("ls -A pkg; ls -d .assize* || true"), "a.wasm\n");
    sandbox.script("cp -r pkg copy; ln -s pkg link; mkdir empty");
    for path in ["copy", "link", "link/", "empty", "a.wat", ".", "pkg/.."] {
        sandbox.fails(&["build", "-o", path], 1, &["is not an earlier output"]);
    }
    for change in
        ["touch pkg/notes", "rm pkg/notes; echo >>pkg/a.wasm", "rm -r pkg; ln -s copy pkg"]
    {
        sandbox.script(change);
        sandbox.fails(&["build", "-o", "pkg/"], 1, &["has changed"]);
    }
}

#[test]
fn native_program_is_refused_with_the_reason() {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.write_program("tool", b"\x7fELF\x02\x01\x01\0");
    sandbox.fails(&["install", "-f", ".", "tool"], 1, &["native code has no sandbox", "-o DIR"]);
}

/// The question follows a failed download, during which Assize has handled Ctrl-C itself.
#[test]
fn ctrl_c_ends_the_offer_of_a_recipe() {
    let asked = Sandbox::warm(ASSIZE).shell(
        r#"mkfifo keys; exec 3<>keys
        command='exec env --default-signal=INT assize build --builtin rust.rustc'
        timeout 180 script -qec "$command" /dev/null <&3 | while read -r line; do
          [[ $line != *y/N* ]] || { echo asked; printf '\3' >&3; }
        done
        exit "${PIPESTATUS[0]}""#,
    );
    assert_eq!((asked.code, asked.out.as_str()), (130, "asked\n"), "{asked:?}");
}

#[test]
fn recipe_is_offered_on_a_terminal_and_named_elsewhere() {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.fails(&["build", "--builtin", "rust.rustc"], 1, &["assize bootstrap rust", "an hour"]);
    let asked = sandbox.shell("echo n | script -qec 'assize build --builtin rust.rustc' /dev/null");
    assert!(asked.code == 1 && asked.out.contains("Assize can make it now"), "{asked:?}");
    // The compiler of release 0.3.0 has a recipe of its own.
    let old = "nar:n6ysg2sbvbw5j6xxtqknb657v2ahby7ajuelcwg5dwzjg2gj5eza";
    assert_ne!(
        sandbox.ok(["bootstrap", "--dry-run", old]),
        sandbox.ok(["bootstrap", "--dry-run", "rust"])
    );
    sandbox.fails(&["bootstrap", "../rust"], 4, &["no recipe"]);
}
