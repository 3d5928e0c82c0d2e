//! A publisher's commit and addresses, in a file whose source has left room for them.

use serde_json::json;
use tests::Sandbox;

use super::{ASSIZE, COMMIT};

const ADDRESSES: &str = "--address http://127.0.0.1:1/v1 --crates 'http://127.0.0.1:1/{file}'";

fn stamp_script() -> String {
    format!("{:?}", tests::repository().join("cli/dist/stamp"))
}

/// Commits a source whose module has a blank stamp, and publishes it as `../published`.
fn published() -> Sandbox {
    let sandbox = Sandbox::warm(ASSIZE);
    let zeros = r"\00".repeat(1024 - "assize-stamp/1\n".len());
    let module = format!(r#"(module (memory 1) (data "assize-stamp/1\n{zeros}code"))"#);
    sandbox.write("a.wat", module).write(
        "release.jsonnet",
        "local assize = import 'assize.libsonnet';
         assize.derivation({
           name: 'app',
           inputs: { wat: (import '@packages').stage0.wat, src: assize.source('a.wat') },
           steps: [{ run: '/in/wat', args: ['wat', '/in/src', '/out/a.wasm'] }],
         })",
    );
    sandbox.script(&format!(
        "assize add -f release.jsonnet packages builtin; {COMMIT}; assize build -f release.jsonnet -o ../built
         {} ../built/a.wasm ../published --commit $(git rev-parse HEAD) {ADDRESSES}",
        stamp_script()
    ));
    sandbox
}

#[test]
fn stamp_is_reproduced_and_shown() {
    let sandbox = published();
    let commit = sandbox.script("git rev-parse HEAD");

    let result = sandbox.json(&["verify", "../published", ".#HEAD", "-f", "release.jsonnet"]);
    assert_eq!(result["expectedSha256"], result["sha256"]);
    assert_eq!(
        result["stamp"],
        json!({
            "commit": &commit[..8], "release": "http://127.0.0.1:1/v1",
            "crates": "http://127.0.0.1:1/{file}",
        })
    );

    let shown = sandbox.ok(["verify", "../published", ".", "-f", "release.jsonnet"]);
    assert!(shown.contains("name the source as URL#COMMIT"), "{shown}");
    assert!(shown.contains("gets compilers from http://127.0.0.1:1/v1"), "{shown}");
}

#[test]
fn stamp_excuses_neither_another_commit_nor_another_byte() {
    let sandbox = published();
    sandbox.script(&format!("sed s/code/evil/ ../published >../changed; touch new; {COMMIT}"));

    let later = sandbox.run(["verify", "../published", ".#HEAD", "-f", "release.jsonnet"]);
    assert!(later.code == 102 && later.out.contains("not that of the source"), "{later:?}");
    assert_eq!(sandbox.run(["verify", "../changed", ".", "-f", "release.jsonnet"]).code, 102);
}

#[test]
fn build_file_stays_in_the_source() {
    let sandbox = published();
    sandbox.script("mkdir foreign; ln -s ../release.jsonnet foreign/link");

    for file in ["link", "../release.jsonnet"] {
        sandbox.fails(&["verify", "../published", "foreign", "-f", file], 2, &["outside"]);
    }
}

#[test]
fn executable_obeys_its_stamp() {
    let sandbox = Sandbox::new(ASSIZE);
    let stamp = stamp_script();
    sandbox.script(&format!("{stamp} {ASSIZE:?} stamped --commit 0123456789ab {ADDRESSES}"));

    let version = format!("assize {} (01234567)\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(sandbox.script("./stamped --version"), version);
    let download = sandbox.shell("env -u ASSIZE_RELEASE_URL ./stamped build --builtin rust.rustc");
    assert!(download.err.contains("127.0.0.1:1/v1"), "{download:?}");

    let again = sandbox.shell(&format!("{stamp} stamped again --commit 0123456789ab"));
    assert!(again.code == 1 && again.err.contains("no blank stamp"), "{again:?}");
}
