//! Tests that kill the owner or its clients. Every acknowledged write must survive.

use std::{
    collections::BTreeSet,
    io::Read as _,
    sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use store::GcOptions;

use super::{
    chain, claim, client, join, serve,
    support::{
        self, Random, archive,
        children::{
            first_number, home, output, read_reports, report, start, this_binary, wait_for,
        },
        key, names,
        things::{ATTESTER, TestBuild, check_feed},
    },
    wait_until,
};

const SERVER_KILLS: u32 = 60;
const CLIENT_KILLS: u32 = 60;

fn test_build(n: u32) -> TestBuild {
    TestBuild::new(n, 8_000)
}

/// Serves a store until stdin is closed, and adds builds at the same time.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn child_that_serves() {
    let Some(home) = home() else { return };
    let (store, _service) = serve(&home);
    let first = first_number();
    let ended = AtomicBool::new(false);
    report("serving", first);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for n in (first..).take_while(|_| !ended.load(Relaxed)) {
                test_build(n).add_to(&store).unwrap();
                report("done", n);
            }
        });
        let _ = std::io::stdin().read(&mut [0]);
        ended.store(true, Relaxed);
    });
}

/// Adds builds from two threads until stdin is closed.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn child_that_works() {
    let Some(home) = home() else { return };
    let store = join(&home);
    report("open", 0);
    let next = AtomicU32::new(first_number());
    let ended = AtomicBool::new(false);
    let work = || {
        while !ended.load(Relaxed) {
            let n = next.fetch_add(1, Relaxed);
            if let Err(error) = test_build(n).add_to(&store) {
                eprintln!("{}", chain(&*error));
                std::process::exit(1);
            }
            report("done", n);
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(work);
        scope.spawn(work);
        let _ = std::io::stdin().read(&mut [0]);
        ended.store(true, Relaxed);
    });
}

/// Four processes add builds while the store's current owner is repeatedly killed. No other process
/// gets an error, and each acknowledged build is in the feed exactly once.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn clients_survive_killed_owners() {
    let temp = tempfile::tempdir().unwrap();
    let start_worker = |n: u32| {
        let mut child = start(this_binary(), "kills::child_that_works", temp.path(), n * 100_000);
        let mut out = output(&mut child);
        let first = wait_for(&mut out, "done");
        (child, std::thread::spawn(move || [vec![first], read_reports(out, "done").0].concat()))
    };
    let mut workers: Vec<_> = (0..3).map(start_worker).collect();
    let mut acknowledged = Vec::new();
    let mut random = Random::new();
    for kill in 0..SERVER_KILLS {
        workers.push(start_worker(3 + kill));
        std::thread::sleep(Duration::from_micros(random.next() % 60_000));
        let owner = std::fs::read_to_string(temp.path().join("lock")).unwrap();
        let at = workers.iter().position(|(child, _)| owner.trim().parse() == Ok(child.id()));
        let (mut child, done) = workers.remove(at.unwrap_or(0));
        child.kill().unwrap();
        assert_eq!(child.wait().unwrap().code(), None, "the process had already failed");
        acknowledged.extend(done.join().unwrap());
    }
    for (mut child, done) in workers {
        assert!(child.wait().unwrap().success());
        acknowledged.extend(done.join().unwrap());
    }
    let store = client(temp.path());
    store.check();
    check_feed(&store, ATTESTER);
    acknowledged.iter().for_each(|n| test_build(*n).assert_is_in(&store));
    assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
    assert!(names(&temp.path().join("tmp")).is_empty());
    println!("{SERVER_KILLS} owners killed: {} acknowledged", acknowledged.len());
    assert!(!acknowledged.is_empty());
}

/// Checks that the owner keeps running when clients are killed, and that every acknowledged write
/// is in the store.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn acknowledged_data_survives_killed_clients() {
    let temp = tempfile::tempdir().unwrap();
    let (store, service) = serve(temp.path());
    let mut acknowledged = Vec::new();
    let mut random = Random::new();
    for kill in 0..CLIENT_KILLS {
        let mut child = start(this_binary(), "kills::child_that_works", temp.path(), kill * 10_000);
        let mut out = output(&mut child);
        acknowledged.push(wait_for(&mut out, "done"));
        std::thread::sleep(Duration::from_micros(random.next() % 40_000));
        child.kill().unwrap();
        acknowledged.extend(read_reports(out, "done").0);
        child.wait().unwrap();
        test_build(kill * 10_000 + 9_999).add_to(&store).unwrap();
        store.check();
    }
    acknowledged.iter().for_each(|n| test_build(*n).assert_is_in(&store));
    check_feed(&store, ATTESTER);
    // Dead clients do not prevent garbage collection.
    wait_until(|| {
        store.gc(&GcOptions { keep: BTreeSet::new(), dry_run: false, older_than: None }).is_ok()
    });
    assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
    println!("{CLIENT_KILLS} clients killed: {} acknowledged", acknowledged.len());
    drop(service);
}

/// Appends statements to one feed.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn child_that_says() {
    let Some(home) = home() else { return };
    let store = client(&home);
    let first = first_number();
    for n in 0..100 {
        store.append_signed(&key(1), 0, (0..1 + n % 3).map(|m| claim(first + n, m as u8))).unwrap();
    }
    report("said", 100);
}

/// Two clients and the owner append statements to one feed at the same time.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn concurrent_processes_keep_feed_valid() {
    let temp = tempfile::tempdir().unwrap();
    let (store, _service) = serve(temp.path());
    let children =
        [1, 2].map(|n| start(this_binary(), "kills::child_that_says", temp.path(), n * 1000));
    for n in 0..100 {
        store.append_signed(&key(1), 0, [claim(n, 0)]).unwrap();
    }
    for mut child in children {
        wait_for(&mut output(&mut child), "said");
        child.wait().unwrap();
    }
    assert_eq!(check_feed(&store, 1), 100 + 2 * (34 + 2 * 33 + 3 * 33));
    store.check();
    assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
}

/// A client's temporary files survive the owner's death.
#[test]
#[ignore = "run `.ci/test tests/commands`"]
fn temporary_files_survive_dead_owner() {
    let temp = tempfile::tempdir().unwrap();
    let mut server = start(this_binary(), "kills::child_that_serves", temp.path(), 0);
    wait_for(&mut output(&mut server), "serving");
    let client = client(temp.path());
    let file = client.temp().unwrap();
    server.kill().unwrap();
    server.wait().unwrap();
    let (next, service) = serve(temp.path());
    assert!(file.path().exists());
    let hash = client.add_archive(&archive(b"x")[..], None, 1000).unwrap().hash;
    assert!(next.contains(&hash));
    drop((service, next));
    std::mem::forget(file.into_temp_path());
    drop(client);
    support::open(&temp);
    assert!(names(&temp.path().join("tmp")).is_empty());
}
