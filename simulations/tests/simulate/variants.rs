use simulations::{invariants::Violation, trace::Trace, variant::Variant, world::World};

use super::read_scenario;

/// Number of seeds within which a scenario must detect a bug.
const SEEDS: u64 = 10;

/// Checks that each deliberate bug is detected by a scenario and causes the expected violation.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn scenarios_detect_deliberate_bugs() {
    for variant in Variant::ALL {
        let (name, expected): (_, fn(&Violation) -> bool) = match variant {
            Variant::ThresholdOffByOne => ("quorum", |violation| {
                matches!(violation, Violation::Quorum { have: 3, need: 4, .. })
            }),
            Variant::EquivocatorCounts => {
                ("equivocators", |violation| matches!(violation, Violation::Equivocator { .. }))
            }
            Variant::RevokedCounts => {
                ("revocations", |violation| matches!(violation, Violation::Revoked { .. }))
            }
            Variant::FollowsNobodyNew => ("successions", |violation| {
                matches!(violation, Violation::Differ { .. } | Violation::Stuck { .. })
            }),
            Variant::NeverAsksAgain => ("partitions", |violation| {
                matches!(violation, Violation::Differ { .. } | Violation::Stuck { .. })
            }),
            Variant::RelaysEverything => {
                ("spammers", |violation| matches!(violation, Violation::Relayed { .. }))
            }
            Variant::SpeaksBeforeDisk => {
                ("crashes", |violation| matches!(violation, Violation::HonestEquivocator { .. }))
            }
            Variant::BelievesForgeries => ("spammers", |violation| {
                matches!(
                    violation,
                    Violation::HonestEquivocator { .. }
                        | Violation::Relayed { .. }
                        | Violation::Wrong { .. }
                )
            }),
        };
        let scenario = read_scenario(name);
        let run = |seed, variant| World::new(&scenario, seed, variant, Trace::off()).run(None);
        let noticed: Vec<_> =
            (0..SEEDS).filter_map(|seed| run(seed, Some(variant)).err()).collect();
        assert!(
            noticed.iter().any(|failure| expected(&failure.violation)),
            "{} is not detected by {name}: {noticed:?}",
            variant.name()
        );
        // Without the bug, the scenario passes.
        assert!((0..SEEDS).all(|seed| run(seed, None).is_ok()), "{name}");
    }
}
