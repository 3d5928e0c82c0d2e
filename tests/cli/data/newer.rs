//! The data of later versions is preserved, or nothing is written.

use std::{fs, io::Write as _};

use node::{attest::now, key::Keys};
use protocol::{
    encode::to_bytes,
    evidence::{Evidence, MAGIC},
    id::NarHash,
    key::{Context, Signer as _},
    statement::Unverified,
};
use store::{Fact, Store};
use tests::{Sandbox, machine::Machine};

use super::{ASSIZE, feed_length, project};

const GUARD: &str = "journal/00999999.log";
const NEWER: [&str; 2] = ["needs a newer version", "upgrade Assize"];

fn append_record(sandbox: &Sandbox, segment: u32, payload: &[u8]) {
    let path = sandbox.home().join(format!("journal/{segment:08}.log"));
    let head = [payload.len() as u32, crc32c::crc32c(payload)].map(u32::to_le_bytes);
    let mut file = fs::File::options().create(true).append(true).open(path).unwrap();
    file.write_all(&[head.as_flattened(), payload].concat()).unwrap();
}

/// Signs the next entry of the store's own feed, as a later version would.
fn sign_unknown(sandbox: &Sandbox, version: u8, kind: &str) {
    let key = Keys::new(sandbox.home()).load().unwrap().unwrap();
    let head = Store::open(sandbox.home(), |_| true).unwrap().head(&key.attester()).unwrap();
    let bytes = to_bytes(&(version, key.attester(), head.len(), head.last(), now(), (kind, 0, 0)));
    let signature = key.try_sign(Context::Statement, &bytes).unwrap();
    let signed = Unverified::from_bytes(&[&signature.as_bytes()[..], &bytes].concat())
        .unwrap()
        .verify()
        .unwrap();
    append_record(sandbox, 1, &Fact::Evidence(Evidence::Statement(signed)).to_bytes());
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn feeds_continue_after_unknown_entries() {
    let [alice, bob] = [(); 2].map(|()| Machine::new(ASSIZE));
    alice.sandbox.script("assize build a; assize build b");
    sign_unknown(&alice.sandbox, 1, "praise");
    sign_unknown(&alice.sandbox, 2, "retract");
    alice.sandbox.script("assize attest retract 1; assize build c");
    assert_eq!(
        alice
            .sandbox
            .script("assize --json attest list self | jq -j '.data | .seq, (.unknown // \"\")'"),
        "012true3true45"
    );

    let alice = alice.start();
    bob.trust("alice", &alice);
    bob.sandbox.configure("{ policy: 'one' }").ok(["peer", "add", &alice.address]);
    let mut bob = bob.start();
    for (package, code) in [("c", 0), ("a", 0), ("b", 10)] {
        bob.wait_for_verdict(package, code);
    }
    bob.kill();
    assert!([&alice, &bob].iter().all(|machine| machine.sandbox.home().join(GUARD).is_dir()));
    bob.sandbox
        .configure("{}")
        .script(&format!("assize trust remove alice; assize attest forget {}", alice.key()));
    assert!(!bob.sandbox.home().join(GUARD).exists());
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn undecodable_record_stops_only_the_key_that_it_names() {
    let sandbox = project();
    let nar: NarHash = sandbox.build("a").parse().unwrap();
    append_record(&sandbox, 1, &to_bytes(&(17, nar)));
    sandbox.script("assize store gc; assize build b");
    assert_eq!((sandbox.cat(&nar.to_string(), "text").as_str(), feed_length(&sandbox)), ("a", 2));

    append_record(
        &sandbox,
        1,
        &to_bytes(&(5, ("entry", Keys::new(sandbox.home()).attester().unwrap()))),
    );
    assert!(sandbox.run(["build", "tool"]).err.contains("upgrade Assize"));
    for command in [
        "attest publish --force",
        "attest retract 0",
        "store reindex; assize publish a --version 1",
    ] {
        let output = sandbox.shell(&format!("assize {command}"));
        assert!(output.code != 0 && output.err.contains(NEWER[0]), "{output:?}");
    }
    assert_eq!(feed_length(&sandbox), 2);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn later_segment_leaves_the_store_unchanged() {
    let sandbox = project();
    sandbox.build("a");
    append_record(&sandbox, 2, &to_bytes(&(4, "assize journal 10", "more")));
    let state = || {
        sandbox.script("cd $ASSIZE_HOME; find journal index cas -type f | sort | xargs sha256sum")
    };
    let before = state();
    for command in [&["build", "b"][..], &["store", "gc"], &["store", "verify", "--repair"]] {
        sandbox.fails(command, 1, &NEWER);
    }
    assert_eq!(state(), before);
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn later_files_are_refused_by_name() {
    let json = r#"{ "new": 1, "version": 9 }"#;
    for (file, content, command) in [
        ("../home/version", "assize store 9\n", "assize trust list"),
        ("../home/peers.json", json, "assize peer list"),
        (
            "../home/ties.json",
            json,
            "assize group start club --as me --packages . --mirror https://a.example --push www -y",
        ),
        ("../home/trust.json", json, "assize trust list"),
        ("../home/keys/attester", "assize key 9\n", "assize key show"),
        ("assize.lock", json, "assize add packages builtin"),
        ("site/site.json", json, "assize site site a"),
        ("file", "assize evidence 9\n", "assize attest import file"),
        ("dir/version", "assize bundle 9\n", "assize nar dump dir | assize store import -"),
        ("dir/version", "assize release 9\n", "assize nar dump dir >file; assize verify ./file"),
    ] {
        let sandbox = project();
        sandbox.ok(["key", "show"]);
        let output = sandbox.write(file, content).shell(command);
        assert!(
            output.code != 0 && NEWER.iter().all(|message| output.err.contains(message)),
            "{file}: {output:?}"
        );
        assert_eq!(fs::read_to_string(sandbox.project().join(file)).unwrap(), content);
    }
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn later_generation_gets_no_successor() {
    let sandbox = project();
    sandbox.script("assize install -f . tool; assize install -f . tool --as x; cp ../home/profile/2/generation.json .");
    for change in [".new = 1", ".programs.tool.from.new = null", ".version = 2"] {
        sandbox.script(&format!(
            "jq '{change}' generation.json >new; mv -f new ../home/profile/2/generation.json"
        ));
        sandbox.fails(&["remove", "x"], 1, &NEWER);
    }
    sandbox.script("assize rollback 1; assize remove tool");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn unknown_items_and_actions_do_not_end_an_import() {
    let [alice, bob] = [project(), project()];
    let nar = alice.build("a");
    alice.script(&format!(
        "assize key revoke -o revocation; assize store export a -o bundle; assize nar restore bundle dir
         echo new >dir/actions/{:064}; assize nar dump dir >{:?}", 0, bob.project().join("bundle")));
    let revocation = fs::read(alice.project().join("revocation")).unwrap();
    bob.write("file", [MAGIC, &to_bytes(&("praise", 0)), &revocation[MAGIC.len()..]].concat());
    let summary = bob.json(&["attest", "import", "file"]);
    assert_eq!([&summary["new"], &summary["skipped"]], [1, 1]);
    bob.fails(&["store", "import", "bundle"], 1, &["is not an action"]);
    assert_eq!(bob.cat(&nar, "text"), "a");
}
