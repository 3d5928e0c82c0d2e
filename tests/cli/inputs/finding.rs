//! Finding packages before anything is built.

use serde_json::{Value, json};
use tests::{Sandbox, repository};

use super::{ASSIZE, project};

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn search_has_the_whole_catalogue_with_versions_and_other_names() {
    let sandbox = Sandbox::new(ASSIZE);
    let read = |path| std::fs::read_to_string(repository().join(path)).unwrap();
    let all = sandbox.json(&["search"]);
    let find = |name: &Value| {
        all.as_array().unwrap().iter().find(|package| package["name"] == *name).unwrap()
    };
    for row in read("docs/catalogue.md").lines().filter_map(|line| line.strip_prefix("| [`")) {
        assert_eq!(
            find(&row.split('`').next().into())["version"],
            row.split(" | ").nth(1).unwrap()
        );
    }
    for (alias, name) in
        serde_json::from_str::<serde_json::Map<_, _>>(&read("packages/aliases.json")).unwrap()
    {
        assert!(find(&name)["aliases"].as_array().unwrap().contains(&json!(alias)));
    }
    assert_eq!(sandbox.json(&["search", "FD-find"])[0]["name"], "fd");
    assert!(sandbox.ok(["search", "c compiler"]).contains("clang"));
    sandbox.fails(&["search", "Ripgerp"], 4, &["did you mean `ripgrep`?"]);
    assert!(!sandbox.fails(&["search", "emacs"], 4, &[]).err.contains("did you mean"));
    sandbox.fails(&["install", "emacs"], 4, &["assize search"]);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn info_needs_no_download() {
    let sandbox = Sandbox::new(ASSIZE);
    let info = |name| sandbox.json(&["info", name]);
    assert_eq!(
        (&info("jq")["supply"], info("jq")["cost"]["cpuSeconds"].is_f64()),
        (&json!({ "by": "build", "missing": [] }), true)
    );
    assert!(sandbox.ok(["info", "black"]).contains("From `python`: Lacks some modules"));
    let text = sandbox.ok(["info", "fd-find"]);
    for part in ["MIT", ".gitignore", "`--exec`", "will be built", "CPU time", "rustc-"] {
        assert!(text.contains(part), "{text}");
    }
    assert_eq!(sandbox.json(&["store", "gc", "--dry-run"])["nars"], json!([]));
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn missing_compiler_is_the_first_error() {
    for (package, compiler) in [
        ("ripgrep", "rustc-"),
        ("ruff", "rustc-"),
        ("difft", "rustc-"),
        ("hello-rust", "rust"),
        ("gofmt", "go-"),
    ] {
        let output = Sandbox::new(ASSIZE).run(["--json", "install", package]);
        assert!(output.err.contains(&format!("cannot fetch `{compiler}")), "{}", output.err);
        assert_eq!(output.err.matches(r#""began""#).count(), 1, "{}", output.err);
    }
    let offline = Sandbox::new(ASSIZE).run(["install", "--offline", "rg"]).err;
    assert!(offline.contains("rustc-") && !offline.contains("without `--offline`"), "{offline}");
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn outdated_lists_what_upgrade_changes() {
    let sandbox = project("tool: tools.wrap({
        name: 'tool', version: importstr 'version', add: { 'a.wasm': tools.files, data: assize.source('data') },
        programs: { tool: { module: 'a.wasm' } } })");
    sandbox.write("version", "1").write("data", "a");
    sandbox.script(
        "assize publish tool; assize install -f . tool; assize install self/tool --as released",
    );
    assert!(sandbox.ok(["list"]).contains("tool      1  "));
    assert_eq!(sandbox.json(&["info", "tool"])["supply"]["by"], "store");
    assert_eq!(sandbox.ok(["outdated"]), "");
    assert_eq!(sandbox.write("data", "b").ok(["outdated"]), "tool  1, another build\n");
    sandbox.write("version", "2").ok(["publish", "tool"]);
    assert_eq!(sandbox.ok(["outdated"]), "released  1 → 2\ntool  1 → 2\n");
    assert_eq!(sandbox.script("assize upgrade >&2; assize outdated"), "");
    sandbox.write("build.jsonnet", "{").fails(&["outdated"], 1, &["cannot check `tool`"]);
}
