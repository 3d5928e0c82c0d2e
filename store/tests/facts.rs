//! Checks that facts can be looked up once recorded, even after the store has been reopened.

mod support;

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    action::Action,
    id::{ActionId, NarHash},
};
use store::{Fact, PrefixMatch, Realisation, RecordError, Store};
use support::{action, built, open};

#[test]
fn recorded_facts_are_found_after_reopening() {
    let home = tempfile::tempdir().unwrap();
    let a = action(1);
    let b = action(2);
    let latest = [built(&a, 3, 30), built(&b, 2, 20)];
    {
        let store = open(&home);
        assert_eq!(store.action(&a.id()).unwrap(), None);
        assert_eq!(store.realisation(&a.id()).unwrap(), None);
        store.record(&Fact::Action(a.clone())).unwrap();
        store.record(&Fact::Built(built(&a, 1, 10))).unwrap();
        store.record_all(&[Fact::Action(b.clone()), Fact::Built(latest[1].clone())]).unwrap();
        store.record(&Fact::Built(latest[0].clone())).unwrap();
        store.pin("x", &BTreeSet::from([NarHash::from_bytes([1; 32])])).unwrap();
        store.pin("y", &BTreeSet::new()).unwrap();
        assert!(store.unpin("y").unwrap());
        assert!(!store.unpin("y").unwrap());
    }
    for _ in 0..3 {
        let store = open(&home);
        assert_eq!(store.action(&a.id()).unwrap(), Some(a.clone()));
        assert_eq!(store.realisation(&a.id()).unwrap().as_ref(), Some(&latest[0]));
        let all: Result<Vec<_>, _> = store.realisations().unwrap().collect();
        assert_eq!(all.unwrap(), latest);
        let producers = |n| store.producers(&NarHash::from_bytes([n; 32])).unwrap();
        assert_eq!([producers(1), producers(2), producers(3)], [[a.id()], [b.id()], [a.id()]]);
        let pins =
            BTreeMap::from([("x".to_owned(), BTreeSet::from([NarHash::from_bytes([1; 32])]))]);
        assert_eq!(store.pins().unwrap(), pins);
    }
}

#[test]
fn realisation_without_action_is_refused() {
    let home = tempfile::tempdir().unwrap();
    let store = open(&home);
    let a = action(1);
    let refused = store.record(&Fact::Built(built(&a, 1, 1)));
    assert!(matches!(refused, Err(RecordError::ActionMissing { action }) if action == a.id()));
    let none = Realisation { outputs: BTreeMap::new(), ..built(&a, 1, 1) };
    let refused = store.record_all(&[Fact::Action(a.clone()), Fact::Built(none)]);
    assert!(matches!(refused, Err(RecordError::Refused(_))));
    assert_eq!(store.action(&a.id()).unwrap(), None);
}

#[test]
fn prefix_finds_matching_ids() {
    let home = tempfile::tempdir().unwrap();
    let store = open(&home);
    let actions: Vec<Action> = (0..100).map(action).collect();
    for a in &actions {
        store.record_all(&[Fact::Action(a.clone()), Fact::Built(built(a, 7, 1))]).unwrap();
    }
    let ids: BTreeSet<ActionId> = actions.iter().map(Action::id).collect();
    for id in &ids {
        let text = id.to_string();
        for len in 5..=text.len() {
            let same =
                ids.iter().filter(|other| other.to_string().starts_with(&text[..len])).count();
            match store.find_prefix(&text[..len]).unwrap() {
                PrefixMatch::Action(found) => assert_eq!((found, same), (*id, 1)),
                PrefixMatch::Ambiguous(shown) => assert!(shown.len() == same.min(8) && same > 1),
                other => panic!("{other:?} for {}", &text[..len]),
            }
        }
    }
    let nar = NarHash::from_bytes([7; 32]);
    assert_eq!(store.find_prefix(&nar.to_string()[..10]).unwrap(), PrefixMatch::Nar(nar));
    assert_eq!(store.find_prefix(&nar.to_string()[4..10]).unwrap(), PrefixMatch::Nar(nar));
    for nothing in ["", "act:", "drv:a", "nar:zzzz", "act:A"] {
        assert_eq!(store.find_prefix(nothing).unwrap(), PrefixMatch::Nothing, "{nothing}");
    }
}

#[test]
fn second_owner_has_to_wait() {
    let home = tempfile::tempdir().unwrap();
    let store = open(&home);
    let mut owner = None;
    let busy = Store::open(home.path(), |pid| {
        owner = pid;
        false
    });
    assert!(matches!(busy, Err(store::OpenError::Busy { pid }) if pid == Some(std::process::id())));
    assert_eq!(owner, Some(std::process::id()));
    let waiter = std::thread::spawn({
        let home = home.path().to_owned();
        move || Store::open(&home, |_| true).map(drop)
    });
    std::thread::sleep(std::time::Duration::from_millis(50));
    assert!(!waiter.is_finished());
    drop(store);
    waiter.join().unwrap().unwrap();
}

/// Checks that no facts are lost when several threads record them concurrently.
#[test]
fn concurrently_recorded_facts_are_found() {
    let home = tempfile::tempdir().unwrap();
    let store = open(&home);
    std::thread::scope(|scope| {
        for thread in 0..8 {
            let store = &store;
            scope.spawn(move || {
                for n in 0..25 {
                    let a = action(thread * 25 + n);
                    store
                        .record_all(&[Fact::Action(a.clone()), Fact::Built(built(&a, n as u8, 1))])
                        .unwrap();
                    assert_eq!(store.realisation(&a.id()).unwrap(), Some(built(&a, n as u8, 1)));
                }
            });
        }
    });
    assert_eq!(store.realisations().unwrap().count(), 200);
}

#[test]
fn store_is_send_and_sync() {
    fn assert_send_and_sync<T: Send + Sync>() {}
    assert_send_and_sync::<Store>();
    assert_send_and_sync::<store::Archive>();
}
