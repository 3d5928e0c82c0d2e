//! Tests of the service's startup, shutdown, limits and speed.

use std::{
    collections::BTreeSet,
    sync::{Arc, mpsc},
    time::Instant,
};

use protocol::id::ActionId;
use store::{CLIENTS_MAX, Fact, GcOptions, LookupError, OpenError, ServeError, Store};

use super::{
    claim, client, join, serve,
    support::{action, archive, attester, built, key},
    wait_until,
};

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn clients_continue_after_owner_ends() {
    let home = tempfile::tempdir().unwrap();
    let (owner, service) = serve(home.path());
    assert!(matches!(owner.serve().map(drop), Err(ServeError::Serving)));
    let one = Arc::new(join(home.path()));
    let other = join(home.path());
    assert!(matches!(one.serve().map(drop), Err(ServeError::Client)));
    drop((service, owner));
    one.append_signed(&key(1), 0, [claim(1, 1)]).unwrap();
    assert_eq!(one.take_changed_feeds(), [attester(1)].into());
    assert_eq!(other.head(&attester(1)).unwrap().len(), 1);
    drop(one);
    assert_eq!(other.head(&attester(1)).unwrap().len(), 1);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn node_takes_over_from_busy_clients_but_not_from_node() {
    let home = tempfile::tempdir().unwrap();
    let clients = [join(home.path()), join(home.path())];
    let _node = std::thread::scope(|scope| {
        for client in &clients {
            scope.spawn(|| while client.attesters().unwrap().is_empty() {});
        }
        let node = Arc::new(Store::take_over(home.path(), |_| ()).unwrap());
        node.append_signed(&key(1), 0, [claim(1, 1)]).unwrap();
        node.serve().unwrap()
    });
    assert!(matches!(Store::take_over(home.path(), |_| ()), Err(OpenError::Busy { .. })));
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn idle_host_closes_store() {
    let home = tempfile::tempdir().unwrap();
    let idle = join(home.path());
    idle.record(&Fact::Action(action(1))).unwrap();
    wait_until(|| !client(home.path()).is_client());
    assert!(idle.action(&action(1).id()).unwrap().is_some());
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn archives_are_protected_across_owners() {
    let home = tempfile::tempdir().unwrap();
    let is_refused =
        |store: &Store| matches!(store.gc(&GcOptions::default()), Err(LookupError::InUse));
    let (owner, service) = serve(home.path());
    let builder = join(home.path());
    let inhibitor = owner.inhibit_gc().unwrap();
    assert!(is_refused(&builder));
    drop(inhibitor);
    let [kept, garbage] =
        [0, 1].map(|n| builder.add_archive(&archive(&[n; 50])[..], None, 1000).unwrap().hash);
    assert!(is_refused(&owner));
    drop((service, owner));

    // The builder has never been connected to the next owner.
    let collectors = [join(home.path()), join(home.path())];
    let dry = GcOptions { dry_run: true, ..GcOptions::default() };
    assert_eq!(collectors[0].gc(&dry).unwrap().nars.len(), 2);
    let (waits, waiting) = mpsc::channel();
    std::thread::scope(|scope| {
        for collector in collectors {
            let waits = || waits.send(()).is_ok();
            scope.spawn(move || collector.gc_or_wait(&GcOptions::default(), waits).unwrap());
            waiting.recv_timeout(std::time::Duration::from_secs(60)).unwrap();
        }
        assert!(join(home.path()).contains(&garbage));
        builder.pin("kept", &BTreeSet::from([kept])).unwrap();
        drop(builder);
    });
    assert_eq!([kept, garbage].map(|hash| join(home.path()).contains(&hash)), [true, false]);
}

#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn excess_clients_wait() {
    let home = tempfile::tempdir().unwrap();
    let (_store, _service) = serve(home.path());
    let mut clients: Vec<_> = (0..CLIENTS_MAX).map(|_| client(home.path())).collect();
    let last = Store::open(home.path(), |_| clients.pop().is_some()).unwrap();
    assert_eq!((clients.len(), last.attesters().unwrap()), (CLIENTS_MAX - 1, vec![]));
}

/// Checks that a store can be served even if its path is too long for a socket address.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn store_with_long_path_can_be_served() {
    let temp = tempfile::tempdir().unwrap();
    let home = temp.path().join("d".repeat(100)).join("e".repeat(100));
    let (owner, _service) = serve(&home);
    client(&home).record(&Fact::Action(action(1))).unwrap();
    assert!(owner.action(&action(1).id()).unwrap().is_some());
}

/// Measures how long lookups take, for the owner and for a client.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn latency() {
    const LOOKUPS: u32 = 20_000;
    let home = tempfile::tempdir().unwrap();
    let (owner, _service) = serve(home.path());
    let client = client(home.path());
    let ids: Vec<ActionId> = (0..100).map(|n| action(n).id()).collect();
    for n in 0..100 {
        client
            .record_all(&[Fact::Action(action(n)), Fact::Built(built(&action(n), 1, 1))])
            .unwrap();
    }
    for (user, store) in [("owner", &*owner), ("client", &client)] {
        let started = Instant::now();
        for n in 0..LOOKUPS {
            assert!(store.realisation(&ids[n as usize % 100]).unwrap().is_some());
        }
        let each = started.elapsed() / LOOKUPS;
        println!(
            "{user}: {each:?} for each realisation, {:.0} per second",
            1.0 / each.as_secs_f64()
        );
    }
    let started = Instant::now();
    (0..1000).for_each(|_| drop(super::client(home.path())));
    println!("client: {:?} for opening and closing", started.elapsed() / 1000);
}
