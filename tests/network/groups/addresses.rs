//! Mirrors that move, are empty or are down, and the links and rules that people type.

use super::{club::Club, servers::Host};

fn club() -> Club {
    Club::new(Host::nginx(""))
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn pinned_tools_outlive_the_first_mirror() {
    let club = club();
    club.found().ok("mkdir project; cd project; alice use app; rm -r $DEST/alice");
    club.exits(42, "cd project; job1 shell --yes -- app").lacks("built app");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn link_names_a_mirror_that_has_its_version() {
    let club = club();
    // A link has room for three mirrors, and the new one is the fourth.
    club.found().ok("change --mirror $URL/spare; push alice bob carol
        alice group change --remove $URL/alice --mirror $URL/new --push $DEST/new -y >printed");
    club.ok("cat printed; alice group show | grep ^link").lacks("/club/bob/").has("/club/new/");
    club.ok("eval dave $(cut -d' ' -f2- printed) -y").has("joined club, version 3");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn private_host_stays_allowed_without_the_mirror_of_the_link() {
    let club = club();
    club.found()
        .ok("echo '{ network: { listen: [], mdns: false } }' >dave/config.jsonnet; join dave");
    for (removed, pusher) in [("alice", "bob"), ("bob", "carol")] {
        club.ok(&format!(
            "change --remove $URL/{removed}; push alice; alice -q push $DEST/{pusher}; push bob carol"
        ));
        club.ok("dave search app; dave fetch a").lacks("private network");
    }
    let other = Host::nginx("");
    club.ok(&format!("change --mirror http://{}; alice -q push $DEST/carol", other.address));
    let requests_of_alice = other.log("access.log");
    club.ok("dave search app").has("private network");
    assert_eq!(other.log("access.log"), requests_of_alice);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn founder_learns_that_a_member_has_not_pushed() {
    let club = club();
    club.ok("alice group start club --as alice --member bob=$(bob key show) --packages set \
               --mirror $URL/{alice,bob} --push $DEST/alice --policy '2 of everyone' -y")
        .has("2 of alice, bob must agree")
        .has("\nFor all packages, your own build must agree");
    club.ok("alice group build --push $DEST/alice")
        .has("/bob/ has no votes yet; its member has not pushed")
        .has("votes have not arrived yet: bob")
        .lacks("stale")
        .lacks("heads");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn silent_mirror_gets_one_short_line() {
    let club = club();
    let closed = tests::reserve_address();
    club.found().ok(&format!("join dave; change --mirror http://{closed}; push alice"));
    let said = club.exits(20, "rm $DEST/*/archives/*; dave fetch b").text;
    let lines = Vec::from_iter(said.lines().filter(|line| line.contains("is silent")));
    assert_eq!(
        lines,
        [format!("warning: the mirror http://{closed}/ is silent: connection refused")]
    );
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn refused_character_of_a_mirror_is_named() {
    let club = club();
    let start = "alice group start club --as alice --packages set --push $DEST/a@b -y --mirror";
    for (character, escape) in [("@", "%40"), ("$", "%24"), ("'", "%27")] {
        club.exits(12, &format!(r#"{start} $URL/"a{character}"b"#))
            .has(&format!("cannot contain `{character}`"))
            .has(escape);
    }
    club.ok(&format!("{start} $URL/a%40b | cut -d\\' -f2 >link; join dave"));
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn installer_may_contain_markers_of_the_workflow() {
    let command = "echo @link@ @member@ @install@ @archives@";
    club()
        .ok(&format!("alice group workflow --install '{command}'"))
        .has(&format!("run: \"{command}\"\n"))
        .has("LINK: \"${{ vars.ASSIZE_LINK }}\"");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn search_can_list_only_what_the_group_builds() {
    let club = club();
    club.exits(4, "dave search --group").has("assize join");
    club.found().ok("change --only app; push alice bob; join dave");
    club.ok("dave search").has("(you build it)");
    assert_eq!(club.ok("dave -q search --group").text, "app 1.0  (group builds it) exits\n");
    club.exits(4, "dave search --group b").has("leave out `--group`");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn backup_has_what_a_private_group_needs() {
    let club = club();
    club.found().ok("echo t0ken | alice group login $URL; change
        alice group change --push $DEST/alice -y; cp alice/signed.json alice/splits.json");
    club.ok("alice key backup backup").has("logins");
    club.ok("erin key restore backup
        for file in {ties,logins,signed,splits}.json; do cmp {alice,erin}/$file; done
        stat -c %a {backup,erin}/logins.json | uniq | diff - <(echo 600)");
    // A store with a group of its own must not push that to the mirror of the backup.
    club.ok("join dave; rm -rf dave/keys; dave key restore backup; cat dave/ties.json || true")
        .lacks("/club/alice");
}
