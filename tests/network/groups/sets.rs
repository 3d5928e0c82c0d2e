//! Sets that the members have not seen, sets that alert them, withdrawn sets, and aliases.

use protocol::{id::bare, output::Output};
use serde_json::json;
use trust::{group::catalogue::Catalogue, results::page::NewPages};

use super::{club::Club, long_feeds::grow, results::HAS_SET, servers::Host};

const KEPT: &str = "you keep the earlier package set";
const WITHDRAWN: &str = "is from a package set that the group's admins have withdrawn";

/// Dave relies on signed results and Erin on the full graph. Both have installed `app` 1.0.
fn club() -> Club {
    let mut club = Club::new(Host::plain());
    club.host.prelude += &format!(
        "\n{HAS_SET}\nset_hash() {{ alice -q --json group show | jq -r .data.currentSet; }}"
    );
    club.ok("sed -i \"s/^  plan::/  program:: self.app,\\n  packageIndex:: { app: { aliases: ['program'] } },\\n&/\" set/build.jsonnet");
    club.found().ok("echo '{ fullGraph: true }' >erin/config.jsonnet
        for who in dave erin; do join $who; $who install app; done");
    club
}

/// Lets Alice sign a version with the same set, whose catalogue has this offer for `app`.
fn forge_catalogue(club: &Club, offer: &serde_json::Value, is_published: bool) {
    let mut pages = NewPages::default();
    let package = json!({ "package": true, "built": true });
    let Output { nar, size } =
        pages.add(&json!({ "entries": { "a": package, "b": package, "app": offer } }));
    if is_published {
        club.sandbox.write("page", &pages.0[&nar]);
        club.ok(&format!("put alice/archives/{} page", bare(&nar)));
    }
    club.forge_version(|terms| {
        terms.packages[0] = terms.packages[0].with_catalogue(Catalogue { nar, size, count: 3 });
    });
}

#[test]
fn set_takes_effect_only_after_a_quorum_has_acknowledged_it() {
    let club = club();
    club.ok("new_version 2.0; change --packages set --delay 0s; alice group build; push alice");

    for user in ["dave", "erin"] {
        for command in
            ["upgrade", "use app", "fetch app", "build app", "run app", "shell app -- true"]
        {
            club.exits(10, &format!("{user} {command}")).has(KEPT).has("(missing: bob, carol)");
        }
        club.ok(&format!("{user} upgrade --yes; {user} list")).has("app  1.0").lacks("built");
        club.ok(&format!("{user} info app; {user} search app")).has("app 1.0");
        club.exits(
            4,
            &format!("mkdir {user}/project; cd {user}/project; {user} use app@2.0 --yes"),
        );
        // A package that the new set leaves alone misses no fix.
        club.ok(&format!("{user} fetch a"));
    }
    club.ok("alice group show; alice doctor || true").has("users keep the earlier package set");
    club.ok("carol install app").has("app  2.0");
    club.ok("cp -a dave job1/copy; as job1/copy upgrade --no-substitute; as job1/copy upgrade --yes; as job1/copy list")
        .has("app  2.0");
    club.ok("job2 join $(alice -q group show --link) -y; job2 install app")
        .has("app  2.0")
        .lacks(KEPT);

    // A push acknowledges the set, although Bob has not built it.
    club.ok("push bob; dave upgrade --yes; erin upgrade --yes").has("1.0 → 2.0").lacks(KEPT);
    club.ok("alice group show").lacks("users keep");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn waiting_fetch_ends_when_the_members_have_acknowledged_and_built() {
    let club = club();
    club.ok("new_version 2.0; change --packages set --delay 0s; alice group build; push alice
        dave fetch app --wait 300 -o fetched & sleep 2; bob group build app; push bob; wait $!
        cmp fetched/bin/app.wasm set/app.wasm");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn admin_cannot_make_a_user_take_a_set_unseen() {
    let club = club();
    club.ok("new_version 2.0; change --packages set --delay 0s --member dave=$(dave key show); push alice");
    club.exits(10, "dave upgrade").has(KEPT);

    // The members never acknowledge a version that lists the set between the two.
    club.ok(
        "new_version 3.0; change --packages set --delay 0s; push alice bob; erin upgrade --yes",
    )
    .has("1.0 → 3.0");
    club.exits(4, "mkdir project; cd project; erin use app@2.0 --yes");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn both_ways_keep_the_last_set_that_the_members_have_seen() {
    let club = club();
    club.ok("cp -r set first; new_version 2.0; change --packages set --delay 0s
        for who in alice carol; do $who group build app; push $who; done");
    grow(&club, 0..3000);

    // Carol's next report repeats only her acknowledgement of the third set.
    club.ok("new_version 3.0; change --packages set --delay 0s
        alice -q push unseen; cp -r unseen/{archives,group} $DEST/carol; carol group build app; push carol");
    club.ok("dave upgrade --yes; erin upgrade --yes")
        .has("1.0 → 2.0")
        .lacks("changed app  1.0 → 3.0")
        .lacks(" built");

    club.ok("push alice; dave upgrade --yes; change --packages first --delay 0s; push alice; dave upgrade --yes")
        .has(KEPT);
    club.ok("dave list").has("app  3.0");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn members_hear_of_a_set_that_they_cannot_review() {
    let club = club();
    club.ok("new_version 2.0; change --packages set; push alice; bob group build app")
        .lacks("already due");

    club.ok("change --delay 0s; push alice; bob group build app").has("was already due");
    club.ok("bob doctor || true").has("was already due");
    club.ok("alice group build app").lacks("already due");

    club.ok("new_version 3.0; change --packages set; push alice
        rm $DEST/alice/archives/$(jq -rn 'input.packages[1].nar' club.group | cut -c5-).zst
        carol group build a || true")
        .has("this member cannot get the package set");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn node_alerts_its_owner_to_a_false_catalogue_and_no_user_follows_it() {
    let club = club();
    forge_catalogue(&club, &json!({ "package": true, "sameAs": "a" }), true);
    club.ok("bob node start; eventually eval 'bob node status | grep \"differs from it about .app.\"'; bob node stop");

    club.ok("push bob carol; dave upgrade; has_set dave").has("nothing to change");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn admin_signs_no_catalogue_that_is_false_or_withheld() {
    let club = club();
    club.ok("alice group draft --admin $(bob key show) >two; alice group sign two -y; bob group sign two -y; alice join two; push alice");

    forge_catalogue(&club, &json!({ "package": true, "version": "9.9" }), true);
    club.exits(1, "bob group sign forged.group -y").has("differs from its package set about `app`");
    forge_catalogue(&club, &json!({ "package": true, "description": "withheld" }), false);
    club.exits(1, "bob group sign forged.group -y").has("cannot compare the draft's catalogue");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn draft_from_before_a_set_has_come_due_is_not_signed() {
    let club = club();
    club.ok("new_version 2.0; change --packages set --delay 1h; new_version 3.0; alice group draft --packages set >late");
    club.exits(1, "later=+2h alice group sign late -y").has("take users back");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn withdrawn_set_warns_its_users_until_they_upgrade() {
    let club = club();
    club.ok("new_version 2.0; change --packages set --delay 0s
        for who in alice bob; do $who group build app; push $who; done
        dave upgrade; erin upgrade; mkdir project; cd project; dave use app");

    club.ok("alice group change --remove $(set_hash) --yes --push $DEST/alice")
        .has("+ withdrawn the set nar:")
        .lacks("assize join`");
    for user in ["dave", "erin"] {
        club.ok(&format!("{user} list")).has(WITHDRAWN).has("run `assize upgrade app`");
        club.ok(&format!("{user} --json list")).has(r#""fault":"withdrawn""#);
    }
    club.ok("cd project; dave shell -- true").has(WITHDRAWN).has("assize use --update app");
    club.exits(1, "cp -r project other; cd other; erin use").has("your group has withdrawn");

    // The admin may have shown the withdrawal to these users only.
    club.exits(10, "dave upgrade").has("(missing: bob, carol)");
    club.ok("dave upgrade --yes").has("2.0 → 1.0");
    club.ok("push bob; erin upgrade").has("2.0 → 1.0");
    club.ok("change; push alice; dave list; erin list").lacks(WITHDRAWN);
    club.ok("alice group show").has("withdrawn the set");

    club.exits(2, "alice group change --remove $(set_hash) --yes").has("add `--packages DIR`");
    club.ok("new_version 3.0; alice group change --remove $(set_hash) --packages set --yes --push $DEST/alice");
    club.exits(10, "dave remove app; dave install app --yes").has("unless that is withdrawn");
    club.ok("push bob; dave install app --yes").has("app  3.0");
}

#[test]
fn members_sign_a_result_for_each_alias() {
    let club = club();
    club.ok("job1 join $(cat link) -y; job1 install program; if has_set job1; then false; fi")
        .has("installed app");
    club.ok("job1 info program").has("other names");
    club.ok("if zstdcat $DEST/alice/archives/*.zst | grep -aq sameAs; then false; fi");
}

#[test]
fn why_names_a_binary_that_a_set_ships_as_a_source() {
    club().ok("dave why app").has("Programs whose origin is not declared (app.wasm, files.wasm)");
}
