//! The programs and the data of earlier releases.

use std::process::Command;

use tests::{Sandbox, repository, run_command};

use super::{ASSIZE, PRELUDE, feed_length, project};

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn recorded_releases_keep_working() {
    let mut command = Command::new("python3");
    command.arg("-B").arg(repository().join("tests/compat")).args(["check", ASSIZE]);
    let output = run_command(command);
    assert_eq!(output.code, 0, "{}", output.err);
    assert!(output.out.contains("9ad8e62") && output.out.contains("a195a45"), "{}", output.out);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn first_store_migrates_after_second_release_has_opened_it() {
    let sandbox = Sandbox::new(ASSIZE);
    let data = repository().join("tests/compat/releases/9ad8e62/data.tar.xz");
    sandbox.script(&format!(
        "tar --no-same-owner -xf {data:?}; mkdir alice/shared; mv alice $ASSIZE_HOME"
    ));
    let before = feed_length(&sandbox);
    assert_eq!(store::count_shared_actions(sandbox.home()).unwrap(), 4);
    sandbox.ok(["build", "later"]);
    assert_eq!(feed_length(&sandbox), before, "the doubt about the key stays");
    sandbox.ok(["attest", "publish", "--force"]);
    assert_eq!(feed_length(&sandbox), before + 1);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn migration_shares_no_private_build_and_confirms_no_copied_key() {
    let sandbox = project();
    sandbox.configure("{ share: [] }").script(
        "assize build a; rm $ASSIZE_HOME/{version,keys/confirmed.json}; assize build --share b",
    );
    assert_eq!(store::count_shared_actions(sandbox.home()).unwrap(), 1);
    assert_eq!(feed_length(&sandbox), 0);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn files_and_attributes_may_look_like_sets_and_releases() {
    let sandbox = project();
    sandbox
        .write("@file", "'x'")
        .write("build.jsonnet", format!("{PRELUDE} {{ 'a/b': text(import '@file') }}"));
    assert_eq!(sandbox.cat(&sandbox.build("a/b"), "text"), "x");
    assert!(sandbox.run(["build", "a/b"]).err.contains("for the signed release, add `--builtin`"));
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn both_names_of_a_setting_are_refused() {
    let sandbox = project();
    sandbox.configure("{ watch: { wishes: 'nobody', acceptRequests: 'anybody' } }").fails(
        &["policy", "show"],
        3,
        &["watch.wishes"],
    );
    sandbox
        .configure("{ policy: { preset: 'solo', witness: 'any', executionProof: 'known' } }")
        .fails(&["policy", "show"], 12, &["witness", "executionProof"]);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn first_release_cannot_read_a_key_that_has_published() {
    let sandbox = project();
    let key = sandbox.ok(["key", "show"]);
    sandbox.script(
        "assize publish a --version 1; grep -q OPENSSH $ASSIZE_HOME/keys/attester; assize build b",
    );
    assert_eq!((sandbox.ok(["key", "show"]), feed_length(&sandbox)), (key, 3));
    sandbox.script(
        "assize key backup saved; export ASSIZE_HOME=$PWD/new ASSIZE_PASSPHRASE_FILE=build.jsonnet
         assize key restore saved; grep -q OPENSSH new/keys/attester
         assize key encrypt; assize key decrypt; grep -q OPENSSH new/keys/attester",
    );
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn marks_lose_their_colons_and_still_count() {
    let data = repository().join("tests/compat/releases/a195a45/data.tar.xz");
    for label in [":", "echo assize store 3 >version"] {
        let sandbox = Sandbox::new(ASSIZE);
        let marks = || {
            sandbox.script(
                "cd $ASSIZE_HOME; find . -name 'nar[:-]*' -o -name 'act[:-]*' | LC_ALL=C sort",
            )
        };
        sandbox.script(&format!(
            "tar --no-same-owner -xf {data:?}; mv alice $ASSIZE_HOME; cd $ASSIZE_HOME; {label}"
        ));
        let before = marks();
        assert!(before.contains("profile/1/nar:") && before.contains("shared/act:"));
        sandbox.ok(["store", "ls"]);
        assert_eq!(marks(), before.replace(':', "-"));
        assert_eq!(
            sandbox.script("cat ../home/version; find ../home -name '*:*'"),
            "assize store 4\n"
        );
        let swept = sandbox.json(&["store", "gc", "--dry-run"]);
        sandbox.script("cd ../home/profile/1; for link in nar-*; do mv $link ${link/-/:}; done");
        assert_eq!(sandbox.json(&["store", "gc", "--dry-run"])["nars"], swept["nars"]);
    }
}
