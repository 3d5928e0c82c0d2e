//! Tests of disagreement detection (SPEC §21).

use std::collections::BTreeMap;

use protocol::{
    evidence::Evidence,
    execution_proof::TranscriptHash,
    key::AttesterKey,
    name::Name,
    statement::{Attestation, Body, Signed},
};
use trust::{
    audit::{ActionResult, ClaimStatus, Dispute, Severity, Support, examine},
    key_status::KeyStatuses,
    ledger::Execution,
    rebuild::RebuildCandidate,
};

use super::support::*;

/// Returns the transcript of this machine's own executions.
fn transcript() -> TranscriptHash {
    TranscriptHash::from_bytes([5; 32])
}

/// Creates a dispute from claims about action 1, in order. The roster contains `alice`, `bob` and
/// `carol`.
///
/// * `bob:2`: `bob` claims the outputs `2`.
/// * `bob:!`: `bob` claims that the action failed.
/// * `bob:2+`: `bob` also has a correct execution proof.
/// * `bob:2-`: `bob` also has a wrong execution proof.
/// * `self:1`: this machine's own execution.
fn dispute(
    claims: &str,
    more_evidence: impl FnOnce(&mut BTreeMap<String, Feed>) -> Vec<Evidence>,
) -> Dispute {
    let mut feeds = BTreeMap::<String, Feed>::new();
    let (mut statements, mut own) = (Vec::<Signed>::new(), None);
    for word in claims.split_whitespace() {
        let (attester, result) = word.split_once(':').unwrap();
        let mut what = result.chars();
        let digit = what.next().unwrap();
        if attester == "self" {
            let transcript = Some(transcript());
            own = Some(Execution { outputs: outputs(digit), platform: platform(""), transcript });
            continue;
        }
        let mut proof = |key: &AttesterKey| match what.next() {
            Some('+') => Some(transcript().execution_proof(key, &action(1))),
            Some('-') => Some(TranscriptHash::from_bytes([6; 32]).execution_proof(key, &action(1))),
            _ => None,
        };
        let (outputs, proof) = (outputs(digit), proof(&key(attester)));
        let feed = feeds.entry(attester.into()).or_insert_with(|| Feed::new(attester));
        statements.push(match digit {
            '!' => feed.failed(1),
            _ => {
                let platform = platform("");
                feed.append(Body::Built(Attestation {
                    action: action(1),
                    outputs,
                    execution_proof: proof,
                    platform,
                }))
            }
        });
    }
    let case = Case::new("alice, bob, carol", serde_json::json!("majority"), "");
    let standings: KeyStatuses = more_evidence(&mut feeds).iter().collect();
    examine(&statements, &case.voters(), &standings, own.as_ref())
}

fn severities(claims: &str) -> Vec<Severity> {
    dispute(claims, |_| vec![]).severities.into_iter().collect()
}

#[test]
fn each_disagreement_has_its_severity() {
    use Severity::{Contradiction, Dissent, Failure, UnknownKeys, WrongProof};
    for (says, expected) in [
        ("alice:1 bob:1 carol:1", vec![]),
        ("alice:1", vec![]),
        ("alice:! bob:!", vec![]),
        ("alice:1 bob:2", vec![Dissent]),
        ("self:1 bob:2", vec![Dissent]),
        ("self:1 bob:1", vec![]),
        ("alice:1 alice:2", vec![Contradiction]),
        ("alice:1 alice:2 bob:1", vec![Contradiction]),
        ("alice:1 alice:2 bob:1 carol:3", vec![Dissent, Contradiction]),
        ("self:1 alice:1+ bob:1-", vec![WrongProof]),
        ("self:1 alice:2-", vec![Dissent]),
        ("alice:1 bob:!", vec![Failure]),
        ("alice:! self:1", vec![Failure]),
        ("alice:1 mallory:2", vec![UnknownKeys]),
        ("mallory:1 trudy:2", vec![UnknownKeys]),
        ("mallory:1 trudy:1", vec![]),
        ("mallory:2", vec![]),
        ("self:1 mallory:1-", vec![UnknownKeys]),
        ("alice:1 bob:2 mallory:3", vec![Dissent, UnknownKeys]),
        ("alice:1 mallory:!", vec![]),
    ] {
        assert_eq!(severities(says), expected, "{says}");
    }
}

#[test]
fn sides_list_their_claimants() {
    let dispute = dispute("alice:1 mallory:2 bob:1+ carol:! self:1", |_| vec![]);
    let side = |side: &trust::audit::Side| {
        let names = side
            .claimants
            .iter()
            .map(|claimant| claimant.voter.as_ref().map_or("?".into(), ToString::to_string));
        let what = match &side.result {
            ActionResult::Built(outputs) => digit(outputs),
            ActionResult::Failed { .. } => '!',
        };
        format!("{what}: {}", names.collect::<Vec<_>>().join(" "))
    };
    let sides: Vec<_> = dispute.sides.iter().map(side).collect();
    assert_eq!(sides, ["1: alice bob self", "2: ?", "!: carol"]);
    assert_eq!(dispute.severity(), Severity::Failure);
    let built = |digit| ActionResult::Built(outputs(digit));
    assert_eq!(dispute.output(&built('1'), &built('2')), Some(name("out")));
    assert_eq!(dispute.output(&built('1'), &built('1')), None);
}

/// Claims that were retracted, or whose key has equivocated, are shown but do not count as
/// disagreement.
#[test]
fn invalid_claims_cause_no_dispute() {
    let retracted = dispute("alice:1 bob:2", |feeds| {
        vec![statement(&feeds.get_mut("bob").unwrap().retract(0, 0))]
    });
    assert!(retracted.severities.is_empty() && retracted.sides.len() == 2);
    let invalid_claims = |dispute: &Dispute| {
        dispute.claimants().filter(|(claimant, _)| claimant.invalidated_by.is_some()).count()
    };
    assert_eq!(invalid_claims(&retracted), 1);
    let equivocated = dispute("alice:1 mallory:2", |_| {
        let mut forks = [Feed::new("mallory"), Feed::new("mallory")];
        let (one, other) = (forks[0].built(1, '2'), forks[1].built(1, '3'));
        vec![equivocation(&one, &other)]
    });
    assert!(equivocated.severities.is_empty() && invalid_claims(&equivocated) == 1);
}

/// A rebuilder ignores actions about which it has already made a claim. It does not wait for other
/// rebuilders that have made a claim or requested the action.
#[test]
fn candidate_depends_on_claims_and_requests() {
    let candidate = |says: &str, requesters: Option<&[&str]>| {
        let case = Case::new("alice, bob, carol", serde_json::json!("majority"), says);
        let spoken = case.claims.iter().map(|record| record.attester).collect();
        let requesters =
            requesters.map(|requesters| requesters.iter().map(|who| key(who)).collect());
        let others = ["alice", "bob", "carol"].map(key);
        RebuildCandidate::from_claims(
            &key("self"),
            &action(1),
            &case.claims(),
            &spoken,
            requesters.as_ref(),
            others,
        )
    };
    let ahead = |says| candidate(says, None).unwrap().rebuilders_ahead;
    let without_claims = candidate("", None).unwrap();
    assert_eq!(
        (without_claims.votes, without_claims.disputed, without_claims.requested),
        (0, false, false)
    );
    assert_eq!(ahead("alice:1 bob:1 carol:1"), 0, "all other rebuilders have made a claim");
    assert_eq!(
        candidate("", Some(&["alice", "bob", "carol"])).unwrap().rebuilders_ahead,
        0,
        "all other rebuilders have requested the action"
    );
    let without = ["alice:1", "bob:1", "carol:1"].map(ahead);
    assert_eq!(
        without.iter().sum::<usize>(),
        2 * without_claims.rebuilders_ahead,
        "each rebuilder that is ahead is missing in one of the three cases"
    );
    let both = candidate("alice:1 bob:2 mallory:3", Some(&[])).unwrap();
    assert_eq!(
        (both.votes, both.disputed, both.requested),
        (2, true, true),
        "unknown keys have no votes"
    );
    assert!(!candidate("alice:1 bob:1", None).unwrap().disputed, "both votes agree");
    assert_eq!(candidate("alice:1 self:1", None), None, "this machine has already made a claim");
}

#[test]
fn own_execution_confirms_or_refutes_claims() {
    use Support::{Copied, Proven, Refuted, Supported, Undecided};
    let compare = |says: &str, found: Option<char>| {
        let found = found.map(|digit| ActionResult::Built(outputs(digit)));
        let settled = dispute(says, |_| vec![]).compare_claims(found.as_ref());
        settled.into_iter().map(|(who, support)| (who.to_string(), support)).collect::<Vec<_>>()
    };
    let outcomes = |who: &[(&str, Support)]| {
        who.iter().map(|(who, said)| ((*who).into(), *said)).collect::<Vec<_>>()
    };
    let says = "self:1 alice:1+ bob:1 carol:2+ dave:1+";
    // The result omits unknown keys and this machine itself.
    assert_eq!(
        compare(says, Some('1')),
        outcomes(&[("alice", Proven), ("bob", Supported), ("carol", Refuted)])
    );
    assert_eq!(
        compare(says, None),
        outcomes(&[("alice", Undecided), ("bob", Undecided), ("carol", Undecided)])
    );
    assert_eq!(compare("self:1 alice:1-", Some('1')), outcomes(&[("alice", Copied)]));
    // A correct proof does not help a voter that claims different outputs. If there are several
    // claims, the worst one counts.
    assert_eq!(compare("self:1 alice:2 alice:1+", Some('1')), outcomes(&[("alice", Refuted)]));
    assert_eq!(compare("self:1 alice:1- alice:2", Some('1')), outcomes(&[("alice", Refuted)]));
    assert_eq!(compare("self:1 alice:!", Some('1')), outcomes(&[("alice", Refuted)]));
    assert_eq!(compare("alice:1", Some('1')), outcomes(&[("alice", Supported)]));
    // If repeated executions have different results, no voter is considered wrong.
    let against = [Proven, Supported, Copied, Refuted, Undecided].map(Support::is_wrong);
    assert_eq!(against, [false, false, true, true, false]);
}

#[test]
fn retracted_claims_are_not_compared() {
    let retracted = dispute("alice:1 bob:2", |feeds| {
        let bob = feeds.get_mut("bob").unwrap();
        vec![Evidence::Statement(bob.retract(0, 0))]
    });
    let outcomes = retracted.compare_claims(Some(&ActionResult::Built(outputs('1'))));
    assert_eq!(outcomes.keys().map(ToString::to_string).collect::<Vec<_>>(), ["alice"]);
}

#[test]
fn claim_status_depends_on_other_claims() {
    use ClaimStatus::{Agreed, Alone, Copied, Disputed, Refuted, Void};
    let statuses = |dispute: &Dispute| {
        let name_and_status =
            |(voter, _, status): (&Name, _, ClaimStatus)| (voter.to_string(), status);
        dispute.claim_statuses().map(name_and_status).collect::<BTreeMap<_, _>>()
    };
    for (says, expected) in [
        ("alice:1", vec![("alice", Alone)]),
        // Claims by unknown keys count as neither agreement nor dissent.
        ("alice:1 dave:1", vec![("alice", Alone)]),
        ("alice:1 dave:2", vec![("alice", Alone)]),
        ("alice:1 bob:1", vec![("alice", Agreed), ("bob", Agreed)]),
        (
            "alice:1 bob:1 carol:2",
            vec![("alice", Disputed), ("bob", Disputed), ("carol", Disputed)],
        ),
        // An execution on this machine settles the dispute.
        (
            "self:1 alice:1 bob:2 carol:1-",
            vec![("alice", Agreed), ("bob", Refuted), ("carol", Copied)],
        ),
        ("self:1 alice:!", vec![("alice", Refuted)]),
        ("self:1", vec![]),
    ] {
        let expected = expected.into_iter().map(|(voter, status)| (voter.into(), status)).collect();
        assert_eq!(statuses(&dispute(says, |_| vec![])), expected, "{says}");
    }
    let withdrawn = dispute("alice:1 bob:2", |feeds| {
        let bob = feeds.get_mut("bob").unwrap();
        vec![Evidence::Statement(bob.retract(0, 0))]
    });
    assert_eq!(statuses(&withdrawn), [("alice".into(), Alone), ("bob".into(), Void)].into());
}
