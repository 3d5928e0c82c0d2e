//! Tests of the set that a user takes.

use protocol::{evidence::Evidence, id::NarHash, key::Signature};
use serde_json::json;
use trust::{
    group::{
        Chain, Document, PackageSet,
        approvals::Approval,
        sets::{ConfirmedSets, Witnesses},
        statements::is_reserved,
        withdrawals::{REPEATED_MAX, with_withdrawals},
    },
    key_status::KeyStatuses,
    limits::NOTE_BYTES_MAX,
};

use crate::{
    groups::first_terms,
    support::{Feed, key, name, signing_key},
};

fn nar(letter: char) -> NarHash {
    NarHash::from_bytes([letter as u8; 32])
}

/// Returns a chain with one version for each word. `y` lists the set `y`, and `x-y` lists `x` and
/// withdraws `y`. Two of the members `a`, `b` and `c` are a quorum.
fn chain(words: &str) -> Chain {
    let mut versions = Vec::<Document>::new();
    for word in words.split(' ') {
        let mut sets = word.chars().filter(|letter| *letter != '-').map(nar);
        let mut terms = versions.last().map_or_else(first_terms, Document::next_terms);
        terms.packages =
            vec![PackageSet { nar: sets.next().unwrap(), size: 1, from: 0, attributes: vec![] }];

        let note = with_withdrawals(Some("the admin"), &Vec::from_iter(sets));
        terms.roster = json!({ "version": 1, "attesters": {
            "a": { "key": key("a"), "note": note }, "b": { "key": key("b") }, "c": { "key": key("c") },
        } });
        terms.policy =
            json!({ "rule": { "atLeast": 2, "of": ["a", "b", "c"] }, "fresh": "30 days" });

        let mut version = Document::draft(&terms, None).unwrap();
        let signature = Signature::sign_message(&signing_key("a"), &version.message());
        version.add_signature(key("a"), signature).unwrap();
        versions.push(version);
    }

    let mut chain = Chain::new(versions.remove(0), 0).unwrap();
    for version in versions {
        chain.adopt(version, 0).unwrap();
    }
    chain
}

/// Returns the set that a user of version 1 takes after acknowledgements such as `b:2`.
fn taken(chain: &Chain, acknowledgements: &str, evidence: &[Evidence]) -> char {
    let acknowledgement = |word: &str| {
        let (member, number) = word.split_once(':').unwrap();
        let version = chain.versions()[number.parse::<usize>().unwrap() - 1].acknowledgement();
        Approval { key: key(member), seq: 0, version }
    };
    let all = Vec::from_iter(acknowledgements.split_whitespace().map(acknowledgement));
    let statuses: KeyStatuses = evidence.iter().collect();

    let first = &chain.versions()[0];
    let mut confirmed = ConfirmedSets::new(first);
    confirmed.confirm(&Witnesses::new(chain, first, &all, &statuses, 0));
    confirmed.choice(chain, 0).current.nar.as_bytes()[0] as char
}

#[test]
fn user_takes_last_set_that_a_quorum_has_acknowledged() {
    for (versions, acknowledgements, expected) in [
        ("x y", "", 'x'),
        ("x y", "a:2", 'x'),
        ("x y", "a:2 stranger:2", 'x'),
        ("x y", "a:2 b:1 c:1", 'x'),
        ("x y", "a:2 b:2", 'y'),
        ("x y y", "a:2 b:3", 'y'),
        ("x y z", "a:2 b:3", 'x'),
        ("x y z", "a:2 b:2 a:3", 'y'),
        ("x y x", "a:2 b:2 a:3", 'y'),
        ("x y x", "a:2 b:2 a:3 c:3", 'x'),
    ] {
        let taken = taken(&chain(versions), acknowledgements, &[]);
        assert_eq!(taken, expected, "{versions}: {acknowledgements}");
    }
}

#[test]
fn acknowledgement_counts_if_retracted_but_not_if_revoked() {
    let chain = chain("x y");
    let mut feed = Feed::new("b");
    feed.built(1, '1');

    assert_eq!(taken(&chain, "a:2 b:2", &[Evidence::Statement(feed.retract(0, 0))]), 'y');
    assert_eq!(taken(&chain, "a:2 b:2", &[feed.revoke(1)]), 'y');
    assert_eq!(taken(&chain, "a:2 b:2", &[feed.revoke(0)]), 'x');
}

#[test]
fn withdrawn_set_is_left_unless_no_other_is_confirmed() {
    assert_eq!(taken(&chain("x y z-y"), "a:2 b:2", &[]), 'x');
    assert_eq!(taken(&chain("x y-x"), "", &[]), 'x');

    assert_eq!(chain("x y z-y z").withdrawn_sets(), [nar('y')].into());
    assert_eq!(chain("x y z-y y").withdrawn_sets(), [].into());
    assert_eq!(chain("x-x").withdrawn_sets(), [].into());
}

#[test]
fn note_keeps_its_text_and_the_last_withdrawals_that_fit() {
    let sets = Vec::from_iter(('a'..='z').map(nar));
    let note = with_withdrawals(Some("in Oslo"), &sets).unwrap();

    assert_eq!(note.matches("withdrawn:").count(), REPEATED_MAX);
    assert!(note.ends_with(&nar('z').to_string()["nar:".len()..]));
    assert_eq!(with_withdrawals(Some(&note), &[]).as_deref(), Some("in Oslo"));

    let long = "n".repeat(NOTE_BYTES_MAX - 70);
    let note = with_withdrawals(Some(&long), &sets).unwrap();
    assert_eq!(note.matches("withdrawn:").count(), 1);
}

#[test]
fn only_names_of_a_groups_statements_are_reserved() {
    let chain = chain("x");
    assert!(is_reserved(&chain.current().release_name()));
    assert!(is_reserved(&name("assize-feed-index")));

    for ordinary in ["group-tools", "group-0123456789012345", "tools-abcdefghijklmnop"] {
        assert!(!is_reserved(&name(ordinary)), "{ordinary}");
    }
}
