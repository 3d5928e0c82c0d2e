//! Tests of the policy language.

use std::assert_matches;

use proptest::prelude::*;
use serde_json::{Value, json};
use trust::{
    limits,
    policy::{PackagePolicy, Policy, RuleSource},
    verdict::judge,
};

use crate::support::{Case, NOW, cases, check, digit, name, outcome_text, roster};

const ATTESTERS: &str =
    "alice friends, bob friends colleagues, carol colleagues, dave op=acme, erin op=acme";

fn compile(people: &str, policy: Value) -> Result<Policy, String> {
    Policy::compile(&policy, &roster(people), NOW).map_err(|error| error.to_string())
}

#[track_caller]
fn refused(policy: Value, expected: &str) {
    assert_eq!(compile(ATTESTERS, policy).unwrap_err(), expected);
}

fn rule(rule: Value) -> Value {
    json!({ "rule": rule })
}

fn notes(people: &str, policy: Value) -> String {
    let notes = compile(people, policy)
        .unwrap()
        .notes()
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>();
    notes.join("; ")
}

#[test]
fn presets_accept_documented_votes() {
    let three = "a mine, b, c";
    check(three, json!("local-only"), "a:1 b:1 c:1", "untrusted");
    check(three, json!("local-only"), "self:1", "accepted 1");
    check(three, json!("solo"), "b:1 c:1", "untrusted");
    check(three, json!("solo"), "a:1", "accepted 1");
    check(three, json!("one"), "c:1", "accepted 1");
    check(three, json!("one"), "self:1", "accepted 1");
    check(three, json!("majority"), "a:1 b:1", "pending");
    check(three, json!("majority"), "a:1 b:1 c:1", "accepted 1");
    check(three, json!("majority"), "a:1 b:1 self:1", "accepted 1");
    check("a, b", json!("majority"), "a:1 b:1", "accepted 1");
    check("a, b", json!("majority"), "a:1", "pending");
    check("a", json!("majority"), "a:1", "pending");
    check("a", json!("majority"), "a:1 self:1", "accepted 1");
    check("", json!("majority"), "self:1", "accepted 1");
    check("a, b, c, d, e", json!("two-thirds"), "a:1 b:1 c:1", "pending");
    check("a, b, c, d, e", json!("two-thirds"), "a:1 b:1 c:1 d:1", "accepted 1");
    check("", json!("two-thirds"), "self:1", "accepted 1");
    check("a", json!("two-thirds"), "self:1", "pending");
}

#[test]
fn strict_requires_different_operators_and_platforms() {
    let people = "a, b, c, d op=c, e op=c";
    let strict = |says| Case::new(people, json!("strict"), says).outcome();
    assert_eq!(strict("a:1+@arm/l/v1 b:1+@amd/l/v2 c:1+@amd/l/v2 d:1+@amd/l/v2"), "accepted 1");
    assert_eq!(strict("a:1+@amd/l/v1 b:1+@amd/l/v2 c:1+@amd/l/v2 d:1+@amd/l/v2"), "pending");
    assert_eq!(strict("a:1+@arm/l/v2 b:1+@amd/l/v2 c:1+@amd/l/v2 d:1+@amd/l/v2"), "pending");
    assert_eq!(strict("a:1+@arm/l/v1 e:1+@amd/l/v2 c:1+@amd/l/v2 d:1+@amd/l/v2"), "pending");
    assert_eq!(
        strict("a:1+@arm/l/v1 b:1+@amd/l/v2 c:1+@amd/l/v2"),
        "pending",
        "three of six voters are not enough"
    );
    assert_eq!(
        strict("a:1@arm/l/v1 b:1+@amd/l/v2 c:1+@amd/l/v2 d:1+@amd/l/v2"),
        "pending",
        "an execution proof is missing"
    );
    compile("a, b", json!("strict")).unwrap();
    let error = compile("a op=me, b op=me", json!("strict")).unwrap_err();
    assert_eq!(error, "policy: needs at least 3 operators, but its builders have only 2");
}

#[test]
fn dissent_holds_or_raises_alarm() {
    let with = |preset: &str, dissent: &str| json!({ "preset": preset, "dissent": dissent });
    let says = "a:1 b:1 c:2";
    for (policy, expected, alarm) in [
        (json!("majority"), "accepted 1", true),
        (with("majority", "ignore"), "accepted 1", false),
        (with("majority", "hold"), "disputed", false),
        (json!("two-thirds"), "disputed", false),
    ] {
        let case = Case::new("a, b, c", policy, &format!("{says} self:1"));
        let verdict = case.judge();
        assert_eq!((outcome_text(&verdict).as_str(), verdict.reasoning.alarm), (expected, alarm));
        assert_eq!(verdict.dissenters().map(|vote| vote.voter.as_str()).collect::<Vec<_>>(), ["c"]);
    }
    // Voters that the rule does not name can still dissent, and so can this machine.
    let two = |of: Value| json!({ "rule": { "atLeast": 2, "of": of }, "dissent": "hold" });
    check("a, b, c", two(json!(["a", "b"])), says, "disputed");
    check("a, b, c", two(json!(["a", "b"])), "a:1 b:1 self:2", "disputed");
    // Expired voters and unknown keys cannot dissent.
    check("a, b, c until=1", two(json!(["a", "b"])), says, "accepted 1");
    check("a, b", two(json!(["a", "b"])), says, "accepted 1");
    // Votes for the same outputs raise no alarm.
    assert!(!Case::new("a, b", json!("one"), "a:1 b:1").judge().reasoning.alarm);
}

/// No missing vote can break the tie, so there is no point in waiting.
#[test]
fn unreachable_threshold_is_disputed() {
    let two = json!({ "rule": { "atLeast": 2, "of": ["a", "b", "c"] } });
    check("a, b, c", two.clone(), "a:1 b:2", "pending");
    check("a, b, c", two.clone(), "a:1 b:2 c:3", "disputed");
    check("a, b, c until=1", two, "a:1 b:2", "disputed");
    check("a, b", json!({ "rule": { "atLeast": "all", "of": ["a", "b"] } }), "a:1 b:2", "disputed");
}

#[test]
fn votes_count_with_required_proof_only() {
    use protocol::execution_proof::{ExecutionProof, TranscriptHash};
    use trust::ledger::{CheckedProofs, ClaimedResult, Execution};

    let with = |rule: &str| json!({ "rule": "alice", "executionProof": rule });
    for (rule, says, expected) in [
        ("any", "alice:1", "accepted 1"),
        ("any", "alice:1+", "accepted 1"),
        ("present", "alice:1", "pending"),
        ("present", "alice:1+", "accepted 1"),
        ("known", "alice:1", "pending"),
        ("known", "alice:1+", "pending"),
        ("verified", "alice:1", "pending"),
        ("verified", "alice:1+", "pending"),
    ] {
        check("alice", with(rule), says, expected);
    }
    // This machine does not need proofs of its own executions.
    for rule in ["any", "present", "known", "verified"] {
        check("alice", json!({ "rule": "self", "executionProof": rule }), "self:1", "accepted 1");
    }
    // A vote without a sufficient proof still counts as dissent.
    let hold = json!({ "rule": { "atLeast": 1, "of": ["a"] }, "executionProof": "present", "dissent": "hold" });
    check("a, b", hold, "a:1+ b:2", "disputed");

    let transcript = TranscriptHash::from_bytes([5; 32]);
    let case = |digit: char, proof: ExecutionProof, policy: &str| {
        let mut case = Case::new("alice", with(policy), "alice:1+").with_own_execution(digit);
        case.own = case.own.map(|own| Execution { transcript: Some(transcript), ..own });
        let right =
            transcript.execution_proof(&crate::support::key("alice"), &crate::support::action(1));
        if let ClaimedResult::Built { execution_proof: said, .. } = &mut case.claims[0].result {
            *said = Some(if proof == ExecutionProof::from_bytes([1; 32]) { right } else { proof });
        }
        case
    };
    let (right, wrong) = (ExecutionProof::from_bytes([1; 32]), ExecutionProof::from_bytes([2; 32]));
    assert_eq!(case('1', right, "verified").outcome(), "accepted 1");
    for policy in ["any", "present", "known", "verified"] {
        let copied = case('1', wrong, policy);
        assert_eq!(copied.outcome(), "untrusted", "{policy}");
        assert!(copied.reasons()["alice"].contains(r#""wrongProof""#));
    }
    // A voter is known after one verified proof, unless another of its proofs was wrong.
    let judge_after_checks = |proofs: &[ExecutionProof]| {
        let mut checked = CheckedProofs::default();
        for proof in proofs {
            checked.add(&case('1', *proof, "any").claims());
        }
        let unchecked = Case::new("alice", with("known"), "alice:1+").with_checked_proofs(checked);
        (unchecked.outcome(), unchecked.votes())
    };
    let alone = "alice:1".to_owned();
    assert_eq!(judge_after_checks(&[]), ("pending".into(), alone.clone()));
    assert_eq!(judge_after_checks(&[right]), ("accepted 1".into(), alone.clone()));
    assert_eq!(judge_after_checks(&[wrong]), ("pending".into(), alone.clone()));
    assert_eq!(judge_after_checks(&[wrong, right]), ("pending".into(), alone));
    // A known voter still needs an execution proof for each vote.
    let mut checked = CheckedProofs::default();
    checked.add(&case('1', right, "any").claims());
    assert_eq!(
        Case::new("alice", with("known"), "alice:1").with_checked_proofs(checked).outcome(),
        "pending"
    );

    // If this machine got different outputs, it has a different transcript and cannot check the
    // proof.
    assert_eq!(case('2', wrong, "any").votes(), "alice:1 self:2");
    assert_eq!(case('2', wrong, "verified").outcome(), "disputed");
}

#[test]
fn rules_combine_names_groups_and_rules() {
    let policy = json!({
        "rules": {
            "core": { "atLeast": 2, "of": ["alice", "carol", "acme"] },
            "acme": { "atLeast": 1, "of": ["dave", "erin"] },
        },
        "rule": { "atLeast": "all", "of": ["core", "friends"] },
    });
    check(ATTESTERS, policy.clone(), "alice:1 carol:1", "accepted 1");
    check(ATTESTERS, policy.clone(), "erin:1 carol:1", "pending");
    check(ATTESTERS, policy.clone(), "erin:1 carol:1 bob:1", "accepted 1");
    check(ATTESTERS, policy.clone(), "erin:1 dave:1 bob:1", "pending");
    let verdict = Case::new(ATTESTERS, policy, "erin:1 dave:1 bob:1").judge();
    assert_eq!(verdict.reasoning.missing, ["alice", "carol"].map(name));
    let text = verdict.to_string();
    assert_eq!(text, "pending: needs 2 of 2: core, friends; has 1; no vote yet from alice, carol");
    // With `of: 'friends'`, each member of the group is an element. In a list, `friends` is a
    // single element, which any member can satisfy.
    check(ATTESTERS, rule(json!({ "atLeast": "all", "of": "friends" })), "alice:1", "pending");
    check(ATTESTERS, rule(json!({ "atLeast": "all", "of": ["friends"] })), "alice:1", "accepted 1");
    check(ATTESTERS, rule(json!("friends")), "bob:1", "accepted 1");
}

#[test]
fn distinct_requires_different_values() {
    let exactly = json!({ "atLeast": 2, "of": ["carol", "dave"], "distinct": "operator" });
    check(ATTESTERS, rule(exactly), "carol:1 dave:1", "accepted 1");
    let acme =
        |attribute: Value| rule(json!({ "atLeast": 2, "of": "everyone", "distinct": attribute }));
    check(ATTESTERS, acme(json!("operator")), "dave:1 erin:1", "pending");
    check(ATTESTERS, acme(json!("operator")), "dave:1 erin:1 alice:1", "accepted 1");
    let both = acme(json!(["arch", "engine"]));
    check(ATTESTERS, both.clone(), "alice:1@x/l/v1 bob:1@x/l/v2", "pending");
    check(ATTESTERS, both.clone(), "alice:1@x/l/v1 bob:1@y/l/v1", "pending");
    check(ATTESTERS, both, "alice:1@x/l/v1 bob:1@y/l/v1 carol:1@x/l/v2", "accepted 1");
    check(ATTESTERS, acme(json!("os")), "alice:1@x/linux/v bob:1@x/linux/v", "pending");
    check(ATTESTERS, acme(json!("os")), "alice:1@x/linux/v bob:1@x/macos/v", "accepted 1");
}

#[test]
fn package_uses_first_matching_override_and_exemption() {
    let policy = json!({
        "rule": { "atLeast": 2, "of": "everyone" },
        "dissent": "hold",
        "overrides": [
            { "package": "lua-*", "rule": "bob", "dissent": "ignore" },
            { "package": "lua*", "rule": "alice" },
            { "package": "gcc", "rule": "strict" },
        ],
        "exemptions": [
            { "package": "old", "rule": "alice", "until": "2020-01-01", "why": "over" },
            { "package": "zlib", "rule": "carol", "until": "2999-12-31", "why": "only she builds it" },
            { "package": "lua-5", "rule": "carol", "until": "2999-12-31", "why": "first" },
        ],
    });
    let policy = compile(ATTESTERS, policy).unwrap();
    let outcome = |package: &str, says: &str| {
        let claims = Case::new(ATTESTERS, Value::Null, says).claims();
        let view = policy.for_package(&name(package));
        (outcome_text(&judge(&claims, &view)), view.source())
    };
    assert_eq!(outcome("sqlite", "alice:1").0, "pending");
    assert_eq!(
        outcome("lua-cjson", "bob:1 alice:2").0,
        "accepted 1",
        "the override ignores dissent"
    );
    assert_eq!(
        outcome("lua", "alice:1 bob:2").0,
        "disputed",
        "the effect of dissent comes from the general part"
    );
    assert_eq!(outcome("lua", "alice:1").0, "accepted 1");
    assert_eq!(outcome("old", "alice:1"), ("pending".into(), RuleSource::Everything));
    let (zlib, because) = outcome("zlib", "carol:1");
    assert_eq!(zlib, "accepted 1");
    assert_matches!(because, RuleSource::Exemption { why, .. } if why == "only she builds it");
    // An exemption replaces only the rule. The effect of dissent still comes from the override.
    assert_eq!(outcome("lua-5", "carol:1 bob:2").0, "accepted 1");
    assert_eq!(policy.for_package(&name("gcc")).preset().map(|p| p.name()), Some("strict"));
    assert_matches!(outcome("gcc", "").1, RuleSource::Override { index: 2, .. });
    let notes: Vec<_> = policy.notes().iter().map(ToString::to_string).collect();
    assert_eq!(notes, ["policy.exemptions[0]: the exemption for `old` ended on 2020-01-01"]);
    assert_eq!(policy.package_policies().count(), 1 + 3 + 2);
    let exempt = policy.package_policies().last().unwrap();
    assert_eq!(exempt.overriding(), Some("lua-*"), "the override that applies to `lua-5`");
    assert_eq!(policy.package_policies().filter(|view| view.preset().is_some()).count(), 1);
}

proptest! {
    #![proptest_config(cases(1_000))]

    /// `who-can-fool-me` and `policy show` examine every part of a policy, so the list of parts
    /// must be complete.
    #[test]
    fn parts_include_the_policy_of_each_package(
        overrides in prop::collection::vec(("[ab*?]{1,3}", 0..3usize), 0..4),
        exemptions in prop::collection::vec("[ab*?]{1,3}", 0..4),
        package in "[ab]{1,4}",
    ) {
        let dissent = ["hold", "alarm", "ignore"];
        let overriding = |(pattern, n): &(String, usize)| {
            json!({ "package": pattern, "rule": "bob", "dissent": dissent[*n] })
        };
        let exemption = |pattern: &String| {
            json!({ "package": pattern, "rule": "carol", "until": "2999-12-31", "why": "a test" })
        };
        let policy = compile(ATTESTERS, json!({
            "rule": "alice",
            "overrides": overrides.iter().map(overriding).collect::<Vec<_>>(),
            "exemptions": exemptions.iter().map(exemption).collect::<Vec<_>>(),
        })).unwrap();
        let terms = |view: PackagePolicy<'_>| {
            let overriding = view.overriding().map(str::to_owned);
            (view.source(), overriding, view.rule().to_string(), view.dissent())
        };
        let applies = terms(policy.for_package(&name(&package)));
        prop_assert!(policy.package_policies().any(|view| terms(view) == applies), "{:?}", applies);
    }
}

#[test]
fn exemption_includes_its_last_day() {
    let policy = json!({
        "rule": "alice",
        "exemptions": [{ "package": "x", "rule": "bob", "until": "2027-01-15", "why": "a test" }],
    });
    // The exemption ends at 2027-01-16T00:00:00Z, which is the last of these times.
    for (now, lasts) in [(NOW, true), (1_800_057_599, true), (1_800_057_600, false)] {
        let policy = Policy::compile(&policy, &roster(ATTESTERS), now).unwrap();
        assert_eq!(policy.notes().is_empty(), lasts, "{now}");
    }
}

/// Each note appears once, whether or not the rule is a preset. The only note for an expired
/// exemption is the one that reports its expiry.
#[test]
fn exemptions_are_noted_once() {
    let noted = |people: &str, rule: &str, until: &str| {
        let exemption = json!({ "package": "x", "rule": rule, "until": until, "why": "a test" });
        notes(people, json!({ "preset": "local-only", "exemptions": [exemption] }))
    };
    let nobody = "`one` accepts only this machine's own builds, because the roster is empty";
    let expired = "cannot be met, because these builders have expired: a, b, c";
    let alone = "cannot be met without this machine's own build";
    let three = "a until=1, b until=1, c until=1";
    for (people, rule, note) in [
        ("", "one", format!("policy.exemptions[0].rule: {nobody}")),
        (three, "strict", format!("policy.exemptions[0].rule: {expired}")),
        ("", "self", format!("policy.exemptions[0].rule: {alone}")),
        ("", "local-only", String::new()),
    ] {
        assert_eq!(noted(people, rule, "2999-12-31"), note, "{rule}");
        let over = "policy.exemptions[0]: the exemption for `x` ended on 2020-01-01";
        assert_eq!(noted(people, rule, "2020-01-01"), over, "{rule}");
    }
}

#[test]
fn notes_describe_unreachable_rules() {
    assert_eq!(
        notes("", json!("majority")),
        "policy: `majority` accepts only this machine's own builds, because the roster is empty"
    );
    assert_eq!(
        notes("a", json!("majority")),
        "policy: `majority` accepts only this machine's own builds, because the roster has only one builder"
    );
    assert_eq!(notes("a, b", json!("majority")), "");
    assert_eq!(
        notes("", json!("one")),
        "policy: `one` accepts only this machine's own builds, because the roster is empty"
    );
    assert_eq!(notes("a", json!("one")), "");
    assert_eq!(
        notes("a", json!("solo")),
        "policy: `solo` accepts only this machine's own builds, because the group `mine` is empty"
    );
    assert_eq!(notes("a mine", json!("solo")), "");
    assert_eq!(notes("", json!("local-only")), "");
    assert_eq!(
        notes("a", json!("two-thirds")),
        "policy: `two-thirds` accepts only this machine's own builds, because the roster has only one builder"
    );
    assert_eq!(
        notes("a", rule(json!({ "atLeast": "all", "of": "everyone" }))),
        "policy.rule: cannot be met without this machine's own build"
    );
    assert_eq!(
        notes("a, b until=1, c until=1", rule(json!({ "atLeast": 2, "of": ["a", "b", "c"] }))),
        "policy.rule: cannot be met, because these builders have expired: b, c"
    );
    assert_eq!(
        notes("a until=1", json!("one")),
        "policy: cannot be met without this machine's own build"
    );
    assert_eq!(
        Policy::default_for(&roster("a, b"), NOW),
        compile("a, b", json!("majority")).unwrap()
    );
}

#[test]
#[allow(clippy::too_many_lines, reason = "a flat list of cases")]
fn invalid_rules_are_refused() {
    refused(json!(7), "policy: expected the name of a preset or an object, found `7`");
    refused(json!("majorty"), "policy: unknown preset `majorty`; did you mean `majority`?");
    refused(json!({ "prset": "one" }), "policy: unknown field `prset`; did you mean `preset`?");
    refused(
        json!({ "preset": "one", "rule": "bob" }),
        "policy: `preset` and `rule` cannot be used together",
    );
    refused(json!({ "preset": 1 }), "policy.preset: expected the name of a preset, found `1`");
    refused(
        json!({ "dissent": "shrug" }),
        "policy.dissent: expected `hold`, `alarm` or `ignore`, found `shrug`",
    );
    refused(
        json!({ "executionProof": [] }),
        "policy.executionProof: expected `any`, `present`, `known` or `verified`, found a list",
    );
    refused(rule(json!("zed")), "policy.rule: unknown builder, group or rule `zed`");
    refused(
        rule(json!("bbo")),
        "policy.rule: unknown builder, group or rule `bbo`; did you mean `bob`?",
    );
    refused(
        rule(json!("friend")),
        "policy.rule: unknown builder, group or rule `friend`; did you mean `friends`?",
    );
    refused(
        rule(json!("everyone")),
        "policy.rule: `everyone` must be used with `atLeast`, as in { atLeast: 1, of: 'everyone' }",
    );
    refused(
        rule(json!(null)),
        "policy.rule: expected a name, or an object with `atLeast` and `of`, found null",
    );
    let at_least = |need: Value, of: Value| rule(json!({ "atLeast": need, "of": of }));
    refused(rule(json!({ "of": ["bob"] })), "policy.rule: the field `atLeast` is missing");
    refused(rule(json!({ "atLeast": 1 })), "policy.rule: the field `of` is missing");
    refused(
        at_least(json!(0), json!(["bob"])),
        "policy.rule.atLeast: must be at least 1, because 0 would accept any outputs",
    );
    refused(
        at_least(json!("most"), json!(["bob"])),
        "policy.rule.atLeast: expected a number, `majority`, `two-thirds` or `all`, found `most`",
    );
    refused(
        at_least(json!(1.5), json!(["bob"])),
        "policy.rule.atLeast: expected a number, `majority`, `two-thirds` or `all`, found `1.5`",
    );
    refused(at_least(json!(1), json!([])), "policy.rule.of: `of` is empty");
    refused(
        at_least(json!(1), json!("alice")),
        "policy.rule.of: expected a list, a group or `everyone`, found `alice`",
    );
    refused(
        at_least(json!(1), json!({})),
        "policy.rule.of: expected a list, a group or `everyone`, found an object",
    );
    refused(
        at_least(json!(3), json!("friends")),
        "policy.rule.atLeast: at least 3 of 2 can never be met",
    );
    refused(
        at_least(json!(u64::MAX), json!("friends")),
        "policy.rule.atLeast: at least 18446744073709551615 of 2 can never be met",
    );
    refused(
        at_least(json!(1), json!(["alice", "strict"])),
        "policy.rule.of[1]: `strict` is a preset and cannot be part of a rule",
    );
    // One voter appears in two elements.
    let twice =
        "and would be counted twice; use `atLeast: 'all'` to require each element separately";
    refused(
        at_least(json!(2), json!(["bob", "carol", "bob"])),
        &format!("policy.rule.of: `bob` is in elements 1 and 3, {twice}"),
    );
    refused(
        at_least(json!(2), json!(["friends", "colleagues"])),
        &format!("policy.rule.of: `bob` is in elements 1 and 2, {twice}"),
    );
    compile(ATTESTERS, at_least(json!("all"), json!(["friends", "colleagues"]))).unwrap();
    compile(ATTESTERS, at_least(json!(1), json!(["friends", "colleagues"]))).unwrap();
    // The rule requires more distinct values than its voters can provide.
    let distinct = |need: Value, of: Value, distinct: Value| {
        rule(json!({ "atLeast": need, "of": of, "distinct": distinct }))
    };
    refused(
        distinct(json!(2), json!(["dave", "erin"]), json!("operator")),
        "policy.rule: needs at least 2 operators, but its builders have only 1",
    );
    refused(
        distinct(json!("all"), json!(["bob", "bob"]), json!("arch")),
        "policy.rule: at least 2 of 1 can never be met",
    );
    refused(
        distinct(json!(1), json!(["bob"]), json!("country")),
        "policy.rule.distinct: expected `operator`, `arch`, `os` or `engine`, found `country`",
    );
    refused(
        distinct(json!(1), json!(["bob"]), json!([])),
        "policy.rule.distinct: expected `operator`, `arch`, `os` or `engine`, found a list",
    );
    let nested = json!([{ "atLeast": 2, "of": "friends" }]);
    refused(
        distinct(json!(1), nested, json!("arch")),
        "policy.rule: with `distinct`, `of` can contain only builders and groups",
    );
}

#[test]
fn invalid_named_rules_are_refused() {
    let rules = |rules: Value| json!({ "rules": rules });
    refused(
        rules(json!([])),
        "policy.rules: expected an object that maps names to rules, found a list",
    );
    refused(
        rules(json!({ "bob": "alice" })),
        "policy.rules: the rule `bob` has the same name as a builder",
    );
    refused(
        rules(json!({ "friends": "alice" })),
        "policy.rules: the rule `friends` has the same name as a group",
    );
    refused(
        rules(json!({ "one": "alice" })),
        "policy.rules: the rule `one` has the same name as a preset or keyword",
    );
    refused(
        rules(json!({ "x": "nobody" })),
        "policy.rules.x: unknown builder, group or rule `nobody`",
    );
    refused(rules(json!({ "x": "x" })), "policy.rules.x: rules refer to each other: x → x");
    let circle = json!({ "x": { "atLeast": 1, "of": ["bob", "y"] }, "y": "z", "z": "x" });
    refused(rules(circle), "policy.rules.x.of[1]: rules refer to each other: x → y → z → x");
    assert!(
        compile(ATTESTERS, rules(json!({ "-": "bob" })))
            .unwrap_err()
            .starts_with("policy.rules: invalid character '-' in `-`")
    );
    let many: serde_json::Map<_, _> =
        (0..limits::RULES_MAX).map(|n| (format!("r{n}"), json!("bob"))).collect();
    compile(ATTESTERS, rules(Value::Object(many))).unwrap();
    let many: serde_json::Map<_, _> =
        (0..=limits::RULES_MAX).map(|n| (format!("r{n}"), json!("bob"))).collect();
    refused(rules(Value::Object(many)), "policy.rules: 257 elements, but at most 256 are allowed");
}

#[test]
fn invalid_overrides_and_exemptions_are_refused() {
    let overrides = |value: Value| json!({ "overrides": value });
    refused(overrides(json!({})), "policy.overrides: expected a list, found an object");
    refused(overrides(json!([1])), "policy.overrides[0]: expected an object, found `1`");
    refused(
        overrides(json!([{ "package": "x" }])),
        "policy.overrides[0]: the field `rule` is missing",
    );
    refused(
        overrides(json!([{ "rule": "bob" }])),
        "policy.overrides[0]: the field `package` is missing",
    );
    refused(
        overrides(json!([{ "rule": "bob", "package": "" }])),
        "policy.overrides[0].package: pattern `` has an empty component",
    );
    refused(
        overrides(json!([{ "rule": "nobody", "package": "x" }])),
        "policy.overrides[0].rule: unknown builder, group or rule `nobody`",
    );
    refused(
        overrides(json!([{ "rule": "bob", "package": "x", "why": "" }])),
        "policy.overrides[0]: unknown field `why`",
    );
    compile(
        ATTESTERS,
        overrides(json!(vec![json!({ "rule": "bob", "package": "x" }); limits::RULES_MAX])),
    )
    .unwrap();
    refused(
        overrides(json!(vec![json!({ "rule": "bob", "package": "x" }); 257])),
        "policy.overrides: 257 elements, but at most 256 are allowed",
    );
    let exemption = |field: &str, value: Value| {
        let mut exemption =
            json!({ "package": "x", "rule": "bob", "until": "2999-01-01", "why": "so" });
        exemption[field] = value;
        json!({ "exemptions": [exemption] })
    };
    compile(ATTESTERS, exemption("why", json!("x".repeat(limits::NOTE_BYTES_MAX)))).unwrap();
    let why =
        "policy.exemptions[0].why: expected a reason of 1 to 1024 bytes without control characters";
    refused(exemption("why", json!("")), why);
    refused(exemption("why", json!("\u{1b}[31m")), why);
    refused(exemption("why", json!("x".repeat(limits::NOTE_BYTES_MAX + 1))), why);
    refused(
        exemption("until", json!("tomorrow")),
        "policy.exemptions[0].until: expected a date such as `2027-01-31`, found `tomorrow`",
    );
    refused(
        exemption("rule", json!({ "atLeast": 9, "of": "friends" })),
        "policy.exemptions[0].rule.atLeast: at least 9 of 2 can never be met",
    );
    // An expired exemption is still validated.
    let mut over = exemption("rule", json!("nobody"));
    over["exemptions"][0]["until"] = json!("2020-01-01");
    refused(over, "policy.exemptions[0].rule: unknown builder, group or rule `nobody`");
}

/// A deeply nested policy is rejected before it consumes much time or memory.
#[test]
fn too_many_nested_rules_are_refused() {
    let mut deep = json!("bob");
    for _ in 1..limits::RULE_DEPTH_MAX {
        deep = json!({ "atLeast": 1, "of": [deep] });
    }
    compile(ATTESTERS, rule(deep.clone())).unwrap();
    let deeper = json!({ "atLeast": 1, "of": [deep] });
    let at = format!("policy.rule{}", ".of[0]".repeat(limits::RULE_DEPTH_MAX));
    refused(rule(deeper), &format!("{at}: rules are nested deeper than 16"));
    // Each rule refers to the previous one twice, which gives 2^n rules.
    let doubled = |n: usize| {
        let mut rules = serde_json::Map::new();
        rules.insert("r0".into(), json!("bob"));
        for n in 1..=n {
            let before = format!("r{}", n - 1);
            rules.insert(format!("r{n}"), json!({ "atLeast": "all", "of": [before, before] }));
        }
        json!({ "rules": rules })
    };
    compile(ATTESTERS, doubled(7)).unwrap();
    assert!(
        compile(ATTESTERS, doubled(8)).unwrap_err().ends_with("rules are nested deeper than 16")
    );
    // Each rule is an alias for the previous one.
    let chain = |n: usize| {
        let mut rules = serde_json::Map::new();
        rules.insert("r0".into(), json!("bob"));
        rules.extend((1..=n).map(|n| (format!("r{n}"), json!(format!("r{}", n - 1)))));
        json!({ "rules": rules })
    };
    compile(ATTESTERS, chain(limits::RULE_DEPTH_MAX - 1)).unwrap();
    assert!(
        compile(ATTESTERS, chain(limits::RULE_DEPTH_MAX)).unwrap_err().ends_with("deeper than 16")
    );
    // Each group of two voters counts as three rules, and the list as one more.
    let groups =
        |n: usize| compile(ATTESTERS, rule(json!({ "atLeast": 1, "of": vec!["friends"; n] })));
    assert_eq!(1 + 21_845 * 3, limits::RULE_NODES_MAX);
    groups(21_845).unwrap();
    assert!(groups(21_846).unwrap_err().contains("more than 65536 rules"));
    // A preset counts as the rules that it expands to. With 101 voters, `strict` counts as 307.
    let people: Vec<_> = (0..100).map(|n| format!("p{n}")).collect();
    let people = roster(&people.join(","));
    let strict = |n: usize| {
        let overrides = vec![json!({ "package": "x", "rule": "strict" }); n];
        Policy::compile(&json!({ "preset": "local-only", "overrides": overrides }), &people, NOW)
    };
    assert_eq!((limits::RULE_NODES_MAX - 1) / 307, 213);
    strict(213).unwrap();
    assert!(strict(214).unwrap_err().to_string().contains("more than 65536 rules"));
    let wide = json!(vec![json!({ "atLeast": 1, "of": "everyone" }); 20_000]);
    let error = compile(ATTESTERS, rule(json!({ "atLeast": 1, "of": wide }))).unwrap_err();
    assert!(
        error.ends_with("more than 65536 rules, after each name is replaced by its rule"),
        "{error}"
    );
}

/// Checks the JSON representation of verdicts.
#[test]
fn verdict_as_json_has_reasons() {
    let policy = json!({
        "rule": { "atLeast": 2, "of": "everyone", "distinct": ["arch", "operator"] },
        "exemptions": [{ "package": "lua", "rule": { "atLeast": 2, "of": "friends", "distinct": "arch" }, "until": "2999-12-31", "why": "x" }],
    });
    let case = Case::new(ATTESTERS, policy, "alice:1@x86_64 carol:2");
    let verdict = serde_json::to_value(case.judge()).unwrap();
    assert_eq!(verdict["outcome"], "pending");
    let reasoning = &verdict["reasoning"];
    assert_eq!(
        reasoning["source"],
        json!({ "exemption": { "package": "lua", "until": "2999-12-31", "why": "x" } })
    );
    assert_eq!(reasoning["preset"], Value::Null);
    assert_eq!(reasoning["missing"], json!(["bob"]));
    let rule = &reasoning["rule"];
    assert_eq!(rule["rule"], "2 of 2 in friends, with 2 different values of `arch`");
    assert_eq!(rule["met"], false);
    let is = &rule["is"]["atLeast"];
    assert_eq!(
        (&is["have"], &is["need"], &is["distinct"]),
        (&json!(1), &json!(2), &json!({ "arch": 1 }))
    );
    assert_eq!(
        is["of"][0],
        json!({ "rule": "alice", "met": true, "is": { "voter": { "status": "agrees", "asOf": null } } })
    );
    assert_eq!(
        is["of"][1],
        json!({ "rule": "bob", "met": false, "is": { "voter": { "status": "nothing", "asOf": null } } })
    );
    let side = &reasoning["sides"][0];
    assert_eq!(side["votes"][0]["platform"]["arch"], "x86_64");
    assert_eq!(side["votes"][0]["executionProof"], "absent");
    assert_eq!(side["outputs"]["out"]["size"], 96);
    let accepted = Case::new(ATTESTERS, json!("one"), "alice:1").judge();
    let value = serde_json::to_value(&accepted).unwrap();
    let nar = value["outcome"]["accepted"]["outputs"]["out"]["nar"].as_str().unwrap();
    assert_eq!(Ok(accepted.accepted().unwrap()[&name("out")].nar), nar.parse());
    assert_eq!(value["reasoning"]["preset"], "one");
}

/// The status of a rule includes the status of each voter.
#[test]
fn rule_status_has_each_voter() {
    let policy = json!({ "rule": { "atLeast": 5, "of": ["a", "b", "c", "d", "e"] }, "executionProof": "present" });
    let verdict = Case::new("a, b, c, d, e until=1", policy, "a:1+ b:1 c:2+").judge();
    let value = serde_json::to_value(verdict).unwrap();
    let of = value["reasoning"]["rule"]["is"]["atLeast"]["of"].as_array().unwrap();
    let statuses: Vec<_> = of.iter().map(|node| &node["is"]["voter"]["status"]).collect();
    let expired = json!({ "ineligible": { "expired": { "until": 1 } } });
    assert_eq!(
        statuses,
        [&json!("agrees"), &json!("unproven"), &json!("differs"), &json!("nothing"), &expired]
    );
    assert_eq!(value["reasoning"]["missing"], json!(["d"]));
}

/// The side with the most votes comes first, regardless of its hash.
#[test]
fn side_with_most_votes_comes_first() {
    let sides = |says: &str| {
        let policy = json!({ "rule": { "atLeast": 4, "of": ["a", "b", "c", "d", "e"] }, "executionProof": "present" });
        let sides = Case::new("a, b, c, d, e", policy, says).judge().reasoning.sides;
        sides.iter().map(|side| digit(&side.outputs)).collect::<String>()
    };
    assert_eq!(sides("a:1+ b:2+ c:2+"), "21");
    assert_eq!(
        sides("a:1+ b:2+ c:2+ d:3+ e:3+"),
        "231",
        "sides with the same number of votes are sorted by their outputs"
    );
    assert_eq!(sides("a:1 b:1 c:2+"), "21", "votes without a sufficient proof do not count");
    assert_eq!(sides("a:1 b:2"), "12");
}

/// A vote that would not help is not listed as missing.
#[test]
fn only_useful_votes_are_missing() {
    let policy = rule(json!({ "atLeast": "all", "of": ["friends", "carol"] }));
    let verdict = Case::new(ATTESTERS, policy, "alice:1").judge();
    assert_eq!(verdict.reasoning.missing, [name("carol")]);
}

/// The judge ignores votes by voters that have expired, or that are not in the policy's roster.
#[test]
fn votes_of_ineligible_voters_are_ignored() {
    let policy = Policy::compile(
        &rule(json!({ "atLeast": 1, "of": ["a", "b"] })),
        &roster("a, b until=1"),
        NOW,
    );
    let policy = policy.unwrap();
    let view = policy.for_package(&name("lua"));
    let claims = Case::new("a, b, z", Value::Null, "a:1 b:2 z:3").claims();
    let verdict = judge(&claims, &view);
    assert_eq!((outcome_text(&verdict).as_str(), verdict.reasoning.sides.len()), ("accepted 1", 1));
    assert_eq!(outcome_text(&judge(&claims.with_vote(&name("a"), None), &view)), "untrusted");
}

/// Checks the one-line text representation of verdicts.
#[test]
fn verdict_is_formatted_as_one_line() {
    let line = |policy: Value, says: &str| Case::new("a, b, c", policy, says).judge().to_string();
    let two = |dissent: &str| json!({ "rule": { "atLeast": 2, "of": ["a", "b", "c"] }, "dissent": dissent });
    for (dissent, says, expected) in [
        ("alarm", "a:1 b:1", "accepted: a, b agree (2 of 3: a, b, c)"),
        (
            "alarm",
            "a:1 b:1 c:2",
            "accepted: a, b agree (2 of 3: a, b, c); ALARM: c got different outputs",
        ),
        (
            "ignore",
            "a:1 b:1 c:2",
            "accepted: a, b agree (2 of 3: a, b, c); c got different outputs",
        ),
        ("hold", "a:1 b:1 c:2", "disputed: a, b against c"),
        ("alarm", "a:1", "pending: needs 2 of 3: a, b, c; has 1; no vote yet from b, c"),
        ("alarm", "a:1 b:2", "pending: needs 2 of 3: a, b, c; has 1; no vote yet from c"),
        ("alarm", "", "untrusted: none of the rule's builders has voted; no vote yet from a, b, c"),
    ] {
        assert_eq!(line(two(dissent), says), expected);
    }
    assert_eq!(line(rule(json!("a")), "a:1"), "accepted: a agrees (a)");
    let proven = json!({ "rule": { "atLeast": 1, "of": ["a", "b"] }, "executionProof": "present" });
    assert_eq!(line(proven, "a:1 b:1+"), "accepted: b agrees (1 of 2: a, b)");
    let distinct = json!({ "rule": { "atLeast": 1, "of": [{ "atLeast": 2, "of": ["a", "b"], "distinct": "arch" }] } });
    assert_eq!(line(distinct, "a:1 b:1"), "pending: needs 1 of 1; has 0");
    let distinct = json!({ "rule": { "atLeast": 2, "of": ["a", "b"], "distinct": "arch" } });
    assert_eq!(
        line(distinct, "a:1 b:1"),
        "pending: needs 2 of 2: a, b, with 2 different values of `arch`"
    );
    let many: Vec<_> = (0..10).map(|n| format!("p{n}")).collect();
    let all = json!({ "rule": { "atLeast": "all", "of": many } });
    let verdict = Case::new(&many.join(","), all, "").judge().to_string();
    assert!(
        verdict.ends_with("no vote yet from p0, p1, p2, p3, p4, p5, p6, p7 and 2 more"),
        "{verdict}"
    );
    let eight = json!({ "rule": { "atLeast": "all", "of": many[..8] } });
    let verdict = Case::new(&many.join(","), eight, "").judge().to_string();
    assert!(verdict.ends_with("no vote yet from p0, p1, p2, p3, p4, p5, p6, p7"), "{verdict}");
}

/// Checks the data that `assize policy show` displays.
#[test]
fn compiled_rule_has_names_and_elements() {
    use trust::policy::{Attribute, Rule, VoterPool};

    let policy = json!({
        "rules": { "core": { "atLeast": 2, "of": "everyone", "distinct": ["os", "arch"] } },
        "rule": { "atLeast": 1, "of": ["core", "alice", "friends"] },
    });
    let policy = compile(ATTESTERS, policy).unwrap();
    let view = policy.for_package(&name("lua"));
    assert_eq!(view.rule().to_string(), "1 of 3: core, alice, friends");
    let Rule::AtLeast(any) = view.rule() else { panic!() };
    assert_eq!((any.need(), any.pool(), any.name()), (1, &VoterPool::List, None));
    let [Rule::AtLeast(core), Rule::Voter(alice), Rule::AtLeast(friends)] = any.elements() else {
        panic!()
    };
    assert_eq!(core.name(), Some(&name("core")));
    assert_eq!(
        core.distinct().iter().copied().collect::<Vec<_>>(),
        [Attribute::Arch, Attribute::Os]
    );
    assert_eq!((core.need(), core.pool(), core.elements().len()), (2, &VoterPool::Everyone, 6));
    let text = "core: 2 of 6 in everyone, with 2 different values of `arch`, with 2 different values of `os`";
    assert_eq!(core.to_string(), text);
    assert_eq!(
        (alice.name(), friends.pool()),
        (&name("alice"), &VoterPool::Group(name("friends")))
    );
    assert_eq!(friends.to_string(), "1 of 2 in friends");
    assert_eq!(view.rule().voters().len(), 6);
    // Nested rules without a name are counted, but not listed.
    let nested = json!({ "atLeast": 1, "of": "friends", "distinct": "arch" });
    let policy =
        compile(ATTESTERS, rule(json!({ "atLeast": 1, "of": ["carol", nested] }))).unwrap();
    assert_eq!(policy.for_package(&name("lua")).rule().to_string(), "1 of 2");
}
