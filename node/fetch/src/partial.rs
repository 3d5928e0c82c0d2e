//! A file that is being fetched. It is hashed as it arrives. If the download is interrupted, the
//! file is kept on disk.
//!
//! ```text
//! work/<algorithm>-<hex>.part    the bytes so far, locked by the fetch that appends to them
//! work/<algorithm>-<hex>.json    their URL and validator, for resuming
//! work/<algorithm>-<hex>         the complete, verified file
//! ```

use std::{
    fs::{self, File, OpenOptions},
    io::{Read, Seek, Write},
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use platform::locks::{self, Access};
use protocol::sri::{Algorithm, Sri};
use serde::{Deserialize, Serialize};
use sha2::Digest;

use super::error::FetchError;

/// Number of bytes read from a file at a time.
pub(super) const CHUNK_BYTES: usize = 256 << 10;

/// Interval at which waiting code checks for cancellation.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The source of an incomplete file. It allows the next attempt to request only the rest, and to
/// detect whether the file has changed on the server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Origin {
    /// BLAKE3 hash of the URL. The URL itself is not stored, because it may contain secrets.
    pub(super) url: String,
    /// A strong `ETag` or a `Last-Modified` date, for `If-Range`.
    pub(super) validator: String,
}

/// A file that is being fetched. Fetches that expect the same hash run one at a time.
#[derive(Debug)]
pub(super) struct Partial {
    /// `true` if the hash is not known yet. Only the algorithm of `expected` is then used.
    pub(super) accepts_any: bool,
    expected: Sri,
    whole: PathBuf,
    part: PathBuf,
    origin_path: PathBuf,
    file: File,
    length: u64,
    /// Hash state of the first `length` bytes. `None` until the bytes found on disk have been
    /// hashed.
    hasher: Option<Hasher>,
}

/// The result of checking a complete file.
pub(super) enum Verification {
    /// Contains the final path of the file.
    Correct(PathBuf),
    /// Contains the actual hash.
    Mismatch(Sri),
}

impl Partial {
    /// Opens or creates the incomplete file for the hash `expected` in `work`, and waits for its
    /// lock.
    pub(super) fn open(
        work: &Path,
        expected: &Sri,
        cancel: &AtomicBool,
    ) -> Result<Self, FetchError> {
        fs::create_dir_all(work).map_err(disk_error(work))?;
        let hex = data_encoding::HEXLOWER.encode(expected.digest());
        let name = format!("{}-{hex}", expected.algorithm().name());
        let part = work.join(format!("{name}.part"));
        let origin_path = work.join(format!("{name}.json"));
        let file = lock(&part, cancel)?;
        let length = file.metadata().map_err(disk_error(&part))?.len();
        Ok(Self {
            accepts_any: false,
            expected: expected.clone(),
            whole: work.join(name),
            part,
            origin_path,
            file,
            length,
            hasher: None,
        })
    }

    /// Returns the path of the complete file if an earlier fetch left it in `work` and its hash is
    /// still correct.
    pub(super) fn verified(&self, cancel: &AtomicBool) -> Result<Option<PathBuf>, FetchError> {
        let is_correct = self.whole.exists()
            && hash_path(self.expected.algorithm(), &self.whole, cancel)? == self.expected;
        Ok(is_correct.then(|| self.whole.clone()))
    }

    pub(super) fn length(&self) -> u64 {
        self.length
    }

    /// Returns the number of bytes that are already on disk, and their validator. Returns `None` if
    /// the bytes did not come from `url`, or if the download cannot be resumed.
    pub(super) fn resumable(&self, url: &str) -> Option<(u64, String)> {
        if self.length == 0 {
            return None;
        }
        let origin: Origin = serde_json::from_slice(&fs::read(&self.origin_path).ok()?).ok()?;
        (origin.url == url_hash(url)).then_some((self.length, origin.validator))
    }

    /// Prepares to append to the existing bytes.
    pub(super) fn resume(&mut self, cancel: &AtomicBool) -> Result<(), FetchError> {
        if self.hasher.is_none() {
            let mut hasher = Hasher::new(self.expected.algorithm());
            self.file.rewind().map_err(disk_error(&self.part))?;
            hash_file(&self.file, &self.part, &mut hasher, cancel)?;
            self.hasher = Some(hasher);
        }
        Ok(())
    }

    /// Discards the existing bytes, and prepares for a download from `url`.
    pub(super) fn restart(
        &mut self,
        url: &str,
        validator: Option<String>,
    ) -> Result<(), FetchError> {
        // The origin is removed first, so that it never describes bytes from another URL.
        self.forget_origin()?;
        self.file.set_len(0).and_then(|()| self.file.rewind()).map_err(disk_error(&self.part))?;
        self.length = 0;
        self.hasher = Some(Hasher::new(self.expected.algorithm()));
        if let Some(validator) = validator {
            let text = serde_json::to_vec(&Origin { url: url_hash(url), validator })
                .expect("two strings can always be serialized");
            fs::write(&self.origin_path, text).map_err(disk_error(&self.origin_path))?;
        }
        Ok(())
    }

    pub(super) fn append(&mut self, bytes: &[u8]) -> Result<(), FetchError> {
        self.file.write_all(bytes).map_err(disk_error(&self.part))?;
        self.hasher.as_mut().expect("resume() or restart() has been called").update(bytes);
        self.length += bytes.len() as u64;
        Ok(())
    }

    /// Replaces the existing bytes with a copy of a local file, which must not exceed `limit`
    /// bytes.
    pub(super) fn copy(
        &mut self,
        path: &Path,
        limit: u64,
        cancel: &AtomicBool,
    ) -> Result<(), FetchError> {
        let mut file = File::open(path).map_err(disk_error(path))?;
        let found = file.metadata().map_err(disk_error(path))?.len();
        if found > limit {
            let location = path.display().to_string();
            return Err(FetchError::TooLong { location, found: Some(found), limit });
        }
        self.restart("", None)?;
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            check_cancelled(cancel)?;
            match file.read(&mut chunk).map_err(disk_error(path))? {
                0 => return Ok(()),
                n => self.append(&chunk[..n])?,
            }
        }
    }

    /// Checks the hash. Discards the bytes if it is wrong.
    pub(super) fn verify(&mut self) -> Result<Verification, FetchError> {
        let found = self.hasher.take().expect("resume() or restart() has been called").finish();
        self.forget_origin()?;
        if found != self.expected && !self.accepts_any {
            self.file
                .set_len(0)
                .and_then(|()| self.file.rewind())
                .map_err(disk_error(&self.part))?;
            self.length = 0;
            return Ok(Verification::Mismatch(found));
        }
        platform::files::rename(&self.part, &self.whole).map_err(disk_error(&self.whole))?;
        Ok(Verification::Correct(self.whole.clone()))
    }

    /// Removes the file if it is empty, so that a failed fetch leaves nothing on disk.
    pub(super) fn close(self) {
        if self.length == 0 {
            let _ = fs::remove_file(&self.part);
            let _ = fs::remove_file(&self.origin_path);
        }
    }

    fn forget_origin(&self) -> Result<(), FetchError> {
        match fs::remove_file(&self.origin_path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(disk_error(&self.origin_path)(error))
            }
            _ => Ok(()),
        }
    }
}

/// Returns an error if the caller has cancelled the fetch.
pub(super) fn check_cancelled(cancel: &AtomicBool) -> Result<(), FetchError> {
    if cancel.load(Ordering::Relaxed) { Err(FetchError::Cancelled) } else { Ok(()) }
}

/// Adds `path` to an I/O error.
pub(super) fn disk_error(path: &Path) -> impl Fn(std::io::Error) -> FetchError + '_ {
    |source| FetchError::Disk { path: path.to_owned(), source }
}

fn url_hash(url: &str) -> String {
    blake3::hash(url.as_bytes()).to_hex().to_string()
}

/// Opens and locks the file at `path`. Waits while another fetch holds the lock.
fn lock(path: &Path, cancel: &AtomicBool) -> Result<File, FetchError> {
    loop {
        let mut options = OpenOptions::new();
        let file = options
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)
            .map_err(disk_error(path))?;
        loop {
            check_cancelled(cancel)?;
            match locks::try_lock(&file, Access::Exclusive) {
                Ok(()) => break,
                Err(fs::TryLockError::WouldBlock) => std::thread::sleep(POLL_INTERVAL),
                Err(fs::TryLockError::Error(error)) => return Err(disk_error(path)(error)),
            }
        }
        // The previous lock holder may have renamed or removed the file. In that case, the locked
        // file is no longer at `path`.
        if platform::files::is_named(&file, path).map_err(disk_error(path))? {
            return Ok(file);
        }
    }
}

fn hash_file(
    mut file: impl Read,
    path: &Path,
    hasher: &mut Hasher,
    cancel: &AtomicBool,
) -> Result<(), FetchError> {
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        check_cancelled(cancel)?;
        match file.read(&mut chunk).map_err(disk_error(path))? {
            0 => return Ok(()),
            n => hasher.update(&chunk[..n]),
        }
    }
}

pub(super) fn hash_path(
    algorithm: Algorithm,
    path: &Path,
    cancel: &AtomicBool,
) -> Result<Sri, FetchError> {
    let mut hasher = Hasher::new(algorithm);
    hash_file(File::open(path).map_err(disk_error(path))?, path, &mut hasher, cancel)?;
    Ok(hasher.finish())
}

pub(super) fn hash(algorithm: Algorithm, bytes: &[u8]) -> Sri {
    let mut hasher = Hasher::new(algorithm);
    hasher.update(bytes);
    hasher.finish()
}

/// State of one of the three hash functions.
#[derive(Debug)]
enum Hasher {
    Sha256(sha2::Sha256),
    Sha512(sha2::Sha512),
    Blake3(Box<blake3::Hasher>),
}

impl Hasher {
    fn new(algorithm: Algorithm) -> Self {
        match algorithm {
            // The result names SHA-256, so a single file never matches the hash of a module.
            Algorithm::Sha256 | Algorithm::GoModule => Self::Sha256(sha2::Sha256::new()),
            Algorithm::Sha512 => Self::Sha512(sha2::Sha512::new()),
            Algorithm::Blake3 => Self::Blake3(Box::default()),
        }
    }

    fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Sha256(hasher) => hasher.update(bytes),
            Self::Sha512(hasher) => hasher.update(bytes),
            Self::Blake3(hasher) => drop(hasher.update(bytes)),
        }
    }

    fn finish(self) -> Sri {
        let (algorithm, digest) = match self {
            Self::Sha256(hasher) => (Algorithm::Sha256, hasher.finalize().to_vec()),
            Self::Sha512(hasher) => (Algorithm::Sha512, hasher.finalize().to_vec()),
            Self::Blake3(hasher) => (Algorithm::Blake3, hasher.finalize().as_bytes().to_vec()),
        };
        Sri::new(algorithm, digest).expect("each algorithm returns digests of its own length")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static NEVER: AtomicBool = AtomicBool::new(false);

    #[test]
    fn interrupted_file_is_resumed_and_verified() {
        for sri in [
            "sha256-ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=",
            "sha512-3a81oZNherrMQXNJriBBMRLm+k6JqX6iCp7u5ktV05ohkpkqJ0/BqDa6PCOj/uu9RU1EI2Q86A4qmslPpUyknw==",
            "blake3-ZDezrDhGUTP/tjt1JzqNtUjFWEZdedsD/TWcbNW9nYU=",
        ] {
            let dir = tempfile::tempdir().unwrap();
            let mut partial = open(&dir, sri);
            partial.restart("http://a/", Some("\"1\"".into())).unwrap();
            partial.append(b"a").unwrap();
            drop(partial);

            let mut partial = open(&dir, sri);
            assert_eq!(partial.resumable("http://b/"), None);
            assert_eq!(partial.resumable("http://a/"), Some((1, "\"1\"".into())));
            partial.resume(&NEVER).unwrap();
            partial.append(b"bc").unwrap();
            let found = partial.verify().unwrap();
            match found {
                Verification::Correct(path) => assert_eq!(fs::read(path).unwrap(), b"abc"),
                Verification::Mismatch(other) => panic!("{other}"),
            }
            assert!(open(&dir, sri).verified(&NEVER).unwrap().is_some());
        }
    }

    #[test]
    fn wrong_file_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let sri = "sha256-ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=";
        let mut partial = open(&dir, sri);
        partial.restart("http://a/", Some("x".into())).unwrap();
        partial.append(b"abd").unwrap();
        let verification = partial.verify().unwrap();
        assert!(matches!(verification, Verification::Mismatch(found) if found.to_string() != sri));
        partial.close();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[test]
    fn damaged_file_is_not_reused() {
        let dir = tempfile::tempdir().unwrap();
        let partial = open(&dir, "sha256-ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=");
        fs::write(&partial.whole, "abd").unwrap();
        assert_eq!(partial.verified(&NEVER).unwrap(), None);
    }

    #[test]
    fn second_fetch_waits_for_lock() {
        let dir = tempfile::tempdir().unwrap();
        let sri = "sha256-ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=";
        let first = open(&dir, sri);
        let cancel = AtomicBool::new(true);
        let second = Partial::open(dir.path(), &sri.parse().unwrap(), &cancel);
        assert!(matches!(second, Err(FetchError::Cancelled)));
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| open(&dir, sri).length());
            std::thread::sleep(POLL_INTERVAL);
            first.close(); // Removes the locked file, so the waiting fetch must create a new one.
            assert_eq!(waiting.join().unwrap(), 0);
        });
        assert!(dir.path().read_dir().unwrap().count() == 1);
    }

    fn open(dir: &tempfile::TempDir, sri: &str) -> Partial {
        Partial::open(dir.path(), &sri.parse().unwrap(), &NEVER).unwrap()
    }
}
