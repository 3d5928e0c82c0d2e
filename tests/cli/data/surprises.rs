//! Secrets in sources, hidden settings, and foreign text in terminals.

use super::{PRELUDE, feed_length, project};

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn ignored_files_become_public_only_on_request() {
    let sandbox = project();
    for file in ["a.txt", "deep/token.key", "public.key", "deep/public.log", "notes"] {
        sandbox.write(&format!("src/{file}"), "x");
    }
    sandbox.write(".gitignore", "\u{feff}*.key\r\n!public.key\r\n/files.wasm\r\n").script(
        "sed -i \"s/source('src'/&, includeIgnored=true/\" build.jsonnet
         git init -q; git add src/deep/public.log; printf 'notes\\n*.log' >>.git/info/exclude",
    );
    for command in [
        "build all",
        "run all",
        "store pin x all",
        "publish all --version 1 --hidden",
        "site ../site all",
    ] {
        let output =
            sandbox.fails(&Vec::from_iter(command.split(' ')), 1, &["deep/token.key", "src/notes"]);
        assert!(!output.err.contains("/public."), "{}", output.err);
    }
    sandbox.configure("{ share: [] }").build("all");
    sandbox.script("git init -q src");
    sandbox.fails(&["build", "--share", "all"], 1, &["src/.git\n"]);
    assert_eq!(sandbox.script("ls $ASSIZE_HOME/shared"), "");
    sandbox.script("assize build --share a; assize build --share --share-ignored all; assize store pin --share-ignored x all");
    assert_eq!(feed_length(&sandbox), 2);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn chosen_policy_keeps_the_other_settings() {
    let sandbox = project();
    sandbox.script(
        "rm ../config/assize/config.jsonnet; assize policy use local-only; assize key show",
    );
    sandbox.configure("{ attest: false }").build("a");
    assert_eq!(feed_length(&sandbox), 0);
    assert_eq!(sandbox.json(&["policy", "show"])["configured"], "local-only");
    sandbox.ok(["key", "backup", "backup"]);
    let saved = sandbox.json(&["eval", "-f", "backup/config.jsonnet"]);
    assert_eq!(
        saved,
        serde_json::json!({ "attest": false, "policy": "local-only", "share": ["/"] })
    );

    let output = sandbox.write("../home/config.jsonnet", "{ share: [] }").run(["build", "b"]);
    assert_eq!(output.err.matches("ignoring `attest` in").count(), 1, "{}", output.err);
    sandbox
        .configure("{ fetch: { offline: true } }")
        .write("../home/config.jsonnet", "{ share: [], fetch: { retries: 1 } }");
    assert!(sandbox.run(["build", "b"]).err.contains("ignoring `fetch.offline` in"));
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn attribute_names_cannot_control_the_terminal() {
    let sandbox = project();
    sandbox.write(
        "build.jsonnet",
        format!(r"{PRELUDE} {{ 'a\u001b]0;x\u0007\u009b\u202e': text('a') }}"),
    );
    for command in [
        "build --dry-run",
        "fetch --offline",
        "build",
        "--json build",
        "fetch --offline",
        "why",
        "eval",
    ] {
        let output = sandbox
            .shell(&format!("script -qc 'TERM=xterm assize --color always {command}' /dev/null"))
            .out;
        assert!(
            !output.is_empty()
                && !output.contains("\x1b]")
                && !output.contains(['\x07', '\u{9b}', '\u{202e}']),
            "{output:?}"
        );
    }
    assert!(sandbox.json(&["eval"]).get("a\x1b]0;x\x07\u{9b}\u{202e}").is_some());
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn suggested_commands_run_nothing_else() {
    let sandbox = project();
    sandbox.write("build.jsonnet", format!("{PRELUDE} {{ '$(touch marker)': text('a') }}"));
    let hint = sandbox.run(["build", "--dry-run"]).err;
    let pasted =
        sandbox.shell(hint.split('`').find(|span| span.starts_with("assize why")).unwrap());
    assert_eq!(pasted.code, 10, "{pasted:?}");
    assert!(!sandbox.project().join("marker").exists());
}
