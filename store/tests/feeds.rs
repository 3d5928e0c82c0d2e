//! Tests of feeds and of proofs against keys. A feed never has a gap, and statements are found even
//! after the store has been reopened or its index has been rebuilt.

mod support;

use std::{assert_matches, collections::BTreeMap};

use protocol::{
    evidence::{Evidence, Revocation},
    execution_proof::ExecutionProof,
    feed::FeedError,
    id::{ActionId, NarHash, StatementId},
    name::Name,
    output::Output,
    statement::{Attestation, Body, Failure, FailureKind, Platform, Signed},
};
use store::{Kept, Store};
use support::{attester, key, statement};

fn action(n: u8) -> ActionId {
    ActionId::from_bytes([n; 32])
}

fn platform() -> Platform {
    Platform::current(Name::new("wasmtime-48.0.8").unwrap())
}

fn built(n: u8, output_byte: u8) -> Body {
    let output = Output { nar: NarHash::from_bytes([output_byte; 32]), size: 112 };
    let outputs = BTreeMap::from([(Name::out(), output)]);
    Body::Built(Attestation {
        action: action(n),
        outputs,
        execution_proof: None,
        platform: platform(),
    })
}

fn failed(n: u8) -> Body {
    Body::Failed(Failure {
        action: action(n),
        step: 1,
        kind: FailureKind::Trap,
        platform: platform(),
    })
}

fn read_feed(store: &Store, n: u8) -> Vec<Signed> {
    store.statements(&attester(n), 0).collect::<Result<_, _>>().unwrap()
}

/// Checks that statements can be looked up by feed and by action, even after the index has been
/// rebuilt.
#[test]
fn appended_statements_are_found() {
    let home = tempfile::tempdir().unwrap();
    let store = support::open(&home);
    let statements = store
        .append_signed(&key(1), 7, [built(1, 1), failed(2), Body::Retract { first: 0, last: 0 }])
        .unwrap();
    store.append_signed(&key(2), 8, [built(1, 2)]).unwrap();
    let check = |store: &Store| {
        store.check();
        assert_eq!(read_feed(store, 1), statements);
        let head = store.head(&attester(1)).unwrap();
        assert_eq!((head.len(), head.last()), (3, statements[2].id()));
        let claims: Vec<_> = store.claims(&action(1)).unwrap();
        let by = |n| claims.iter().filter(|c| c.statement().attester == attester(n)).count();
        assert_eq!((claims.len(), by(1), by(2)), (2, 1, 1));
        assert_eq!(store.claims(&action(2)).unwrap(), [statements[1].clone()]);
        assert_eq!(store.claims(&action(3)).unwrap(), []);
        assert_eq!(store.attested_actions().unwrap(), [action(1), action(2)]);
        let mut both = [attester(1), attester(2)];
        both.sort();
        assert_eq!(store.attesters().unwrap(), both);
        assert_eq!(
            store.key_evidence(&attester(1)).unwrap(),
            [Evidence::Statement(statements[2].clone())]
        );
        assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
    };
    check(&store);
    store.reindex().unwrap();
    check(&store);
    drop(store);
    check(&support::open(&home));
    std::fs::remove_dir_all(home.path().join("index")).unwrap();
    check(&Store::open(home.path(), |_| false).unwrap());
}

/// Claims contradict each other if they name different outputs or failures, whether they are added
/// in one batch or in several. Differing execution proofs are not a contradiction.
#[test]
fn contradicting_claims_are_disputes() {
    let home = tempfile::tempdir().unwrap();
    let store = support::open(&home);
    let append = |n, bodies: Vec<Body>| drop(store.append_signed(&key(n), 0, bodies).unwrap());
    let proven = |body: Body| match body {
        Body::Built(built) => Body::Built(Attestation {
            execution_proof: Some(ExecutionProof::from_bytes([1; 32])),
            ..built
        }),
        other => other,
    };
    assert_eq!(store.disputed_actions().unwrap(), []);
    append(1, (1..=6).map(|n| built(n, n)).collect());
    append(2, vec![proven(built(1, 1)), built(2, 9), failed(3), failed(7), failed(8)]);
    append(3, vec![built(1, 1), failed(7), built(8, 8), built(9, 1), built(9, 2)]);
    // The last claim contradicts more claims than fit into a single block.
    append(4, (0..200).map(|_| built(4, 4)).collect());
    append(5, (0..200).map(|_| built(5, 5)).chain([built(5, 6)]).collect());
    // A retracted claim can still contradict others.
    append(1, vec![Body::Retract { first: 1, last: 1 }]);
    let check = |store: &Store| {
        store.check();
        assert_eq!(store.disputed_actions().unwrap(), [2, 3, 5, 8, 9].map(action));
        assert_eq!(store.claims(&action(4)).unwrap().len(), 201);
        assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
    };
    check(&store);
    store.reindex().unwrap();
    check(&store);
    drop(store);
    std::fs::remove_dir_all(home.path().join("index")).unwrap();
    check(&Store::open(home.path(), |_| false).unwrap());
}

/// Checks that all claims can be found, regardless of how many there are and in which order they
/// were added.
#[test]
fn many_claims_are_found() {
    let home = tempfile::tempdir().unwrap();
    let store = support::open(&home);
    let action_id = |n: u64| ActionId::from_bytes(*blake3::hash(&n.to_le_bytes()).as_bytes());
    let claim = |n: u64, output_byte: u8| match built(0, output_byte) {
        Body::Built(built) => Body::Built(Attestation { action: action_id(n), ..built }),
        other => other,
    };
    // The second attester contradicts every seventh claim by the first.
    let bodies = |output_byte: u8| {
        (0..1000).map(move |n| claim(n, if n % 7 == 0 { output_byte } else { 0 }))
    };
    store.append_signed(&key(1), 0, bodies(1)).unwrap();
    let mut second: Vec<_> = bodies(2).rev().collect();
    for batch in [1, 10, 100, second.len() - 111] {
        store.append_signed(&key(2), 0, second.drain(..batch)).unwrap();
    }
    let check = |store: &Store| {
        store.check();
        let (mut all, mut differ): (Vec<_>, Vec<_>) = ((0..1000).map(action_id).collect(), vec![]);
        all.sort();
        differ.extend((0..1000).step_by(7).map(action_id));
        differ.sort();
        assert_eq!(
            (store.attested_actions().unwrap(), store.disputed_actions().unwrap()),
            (all.clone(), differ)
        );
        assert!(all.iter().all(|action| store.claims(action).unwrap().len() == 2));
        assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
    };
    check(&store);
    store.reindex().unwrap();
    check(&store);
}

/// A statement is refused if it does not directly follow the last one in its feed.
#[test]
fn statements_after_gap_are_refused() {
    let home = tempfile::tempdir().unwrap();
    let store = support::open(&home);
    let source_home = tempfile::tempdir().unwrap();
    let source = support::open(&source_home);
    let statements = source.append_signed(&key(1), 0, (0..5).map(|n| built(n, n))).unwrap();
    let keep =
        |n: usize| store.ingest([Evidence::Statement(statements[n].clone())]).unwrap().remove(0);
    assert_eq!(keep(1), Kept::Refused(FeedError::Gap { seq: 1, len: 0 }));
    assert_eq!(keep(0), Kept::New);
    assert_eq!(keep(0), Kept::Known);
    assert_eq!(keep(3), Kept::Refused(FeedError::Gap { seq: 3, len: 1 }));
    // The same statements are all accepted when they are added in order, in a single batch.
    let all = store.ingest(statements.iter().cloned().map(Evidence::Statement)).unwrap();
    assert_eq!(all, [Kept::Known, Kept::New, Kept::New, Kept::New, Kept::New]);
    assert_eq!(read_feed(&store, 1), statements);
    assert_eq!(store.statements(&attester(1), 3).count(), 2);
}

/// Two statements with the same sequence number are stored as a proof of equivocation. The feed
/// keeps the first statement.
#[test]
fn contradicting_statements_are_kept_as_proof() {
    let home = tempfile::tempdir().unwrap();
    let store = support::open(&home);
    let statements =
        store.append_signed(&key(1), 0, [built(0, 0), built(1, 1), built(2, 2)]).unwrap();
    let contradiction = statement(1, 1, statements[0].id(), built(1, 9));
    let Kept::Equivocation(proof) =
        &store.ingest([Evidence::Statement(contradiction.clone())]).unwrap()[0]
    else {
        panic!("the equivocation was not detected");
    };
    assert_eq!(proof.attester(), attester(1));
    assert_eq!(store.key_evidence(&attester(1)).unwrap(), [Evidence::Equivocation(proof.clone())]);
    assert_eq!(read_feed(&store, 1), statements);
    // Only one proof is stored, even if a key equivocates a million times.
    for n in 10..20 {
        store
            .ingest([Evidence::Statement(statement(1, 1, statements[0].id(), built(1, n)))])
            .unwrap();
    }
    assert_eq!(store.key_evidence(&attester(1)).unwrap().len(), 1);

    // The contradictory statements can also be in the same batch, and can name different previous
    // statements.
    let fork = statement(2, 1, StatementId::from_bytes([9; 32]), built(1, 1));
    let first = statement(2, 0, StatementId::from_bytes([0; 32]), built(0, 0));
    let kept = store.ingest([first, fork].map(Evidence::Statement)).unwrap();
    assert_matches!(&kept[..], [Kept::New, Kept::Equivocation(_)]);
    // This proof comes from another peer.
    let [a, b] = [3, 4].map(|n| statement(3, 0, StatementId::from_bytes([0; 32]), built(0, n)));
    let proof = Evidence::Equivocation(protocol::evidence::Equivocation::new(a, b).unwrap());
    assert_eq!(store.ingest([proof.clone(), proof]).unwrap(), [Kept::New, Kept::Known]);
    assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
}

/// A revocation is added only if it takes effect earlier than the revocation already in the store.
#[test]
fn only_earlier_revocation_is_added() {
    let home = tempfile::tempdir().unwrap();
    let store = support::open(&home);
    let revoke = |since| {
        store.ingest([Evidence::Revocation(Revocation::sign(&key(1), since))]).unwrap().remove(0)
    };
    assert_eq!(
        [revoke(7), revoke(9), revoke(7), revoke(3)],
        [Kept::New, Kept::Known, Kept::Known, Kept::New]
    );
    assert_eq!(store.attesters().unwrap(), [attester(1)]);
    assert_eq!(store.head(&attester(1)).unwrap().len(), 0);
}

/// The earliest revocation replaces the others, no matter how many there are.
#[test]
fn one_revocation_per_key_is_kept() {
    let home = tempfile::tempdir().unwrap();
    let store = support::open(&home);
    let revocation = |since| Evidence::Revocation(Revocation::sign(&key(1), since));
    let size = || store.usage().unwrap().journal.bytes;
    let before = size();
    for batch in [3000..4000, 2000..3000, 1000..2000] {
        store.ingest(batch.rev().map(revocation)).unwrap();
        store.check();
    }
    assert_eq!(store.key_evidence(&attester(1)).unwrap(), [revocation(1000)]);
    assert!(size() - before < 1000, "each batch adds one revocation to the journal");
    drop(store);
    let store = support::open(&home);
    store.reindex().unwrap();
    assert_eq!(store.key_evidence(&attester(1)).unwrap(), [revocation(1000)]);
    assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
}

/// Checks that forgetting an attester frees the disk space used by its feed and leaves all other
/// data intact.
#[test]
fn forgotten_feed_frees_its_space() {
    let home = tempfile::tempdir().unwrap();
    let store = support::open(&home);
    let size = |store: &Store| store.usage().unwrap().journal.bytes;
    store.append_signed(&key(1), 0, [built(1, 1), built(2, 1)]).unwrap();
    let before = size(&store);
    store.append_signed(&key(2), 0, (0..100).map(|n| built(1, n))).unwrap();
    store.ingest([Evidence::Revocation(Revocation::sign(&key(2), 0))]).unwrap();
    assert_eq!(store.disputed_actions().unwrap(), [action(1)]);
    store.forget(&attester(2)).unwrap();
    store.check();
    assert_eq!(size(&store), before);
    assert_eq!(store.attesters().unwrap(), [attester(1)]);
    assert_eq!(store.disputed_actions().unwrap(), []);
    assert_eq!(store.head(&attester(2)).unwrap().len(), 0);
    assert!(store.take_changed_feeds().contains(&attester(2)));
    // The store can be used as before.
    store.append_signed(&key(1), 0, [built(3, 1)]).unwrap();
    drop(store);
    let store = support::open(&home);
    assert_eq!(read_feed(&store, 1).len(), 3);
    assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
}

/// Checks that no sequence number is used twice when several threads append to the same feed.
#[test]
fn concurrent_appends_keep_feed_valid() {
    let home = tempfile::tempdir().unwrap();
    let store = support::open(&home);
    std::thread::scope(|scope| {
        for t in 0..8 {
            let store = &store;
            scope.spawn(move || {
                (0..25).for_each(|n| drop(store.append_signed(&key(1), 0, [built(t, n)]).unwrap()))
            });
        }
    });
    let feed = read_feed(&store, 1);
    assert_eq!(feed.len(), 200);
    assert!(feed.iter().enumerate().all(|(n, s)| s.statement().seq == n as u64));
    assert_eq!(store.key_evidence(&attester(1)).unwrap(), []);
}
