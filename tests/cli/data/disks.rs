//! Stores that are full, read-only, moved, or used by several commands.

use tests::Sandbox;

use super::{PRELUDE, project};

/// Runs a script that may mount file systems, and checks its output.
#[track_caller]
fn with_mounts(sandbox: &Sandbox, script: &str, expected: &str) {
    if sandbox.shell("unshare -rm true").code != 0 {
        return tests::skip("mounting needs a mount namespace");
    }
    assert_eq!(
        sandbox.write("script", script).script("unshare -rm timeout 200 bash -ex script"),
        expected
    );
}

const SMALL_DISK: &str = "mkdir disk; mount -t tmpfs -o size=24m,mode=700 none disk
    export ASSIZE_HOME=$PWD/disk/store
    fill() { cat /dev/zero >>disk/filler || true; }
    head -c 4000000 /dev/urandom >large; assize nar dump large | assize store import - >&2
    nar=$(assize --json nar hash large | jq -r .data.nar)
    assize store pin kept a\n";
const FREED: &str =
    "\nassize --json store gc | grep -q $nar; assize --json store pins | jq -j '.data | keys[]'
    assize --json store ls | jq -j '.data[].present'; assize store verify >&2";

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn full_disk_can_be_freed() {
    let steps = "assize store pin large $nar; rm $ASSIZE_HOME/version; fill; assize store unpin large; fill";
    with_mounts(&project(), &[SMALL_DISK, steps, FREED].concat(), "kepttrue");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn full_disk_is_reported_with_one_repair_at_most() {
    let steps = "fill; assize use numbers.numbers 2>said || true; grep -q 'No space' said
        test $(grep -c 'repaired: index' said) -le 1";
    with_mounts(&project(), &[SMALL_DISK, steps].concat(), "");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn full_disk_can_be_freed_beside_a_node() {
    let steps = "assize node start --no-mdns --listen /ip4/127.0.0.1/tcp/0 >&2; trap 'assize node stop || true' EXIT
        fill; for n in 1 2 3; do assize store pin kept a || true; done
        assize --json store gc | grep -q $nar; assize node stop; nar=nars";
    with_mounts(&project(), &[SMALL_DISK, steps, FREED].concat(), "kepttrue");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn programs_run_from_a_read_only_store() {
    let script = "assize install -f . tool >&2; tool first /data/text
        mount --bind ../home ../home; mount -o remount,bind,ro ../home
        tool second /data/text; cat second
        mount -t tmpfs -o ro none ../home/modules; tool 2>&1 | grep -o Read-only";
    with_mounts(&project(), script, "aRead-only\n");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn launchers_follow_their_store() {
    let script = "assize install -f . tool >&2; cp ../home/bin/tool copy; ./copy 1 /data/text
        mv ../home '../new home'; export ASSIZE_CACHE=$PWD/../cache
        '../new home/bin/tool' 2 /data/text
        ln -s '../new home/bin/tool' link; ./link 3 /data/text
        ./copy 2>&1 | grep -q 'has moved'; test ! -e ../home; cat 1 2 3";
    assert_eq!(project().script(script), "aaa");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn collection_spares_the_files_of_a_running_program() {
    // Opening the pipe for writing returns once the program has opened it.
    let script = "assize install -f . tool >&2; mkfifo pipe; tool out pipe /data/text & exec 3>pipe
        collect() { touch -d '40 days ago' ../home/trees/*; assize store gc >&2; }
        collect; exec 3>&-; wait $!; cat out; collect; ls ../home/trees";
    assert_eq!(project().script(script), "a");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn one_of_concurrent_publishers_succeeds() {
    let sandbox = project();
    sandbox.write(
        "build.jsonnet",
        format!("{PRELUDE} {{ [name]: text(name) for name in std.stringChars('abcd') }}"),
    );
    let output = sandbox
        .shell("for name in a b c d; do assize --json publish $name --version 1 & done; wait");
    assert_eq!(output.err.matches("already published").count(), 3, "{output:?}");
    sandbox
        .write("release", output.out)
        .script("assize store gc; assize nar ls $(jq -r .data.release.package.output.nar release)");
}
