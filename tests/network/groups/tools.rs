//! A team pins its tools.

use std::fs;

use tests::{manual, repository};

use super::{club::Club, servers::Host};

/// Dave has pinned `app` in `work`, and `clone` is a copy. The set also has `greedy`.
fn team() -> Club {
    let club = Club::new(Host::nginx(""));
    club.ok(r#"echo "+ { greedy: assize.package { name:: 'greedy', access:: { env: ['SECRET'] }, build:: $.app } }" >>set/build.jsonnet"#);
    club.found().ok("join dave; git init -q work; mkdir work/src; cd work/src; dave use app; cp -r .. $TOP/clone").has("app  1.0").lacks(" built");
    club
}

const NEWER: &str =
    "sed -i s/1.0/2.0/ set/build.jsonnet; change --packages set --delay 0s; push alice bob";

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn clone_gets_the_pinned_version_after_consent() {
    let club = team();
    club.ok(NEWER);
    let requests = club.host.log("access.log");
    club.exits(1, "cd clone/src; erin use").has("add `--yes` to join that group");
    club.exits(1, "cd clone/src; erin shell -- app");
    assert_eq!(club.host.log("access.log"), requests);
    club.exits(
        42,
        "cd clone/src; PATH=$(erin use --yes --path):$PATH; erin info app; erin why app; app",
    )
    .has("app 1.0")
    .has("bob: agrees")
    .lacks(" built");
    club.exits(1, "cd clone; dave use").has("`app` becomes a command");
    club.exits(102, "cd clone; sed -i 's/\"1.0\"/\"2.0\"/' assize-tools/app.json; erin use")
        .has("gives 1.0");
    club.ok("cd clone; erin use --update").has("app  2.0");
    club.ok("cd clone/src; erin list").has("this project pins app;");
    club.exits(1, "cd clone; erin use --forget; erin shell -- app").has("consent");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn accepted_tools_need_neither_mirrors_nor_fresh_members() {
    let club = team();
    club.ok("cd work; dave use greedy --yes; rm -r $DEST; dave store gc");
    for command in
        ["shell -- app", "shell app -- app", "run app", "use --remove greedy; dave shell -- app"]
    {
        club.exits(42, &format!("cd work/src; later=+40d; dave {command}")).lacks(" built");
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn hooks_activate_only_what_was_approved() {
    for (shell, start) in [
        ("bash", r#"eval "$(assize hook bash)""#),
        ("zsh -f", r#"eval "$(assize hook zsh)""#),
        ("fish -N", "assize hook fish | source"),
    ] {
        let club = team();
        let visit = |places: &str| {
            let steps = places.split(' ').map(|directory| {
                format!("cd $TOP/{directory} && sh -c 'app 2>/dev/null; echo {directory}: $?'\n")
            });
            club.sandbox.write("visit", format!("{start}\n{}", String::from_iter(steps)));
            club.ok(&format!("export TOP HOME=$TOP/home XDG_DATA_HOME=$TOP/home ASSIZE_HOME=$TOP/dave ASSIZE_CACHE=$TOP/dave; {shell} visit"))
        };
        visit("work/src set clone")
            .has("work/src: 42")
            .has("set: 127")
            .has("clone: 127")
            .has("run `assize use`");
        club.ok(&format!("{NEWER}; cd clone; bob use --update --yes; cp -r assize-tools* ../work"));
        visit("work").has("work: 42").lacks("assize use");
        club.ok("cd clone; bob use greedy --yes; cp -r assize-tools* ../work");
        visit("work").has("work: 127").has("run `assize use`");
        club.exits(1, "cd work; dave use").has("SECRET").lacks("`app`");
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn hooks_name_the_changes_of_a_checkout() {
    let club = team();
    club.ok(&format!("{NEWER}; cd work; dave use --update; dave use greedy --yes; cp -r . ../new"));
    for (shell, start) in [
        ("bash", r#"eval "$(assize hook bash)""#),
        ("zsh -f", r#"eval "$(assize hook zsh)""#),
        ("fish -N", "assize hook fish | source"),
    ] {
        let switch =
            |to| format!("rm -r assize-tools; cp -r ../{to}/assize-tools .; _assize_hook\n");
        let steps = [start, "\n", &switch("clone"), "_assize_hook\n", &switch("new"), "cd ..\n"];
        club.sandbox.write("visit", steps.concat());
        let said = club.ok(&format!("export HOME=$TOP/home XDG_DATA_HOME=$TOP/home ASSIZE_HOME=$TOP/dave ASSIZE_CACHE=$TOP/dave; cd work; {shell} ../visit"));
        assert_eq!(
            Vec::from_iter(said.text.lines().filter(|line| line.starts_with("assize:"))),
            [
                "assize: changed app 2.0 → 1.0",
                "assize: `greedy` is no longer pinned here",
                "assize: changed app 1.0 → 2.0"
            ],
            "{shell}"
        );
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn pinned_tool_reports_later_dissent() {
    let club = team();
    club.ok("change --member erin=$(erin key show); push alice; join erin");
    let action = club.ok("alice -q build app --json | jq -j .data[0].action");
    let other =
        protocol::output::Output { nar: protocol::id::NarHash::from_bytes([7; 32]), size: 200 };
    club.machine("erin").attest(
        action.text.parse().unwrap(),
        [(protocol::name::Name::out(), other)].into(),
        None,
    );
    club.ok("erin push $DEST/alice");
    for command in ["use", "shell -- true", "run app || true"] {
        club.ok(&format!("cd work; dave -q {command}")).has("`app` is disputed");
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn build_file_imports_the_set_of_the_group() {
    let club = team();
    club.sandbox.write("own/build.jsonnet", "{ shell:: { it: (import '@packages').greedy } }");
    club.exits(42, "cd own; dave add packages group; dave shell --yes -- greedy").lacks(" built");
    club.exits(42, "mkdir own/src; cd own/src; dave shell -- greedy").has("own/build.jsonnet");
    club.ok(&format!("{NEWER}; cd own; dave update packages")).has("→");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn commands_of_the_guide_work() {
    let club = team();
    club.ok("git init -q guide");
    let text = fs::read_to_string(repository().join("docs/guides/pin.md")).unwrap();
    let text = text.replace("jq", "app");
    for command in manual::commands(&text, &["dave", "erin"]) {
        let said = club.ok(&format!(
            "cd guide; export ASSIZE_HOME=$TOP/{}; {{ {}; }} 2>errors || ! cat errors",
            command.person, command.line
        ));
        assert!(command.matches(0, &said.text), "{command:?}\n{}", said.text);
    }
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn hooks_of_zsh_and_fish_follow_a_function_of_the_user() {
    let sandbox = tests::Sandbox::new(super::club::ASSIZE);
    sandbox.ok(["use", "numbers.numbers"]);
    for (shell, settings) in [
        ("zsh -f", r#"cd() { builtin cd "$@" && echo own; }; eval "$(assize hook zsh)""#),
        ("fish -N", "function cd; builtin cd $argv; and echo own; end; assize hook fish | source"),
    ] {
        let steps = "numbers cubes; cd .. && sh -c 'command -v numbers || echo none'";
        sandbox.write("visit", format!("{settings}\n{steps}\n"));
        let script = format!("HOME=$PWD XDG_DATA_HOME=$PWD {shell} visit");
        assert_eq!(sandbox.script(&script), "1 8 27 64\nown\nnone\n", "{shell}");
    }
}
