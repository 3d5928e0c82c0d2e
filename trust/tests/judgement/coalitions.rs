//! Compares the search for the smallest coalition with an exhaustive search.

use std::{
    assert_matches,
    collections::{BTreeMap, BTreeSet},
};

use proptest::prelude::*;
use protocol::{
    derivation::{Build, Derivation, Fetch, Input, Limits, Recipe, Step},
    id::NarHash,
    name::{GuestPath, Name},
    sri::{Algorithm, Sri},
};
use serde_json::{Value, json};
use trust::{
    coalition::{Exposure, executed_files, voter_impacts, weakest_package, who_can_fool},
    policy::Policy,
    verdict::Outcome,
};

use crate::support::{Case, Feed, NOW, cases, equivocation, name, roster};

/// Returns the operators of the smallest coalition, such as `a b`, or `-` if there is none.
fn smallest_coalition(attesters: &str, policy: Value) -> String {
    let policy = Policy::compile(&policy, &roster(attesters), NOW).unwrap();
    operators_text(&who_can_fool(&policy.for_package(&name("lua")), &BTreeMap::new()))
}

fn operators_text(exposure: &Exposure) -> String {
    match exposure {
        Exposure::Nobody => "-".into(),
        Exposure::Coalition { operators, smallest, .. } => {
            assert!(smallest);
            operators.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(" ")
        }
    }
}

#[test]
fn smallest_coalition_of_small_policies_is_found() {
    assert_eq!(smallest_coalition("a, b", json!("local-only")), "-");
    assert_eq!(smallest_coalition("a, b", json!("one")), "a");
    assert_eq!(smallest_coalition("a, b mine", json!("solo")), "b");
    assert_eq!(smallest_coalition("a, b", json!("majority")), "a b");
    assert_eq!(smallest_coalition("a", json!("majority")), "-", "`self` never lies");
    assert_eq!(smallest_coalition("", json!("majority")), "-");
    assert_eq!(smallest_coalition("a, b, c, d", json!("majority")), "a b c");
    let two = |of: Value| json!({ "rule": { "atLeast": 2, "of": of } });
    assert_eq!(smallest_coalition("a, b, c", two(json!(["a", "b", "self"]))), "a b");
    assert_eq!(smallest_coalition("a g, b g, c", two(json!(["g", "c"]))), "a c");
    assert_eq!(smallest_coalition("a, b until=1, c", two(json!("everyone"))), "a c");
    assert_eq!(smallest_coalition("a, b until=1", two(json!("everyone"))), "-");
}

/// All of an operator's keys count as one party. Requiring different platforms does not stop liars,
/// because they can report any platform.
#[test]
fn distinct_operators_help_but_distinct_platforms_do_not() {
    let people = "a op=x, b op=x, c op=y, d op=z";
    let rule = |need: usize, distinct: Value| json!({ "rule": { "atLeast": need, "of": "everyone", "distinct": distinct } });
    assert_eq!(
        smallest_coalition(people, json!({ "rule": { "atLeast": 2, "of": "everyone" } })),
        "x"
    );
    assert_eq!(
        smallest_coalition(people, json!({ "rule": { "atLeast": 3, "of": "everyone" } })),
        "x y"
    );
    assert_eq!(
        smallest_coalition(
            "a op=x, b op=y, c op=y",
            json!({ "rule": { "atLeast": 2, "of": "everyone" } })
        ),
        "y"
    );
    assert_eq!(smallest_coalition(people, rule(2, json!("operator"))), "x y");
    assert_eq!(smallest_coalition(people, rule(2, json!(["arch", "os", "engine"]))), "x");
    assert_eq!(smallest_coalition(people, rule(3, json!("arch"))), "x y");
    assert_eq!(smallest_coalition(people, json!("strict")), "x y z");
    let policy = Policy::compile(&rule(3, json!("arch")), &roster(people), NOW).unwrap();
    let exposure = who_can_fool(&policy.for_package(&name("lua")), &BTreeMap::new());
    let Exposure::Coalition { voters, .. } = &exposure else { panic!("{exposure:?}") };
    assert_eq!(voters, &["a", "b", "c"].map(name).into());
    assert_eq!((exposure.size(), Exposure::Nobody.size()), (Some(2), None));
}

/// No coalition can deceive this machine about actions that it verifies itself.
#[test]
fn required_verification_prevents_coalitions() {
    assert_eq!(
        smallest_coalition("a, b", json!({ "preset": "one", "executionProof": "verified" })),
        "-"
    );
    assert_eq!(
        smallest_coalition("a, b", json!({ "preset": "one", "executionProof": "present" })),
        "a"
    );
}

#[test]
fn ineligible_voters_are_in_no_coalition() {
    let (mut one, mut other) = (Feed::new("a"), Feed::new("a"));
    let proof = equivocation(&one.built(1, '1'), &other.built(1, '2'));
    let case = Case::new("a, b", json!("one"), "").with(proof);
    let policy = Policy::compile(&case.policy, &case.roster, NOW).unwrap();
    let exposure = who_can_fool(&policy.for_package(&name("lua")), case.voters().ineligible());
    assert_eq!(operators_text(&exposure), "b");
}

#[test]
fn package_with_smallest_coalition_is_found() {
    let policy = json!({
        "rule": { "atLeast": 3, "of": "everyone" },
        "overrides": [
            { "package": "data", "rule": "c" },
            { "package": "icons", "rule": "b" },
            { "package": "mine", "rule": "self" },
        ],
    });
    let policy = Policy::compile(&policy, &roster("a, b, c, d"), NOW).unwrap();
    let weakest = |packages: &[&str]| {
        let packages: Vec<_> = packages.iter().map(|package| name(package)).collect();
        weakest_package(&policy, &packages, &BTreeMap::new())
            .map(|(package, exposure)| format!("{package}: {}", operators_text(&exposure)))
    };
    assert_eq!(
        weakest(&["lua", "data", "icons"]).as_deref(),
        Some("data: c"),
        "the first of several with the same size"
    );
    assert_eq!(weakest(&["mine", "lua"]).as_deref(), Some("lua: a b c"));
    assert_eq!(weakest(&["mine"]), None);
    assert_eq!(weakest(&[]), None);
}

/// The result is exact even if there are too many subsets to try, as long as many operators are
/// interchangeable.
#[test]
fn large_roster_of_similar_operators_has_exact_result() {
    let people: Vec<_> = (0..300).map(|n| format!("p{n} g{}", n % 3)).collect();
    let policy = json!({ "rule": { "atLeast": "all", "of": [
        { "atLeast": "two-thirds", "of": "everyone" },
        { "atLeast": "majority", "of": "g1" },
        { "atLeast": "all", "of": "g2" },
    ] } });
    let policy = Policy::compile(&policy, &roster(&people.join(",")), NOW).unwrap();
    let exposure = who_can_fool(&policy.for_package(&name("lua")), &BTreeMap::new());
    assert_matches!(exposure, Exposure::Coalition { smallest: true, .. });
    assert_eq!(exposure.size(), Some(201));
}

/// If no two operators are interchangeable and the search would take too long, the search stops
/// early and marks its result as an upper bound.
#[test]
fn interrupted_search_returns_upper_bound() {
    // The rule requires one voter from each of 300 pairs, which is the vertex cover problem.
    let people: Vec<_> = (0..100).map(|n| format!("p{n}")).collect();
    let pair = |n: usize, by: usize| json!({ "atLeast": 1, "of": [format!("p{n}"), format!("p{}", (n * by + 7) % 100)] });
    let pairs: Vec<_> = (0..100).flat_map(|n| [pair(n, 3), pair(n, 11), pair(n, 57)]).collect();
    let pairs = pairs.into_iter().collect::<Vec<_>>();
    let halves: Vec<_> =
        pairs.chunks(150).map(|half| json!({ "atLeast": "all", "of": half })).collect();
    let policy = json!({ "rule": { "atLeast": "all", "of": halves } });
    let policy = Policy::compile(&policy, &roster(&people.join(",")), NOW).unwrap();
    let exposure = who_can_fool(&policy.for_package(&name("lua")), &BTreeMap::new());
    let Exposure::Coalition { operators, smallest, .. } = exposure else { panic!() };
    assert!(!smallest && operators.len() < 100 && operators.len() > 20, "{}", operators.len());
}

/// Checks that a fetched file is reported if a build runs a program that comes from that file. The
/// build's other inputs are not reported.
#[test]
fn files_of_executed_programs_are_found() {
    let fetch = |location: &str| {
        Derivation::fetch(Fetch {
            name: name("file"),
            locations: vec![location.into()],
            sri: Sri::new(Algorithm::Sha256, vec![7; 32]).unwrap(),
            executable: false,
        })
        .unwrap()
    };
    let (compiler, source, data) = (fetch("npm:cc@1"), fetch("crate:lua@5"), fetch("npm:data@1"));
    let output = |of: &Derivation| Input::Output { derivation: of.id(), output: Name::out() };
    let build = |build_name: &str, steps: &[&str], inputs: &[(&str, Input)]| {
        let step = |run: &&str| Step {
            run: GuestPath::new(*run).unwrap(),
            args: vec![],
            stdin: None,
            stdout: None,
            cwd: None,
        };
        let recipe = Recipe {
            abi: Default::default(),
            steps: steps.iter().map(step).collect(),
            env: BTreeMap::new(),
            stdin: "{}".into(),
            outputs: BTreeSet::from([Name::out()]),
            executable: BTreeSet::new(),
        };
        let inputs = inputs.iter().map(|(to, input)| (name(to), input.clone())).collect();
        let limits = Limits::default();
        Derivation::build(Build { name: name(build_name), recipe, inputs, limits }).unwrap()
    };
    let tool = ("tool", Input::Nar(NarHash::from_bytes([1; 32])));
    let unpacked = build("cc", &["/in/tool"], &[tool, ("from", output(&compiler))]);
    let inputs = [("cc", output(&unpacked)), ("src", output(&source))];
    let lua = build("lua", &["/in/cc/bin/cc.wasm"], &inputs);
    let inputs = [("lua", output(&lua)), ("data", output(&data))];
    let table = build("table", &["/in/lua"], &inputs);
    let generated = build(
        "generated",
        &["/in/cc", "/build/a.wasm"],
        &[inputs[1].clone(), ("cc", output(&unpacked))],
    );
    let found = |of: &[&Derivation]| {
        let all: BTreeMap<_, _> = of.iter().map(|d| (d.id(), (*d).clone())).collect();
        let locations = executed_files(&all).into_iter().flat_map(|file| file.locations.clone());
        locations.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(found(&[&compiler, &unpacked]), "");
    assert_eq!(found(&[&compiler, &unpacked, &source, &lua]), "npm:cc@1");
    let all = [&compiler, &unpacked, &source, &lua, &data, &table];
    assert_eq!(found(&all), "crate:lua@5 npm:cc@1", "the source code of `lua` runs, too");
    // A program generated by an earlier step may be derived from any input.
    assert_eq!(found(&[&compiler, &unpacked, &data, &generated]), "npm:cc@1 npm:data@1");
}

#[test]
fn voter_impacts_list_actions_that_depend_on_voter() {
    let impacts = |policy: Value, who: &str, says: &[&str]| {
        let people = "a, b, c";
        let policy = Policy::compile(&policy, &roster(people), NOW).unwrap();
        let claims: Vec<_> =
            says.iter().map(|says| Case::new(people, json!(null), says).claims()).collect();
        let view = policy.for_package(&name("lua"));
        let blasts = voter_impacts(&name(who), claims.iter().map(|claims| (claims, view)));
        let outcome = |outcome: &Outcome| match outcome {
            Outcome::Accepted { outputs } => {
                let digit = crate::support::digit(outputs);
                if digit.is_control() { "?".into() } else { digit.to_string() }
            }
            Outcome::Pending => "pending".into(),
            Outcome::Disputed => "disputed".into(),
            Outcome::Untrusted => "untrusted".into(),
        };
        let describe = |blast: &trust::coalition::VoterImpact| {
            let (now, absent, wrong) =
                (outcome(&blast.now), outcome(&blast.absent), outcome(&blast.wrong));
            format!("{}: {now} {absent} {wrong}", blast.index)
        };
        blasts.iter().map(describe).collect::<Vec<_>>().join("; ")
    };
    let two = |dissent: &str| json!({ "rule": { "atLeast": 2, "of": ["a", "b", "c"] }, "dissent": dissent });
    let says = ["a:1 b:1", "b:1 c:1", "a:1 b:1 c:1", "a:1", ""];
    assert_eq!(impacts(two("alarm"), "a", &says), "0: 1 pending pending");
    assert_eq!(
        impacts(two("hold"), "a", &says),
        "0: 1 pending disputed; 1: 1 1 disputed; 2: 1 1 disputed",
        "with `hold`, one voter can block every action"
    );
    assert_eq!(impacts(json!({ "rule": "a" }), "a", &["a:1"]), "0: 1 untrusted ?");
    assert_eq!(impacts(json!({ "rule": "a" }), "a", &["a:\0"]), "0: ? untrusted ?");
    // The outputs of the hypothetical wrong vote never match those of an existing vote.
    assert_eq!(impacts(two("alarm"), "a", &["a:1 b:\0 c:1"]), "0: 1 pending disputed");
    assert_eq!(impacts(two("alarm"), "a", &["a:1 b:\u{1} c:1"]), "0: 1 pending disputed");
    // A voter that cannot vote has no influence.
    let policy = json!({ "rule": "b", "dissent": "hold" });
    let policy = Policy::compile(&policy, &roster("a, b, c"), NOW).unwrap();
    let case = Case::new("a, b, c", json!(null), "b:1").with(Feed::new("a").revoke(0));
    let claims = case.claims();
    let impacts_of =
        |who: &str| voter_impacts(&name(who), [(&claims, policy.for_package(&name("lua")))]).len();
    assert_eq!((impacts_of("a"), impacts_of("c")), (0, 1));
    // Without this voter, the outputs would be accepted.
    assert_eq!(impacts(two("hold"), "c", &["a:1 b:1 c:2"]), "0: disputed 1 disputed");
}

proptest! {
    #![proptest_config(cases(1_000))]

    /// Checks that the returned coalition is sufficient, and that no smaller coalition is. The test
    /// tries every set of operators and judges their votes.
    #[test]
    fn coalition_is_sufficient_and_smallest(
        operators in prop::collection::vec(0..4usize, 5),
        groups in prop::collection::vec(prop::bool::ANY, 5),
        needs in prop::collection::vec(1..4usize, 3),
        distinct in prop::bool::ANY,
    ) {
        let names = ["a", "b", "c", "d", "e"];
        let attester = |n: usize| {
            let group = if groups[n] || n < 2 { "g" } else { "" };
            format!("{} {group} op=o{}", names[n], operators[n])
        };
        let attesters = (0..5).map(attester).collect::<Vec<_>>().join(",");
        let mut of_everyone = json!({ "atLeast": needs[0], "of": "everyone" });
        if distinct {
            of_everyone["distinct"] = json!(["operator", "arch"]);
        }
        let of = json!([of_everyone, { "atLeast": needs[1].min(2), "of": "g" }, { "atLeast": 2, "of": ["c", "d", "g"] }]);
        let rule = json!({ "atLeast": if needs[2] == 1 { json!(1) } else { json!("all") }, "of": of });
        let Ok(policy) = Policy::compile(&json!({ "rule": rule }), &roster(&attesters), NOW) else { return Ok(()) };
        let view = policy.for_package(&name("lua"));
        let is_sufficient = |chosen: &BTreeSet<String>| {
            let wrong_claim = |n: usize| {
                let lies = chosen.contains(&format!("o{}", operators[n]));
                if lies { format!("{}:1@arch{n}", names[n]) } else { String::new() }
            };
            let says = (0..5).map(wrong_claim).collect::<Vec<_>>().join(" ");
            let claims = Case::new(&attesters, json!(null), &says).claims();
            trust::verdict::judge(&claims, &view).accepted().is_some()
        };
        let all: Vec<String> = operators.iter().map(|n| format!("o{n}")).collect::<BTreeSet<_>>().into_iter().collect();
        let least = (0..1usize << all.len())
            .map(|bits| (0..all.len()).filter(|n| bits >> n & 1 == 1).map(|n| all[n].clone()).collect())
            .filter(is_sufficient)
            .map(|chosen: BTreeSet<String>| chosen.len())
            .min();
        let exposure = who_can_fool(&view, &BTreeMap::new());
        prop_assert_eq!(exposure.size(), least);
        if let Exposure::Coalition { operators, voters, smallest } = exposure {
            prop_assert!(smallest);
            prop_assert!(is_sufficient(&operators.iter().map(ToString::to_string).collect()));
            prop_assert!(voters.len() >= operators.len());
        }
    }
}
