//! The names, paths and logins that a group's user types.

use super::{club::Club, servers::Host};

/// The package `app` is also called `program`, and Dave has joined.
fn club() -> Club {
    let club = Club::new(Host::plain());
    club.ok("sed -i \"s/^  plan::/  program:: self.app,\\n  packageIndex:: { app: { aliases: ['program'] } },\\n&/\" set/build.jsonnet");
    club.found().ok("join dave; git init -q work");
    club
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn typed_name_becomes_a_command_and_upgrades_add_none() {
    let club = club();
    club.ok("echo '{ fullGraph: true }' >erin/config.jsonnet; join erin");
    for user in ["dave", "erin"] {
        club.ok(&format!("{user} install app; {user} upgrade; test ! -e {user}/bin/program"));
        club.exits(42, &format!("{user} install program; {user}/bin/program"));
        club.exits(42, &format!("{user}/bin/app"));
    }

    club.ok("new_version 2.0; change --packages set --delay 0s; push alice
        alice group build; bob group build; push alice bob");
    club.exits(42, "dave upgrade; dave/bin/program").has("1.0 → 2.0");
    club.ok("dave remove program; test ! -e dave/bin/program -a ! -e dave/bin/app");
    club.exits(42, "dave rollback; dave/bin/program");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn typed_name_of_a_pin_reaches_colleagues() {
    let club = club();
    club.ok("cd work; dave use app; dave use --update; ls assize-tools").lacks("program");
    club.exits(42, "cd work; dave use program --yes; dave shell -- program");
    club.ok("cd work; test $(cat assize-tools/program.command) = app; test ! -e assize-tools/program.json");

    club.exits(42, "cp -r work clone; cd clone; erin use --yes; erin shell -- program");
    club.ok("cd work; dave use --remove app; ls").lacks("program");
    club.ok("test ! -e work/assize-tools/program.command");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn all_names_are_checked_before_a_build() {
    let club = club();
    club.exits(4, "erin install -f set app absent").has("absent").lacks("built");
    club.ok("erin list").lacks("app");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn doubtful_path_is_refused_as_an_option_and_warned_of_in_a_file() {
    let club = club();
    club.ok("cd work; dave use app");

    for path in ["data/*.csv", "one,two", "~erin/notes"] {
        club.exits(2, &format!("cd work; dave allow app --read '{path}'")).has("does not exist");
    }
    club.ok(
        "cd work; dave allow app --project '--write=~/.cache/app'; cat assize-tools/access.txt",
    )
    .has("app write ~/.cache/app");
    club.ok("cd work; echo 'app read data/*.csv' >>assize-tools/access.txt; dave use --yes")
        .has("patterns are not expanded");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn approval_of_a_projects_own_directory_covers_its_worktrees() {
    club().ok("cd work; dave use app; mkdir templates; touch templates/page
        dave allow app --project --read templates; dave use --yes
        git add .; git -c user.name=tester -c user.email=tester@example.org commit -qm tools
        git worktree add -q ../feature; cd ../feature; dave use");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn two_logins_on_one_line_are_not_sent() {
    club()
        .ok("! ASSIZE_LOGINS=\"$URL/alice first $URL/bob second\" erin join \"$(cat link)\" -y")
        .has("ASSIZE_LOGINS")
        .lacks("second")
        .lacks("joined");
}
