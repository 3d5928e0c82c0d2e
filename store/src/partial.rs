//! Incomplete archives. Their pieces can arrive in any order, and survive a restart.
//!
//! ```text
//! partial/cdef….part   the pieces that have arrived, each at its offset in the archive
//! partial/cdef….have   a bitmap with one bit per synced piece, followed by the BLAKE3 hash of the bitmap
//! ```
//!
//! Every piece is verified before it is written. Nevertheless, the whole archive is hashed again
//! before it is moved to `cas/`. If the disk has lost data, the only consequence is that the
//! archive is downloaded again.
//!
//! The bitmap is written after the corresponding pieces have been synced. Other threads continue to
//! write during this sync. After a crash, at most twice [`SYNC_BYTES`] have to be downloaded again,
//! provided that the disk is fast enough.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

use platform::files::Positioned as _;
use protocol::{id::NarHash, limits, message};
use tempfile::{NamedTempFile, TempPath};

use crate::{
    AddArchiveError, AddedArchive, DiskError, Store,
    disk::{IoContext as _, create_dir, sync_content},
};

/// Maximum length of an incomplete archive, in bytes.
pub const PARTIAL_BYTES_MAX: u64 = 1 << 40;

const _: () = assert!(
    PARTIAL_BYTES_MAX / limits::PIECE_BYTES / 8 <= 128 << 10,
    "a bitmap takes up at most 128 KiB"
);

/// Number of written bytes after which a sync is due.
const SYNC_BYTES: u64 = 64 << 20;

/// Length of the hash that follows the bitmap, in bytes.
const HASH_BYTES: usize = 32;

/// An incomplete archive. At any time, at most one `Partial` exists per archive, but any number
/// of threads can write to it.
#[derive(Debug)]
pub struct Partial {
    nar: NarHash,
    size: u64,
    file: File,
    part: PathBuf,
    pieces: Mutex<Pieces>,
    /// Locked during writes. The kernel lets only one thread at a time write to a file. Without
    /// this lock, the waiting threads would waste CPU time.
    writing: Mutex<()>,
    /// Locked while pieces are synced and the bitmap is written.
    syncing: Mutex<()>,
}

/// A bitmap of the pieces that have arrived, and counters for them.
#[derive(Debug)]
struct Pieces {
    bits: Vec<u8>,
    missing_count: u64,
    /// Number of bytes written since the last sync.
    unsynced: u64,
    /// `true` after a failed sync. The kernel reports such a failure only once, and afterwards
    /// treats the lost data as written (fsync(2)). For this reason, only pieces that were synced
    /// earlier are trusted.
    failed: bool,
}

impl Store {
    /// Opens an incomplete archive of `size` bytes, or creates one without any pieces. Returns
    /// `None` if the complete archive is already in the store. Waits while another thread or
    /// process has the incomplete archive open.
    ///
    /// # Errors
    ///
    /// Returns an error if the disk fails, or if the archive is longer than [`PARTIAL_BYTES_MAX`].
    pub fn partial(&self, nar: &NarHash, size: u64) -> Result<Option<Partial>, DiskError> {
        let dir = &self.home.partial;
        let part = dir.join(format!("{}.part", nar.to_hex()));
        if size > PARTIAL_BYTES_MAX {
            return Err(io::Error::from(io::ErrorKind::FileTooLarge)).context("receive", &part);
        }
        create_dir(dir)?;
        let bits_len = message::piece_count(size).div_ceil(8) as usize;
        let file = open_exclusive(&part)?;
        if self.contains(nar) {
            remove(&bits_path(&part))?;
            remove(&part)?;
            return Ok(None);
        }
        // The bitmap is valid only if the file exists and has the right length.
        let is_complete_file =
            file.metadata().context("read the metadata of", &part)?.len() == size;
        let stored_bits = if is_complete_file { read_bits(&part, bits_len) } else { None };
        if stored_bits.is_none() {
            remove(&bits_path(&part))?;
            file.set_len(0).context("write", &part)?;
        }
        file.set_len(size).context("write", &part)?;
        let bits = stored_bits.unwrap_or_else(|| vec![0; bits_len]);
        let mut pieces = Pieces { bits, missing_count: 0, unsynced: 0, failed: false };
        pieces.missing_count =
            (0..message::piece_count(size)).filter(|piece| !pieces.contains(*piece)).count() as u64;
        Ok(Some(Partial {
            nar: *nar,
            size,
            file,
            part,
            pieces: Mutex::new(pieces),
            writing: Mutex::default(),
            syncing: Mutex::default(),
        }))
    }

    /// Adds an archive to the store after all of its pieces have arrived. The archive is durable
    /// when this function returns. If this function fails, the pieces are removed, unless the cause
    /// is an earlier disk failure.
    ///
    /// # Errors
    ///
    /// Returns an error if the data is not the expected archive, either because pieces are missing
    /// or because the disk has lost data.
    pub fn add_partial_archive(&self, partial: Partial) -> Result<AddedArchive, AddArchiveError> {
        partial.lock().check_earlier_syncs().context("sync", &partial.part)?;
        let Partial { nar, file, part, .. } = partial;
        // Hold the lock until the bitmap has been removed. Otherwise, this function could remove
        // the bitmap of the next download.
        let lock = file.try_clone().context("open", &part)?;
        if !is_named(&file, &part)? {
            Err(io::Error::from(io::ErrorKind::NotFound)).context("find", &part)?;
        }
        let path = TempPath::try_from_path(part.clone()).context("find", &part)?;
        let admitted = self.add_archive_file(NamedTempFile::from_parts(file, path), Some(nar));
        // Remove the bitmap only now. If the process is killed during hashing, the bitmap is still
        // needed. A bitmap that remains after the archive has been moved is ignored.
        let _ = remove(&bits_path(&part));
        drop(lock);
        admitted
    }
}

impl Partial {
    /// Returns the file, for reading the pieces that have arrived.
    #[doc(hidden)]
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Returns the hash of the archive.
    pub fn nar(&self) -> &NarHash {
        &self.nar
    }

    /// Returns the length of the complete archive, in bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the indices of the missing pieces.
    pub fn missing(&self) -> BTreeSet<u64> {
        let pieces = self.lock();
        (0..message::piece_count(self.size)).filter(|piece| !pieces.contains(*piece)).collect()
    }

    /// Returns the number of missing pieces.
    pub fn missing_count(&self) -> u64 {
        self.lock().missing_count
    }

    /// Writes a verified piece. Returns `true` if enough data has been written that the caller
    /// should call [`Partial::sync`].
    ///
    /// # Errors
    ///
    /// Returns an error if the disk fails. In that case, the piece is still missing.
    ///
    /// # Panics
    ///
    /// Panics if the archive has no such piece, or if the length of the piece is wrong.
    pub fn write(&self, piece: u64, bytes: &[u8]) -> Result<bool, DiskError> {
        let start = piece * limits::PIECE_BYTES;
        assert!(start < self.size, "piece {piece} of {} bytes", self.size);
        assert_eq!(bytes.len() as u64, limits::PIECE_BYTES.min(self.size - start), "piece {piece}");
        let pieces = self.lock();
        pieces.check_earlier_syncs().context("sync", &self.part)?;
        if pieces.contains(piece) {
            return Ok(false);
        }
        drop(pieces);
        let writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        self.file.write_all_at(bytes, start).context("write", &self.part)?;
        drop(writing);
        let mut pieces = self.lock();
        // Another thread may have written the same piece in the meantime.
        if !pieces.contains(piece) {
            pieces.bits[(piece / 8) as usize] |= 1 << (piece % 8);
            pieces.missing_count -= 1;
            pieces.unsynced += bytes.len() as u64;
        }
        // The last piece is synced when the archive is added to the store.
        Ok(pieces.unsynced >= SYNC_BYTES
            && pieces.missing_count > 0
            && self.syncing.try_lock().is_ok())
    }

    /// Makes the written pieces durable. Other threads can write during the sync.
    pub fn sync(&self) -> Result<(), DiskError> {
        let _syncing = self.syncing.lock().unwrap_or_else(PoisonError::into_inner);
        let mut pieces = self.lock();
        pieces.check_earlier_syncs().context("sync", &self.part)?;
        if std::mem::take(&mut pieces.unsynced) == 0 {
            return Ok(());
        }
        let mut content = pieces.bits.clone();
        drop(pieces);
        let synced = sync_content(&self.file);
        self.lock().failed |= synced.is_err();
        synced.context("sync", &self.part)?;
        content.extend(blake3::hash(&content).as_bytes());
        let path = bits_path(&self.part);
        let new = path.with_extension("new");
        fs::write(&new, content).context("write", &new)?;
        // The bitmap is not synced. After a crash, an older version of it may reappear, which does
        // no harm.
        platform::files::rename(&new, &path).context("rename to", &path)
    }

    fn lock(&self) -> MutexGuard<'_, Pieces> {
        self.pieces.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Pieces {
    fn check_earlier_syncs(&self) -> io::Result<()> {
        match self.failed {
            true => Err(io::Error::other("an earlier sync failed")),
            false => Ok(()),
        }
    }

    fn contains(&self, piece: u64) -> bool {
        let byte = usize::try_from(piece / 8).ok().and_then(|at| self.bits.get(at));
        byte.is_some_and(|byte| byte >> (piece % 8) & 1 == 1)
    }
}

/// Opens a file, waiting until no other thread or process has it open. Without exclusive access,
/// the file could be truncated while another thread is hashing the mapped contents, which would
/// kill the process (mmap(2)).
fn open_exclusive(part: &Path) -> Result<File, DiskError> {
    loop {
        let mut options = platform::files::private_file();
        let options = options.read(true).write(true).create(true).truncate(false);
        let file = options.open(part).context("open", part)?;
        platform::locks::lock(&file, crate::lock::Access::Exclusive).context("lock", part)?;
        // The file may have been renamed or removed by the process that had it open.
        if is_named(&file, part)? {
            return Ok(file);
        }
    }
}

/// Returns `true` if the path `name` still refers to the open file.
fn is_named(file: &File, name: &Path) -> Result<bool, DiskError> {
    platform::files::is_named(file, name).context("read the metadata of", name)
}

fn bits_path(part: &Path) -> PathBuf {
    part.with_extension("have")
}

/// Reads the bitmap. Returns `None` if it is missing or corrupted.
fn read_bits(part: &Path, len: usize) -> Option<Vec<u8>> {
    let path = bits_path(part);
    if fs::metadata(&path).ok()?.len() != (len + HASH_BYTES) as u64 {
        return None;
    }
    let mut bits = fs::read(path).ok()?;
    let hash = bits.split_off(len);
    (hash == blake3::hash(&bits).as_bytes()).then_some(bits)
}

fn remove(path: &Path) -> Result<(), DiskError> {
    match fs::remove_file(path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other.context("remove", path),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use protocol::nar;

    use super::*;

    const PIECE: usize = limits::PIECE_BYTES as usize;

    fn archive() -> Vec<u8> {
        let content: Vec<u8> = (0..2 * PIECE + PIECE / 2).map(|n| (n / 7) as u8).collect();
        nar::dump_file(Vec::new(), false, content.len() as u64, &content[..]).unwrap()
    }

    fn write(partial: &Partial, bytes: &[u8], piece: u64) {
        let start = piece as usize * PIECE;
        partial.write(piece, &bytes[start..bytes.len().min(start + PIECE)]).unwrap();
    }

    fn open(store: &Store, bytes: &[u8]) -> Partial {
        store.partial(&NarHash::from_archive(bytes), bytes.len() as u64).unwrap().unwrap()
    }

    fn files(store: &Store) -> usize {
        fs::read_dir(&store.home.partial).unwrap().count()
    }

    #[test]
    fn synced_pieces_survive_reopening() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let bytes = archive();
        let hash = NarHash::from_archive(&bytes);
        let partial = open(&store, &bytes);
        assert_eq!(partial.missing(), BTreeSet::from([0, 1, 2]));
        write(&partial, &bytes, 2);
        partial.sync().unwrap();
        // This piece has not been synced, so it is missing after a crash.
        write(&partial, &bytes, 0);
        drop(partial);
        let partial = open(&store, &bytes);
        assert_eq!((partial.missing_count(), partial.missing()), (2, BTreeSet::from([0, 1])));
        write(&partial, &bytes, 1);
        write(&partial, &bytes, 1);
        write(&partial, &bytes, 0);
        assert_eq!(partial.missing_count(), 0);
        assert!(!store.contains(&hash));
        store.add_partial_archive(partial).unwrap();
        assert_eq!(store.open_nar(&hash).unwrap().bytes(), bytes);
        assert_eq!(files(&store), 0);
    }

    #[test]
    fn concurrent_writes_and_syncs_keep_all_pieces() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let bytes = archive();
        let partial = open(&store, &bytes);
        std::thread::scope(|scope| {
            for piece in [0, 1, 2, 2, 1, 0] {
                let partial = &partial;
                let bytes = &bytes;
                scope.spawn(move || write(partial, bytes, piece));
                scope.spawn(move || partial.sync().unwrap());
            }
        });
        partial.sync().unwrap();
        assert_eq!(partial.missing_count(), 0);
        drop(partial);
        let partial = open(&store, &bytes);
        assert_eq!(partial.missing_count(), 0);
        store.add_partial_archive(partial).unwrap();
    }

    /// Checks that an archive cannot be reopened while it is being hashed. The file is
    /// memory-mapped, so truncating it would kill this process.
    #[test]
    fn archive_cannot_be_reopened_while_hashed() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let bytes: Vec<u8> = archive().repeat(20);
        let bytes = nar::dump_file(Vec::new(), false, bytes.len() as u64, &bytes[..]).unwrap();
        let partial = open(&store, &bytes);
        (0..message::piece_count(partial.size())).for_each(|piece| write(&partial, &bytes, piece));
        std::thread::scope(|scope| {
            scope.spawn(|| store.add_partial_archive(partial).unwrap());
            for _ in 0..3 {
                scope.spawn(|| {
                    assert!(
                        store
                            .partial(&NarHash::from_archive(&bytes), bytes.len() as u64)
                            .unwrap()
                            .is_none()
                    );
                });
            }
        });
        assert_eq!(store.open_nar(&NarHash::from_archive(&bytes)).unwrap().bytes(), bytes);
        assert_eq!(files(&store), 0);
    }

    /// Checks that garbage collection does not remove an open file. If it did, the file's name
    /// could refer to a different file by the time the archive is added.
    #[test]
    fn open_partial_archive_survives_gc() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let bytes = archive();
        let partial = open(&store, &bytes);
        (0..3).for_each(|piece| write(&partial, &bytes, piece));
        let all =
            crate::GcOptions { older_than: Some(std::time::Duration::ZERO), ..Default::default() };
        store.gc(&all).unwrap();
        assert!(partial.part.exists());
        store.add_partial_archive(partial).unwrap();
        assert_eq!(store.open_nar(&NarHash::from_archive(&bytes)).unwrap().bytes(), bytes);
        // An archive cannot be added once its file has been unlinked.
        store.gc(&all).unwrap();
        let partial = open(&store, &bytes);
        (0..3).for_each(|piece| write(&partial, &bytes, piece));
        fs::remove_file(&partial.part).unwrap();
        let other = open(&store, &bytes);
        assert_matches!(store.add_partial_archive(partial), Err(AddArchiveError::Disk(_)));
        drop(other);
        assert_eq!(open(&store, &bytes).missing_count(), 3);
        // Garbage collection removes files that are not open.
        store.gc(&all).unwrap();
        assert_eq!(files(&store), 0);
    }

    /// Checks that unsynced pieces count as missing after a failed sync. The kernel discards data
    /// that it could not write, and reports the failure only once.
    #[test]
    fn pieces_after_failed_sync_are_missing() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let bytes = archive();
        let mut partial = open(&store, &bytes);
        write(&partial, &bytes, 0);
        partial.sync().unwrap();
        write(&partial, &bytes, 1);
        // This file cannot be synced.
        let whole = std::mem::replace(&mut partial.file, File::create("/dev/null").unwrap());
        assert!(partial.sync().is_err());
        partial.file = whole;
        assert!(partial.sync().is_err());
        assert!(partial.write(2, &bytes[2 * PIECE..]).is_err());
        assert_matches!(store.add_partial_archive(partial), Err(AddArchiveError::Disk(_)));
        assert_eq!(open(&store, &bytes).missing(), BTreeSet::from([1, 2]));
    }

    /// Checks that data loss is detected before the archive is added.
    #[test]
    fn damaged_partial_archive_is_refused() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        let bytes = archive();
        let hash = NarHash::from_archive(&bytes);
        let all = |partial: &Partial| (0..3).for_each(|piece| write(partial, &bytes, piece));
        let partial = open(&store, &bytes);
        all(&partial);
        partial.sync().unwrap();
        partial.file.write_all_at(b"x", 99).unwrap();
        assert_matches!(store.add_partial_archive(partial), Err(AddArchiveError::Hash { .. }));
        assert_eq!((files(&store), store.contains(&hash)), (0, false));
        // The bitmap is also ignored if it is incomplete or missing, or if its length is wrong.
        let part = store.home.partial.join(format!("{}.part", hash.to_hex()));
        let damages: [&dyn Fn(); 3] = [
            &|| fs::write(bits_path(&part), b"\x07").unwrap(),
            &|| fs::remove_file(&part).unwrap(),
            &|| File::options().write(true).open(&part).unwrap().set_len(5).unwrap(),
        ];
        for damage in damages {
            let partial = open(&store, &bytes);
            assert_eq!(partial.missing_count(), 3);
            all(&partial);
            partial.sync().unwrap();
            drop(partial);
            assert_eq!(open(&store, &bytes).missing_count(), 0);
            damage();
        }
        assert_eq!(open(&store, &bytes).missing_count(), 3);
        assert!(store.partial(&hash, PARTIAL_BYTES_MAX + 1).unwrap_err().is_full());
    }
}
