//! Tests that the owner and its clients get the same results as if each of them had the store to
//! itself.

use std::{collections::BTreeSet, error::Error, fmt::Debug, fs, io::Write as _};

use proptest::prelude::*;
use protocol::{
    evidence::{Evidence, Revocation},
    feed::Head,
    id::{NarHash, StatementId},
    key::{Context, Signature},
    statement::{Body, Statement, succession},
};
use store::{Fact, Fault, GcOptions, LookupError, ServedError, Store};

use super::{
    chain, claim, client, serve,
    support::{self, action, archive, attester, built, key, statement},
};

/// Returns a result as text.
fn show<T: Debug, E: Error>(result: Result<T, E>) -> String {
    match result {
        Ok(value) => format!("{value:?}"),
        Err(e) => chain(&e),
    }
}

/// Returns everything that can be read from a store, as text.
fn read_all(store: &Store) -> Vec<String> {
    let mut answers =
        vec![show(store.pins()), show(store.attesters()), show(store.attested_actions())];
    answers.push(show(store.disputed_actions()));
    answers.extend(store.realisations().unwrap().map(show));
    for n in 0..8 {
        let id = action(u32::from(n)).id();
        answers.push(show(store.action(&id)));
        answers.push(show(store.realisation(&id)));
        answers.push(show(store.claims(&id)));
        answers.push(show(store.producers(&NarHash::from_bytes([n; 32]))));
        answers.push(show(store.head(&attester(n))));
        answers.push(show(store.key_evidence(&attester(n))));
        answers.extend(store.statements(&attester(n), 0).map(show));
        answers.extend(store.statements(&attester(n), 2).map(show));
        for len in [1, 2, 5, 52] {
            answers.push(show(store.find_prefix(&id.to_string()[4..4 + len])));
        }
    }
    for prefix in ["", "act:", "nar:a", "nonsense!", "act:b"] {
        answers.push(show(store.find_prefix(prefix)));
    }
    answers.push(show(store.find_prefix(&"a".repeat(10_000))));
    let report = store.verify(false, |_, _| {}).unwrap();
    answers.push(format!("{report:?}"));
    answers
}

#[derive(Debug, Clone)]
enum Operation {
    Action(u32),
    /// The flag is `true` if the action is recorded before the realisation.
    Built(u32, u8, bool),
    /// A realisation without outputs.
    BuiltWithoutOutputs(u32),
    Pin(u8, Vec<u8>),
    PinBadly,
    Unpin(u8),
    Append(u8, Vec<(u32, u8)>),
    /// Statements of a feed that may have forks: key, first sequence number, count, branch.
    Ingest(u8, u8, u8, u8),
    Revoke(u8, u64),
    Succeed(u8),
    Reindex,
    CollectGarbage,
}

fn operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        (0_u32..6).prop_map(Operation::Action),
        (0_u32..6, 0_u8..6, any::<bool>()).prop_map(|(a, n, with)| Operation::Built(a, n, with)),
        (0_u32..6).prop_map(Operation::BuiltWithoutOutputs),
        (0_u8..3, prop::collection::vec(0_u8..6, 0..4))
            .prop_map(|(name, nars)| Operation::Pin(name, nars)),
        Just(Operation::PinBadly),
        (0_u8..3).prop_map(Operation::Unpin),
        (1_u8..4, prop::collection::vec((0_u32..6, 0_u8..6), 0..4))
            .prop_map(|(signer, claims)| Operation::Append(signer, claims)),
        (4_u8..7, 0_u8..4, 0_u8..4, 0_u8..3)
            .prop_map(|(signer, from, n, branch)| Operation::Ingest(signer, from, n, branch)),
        (1_u8..7, 0_u64..4).prop_map(|(signer, since)| Operation::Revoke(signer, since)),
        (1_u8..4).prop_map(Operation::Succeed),
        Just(Operation::Reindex),
        Just(Operation::CollectGarbage),
    ]
}

/// Performs an operation and returns its result as text.
fn perform(store: &Store, operation: &Operation) -> String {
    match operation {
        Operation::Action(n) => show(store.record(&Fact::Action(action(*n)))),
        Operation::Built(n, nar, with) => {
            let a = action(*n);
            let first = Fact::Action(a.clone());
            let second = Fact::Built(built(&a, *nar, 1));
            show(if *with { store.record_all(&[first, second]) } else { store.record(&second) })
        }
        Operation::BuiltWithoutOutputs(n) => {
            let mut nothing = built(&action(*n), 0, 1);
            nothing.outputs.clear();
            show(store.record_all(&[Fact::Action(action(*n)), Fact::Built(nothing)]))
        }
        Operation::Pin(name, nars) => {
            let nars = nars.iter().map(|n| NarHash::from_bytes([*n; 32])).collect();
            show(store.pin(&format!("pin {name}"), &nars))
        }
        Operation::PinBadly => show(store.pin("a\nb", &BTreeSet::new())),
        Operation::Unpin(name) => show(store.unpin(&format!("pin {name}"))),
        Operation::Append(signer, claims) => show(store.append_signed(
            &key(*signer),
            7,
            claims.iter().map(|(n, output)| claim(*n, *output)),
        )),
        Operation::Ingest(signer, from, n, branch) => {
            let mut prev = StatementId::from_bytes([0; 32]);
            let feed: Vec<_> = (0..from + n)
                .map(|seq| {
                    // The branches diverge at sequence number 2.
                    let output = if seq < 2 { 0 } else { *branch };
                    let next = statement(*signer, seq.into(), prev, claim(u32::from(seq), output));
                    prev = next.id();
                    Evidence::Statement(next)
                })
                .collect();
            show(store.ingest(feed.into_iter().skip(usize::from(*from))))
        }
        Operation::Revoke(signer, since) => {
            show(store.ingest([Evidence::Revocation(Revocation::sign(&key(*signer), *since))]))
        }
        Operation::Succeed(signer) => {
            let message = succession(&attester(*signer), &attester(9));
            let consent = Signature::sign(&key(9), Context::Succession, &message);
            show(store.append_signed(
                &key(*signer),
                7,
                [Body::Succeed { successor: attester(9), consent }],
            ))
        }
        Operation::Reindex => show(store.reindex()),
        Operation::CollectGarbage => {
            show(store.gc(&GcOptions { dry_run: true, ..GcOptions::default() }))
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// The owner and two clients take turns using the store. All three, and the next owner, get the
    /// same results as with exclusive access.
    #[test]
    #[ignore = "run `.ci/test tests/commands`"]
    fn owner_and_clients_get_same_results(
        operations in prop::collection::vec((0_usize..3, operation()), 1..30),
    ) {
        let served = tempfile::tempdir().unwrap();
        let alone = tempfile::tempdir().unwrap();
        let (owner, service) = serve(served.path());
        let one = client(served.path());
        let other = client(served.path());
        let alone = support::open(&alone);
        let users = [&*owner, &one, &other];
        for (user, operation) in &operations {
            let result = perform(users[*user], operation);
            prop_assert_eq!(result, perform(&alone, operation), "{} {:?}", user, operation);
            owner.check();
            alone.check();
        }
        let expected = read_all(&alone);
        for user in users {
            prop_assert_eq!(read_all(user), expected.clone());
        }
        drop((one, other, service, owner));
        prop_assert_eq!(read_all(&support::open(&served)), expected);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// The owner and two clients use the store concurrently. Afterwards, all of them read the same
    /// data, every feed is valid, and nothing is corrupted.
    #[test]
    #[ignore = "run `.ci/test tests/commands`"]
    fn concurrent_operations_keep_store_valid(
        operations in prop::collection::vec(prop::collection::vec(operation(), 20), 3),
    ) {
        let home = tempfile::tempdir().unwrap();
        let (owner, service) = serve(home.path());
        let one = client(home.path());
        let other = client(home.path());
        let users = [&*owner, &one, &other];
        std::thread::scope(|scope| {
            for (user, operations) in users.iter().zip(&operations) {
                scope.spawn(move || operations.iter().for_each(|next| drop(perform(user, next))));
            }
            scope.spawn(|| (0..20).for_each(|_| owner.check()));
        });
        let expected = read_all(&owner);
        prop_assert_eq!(read_all(&one), expected.clone());
        prop_assert_eq!(read_all(&other), expected.clone());
        for n in 1..4 {
            let feed = other.statements(&attester(n), 0).map(Result::unwrap);
            let empty = Head::empty(attester(n));
            let head = feed.fold(empty, |head, next| head.follow(&next).unwrap());
            prop_assert_eq!(head, one.head(&attester(n)).unwrap());
        }
        let report = owner.verify(false, |_, _| {}).unwrap();
        prop_assert!(report.is_clean(), "{report:?}");
        drop((one, other, service, owner));
        prop_assert_eq!(read_all(&support::open(&home)), expected);
    }
}

/// Clients access archives, logs and temporary files directly.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn clients_use_files_directly() {
    let home = tempfile::tempdir().unwrap();
    let (owner, _service) = serve(home.path());
    let client = client(home.path());
    assert_eq!(client.notices(), []);
    assert_eq!(client.home(), owner.home());
    let hash = client.add_archive(&archive(b"hello")[..], None, 1000).unwrap().hash;
    assert_eq!(owner.open_nar(&hash).unwrap().bytes(), archive(b"hello"));
    client.create_log(&action(1).id()).unwrap().write_all(b"log").unwrap();
    assert_eq!(fs::read(owner.log_path(&action(1).id())).unwrap(), b"log");
    let a = client.usage().unwrap();
    let b = owner.usage().unwrap();
    assert_eq!((a.nars, a.logs, a.journal), (b.nars, b.logs, b.journal));
    // A client can export and import bundles.
    client.record(&Fact::Action(action(1))).unwrap();
    let mut bundle = Vec::new();
    client.export(&BTreeSet::from([hash]), &BTreeSet::from([action(1).id()]), &mut bundle).unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    let (other_owner, _service) = serve(elsewhere.path());
    let imported = super::client(elsewhere.path()).import(&bundle[..], 1 << 20).unwrap();
    assert_eq!((imported.actions.len(), imported.nars.len()), (1, 1));
    assert!(other_owner.contains(&hash) && other_owner.action(&action(1).id()).unwrap().is_some());
}

/// Long requests and responses are split into several frames.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn long_messages_are_split() {
    let home = tempfile::tempdir().unwrap();
    let (owner, _service) = serve(home.path());
    let client = client(home.path());
    let facts: Vec<_> = (0..30_000)
        .flat_map(|n| [Fact::Action(action(n)), Fact::Built(built(&action(n), 1, n.into()))])
        .collect();
    client.record_all(&facts).unwrap();
    let nar = |name: u64, n: u64| {
        let mut bytes = [0; 32];
        bytes[..16].copy_from_slice(&[name.to_le_bytes(), n.to_le_bytes()].concat());
        NarHash::from_bytes(bytes)
    };
    for name in 0..4_u64 {
        let nars = (0..store::PIN_NARS_MAX as u64).map(|n| nar(name, n)).collect();
        client.pin(&format!("{name}"), &nars).unwrap();
    }
    let statements =
        client.append_signed(&key(1), 0, (0..20_000).map(|n| claim(3, (n % 251) as u8))).unwrap();
    assert_eq!(statements.len(), 20_000);
    owner.check();
    assert_eq!(client.pins().unwrap(), owner.pins().unwrap());
    assert_eq!(client.producers(&NarHash::from_bytes([1; 32])).unwrap().len(), 30_000);
    let list =
        |store: &Store| store.realisations().unwrap().collect::<Result<Vec<_>, _>>().unwrap();
    assert_eq!(list(&client).len(), 30_000);
    assert!(list(&client) == list(&owner));
    assert!(client.claims(&action(3).id()).unwrap() == statements);
    let feed = |from| client.statements(&attester(1), from).collect::<Result<Vec<_>, _>>().unwrap();
    assert!(
        feed(0) == statements && feed(19_999) == statements[19_999..] && feed(20_000).is_empty()
    );
    // Copy the feed to another store, and then contradict its statements.
    let elsewhere = tempfile::tempdir().unwrap();
    let (_there, _service) = serve(elsewhere.path());
    let other_client = super::client(elsewhere.path());
    let kept = other_client.ingest(statements.iter().cloned().map(Evidence::Statement)).unwrap();
    assert!(kept.len() == 20_000 && kept.iter().all(|kept| *kept == store::Kept::New));
    let rivals = statements.iter().take(5000).map(|signed| {
        let Statement { seq, prev, .. } = *signed.statement();
        Evidence::Statement(statement(1, seq, prev, claim(4, 4)))
    });
    let kept = other_client.ingest(rivals).unwrap();
    assert!(
        kept.len() == 5000 && kept.iter().all(|kept| matches!(kept, store::Kept::Equivocation(_)))
    );
    assert_eq!(other_client.key_evidence(&attester(1)).unwrap().len(), 1);
    assert_eq!(client.attesters().unwrap(), [attester(1)]);
}

/// If a fact is corrupted, the client receives the error's kind and message. The client can still
/// read all other facts.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn damage_is_reported_to_clients() {
    let home = tempfile::tempdir().unwrap();
    let (owner, _service) = serve(home.path());
    let client = client(home.path());
    for n in 0..4 {
        let a = action(n);
        client
            .record_all(&[Fact::Action(a.clone()), Fact::Built(built(&a, 100 + n as u8, 1))])
            .unwrap();
        client.append_signed(&key(1), 0, [claim(n, 200 + n as u8)]).unwrap();
    }
    let path = home.path().join("journal/00000001.log");
    let mut bytes = fs::read(&path).unwrap();
    for nar in [[102; 32], [201; 32]] {
        let at = bytes.windows(32).position(|window| window == nar).unwrap();
        bytes[at] ^= 1;
    }
    fs::OpenOptions::new().write(true).open(&path).unwrap().write_all(&bytes).unwrap();
    let expected = read_all(&owner);
    assert!(expected.iter().any(|text| text.contains("is corrupted at byte")), "{expected:#?}");
    assert_eq!(read_all(&client), expected);
    match client.realisation(&action(2).id()) {
        Err(LookupError::Served(ServedError::Failed(error))) => {
            assert_eq!(error.fault(), Fault::Damage)
        }
        other => panic!("{other:?}"),
    }
    let report = client.verify(true, |_, _| {}).unwrap();
    assert_eq!((report.journal.len(), report.repaired.len()), (2, 4), "{report:?}");
    assert!(client.verify(false, |_, _| {}).unwrap().is_clean());
    owner.check();
    assert_eq!(client.realisations().unwrap().count(), 3);
    // The other statements in the feed are still there, and its head has not changed.
    assert_eq!(client.statements(&attester(1), 0).filter(Result::is_ok).count(), 3);
    assert_eq!(read_all(&client), read_all(&owner));
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn client_does_not_sign_over_lost_statement() {
    let home = tempfile::tempdir().unwrap();
    let (_owner, _service) = serve(home.path());
    let client = client(home.path());
    client.append_signed(&key(1), 0, [claim(0, 200), claim(1, 201)]).unwrap();
    let path = home.path().join("journal/00000001.log");
    let mut bytes = fs::read(&path).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&path, bytes).unwrap();
    client.verify(true, |_, _| {}).unwrap();
    let error = client.append_signed(&key(1), 0, [claim(2, 202)]).unwrap_err();
    assert!(error.to_string().contains("lost in a repair"), "{error}");
}
