//! Archives: files that are named by the hash of their content (docs/contributing/internals.md).
//!
//! There is only one way to add an archive: write a temporary file, hash it and check it strictly,
//! set its mode to 0444, fsync it, rename it, and fsync the directory. As a result, files in `cas/`
//! are always complete, and an archive that was added survives a power failure.
//!
//! Reading an archive maps its file into memory. `verify` always rechecks the content against the
//! hash, whereas `check_nar` does so only if the file has changed.

use std::{
    fs::{self, File, Metadata},
    io::{self, Read, Write as _},
    path::{Path, PathBuf},
    sync::{Arc, PoisonError},
    time::{Duration, SystemTime},
};

use platform::files::TIME_STEP;
use protocol::{id::NarHash, nar};
use tempfile::NamedTempFile;

use crate::{
    NarFault, Store,
    disk::{DiskError, IoContext as _, sync_content, sync_dir, sync_file},
    map::{Map, map_whole},
    verify::{HASH_BYTES, check_archive},
};

/// Size of the read buffer, in bytes. Large enough for BLAKE3 to use SIMD instructions effectively.
const READ_BUFFER_BYTES: usize = 256 << 10;

/// Minimum length at which data is hashed on all cores, in bytes.
///
/// Waiting threads of rayon yield their processor. If a build occupies all processors, that delays
/// a command by about as much time as one core needs for this length.
pub const PARALLEL_HASH_BYTES_MIN: usize = 32 << 20;

/// Minimum length at which a file is synced while it is being hashed, in bytes. For shorter files,
/// the additional thread and the second sync cost more than they save.
const CONCURRENT_SYNC_BYTES_MIN: usize = 16 << 20;

/// Number of possible values for the last six digits of a modification time, which hold the seal.
const SEALS: u64 = 1_000_000;

/// An archive that was added, or was already in the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddedArchive {
    pub hash: NarHash,
    /// Length of the archive, in bytes.
    pub size: u64,
}

/// An error that can occur while adding an archive. A failed attempt leaves no part of the archive
/// in the store.
#[derive(Debug, thiserror::Error)]
pub enum AddArchiveError {
    /// The data is not an archive (SPEC §8).
    #[error("not a NAR archive")]
    Format(#[source] nar::ReadError),
    /// The data is not the expected archive.
    #[error("expected {asked}, received {received}")]
    Hash {
        /// The hash of the expected archive.
        asked: NarHash,
        /// The hash of the received data.
        received: NarHash,
    },
    /// The data is longer than allowed.
    #[error("the archive is longer than {limit} bytes")]
    TooLong {
        /// Maximum length, in bytes.
        limit: u64,
    },
    /// Reading the data failed.
    #[error("the archive was not received completely")]
    Source(#[source] io::Error),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl AddArchiveError {
    /// Returns `true` if the sender is to blame because the data was wrong, and `false` if the
    /// connection or the local disk failed.
    pub fn blames_sender(&self) -> bool {
        match self {
            Self::Format(_) | Self::Hash { .. } | Self::TooLong { .. } => true,
            Self::Source(_) | Self::Disk(_) => false,
        }
    }
}

/// An error that can occur while opening a stored archive.
#[derive(Debug, thiserror::Error)]
pub enum GetError {
    #[error("{hash} is not in the store")]
    Missing { hash: NarHash },
    /// The file no longer contains the expected archive.
    #[error("{hash} is corrupted on disk")]
    Damaged {
        hash: NarHash,
        #[source]
        source: NarFault,
    },
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// An error that can occur while opening a file as an archive.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The file is not an archive.
    #[error("not a NAR archive")]
    Format(#[from] nar::ReadError),
    /// The file does not exist, or cannot be read.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// An archive in a memory-mapped file. Clones share the mapping, which remains valid after the file
/// is removed.
#[derive(Debug, Clone)]
pub struct Archive(Arc<Mapped>);

#[derive(Debug)]
struct Mapped {
    map: Map,
    index: nar::Index,
}

impl Archive {
    /// Maps the archive in the file at `path`. The file must not be modified after this call.
    ///
    /// # Errors
    ///
    /// Returns an error if the file does not exist, cannot be read, or is not an archive.
    pub fn open(path: &Path) -> Result<Self, ArchiveError> {
        let file = File::open(path).context("open", path)?;
        let map = map_whole(&file, path)?;
        let index = nar::Index::read(&map)?;
        Ok(Self(Arc::new(Mapped { map, index })))
    }

    /// Returns the bytes of the archive.
    pub fn bytes(&self) -> &[u8] {
        &self.0.map
    }

    /// Returns the index of the archive, which contains the position of every file.
    pub fn index(&self) -> &nar::Index {
        &self.0.index
    }

    /// Returns the length of the archive, in bytes.
    pub fn size(&self) -> u64 {
        self.0.map.len() as u64
    }
}

impl Store {
    /// Returns the path at which an archive is stored. The file may not exist.
    pub fn nar_path(&self, hash: &NarHash) -> PathBuf {
        self.home.nar(hash)
    }

    /// Returns `true` if an archive is in the store.
    pub fn contains(&self, hash: &NarHash) -> bool {
        self.nar_path(hash).is_file()
    }

    /// Reads an archive of at most `limit` bytes and adds it to the store. The archive is durable
    /// when this function returns.
    ///
    /// # Errors
    ///
    /// Returns an error if the data is too long or is not the `expected` archive, or if reading or
    /// writing fails. In that case, nothing is added.
    pub fn add_archive(
        &self,
        mut reader: impl Read,
        expected: Option<NarHash>,
        limit: u64,
    ) -> Result<AddedArchive, AddArchiveError> {
        let mut file = self.temp().context("create a file in", &self.home.tmp)?;
        let hash = self.spool(&mut reader, limit, &mut file)?;
        self.check_and_move(file, hash, expected, None)
    }

    /// Copies at most `limit` bytes to a file and returns the hash of the data.
    pub(crate) fn spool(
        &self,
        reader: &mut impl Read,
        limit: u64,
        file: &mut NamedTempFile,
    ) -> Result<NarHash, AddArchiveError> {
        let mut hasher = blake3::Hasher::new();
        let mut buffer = vec![0; READ_BUFFER_BYTES];
        let mut size = 0;
        loop {
            let n = fill_buffer(reader, &mut buffer).map_err(AddArchiveError::Source)?;
            if n == 0 {
                return Ok(NarHash::from_bytes(*hasher.finalize().as_bytes()));
            }
            size += n as u64;
            if size > limit {
                return Err(AddArchiveError::TooLong { limit });
            }
            hasher.update(&buffer[..n]);
            file.write_all(&buffer[..n]).context("write", file.path())?;
        }
    }

    /// Adds an archive from a file that was created by [`Store::temp`]. The archive is durable when
    /// this function returns.
    ///
    /// The caller must have finished writing to the file.
    pub fn add_archive_file(
        &self,
        file: NamedTempFile,
        expected: Option<NarHash>,
    ) -> Result<AddedArchive, AddArchiveError> {
        let map = map_whole(file.as_file(), file.path())?;
        let hash = match map.len() < CONCURRENT_SYNC_BYTES_MIN {
            true => hash(&map),
            false => std::thread::scope(|scope| {
                let synced = scope.spawn(|| sync_content(file.as_file()));
                let hash = hash(&map);
                // The kernel reports a failed sync only once, so this error must not be ignored.
                let synced = synced.join().unwrap_or_else(|_| Err(io::ErrorKind::Other.into()));
                synced.context("sync", file.path()).map(|()| hash)
            })?,
        };
        self.check_and_move(file, hash, expected, Some(map))
    }

    fn check_and_move(
        &self,
        file: NamedTempFile,
        hash: NarHash,
        expected: Option<NarHash>,
        map: Option<Map>,
    ) -> Result<AddedArchive, AddArchiveError> {
        if let Some(asked) = expected
            && asked != hash
        {
            return Err(AddArchiveError::Hash { asked, received: hash });
        }
        let map = match map {
            Some(map) => map,
            None => map_whole(file.as_file(), file.path())?,
        };
        nar::Index::read(&map).map_err(AddArchiveError::Format)?;
        let size = map.len() as u64;
        drop(map);
        self.move_to_cas(file, hash, size)?;
        Ok(AddedArchive { hash, size })
    }

    /// Moves a checked file to its place in `cas/`, unless the archive is already there.
    fn move_to_cas(&self, file: NamedTempFile, hash: NarHash, size: u64) -> Result<(), DiskError> {
        let to = self.nar_path(&hash);
        let dir = to.parent().unwrap_or(&self.home.cas);
        self.make_durable(dir)?;
        if self.mark_as_added(&to, hash, size)? {
            // The thread that added the archive may not have synced the directory yet.
            return sync_dir(dir);
        }
        let path = file.path().to_owned();
        platform::files::protect_from_changes(file.as_file(), false)
            .context("set the permissions of", &path)?;
        seal(file.as_file(), &hash, SystemTime::now()).context("update the times of", &path)?;
        sync_file(file.as_file()).context("sync", &path)?;
        let mut added_archives =
            self.added_during_gc.lock().unwrap_or_else(PoisonError::into_inner);
        // If another process has just added the archive, its file must stay: the sandbox of a build
        // allows one inode, not a path.
        if let Err(refused) = file.persist_noclobber(&to)
            && !fs::metadata(&to).is_ok_and(|found| found.len() == size && is_sealed(&found, &hash))
        {
            platform::files::replace(refused.file, &to).context("rename to", &to)?;
        }
        added_archives.iter_mut().for_each(|added| _ = added.insert(hash));
        drop(added_archives);
        sync_dir(dir)
    }

    /// Makes a directory in `cas/` and its name durable. This is done only once for each directory.
    /// Even an existing directory may not be durable, because the process that created it may have
    /// been killed, or may not have synced it yet.
    fn make_durable(&self, dir: &Path) -> Result<(), DiskError> {
        let mut durable = self.durable_dirs.lock().unwrap_or_else(PoisonError::into_inner);
        if !durable.contains(dir) {
            fs::create_dir_all(dir).context("create", dir)?;
            sync_dir(&self.home.cas)?;
            durable.insert(dir.to_owned());
        }
        Ok(())
    }

    /// Marks an existing archive as recently added. Returns `false` if the archive does not exist,
    /// has the wrong length, or was changed after it was added.
    fn mark_as_added(&self, path: &Path, hash: NarHash, size: u64) -> Result<bool, DiskError> {
        let mut added_archives =
            self.added_during_gc.lock().unwrap_or_else(PoisonError::into_inner);
        let file = match platform::files::open_for_times(path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(false),
            other => other.context("open", path)?,
        };
        let metadata = file.metadata().context("read the metadata of", path)?;
        if metadata.len() != size || !is_sealed(&metadata, &hash) {
            return Ok(false);
        }
        seal(&file, &hash, SystemTime::now()).context("update the times of", path)?;
        added_archives.iter_mut().for_each(|added| _ = added.insert(hash));
        Ok(true)
    }

    /// Checks that an archive is in the store and still matches its hash. The archive is only
    /// hashed if its file was changed after it was added or last checked.
    ///
    /// This detects accidents and careless programs. It does not detect a failing disk, or a program
    /// that also forges the modification time. Use [`Store::verify`] to detect those.
    pub fn check_nar(&self, hash: &NarHash) -> Result<(), GetError> {
        let path = self.nar_path(hash);
        let file = match platform::files::open_for_times(&path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                return Err(GetError::Missing { hash: *hash });
            }
            other => other.context("open", &path)?,
        };
        let metadata = file.metadata().context("read the metadata of", &path)?;
        if is_sealed(&metadata, hash) {
            return Ok(());
        }
        check_archive(hash, &path, &mut vec![0; HASH_BYTES]).map_err(|fault| match fault {
            NarFault::Disk(error) => error.into(),
            source => GetError::Damaged { hash: *hash, source },
        })?;
        // If the seal cannot be set, the archive is simply hashed again next time.
        let modified = metadata.modified().context("read the metadata of", &path)?;
        if file.metadata().and_then(|now| now.modified()).is_ok_and(|now| now == modified) {
            let _ = seal(&file, hash, modified);
        }
        Ok(())
    }

    /// Like [`Store::check_nar`], but also detects a failing disk. Such an archive is moved to the
    /// quarantine.
    #[doc(hidden)]
    pub fn rehash_nar(&self, nar: &NarHash) -> Result<(), GetError> {
        self.check_nar(nar)?;
        match self.quarantine_if_damaged(nar)? {
            Some(source) => Err(GetError::Damaged { hash: *nar, source }),
            None => Ok(()),
        }
    }

    /// Opens an archive so that it can be read in place. The hash is not checked.
    ///
    /// # Errors
    ///
    /// Returns an error if the archive is not in the store, or if the file is not a valid archive.
    pub fn open_nar(&self, hash: &NarHash) -> Result<Archive, GetError> {
        Archive::open(&self.nar_path(hash)).map_err(|error| match error {
            ArchiveError::Format(source) => {
                GetError::Damaged { hash: *hash, source: NarFault::Format(source) }
            }
            ArchiveError::Disk(e) if e.source.kind() == io::ErrorKind::NotFound => {
                GetError::Missing { hash: *hash }
            }
            ArchiveError::Disk(e) => e.into(),
        })
    }
}

/// Sets the modification time of an archive to `time`, except for the last six digits, which are
/// replaced with the archive's seal. Any later write to the file overwrites the seal.
fn seal(file: &File, hash: &NarHash, time: SystemTime) -> io::Result<()> {
    let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    // Subtract one millisecond, because the result must not be in the future.
    let millis = u64::try_from(since.as_millis()).unwrap_or(0).saturating_sub(1);
    let time = Duration::from_millis(millis) + Duration::from_nanos(seal_digits(hash));
    file.set_modified(SystemTime::UNIX_EPOCH + time)
}

/// Returns `true` if no program has written to the archive since [`seal`]. A changed archive has a
/// one-in-a-million chance of passing by accident. On file systems that do not store nanoseconds,
/// the result is always `false`.
fn is_sealed(metadata: &Metadata, hash: &NarHash) -> bool {
    let modified =
        metadata.modified().ok().and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
    modified.is_some_and(|since_epoch| {
        u64::from(since_epoch.subsec_nanos()) % SEALS == seal_digits(hash)
    })
}

fn seal_digits(hash: &NarHash) -> u64 {
    let bytes = hash.as_bytes().first_chunk().expect("a hash has 32 bytes");
    // Zero is never a valid seal, because file systems without nanosecond timestamps always report
    // zero.
    TIME_STEP * (1 + u64::from_le_bytes(*bytes) % (SEALS / TIME_STEP - 1))
}

/// Returns the BLAKE3 hash of `bytes`. Long data is hashed on all cores.
pub fn hash_bytes(bytes: &[u8]) -> blake3::Hash {
    match bytes.len() < PARALLEL_HASH_BYTES_MIN {
        true => blake3::hash(bytes),
        false => crate::cores::on_all(|| blake3::Hasher::new().update_rayon(bytes).finalize())
            .unwrap_or_else(|| blake3::hash(bytes)),
    }
}

pub(crate) fn hash(archive: &[u8]) -> NarHash {
    NarHash::from_bytes(hash_bytes(archive).into())
}

/// Reads until the buffer is full or the end of the input is reached.
fn fill_buffer(reader: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match reader.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(n) => filled += n,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use std::{assert_matches, os::unix::fs::PermissionsExt as _};

    use super::*;

    /// Creates a store in a temporary directory, which is removed at the end of the test.
    fn store() -> (tempfile::TempDir, Store) {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), |_| false).unwrap();
        assert_eq!(store.notices(), []);
        (home, store)
    }

    fn archive(content: &[u8]) -> Vec<u8> {
        nar::dump_file(Vec::new(), false, content.len() as u64, content).unwrap()
    }

    #[test]
    fn added_archive_is_found() {
        let (_home, store) = store();
        let bytes = archive(b"hello");
        let hash = NarHash::from_archive(&bytes);
        assert_matches!(store.open_nar(&hash), Err(GetError::Missing { .. }));
        let expected = AddedArchive { hash, size: bytes.len() as u64 };
        for _ in 0..2 {
            assert_eq!(store.add_archive(&bytes[..], Some(hash), 1000).unwrap(), expected);
        }
        let mut file = store.temp().unwrap();
        file.write_all(&bytes).unwrap();
        assert_eq!(store.add_archive_file(file, None).unwrap(), expected);
        let found = store.open_nar(&hash).unwrap();
        assert_eq!((found.bytes(), found.index().len()), (&bytes[..], 1));
        let mode = fs::metadata(store.nar_path(&hash)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o444);
        assert_eq!(fs::read_dir(&store.home.tmp).unwrap().count(), 0);
    }

    #[test]
    fn refused_archive_leaves_no_files() {
        let (_home, store) = store();
        let bytes = archive(b"hello");
        let other = NarHash::from_bytes([0; 32]);
        let admit =
            |bytes: &[u8], expected, limit| store.add_archive(bytes, expected, limit).unwrap_err();
        assert_matches!(admit(&bytes, Some(other), 1000), AddArchiveError::Hash { asked, .. } if asked == other);
        assert_matches!(admit(&bytes[1..], None, 1000), AddArchiveError::Format(_));
        assert_matches!(
            admit(&bytes, None, bytes.len() as u64 - 1),
            AddArchiveError::TooLong { .. }
        );
        assert_matches!(admit(b"", None, 1000), AddArchiveError::Format(_));
        assert_matches!(
            store.add_archive_file(store.temp().unwrap(), None),
            Err(AddArchiveError::Format(_))
        );
        for dir in [&store.home.cas, &store.home.tmp] {
            assert_eq!(fs::read_dir(dir).unwrap().count(), 0);
        }
    }

    #[test]
    fn shortened_archive_is_replaced() {
        let (_home, store) = store();
        let bytes = archive(b"hello");
        let hash = store.add_archive(&bytes[..], None, 1000).unwrap().hash;
        fs::remove_file(store.nar_path(&hash)).unwrap();
        fs::write(store.nar_path(&hash), b"short").unwrap();
        assert_matches!(store.open_nar(&hash), Err(GetError::Damaged { .. }));
        store.add_archive(&bytes[..], None, 1000).unwrap();
        assert_eq!(store.open_nar(&hash).unwrap().bytes(), bytes);
    }

    #[test]
    fn changed_archive_is_detected_and_replaced() {
        let (_home, store) = store();
        let [good, evil] = [archive(b"good"), archive(b"evil")];
        let hash = store.add_archive(&good[..], None, 1000).unwrap().hash;
        let path = store.nar_path(&hash);
        let sealed = || is_sealed(&fs::metadata(&path).unwrap(), &hash);
        assert!(sealed());
        store.check_nar(&hash).unwrap();
        let write = |bytes: &[u8]| {
            fs::remove_file(&path).unwrap();
            fs::write(&path, bytes).unwrap();
            // This timestamp does not end in a valid seal.
            File::open(&path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        };

        write(&evil);
        let error = store.check_nar(&hash).unwrap_err();
        assert_matches!(error, GetError::Damaged { source: NarFault::Hash { .. }, .. });
        assert!(!sealed());
        store.add_archive(&good[..], None, 1000).unwrap();
        assert_eq!(store.open_nar(&hash).unwrap().bytes(), good);

        // A restored backup has the right content, but no seal.
        write(&good);
        store.check_nar(&hash).unwrap();
        assert!(sealed());
    }
}
