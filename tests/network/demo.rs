//! Tests that `assize demo` prints the expected results, deletes all of its files, and stops all of
//! its processes.

use tests::{Sandbox, manual, repository};

#[test]
fn readme_runs_nodes_publishes_fetches_and_audits() {
    let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    let readme = std::fs::read_to_string(repository().join("README.md")).expect("the README");
    let block =
        manual::blocks(&readme, "console").into_iter().find(|block| block.contains("node start"));
    let block = format!("```console\n{}```", block.expect("an example"));
    let mut directory = ".";
    // The last command stops the nodes, so it must also run after a failure.
    let mut failures = Vec::new();
    for command in manual::commands(&block, &[""]) {
        let output = sandbox.shell(&format!("cd {directory} && {}", command.line));
        directory = command.line.strip_prefix("cd ").unwrap_or(directory);
        if !command.matches(output.code, &output.out) {
            failures.push((command.line, output));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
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
    assert_shows("not counted: carol, entry 3: equivocated");
    assert_shows("not counted: bob, entry 3: copied the result: the execution proof is wrong");
    assert_shows("alice       4  honest");
    assert_eq!(output.err, "");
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
