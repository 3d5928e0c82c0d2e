//! Executes the commands that the audits and `attest` suggest, as a user who has only mirrors.

use std::{collections::BTreeSet, fs, path::Path};

use tests::repository;

use super::{
    club::Club,
    commits::{COMMIT, PUSH, confirm, team},
};

/// The sources whose messages suggest commands.
const SOURCES: [&str; 4] = [
    "cli/src/commands/audit",
    "cli/src/commands/attest",
    "cli/report/src/comparison.rs",
    "cli/report/src/rebuild.rs",
];

/// The exit codes of a command that has done its work: success, and a dispute.
const ANSWERS: &str = "|| [ $? = 11 ]";

/// Bob has lied about the commit before the last one, whose action is in the file `action`.
fn disputed() -> Club {
    let club = team();
    confirm(&club);
    let [app, part] = ["app", "part"].map(|name| {
        club.ok(&format!("job1 -q build -f app {name} --json | field action")).text.parse().unwrap()
    });
    let store = store::Store::open(&club.sandbox.project().join("job1"), |_| true).unwrap();
    club.machine("bob").attest(app, store.realisation(&part).unwrap().unwrap().outputs, None);
    drop(store);
    club.sandbox.write("action", app.to_string());

    club.ok(&format!(
        "job1 {PUSH} --archives all; bob push $DEST/alice; cd app; echo two >main.c; {COMMIT}
        job2 build --share; job2 {PUSH} --sources=public; alice watch --once; push alice"
    ));
    club
}

/// Returns the commands in backticks, without the word `assize`.
fn suggestions(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').filter_map(|part| part.strip_prefix("assize "))
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn hints_about_an_earlier_commit_lead_to_its_liar() {
    let club = disputed();
    let mut open = vec!["fetch -f app app --commit=HEAD~1".to_owned(), "audit list".into()];
    let mut seen = BTreeSet::new();
    while let Some(command) = open.pop() {
        if command.starts_with("trust remove") || !seen.insert(command.clone()) {
            continue;
        }

        let said = club.ok(&format!("dave {command} {ANSWERS}"));
        said.has("bob");
        open.extend(suggestions(&said.text).map(String::from));
    }

    for audit in ["reproduce", "diff", "show"] {
        assert!(
            seen.iter().any(|command| command.starts_with(&format!("audit {audit}"))),
            "{seen:?}"
        );
    }
    club.ok("dave audit reproduce -f app app --commit=HEAD~1").has("✘ bob");
    club.ok("dave audit reproduce -f app app").lacks("bob");
}

fn messages(path: &Path) -> String {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().map(|entry| messages(&entry.unwrap().path())).collect();
    }
    let text = fs::read_to_string(path).unwrap();
    text.lines().filter(|line| !line.trim_start().starts_with("//")).collect()
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn each_suggestion_in_the_sources_works() {
    let club = disputed();
    club.ok("erin node start; erin -q peer invite >ticket; erin node stop; cd app; git checkout -q HEAD~1; dave audit reproduce");

    let text = String::from_iter(SOURCES.map(|source| messages(&repository().join(source))));
    let commands = BTreeSet::from_iter(suggestions(&text));
    assert!(commands.len() > 15, "{commands:?}");

    for (number, command) in commands.into_iter().enumerate() {
        let words = command.split(' ').map(|word| match word {
            "{action}" | "{}" => "$(cat ../action)",
            "{key}" => "$(alice key show)",
            "{name}" => "bob",
            "ATTR" => "app",
            "FILE" | "report.html" => "../written",
            "NAME" => "erin",
            "TICKET" => "$(grep -om1 'peer:[a-z2-7]*' ../ticket)",
            word => word,
        });
        let line = Vec::from_iter(words).join(" ");
        // A background process of the previous command may still write to that command's store.
        let user = format!("user{number}");
        club.ok(&format!("rm -rf written; cp -a dave {user}; cd app; as {user} {line} {ANSWERS}; as {user} node stop || true"));
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn jobs_key_is_replaced_as_the_guide_and_the_hint_say() {
    let club = team();
    let guide = fs::read_to_string(repository().join("docs/guides/ci.md")).unwrap();
    let documented =
        guide.lines().find(|line| line.starts_with("assize group change --remove ci")).unwrap();
    let command = documented.replace("../mirror", "$DEST/ci").replace("../new.key", "new.key");
    club.ok(&format!("export ASSIZE_HOME=$TOP/alice; {command} --yes --push $DEST/alice; bob join --yes; bob push $DEST/alice"));
    club.ok("job2 build -f app --share; job2 push $DEST/ci --key-file new.key --sources=public
        alice watch --once; push alice; dave fetch -f app app");

    let refused = club.exits(12, "alice group change --member ci=$(job3 key show) --yes");
    let hinted = suggestions(&refused.text).next().unwrap();
    club.ok(&format!("alice {hinted} --yes; alice group show | grep $(job3 key show)"));
}
