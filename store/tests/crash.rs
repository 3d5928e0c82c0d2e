//! Tests that acknowledged data survives killed processes and full disks, and that no manual repair
//! is needed.

#[path = "../../tests/src/skip.rs"]
pub mod skip;
mod support;

use std::{
    fs,
    path::Path,
    process::Command,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::{Duration, Instant},
};

use protocol::id::NarHash;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use store::{AddArchiveError, AppendError, Fact, Notice, RecordError, Store};
use support::{
    Random, action, archive,
    children::{first_number, home, output, read_reports, report, start, this_binary, wait_for},
    realisation,
    things::{ATTESTER, TestBuild, check_feed},
};

const KILLS: u32 = 500;

/// Maximum number of builds that one child process adds.
const BUILDS_PER_CHILD_MAX: u32 = 10_000;

fn test_build(n: u32) -> TestBuild {
    TestBuild::new(n, 60_000)
}

/// Adds builds from two threads until the process is killed.
#[test]
fn child_that_is_killed() {
    let Some(home) = home() else { return };
    let first = first_number();
    let store = Store::open(&home, |_| false).unwrap();
    let next = AtomicU32::new(first);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                loop {
                    let n = next.fetch_add(1, Relaxed);
                    assert!(n < first + BUILDS_PER_CHILD_MAX);
                    test_build(n).add_to(&store).unwrap();
                    report("done", n);
                }
            });
        }
    });
}

#[test]
fn acknowledged_data_survives_kills() {
    let temp = tempfile::tempdir().unwrap();
    let started = Instant::now();
    let mut acknowledged = Vec::new();
    let mut torn = 0;
    let mut rebuilt = 0;
    let mut random = Random::new();
    for kill in 0..KILLS {
        let mut child =
            start(this_binary(), "child_that_is_killed", temp.path(), kill * BUILDS_PER_CHILD_MAX);
        let mut out = output(&mut child);
        let mut done = Vec::new();
        // Most children are killed while they work. The others may still be opening the store.
        if kill % 4 != 0 {
            done.push(wait_for(&mut out, "done"));
        }
        std::thread::sleep(Duration::from_micros(random.next() % 30_000));
        child.kill().unwrap();
        done.extend(read_reports(out, "done").0);
        child.wait().unwrap();
        let store = Store::open(temp.path(), |_| panic!("a dead process holds the lock")).unwrap();
        for notice in store.notices() {
            match notice {
                Notice::TornTail { saved: None, .. } => torn += 1,
                Notice::IndexRebuilt { .. } => rebuilt += 1,
                other => panic!("kill {kill}: {other}"),
            }
        }
        store.check();
        done.iter().for_each(|n| test_build(*n).assert_is_in(&store));
        check_feed(&store, ATTESTER);
        acknowledged.extend(done);
    }
    let store = Store::open(temp.path(), |_| false).unwrap();
    assert_eq!(store.notices(), []);
    acknowledged.iter().for_each(|n| test_build(*n).assert_is_in(&store));
    let pins = store.pins().unwrap();
    assert!(
        acknowledged
            .iter()
            .filter_map(|n| test_build(*n).pin_name())
            .all(|pin| pins.contains_key(&pin))
    );
    let report = store.verify(false, |_, _| {}).unwrap();
    assert!(report.is_clean(), "{report:?}");
    println!(
        "{KILLS} kills in {:?}: {} acknowledged, {} archives, {torn} torn tails, {rebuilt} indexes rebuilt",
        started.elapsed(),
        acknowledged.len(),
        report.nars,
    );
    assert!(acknowledged.len() > 100, "the children were killed before they did anything");
}

/// Fills the disk, frees some space, and then continues.
#[test]
fn child_with_a_full_disk() {
    let Some(home) = home() else { return };
    // Reserve some disk space, which is freed later by removing these files. The reserve must be
    // large enough for sled, which allocates 512 KiB at a time.
    let ballast = home.join("ballast");
    fs::create_dir(&ballast).unwrap();
    for n in 0..4 {
        fs::write(ballast.join(n.to_string()), vec![1; 400_000]).unwrap();
    }
    let store = Store::open(&home.join("store"), |_| false).unwrap();
    let mut done = Vec::new();
    let mut full = [0, 0];
    // Add archives until the disk is full. Then record facts until no more fit.
    for n in 0..BUILDS_PER_CHILD_MAX {
        let bytes = archive(&n.to_le_bytes().repeat(5000));
        match store.add_archive(&bytes[..], None, u64::MAX) {
            Ok(_) if n < 400 => {}
            Ok(_) => break,
            Err(AddArchiveError::Disk(e)) if e.is_full() => {
                full[0] += 1;
                assert!(e.to_string().contains(home.to_str().unwrap()), "{e}");
                break;
            }
            Err(other) => panic!("{other:?}"),
        }
    }
    for n in 0..BUILDS_PER_CHILD_MAX {
        let a = action(n);
        let facts = [
            Fact::Action(a.clone()),
            Fact::Built(realisation(&a, NarHash::from_bytes([1; 32]), 1)),
        ];
        match store.record_all(&facts) {
            Ok(()) => done.push(n),
            Err(RecordError::Append(AppendError::Disk(e))) => {
                full[1] += 1;
                assert!(e.is_full() && e.path.ends_with("journal/00000001.log"), "{e:?}");
                break;
            }
            // The fact was written to the journal, but sled failed. The fact will be found after
            // the store is reopened.
            Err(RecordError::Unindexed(_)) => {
                done.push(n);
                full[1] += 1;
                break;
            }
            // Reading from sled failed, so nothing was recorded.
            Err(RecordError::Index(_)) => {
                full[1] += 1;
                break;
            }
            Err(other) => panic!("{other:?}"),
        }
    }
    assert_eq!(full[1], 1);
    report("archives refused", full[0]);
    fs::remove_dir_all(&ballast).unwrap();
    let maximum = getrlimit(Resource::Fsize).maximum;
    setrlimit(Resource::Fsize, Rlimit { current: maximum, maximum }).unwrap();
    drop(store);

    let store = Store::open(&home.join("store"), |_| false).unwrap();
    store.check();
    for n in &done {
        let a = action(*n);
        assert_eq!(store.action(&a.id()).unwrap(), Some(a.clone()));
        assert!(store.realisation(&a.id()).unwrap().is_some());
    }
    assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
    let a = action(BUILDS_PER_CHILD_MAX);
    store.record(&Fact::Action(a.clone())).unwrap();
    store.add_archive(&archive(b"small")[..], None, 1000).unwrap();
    report("healthy", done.len() as u32);
}

/// Runs `child_with_a_full_disk`, and returns the number of facts that the child has recorded.
fn run_with_full_disk(child: Command, home: &Path) -> u32 {
    let mut child = start(child, "child_with_a_full_disk", home, 0);
    let (facts, _) = read_reports(output(&mut child), "healthy");
    child.wait().unwrap();
    let [facts] = facts[..] else { panic!("the child failed") };
    facts
}

#[test]
fn facts_survive_full_disk() {
    let possible = Command::new("unshare").args(["--map-root-user", "--mount", "true"]).status();
    if !possible.is_ok_and(|status| status.success()) {
        return skip::skip("a small disk needs a mount namespace");
    }
    let temp = tempfile::tempdir().unwrap();
    // Mount a small file system in a separate namespace, which disappears when the child exits.
    let mut shell = Command::new("unshare");
    shell.args(["--map-root-user", "--mount", "sh", "-c"]);
    shell.arg(r#"mount -t tmpfs -o size=6m none "$STORE_HOME" && exec "$0" "$@""#);
    shell.arg(std::env::current_exe().unwrap());
    let facts = run_with_full_disk(shell, temp.path());
    // Archives have filled the disk except for a few kilobytes. The number of facts that still fit
    // depends on when sled needs more space.
    assert!(facts > 0, "{facts} facts");
}

#[test]
fn facts_survive_file_size_limit() {
    let temp = tempfile::tempdir().unwrap();
    let mut shell = Command::new("sh");
    // The maximum file size is 600 KiB, which is too small for the journal and for sled's file.
    shell.args(["-c", r#"trap '' XFSZ; ulimit -S -f 1200; exec "$0" "$@""#]);
    shell.arg(std::env::current_exe().unwrap());
    let facts = run_with_full_disk(shell, temp.path());
    assert!(facts > 10, "{facts} facts");
}
