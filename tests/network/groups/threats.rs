//! One test for each row of the table in SPEC §25.4, and for servers that fail in other ways.

use std::{assert_matches, net::TcpListener};

use super::{club::Club, servers::Host};

on_each_host!(
    changed_files_are_rejected,
    missing_archive_comes_from_elsewhere,
    rollback_is_bounded,
    one_mirror_reveals_what_others_hide,
    hiding_everywhere_makes_a_member_stale,
    frozen_group_accepts_nothing,
    stolen_key_has_one_vote,
    retired_keys_count_until_the_version_expires,
    watcher_sees_only_paths
);

/// Signs new heads of Alice and Bob in four days. A bucket would refuse requests from the future.
const LATER_HEADS: &str =
    "for who in alice bob; do later=+4d $who -q push future; done; put alice/heads future/heads";

fn changed_files_are_rejected(club: &Club) {
    club.found().ok("get alice/$(archive b) >other; put alice/$(archive a) other
        delete bob/$(archive a); delete carol/$(archive a); join dave");
    club.exits(20, "dave fetch a").has("/alice/ sent an invalid `archives/");
    // The uncompressed file is tried after all compressed ones.
    club.ok("alice -q build a -o out; assize nar dump out >plain; path=$(archive a); put bob/${path%.zst} plain");
    club.ok("dave fetch a -o result; cat result/text").has("/alice/ sent an invalid").has("first");

    club.ok("carol group build b; push carol; get carol/$(feed carol) >real
        LC_ALL=C sed s/linux/linus/g real >forged; put carol/$(feed carol) forged");
    club.ok("dave why b").has("/carol/ sent an invalid `feeds/").lacks("carol: agrees");
    club.ok("carol -q push $DEST/bob; dave why b").has("carol: agrees");

    club.ok("alice group draft --remove bob >unsigned; put bob/group/2 unsigned; dave group show")
        .has("/bob/ sent an invalid `group/2`")
        .has("member    bob");
    club.ok("get alice/group/1 | sed 's/3 days/9 days/' >edited; put alice/group/1 edited");
    club.ok("erin join $(cat link) -y; erin group leave; delete bob/group/1; delete carol/group/1")
        .has("/alice/ sent an invalid `group/1`")
        .lacks("9 days");
    club.exits(102, "join erin").has("/alice/ sent an invalid `group/1`");
    club.ok("job1 group draft club --as alice --packages set --mirror $URL >own; job1 group sign own -y; put alice/group/1 own");
    club.exits(102, "join erin").has("the link has another hash");
}

fn missing_archive_comes_from_elsewhere(club: &Club) {
    club.found().ok("join dave; join erin; delete alice/$(archive a); delete bob/$(archive a)
        delete alice/$(archive b); delete bob/$(archive b)");
    club.ok("dave build a").lacks(" built").lacks("warning");
    club.ok("dave build b").has("no reachable peer or mirror has it").has("built b");
    club.ok("bob node start; erin peer add $(bob -q peer invite)");
    club.ok("erin build b").lacks(" built");
}

fn rollback_is_bounded(club: &Club) {
    club.found().ok("save alice");
    club.lie("carol");
    club.ok(
        "change; alice --json push $DEST/alice | jq -r .data.link >new-link; push carol; join dave
        restore alice bob carol; delete alice/group/2; delete carol/group/2",
    );
    club.exits(11, "dave group show; dave fetch b").has("version 2");
    club.ok("join dave").has("version 2");
    club.exits(20, "erin join $(cat new-link) -y").has("lacks `group/2`");
    club.ok("join erin; erin fetch b");
    club.exits(10, "later=+4d erin fetch b");
}

fn one_mirror_reveals_what_others_hide(club: &Club) {
    club.found().ok("join dave; dave fetch b");
    let carol = club.ok("carol -q key show").text.trim().parse().unwrap();
    let lie = club.machine("carol").store().head(&carol).unwrap().len();
    club.lie("carol");
    club.exits(11, "push carol; dave fetch b").has("disputed");
    club.ok(&format!("carol attest retract {lie}; push carol; dave fetch b"));
    club.ok("bob key revoke -o revocation; carol attest import revocation; push carol");
    club.exits(10, "dave fetch b").has("can no longer vote: bob");
    let closed = tests::reserve_address();
    club.ok(&format!("change --remove bob --mirror http://{closed}; push alice"));
    club.ok("dave fetch a")
        .has("club: bob is no longer a member")
        .has(&format!("{closed}/ is silent"));
    club.ok("dave --json group show | jq -r .data.mirrors[3].fault").has("is silent");
}

fn hiding_everywhere_makes_a_member_stale(club: &Club) {
    club.found().ok("save alice; join dave");
    club.lie("carol");
    club.ok(&format!("push carol; restore carol; {LATER_HEADS}"));
    club.ok("dave fetch b").lacks("stale");
    for command in [
        "fetch b",
        "build b",
        "install app",
        "upgrade",
        "why b",
        "search app",
        "who-can-fool-me",
        "group show",
    ] {
        club.ok(&format!("later=+4d dave {command}")).has("that their votes do not count: carol");
    }
    club.sandbox.write(
        "all.json",
        r#"{ "rule": { "atLeast": "all", "of": ["alice", "bob", "carol"] }, "fresh": "3 days" }"#,
    );
    club.exits(10, "later=+4d dave fetch a --policy all.json")
        .has("no recent signature from carol");
}

fn frozen_group_accepts_nothing(club: &Club) {
    club.found().ok("join dave; dave install app; join erin");
    club.exits(10, "later=+4d erin install app").has("alice, bob, carol").lacks(" built");
    club.exits(10, "later=+4d dave upgrade").has("nothing is accepted");
    club.exits(42, "at +4d dave/bin/app");
    club.ok("later=+4d erin info app").has("not possible now").lacks("will be");
    club.ok("later=+4d erin install app --no-substitute").has("built plan").has("built app");
    // Hiding a version has the same effect at once, unless the mirrors also cut the feeds.
    club.ok("change; push alice bob; delete alice/group/2; delete bob/group/2");
    club.exits(10, "dave build a").has("do not count: alice, bob");
}

fn stolen_key_has_one_vote(club: &Club) {
    club.found()
        .ok(r#"echo '{"dissent": "alarm"}' >alarm.json; change --policy alarm.json; push alice; bob join --yes; push bob"#);
    club.lie("carol");
    club.ok(
        "push carol; carol key revoke -o revocation; alice attest import revocation; join dave",
    );
    club.ok("dave fetch b -o result; cat result/text").has("ALARM: carol").has("second");
    club.ok("push alice; dave fetch b").has("can no longer vote: carol").lacks("ALARM");
}

fn retired_keys_count_until_the_version_expires(club: &Club) {
    club.found().ok("join dave; change --remove bob carol --policy '1 of alice'");
    let thieves = |later: &str| {
        format!(
            "export later={later}; bob -q push future; carol -q push future; put bob/heads future/heads; dave build a"
        )
    };
    club.ok(&thieves("+300d")).lacks(" built");
    club.exits(10, &thieves("+366d")).has("document expired");
    club.exits(10, "later=+366d join erin").has("document expired");
}

fn watcher_sees_only_paths(club: &Club) {
    let watcher =
        Host::nginx(&format!("location / {{ proxy_pass http://{}; }}", club.host.address));
    let url = format!("http://{}/club/alice", watcher.address);
    club.found().ok(&format!("change --remove $URL/{{alice,bob,carol}} --mirror {url}; alice --json push $DEST/alice | jq -r .data.link >link"));
    let requests = |script: &str| {
        let before = watcher.log("access.log").len();
        club.ok(script);
        let mut lines = Vec::from_iter(
            watcher.log("access.log")[before..]
                .lines()
                .map(|line| line.replace("GET /club/alice/", "")),
        );
        assert!(lines.iter().all(|line| line.ends_with("--")), "{lines:?}");
        lines.sort();
        lines
    };
    let archive = club.ok("archive a").text;
    let key = club.ok("feed dave").text;
    let first = requests("join dave; dave fetch a").concat();
    assert!(first.contains(archive.trim()) && !first.contains(key.trim()), "{first}");
    let idle = requests("dave fetch a");
    assert_matches!(&idle[..], [a, b] if a.starts_with("group/3 4") && b.starts_with("heads 200"),
        "{idle:?}");
    club.ok("carol group build b; carol -q push $DEST/alice");
    let news = requests("dave fetch a");
    // The archives are Carol's new report, and the page of her results.
    let kinds = Vec::from_iter(news.iter().filter_map(|line| line.split(['/', ' ']).next()));
    assert_eq!(kinds, ["archives", "archives", "feeds", "group", "heads"], "{news:?}");
    assert!(news[2].contains(" 206 "), "{news:?}");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn fork_between_mirrors_voids_the_key() {
    let club = Club::new(Host::nginx(""));
    club.found().ok("carol key backup backup; erin key restore backup; erin attest publish --force; cp -r $DEST/carol fork");
    club.lie("erin");
    club.ok("erin push fork --archives none; carol group build b; push carol; join dave; cp -r fork/* $DEST/bob");
    club.ok("dave why a").has("can no longer vote: carol").lacks("mirror");
    club.exits(13, "echo '{ fetch: { offline: true } }' >carol/config.jsonnet; carol push fork")
        .has("this store lacks");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn plain_server_and_rotated_key_work() {
    let club = Club::new(Host::nginx(
        "max_ranges 0; error_page 404 =403 /none; location = /none { return 403; }",
    ));
    club.found().ok("join dave; carol key rotate; carol group build b; push carol");
    club.ok("dave why b").has("carol: agrees").lacks("warning");
    club.ok("carol why b").has("self: agrees");
    club.ok("rm $DEST/*/heads; join erin; erin why b").has("carol: agrees").lacks("warning");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn hanging_private_and_oversized_mirrors_are_named() {
    let club = Club::new(Host::nginx(""));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let hanging = listener.local_addr().unwrap();
    club.found()
        .ok("join dave; truncate -s 17M $DEST/bob/heads; truncate -s 257K $DEST/carol/group/2");
    club.ok("dave fetch a").has("longer than 16777216 bytes").has("longer than 262144 bytes");
    club.ok("for who in alice bob; do cp $DEST/alice/$(archive app) $DEST/$who/$(archive b); done");
    club.exits(20, "dave fetch b").has("the archive is longer than");
    club.sandbox.configure("{}");
    club.ok(&format!("change --mirror http://{hanging}; push alice"));
    club.ok("dave fetch a").has("fetch.privateHosts");
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err());
    club.sandbox.configure("{ fetch: { privateHosts: ['127.0.0.1'] } }");
    club.ok("dave fetch a").has(&format!("{hanging}/ is silent"));
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn copied_key_stops_signing_and_an_old_fork_stops_nothing() {
    let club = Club::new(Host::nginx(""));
    club.found().ok("carol key backup backup; erin key restore backup; erin attest publish --force; erin group build b; erin -q push $DEST/carol
        delete carol/$(feed carol)");
    club.exits(1, "carol push elsewhere").has("also in use elsewhere");
    club.ok("alice group draft other >dropped; alice group sign dropped -y; change --remove $URL/carol; push alice; put bob/group/3 dropped");
    club.ok("join dave; dave fetch a").has("/bob/ sent an invalid `group/3`");
    club.ok("change --remove $URL/alice; delete bob/group/3; push bob; alice -q push $DEST/bob; dave fetch a; rm -r $DEST/alice");
    club.ok("dave fetch a").lacks("/alice/");
}
