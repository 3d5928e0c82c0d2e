//! Audits by a user who has only joined and installed, and who runs no node.

use protocol::id::ActionId;

use crate::groups::{club::Club, servers::Host};

/// `page PATH` prints the text of a page of Dave's dashboard.
const PAGE: &str = r#"page() {
  url=$(dave -q dashboard)
  curl -fsSL -c jar "$url" >/dev/null
  curl -fsS -b jar "${url%%/\?*}$1" | sed 's/<[^>]*>/ /g' | tr -s ' '
}"#;

/// Returns a group whose user Dave has installed `app`.
fn club_with_user() -> Club {
    let club = Club::new(Host::plain());
    club.found().ok("join dave; dave install app");
    club
}

fn lie_about_step(club: &Club) {
    let graph: serde_json::Value =
        serde_json::from_str(&club.ok("alice -q --json why --all app").text).unwrap();
    let part =
        graph["data"]["nodes"].as_array().unwrap().iter().find(|node| node["name"] == "part");
    lie(club, part.unwrap()["state"]["accepted"]["action"].as_str().unwrap().parse().unwrap());
}

fn action_of(club: &Club, attribute: &str) -> ActionId {
    club.ok(&format!("alice -q build {attribute} --json | field action")).text.parse().unwrap()
}

/// Lets Carol claim the output of `a` for an action, and retract any earlier vote on it.
fn lie(club: &Club, action: ActionId) {
    // An open store would block Carol's commands.
    let store = || club.machine("carol").store();
    let carol = club.ok("carol -q key show").text;
    let claims = store().claims(&action).unwrap();
    let mut statements = claims.iter().map(|signed| signed.statement());
    if let Some(vote) = statements.find(|vote| vote.attester.to_string() == carol.trim()) {
        club.ok(&format!("carol attest retract {}", vote.seq));
    }
    let other = action_of(club, "a");
    let outputs = store().realisation(&other).unwrap().unwrap().outputs;
    club.machine("carol").attest(action, outputs, None);
    // Alice learns of the dissent, and supplies her side.
    club.ok("push carol alice");
}

#[test]
fn names_files_and_commands_have_one_verdict() {
    let club = club_with_user();
    club.ok("dave fetch app -o result; mkdir project; echo '{}' >project/build.jsonnet");
    for subject in ["app", "result/bin/app.wasm", "dave/bin/app"] {
        let said = club.ok(&format!("dave -q why {subject}"));
        let opening = Vec::from_iter(said.text.lines().take(2));
        assert!(opening[0].starts_with("accepted  app  act:"), "{}", said.text);
        assert_eq!(
            opening[1],
            "app 1.0: alice, bob and carol got the same bytes, and all 3 steps from its sources are accepted"
        );
    }
    club.ok("cd project; dave why app; dave why b").has("app 1.0: ").has("b: alice and bob got");
    club.ok("cp result/bin/app.wasm copy; chmod +x copy; mkdir path; mv copy path; PATH=$PWD/path:$PATH dave why copy").has("app 1.0: ");
    club.exits(4, "dave why grep").has("no known build has produced these bytes").has("/grep");
    club.ok("dave why $(dave --json why app | field action)").has("built from these sources");
    club.ok("dave list; dave doctor || true").lacks("disputed");
}

#[test]
fn disputed_step_is_named_compared_and_settled() {
    let club = club_with_user();
    lie_about_step(&club);
    club.ok("dave list").has("`app` is disputed").has("carol").has("run `assize why app`");
    club.ok("dave --json list").has(r#""disputed":{"dissenters":["carol"]}"#);
    club.ok("dave doctor || true").has("`app` is disputed");
    club.exits(11, "dave why app")
        .has("app 1.0 (step part): alice and bob got the same bytes, but carol got other bytes")
        .has("`assize audit diff app`");
    club.ok("dave audit list --package app").has("dissent  app 1.0 (step part)  act:");
    club.ok("dave trust list").has("carol  ! outvoted").has("alice  key:");

    club.ok("dave audit diff app").has("+++ out (carol").has("-third").has("+first");
    club.exits(11, "dave fetch app").has("`app`'s step `part` is disputed");
    let said = club.ok("dave audit reproduce app --no-substitute");
    said.has("alice: got the same result").has("carol: got a different result");
    club.ok("dave trust list; dave group show").has("carol  ✘ wrong").has("✘ carol: wrong");

    // Dave is no admin, and the hint must work for him.
    let hint = said.text.lines().find(|line| line.starts_with("hint: ")).expect("a hint");
    let command = hint.split('`').nth(1).expect("a command");
    club.ok(&format!("dave {}; dave why app; dave list", &command["assize ".len()..]))
        .has("accepted  app")
        .lacks("disputed");
    let said = club.ok("alice audit reproduce app");
    said.has("`assize group change --remove carol`");
    club.ok("alice group change --remove carol --yes");
}

#[test]
fn package_that_is_not_installed_gets_its_name_and_recipe_from_the_set() {
    let club = club_with_user();
    club.lie("carol");
    club.ok("push carol; dave audit list").has("dissent  b  act:");
    club.ok("dave audit reproduce $(dave --json audit list | field action)")
        .has("executing b")
        .has("carol: got a different result");
    club.ok("dave list").lacks("disputed");
    club.ok("dave why app").has("✘ carol: wrong");
}

#[test]
fn program_from_replaced_set_keeps_its_own_verdict() {
    let club = club_with_user();
    club.ok(
        "sed -i \"s/'1.0'/'2.0'/; s/'third'/'fourth'/; s|/in/program|/in/files|\" set/build.jsonnet
             change --packages set --delay 0s; push alice bob",
    );
    club.ok("dave why app").has("app 1.0: alice, bob and carol");
    club.exits(10, "dave why --builtin app").has("the group has built `app` 1.0 from other inputs");
    club.ok("for who in alice bob; do $who group build app; push $who; done; dave audit diff app")
        .has("the group has built `app` 2.0")
        .has("the recipe of `part` differs");
}

#[test]
fn own_copy_of_a_package_is_compared_with_that_of_the_group() {
    let club = club_with_user();
    club.ok("cp -r set mine; sed -i \"s/'first'/'1st'/\" mine/build.jsonnet");
    club.exits(10, "dave why -f mine a")
        .has("the group has built `a` from other inputs")
        .has("the recipe of `a` differs")
        .has("first")
        .has("1st");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn package_whose_recipe_reads_an_output_is_judged_without_an_installation() {
    let club = Club::new(Host::plain());
    club.found().ok("join dave");
    club.ok(&format!("{PAGE}; page /packages")).has("app 1.0 accepted alice, bob and carol");
}

#[test]
fn dissent_about_an_output_that_a_recipe_reads_concerns_its_package() {
    let club = club_with_user();
    club.ok(r#"echo '{"dissent": "alarm"}' >alarm.json; change --policy alarm.json; push alice"#);
    club.ok("dave join --yes");
    lie(&club, action_of(&club, "plan"));
    club.ok("dave audit list").has("app 1.0").has("plan").lacks("unnamed");
    club.ok("dave why app").has("app 1.0 (step plan): ").has("carol got other bytes");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn packages_in_one_attribute_have_their_own_names_and_verdicts() {
    let club = Club::new(Host::plain());
    club.ok("sed -i \"s/^  plan::/  tools: { x: write('one', 'x'), y: write('two', 'y') },\\n&/\" set/build.jsonnet");
    club.found().ok("join dave");
    lie(&club, action_of(&club, "tools.y"));
    club.ok("dave audit list; dave audit list --offline").has("dissent  tools.y  act:");
    club.exits(11, "dave why tools.y").has("disputed  tools.y");
    club.exits(2, "dave why tools").has("`assize eval --list tools`");
    club.ok(&format!("{PAGE}; page /packages")).has("tools.x accepted").has("tools.y disputed");
    club.ok("cp -r set mine; sed -i \"s/'x')/'z')/\" mine/build.jsonnet");
    club.exits(10, "dave why -f mine tools.x").has("the group has built `one` from other inputs");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn pages_show_packages_and_standings() {
    let club = club_with_user();
    lie_about_step(&club);
    let overview = club.ok(&format!("{PAGE}; page /"));
    overview.has("Your programs").has("app 1.0 disputed").has("carol ! outvoted");
    let packages = club.ok(&format!("{PAGE}; page /packages"));
    packages.has("b accepted alice and bob").lacks("unnamed");
    assert!(packages.text.find("Your programs") < packages.text.find("Packages of the group"));
    club.ok(&format!("{PAGE}; page '/package?name=app&place=installed'")).has("part disputed");
    club.ok(&format!("{PAGE}; page /attesters/carol")).lacks("You count").has("trust remove carol");
    club.ok("get alice/index.html | sed 's/<[^>]*>/ /g' | tr -s ' '")
        .has("builders disagree about 1")
        .has("app 1.0 disputed")
        .has("b accepted alice, bob")
        .has("carol ✘ wrong");
}
