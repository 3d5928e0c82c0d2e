//! Runs until just before each bound in the threat model, and then until just after it.

use super::{club::Club, servers::Host};

/// `sign TIME WHO...` lets members sign new heads at a later time.
const SIGN: &str =
    r#"sign() { for who in "${@:2}"; do later=$1 $who -q push $DEST/$who >/dev/null; done; }"#;

/// Returns a group with the default policy of `group start`, whose user Dave has installed `app`.
fn club() -> Club {
    let mut club = Club::new(Host::plain());
    club.host.prelude += &format!("\n{SIGN}");
    club.ok("alice --json group start club --as alice --member bob=$(bob key show) carol=$(carol key show) \\
            --packages set --mirror $URL/{alice,bob,carol} --push $DEST/alice --yes | field link >link
        for who in bob carol dave; do join $who; done
        for who in alice bob; do $who group build; push $who; done; push carol; dave install app");
    club
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn hidden_dissent_or_revocation_shows_after_thirty_days() {
    let club = club();
    club.lie("carol");
    club.ok("carol key revoke -o revocation; carol attest import revocation");

    club.ok("sign +719h alice bob; later=+719h dave fetch b").lacks("stale");
    club.ok("later=+721h dave fetch b").has("that their votes do not count: carol");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn version_that_is_hidden_from_the_members_too_stays_hidden_for_a_year() {
    let club = club();
    club.ok("new_version 2.0; change --packages set --delay 0s");
    club.ok("alice group show").has("(missing: alice, bob, carol)");

    club.ok("sign +8759h bob carol; later=+8759h carol group build; sign +8759h carol; later=+8759h dave upgrade")
        .has("nothing to change");
    club.exits(10, "later=+8761h dave upgrade").has("document expired");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn new_set_waits_three_days() {
    let club = club();
    club.ok("new_version 2.0; change --packages set; for who in alice bob; do $who group build; push $who; done");

    club.ok("later=+71h dave upgrade").has("nothing to change");
    club.ok("later=+73h dave upgrade").has("1.0 → 2.0");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn earlier_version_needs_consent_after_thirty_days() {
    // The set is due after 72 hours. Either its votes are missing, or its acknowledgements too.
    for members in ["alice bob", "alice"] {
        let club = club();
        club.ok(&format!(
            "carol group build app; push carol
            new_version 2.0; change --packages set; push {members}; dave group show"
        ));
        if members == "alice" {
            club.ok("rm $DEST/alice/group/2");
        }

        club.ok("sign +791h bob carol; later=+791h dave upgrade")
            .has("earlier")
            .has("nothing to change");
        match members {
            "alice" => {
                club.exits(10, "later=+793h dave upgrade").has("too few members have acknowledged")
            }
            _ => club.ok("later=+793h dave upgrade").has("built app"),
        };
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn pinned_tool_needs_its_set_after_three_replacements() {
    let club = club();
    let replace = |version: u32| {
        format!(
            "new_version {version}.0; change --packages set --delay 0s; for who in alice bob; do $who group build app; push $who; done"
        )
    };
    club.ok("mkdir project; cd project; dave use app; alice -q group draft | jq -r '.packages[0].nar' >../pinned");
    for version in 2..=4 {
        club.ok(&replace(version));
    }

    club.ok("join job1; cd project; job1 use --yes; if job1 nar ls $(cat ../pinned) &>/dev/null; then false; fi");
    club.ok(&replace(5));
    club.ok("join job2; cd project; job2 use --yes; job2 nar ls $(cat ../pinned)");
}
