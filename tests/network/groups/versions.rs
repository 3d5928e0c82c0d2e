//! Admins and users see updates as versions, and projects choose among them.

use super::{club::Club, servers::Host};

/// `offer fmt=1.0 lint=1.0` writes a set with these programs, and `deliver` publishes it at once.
const COMMANDS: &str = r#"
offer() {
  { echo "local assize = import 'assize.libsonnet';
      local program(name, version, flavour='') = assize.derivation({
        name: name, version: version,
        inputs: { files: assize.source('files.wasm'), program: assize.source('app.wasm') },
        steps: [{ run: '/in/files', args: ['files', 'copy', '/in/program', '/out/bin/%s%s.wasm' % [version, flavour]] }],
      }); {"
    for each; do IFS== read -r name version flavour <<<"$each"; echo "'$name': program('$name', '$version', '$flavour'),"; done
    echo }
  } >$TOP/set/build.jsonnet
}
publish() { alice group change --packages $TOP/set --yes "$@"; alice -q group build --push $DEST/alice >/dev/null; }
deliver() { offer "$@"; publish --delay 0s &>/dev/null; }
renew() { alice -q --json group show | jq -r .data.link >$TOP/link; }
export GIT_CONFIG_GLOBAL=/dev/null GIT_{AUTHOR,COMMITTER}_{NAME=tester,EMAIL=tester@example.org}
commit() { git add -A; git commit -qm change; }
"#;

/// Alice alone builds these programs, and Dave has joined.
pub(super) fn team(programs: &str) -> Club {
    let mut club = Club::new(Host::nginx(""));
    club.host.prelude += COMMANDS;
    club.ok(&format!(
        "offer {programs}; alice group start club --as alice --packages set --mirror $URL/alice --push $DEST/alice -y
        alice group build --push $DEST/alice; renew; join dave; git init -qb main work"
    ));
    club
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn admin_and_users_see_each_changed_package() {
    let club = team("fmt=1.0 lint=1.0 old=1.0 same=1.0");
    club.ok("join erin; join bob; dave install fmt");
    let listed = ["fmt 1.0 → 2.0", "new 0.1 is added", "old 1.0 is removed", "waiting until 20"];
    let news = ["fmt 1.0 → 2.0", "new is new", "old is dropped", "from 20"];
    let review = club.ok("offer fmt=2.0 lint=1.0=patched new=0.1 same=1.0; publish");
    review
        .has("lint 1.0, another build")
        .has("1 changed file: project/build.jsonnet")
        .lacks("same 1.0");
    for (said, expected) in [
        (review, listed),
        (club.ok("erin search"), news),
        (club.ok("renew; bob join \"$(cat link)\""), news),
        (club.ok("carol join \"$(cat link)\" -y"), news),
        (club.ok("dave -q group show"), listed),
        (club.ok("dave outdated"), news),
        (club.ok("dave upgrade"), news),
    ] {
        for line in expected {
            said.has(line);
        }
        assert_eq!(said.text.matches("fmt 1.0 → 2.0").count(), 1, "{}", said.text);
    }
    club.ok("erin search").lacks("→");
    club.ok("dave --json group show | jq -c '.data.waiting.packages[0]'")
        .has(r#""before":"1.0""#)
        .has(r#""after":"2.0""#);
    club.ok("publish --delay 0s; erin search").has("fmt 1.0 → 2.0").lacks("from 20");
    club.ok("dave upgrade").has("changed fmt  1.0 → 2.0").lacks("from 20");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn changed_sources_are_shown_although_all_versions_stay() {
    let club = team("fmt=1.0");
    club.ok("echo '// a comment' >>set/build.jsonnet; echo text >set/extra; publish >said 2>&1; cat said")
        .has("the versions stay, but the sources change")
        .has("2 changed files: project/build.jsonnet, project/extra");
    club.exits(1, r#"eval "$(grep -o 'diff -ru [^`]*' said)""#).has("+// a comment");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn second_admin_sees_the_versions_or_a_warning() {
    let club = team("fmt=1.0");
    club.ok("alice group draft --admin $(bob key show) >next; join bob; for who in alice bob; do $who group sign next -y; done
        alice join next; push alice; offer fmt=2.0; alice group draft --packages set >next");
    club.exits(1, "bob group sign next").has("fmt 1.0 → 2.0").has("waiting until");
    club.exits(1, "offer fmt=3.0; alice group draft --packages set >next; rm $DEST/alice/archives/*; bob group sign next")
        .has("cannot see what you sign")
        .lacks("→");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn missing_set_does_not_block_adoption() {
    let club = team("fmt=1.0");
    club.ok("dave install fmt; offer fmt=2.0; publish");
    club.ok("for nar in $(alice -q group draft | jq -r '.packages[-1] | .nar, .catalogue.nar'); do
          rm $DEST/alice/archives/${nar#nar:}.zst
        done; dave upgrade")
        .has("from 20")
        .has("new packages have unknown versions");
    club.ok("dave group show --offline").has("version 2");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn node_logs_the_versions_and_supplies_earlier_ones() {
    let club = Club::new(Host::nginx(""));
    club.ok(&format!(
        "{COMMANDS} offer fmt=1.0; alice group start club --as alice --packages set --node self -y; alice node start
        alice group build; renew; join bob; bob node start
        offer fmt=2.0; alice group change --packages set --delay 0s -y; alice group build
        for _ in $(seq 300); do grep -q '→' bob/node.log && break; sleep 0.2; done; grep 'fmt 1.0 → 2.0' bob/node.log
        renew; join erin; git init -q work; cd work; erin use fmt@1.0"
    ))
    .has("fmt  1.0");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn one_tool_moves_and_the_others_stay() {
    let club = team("fmt=1.0 lint=1.0 doc=1.0 old=1.0");
    club.ok("cd work; dave use fmt lint old; deliver fmt=2.0 lint=2.0 doc=2.0 new=2.0");
    club.ok("cd work; dave outdated")
        .has("fmt  1.0 → 2.0  (pinned)\nlint  1.0 → 2.0  (pinned)\n")
        .has("`old` stays")
        .lacks("up to date");
    club.ok("cd work; dave -q outdated lint --json | jq -c '.data[] | [.name, .current, .pinned]'")
        .has(r#"["lint","2.0",true]"#)
        .lacks("fmt");
    club.ok("cd work; dave use doc").has("doc  1.0");
    club.ok("cd work; dave use --update fmt")
        .has("doc  1.0\nfmt  2.0\nlint  1.0\n")
        .has("changed fmt 1.0 → 2.0");
    club.ok("cd work; dave use new").has("new  2.0");
    club.ok("cd work; job1 use --yes").has("fmt  2.0\nlint  1.0\n").lacks(" built");
    club.ok("cd work; dave use --update").has("changed lint 1.0 → 2.0").has("old  1.0");
    club.ok("cd work; job1 use").has("changed lint 1.0 → 2.0").lacks("commit");
    club.ok("cd work; dave outdated").has("up to date");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn newcomer_pins_a_version_from_before_joining() {
    let club = team("fmt=1.0 lint=1.0");
    club.ok(
        "deliver fmt=1.0=fixed lint=1.1; offer fmt=1.5 lint=1.1; publish; deliver fmt=2.0 lint=2.0",
    );
    club.ok("alice group change --mirror $URL/moved --remove $URL/alice --push $DEST/moved -y; rm -r $DEST/alice; renew; join erin");
    // The admin has withdrawn 1.5 while it was waiting.
    club.exits(4, "cd work; erin use fmt@1.5")
        .has("versions: 2.0, 1.0\n")
        .has("`assize use fmt@2.0`");
    club.exits(4, "cd work; erin use nothing@1.0").has("assize search");
    club.ok("cd work; erin use fmt@1.0").has("fmt  1.0").lacks(" built");
    club.ok("cd work; erin use lint; erin info fmt").has("lint  2.0");
    club.ok("cd work; erin why fmt >/dev/null; grep -c fixed $TOP/erin/profile/project-*/*.json")
        .has(":1");
    club.exits(42, "cd work; job1 shell --yes -- fmt").lacks(" built").lacks("neither this Assize");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn waiting_set_is_named_and_never_taken_silently() {
    let club = team("fmt=1.0");
    club.ok(
        "cd work; dave use fmt; commit; offer fmt=2.0; publish --fresh 30d; dave -q group show",
    );
    club.ok("cd work; dave use --update").has("fmt  1.0").has("from 20").has("fmt 1.0 → 2.0");
    club.exits(4, "cd work; dave use fmt@2.0")
        .has("2.0 is in the group's next set")
        .has("after that time");
    club.ok("cd work; later=+4d alice use --update -y").has("fmt  2.0");
    club.exits(1, "cd work; dave use").has("holds back until 20");
    club.ok("cd work; dave hook bash --seen none").has("run `assize use`");
    club.ok("cd work; later=+4d dave use").has("changed fmt 1.0 → 2.0");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn replacing_a_member_names_the_gap_and_the_mirror() {
    let club = team("fmt=1.0");
    club.ok("alice group change --member bob=$(bob key show) --mirror $URL/bob -y; renew; join bob; bob group build --push $DEST/bob");
    club.ok("alice group draft --member carol=$(carol key show) >next; alice group sign next -y")
        .lacks("quorum")
        .lacks("former");
    club.ok("alice group change --remove bob --member carol=$(carol key show) -y")
        .has("no quorum without the builds of carol")
        .has("/club/bob/, remove it with `--remove URL`");
    club.exits(10, "renew; join job1; job1 install fmt").has("a new member must build");
}
