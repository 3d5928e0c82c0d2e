//! Compares whole help texts, errors and JSON with the files in `snapshots/`. After an intended
//! change, run these tests with `INSTA_UPDATE=always`, and review the difference.

use tests::Sandbox;

const PROJECT: &str = "local assize = import 'assize.libsonnet';
local copy(name, from, to, access={}) = assize.derivation({
  name: name,
  access: access,
  inputs: { from: assize.source(from, includeIgnored=true), files: assize.source('files.wasm') },
  steps: [{ run: '/in/files', args: ['files', 'copy', '/in/from', to] }],
});
{
  tool: copy('tool', 'program.wasm', '/out/bin/tool.wasm'),
  greedy: copy('greedy', 'program.wasm', '/out/greedy.wasm', { read: ['~/notes'] }),
  sneaky: copy('sneaky-name', 'program.wasm', '/out/sneaky.wasm'),
  data: copy('data', 'data', '/out/data'),
}";

/// Replaces the ids that begin with a prefix. Keys are random, and actions depend on the seeds.
fn without_ids(text: &str, prefix: &str) -> String {
    let mut parts = text.split(prefix);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        text + prefix
            + "…"
            + part.trim_start_matches(|character: char| {
                character.is_ascii_alphanumeric() || character == '…'
            })
    })
}

/// Runs each line of a script in a new project, and returns what a user would see.
fn transcript(script: &str) -> String {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    let program = r#"(module (memory (export "memory") 1) (func (export "_start")))"#;
    sandbox.write_program("tool", &wat::parse_str(program).expect("the test's own module"));
    sandbox.write("build.jsonnet", PROJECT).write("data/.env", "").write("data/a.log", "");
    sandbox.write(".gitignore", "*.log").write(".git/HEAD", "");
    sandbox.configure("{ share: [], network: { mdns: false } }");
    let mut text = String::new();
    for line in script.lines().map(str::trim) {
        let output = sandbox.shell(line);
        text += &format!("$ {line}\n{}", output.out);
        text.extend(output.err.lines().map(|line| format!("! {line}\n")));
        text += &format!("[exit code {}]\n\n", output.code);
    }
    let root = sandbox.home().parent().expect("a directory").to_string_lossy();
    ["key:", "act:", "drv:"]
        .iter()
        .fold(text.replace(&*root, "…"), |text, prefix| without_ids(&text, prefix))
}

#[test]
fn help() {
    insta::assert_snapshot!(transcript(
        "assize --help\nassize help --all\nassize install --help\nassize trust -h"
    ));
}

#[test]
fn errors_of_projects() {
    insta::assert_snapshot!(transcript(
        "assize build -f missing
         assize build --root data
         assize build tol
         assize run
         assize show .
         assize show act:zzzz
         assize update --builtin
         assize update nothing
         assize attest list nobody
         assize attest list key:x
         assize fetch tool --offline
         assize fetch tool --policy missing
         assize -q run data
         assize -q run tool --program other
         assize -q build data --share
         mkdir -m 777 open open/cas; assize --home open store ls
         echo '{ lua: error 1 }' > build.jsonnet; assize run lua
         assize update
         echo '{ jobs: 0 }' > $ASSIZE_HOME/config.jsonnet; assize policy show"
    ));
}

#[test]
fn errors_of_installing() {
    insta::assert_snapshot!(transcript(
        "assize install tool
         assize install -f . .
         assize install -f missing tool
         assize install -f . greedy
         assize install -f . tool --as assize
         touch sneaky-name; PATH=$PATH:$PWD assize install -f . sneaky
         assize -q install -f . tool
         assize install -f . greedy --as tool
         assize upgrade other
         assize shell
         rm build.jsonnet; assize upgrade"
    ));
}

#[test]
fn errors_of_releases() {
    insta::assert_snapshot!(transcript(
        "assize publish tool
         assize publish data --version 1
         assize publish data --version 1 --hidden
         cp build.jsonnet b.jsonnet; assize publish -f b.jsonnet tool
         assize release tool -o tool.assize
         assize -q publish tool --version 1
         assize publish tool --version 1
         assize add tool self/tool
         assize -q publish --set all --version 1 --share-ignored
         assize install self/all
         assize install alice/tool
         assize install self/other
         assize verify missing.assize
         echo x > bad.assize; assize verify bad.assize
         assize search no-such-package"
    ));
}

#[test]
fn json() {
    insta::assert_snapshot!(transcript(
        "assize --json eval --list
         assize --json build tool --dry-run
         assize --json -q build tool --check 2
         assize --json fetch tool --offline --dry-run
         assize --json -q install -f . greedy --yes
         assize --json list
         assize --json publish tool --dry-run
         assize -q publish tool --version 1 --description text
         assize --json search self/
         assize --json remove greedy
         assize --json fetch data --offline"
    ));
}
