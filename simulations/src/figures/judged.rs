//! Figures that show the verdicts on packages when some attesters lie or share a bug. Rosters,
//! packages and votes are generated from a seed. The verdicts are computed by the same code as in
//! real nodes.

use std::collections::BTreeMap;

use protocol::{
    execution_proof::ExecutionProof,
    id::ActionId,
    key::{AttesterKey, SigningKey},
    name::Name,
    output::Outputs,
    statement::Platform,
};
use serde_json::{Value, json};
use trust::{
    key_status::KeyStatuses,
    ledger::{ActionClaim, ClaimedResult, Voters},
    policy::Policy,
    roster::{Attester, Roster},
    verdict::{Outcome, decide},
};

use super::Extent;
use crate::{
    builds::outputs,
    judge::VERDICT_TIME,
    plot::{Line, Panel, Plot, Unit},
    seed::Seed,
};

/// Number of attesters in the roster. Each has its own operator.
const ATTESTERS: usize = 20;

/// The positions on the horizontal axis, as percentages of the attesters in the roster.
const SHARES: [usize; 11] = [0, 10, 20, 30, 40, 50, 60, 70, 80, 90, 100];

/// A roster of attesters, and their keys.
struct TestRoster {
    roster: Roster,
    voters: Voters,
    keys: Vec<AttesterKey>,
}

/// Number of packages for each outcome.
#[derive(Debug, Clone, Copy, Default)]
struct Outcomes {
    wrong: u64,
    not_accepted: u64,
    total: u64,
}

impl TestRoster {
    fn new() -> Self {
        let (mut roster, mut keys) = (Roster::default(), Vec::new());
        for n in 0..ATTESTERS {
            let mut secret = [7; 32];
            secret[0] = n as u8;
            let key = AttesterKey::from_signing_key(&SigningKey::from_bytes(&secret));
            let name = |role: &str| Name::new(format!("{role}-{n}")).expect("the name is valid");
            let attester = Attester { operator: Some(name("operator")), ..Attester::new(key) };
            roster.add(name("attester"), attester).expect("names and keys are unique");
            keys.push(key);
        }
        let voters = Voters::new(&roster, None, &KeyStatuses::default(), VERDICT_TIME);
        Self { roster, voters, keys }
    }

    fn policy(&self, policy: &Value) -> Policy {
        Policy::compile(policy, &self.roster, VERDICT_TIME)
            .expect("the policy of a figure is valid")
    }

    /// Judges a number of packages. Each attester attests a package with a probability of
    /// `attest_share` thousandths. `wrong` selects the attesters with wrong outputs. They all
    /// attest the same wrong outputs, because they collude or share a bug. `engine` selects the
    /// attesters that use the first of two engines.
    fn judge_packages(
        &self,
        policy: &Policy,
        packages: u64,
        attest_share: u64,
        seed: &Seed,
        wrong: impl Fn(&[usize], usize) -> bool,
        engine: impl Fn(&[usize], usize) -> bool,
    ) -> Outcomes {
        let package = Name::new("package").expect("`package` is a valid name");
        let view = policy.for_package(&package);
        let mut outcomes = Outcomes::default();
        for n in 0..packages {
            let mut seed = seed.for_purpose(n);
            let action = ActionId::from_bytes(seed.bytes());
            let (truth, lie) = (outputs(&action, ""), outputs(&action, " and a lie"));
            // The roster in random order. `wrong` and `engine` select attesters by their position
            // in this order.
            let mut order: Vec<usize> = (0..ATTESTERS).collect();
            seed.shuffle(&mut order);
            let mut records = Vec::new();
            for (index, attester) in self.keys.iter().enumerate() {
                let attested: &Outputs = if wrong(&order, index) { &lie } else { &truth };
                let name = |text: &str| Name::new(text).expect("the name is valid");
                let platform = Platform {
                    engine: name(if engine(&order, index) { "one" } else { "other" }),
                    arch: name(if index % 2 == 0 { "x86_64" } else { "aarch64" }),
                    os: name("linux"),
                };
                let proof = Some(ExecutionProof::from_bytes(seed.bytes()));
                let result = ClaimedResult::Built {
                    outputs: attested.clone(),
                    execution_proof: proof,
                    platform,
                };
                if seed.chance(attest_share) {
                    records.push(ActionClaim { action, attester: *attester, seq: n, result });
                }
            }
            outcomes.total += 1;
            match decide(&self.voters.claims(&action, None, records.iter(), None), &view) {
                Outcome::Accepted { outputs } => outcomes.wrong += u64::from(outputs != truth),
                Outcome::Pending | Outcome::Disputed | Outcome::Untrusted => {
                    outcomes.not_accepted += 1
                }
            }
        }
        outcomes
    }
}

/// Returns `true` if an attester is in the first `percent` percent of `order`.
fn is_in_first(order: &[usize], index: usize, percent: usize) -> bool {
    order[..ATTESTERS * percent / 100].contains(&index)
}

/// Plots the verdicts for different proportions of liars and several policies. All liars attest the
/// same outputs.
pub(super) fn liars(extent: Extent) -> Plot {
    let roster = TestRoster::new();
    let policies = ["one", "majority", "two-thirds", "strict"]
        .map(|preset| (preset, json!({ "preset": preset })));
    let mut policies = BTreeMap::from(policies.map(|(name, policy)| (name.to_owned(), policy)));
    policies.insert("3 of 20".into(), json!({ "rule": { "atLeast": 3, "of": "everyone" } }));
    let even = |_: &[usize], index: usize| index % 4 < 2;
    panels(
        "Verdicts when some builders tell the same lie, and 9 of 10 attest",
        "of 20 builders lie",
        &policies,
        |policy, percent| {
            let packages = extent.select(20, 2000);
            roster.judge_packages(
                &roster.policy(policy),
                packages,
                900,
                &Seed(1),
                |order, index| is_in_first(order, index, percent),
                even,
            )
        },
    )
}

/// Plots the benefit of using two engines when one of them builds a package incorrectly.
pub(super) fn diversity(extent: Extent) -> Plot {
    let roster = TestRoster::new();
    let two = |distinct: Value| json!({ "rule": { "atLeast": 2, "of": "everyone", "distinct": distinct } });
    let policies = BTreeMap::from([
        ("2 of 20".to_owned(), json!({ "rule": { "atLeast": 2, "of": "everyone" } })),
        ("2 of 20, two architectures".to_owned(), two(json!(["arch"]))),
        ("2 of 20, two engines".to_owned(), two(json!(["engine"]))),
        ("4 of 20".to_owned(), json!({ "rule": { "atLeast": 4, "of": "everyone" } })),
    ]);
    panels(
        "Verdicts when one of two engines is wrong, and 1 of 4 builders attests",
        "of 20 builders run the wrong engine",
        &policies,
        |policy, percent| {
            let packages = extent.select(20, 2000);
            let runs = |order: &[usize], index: usize| is_in_first(order, index, percent);
            roster.judge_packages(&roster.policy(policy), packages, 250, &Seed(2), runs, runs)
        },
    )
}

/// Creates two panels: one for accepted packages with wrong outputs, and one for packages that are
/// not accepted.
fn panels(
    title: &'static str,
    x_label: &'static str,
    policies: &BTreeMap<String, Value>,
    judge: impl Fn(&Value, usize) -> Outcomes,
) -> Plot {
    let (mut wrong, mut not_accepted) = (Vec::new(), Vec::new());
    for (name, policy) in policies {
        let all: Vec<_> = SHARES.iter().map(|percent| judge(policy, *percent)).collect();
        let line = |of: fn(&Outcomes) -> u64| {
            let share = |outcomes: &Outcomes| Some(of(outcomes) * 1000 / outcomes.total.max(1));
            Line { name: name.clone(), values: all.iter().map(share).collect() }
        };
        wrong.push(line(|outcomes| outcomes.wrong));
        not_accepted.push(line(|outcomes| outcomes.not_accepted));
    }
    let places: Vec<_> = SHARES.iter().map(|percent| format!("{percent} %")).collect();
    let panel = |counts, lines| Panel {
        y_label: counts,
        unit: Unit::Share,
        x_label,
        positions: places.clone(),
        lines,
    };
    Plot {
        title,
        panels: vec![panel("accepted, but wrong", wrong), panel("not accepted", not_accepted)],
    }
}
