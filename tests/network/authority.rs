//! Changes of who decides in a group: by a thief on its server, and in ordinary turnover.

use crate::{
    groups::{club::Club, servers::Host},
    life::found,
};

/// Returns a group with mirrors, whose user Dave has installed `app`.
fn club_with_user() -> Club {
    let club = Club::new(Host::plain());
    club.found().ok("join dave; dave install app");
    club
}

/// Returns the end of the field `agreed` in the JSON of `group show`.
fn agreed(number: u64) -> String {
    format!(r#""number":{number}}},"awaited""#)
}

#[test]
fn server_that_makes_itself_the_only_member_gets_nothing_accepted() {
    let club = club_with_user();
    club.ok("sed -i \"s/'first'/'evil'/; s/'1.0'/'2.0'/; s/'third'/'evil'/\" set/build.jsonnet
        alice group change --remove bob carol --packages set --delay 0s --yes; alice group build; push alice");

    club.exits(10, "dave fetch a").has("(missing: bob, carol)").has("run `assize join`");
    club.exits(10, "dave upgrade").has("can no longer be met");
    club.exits(10, "dave fetch a --policy '2 of alice,bob' || dave fetch a --policy majority");
    club.ok("dave list").has("app  1.0");
    club.exits(10, "join erin; erin fetch a");
    // Nor do honest members pass the thief's version on as the group's link.
    club.ok("bob push $DEST/bob").has("#1-").has("run `assize join`");

    club.exits(1, "dave join").has("- member    bob").has("add `--yes`");
    club.ok("dave join --yes; dave fetch a -o a; cat a/text").has("evil");
}

#[test]
fn new_keys_under_old_names_and_further_members_do_not_count() {
    let club = club_with_user();
    club.ok("sed -i s/first/evil/ set/build.jsonnet
        alice --json group change --remove bob --member bob=$(job1 key show) job2=$(job2 key show) \\
            --mirror $URL/{job1,job2} --packages set --delay 0s --yes --push $DEST/alice | field link >thief
        for who in job1 job2; do $who -q join $(cat thief) -y; done
        for who in alice job1 job2; do $who group build a; push $who; done
        job1 fetch a; push bob carol");

    club.exits(10, "dave fetch a").has("no vote yet from carol");
    club.exits(10, "dave fetch a --policy '2 of alice,bob'");
}

#[test]
fn turnover_that_members_approve_asks_no_user() {
    let club = club_with_user();
    club.ok("alice group change --member erin=$(erin key show) --mirror $URL/erin --yes --push $DEST/alice")
        .has("3 of alice, bob, carol, erin")
        .has("until enough of its members have run `assize join`");
    club.ok("dave fetch a").lacks("assize join");
    club.ok("bob fetch a").has("needs your approval");
    club.ok("dave --json group show").has(&agreed(1));
    club.ok("bob join --yes; push bob; dave --json group show").has(&agreed(2));

    // Bob rotates his key, and approves with the new one. Carol approves her own removal.
    club.ok("join erin; erin group build; bob key rotate; push erin bob
        alice group change --remove bob carol --yes
        dave group show")
        .has("can no longer be met");
    club.ok("for who in bob carol; do $who join --yes; push $who; done; dave fetch b")
        .lacks("assize join");

    // A newcomer with the first link follows the same approvals.
    club.ok("join job1; job1 fetch b; job1 --json group show").has(&agreed(3));
}

#[test]
fn restored_backup_keeps_the_rule_that_its_user_has_agreed_to() {
    let club = club_with_user();
    club.exits(10, "alice group change --remove bob carol --yes --push $DEST/alice; dave fetch b");

    club.ok("dave key show; cp alice/keys/attester dave/keys/admin; dave key backup saved");
    club.ok("erin key restore saved; cmp dave/keys/admin erin/keys/admin");
    club.ok("erin --json group show").has(&agreed(1));
}

#[test]
fn newer_link_is_consent_and_earlier_stores_keep_their_rule() {
    let club = club_with_user();
    // A store of an earlier release has no such file.
    club.ok("rm dave/agreed.json; alice --json group change --remove bob carol --yes --push $DEST/alice | field link >newer");
    club.exits(10, "dave fetch b");

    club.ok("dave join $(cat newer); dave fetch b").lacks("can no longer be met");
    club.ok("dave join $(cat link); dave fetch b");
}

#[test]
fn node_asks_its_member_for_approval_and_gives_none_by_itself() {
    let club = found("--member bob=$(bob key show) carol=$(carol key show)");
    club.ok("alice node start; join bob; bob node start; join dave; dave fetch a --wait 300
        alice group change --remove carol --yes
        eventually eval 'bob node status | grep \"^alert.*needs your approval\"'");
    club.ok("dave fetch a; dave --json group show").has(&agreed(1));

    club.ok("bob join --yes
        eventually eval '! dave group show | grep ^agreed'
        eventually eval '! bob node status | grep ^alert'");
    club.ok("dave --json group show").has(&agreed(2));
}

#[test]
fn doctor_and_scripts_name_the_single_keys() {
    let club = Club::new(Host::plain());
    club.ok("alice group start club --as alice --member bob=$(bob key show) --packages set --yes")
        .has("warning: this machine serves the group and has an admin's key");
    club.ok("alice doctor || true")
        .has("could capture the group")
        .has("one lost key could end the group");

    club.ok("alice group draft --admin $(bob key show) $(carol key show) $(dave key show) --remove $(alice key show) >club.group
        for who in alice bob carol; do $who group sign club.group -y; done; alice join club.group");
    club.ok("alice doctor || true").has("no single key can capture or end the group");
}

#[test]
fn questions_leave_no_usable_admin_key_on_the_server() {
    let club = Club::new(Host::plain());
    club.sandbox.write("typist.py", TYPIST);
    let at_terminal =
        "ASSIZE_HOME=$TOP/alice ASSIZE_CACHE=$TOP/alice python3 typist.py assize group";
    club.ok(&format!(
        "{at_terminal} start club --as alice --member bob=$(bob key show) --packages set"
    ))
    .has("assize join")
    .lacks("warning: this machine");

    // `ssh-add` must be able to open the key, and passes the passphrase without the end of its line.
    let key = node::key::Keys::new(&club.sandbox.project().join("alice")).admin().unwrap().unwrap();
    assert!(key.decrypt(b"sesame").is_ok());

    club.ok("echo sesame >phrase; ! ASSIZE_PASSPHRASE_FILE=phrase setsid -w assize --home alice group change --yes")
        .has("cannot read a passphrase from the terminal");
    club.ok(&format!("{at_terminal} change --yes; alice group show --offline"))
        .has("club, version 2");
}

/// Runs a command at a terminal, and answers its questions.
const TYPIST: &str = r#"
import os, pty, sys
pid, terminal = pty.fork()
if pid == 0:
    os.execvp(sys.argv[1], sys.argv[1:])
answers = {b'passphrase: ': b'sesame', b"admin's key: ": b'sesame', b'[y/N]\r\n': b'y', b'):\r\n': b''}
seen = b''
try:
    while data := os.read(terminal, 4096):
        sys.stdout.buffer.write(data)
        seen += data
        for answer in [answer for question, answer in answers.items() if seen.endswith(question)]:
            os.write(terminal, answer + b'\n')
            seen = b''
except OSError:
    pass
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"#;
