//! Simulated power failures. The disk keeps everything that was synced, and an arbitrary part of
//! everything else.
//!
//! Every sync that the store performs goes through `disk.rs`, which calls this module before and
//! after syncing. This module therefore knows which bytes in each file and which names in each
//! directory are durable. A file survives only if both its content and all directories above it
//! have been synced.
//!
//! A power failure is simulated before and after every sync. The durable data is copied to another
//! directory. Data that was written but not synced is lost, truncated or replaced with zeros. Then
//! the machine reboots, and the store must open with all acknowledged data intact.
//!
//! File removals that were not synced are undone. This module does not observe sled's syncs.
//! Instead, it simulates three states of the index after a power failure: complete, missing, or
//! with some pages reverted to an earlier version.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet, HashMap},
    fs::{self, File},
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    time::Duration,
};

use protocol::{
    action::{Action, FetchAction},
    id::NarHash,
    key::{AttesterKey, SigningKey},
    name::Name,
    nar,
    output::Output,
    statement::{Body, Failure, FailureKind, Platform},
};

use crate::{Fact, Notice, Realisation, Store};

thread_local! {
    static DISK: RefCell<Option<Disk>> = const { RefCell::new(None) };
    static BOOT: Cell<Option<[u8; 16]>> = const { Cell::new(None) };
}

/// Returns the id of the simulated boot, if any.
pub(crate) fn boot() -> Option<[u8; 16]> {
    BOOT.get()
}

/// Called just before and just after a file is synced. The file is identified by its inode, so its
/// name does not matter.
pub(crate) fn on_file_sync(file: &File, synced: bool) {
    with_disk(|disk| {
        let id = file.metadata().unwrap().ino();
        let bytes = content(file);
        if synced {
            disk.files.insert(id, bytes);
            disk.fail_power(None);
        } else {
            disk.fail_power(Some((id, bytes)));
        }
    });
}

/// Called just before and just after a directory is synced.
pub(crate) fn on_directory_sync(path: &Path, synced: bool) {
    with_disk(|disk| {
        if synced {
            let entries = fs::read_dir(path).unwrap().map(Result::unwrap);
            let names = entries.map(|entry| {
                let metadata = entry.metadata().unwrap();
                (PathBuf::from(entry.file_name()), (metadata.ino(), metadata.is_dir()))
            });
            disk.directories.insert(path.metadata().unwrap().ino(), names.collect());
        }
        disk.fail_power(None);
    });
}

/// Calls `then` with the simulated disk. The disk is taken out of `DISK` during the call, so the
/// rebooted store's syncs do not cause additional power failures.
fn with_disk(then: impl FnOnce(&mut Disk)) {
    let Some(mut disk) = DISK.take() else { return };
    then(&mut disk);
    DISK.set(Some(disk));
}

fn content(file: &File) -> Vec<u8> {
    let mut bytes = vec![0; file.metadata().unwrap().len() as usize];
    file.read_exact_at(&mut bytes, 0).unwrap();
    bytes
}

/// Size of the blocks that a disk writes either completely or not at all, in bytes.
const PAGE_BYTES: usize = 4096;

type Names = BTreeMap<PathBuf, (u64, bool)>;

/// The durable data by inode, and the numbers of the acknowledged builds.
struct Disk {
    home: PathBuf,
    files: HashMap<u64, Vec<u8>>,
    directories: HashMap<u64, Names>,
    /// The index files as they were when the index was last closed, and therefore synced.
    index: HashMap<PathBuf, Vec<u8>>,
    acknowledged: Vec<u32>,
    random: u64,
    cuts: u32,
}

/// The state of the index after a power failure.
#[derive(Debug, Clone, Copy)]
enum IndexState {
    Nothing,
    All,
    Holes,
}

impl Disk {
    fn random(&mut self, below: usize) -> usize {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        (self.random >> 16) as usize % below.max(1)
    }

    /// Simulates a power failure, with different data loss each time. `writing` is the file that is
    /// being synced, if any. An arbitrary part of its new bytes may already be on the disk.
    fn fail_power(&mut self, writing: Option<(u64, Vec<u8>)>) {
        self.cuts += 1;
        let index =
            [IndexState::Nothing, IndexState::All, IndexState::Holes][self.cuts as usize % 3];
        let mut files = self.files.clone();
        if let Some((id, mut bytes)) = writing {
            let durable = files.get(&id).map_or(0, Vec::len);
            let reached = durable + self.random((bytes.len() + 1).saturating_sub(durable));
            match self.random(2) {
                0 => bytes.truncate(reached),
                // The new length is on the disk, but the new bytes are not.
                _ => bytes[reached..].fill(0),
            }
            files.insert(id, bytes);
        }
        let after = tempfile::tempdir_in(scratch()).unwrap();
        let root = self.home.metadata().unwrap().ino();
        self.lay_out(root, &files, &after.path().join("home"));
        self.lay_out_index(index, &after.path().join("home"));
        self.boot_and_check(&after.path().join("home"), index);
    }

    fn lay_out(&self, directory: u64, files: &HashMap<u64, Vec<u8>>, to: &Path) {
        fs::create_dir(to).unwrap();
        for (name, (id, is_directory)) in self.directories.get(&directory).into_iter().flatten() {
            if *is_directory {
                self.lay_out(*id, files, &to.join(name));
            } else {
                fs::write(to.join(name), files.get(id).map_or(&[][..], Vec::as_slice)).unwrap();
            }
        }
    }

    fn lay_out_index(&mut self, left: IndexState, home: &Path) {
        let to = home.join("index");
        let _ = fs::remove_dir_all(&to);
        let mut files = Vec::new();
        // The index directory may not exist at this point.
        let _ =
            crate::disk::walk(&self.home.join("index"), &mut |path, _| files.push(path.to_owned()));
        if matches!(left, IndexState::Nothing) || files.is_empty() {
            return;
        }
        for from in files {
            let path = to.join(from.strip_prefix(self.home.join("index")).unwrap());
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            let mut bytes = fs::read(&from).unwrap();
            if matches!(left, IndexState::Holes) {
                let before = self.index.get(&from).cloned().unwrap_or_default();
                for (n, page) in bytes.chunks_mut(PAGE_BYTES).enumerate() {
                    let before = before.chunks(PAGE_BYTES).nth(n).unwrap_or_default();
                    if page != before && self.random(3) == 0 {
                        page.fill(0);
                        let len = before.len().min(page.len());
                        page[..len].copy_from_slice(&before[..len]);
                    }
                }
            }
            fs::write(path, bytes).unwrap();
        }
        if let Ok(mark) = fs::read(self.home.join("index.synced")) {
            fs::write(home.join("index.synced"), mark).unwrap();
        }
    }

    /// Simulates a reboot, and checks the store.
    fn boot_and_check(&mut self, home: &Path, index: IndexState) {
        let cut = self.cuts;
        BOOT.set(Some([cut as u8 | 0x80; 16]));
        let store =
            Store::open(home, |_| false).unwrap_or_else(|e| panic!("cut {cut}, {index:?}: {e:?}"));
        for notice in store.notices() {
            let harmless = matches!(
                notice,
                Notice::TornTail { .. } | Notice::IndexRebuilt { .. } | Notice::IndexSaved { .. }
            );
            assert!(harmless, "cut {cut}, {index:?}: {notice}");
        }
        store.check();
        for n in &self.acknowledged {
            let action = action(*n);
            let bytes = archive(*n);
            let hash = NarHash::from_archive(&bytes);
            let found = store.open_nar(&hash).unwrap_or_else(|e| panic!("cut {cut}: {e}"));
            assert!(found.bytes() == bytes, "cut {cut}: archive {n}");
            let built = store.realisation(&action.id()).unwrap();
            assert_eq!(
                built.map(|built| built.outputs[&Name::out()].nar),
                Some(hash),
                "cut {cut}: fact {n}"
            );
            assert!(store.pins().unwrap().contains_key(&format!("pin {n}")), "cut {cut}: pin {n}");
        }
        let head_len = store.head(&AttesterKey::from_signing_key(&key())).unwrap().len();
        assert!(head_len >= self.acknowledged.len() as u64, "cut {cut}: {head_len} statements");
        let report = store.verify(false, |_, _| {}).unwrap();
        assert!(report.is_clean(), "cut {cut}, {index:?}: {report:?}");
        add_build(&store, 1_000_000);
        drop(store);
        assert_eq!(Store::open(home, |_| false).unwrap().notices(), [], "cut {cut}, {index:?}");
        BOOT.set(None);
    }
}

/// Returns a directory for files that do not have to be durable. It is in memory if possible.
fn scratch() -> PathBuf {
    let memory = PathBuf::from("/dev/shm");
    if memory.is_dir() { memory } else { std::env::temp_dir() }
}

fn action(n: u32) -> Action {
    let mut hash = [0; 32];
    hash[..4].copy_from_slice(&n.to_le_bytes());
    let sri = format!("sha256-{}", data_encoding::BASE64.encode(&hash)).parse().unwrap();
    Action::Fetch(FetchAction { sri, executable: false })
}

fn archive(n: u32) -> Vec<u8> {
    let content = n.to_le_bytes().repeat(n as usize % 5 * 700);
    nar::dump_file(Vec::new(), n.is_multiple_of(2), content.len() as u64, &content[..]).unwrap()
}

fn key() -> SigningKey {
    SigningKey::from_bytes(&[1; 32])
}

/// Adds an archive, records it as the result of an action, pins it, and appends a statement about
/// the action.
fn add_build(store: &Store, n: u32) {
    let action = action(n);
    let bytes = archive(n);
    let nar = store.add_archive(&bytes[..], None, u64::MAX).unwrap().hash;
    let id = action.id();
    let built = Realisation {
        action: id,
        derivation: None,
        name: Name::new("hello").unwrap(),
        outputs: BTreeMap::from([(Name::out(), Output { nar, size: bytes.len() as u64 })]),
        finished: 1,
        duration: Duration::from_millis(1),
        transcript: None,
    };
    store.record_all(&[Fact::Action(action), Fact::Built(built)]).unwrap();
    store.pin(&format!("pin {n}"), &BTreeSet::from([nar])).unwrap();
    let platform = Platform::current(Name::new("none").unwrap());
    let failed = Failure { action: id, step: 1, kind: FailureKind::Trap, platform };
    store.append_signed(&key(), 0, [Body::Failed(failed)]).unwrap();
}

#[test]
fn acknowledged_data_survives_power_failure() {
    let outer = tempfile::tempdir_in(scratch()).unwrap();
    let home = outer.path().join("home");
    // The user is responsible for making the store's own directory durable, so the directory is
    // created before the simulation begins.
    fs::create_dir(&home).unwrap();
    DISK.set(Some(Disk {
        home: home.clone(),
        files: HashMap::new(),
        directories: HashMap::new(),
        index: HashMap::new(),
        acknowledged: Vec::new(),
        random: 88172645463325252,
        cuts: 0,
    }));
    fs::create_dir(home.join("cas")).unwrap();
    for run in 0..4 {
        if run == 2 {
            // Simulate a process that is killed before it syncs the directories that it has
            // created.
            for shard in 0..=255 {
                let _ = fs::create_dir(home.join(format!("cas/{shard:02x}")));
            }
        }
        let store = Store::open(&home, |_| false).unwrap();
        for n in run * 6..run * 6 + 6 {
            add_build(&store, n);
            with_disk(|disk| disk.acknowledged.push(n));
        }
        // If an archive already exists, it is acknowledged only after its name is durable.
        add_build(&store, run * 6);
        drop(store);
        with_disk(|disk| {
            let mut index = HashMap::new();
            let mut each = |path: &Path, _: &fs::Metadata| {
                drop(index.insert(path.to_owned(), fs::read(path).unwrap()))
            };
            crate::disk::walk(&home.join("index"), &mut each).unwrap();
            disk.index = index;
        });
    }
    let cuts = DISK.take().unwrap().cuts;
    assert!(cuts > 200, "the power failed only {cuts} times");
}
