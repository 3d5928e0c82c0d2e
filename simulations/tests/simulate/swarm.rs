use simulations::swarm;

#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn ten_thousand_nodes_outlive_their_listed_servers() {
    let outcome = swarm::run(10_000, 0, 0);
    assert!(outcome.behind_routers > 8000 && outcome.departures > 2000, "{outcome}");
    assert!(outcome.is_success() && outcome.online > 8000, "{outcome}");
    assert!(outcome.executions.is_some_and(|count| count <= 72), "{outcome}");
}

#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn members_cover_for_a_minority_but_not_for_a_majority() {
    for seed in 0..12 {
        let absent = seed as usize % 4;
        let outcome = swarm::run(300, absent, seed);
        if absent < 3 {
            assert!(outcome.is_success(), "seed {seed}: {outcome}");
            assert!(outcome.executions.is_some_and(|count| count <= 72), "seed {seed}: {outcome}");
        } else {
            assert_eq!((outcome.informed, outcome.executions), (0, None));
        }
    }
}
