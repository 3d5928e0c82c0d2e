//! Tests of keys with successors, and of names with the same successor.

use std::assert_matches;

use serde_json::json;
use trust::{key_status::KeyStatuses, ledger::Ineligible, limits};

use crate::support::{Case, Feed, equivocation, key, name, signing_key, statement};

const ONE: &str = "one";

#[test]
fn successor_is_same_voter() {
    let (mut a, mut next, mut last) = (Feed::new("a"), Feed::new("a2"), Feed::new("a3"));
    let statements = [
        a.built(1, '1'),
        a.succeed("a2"),
        next.built(1, '1'),
        next.succeed("a3"),
        last.built(1, '1'),
    ];
    let case = Case::signed("a, b", json!(ONE), &statements);
    assert_eq!((case.votes().as_str(), case.outcome().as_str()), ("a:1", "accepted 1"));
    assert_eq!(
        case.claims().vote(&name("a")).unwrap().key,
        Some(key("a3")),
        "the vote of the latest key is shown"
    );
    // A contradiction counts against the voter, no matter which of its keys signed the second
    // claim.
    let other = last.built(1, '2');
    let case = Case::signed("a, b", json!(ONE), statements.iter().chain([&other]));
    assert_eq!((case.votes().as_str(), case.reasons()["a"].len()), ("", 1));
    // Without the succession, the second key is unknown.
    let case = Case::signed("a, b", json!(ONE), [&statements[0], &statements[2]]);
    assert_eq!((case.votes().as_str(), case.claims().unknown_keys), ("a:1", 1));
}

#[test]
fn statements_after_succession_do_not_count() {
    let mut a = Feed::new("a");
    let (before, succession) = (a.built(1, '1'), a.succeed("a2"));
    // A thief uses the old key to sign a statement after the succession.
    let mut thief = Feed::new("a");
    let _ = (thief.built(1, '1'), thief.built(2, '1'));
    let after = thief.built(1, '2');
    let case = Case::signed("a", json!(ONE), [&before, &succession, &after]);
    assert_eq!(case.votes(), "a:1");
    assert!(case.reasons()["a"].contains(r#"{"invalidated":{"ended":{"at":1}}}"#));
    // The thief signs a statement with the same sequence number as the succession.
    let mut thief = Feed::new("a");
    let _ = thief.built(2, '1');
    let fork = thief.built(1, '2');
    assert_eq!(Case::signed("a", json!(ONE), [&succession, &fork]).votes(), "");
}

#[test]
fn invalid_succession_is_not_followed() {
    let (mut a, mut next) = (Feed::new("a"), Feed::new("a2"));
    let statements = [a.built(3, '1'), a.succeed("a2"), next.built(1, '1')];
    let with = |since| Case::signed("a", json!(ONE), &statements).with(a.revoke(since)).votes();
    assert_eq!([with(0), with(1), with(2)], ["", "", "a:1"]);
    // Two successions name different keys. One of the keys belongs to a thief, so neither has a
    // vote.
    let mut fork = Feed::new("a");
    let _ = fork.built(3, '1');
    let fork = fork.succeed("thief");
    let stolen = Feed::new("thief").built(1, '2');
    let all = [&statements[0], &statements[1], &statements[2], &fork, &stolen];
    assert_eq!(Case::signed("a", json!(ONE), all).votes(), "");
    assert_eq!(Case::signed("a", json!(ONE), all.into_iter().rev()).votes(), "");
    let case = Case::signed("a", json!(ONE), &statements).with(equivocation(&statements[1], &fork));
    assert_eq!(case.votes(), "");
    assert_matches!(case.voters().ineligible()[&name("a")], Ineligible::Invalidated(_));
}

/// A thief's retraction or succession has no effect after the key is revoked.
#[test]
fn statements_after_revocation_have_no_effect() {
    let mut a = Feed::new("a");
    let statements = [a.built(1, '1'), a.retract(0, 0)];
    let case = |since| Case::signed("a", json!(ONE), &statements).with(a.revoke(since)).votes();
    assert_eq!([case(2), case(1)], ["", "a:1"]);
    let mut b = Feed::new("b");
    let statements = [b.built(1, '1'), b.succeed("c"), fork_after_succession()];
    let case = |since| Case::signed("b", json!(ONE), &statements).with(b.revoke(since)).reasons();
    assert!(case(9)["b"].contains(r#"{"invalidated":{"ended":{"at":1}}}"#));
    assert!(case(1)["b"].contains(r#"{"invalidated":{"revoked":{"since":1}}}"#));
}

fn fork_after_succession() -> protocol::statement::Signed {
    let mut fork = Feed::new("b");
    let _ = (fork.built(1, '1'), fork.built(2, '1'));
    fork.built(1, '1')
}

#[test]
fn names_with_same_successor_have_one_vote() {
    let (mut a, mut b) = (Feed::new("a"), Feed::new("b"));
    let statements = [a.built(1, '1'), a.succeed("b"), b.built(1, '1')];
    let two = json!({ "rule": { "atLeast": 2, "of": ["a", "b"] } });
    let case = Case::signed("a, b", two.clone(), &statements);
    assert_eq!((case.outcome().as_str(), case.votes().as_str()), ("pending", "b:1"));
    assert_eq!(case.voters().ineligible()[&name("a")], Ineligible::SameAs { other: name("b") });
    assert!(case.judge().reasoning.missing.is_empty(), "`a` no longer has a vote of its own");
    // Two voters name the same third key as their successor.
    let (mut a, mut b, mut c) = (Feed::new("a"), Feed::new("b"), Feed::new("c"));
    let statements =
        [a.built(1, '1'), a.succeed("c"), b.built(1, '1'), b.succeed("c"), c.built(1, '1')];
    let case = Case::signed("a, b", two.clone(), &statements);
    assert_eq!((case.outcome().as_str(), case.votes().as_str()), ("pending", "a:1"));
    assert_eq!(case.claims().vote(&name("a")).unwrap().key, Some(key("c")));
    // Two keys succeed each other in a cycle.
    let (mut a, mut b) = (Feed::new("a"), Feed::new("b"));
    let statements = [a.built(1, '1'), a.succeed("b"), b.built(1, '1'), b.succeed("a")];
    let case = Case::signed("a, b", two, &statements);
    assert_eq!((case.outcome().as_str(), case.votes().as_str()), ("pending", "a:1"));
    assert_eq!(case.voters().ineligible()[&name("b")], Ineligible::SameAs { other: name("a") });
}

/// If several names have the same last key, the name with the shortest key chain gets the vote.
/// This machine always votes as `self`.
#[test]
fn name_with_shortest_chain_votes() {
    let (mut a, mut middle) = (Feed::new("a"), Feed::new("m"));
    let statements = [a.succeed("m"), middle.succeed("z"), Feed::new("z").built(1, '1')];
    let case = Case::signed("a, m, z", json!(ONE), &statements);
    assert_eq!(case.votes(), "z:1");
    let other = name("z");
    assert_eq!(case.voters().ineligible()[&name("a")], Ineligible::SameAs { other: other.clone() });
    assert_eq!(case.voters().ineligible()[&name("m")], Ineligible::SameAs { other });
    let case = Case::signed("a, m", json!(ONE), &statements);
    assert_eq!(case.votes(), "m:1");
    let mut own = Feed::new("self");
    let statements = [own.succeed("a"), Feed::new("a").built(1, '1')];
    let case = Case::signed("a", json!(ONE), &statements);
    assert_eq!(case.votes(), "self:1");
    let case = case.with_own_execution('2');
    assert_eq!(case.votes(), "", "own executions and own statements are claims of one voter");
}

#[test]
fn voter_with_too_many_successors_has_no_vote() {
    let with_successors = |n: usize| {
        let key_name = |n: usize| if n == 0 { "a".to_owned() } else { format!("a{n}") };
        let mut statements: Vec<_> =
            (0..n).map(|n| Feed::new(&key_name(n)).succeed(&key_name(n + 1))).collect();
        statements.push(Feed::new(&key_name(n)).built(1, '1'));
        Case::signed("a", json!(ONE), &statements)
    };
    assert_eq!(with_successors(limits::SUCCESSIONS_MAX).votes(), "a:1");
    let beyond = with_successors(limits::SUCCESSIONS_MAX + 1);
    assert_eq!(beyond.votes(), "");
    assert_eq!(beyond.voters().ineligible()[&name("a")], Ineligible::TooManySuccessors);
    assert_ne!(signing_key("a"), signing_key("a1"));
}

#[test]
fn order_of_evidence_does_not_matter() {
    let mut a = Feed::new("a");
    let statements = [a.built(1, '1'), a.retract(0, 0), a.built(1, '2'), a.succeed("a2")];
    let case = Case::signed("a", json!(ONE), &statements).with(a.revoke(4)).with(a.revoke(9));
    let statuses =
        |evidence: &[protocol::evidence::Evidence]| evidence.iter().collect::<KeyStatuses>();
    let expected = statuses(&case.evidence);
    let mut evidence = case.evidence.clone();
    for n in 0..evidence.len() {
        evidence.rotate_left(n + 1);
        evidence.swap(0, n);
        assert_eq!(statuses(&evidence), expected);
        assert_eq!(statuses(&[evidence.clone(), evidence.clone()].concat()), expected);
    }
    assert_eq!(case.votes(), "a:2");
    assert_eq!(expected.iter().count(), 1);
}

/// Only a retraction sets `has_retracted`. Other evidence about the key does not.
#[test]
fn only_retraction_sets_has_retracted() {
    let mut a = Feed::new("a");
    let _ = a.built(1, '1');
    let said = [statement(&a.retract(0, 0)), statement(&a.succeed("a2")), a.revoke(9)];
    let has_retracted = |evidence| {
        let standings: KeyStatuses = [evidence].into_iter().collect();
        standings.get(&key("a")).unwrap().has_retracted()
    };
    assert_eq!(said.each_ref().map(has_retracted), [true, false, false]);
}

#[test]
fn keys_include_successors_and_self() {
    let statements = [Feed::new("a").succeed("a2")];
    let case = Case::signed("a, b", json!(ONE), &statements);
    let voters = case.voters();
    let mut keys: Vec<_> = voters.keys().map(|(key, name)| (name.to_string(), *key)).collect();
    keys.sort();
    let mut expected: Vec<_> = [("a", "a"), ("a", "a2"), ("b", "b"), ("self", "self")]
        .map(|(name, who)| (name.to_owned(), key(who)))
        .into();
    expected.sort();
    assert_eq!(keys, expected);
    assert_eq!(voters.name_of(&key("a2")), Some(&name("a")));
    assert_eq!(voters.name_of(&key("z")), None);
}
