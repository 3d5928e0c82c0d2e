//! Joining, installing, waiting and upgrading need few words, and no keys or hashes.

use super::{
    club::{Club, Said},
    servers::Host,
    versions::team,
};

#[track_caller]
fn is_plain(said: &Said) -> &Said {
    let inner_words =
        "key: nar: act: roster quorum attest generation archive untrusted format feed";
    for word in inner_words.split(' ') {
        said.lacks(word);
    }
    said
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn user_sees_names_and_keys_only_on_request() {
    let club = Club::new(Host::plain());
    club.found();

    is_plain(&club.ok("dave join \"$(cat link)\" --yes")).has("are alice, bob, carol");
    is_plain(&club.ok("dave install app; dave upgrade; dave list")).has("installed app");
    club.ok("erin join \"$(cat link)\" --yes -v").has("member    bob  key:");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn waiting_names_the_package_and_the_missing_members() {
    let club = Club::new(Host::plain());
    club.found().ok("join dave; new_version 2.0; change --packages set --delay 0s
        alice group build; push alice bob carol");

    let said = club.exits(10, "dave fetch app --wait 1");
    is_plain(&said).has("app: alice has built it; waiting for bob or carol").lacks("part");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn signed_results_and_the_full_graph_wait_for_the_same_members() {
    let club = Club::new(Host::plain());
    club.found().ok("echo '{ fullGraph: true }' >erin/config.jsonnet; join erin; join dave
        new_version 2.0; change --packages set --delay 0s; push alice bob carol");

    for (step, line) in [
        ("true", "app: nobody has built it yet; waiting for 2 of alice, bob, carol\n"),
        ("bob group build; push bob", "app: bob has built it; waiting for alice or carol\n"),
    ] {
        club.ok(step);
        for user in ["dave", "erin"] {
            let said = club.exits(10, &format!("cp -a {user} saved; {user} fetch app --wait 3"));
            assert_eq!(said.text.matches("app: ").count(), said.text.matches(line).count());
            said.has(line);
            club.ok(&format!("rm -r {user}; mv saved {user}"));
        }
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn news_is_one_sentence_and_an_approval_shows_the_key() {
    let club = Club::new(Host::plain());
    club.found().ok("join dave; change --member erin=$(erin key show) --policy '2 of alice,bob,carol,erin'; push alice");

    let news = club.ok("dave search");
    is_plain(&news).has("club: erin has joined");
    assert_eq!(news.text.matches("erin has").count(), 1);
    club.ok("dave search").lacks("has joined");

    let key = club.ok("erin -q key show").text;
    club.exits(1, "bob join").has(key.trim()).has("2 of alice, bob, carol, erin");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn half_copied_mirror_is_not_blamed_on_the_program() {
    let club = team("fmt=1.0");
    club.ok("dave install fmt; cp -a $DEST/alice/archives old; deliver fmt=2.0
        rm -r $DEST/alice/archives; cp -a old $DEST/alice/archives");

    club.ok("! dave upgrade").has("mirror").lacks("assize remove");
    club.ok("dave list").has("fmt  1.0");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn server_that_is_the_only_node_of_a_link_waits_for_the_admin() {
    let club = Club::new(Host::plain());
    club.ok("bob node start; ticket=$(bob -q peer invite)
        alice group start club --as alice --packages set --member bob=$ticket --node $ticket -y
        alice -q group show --link >link");

    club.ok("! bob join \"$(cat link)\" -y").has("admin").lacks("check your network");
}
