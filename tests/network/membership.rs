//! Joining, changing and leaving a group.

use std::fs;

use tests::{manual, repository, reserve_address};

use crate::groups::{club::Club, servers::Host};

fn club() -> Club {
    let club = Club::new(Host::plain());
    club.found();
    club
}

#[test]
fn newcomer_is_asked_once_and_builds_nothing() {
    let club = club();
    club.exits(1, "dave join $(cat link)")
        .has("the admin, alice,")
        .has("2 members together")
        .has("--yes");
    club.exits(1, "echo n | script -qec \"assize --home dave join '$(cat link)'\" /dev/null");
    club.exits(4, "dave group show");
    club.ok("echo y | script -qec \"assize --home dave join '$(cat link)'\" /dev/null");
    club.exits(42, "dave install app; dave/bin/app").lacks(" built").lacks("part").lacks("warning");
    club.ok("dave who-can-fool-me app; dave search; dave fetch a; [ ! -e dave/keys/node ]")
        .has("1 of 1 admin")
        .lacks("group-");
    club.ok(r#"dave join " <$(fold -w 30 link | sed 's/$/\r/')> ""#).has("joined club");
    club.exits(2, "erin join $(cut -c-60 link)").has("52 characters");
    club.exits(42, "dave group leave; dave trust list; dave search lua; dave/bin/app")
        .lacks("alice")
        .has("lua");
    club.exits(4, "dave group leave");
}

#[test]
fn threshold_of_admins_changes_the_members() {
    let club = club();
    club.ok("join dave; alice group draft --admin $(bob key show) $(carol key show) >2; alice group sign 2 -y");
    club.exits(13, "alice join 2").has("but 2 must");
    club.exits(13, "dave group sign 2 -y").has("not among the admins");
    club.ok(
        r"sed -i -e 's/$/\r/' -e '1s/^/\xef\xbb\xbf/' 2; bob group sign 2 -y; bob join 2; push bob",
    );
    club.ok(
        "bob group draft --remove alice --member erin=$(erin key show) >3; bob group sign 3 -y",
    )
    .has("- member    alice")
    .has("+ member    erin");
    club.ok("alice group draft >other; for who in alice bob; do $who group sign other -y; done; carol group sign 3 -y; carol join 3; push carol");
    club.exits(12, "carol group sign other -y").has("does not follow version 3");
    club.exits(10, "dave fetch b").has("bob has built it; waiting for carol or erin");
    club.ok("dave trust list").lacks("alice");
    club.exits(11, "put alice/group/3 other; join erin").has("two different documents");
    club.exits(1, "dave join other -y").has("group leave");
    club.exits(1, "carol push $DEST/alice").has("another document");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn users_take_a_new_set_after_its_votes() {
    let club = club();
    club.ok("sed -i s/first/newer/ set/build.jsonnet; change --packages set --delay 1d
        alice group build; push alice; bob group build; push bob; join dave");
    club.ok("dave fetch a -o old; cat old/text").has("first");
    club.ok("later=+2d dave fetch a -o new; cat new/text").has("newer");
    club.ok("later=+2d alice -q group draft | jq -e '.packages | length == 1'");
    club.exits(0, "cd set; git init -q; echo secret >.gitignore; touch secret; alice group draft --packages .").has("secret");
}

#[test]
fn own_roster_and_policy_are_respected() {
    let club = club();
    club.exits(12, "dave trust add bob $(erin key show); join dave").has("`bob` conflicts");
    club.ok("dave trust remove bob; dave trust add bob $(bob key show); join dave; dave fetch b");
    club.exits(12, "dave trust add friend $(carol key show)").has("`carol` conflicts");
    club.ok(
        "dave trust add erin $(job1 key show); change --member erin=$(erin key show); push alice",
    );
    club.exits(12, "dave fetch b").has("trust remove");
    club.exits(10, "dave trust remove erin; dave fetch b").has("needs 3 of 4");
    club.ok("echo \"{ policy: 'local-only' }\" >job2/config.jsonnet; job2 join $(cat link) -y; job2 build app").has("Your own policy").has("built plan");
}

#[test]
fn set_cannot_imply_permissions() {
    let club = Club::new(Host::plain());
    club.ok(r#"sed -i "s/version: '1.0',/access: { config: ['.gitignore'] },/" set/build.jsonnet; echo '+ { rg: self.app }' >>set/build.jsonnet"#);
    club.found().ok("join dave");
    club.exits(1, "dave install app").has("needs your permission");
    club.ok("dave install rg");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn site_and_push_never_shorten_a_feed_or_leak_an_archive() {
    let club = club();
    club.ok("alice site public a --no-traces; carol group build b; carol push public; cp public/$(feed carol) longer
        alice site public a --no-traces; cmp longer public/$(feed carol); jq -c .policy public/site.json").has("3 days");
    // A page of a catalogue or of a report has JSON at this offset.
    club.ok("builds() { for file in $1/archives/*; do zstd -dc $file | head -c 98 | tail -c 2; echo; done | grep -avc '^{\"'; }
        sed -i s/first/private/ set/build.jsonnet; nar=$(alice build -f set a | cut -c5-56)
        alice push all --archives all; [ ! -e all/archives/$nar.zst ]; ls all/$(archive a)
        [ $(builds all) = 6 ] && [ $(builds $DEST/alice) = 5 ]");
}

/// A package that needs no compiler stands in for Lua.
#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn guide_for_a_group_of_one_works() {
    let club = Club::new(Host::nginx(""));
    let text = fs::read_to_string(repository().join("docs/guides/start-group.md")).unwrap();
    let address = reserve_address();
    let recipe = manual::blocks(&text, "sh")
        .into_iter()
        .find(|block| block.contains("8000"))
        .unwrap()
        .replace("lua", "numbers")
        .replace("8000", &address.port().to_string())
        .replace("127.0.0.1", &address.ip().to_string());
    let (server, founding) = recipe.split_once('\n').unwrap();
    club.ok(&format!(
        "{server}
        trap 'kill $!' EXIT
        curl -s --retry 60 --retry-delay 1 --retry-connrefused -o /dev/null http://{address}/
        {{ {founding} }} >founded
        dave join \"$(tail -1 founded | cut -d\\' -f2)\" --yes
        dave install numbers.numbers; dave why numbers.numbers"
    ))
    .has("downloaded numbers")
    .has("me: agrees")
    .lacks("warning");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn commands_of_the_guides_work() {
    let club = Club::new(Host::nginx(""));
    let people = ["alice", "bob", "carol", "dave"];
    for page in ["start-group", "admin", "join"] {
        let text = fs::read_to_string(repository().join(format!("docs/guides/{page}.md"))).unwrap();
        // `tests/network/lab` follows the sections about nodes.
        let text = text.rsplit("## Use mirrors").next().unwrap();
        for command in manual::commands(text, &people) {
            let line = command.line.replace(
                "'https://example.org/alice/…#1-…'",
                "$(alice -q --json group show | jq -r .data.link)",
            );
            let line = line.replace("https://example.org", "$URL").replace("/var/www", "$DEST");
            let said = club.ok(&format!(
                "export ASSIZE_HOME=$TOP/{}; {{ {line}; }} 2>errors || ! cat errors",
                command.person
            ));
            let out = said
                .text
                .replace(&format!("http://{}/club", club.host.address), "https://example.org");
            assert!(command.matches(0, &out), "{command:?}\n{out}");
        }
    }
}
