//! Regression tests for vote-counting bugs found in other systems. The comments describe the
//! original bugs.

use std::assert_matches;

use protocol::{
    key::{Context, Signature, SignatureError},
    statement::{Body, Unverified},
};
use serde_json::json;
use trust::{ledger::ActionClaim, roster::RosterError};

use crate::support::{Case, Feed, check, equivocation, key, name, roster, signing_key, statement};

const FIVE: &str = "a, b, c, d, e";

/// Guards against a bug seen in another system, where three votes, each worth 33 percent, added up
/// to only 99 percent. Unanimity was never reached.
#[test]
fn unanimity_is_not_rounded_to_99_percent() {
    let all = |n| json!({ "rule": { "atLeast": n, "of": ["a", "b", "c"] } });
    for rule in [json!("all"), json!(3)] {
        check(FIVE, all(rule.clone()), "a:1 b:1 c:1", "accepted 1");
        check(FIVE, all(rule), "a:1 b:1", "pending");
    }
    let six = "a g, b g, c g, d g, e g, f g";
    for (need, says, expected) in [
        ("two-thirds", "a:1 b:1 c:1 d:1", "accepted 1"),
        ("two-thirds", "a:1 b:1 c:1", "pending"),
        ("majority", "a:1 b:1 c:1 d:1", "accepted 1"),
        ("majority", "a:1 b:1 c:1", "pending"),
    ] {
        check(six, json!({ "rule": { "atLeast": need, "of": "g" } }), says, expected);
    }
}

/// Guards against a bug seen in another system, where the threshold was a percentage of the voters
/// that had answered. A single answer counted as 100 percent.
#[test]
fn threshold_counts_voters_that_have_not_voted() {
    check(FIVE, json!("majority"), "a:1", "pending");
    check(FIVE, json!("majority"), "a:1 b:1 c:1", "pending");
    check(FIVE, json!("majority"), "a:1 b:1 c:1 d:1", "accepted 1");
    check(FIVE, json!("two-thirds"), "a:1 b:1 c:1", "pending");
    // The threshold does not drop when voters expire, either.
    check("a, b, c until=1, d until=1, e until=1", json!("majority"), "a:1 b:1", "pending");
}

/// Guards against a bug seen in another system, where the iteration order of a hash table decided a
/// tie.
#[test]
fn tie_is_disputed() {
    let two = json!({ "rule": { "atLeast": 2, "of": ["a", "b", "c", "d"] }, "dissent": "ignore" });
    for says in ["a:1 b:1 c:2 d:2", "d:1 c:1 b:2 a:2", "a:2 c:1 b:2 d:1"] {
        check(FIVE, two.clone(), says, "disputed");
    }
    check(FIVE, json!("one"), "a:1 b:2", "disputed");
    check(FIVE, json!({ "preset": "one", "dissent": "ignore" }), "a:1 b:2", "disputed");
}

/// Guards against a bug seen in another system, where voters that had not answered were not even
/// listed as missing.
#[test]
fn missing_votes_are_not_agreement() {
    let case = Case::new(FIVE, json!("majority"), "a:1 b:1");
    assert_eq!(case.outcome(), "pending");
    assert_eq!(case.judge().reasoning.missing, ["c", "d", "e", "self"].map(name));
    check(FIVE, json!("majority"), "", "untrusted");
    check(FIVE, json!({ "rule": "a" }), "b:1 c:1 d:1 e:1", "untrusted");
}

/// Guards against a bug seen in another system, where forks were detected, but only reported in a
/// log file.
#[test]
fn equivocation_invalidates_all_statements() {
    let (mut one, mut other) = (Feed::new("a"), Feed::new("a"));
    let (first, fork) = (one.built(1, '1'), other.built(2, '2'));
    let case = Case::signed("a", json!("one"), [&first, &fork]);
    assert_eq!(case.outcome(), "accepted 1", "the equivocation is not known yet");
    let case = case.with(equivocation(&first, &fork));
    assert_eq!(case.outcome(), "untrusted");
    // Later statements do not count either, even if the proof arrives first.
    let later = one.built(1, '1');
    let mut case = Case::signed("a", json!("one"), [&later]);
    case.evidence.insert(0, equivocation(&fork, &first));
    assert_eq!(case.outcome(), "untrusted");
    assert!(case.reasons()["a"].contains(r#"{"invalidated":"equivocated"}"#));
}

/// Guards against a bug seen in another system, where one key could sign the same message many
/// times. Each signature counted as a vote.
#[test]
fn key_with_many_signatures_has_one_vote() {
    let mut feed = Feed::new("a");
    let statements = [feed.built(1, '1'), feed.built(1, '1'), feed.built(1, '1')];
    let case =
        Case::signed(FIVE, json!({ "rule": { "atLeast": 2, "of": ["a", "b"] } }), &statements);
    assert_eq!((case.outcome().as_str(), case.votes().as_str()), ("pending", "a:1"));
    assert_eq!(
        case.claims().vote(&name("a")).unwrap().seq,
        Some(2),
        "the latest statement is shown"
    );
    let case = Case::signed(FIVE, json!("one"), statements.iter().rev());
    assert_eq!(case.claims().vote(&name("a")).unwrap().seq, Some(2), "in any order");
}

/// Guards against a bug seen in another system, where one key had two votes if it was listed under
/// two names.
#[test]
fn key_under_second_name_is_refused() {
    let mut two = roster("a");
    let again = trust::roster::Attester::new(key("a"));
    assert_matches!(two.add(name("z"), again), Err(RosterError::KeyTwice { .. }));
    let json = format!(
        r#"{{"version":1,"attesters":{{"a":{{"key":"{0}"}},"z":{{"key":"{0}"}}}}}}"#,
        key("a")
    );
    let error = trust::roster::Roster::parse(&json).unwrap_err();
    assert_matches!(error, RosterError::KeyTwice { .. });
    // This machine cannot have a second name, either.
    let mut mine = roster("a, b");
    mine.add(name("laptop"), trust::roster::Attester::new(key("self"))).unwrap();
    assert_matches!(mine.check_own(&key("self")), Err(RosterError::OwnKey { .. }));
    let case =
        Case { roster: mine, policy: json!("majority"), ..Case::new("", json!(""), "self:1 a:1") };
    assert_eq!((case.outcome().as_str(), case.votes().as_str()), ("pending", "a:1 self:1"));
}

/// Guards against a bug seen in another system, where votes were added up even though the voters
/// disagreed about the inputs.
#[test]
fn votes_for_different_outputs_are_not_added_up() {
    let two = json!({ "rule": { "atLeast": 2, "of": "everyone" } });
    check("a, b, c", two, "a:1 b:2", "pending");
    // Voters agree only if all outputs are the same, including their sizes.
    let mut case =
        Case::new("a, b", json!({ "rule": { "atLeast": 2, "of": ["a", "b"] } }), "a:1 b:1");
    assert_eq!(case.outcome(), "accepted 1");
    if let trust::ledger::ClaimedResult::Built { outputs, .. } = &mut case.claims[1].result {
        outputs.first_entry().unwrap().get_mut().size = 97;
    }
    assert_eq!(case.outcome(), "disputed");
}

/// Guards against a bug seen in another system, where a voter with two contradictory claims still
/// had one vote.
#[test]
fn voter_with_contradicting_claims_does_not_count() {
    let mut feed = Feed::new("a");
    let statements = [feed.built(1, '1'), feed.built(1, '2')];
    let case = Case::signed("a, b", json!("one"), &statements);
    assert_eq!((case.outcome().as_str(), case.votes().as_str()), ("untrusted", ""));
    assert_eq!(case.claims().excluded.len(), 2);
    // The voter can still retract one of the claims.
    let mut all = statements.to_vec();
    all.push(feed.retract(0, 0));
    let case = Case::signed("a, b", json!("one"), &all);
    assert_eq!((case.outcome().as_str(), case.votes().as_str()), ("accepted 2", "a:2"));
}

/// Guards against a bug seen in another system, where old statements could be replayed.
#[test]
fn replayed_statements_have_no_effect() {
    let mut feed = Feed::new("a");
    let (first, other) = (feed.built(1, '1'), feed.built(2, '9'));
    let retraction = feed.retract(0, 0);
    let again = [&first, &retraction, &first, &other, &first, &retraction, &first];
    let case = Case::signed("a", json!("one"), again);
    assert_eq!(
        case.outcome(),
        "untrusted",
        "a retraction also covers statements that are replayed after it"
    );
    assert_eq!(case.reasons()["a"].len(), 1);
    // A claim about one action says nothing about another.
    let case = Case::signed("a", json!("one"), [&other]);
    assert_eq!(case.outcome(), "untrusted");
}

/// A statement counts only if it precedes the first revoked entry.
#[test]
fn stale_statements_of_a_revoked_key_do_not_count() {
    let mut feed = Feed::new("a");
    let statements = [feed.built(2, '1'), feed.built(1, '1')];
    let with =
        |since| Case::signed("a", json!("one"), &statements).with(feed.revoke(since)).outcome();
    assert_eq!([with(0), with(1), with(2)], ["untrusted", "untrusted", "accepted 1"]);
    let both =
        Case::signed("a", json!("one"), &statements).with(feed.revoke(2)).with(feed.revoke(1));
    assert_eq!(both.outcome(), "untrusted", "the earliest revocation counts");
    let both =
        Case::signed("a", json!("one"), &statements).with(feed.revoke(1)).with(feed.revoke(2));
    assert_eq!(both.outcome(), "untrusted");
}

/// Guards against a bug seen in another system, where signed statements of one kind were accepted
/// as another kind.
#[test]
fn signature_is_valid_for_one_kind_only() {
    let mut feed = Feed::new("a");
    let signed = feed.built(1, '1');
    let unsigned = &signed.bytes()[64..];
    for context in [Context::Succession, Context::Revocation] {
        let forged = Signature::sign(&signing_key("a"), context, unsigned);
        let bytes = [forged.as_bytes(), unsigned].concat();
        let error = Unverified::from_bytes(&bytes).unwrap().verify().unwrap_err();
        assert_matches!(error, SignatureError::Forged(_));
    }
    // Retractions, successions and failures are not votes.
    for signed in [feed.retract(0, 0), feed.succeed("b")] {
        assert_eq!(ActionClaim::from_statement(&signed), None);
        assert_matches!(signed.statement().body, Body::Retract { .. } | Body::Succeed { .. });
    }
}

/// Guards against a bug seen in another system, where failures were neither signed nor shown.
#[test]
fn failures_are_shown_but_are_not_votes() {
    let (mut a, mut b) = (Feed::new("a"), Feed::new("b"));
    let statements = [a.failed(1), b.failed(1)];
    let case = Case::signed("a, b", json!("one"), &statements);
    assert_eq!(case.outcome(), "untrusted");
    assert!(case.reasons()["a"].contains(r#"{"failed":{"step":1,"kind":"trap"}}"#));
    // Failures do not count as dissent, either.
    let built = Feed::new("c").built(1, '1');
    let case = Case::signed("a, b, c", json!("one"), statements.iter().chain([&built]));
    assert_eq!(case.outcome(), "accepted 1");
}

/// Unknown keys have no influence, no matter how many there are.
#[test]
fn unknown_keys_have_no_votes() {
    let mut case = Case::new("a", json!("one"), "a:1");
    for n in 0..10_000 {
        let mut record = case.claims[0].clone();
        let mut bytes = [9; 32];
        bytes[..4].copy_from_slice(&u32::to_le_bytes(n));
        record.attester = protocol::key::AttesterKey::from_bytes(bytes);
        if let trust::ledger::ClaimedResult::Built { outputs, .. } = &mut record.result {
            *outputs = crate::support::outputs('2');
        }
        case.claims.push(record);
    }
    let verdict = case.judge();
    assert_eq!(
        (crate::support::outcome_text(&verdict).as_str(), verdict.reasoning.unknown_keys),
        ("accepted 1", 10_000)
    );
    assert_eq!(verdict.reasoning.sides.len(), 1);
}

/// Of a million claims by one voter, only the latest two for each reason are listed.
#[test]
fn excluded_claims_are_limited() {
    let mut feed = Feed::new("a");
    let contradictions: Vec<_> =
        (0..40).map(|n| feed.built(1, if n % 2 == 0 { '1' } else { '2' })).collect();
    let failed: Vec<_> = (0..9).map(|_| feed.failed(1)).collect();
    let mut case = Case::signed("a", json!("one"), contradictions.iter().chain(&failed));
    let sequence_numbers =
        |case: &Case| case.claims().excluded.iter().map(|u| u.seq.unwrap()).collect::<Vec<_>>();
    assert_eq!(
        sequence_numbers(&case),
        [38, 39, 47, 48],
        "the latest two contradictions and the latest two failures"
    );
    case.evidence.push(statement(&feed.retract(0, 39)));
    assert_eq!(sequence_numbers(&case), [38, 39, 47, 48]);
    assert!(case.reasons()["a"].contains(r#"{"invalidated":{"retracted":{"by":49}}}"#));
}
