//! The agreed version's word on members, and the ways in which users hear of a lie.

use node::key::Keys;
use protocol::{
    id::ActionId,
    statement::{Body, Failure, FailureKind},
};

use super::{club::Club, long_feeds::grow, servers::Host};

const DISPUTED: &str = "`app` is disputed";

/// `start WHO` runs that user's `app` at a terminal, and `hook WHO` their hook in a new shell.
const USER: &str = r#"start() { script -qec "$1/bin/app" /dev/null || true; }; hook() { $1 hook bash --seen ''; }"#;

fn club_with_user() -> Club {
    let mut club = Club::new(Host::plain());
    club.host.prelude += &format!("\n{USER}");
    club.found().ok("join dave; dave install app");
    club
}

fn last_step(club: &Club, package: &str) -> ActionId {
    club.ok(&format!("alice -q build {package} --json | field action")).text.parse().unwrap()
}

/// Lets Carol withdraw her vote on the last step of `app`.
fn retract(club: &Club) -> ActionId {
    let action = last_step(club, "app");
    let carol = club.ok("carol -q key show").text.trim().parse().unwrap();
    let claims = club.machine("carol").store().claims(&action).unwrap();
    let vote = claims.iter().find(|vote| vote.statement().attester == carol).unwrap();
    club.ok(&format!("carol attest retract {}", vote.statement().seq));
    action
}

#[test]
fn admin_alone_silences_no_dissent() {
    for change in
        ["--remove carol", "--policy ignore.json", "--remove carol --member carol=$(job1 key show)"]
    {
        let club = club_with_user();
        club.lie("carol");
        club.ok(&format!(
            r#"echo '{{"dissent": "ignore"}}' >ignore.json; echo '{{ fullGraph: true }}' >erin/config.jsonnet
            push carol; change {change}; push alice; join erin"#
        ));
        for user in ["dave", "erin"] {
            club.exits(11, &format!("{user} fetch b")).has("against carol");
        }
        club.ok("alice group show; alice doctor || true")
            .has("approved the change (missing: bob, carol)");

        club.ok("bob join --yes; push bob; dave fetch b; erin fetch b");
        club.ok("alice group show").lacks("approved the change");
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn builder_that_the_user_has_removed_neither_dissents_nor_approves() {
    let club = club_with_user();
    club.lie("carol");
    club.ok("push carol; dave trust remove carol; change --policy '1 of alice'; push alice; dave fetch b");
    club.ok("carol join --yes; push carol; dave --json group show").has(r#""number":1},"awaited""#);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn name_of_a_member_leads_to_no_other_keys_releases() {
    let club = club_with_user();
    club.ok("change --remove bob --member bob=$(job1 key show); push alice
        job1 join $(cat link) -y; job1 publish -f set app; job1 push $DEST/bob");
    club.exits(12, "dave install bob/app --as other").has("given the name `bob` to another key");
    club.ok("dave join --yes; dave install bob/app --as other");
}

#[test]
fn no_project_makes_a_member_approve() {
    let club = club_with_user();
    club.ok("change --remove carol; push alice; mkdir project; cd project; alice use app");
    for name in ["agree-abcdefghij234567", "group-abcdefghij234567", "assize-results"] {
        club.exits(
            2,
            &format!(
                "sed \"s/name: 'app'/name: '{name}'/\" -i set/build.jsonnet; bob publish -f set app"
            ),
        )
        .has("is reserved");
        club.ok(&format!("sed \"s/name: '{name}'/name: 'app'/\" -i set/build.jsonnet"));
    }

    // The project's link names the unapproved version.
    club.ok("bob group leave; cd project; bob use --yes; push bob; dave --json group show")
        .has(r#""number":1},"awaited""#);
}

#[test]
fn dissent_reaches_the_installation_the_hook_and_the_start() {
    let club = club_with_user();
    club.ok("mkdir project; cd project; erin join $(cat ../link) -y; erin use app");
    club.ok("start dave; hook dave").lacks("warning");

    retract(&club);
    club.lie_about("carol", "app");
    grow(&club, 0..3000);
    club.ok("carol group build a; push carol; dave search exits; erin search exits")
        .lacks(DISPUTED);

    // A script's output stays the same, and does not use up the warning.
    club.exits(42, "dave/bin/app").lacks("warning");
    club.ok("start dave").has(DISPUTED);
    club.ok("start dave").lacks("warning");
    club.ok("hook dave").has(DISPUTED);
    club.ok("seen=$(hook dave 2>/dev/null); dave hook bash --seen \"$seen\"").lacks("warning");
    club.ok("cd project; hook erin").has(DISPUTED);
    club.ok(
        "mkdir withheld; for who in alice bob carol; do mv $DEST/$who/feeds withheld/$who; done",
    );
    club.ok("erin search exits; cd project; hook erin").has(DISPUTED);
    club.ok("for who in alice bob carol; do mv withheld/$who $DEST/$who/feeds; done");
    club.ok("dave install app --as other --yes").has(DISPUTED);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn failed_build_of_a_member_warns_until_this_machine_has_built_the_step() {
    let club = club_with_user();
    let action = retract(&club);
    let carol = club.machine("carol");
    let key = Keys::new(carol.sandbox.home()).load().unwrap().unwrap();
    let failure =
        Failure { action, step: 1, kind: FailureKind::Trap, platform: node::attest::platform() };
    carol.store().append_signed(&key, node::attest::now(), [Body::Failed(failure)]).unwrap();
    drop(carol);

    // Only Carol's report leads to the failure.
    grow(&club, 0..3000);
    let warning = "the build has failed for carol";
    club.ok("push carol; join erin; erin install app").has(warning);
    club.ok("dave upgrade; start dave").has(warning);
    club.ok("change --remove carol; push alice; erin upgrade; hook erin").has(warning);
    club.ok("dave audit reproduce app; dave list; hook dave").has("got the same result");
    club.ok("dave list; hook dave").lacks("warning");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn running_node_marks_a_disputed_program() {
    let club = club_with_user();
    retract(&club);
    club.lie_about("carol", "app");
    club.ok("push carol; dave node start; eventually eval 'hook dave 2>&1 | grep disputed'");

    // A node that updated the marks once more on its way out would wait for its own store.
    club.ok("node=$(cat dave/lock); timeout 60 assize --home dave node stop || { kill -9 $node; false; }");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn voided_key_keeps_its_lie_in_the_audit() {
    for void in ["equivocation", "revocation"] {
        let club = club_with_user();
        club.lie("carol");
        club.ok("push carol; dave audit list").has("carol");
        match void {
            "equivocation" => club.machine("carol").equivocate(),
            _ => _ = club.ok("carol key revoke -o revocation; carol attest import revocation"),
        }
        club.ok("push carol; dave audit list").has(&last_step(&club, "b").to_string()[..12]);
        club.ok("dave fetch b");
    }
}
