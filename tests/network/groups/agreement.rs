//! All commands take a name to mean one version, and the everyday ones stay on signed results.

use std::{fs, sync::Arc};

use node::{
    Machine,
    machine::{Builtin, Paths, Reach, Unattended},
};

use super::{
    club::{ASSIZE, Club},
    long_feeds::grow,
    results::HAS_SET,
    servers::Host,
};

/// `release VERSION` changes `app`, which bundles the crate `ledger` in that same version. Only
/// 1.0.0 has an advisory. `versions WHO` prints the version that each command means by `app`.
const HELPERS: &str = r#"
release() {
  sed -i "s/version: '[0-9.]*'/version: '$1'/; s/'third[^']*'/'third $1'/" set/build.jsonnet
  sed -i "s|^  })\( {.*}\)\?,\$|  }) { billOfMaterials:: { components: [{ purl: 'pkg:cargo/ledger@$1' }] } },|" set/build.jsonnet
}
advise() {
  mkdir osv; jq -n '{ id: "CVE-2099-1", modified: (now | todate), summary: "A fault", affected: [{
    package: { ecosystem: "crates.io", name: "ledger" },
    ranges: [{ type: "SEMVER", events: [{ introduced: "0" }, { fixed: "2.0.0" }] }] }] }' >osv/record.json
}
first_version() { grep -o '[12][.]0[.]0' | head -n 1; }
versions() {
  for command in info search; do echo $command $($1 $command app 2>/dev/null | first_version); done
  echo sbom $($1 sbom app 2>/dev/null | grep -o 'ledger@[0-9.]*' | first_version)
  echo advisories $($1 advisories app --data osv &>/dev/null && echo 2.0.0 || { test $? = 30 && echo 1.0.0; })
  local action=$($1 --json why app 2>/dev/null | jq -r .data.action)
  case $action in $(cat first-action)) echo why 1.0.0 ;; act:*) echo why 2.0.0 ;; esac
}"#;

/// Dave has joined a group whose `app` 1.0.0 is accepted.
fn club() -> Club {
    let mut club = Club::new(Host::nginx(""));
    club.host.prelude += &format!("\n{HAS_SET}{HELPERS}");
    club.ok("release 1.0.0; advise");
    club.found().ok("join dave; alice -q build app --json | field action >first-action");
    club
}

/// Asserts that each command means this version, before and after the installation.
#[track_caller]
fn assert_version(club: &Club, user: &str, version: &str) {
    let expected = ["info", "search", "sbom", "advisories", "why"]
        .map(|command| format!("{command} {version}\n"))
        .concat();
    assert_eq!(club.ok(&format!("versions {user}")).text, expected, "{user}");

    club.ok(&format!("{user} install app --yes"));
    let installed = club.ok(&format!("{user} --json list 2>/dev/null | jq -j .data.app.version"));
    assert_eq!(installed.text, version);
    assert_eq!(club.ok(&format!("versions {user}")).text, expected, "{user}");
    club.ok(&format!("{user} --json outdated 2>/dev/null")).lacks("2.0.0");
}

/// Compares a user of signed results with one of the full graph.
#[track_caller]
fn assert_earlier_version(club: &Club) {
    club.ok("echo '{ fullGraph: true }' >erin/config.jsonnet; join erin");
    for user in ["dave", "erin"] {
        club.ok(&format!("{user} info app")).has("is from an earlier set");
        assert_version(club, user, "1.0.0");
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn version_that_waits_for_votes_is_the_earlier_one_everywhere() {
    let club = club();
    club.ok(
        "release 2.0.0; change --packages set --delay 1s; alice group build; push alice bob; sleep 1",
    );
    assert_earlier_version(&club);
    club.exits(10, "dave fetch app");

    // The installed bytes keep their description until the upgrade.
    club.ok("bob group build; push bob; dave outdated").has("2.0.0");
    assert_eq!(
        club.ok("versions dave").text,
        "info 2.0.0\nsearch 2.0.0\nsbom 1.0.0\nadvisories 1.0.0\nwhy 1.0.0\n"
    );
    club.ok("dave upgrade; versions dave").lacks("advisories 1").lacks("why 1").has("sbom 2");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn version_whose_set_is_not_due_is_the_earlier_one_everywhere() {
    let club = club();
    club.ok("release 2.0.0; change --packages set --delay 1h; alice group build; push alice
        bob group build; push bob");
    assert_version(&club, "dave", "1.0.0");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn broken_version_is_the_earlier_one_everywhere() {
    let club = club();
    club.ok("release 2.0.0; sed -i \"s|'/in/program'|'/in/absent'|\" set/build.jsonnet
        change --packages set --delay 1s
        for who in alice bob; do if $who group build; then false; fi; push $who; done; sleep 1");
    assert_earlier_version(&club);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn disputed_version_is_the_earlier_one_everywhere() {
    let club = club();
    club.ok("release 2.0.0; change --packages set --delay 1s
        for who in alice bob; do $who group build; push $who; done; sleep 1");
    club.lie_about("carol", "app");
    club.ok("push carol");
    assert_earlier_version(&club);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn everyday_commands_need_no_set_and_no_old_votes() {
    let club = club();
    grow(&club, 0..3000);
    club.ok("carol group build app; push carol; join erin; erin group show; erin info app");
    club.exits(4, "erin install apq").has("`app`");
    club.ok("erin fetch app --wait 5; erin install app");
    club.ok(
        "release 2.0.0; change --packages set --delay 1s; push alice bob; sleep 1; erin outdated",
    );
    club.ok("ASSIZE_LOG=node=debug erin outdated").has("signed results do not suffice");
    club.ok("erin why app --offline").has("accepted");

    club.ok("if has_set erin; then false; fi; test -z \"$(ls erin/sets 2>/dev/null)\"
        erin attest list carol 2>/dev/null | wc -l | grep -x 0");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn signed_results_and_full_graph_give_the_same_answers() {
    let club = club();
    club.ok("echo '{ fullGraph: true }' >erin/config.jsonnet; join erin");
    for command in ["info app", "info a", "search exits", "install apq", "fetch a --no-link"] {
        let [signed, graph] = ["dave", "erin"].map(|user| {
            club.ok(&format!("{user} --json {command} 2>&1 | tail -n 1 | jq -S .")).text
        });
        assert!(signed.contains("\"v\": 1"), "{command}: {signed}");
        assert_eq!(signed, graph, "{command}");
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn command_asks_once_for_a_new_version() {
    let club = club();
    let probes = || club.host.log("access.log").matches("/alice/group/2").count();
    for command in
        ["info app", "search app", "sbom app", "install app", "why app", "fetch b", "upgrade"]
    {
        let before = probes();
        club.ok(&format!("dave {command}"));
        assert_eq!(probes() - before, 1, "{command}");
    }

    let before = probes();
    club.ok("dave eval -f set --list");
    assert_eq!(probes(), before);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn listing_commands_say_how_old_their_knowledge_is() {
    let club = club();
    club.ok("dave install app").lacks("has not answered");
    club.host.freeze();
    for command in ["list", "search app", "info app", "outdated", "group show"] {
        club.ok(&format!("dave {command}")).has("so this is its state as of");
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn released_calls_refresh_the_group_themselves() {
    let club = club();
    let home = club.sandbox.project().join("dave");
    fs::write(home.join("config.jsonnet"), "{ fetch: { privateHosts: ['127.0.0.1'] } }").unwrap();
    let paths = Paths { home, cache: None, user_config: None, executable: ASSIZE.into() };
    let machine = || Machine::new(paths.clone(), Builtin::default(), Arc::new(Unattended));
    let name = || machine().group().unwrap().unwrap().terms().name.to_string();

    club.ok("change second; push alice");
    machine().default_call().node(&machine().store().unwrap(), Reach::Peers).unwrap();
    assert_eq!(name(), "second");

    club.ok("change third; push alice");
    machine().default_call().plan_upgrade(&[]).unwrap();
    assert_eq!(name(), "third");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn member_without_a_node_delivers_its_report_or_says_that_it_could_not() {
    let mut club = Club::new(Host::plain());
    club.host.prelude += &format!("\n{HAS_SET}");
    club.ok("alice node start
        alice group start club --as alice --member bob=$(bob key show) carol=$(carol key show) \\
          --packages set --yes
        alice -q group show --link >link; join bob; join carol");

    club.ok("bob group build").lacks("no node of the group has fetched");
    club.ok("join dave; eventually dave fetch app --wait 60; if has_set dave; then false; fi");

    club.ok("carol group build a; alice node stop; carol group build b")
        .has("no node of the group has fetched");
    club.ok("carol node start; carol group build app").has("no node of the group has fetched");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn failed_refresh_is_not_taken_for_a_lack_of_news() {
    let club = club();
    club.ok("dave install app; echo { >dave/logins.json");
    for command in ["outdated", "upgrade"] {
        club.ok(&format!("if dave {command}; then false; fi")).has("logins.json");
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn silent_group_does_not_hide_an_authors_mirror() {
    let club = club();
    let author = Host::plain();
    let link = club.ok(&format!(
        "{}\nerin -q publish -f set app; erin -q --json push $DEST --url $URL | jq -r .data.releases[0]",
        author.prelude
    ));
    let link = link.text.lines().last().unwrap();

    club.host.freeze();
    club.ok(&format!("dave info '{link}'")).has("1.0.0");
}
