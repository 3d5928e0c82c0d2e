//! Programs and quorums that are not what they seem: two liars, a proved cheat, and one execution under
//! two keys.

use protocol::id::ActionId;
use serde_json::Value;

use crate::groups::{club::Club, servers::Host};

/// Returns the actions of a package's steps, by their names.
fn action(club: &Club, who: &str, package: &str, step: &str) -> ActionId {
    let graph = club.ok(&format!("{who} -q --json why --all {package} || true")).text;
    let graph: Value = serde_json::from_str(graph.lines().next().unwrap()).unwrap();
    let nodes = graph["data"]["nodes"].as_array().unwrap();
    let state = &nodes.iter().find(|node| node["name"] == step).unwrap()["state"];
    state.as_object().unwrap().values().next().unwrap()["action"].as_str().unwrap().parse().unwrap()
}

/// Returns a group in which Bob and Carol sign a false `part`, and build `app` on it. Alice has not
/// voted. Dave has installed that `app`, and has pinned it in `project`.
fn club_with_two_liars() -> Club {
    let club = Club::new(Host::plain());
    club.ok("sed -i \"s|steps: .{ run|steps: [{ run: '/in/files', args: ['files', 'copy', '/in/part', '/out/part'] }, { run|\" set/build.jsonnet
        change club --as alice --member bob=$(bob key show) carol=$(carol key show) --packages set --mirror $URL/{alice,bob,carol}
        alice --json push $DEST/alice | field link >link
        cp -r set evil; sed -i s/third/evil/ evil/build.jsonnet; job1 build -f set app
        for who in bob carol; do join $who; $who build -f evil --share app; done");

    let [true_part, false_part] = [("job1", "-f set app"), ("bob", "-f evil app")]
        .map(|(who, package)| action(&club, who, package, "part"));
    for liar in ["bob", "carol"] {
        let outputs = club.machine(liar).store().realisation(&false_part).unwrap().unwrap().outputs;
        club.machine(liar).attest(true_part, outputs, None);
    }
    club.ok("for who in bob carol; do $who push $DEST/$who --archives all; done
        join dave; dave install app; mkdir project; cd project; dave use app --yes");
    club.exits(42, "dave/bin/app");
    club
}

#[test]
fn warning_outlasts_the_liars_until_the_program_is_replaced() {
    let club = club_with_two_liars();
    club.ok("alice group change --remove carol --yes --push $DEST/alice");

    let warning = "the installed `app` is not accepted any more";
    club.ok("dave list").has(warning).has("run `assize upgrade app`");
    club.ok("dave doctor || true").has(warning).lacks("✔ programs");
    club.ok("dave why app || true; dave audit list").has(warning);
    club.ok("cd project; dave shell -- true").has(warning).has("run `assize use --update app`");
    club.ok("dave --json list").has(r#""fault":"unaccepted""#);

    club.ok("dave upgrade app --no-substitute");
    club.ok("dave list").lacks("not accepted").lacks("false");
}

#[test]
fn program_that_this_machine_has_refuted_starts_only_if_the_user_insists() {
    let club = club_with_two_liars();
    let part = action(&club, "job1", "-f set app", "part");
    club.ok(&format!("dave audit reproduce {part}"))
        .has("the installed `app` is false")
        .has("`assize upgrade app`");

    club.exits(11, "dave/bin/app").has("proved its bytes false");
    club.exits(11, "cd project; dave shell -- app");
    club.exits(11, "cd project; dave run app");
    club.exits(42, "ASSIZE_RUN_FALSE=1 dave/bin/app");
    club.exits(1, "dave doctor").has("✘ programs");

    club.exits(42, "dave upgrade app; dave/bin/app");
    club.exits(11, "dave rollback; dave/bin/app").has("the installed `app` is false");
}

#[test]
fn quorum_that_needs_a_proved_cheat_has_a_warning() {
    let club = Club::new(Host::plain());
    club.found().ok("join dave");
    club.lie("carol");
    club.ok("push carol; dave audit reproduce b");
    club.ok("dave fetch a").lacks("proved wrong");

    club.ok("sed -i s/first/later/ set/build.jsonnet; change --packages set --delay 0s; push alice
        for who in alice carol; do $who group build a; push $who; done");
    for command in ["fetch a", "build --builtin a", "attest export --summary a -o summary"] {
        club.ok(&format!("dave {command}")).has("`a` has a quorum only with carol");
    }
}

#[test]
fn one_execution_counts_once_and_meets_no_typed_rule() {
    let club = Club::new(Host::plain());
    club.ok("change club --as alice --member bob=$(bob key show) ci=$(job1 push $DEST/ci --key-file ci.key --new) \\
            --packages set --mirror $URL/{alice,ci}
        alice --json push $DEST/alice | field link >link; join job1; job1 build --share -f set a -o built");

    club.ok("job1 fetch a");
    club.exits(10, "job1 fetch a --policy '2 of alice,bob,ci' -o dist");
    club.exits(10, "job1 fetch $(job1 --json why a | field action) --policy '2 of alice,bob,ci'");
    club.exits(10, "job1 verify built/text set --attribute a --policy '2 of alice,bob,ci'");
    club.ok("[ ! -e dist ]; job1 verify built/text set --attribute a; job1 push $DEST/ci --key-file ci.key");
    club.exits(10, "job1 fetch a --policy '2 of self,ci,bob'");

    club.ok("alice group build a; push alice; job1 fetch a --policy '2 of alice,bob,ci'");
    club.ok("job1 attest export --summary a -o summary; field payload <summary | base64 -d")
        .has("REPRODUCED_BY_2")
        .lacks("REPRODUCED_BY_3");
    club.ok("! alice push $DEST/ci --key-file ci.key").has("one execution must not vote twice");
}

#[test]
fn exports_count_operators() {
    let club = Club::new(Host::plain());
    club.ok("change club --as alice --member bob=$(bob key show) carol=$(carol key show) --operator shop \\
            --packages set --mirror $URL/{alice,bob,carol}
        alice --json push $DEST/alice | field link >link; join bob; join carol; join dave
        for who in alice bob carol; do $who group build a; push $who; done");

    club.ok("dave attest export --summary a -o summary; field payload <summary | base64 -d")
        .has("REPRODUCED_BY_2")
        .lacks("REPRODUCED_BY_3");
}
