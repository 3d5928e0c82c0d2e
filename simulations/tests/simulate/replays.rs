use std::thread;

use simulations::{trace::Trace, variant::Variant, world::World};

use super::{read_scenario, simulate};

fn trace(name: &str, seed: u64) -> Vec<u8> {
    let (scenario, mut lines) = (read_scenario(name), Vec::new());
    World::new(&scenario, seed, None, Trace::to(&mut lines, 0)).run(None).unwrap();
    lines
}

/// The same seed always gives the same trace, byte for byte, even in a different thread or process.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn same_seed_gives_same_trace() {
    for (name, seed) in [("mixed", 1), ("mixed", 2), ("crashes", 3), ("poisoners", 4)] {
        let first = trace(name, seed);
        let second = thread::scope(|scope| scope.spawn(|| trace(name, seed)).join().unwrap());
        assert!(first == second, "{name}, seed {seed}");
        assert_ne!(first, trace(name, seed + 1));
        let other_process =
            simulate(&["replay", &format!("simulations/scenarios/{name}.toml"), &seed.to_string()]);
        assert!(
            other_process.status.success() && other_process.stdout == first,
            "{name}, seed {seed}"
        );
    }
}

/// Checks that tracing does not change what happens in a world.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn tracing_does_not_change_world() {
    let (mixed, mut lines) = (read_scenario("mixed"), Vec::new());
    let traced = World::new(&mixed, 7, None, Trace::to(&mut lines, 0)).run(None);
    assert_eq!(traced, World::new(&mixed, 7, None, Trace::off()).run(None));
}

/// The command that is printed for a failed seed reproduces the failure at the same event.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn printed_command_repeats_failure() {
    let run = [
        "run",
        "simulations/scenarios/partitions.toml",
        "--seeds",
        "0..4",
        "--variant",
        "never-asks-again",
    ];
    let failed = simulate(&run);
    assert_eq!(failed.status.code(), Some(1));
    let output = String::from_utf8(failed.stdout).unwrap();
    let mut lines = output
        .lines()
        .filter(|line| line.starts_with("seed "))
        .zip(output.lines().filter_map(|line| line.strip_prefix("  simulate ")));
    let (failure, command) = lines.next().unwrap();
    let repeated = simulate(&command.split(' ').collect::<Vec<_>>());
    assert_eq!(repeated.status.code(), Some(1));
    let repeated_output = String::from_utf8(repeated.stdout).unwrap();
    let (_, expected) = failure.split_once(" fails: ").unwrap();
    assert_eq!(repeated_output.lines().last().unwrap(), expected);
}

/// `--from` and `--until` select part of the trace, but do not change it.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn from_and_until_select_part_of_trace() {
    let file = "simulations/scenarios/quorum.toml";
    let whole = String::from_utf8(trace("quorum", 5)).unwrap();
    let number = |line: &str| line.split_whitespace().next().unwrap().parse::<u64>().unwrap();
    let part: Vec<&str> =
        whole.lines().filter(|line| (100..=120).contains(&number(line))).collect();
    let stepped = simulate(&["replay", file, "5", "--from", "100", "--until", "120"]);
    let stepped = String::from_utf8(stepped.stdout).unwrap();
    let (lines, state) = stepped.split_at(stepped.find("\nn0 ").unwrap() + 1);
    assert_eq!(lines.lines().collect::<Vec<_>>(), part);
    assert_eq!(state.lines().count(), read_scenario("quorum").all_nodes());
}

#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn invalid_arguments_are_refused() {
    for (arguments, expected) in [
        (&["run", "nowhere.toml"][..], "cannot read `nowhere.toml`"),
        (&["run", "Cargo.toml"], "`Cargo.toml`: invalid scenario: TOML parse error"),
        (&["run", "x", "--seeds", "3..3"], "expected a range such as `0..100`"),
        (&["run", "x", "--variant", "good"], "threshold-off-by-one"),
    ] {
        let output = simulate(arguments);
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!((output.status.code(), output.stdout), (Some(2), vec![]));
        assert!(stderr.contains(expected), "{stderr}");
    }
    assert!(
        Variant::ALL.iter().all(|variant| Variant::from_name(variant.name()) == Some(*variant))
    );
}
