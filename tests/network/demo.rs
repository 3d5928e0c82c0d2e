//! Tests that `assize demo` prints the expected results, deletes all of its files, and stops all of
//! its processes.

use tests::Sandbox;

/// `tests/packages/set/` plays the same story with Lua, which needs clang.
#[test]
fn user_gets_a_program_by_quorum_and_the_audit_names_the_cheat() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    let story = sandbox.ok(["demo", "numbers.numbers", "--keep", "club", "--", "cubes"]);
    for text in [
        "alice and bob got the same bytes",
        "dave$ numbers cubes\n    1 8 27 64\n",
        "error: `numbers` is disputed; nothing was downloaded",
        "+++ out (carol)",
        "function ",
        "i32.sub",
        "carol: got a different result",
    ] {
        assert!(story.contains(text), "no `{text}`\n{story}");
    }
    assert!(
        story.lines().count() <= 28 && story.lines().all(|line| line.chars().count() <= 100),
        "{story}"
    );

    let builds = |name: &str| {
        sandbox.json(&["store", "ls", "--home", &format!("club/{name}")]).as_array().unwrap().len()
    };
    assert_eq!(["alice", "bob", "carol", "dave"].map(builds), [1, 1, 0, 0]);
}

#[test]
fn unsuitable_package_is_named() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    sandbox.fails(&["demo", "luaa"], 4, &["`luaa`"]);
    sandbox.fails(&["demo", "pandoc"], 2, &["`pandoc` is prebuilt"]);
}

#[test]
fn demo_prints_expected_results_and_cleans_up() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    let temp = tempfile::tempdir().expect("a directory");
    let mut command = sandbox.command(["demo"]);
    command.env("TMPDIR", temp.path());
    let output = tests::run_command(command);
    assert_eq!(output.code, 0, "{}{}", output.out, output.err);
    let lines: Vec<_> = output.out.lines().map(str::trim).collect();
    // All three builders get the same archive.
    let nar = lines.iter().find_map(|line| line.strip_prefix("alice  nar:")).expect("alice builds");
    let nar = nar.split(' ').next().expect("a hash");
    for builder in ["bob    nar:", "carol  nar:"] {
        let same = lines
            .iter()
            .any(|line| line.strip_prefix(builder).is_some_and(|rest| rest.starts_with(nar)));
        assert!(same, "{}", output.out);
    }
    let assert_shows =
        |text: &str| assert!(output.out.contains(text), "no `{text}`\n{}", output.out);
    assert_shows("joined club, version 1");
    assert_shows("✔ downloaded numbers");
    assert_shows(&format!("installed numbers  nar:{nar:.12}"));
    assert_shows("error: `squares` is disputed; nothing was downloaded");
    // The entries' numbers depend on when the nodes have signed their reports.
    for (member, reason) in
        [("carol", ": equivocated"), ("bob", ": copied the result: the execution proof is wrong")]
    {
        let begins = format!("not counted: {member}, entry ");
        assert!(
            lines.iter().any(|line| line.starts_with(&begins) && line.contains(reason)),
            "{}",
            output.out
        );
    }
    assert!(
        lines.iter().any(|line| line.starts_with("alice ") && line.contains("  honest: ")),
        "{}",
        output.out
    );
    let is_progress = |line: &str| line.contains(" working on ") || line.contains(" reading the ");
    assert!(output.err.lines().all(is_progress), "{}", output.err);
    // No files or processes are left.
    assert_eq!(std::fs::read_dir(temp.path()).expect("a directory").count(), 0);
    let belongs_to_demo = |process: &std::fs::DirEntry| {
        let command = std::fs::read(process.path().join("cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&command).contains(&*temp.path().to_string_lossy())
    };
    if let Ok(processes) = std::fs::read_dir("/proc") {
        assert_eq!(processes.flatten().filter(belongs_to_demo).count(), 0);
    }
    assert!(!sandbox.home().exists(), "the demo does not use the store of the user");
}
