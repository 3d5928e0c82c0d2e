//! Audits by a user who has only joined and installed, and who runs no node.

use super::{club::Club, servers::Host};

/// `page PATH` prints the text of a page of Dave's dashboard.
const PAGE: &str = r#"page() {
  url=$(dave -q dashboard)
  curl -fsSL -c jar "$url" >/dev/null
  curl -fsS -b jar "${url%%/\?*}$1" | sed 's/<[^>]*>/ /g' | tr -s ' '
}"#;

/// Returns a group whose user Dave has installed `app`.
fn club_with_user() -> Club {
    let club = Club::new(Host::nginx(""));
    club.found().ok("join dave; dave install app");
    club
}

/// Lets Carol replace her vote on the step `part` of `app` with one for the output of `a`.
fn lie_about_step(club: &Club) {
    let part = club.ok("alice -q --json why --all app | jq -j '.data.nodes[] | select(.name == \"part\") | .state.accepted.action'").text;
    // An open store would block Carol's commands.
    let store = || club.machine("carol").store();
    let carol = club.ok("carol -q key show").text;
    let claims = store().claims(&part.parse().unwrap()).unwrap();
    let mut statements = claims.iter().map(|signed| signed.statement());
    let vote = statements.find(|statement| statement.attester.to_string() == carol.trim()).unwrap();
    club.ok(&format!("carol attest retract {}", vote.seq));
    let other = club.ok("alice -q build a --json | jq -j .data[0].action").text;
    let outputs = store().realisation(&other.parse().unwrap()).unwrap().unwrap().outputs;
    club.machine("carol").attest(part.parse().unwrap(), outputs, None);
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
            "app 1.0: alice, bob and carol got the same bytes, and all 2 steps from its sources are accepted"
        );
    }
    club.ok("cd project; dave why app; dave why b").has("app 1.0: ").has("b: alice and bob got");
    club.ok("cp result/bin/app.wasm copy; chmod +x copy; mkdir path; mv copy path; PATH=$PWD/path:$PATH dave why copy").has("app 1.0: ");
    club.exits(4, "dave why curl").has("no known build has produced these bytes").has("/curl");
    club.ok("dave why $(dave --json why app | jq -r .data.action)").has("built from these sources");
    club.ok("dave list; dave doctor || true").lacks("disputed");
}

#[test]
fn disputed_step_is_named_compared_and_settled() {
    let club = club_with_user();
    lie_about_step(&club);
    club.ok("dave list").has("`app` is disputed").has("carol").has("run `assize why app`");
    club.ok("dave --json list | jq -c .data.app.disputed").has(r#"{"dissenters":["carol"]}"#);
    club.ok("dave doctor || true").has("`app` is disputed");
    club.exits(11, "dave why app")
        .has("app 1.0 (step part): alice and bob got the same bytes, but carol got other bytes")
        .has("`assize audit diff app`");
    club.ok("dave audit list --package app").has("dissent  app 1.0 (step part)  act:");
    club.ok("dave trust list").has("carol  ! outvoted").has("alice  key:");

    club.ok("dave audit diff app").has("+++ out (carol").has("-third").has("+first");
    let said = club.ok("dave audit reproduce app");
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
    club.ok("dave audit reproduce $(dave --json audit list | jq -r '.data.disputes[0].action')")
        .has("executing b")
        .has("carol: got a different result");
    club.ok("dave list").lacks("disputed");
    club.ok("dave why app").has("✘ carol: wrong");
}

#[test]
fn program_from_replaced_set_keeps_its_own_verdict() {
    let club = club_with_user();
    club.ok("sed -i \"s/'1.0'/'2.0'/; s/'third'/'fourth'/\" set/build.jsonnet
             change --packages set --delay 0s; push alice");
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
fn package_whose_recipe_reads_an_output_is_judged_without_an_installation() {
    let club = Club::new(Host::nginx(""));
    club.found().ok("join dave");
    club.ok(&format!("{PAGE}; page /packages")).has("app 1.0 accepted alice, bob and carol");
}

#[test]
fn pages_show_packages_and_standings() {
    let club = club_with_user();
    lie_about_step(&club);
    let overview = club.ok(&format!("{PAGE}; page /"));
    overview.has("Your programs").has("app 1.0 disputed").has("carol ! outvoted");
    let packages = club.ok(&format!("{PAGE}; page /packages"));
    packages.has("b accepted alice and bob").lacks("unnamed");
    assert!(packages.text.find("Your programs") < packages.text.find("Packages of the group"));
    club.ok(&format!("{PAGE}; page '/package?name=app&place=installed'")).has("part disputed");
    club.ok(&format!("{PAGE}; page /attesters/carol")).lacks("You count").lacks("trust remove");
    club.ok("get alice/index.html | sed 's/<[^>]*>/ /g' | tr -s ' '")
        .has("builders disagree about 1")
        .has("app 1.0 disputed")
        .has("b accepted alice, bob")
        .has("carol ✘ wrong");
}
