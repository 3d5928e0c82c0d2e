//! Users who take a package from the members' entries for its name, without the set or old votes.

use node::{attest::outline::Outline, cache::Cache, key::Keys};
use protocol::{
    id::{ActionId, bare},
    output::Output,
};
use serde_json::json;
use trust::{
    group::Document,
    results::{
        self, Details, Report, SignedResult,
        page::{self, NewPages},
        table::{self, Writer},
    },
};

use super::{club::Club, long_feeds::grow, servers::Host};

/// `has_set WHO` succeeds if that store has the archive of the current set.
pub(super) const HAS_SET: &str =
    "has_set() { $1 nar ls $(alice -q group draft | jq -r '.packages[-1].nar') &>/dev/null; }";

const DISPUTE: &str = "`app`'s step `part` is disputed: carol";

/// All members have built `app`, and Carol's feed is long.
fn club() -> Club {
    let mut club = Club::new(Host::nginx(""));
    club.host.prelude += &format!("\n{HAS_SET}");
    grow(club.found(), 0..3000);
    club.ok("carol group build app; push carol; join dave");
    club
}

fn group(club: &Club) -> Document {
    Document::parse(club.ok("get alice/group/1").text.as_bytes()).unwrap()
}

/// Lets a member sign another entry for `app`.
fn forge(club: &Club, name: &str, change: impl Fn(&mut SignedResult, &mut Details)) {
    let group = group(club);
    let member = club.machine(name);
    let store = member.store();
    let key = Keys::new(store.home()).load().unwrap().unwrap();
    let load = |pages: &[Output]| {
        Vec::from_iter(
            pages.iter().map(|page| Some(store.open_nar(&page.nar).ok()?.bytes().to_vec())),
        )
    };

    let last = Outline::read(&store, &Cache::new(store.home()), &key.attester())
        .unwrap()
        .last_report
        .unwrap();
    let mut report: Report =
        page::read(&load, results::signed_report(&last.statement().body).unwrap()).unwrap();
    let first = report.tables.get_mut(&group.packages(0).nar).unwrap();
    let mut entry: SignedResult =
        serde_json::from_value(table::read(&load, *first).entries["app"].clone()).unwrap();
    let mut details = page::read(&load, entry.details).unwrap();

    let mut new = NewPages::default();
    change(&mut entry, &mut details);
    entry.details = new.add(&details);
    let mut writer = Writer { load: &load, page_entries: 8, new: &mut new };
    *first = writer.update(Some(*first), [("app".into(), Some(json!(entry)))].into()).unwrap();
    report.seq = store.head(&key.attester()).unwrap().len();
    let page = new.add(&report);

    for (nar, archive) in &new.0 {
        store.add_archive(&archive[..], Some(*nar), archive.len() as u64).unwrap();
        store.share(None, [nar]).unwrap();
    }
    store.append_signed(&key, node::attest::now(), [results::statement(&group, page)]).unwrap();
}

fn inner_step(club: &Club) -> ActionId {
    let query = r#".data.nodes[] | select(.name == "part").state.accepted.action"#;
    club.ok(&format!("alice -q --json why --all app | jq -j '{query}'")).text.parse().unwrap()
}

fn retract_inner_step(club: &Club) {
    let (action, carol) =
        (inner_step(club), club.ok("carol -q key show").text.trim().parse().unwrap());
    let claims = club.machine("carol").store().claims(&action).unwrap();
    let vote =
        claims.iter().map(|signed| signed.statement()).find(|vote| vote.attester == carol).unwrap();
    club.ok(&format!("carol attest retract {}", vote.seq));
}

/// Lets Carol replace her vote on the inner step `part` with one for another output.
fn dissent(club: &Club) {
    retract_inner_step(club);
    let wrong = club.ok("alice -q build a --json | field action").text.parse().unwrap();
    let outputs = club.machine("alice").store().realisation(&wrong).unwrap().unwrap().outputs;
    let action = inner_step(club);
    club.machine("carol").attest(action, outputs, None);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn daily_commands_need_no_set_and_no_old_votes() {
    let club = club();
    club.ok("dave search exits").has("app");
    club.ok("dave install app; dave outdated").lacks(" built").lacks("warning");
    club.exits(42, "dave/bin/app");
    club.exits(42, "mkdir project; cd project; dave use app; dave run app");

    club.ok("sed -i 's/1[.]0/2.0/' set/build.jsonnet; change --packages set --delay 0s; alice group build; push alice
        for who in bob carol; do $who group build app; push $who; done");
    club.ok("dave outdated").has("2.0");
    club.ok("dave upgrade; dave list").has("2.0").lacks(" built");
    club.ok("if has_set dave; then false; fi; dave attest list carol | wc -l | grep -x 0");

    club.ok(
        "echo '{ fullGraph: true }' >erin/config.jsonnet; join erin; erin install app; has_set erin
        diff <(dave --json list | jq .data.app.nar) <(erin --json list | jq .data.app.nar)",
    );
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn dissent_on_an_inner_step_holds_in_a_tail_and_in_a_report() {
    let club = club();
    dissent(&club);
    club.ok("push carol; dave install app").has(DISPUTE).has("built part");

    // The dissent is now before the last report.
    grow(&club, 3000..3200);
    club.ok("carol group build a; push carol; join erin; erin install app")
        .has(DISPUTE)
        .has("built part");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn retraction_of_an_inner_step_ends_an_entry_for_good() {
    let club = club();
    club.ok("change --policy '3 of alice,bob,carol'; push alice; for who in bob carol dave; do $who join club.group -y; done
        push bob carol; cp -r $DEST before; dave install app; dave remove app");

    retract_inner_step(&club);
    club.ok("push carol; dave group show; cp -a dave informed; dave install app").has("built part");
    club.ok("rm -r dave $DEST; mv informed dave; cp -r before $DEST; dave install app")
        .has("built part");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn withheld_report_counts_as_a_possible_dissent() {
    let club = club();
    dissent(&club);
    grow(&club, 3000..3200);
    club.ok("carol group build a; push carol");

    let carol = club.machine("carol");
    let outline = Outline::read(
        &carol.store(),
        &Cache::new(carol.sandbox.home()),
        &carol.key().parse().unwrap(),
    );
    let page =
        results::signed_report(&outline.unwrap().last_report.unwrap().statement().body).unwrap();
    club.ok(&format!("rm $DEST/*/archives/{}.zst; join erin; erin install app", bare(&page.nar)))
        .has(DISPUTE)
        .has("built part");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn no_quorum_can_widen_the_access_of_a_program() {
    let club = club();
    for member in ["alice", "bob", "carol"] {
        forge(&club, member, |_, details| {
            details.package.access.push(json!({ "kind": "env", "value": "TOKEN" }))
        });
    }

    club.ok("push alice bob carol; dave install app -y; dave allow app; has_set dave")
        .lacks("TOKEN");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn member_exposes_an_entry_that_the_votes_do_not_bear_out() {
    let club = club();
    forge(&club, "carol", |_, details| _ = details.steps.remove(0));

    club.ok("push carol; bob group build; push bob").has("carol has signed a result for `app`");
    club.ok("dave install app; has_set dave").lacks(" built");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn own_build_refutes_a_program_whose_steps_all_members_have_invented() {
    let club = club();
    club.ok("cp -r set other; printf '\\0\\2\\1x' >>other/app.wasm");
    for member in ["alice", "bob", "carol"] {
        let action = club
            .ok(&format!("{member} -q build --share -f other app --json | field action"))
            .text
            .parse()
            .unwrap();
        let key = club.ok(&format!("{member} -q key show")).text.trim().parse().unwrap();
        let store = || club.machine(member).store();
        let claims = store().claims(&action).unwrap();
        let vote = claims.iter().find(|vote| vote.statement().attester == key).unwrap();
        let outputs = store().realisation(&action).unwrap().unwrap().outputs;

        forge(&club, member, |entry, details| {
            let last = details.steps.last_mut().unwrap();
            (last.action, last.outputs, entry.vote) = (action, outputs.clone(), vote.into());
        });
    }
    club.ok("push alice bob carol; dave install app; dave list; if has_set dave; then false; fi")
        .lacks("warning");

    club.ok("dave build --no-substitute app; dave list").has("`app` is false");
    club.ok("dave/bin/app || [ $? != 42 ]").has("ASSIZE_RUN_FALSE");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn unrelated_retraction_raises_no_alarm_and_a_stricter_policy_does() {
    let club = club();
    club.ok(
        "dave install app; carol attest retract 2000; push carol; dave list; dave list --offline",
    )
    .lacks("warning");

    club.ok(r#"echo '{ policy: { rule: "alice", overrides: [{ package: "part", rule: "self" }] } }' >dave/config.jsonnet; dave list"#)
        .has("not accepted any more");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn new_vote_rewrites_only_the_end_of_a_long_feed() {
    let club = club();
    club.ok("touch mark; sleep 0.1; carol group build b; push carol
        find $DEST/carol/feeds -newer mark -type f -size +100k | wc -l | grep -x 0
        find $DEST/carol/$(feed carol).* -newer mark | wc -l | grep -x 1");
    club.ok(
        "dave audit list; diff <(dave attest list carol | wc -l) <(carol attest list self | wc -l)",
    );
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn format_changes_only_when_the_admins_ask() {
    let mut club = Club::new(Host::nginx(""));
    club.host.prelude += &format!("\n{HAS_SET}");
    club.ok("change club --as alice --packages set --mirror $URL/alice --format 2; alice group build
        change --fresh 9d; jq -n 'input.packages[0].attributes' club.group | grep app
        alice --json push $DEST/alice | field link >link; join dave; dave install app; has_set dave");

    club.ok("change --format 3; alice group build; push alice; dave upgrade
        join erin; erin install app; if has_set erin; then false; fi")
        .lacks(" built");
}
