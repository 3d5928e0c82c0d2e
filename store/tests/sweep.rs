//! Tests of garbage collection and disk usage.

mod support;

use std::{
    collections::BTreeSet,
    fs::File,
    io::Write as _,
    time::{Duration, SystemTime},
};

use protocol::id::NarHash;
use store::{Fact, GcOptions, Store};
use support::{action, archive, open, realisation};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Adds an archive as if it had been added `days` days ago.
fn add_archive(store: &Store, content: &[u8], days: u32) -> NarHash {
    let hash = store.add_archive(&archive(content)[..], None, 1 << 20).unwrap().hash;
    age(&store.nar_path(&hash), days);
    hash
}

fn age(path: &std::path::Path, days: u32) {
    let then = SystemTime::now() - DAY * days;
    let times = std::fs::FileTimes::new().set_modified(then).set_accessed(then);
    File::open(path).unwrap().set_times(times).unwrap();
}

#[test]
fn pinned_and_listed_archives_survive_gc() {
    let home = tempfile::tempdir().unwrap();
    let store = open(&home);
    let hashes: Vec<_> =
        (0..6).map(|n| add_archive(&store, &[n; 100], 10 - u32::from(n))).collect();
    store.pin("a", &BTreeSet::from([hashes[0], hashes[1]])).unwrap();
    store.pin("b", &BTreeSet::from([hashes[2]])).unwrap();
    store.unpin("b").unwrap();
    let keep = BTreeSet::from([hashes[5]]);
    let mut options = GcOptions { dry_run: true, keep, older_than: None };

    let expected = store.gc(&options).unwrap();
    assert!(hashes.iter().all(|hash| store.contains(hash)));
    options.dry_run = false;
    let open_before = store.open_nar(&hashes[2]).unwrap();
    let report = store.gc(&options).unwrap();
    assert_eq!(report, expected);
    // The oldest archive comes first.
    assert_eq!(report.nars.iter().map(|nar| nar.hash).collect::<Vec<_>>(), hashes[2..5]);
    assert_eq!((report.nar_bytes, report.kept.files), (3 * archive(&[0; 100]).len() as u64, 3));
    let is_present: Vec<_> = hashes.iter().map(|hash| store.contains(hash)).collect();
    assert_eq!(is_present, [true, true, false, false, false, true]);
    assert_eq!(NarHash::from_archive(open_before.bytes()), hashes[2]);

    assert!(store.gc(&options).unwrap().nars.is_empty());
    drop(store);
    let store = open(&home);
    assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
    assert!(store.contains(&hashes[0]));
}

#[test]
fn recently_added_archives_survive_gc() {
    let home = tempfile::tempdir().unwrap();
    let store = open(&home);
    let old = add_archive(&store, b"1", 20);
    let young = add_archive(&store, b"2", 5);
    let again = add_archive(&store, b"3", 20);
    store.add_archive(&archive(b"3")[..], None, 1000).unwrap();
    let options = GcOptions { older_than: Some(DAY * 10), ..GcOptions::default() };
    store.gc(&options).unwrap();
    assert_eq!([old, young, again].map(|hash| store.contains(&hash)), [false, true, true]);
}

#[test]
fn unused_logs_are_removed() {
    let home = tempfile::tempdir().unwrap();
    let store = open(&home);
    let kept = add_archive(&store, b"kept", 9);
    let swept = add_archive(&store, b"swept", 9);
    store.pin("kept", &BTreeSet::from([kept])).unwrap();
    let actions = [0, 1, 2, 3].map(action);
    for (a, nar) in [(&actions[0], kept), (&actions[1], swept), (&actions[3], swept)] {
        store.record_all(&[Fact::Action(a.clone()), Fact::Built(realisation(a, nar, 1))]).unwrap();
    }
    for (n, a) in actions.iter().enumerate() {
        store.create_log(&a.id()).unwrap().write_all(b"hello\n").unwrap();
        // The last log belongs to a build that is still running.
        age(&store.log_path(&a.id()), if n == 3 { 0 } else { 2 });
    }
    let usage = store.usage().unwrap();
    assert_eq!((usage.nars.files, usage.logs.files, usage.logs.bytes), (2, 4, 24));
    assert!(usage.journal.bytes > 0 && usage.index.bytes > 0 && usage.bytes() > 0);

    let mark = store.log_path(&actions[2].id()).with_extension("failed");
    std::fs::write(&mark, "").unwrap();
    age(&mark, 2);

    let report = store.gc(&GcOptions::default()).unwrap();
    assert_eq!((report.logs.files, mark.exists()), (3, false));
    assert_eq!(report.bytes(), report.nar_bytes + 12);
    // The logs for the collected output and for the failed build are deleted.
    assert_eq!(actions.map(|a| store.log_path(&a.id()).exists()), [true, false, false, true]);
    // The facts about the removed archive are still there.
    assert_eq!(store.producers(&swept).unwrap().len(), 2);
}
