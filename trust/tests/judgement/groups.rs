//! Tests of the rules by which a group changes its members.

use std::assert_matches;

use protocol::{evidence::Evidence, id::NarHash, key::Signature, ticket::Ticket};
use serde_json::{Map, Value, json};
use trust::{
    group::{
        Chain, Document, GroupError, PackageSet, Terms,
        admission::{Admission, Class},
        approvals::Approval,
    },
    key_status::KeyStatuses,
    policy::Policy,
    verdict::{Outcome, decide, judge},
};

use crate::support::{Case, Feed, NOW, key, name, outcome_text, signing_key, statement};

const SERVER: [u8; 32] = [1; 32];
const LAPTOP: [u8; 32] = [2; 32];

fn majority(members: &str) -> Value {
    json!({ "rule": { "atLeast": "majority", "of": Vec::from_iter(members.split(", ")) } })
}

/// Returns the version after `last` with these members. The admin is `a`.
fn version(last: Option<&Document>, members: &str) -> Document {
    let mut terms = last.map_or_else(first_terms, Document::next_terms);
    let attesters =
        members.split(", ").map(|member| (member.into(), json!({ "key": key(member) })));
    terms.roster = json!({ "version": 1, "attesters": Map::from_iter(attesters) });
    terms.policy = majority(members);
    terms.policy["fresh"] = json!("30 days");

    let mut document = Document::draft(&terms, None).unwrap();
    let signature = Signature::sign_message(&signing_key("a"), &document.message());
    document.add_signature(key("a"), signature).unwrap();
    document
}

pub(crate) fn first_terms() -> Terms {
    let addresses = vec!["/ip4/192.0.2.1/tcp/4720".into()];
    let set =
        PackageSet { nar: NarHash::from_bytes([0; 32]), size: 1, from: 0, attributes: vec![] };
    Terms {
        format: 2,
        name: name("club"),
        number: 1,
        previous: None,
        first: None,
        expires: 86_400,
        admins: vec![key("a")],
        threshold: 1,
        roster: Value::Null,
        policy: Value::Null,
        mirrors: Vec::new(),
        peers: vec![Ticket { node: SERVER, attester: None, addresses }.to_string()],
        packages: vec![set],
        assize: name("1"),
    }
}

/// Returns a chain with one version for each list of members.
fn chain(lists: &[&str]) -> Chain {
    let mut chain = Chain::new(version(None, lists[0]), 0).unwrap();
    for members in &lists[1..] {
        chain.adopt(version(Some(chain.current()), members), 0).unwrap();
    }
    chain
}

/// Returns the number of the agreed version, after approvals such as `b:2`, each in entry 0.
fn agreed_number(chain: &Chain, approvals: &str, evidence: &[Evidence]) -> u64 {
    let approval = |word: &str| {
        let (member, number) = word.split_once(':').unwrap();
        let version = chain.versions()[number.parse::<usize>().unwrap() - 1].acknowledgement();
        Approval { key: key(member), seq: 0, version }
    };
    let approvals = Vec::from_iter(approvals.split_whitespace().map(approval));
    let statuses: KeyStatuses = evidence.iter().collect();

    chain.last_agreed(&chain.versions()[0], &approvals, &statuses, 0).terms().number
}

fn compile(case: &Case) -> Policy {
    Policy::compile(&case.policy, &case.roster, NOW).unwrap()
}

/// Returns the policy of a case, for a user who has agreed to a majority of other members.
fn policy_with_agreed(case: &Case, members: &str) -> Policy {
    let earlier = Case::new(members, majority(members), "");
    compile(case).with_agreed(compile(&earlier), &earlier.voters(), &case.voters())
}

#[test]
fn output_needs_both_rules() {
    for (members, claims, expected) in [
        ("a", "a:1 b:1", "pending"),
        ("a, b", "a:1 b:1 c:2", "accepted 1"),
        ("a, x, y", "a:1 x:1 y:1", "pending"),
        ("a, b, c, x", "a:1 b:1", "pending"),
        ("a, b, c, x", "a:1 b:1 x:1", "accepted 1"),
    ] {
        let case = Case::new(members, majority(members), claims);
        let policy = policy_with_agreed(&case, "a, b, c");
        let part = policy.for_package(&name("lua"));

        let verdict = judge(&case.claims(), &part);
        assert_eq!(outcome_text(&verdict), expected, "{members}: {claims}");
        assert_eq!(decide(&case.claims(), &part), verdict.outcome);
    }
}

#[test]
fn override_of_the_agreed_rule_still_applies() {
    let overrides = json!([{ "package": "lua", "rule": { "atLeast": 2, "of": ["a", "b"] } }]);
    let earlier = Case::new("a, b", json!({ "rule": "a", "overrides": overrides }), "");
    let case = Case::new("a, b", json!({ "rule": "a" }), "a:1");
    let policy = compile(&case).with_agreed(compile(&earlier), &earlier.voters(), &case.voters());

    let outcome =
        |package| outcome_text(&judge(&case.claims(), &policy.for_package(&name(package))));
    assert_eq!(["lua", "jq"].map(outcome), ["pending", "accepted 1"]);
}

#[test]
fn verdict_waits_only_for_agreed_members_that_are_left() {
    let case = Case::new("a, b, x", majority("a, b, x"), "a:1 x:1");
    let policy = policy_with_agreed(&case, "a, b, c");

    let verdict = judge(&case.claims(), &policy.for_package(&name("lua")));
    assert_eq!(verdict.outcome, Outcome::Pending);
    assert_eq!(Vec::from_iter(verdict.reasoning.missing), [name("b")]);
}

#[test]
fn agreed_rule_is_lost_with_its_majority() {
    let has_quorum =
        |case: Case| policy_with_agreed(&case, "a, b, c").has_agreed_quorum(&case.voters());
    let group = |members| Case::new(members, majority(members), "");

    assert!(has_quorum(group("a, b, x")));
    assert!(!has_quorum(group("a, x, y")));
    assert!(!has_quorum(group("a, b, x").with(Feed::new("b").revoke(0))));
}

#[test]
fn quorum_of_the_agreed_members_moves_the_rule() {
    let chain = chain(&["a, b, c", "a, b, c", "a, b, x", "a, b, x", "x"]);
    for (approvals, expected) in [
        ("", 2),
        ("a:3", 2),
        ("a:3 x:3", 2),
        ("a:3 b:5", 2),
        ("a:3 c:4", 4),
        ("a:3 c:3 a:5 c:5", 4),
        ("a:3 c:3 a:5 x:5", 5),
        ("a:5 c:5", 5),
    ] {
        assert_eq!(agreed_number(&chain, approvals, &[]), expected, "{approvals}");
    }
}

#[test]
fn approval_follows_a_rotation_and_ends_with_a_revocation() {
    let chain = chain(&["a, b, c", "a"]);
    let rotation = statement(&Feed::new("b").succeed("b2"));

    assert_eq!(agreed_number(&chain, "a:2 b2:2", &[]), 1);
    assert_eq!(agreed_number(&chain, "a:2 b2:2", &[rotation]), 2);
    assert_eq!(agreed_number(&chain, "a:2 b:2", &[Feed::new("b").revoke(0)]), 1);
}

#[test]
fn rule_consists_of_the_keys_and_the_policy() {
    let first = version(None, "a, b");
    let is_same_after = |change: fn(&mut Terms)| {
        let mut terms = first.next_terms();
        change(&mut terms);
        Document::draft(&terms, None).unwrap().has_same_rule(&first)
    };

    assert!(is_same_after(|terms| terms.roster["attesters"]["b"]["note"] = json!("in Oslo")));
    assert!(!is_same_after(|terms| terms.roster["attesters"]["b"]["key"] = json!(key("x"))));
    assert!(!is_same_after(|terms| terms.policy["rule"]["atLeast"] = json!(1)));
}

#[test]
fn chain_knows_its_earlier_rules_and_members() {
    let chain = chain(&["a, b, c", "a, b", "a, x", "a, x"]);
    let [first, second, third, _] = chain.versions() else { panic!("four versions") };

    assert_eq!(chain.before_current_rule(), Some(second));
    assert_eq!(chain.find(&third.acknowledgement()), Some(third));
    assert_eq!(chain.former_members(first), [key("b"), key("c")].into());
    assert_eq!(chain.former_members(second), [key("b")].into());
}

#[test]
fn chain_refuses_a_fork_and_misses_only_later_versions() {
    let whole = chain(&["a, b", "a, b, c", "a, c"]);
    let [first, second, third] = whole.versions() else { panic!("three versions") };
    let rival = version(Some(first), "a");
    assert_matches!(whole.clone().adopt(rival.clone(), 0), Err(GroupError::Fork(2)));

    let late = Chain::new(second.clone(), 0).unwrap();
    let lacks =
        [first, second, &rival, third].map(|version| late.lacks(&version.acknowledgement()));
    assert_eq!(lacks, [false, false, true, true]);
}

#[test]
fn statements_keep_their_kind_and_their_group() {
    let (group, other) = (version(None, "a, b"), version(None, "a, c"));
    let version = Some(group.acknowledgement());

    assert_eq!(group.approved_by(&group.approve()), version);
    assert_eq!(group.acknowledged_by(&group.acknowledge()), version);
    assert_eq!(group.approved_by(&group.acknowledge()), None);
    assert_eq!(group.approved_by(&other.approve()), None);
    assert_eq!(group.node_named_by(&group.name_node(&LAPTOP)), Some(&*group.node_tag(&LAPTOP)));
    assert_ne!(group.node_tag(&LAPTOP), other.node_tag(&LAPTOP));
}

#[test]
fn node_of_a_member_is_admitted_until_its_removal() {
    let chain = chain(&["a, b", "a"]);
    let [first, second] = chain.versions() else { panic!("two versions") };
    let member_nodes = [(key("b"), first.node_tag(&LAPTOP))].into();
    let admission = Admission { member_nodes, announced: Some(2) };

    assert_eq!(admission.class(first, &LAPTOP, false), Class::Named);
    assert_eq!(admission.class(second, &LAPTOP, false), Class::Outsider);
    assert_eq!(admission.class(second, &LAPTOP, true), Class::Fellow);
    assert_eq!(admission.class(second, &SERVER, false), Class::Named);

    assert!(!admission.honours_passes(first, &LAPTOP));
    assert!(admission.honours_passes(first, &SERVER));
    assert!(admission.honours_passes(second, &LAPTOP));
}
