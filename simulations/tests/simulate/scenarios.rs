use std::{assert_matches, env, ops::Range, thread};

use simulations::{
    invariants::Violation,
    scenario::{BuilderKind, Scenario},
    trace::Trace,
    world::{Report, World},
};

use super::{all_scenarios, read_scenario};

/// Number of seeds for the mixed scenario. Running them takes a minute and a half on one processor.
/// Set `SIMULATE_SEEDS=1000` to run more, or `SIMULATE_SEEDS=50000` before a release.
const MIXED_SEEDS: u64 = 400;

/// Number of seeds for each of the remaining scenarios.
const OTHER_SEEDS: u64 = 8;

/// Runs a scenario with several seeds on two threads. Panics if any seed fails.
#[track_caller]
fn assert_holds(name: &str, scenario: &Scenario, seeds: Range<u64>) -> Report {
    let half = |odd: u64| {
        let mut all = Report::default();
        for seed in seeds.clone().filter(|seed| seed % 2 == odd) {
            match World::new(scenario, seed, None, Trace::off()).run(None) {
                Ok(report) => all += report,
                Err(failure) => panic!(
                    "{name}, seed {seed}: {failure}: {}\nsimulate replay simulations/scenarios/{name}.toml {seed} --until {}",
                    failure.violation, failure.event
                ),
            }
        }
        all
    };
    thread::scope(|scope| {
        let other = scope.spawn(|| half(1));
        let mut all = half(0);
        all += other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        all
    })
}

#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn every_scenario_holds() {
    for (name, scenario) in all_scenarios().iter().filter(|(name, _)| name != "mixed") {
        let report = assert_holds(name, scenario, 0..OTHER_SEEDS);
        assert!(
            report.messages > 1000 && report.stored > 100,
            "{name}: hardly anything happened: {report:?}"
        );
    }
}

/// Simulates a world with 30 regular nodes, six hostile nodes, and faults of all kinds. Ten of the
/// regular nodes run builders, and four of these builders lie.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn mixed_scenario_holds() {
    let seeds = env::var("SIMULATE_SEEDS").ok().map_or(MIXED_SEEDS, |seeds| seeds.parse().unwrap());
    let mixed = read_scenario("mixed");
    assert!(mixed.nodes >= 30 && mixed.fault.len() >= 6 && mixed.hostile.len() >= 6);
    let report = assert_holds("mixed", &mixed, 0..seeds);
    // Liars are banned. Forged statements are verified only once, and all nodes share the result.
    assert!(report.banned > seeds && report.signatures > 0, "{report:?}");
}

/// In `rebuild_requests.toml`, actions are accepted only because rebuilds are requested. Without
/// the requests, they are never accepted.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn nothing_is_rebuilt_without_request() {
    let mut requests = read_scenario("rebuild_requests");
    requests.builder.retain(|builders| builders.kind != BuilderKind::Request);
    let failure = World::new(&requests, 1, None, Trace::off()).run(None).unwrap_err();
    assert_matches!(
        failure.violation,
        Violation::Stuck { accepted: 0, expected: 10, .. },
        "{failure:?}"
    );
}

/// The scenario `fooled.toml` has just enough liars to fool a node. Checks that no node accepts
/// wrong outputs when one liar is removed.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn one_liar_less_fools_no_node() {
    let mut fooled = read_scenario("fooled");
    fooled.builder[1].count -= 1;
    fooled.builder[0].count += 1;
    let failure = World::new(&fooled, 1, None, Trace::off()).run(None).unwrap_err();
    assert_eq!(
        failure.violation.to_string(),
        "no node accepted wrong outputs, although there are enough liars"
    );
}
