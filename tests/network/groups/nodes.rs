//! Groups whose members run nodes.

use super::{club::Club, servers::Host};

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn rebuilders_of_a_document_supply_all_needed_votes() {
    let club = Club::new(Host::nginx(""));
    club.ok("alice node start; for who in bob carol erin; do $who node start --watch; done
        change club --packages set --mirror $URL/alice --policy '4 of alice,bob,carol,erin' \\
          --member $(for who in alice bob carol erin; do echo $who=$($who peer invite); done)
        alice --json push $DEST/alice | jq -r .data.link >link
        for who in bob carol erin dave; do join $who; done
        alice group build app; dave fetch app --wait 120");
    club.ok(r#"url=$(bob -q dashboard --json | jq -r .data.url); curl -sLc jar "$url" >/dev/null
        for _ in $(seq 300); do curl -sb jar "$(cut -d/ -f-3 <<<"$url")/attesters" | grep 'The group' && break; sleep 0.2; done"#)
        .has("club, version 1").has("alice: fresh").has("These could deceive you");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn exported_roster_outlives_its_exporter() {
    let club = Club::new(Host::nginx(""));
    club.ok("for who in bob carol; do $who node start --watch; ticket=$($who peer invite)
          alice peer add $ticket; alice trust add $who $ticket --note 'in the attic'; done
        alice trust export >roster; for who in bob carol dave dave; do $who trust import roster; done
        bob build --share -f set a; dave fetch -f set a --wait 120");
    club.ok("dave trust list").has("# in the attic\n");
    club.ok("dave trust add erin $(erin key show)").has("now needs 3 of 4");
    club.ok("dave trust import roster").has("kept `erin`");
    club.ok("dave build --share -f set b").has("not yet sent");
    club.ok("echo '{ network: { peersOnly: true } }' >erin/config.jsonnet; erin trust import roster; erin peer list").lacks("/ip4");
}
