//! Tests that opening a store repairs and reports the corruption caused by crashes and faulty
//! disks.

mod support;

use std::{
    assert_matches,
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use protocol::{
    id::NarHash,
    key::{AttesterKey, SigningKey},
};
use store::{Fact, NarFault, Notice, Realisation, RebuildReason, Store};
use support::{Random, action, archive, built, copy_dir, names, open};

const ACTIONS: u32 = 12;

/// Creates a closed store with [`ACTIONS`] actions, their realisations and a pin.
fn filled() -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    let store = open(&home);
    for n in 0..ACTIONS {
        let a = action(n);
        store
            .record_all(&[Fact::Action(a.clone()), Fact::Built(built(&a, n as u8, n.into()))])
            .unwrap();
    }
    store.pin("all", &BTreeSet::from([NarHash::from_bytes([1; 32])])).unwrap();
    drop(store);
    // sled writes a snapshot when it opens a database that has grown since the last snapshot.
    drop(open(&home));
    home
}

fn copy(home: &tempfile::TempDir) -> tempfile::TempDir {
    let copy = tempfile::tempdir().unwrap();
    copy_dir(home.path(), copy.path());
    copy
}

fn reopen(home: &Path) -> Store {
    Store::open(home, |_| false).unwrap()
}

/// Returns how many actions and realisations are found, and checks their content.
fn found(store: &Store) -> (u32, u32) {
    let mut actions = 0;
    let mut builds = 0;
    for n in 0..ACTIONS {
        let a = action(n);
        if let Some(found) = store.action(&a.id()).unwrap() {
            assert_eq!(found, a);
            actions += 1;
        }
        if let Some(found) = store.realisation(&a.id()).unwrap() {
            assert_eq!(found, built(&a, n as u8, n.into()));
            builds += 1;
        }
    }
    (actions, builds)
}

fn assert_complete(store: &Store) {
    store.check();
    assert_eq!(found(store), (ACTIONS, ACTIONS));
    assert_eq!(store.pins().unwrap().len(), 1);
    assert_eq!(store.realisations().unwrap().count(), ACTIONS as usize);
    assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
}

fn segment(home: &Path) -> PathBuf {
    home.join("journal/00000001.log")
}

/// Returns the offset of every frame, and the end of the last frame.
fn frames(bytes: &[u8]) -> Vec<usize> {
    let mut starts = vec![0];
    while let Some(at) = starts.last().copied().filter(|at| *at < bytes.len()) {
        let len = u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap());
        starts.push(at + 8 + len as usize);
    }
    starts
}

/// Checks recovery from a journal that ends in the middle of a record. Every possible length within
/// the last three records is tested.
#[test]
fn incomplete_record_is_cut_off() {
    let home = filled();
    let bytes = fs::read(segment(home.path())).unwrap();
    let frames = frames(&bytes);
    for cut in frames[frames.len() - 4]..bytes.len() {
        let home = tempfile::tempdir().unwrap();
        // Copy only the journal, because after a real crash the index would not contain any
        // unacknowledged records either.
        fs::create_dir(home.path().join("journal")).unwrap();
        fs::write(segment(home.path()), &bytes[..cut]).unwrap();
        let whole = frames.iter().rposition(|start| *start <= cut).unwrap();
        // The first frame is the segment header.
        let actions = (whole as u32) / 2;
        let builds = (whole as u32 - 1) / 2;
        let store = reopen(home.path());
        assert_eq!(found(&store), (actions.min(ACTIONS), builds.min(ACTIONS)), "cut at {cut}");
        store.check();
        let torn = store.notices().iter().filter(|n| matches!(n, Notice::TornTail { .. })).count();
        assert_eq!(torn, usize::from(frames[whole] != cut), "cut at {cut}: {:?}", store.notices());
        // New records are appended after the last intact one.
        let a = action(1000);
        store.record(&Fact::Action(a.clone())).unwrap();
        drop(store);
        let store = reopen(home.path());
        assert_eq!(store.notices(), []);
        store.check();
        assert_eq!(store.action(&a.id()).unwrap(), Some(a));
        assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
    }
}

/// Checks that the index is rebuilt if it refers to acknowledged records that the journal has lost.
#[test]
fn index_ahead_of_journal_is_rebuilt() {
    let home = filled();
    let bytes = fs::read(segment(home.path())).unwrap();
    let frames = frames(&bytes);
    for cut in [frames[3], frames[frames.len() - 2], bytes.len() - 1] {
        let home = copy(&home);
        fs::write(segment(home.path()), &bytes[..cut]).unwrap();
        let store = reopen(home.path());
        let rebuilt =
            |n: &Notice| matches!(n, Notice::IndexRebuilt { reason: RebuildReason::Mismatch, .. });
        assert!(store.notices().iter().any(rebuilt), "{:?}", store.notices());
        store.check();
        assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
    }
}

/// Flips a bit in a journal that has no index. Checks that only one record is lost, and that
/// the corrupted segment is copied to the quarantine.
#[test]
fn flipped_bit_without_index_loses_one_record() {
    let home = filled();
    let bytes = fs::read(segment(home.path())).unwrap();
    let frames = frames(&bytes);
    let last = frames[frames.len() - 2];
    // Testing every byte would take too long. With steps of 13 bytes, every part of a frame is hit
    // often enough.
    for at in (0..bytes.len()).step_by(13) {
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join("journal")).unwrap();
        let mut bytes = bytes.clone();
        bytes[at] ^= 1 << (at % 8);
        fs::write(segment(home.path()), &bytes).unwrap();
        let store = reopen(home.path());
        store.check();
        let (actions, builds) = found(&store);
        let lost = 2 * ACTIONS - actions - builds;
        // The flipped bit is in the header, or in the pin at the end.
        let is_other_record = at < frames[1] || at >= last;
        assert_eq!(lost, u32::from(!is_other_record), "byte {at}");
        assert_eq!(store.pins().unwrap().len(), usize::from(at < last), "byte {at}");
        let kinds: Vec<_> = store.notices().iter().map(std::mem::discriminant).collect();
        assert!(!kinds.is_empty(), "byte {at}");
        if at < last {
            assert_eq!(names(&home.path().join("quarantine")), ["00000001.log"], "byte {at}");
        }
        assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
        drop(store);
        assert_eq!(reopen(home.path()).notices(), []);
    }
}

/// Damages the journal while the store is open. Checks that forgetting an attester rewrites the
/// journal and reports the damage.
#[test]
fn forgetting_reports_damage() {
    let home = filled();
    let store = reopen(home.path());
    let mut bytes = fs::read(segment(home.path())).unwrap();
    let at = frames(&bytes)[2] + 20;
    bytes[at] ^= 1;
    fs::write(segment(home.path()), &bytes).unwrap();
    let attester = AttesterKey::from_signing_key(&SigningKey::from_bytes(&[1; 32]));
    let notices = store.forget(&attester).unwrap();
    assert_matches!(notices[..], [Notice::SegmentRewritten { segment: 1, .. }], "{notices:?}");
    assert_eq!(names(&home.path().join("quarantine")), ["00000001.log"]);
    store.check();
    assert_eq!(store.forget(&attester).unwrap(), []);
}

/// Flips a bit in the journal, leaving the index intact. Checks that lookups never return wrong
/// facts, and that verification detects the corruption and repairs it on request.
#[test]
fn flipped_bit_with_index_is_repaired() {
    let home = filled();
    let bytes = fs::read(segment(home.path())).unwrap();
    for at in (0..bytes.len()).step_by(29) {
        let home = copy(&home);
        let mut bytes = bytes.clone();
        bytes[at] ^= 1 << (at % 8);
        fs::write(segment(home.path()), &bytes).unwrap();
        let store = reopen(home.path());
        let mut wrong = 0;
        for n in 0..ACTIONS {
            let a = action(n);
            match store.action(&a.id()) {
                Ok(found) => wrong += u32::from(found != Some(a.clone())),
                Err(_) => wrong += 1,
            }
            match store.realisation(&a.id()) {
                Ok(found) => wrong += u32::from(found != Some(built(&a, n as u8, n.into()))),
                Err(_) => wrong += 1,
            }
        }
        assert!(wrong <= 1, "byte {at}");
        let report = store.verify(true, |_, _| {}).unwrap();
        assert!(!report.is_clean() || !store.notices().is_empty(), "byte {at}");
        assert!(store.verify(false, |_, _| {}).unwrap().is_clean(), "byte {at}");
        store.check();
        let (actions, builds) = found(&store);
        assert!(actions + builds >= 2 * ACTIONS - 1);
        // Facts can still be recorded.
        store.record(&Fact::Action(action(1000))).unwrap();
        drop(store);
        let store = reopen(home.path());
        assert_eq!(store.notices(), []);
        assert!(store.action(&action(1000).id()).unwrap().is_some());
    }
}

/// Checks that any index corruption is repaired automatically, and that no facts are lost.
#[test]
fn damaged_index_is_rebuilt() {
    let home = filled();
    let snapshot = |home: &Path| {
        let names = names(&home.join("index"));
        home.join("index").join(names.iter().find(|n| n.starts_with("snap.")).unwrap())
    };
    type Damage = fn(&Path, &dyn Fn(&Path) -> PathBuf);
    let damages: [(&str, Damage); 12] = [
        ("missing", |home, _| fs::remove_dir_all(home.join("index")).unwrap()),
        ("without files", |home, _| {
            fs::remove_dir_all(home.join("index")).unwrap();
            fs::create_dir(home.join("index")).unwrap();
        }),
        ("a snapshot half written", |home, snapshot| {
            let bytes = fs::read(snapshot(home)).unwrap();
            fs::write(
                home.join("index/snap.00000000FFFFFFFF.generating"),
                &bytes[..bytes.len() / 2],
            )
            .unwrap();
        }),
        ("an empty snapshot", |home, snapshot| fs::write(snapshot(home), b"").unwrap()),
        ("a torn snapshot", |home, snapshot| {
            let bytes = fs::read(snapshot(home)).unwrap();
            fs::write(snapshot(home), &bytes[..bytes.len() - 3]).unwrap();
        }),
        ("garbage as snapshot", |home, snapshot| fs::write(snapshot(home), [0x5a; 5000]).unwrap()),
        ("no snapshot", |home, snapshot| fs::remove_file(snapshot(home)).unwrap()),
        ("garbage as data", |home, _| fs::write(home.join("index/db"), [0x5a; 1 << 20]).unwrap()),
        ("zeros as data", |home, _| fs::write(home.join("index/db"), [0; 1 << 20]).unwrap()),
        ("no data", |home, _| fs::write(home.join("index/db"), b"").unwrap()),
        ("half the data", |home, _| {
            let bytes = fs::read(home.join("index/db")).unwrap();
            fs::write(home.join("index/db"), &bytes[..1000]).unwrap();
        }),
        ("garbage as configuration", |home, _| {
            fs::write(home.join("index/conf"), [0xff; 60]).unwrap()
        }),
    ];
    for (name, damage) in damages {
        let home = copy(&home);
        damage(home.path(), &snapshot);
        let store = reopen(home.path());
        assert_complete(&store);
        println!("{name}: {:?}", store.notices());
        drop(store);
        let store = reopen(home.path());
        assert_eq!(store.notices(), [], "{name}");
        assert_complete(&store);
    }
}

/// Checks that the store recovers from random corruption of the index files.
#[test]
fn randomly_damaged_index_is_repaired() {
    let home = filled();
    let mut random = Random::new();
    for round in 0..60 {
        let home = copy(&home);
        let files: Vec<_> =
            names(&home.path().join("index")).into_iter().filter(|n| n != "blobs").collect();
        let path = home.path().join("index").join(&files[random.below(files.len())]);
        let mut bytes = fs::read(&path).unwrap();
        // Most of the file may be unused, so corrupt only the part that is in use.
        let used = bytes.iter().rposition(|b| *b != 0).unwrap_or(0) + 1;
        for _ in 0..=random.below(20) {
            let at = random.below(used);
            bytes[at] ^= 1 << random.below(8);
        }
        fs::write(&path, bytes).unwrap();
        let store = reopen(home.path());
        let healthy = store.verify(false, |_, _| {}).unwrap().is_clean();
        if !healthy {
            // sled does not notice every kind of corruption when it opens the index. Verification
            // detects and repairs the rest.
            let report = store.verify(true, |_, _| {}).unwrap();
            assert!(report.index_faults > 0 && !report.repaired.is_empty(), "round {round}");
        }
        assert_complete(&store);
    }
}

#[test]
fn index_of_another_journal_is_rebuilt() {
    let home = filled();
    let other = tempfile::tempdir().unwrap();
    drop(open(&other));
    {
        let store = open(&other);
        store.record(&Fact::Action(action(99))).unwrap();
    }
    for part in ["index", "index.synced"] {
        let from = other.path().join(part);
        let to = home.path().join(part);
        if from.is_dir() {
            fs::remove_dir_all(&to).unwrap();
            copy_dir(&from, &to);
        } else {
            fs::copy(&from, &to).unwrap();
        }
    }
    let store = reopen(home.path());
    let facts = u64::from(ACTIONS * 2 + 1);
    assert_eq!(store.notices(), [Notice::IndexRebuilt { reason: RebuildReason::Mismatch, facts }]);
    assert_complete(&store);
    assert_eq!(store.action(&action(99).id()).unwrap(), None);
}

#[test]
fn missing_segment_is_reported() {
    let home = filled();
    fs::rename(segment(home.path()), home.path().join("journal/00000002.log")).unwrap();
    fs::remove_dir_all(home.path().join("index")).unwrap();
    let store = reopen(home.path());
    assert!(store.notices().contains(&Notice::SegmentMissing { segment: 1 }));
    assert_eq!(found(&store), (ACTIONS, ACTIONS));
}

#[test]
fn reindexing_keeps_all_facts() {
    let home = filled();
    let store = open(&home);
    let notices = store.reindex().unwrap();
    let facts = u64::from(ACTIONS * 2 + 1);
    assert_eq!(notices, [Notice::IndexRebuilt { reason: RebuildReason::Requested, facts }]);
    assert_complete(&store);
    store.record(&Fact::Action(action(1000))).unwrap();
    drop(store);
    assert!(open(&home).action(&action(1000).id()).unwrap().is_some());
}

/// Verification detects every flipped bit in an archive. A repair moves corrupted archives to the
/// quarantine.
#[test]
fn damaged_archives_are_found_and_moved() {
    let home = tempfile::tempdir().unwrap();
    let store = open(&home);
    let archives: Vec<_> = (0..20_u8).map(|n| archive(&vec![n; usize::from(n) * 10])).collect();
    let hashes: Vec<_> =
        archives.iter().map(|a| store.add_archive(&a[..], None, 1 << 20).unwrap().hash).collect();
    let report = store.verify(false, |_, _| {}).unwrap();
    assert!(report.is_clean());
    assert_eq!(report.nar_bytes, archives.iter().map(|a| a.len() as u64).sum::<u64>());
    for (n, (archive, hash)) in archives.iter().zip(&hashes).enumerate() {
        let path = store.nar_path(hash);
        for at in (0..archive.len()).step_by(archive.len() / 8) {
            let mut bytes = archive.clone();
            bytes[at] ^= 1 << (n % 8);
            fs::remove_file(&path).unwrap();
            fs::write(&path, &bytes).unwrap();
            let report = store.verify(false, |_, _| {}).unwrap();
            let [damaged] = &report.damaged[..] else { panic!("{report:?}") };
            assert_eq!(damaged.hash, *hash);
            assert_matches!(damaged.fault, NarFault::Hash { found } if found == NarHash::from_archive(&bytes));
        }
        fs::write(&path, archive).unwrap();
    }
    assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
    for hash in &hashes {
        fs::write(store.nar_path(hash), b"garbage").unwrap();
    }
    let report = store.verify(true, |_, _| {}).unwrap();
    assert_eq!(report.damaged.len(), 20);
    assert!(report.damaged.iter().all(|d| d.moved.as_ref().is_some_and(|path| path.exists())));
    fs::write(home.path().join("cas/stray"), b"x").unwrap();
    let report = store.verify(true, |_, _| {}).unwrap();
    assert_eq!((report.foreign.len(), report.nars), (1, 0));
    assert!(store.verify(false, |_, _| {}).unwrap().is_clean());
    store.add_archive(&archives[0][..], Some(hashes[0]), 1 << 20).unwrap();
}

#[test]
fn progress_reaches_the_total() {
    let home = tempfile::tempdir().unwrap();
    let store = open(&home);
    for n in 0..5 {
        store.add_archive(&archive(&[n; 100])[..], None, 1 << 20).unwrap();
    }
    let mut seen = Vec::new();
    store.verify(false, |done, total| seen.push((done, total))).unwrap();
    assert_eq!(seen.len(), 6);
    assert!(seen.is_sorted());
    assert_eq!(seen[5].0, seen[5].1);
}

/// Checks that any files a killed process leaves in `tmp/` are removed.
#[test]
fn leftover_temporary_files_are_removed() {
    let home = tempfile::tempdir().unwrap();
    drop(open(&home));
    let deep = (0..200).fold(home.path().join("tmp/dir-x"), |path, _| path.join("d"));
    fs::create_dir_all(deep).unwrap();
    fs::write(home.path().join("tmp/file-y"), b"x").unwrap();
    let outside = tempfile::tempdir().unwrap();
    fs::write(outside.path().join("kept"), b"x").unwrap();
    std::os::unix::fs::symlink(outside.path(), home.path().join("tmp/link")).unwrap();
    drop(open(&home));
    assert!(names(&home.path().join("tmp")).is_empty());
    assert_eq!(names(outside.path()), ["kept"]);
}

/// Checks that all facts in a multi-segment journal can be found, with or without an existing
/// index.
#[test]
fn facts_in_all_segments_are_found() {
    let home = tempfile::tempdir().unwrap();
    let big = |n: u64| -> BTreeSet<NarHash> {
        (0..60_000_u64)
            .map(|i| NarHash::from_archive(&[n.to_le_bytes(), i.to_le_bytes()].concat()))
            .collect()
    };
    let mut pins = BTreeMap::new();
    let store = open(&home);
    for n in 0..70 {
        let nars = big(n);
        let name = format!("pin {}", n % 3);
        store.pin(&name, &nars).unwrap();
        pins.insert(name, nars);
    }
    let a = action(1);
    let last: Realisation = built(&a, 1, 1);
    store.record_all(&[Fact::Action(a.clone()), Fact::Built(last.clone())]).unwrap();
    assert_eq!(
        names(&home.path().join("journal")),
        ["00000001.log", "00000002.log", "00000003.log"]
    );
    let check = |store: &Store| {
        assert_eq!(store.pins().unwrap(), pins);
        assert_eq!(store.realisation(&a.id()).unwrap().as_ref(), Some(&last));
    };
    check(&store);
    drop(store);
    check(&open(&home));
    fs::remove_dir_all(home.path().join("index")).unwrap();
    check(&reopen(home.path()));
}
