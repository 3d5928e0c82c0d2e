//! The secret keys on disk. They are created on first use, and only their owner can read them.
//!
//! ```text
//! keys/attester             the attester's key (file.rs, agent.rs); mode 0600
//! keys/confirmed.json       the permission to continue its feed (doubt.rs)
//! keys/admin                the key of a group's admin, under a passphrase
//! keys/node                 the node's key
//! keys/attester.next        the attester's next key, during a succession
//! keys/retired/<attester>   the attester's earlier keys
//! ```
//!
//! The keys are in the store's directory, because a key must not be used without its feed. Without
//! the feed, the key could sign a second statement with the same sequence number, and would lose
//! all its votes (SPEC §10.6).

mod agent;
mod doubt;
mod file;

use std::{
    fs::{self, File},
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use local::document;
use protocol::{
    format::Format,
    key::{AttesterKey, SecretError, SigningKey},
};

pub use self::{
    doubt::Doubt,
    file::{FormatError, KeyFile},
};

const FORMAT: Format = Format { name: "key", version: 1 };

/// Maximum size of a key file in bytes.
pub const FILE_BYTES_MAX: u64 = 16 << 10;

/// An error that can occur while working with a key file.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    #[error("cannot {what} `{path}`")]
    Io {
        /// The failed operation, as a verb.
        what: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("the key `{path}` can be read by other users (mode {mode:o}, not 600)")]
    Exposed { path: PathBuf, mode: u32 },
    #[error("the key `{path}` is not a regular file that belongs to this user")]
    Foreign { path: PathBuf },
    #[error("`{path}` does not contain a valid key")]
    Content {
        path: PathBuf,
        #[source]
        source: FormatError,
    },
    /// A key already exists. Keys are never overwritten.
    #[error("`{path}` already exists and contains the key {attester}")]
    Exists { path: PathBuf, attester: AttesterKey },
    #[error("wrong passphrase for {attester}")]
    WrongPassphrase { attester: AttesterKey },
    #[error("the passphrase is empty")]
    EmptyPassphrase,
    #[error("cannot get random numbers from the system: {0}")]
    Random(getrandom::Error),
}

/// The directory that holds the secret keys.
#[derive(Debug, Clone)]
pub struct Keys {
    dir: PathBuf,
}

impl Keys {
    /// Returns the keys of the store in `home`.
    pub fn new(home: &Path) -> Self {
        Self { dir: home.join("keys") }
    }

    /// Returns the path of the attester's key.
    pub fn path(&self) -> PathBuf {
        self.dir.join("attester")
    }

    fn successor_path(&self) -> PathBuf {
        self.dir.join("attester.next")
    }

    /// Returns the attester's key, or `None` if it has not been created yet.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is invalid, or if other users can read it.
    pub fn load(&self) -> Result<Option<KeyFile>, KeyFileError> {
        read(&self.path())
    }

    /// Returns the attester's public key, or `None` if it has not been created yet.
    pub fn attester(&self) -> Result<Option<AttesterKey>, KeyFileError> {
        Ok(self.load()?.map(|key| key.attester()))
    }

    /// Returns the attester's key, creating it if it does not exist. The second value is `true`
    /// if the key was created.
    pub fn load_or_create(&self) -> Result<(KeyFile, bool), KeyFileError> {
        if let Some(key) = self.load()? {
            return Ok((key, false));
        }
        let key = KeyFile::generate()?;
        match self.create(&key, None) {
            // Another process has created the key in the meantime.
            Err(KeyFileError::Exists { .. }) => self.load_or_create(),
            result => result.map(|()| (key, true)),
        }
    }

    /// Stores `key` as the attester's key.
    ///
    /// # Errors
    ///
    /// Returns [`KeyFileError::Exists`] if a key already exists, even if it is the same one.
    pub fn create(&self, key: &KeyFile, doubt: Option<Doubt>) -> Result<(), KeyFileError> {
        let _lock = self.lock()?;
        self.check_absent()?;
        self.replace_key(doubt, || write(&self.path(), &key.to_text()))
    }

    /// Returns [`KeyFileError::Exists`] if the attester's key exists.
    pub fn check_absent(&self) -> Result<(), KeyFileError> {
        self.attester()?
            .map_or(Ok(()), |attester| Err(KeyFileError::Exists { path: self.path(), attester }))
    }

    /// Replaces the attester's key with another form of the same key.
    pub fn convert(
        &self,
        convert: impl FnOnce(KeyFile) -> Result<KeyFile, KeyFileError>,
    ) -> Result<(), KeyFileError> {
        let _lock = self.lock()?;
        let Some(key) = self.load()? else { return Ok(()) };
        let text = convert(key)?.to_text();
        self.replace_key(self.read_doubt()?, || write(&self.path(), &text))
    }

    /// Stores the attester's key in a form that release 0.1.0 cannot read. That release skips a
    /// release statement in its own feed, and would sign the same entry again.
    pub fn use_openssh_form(&self) -> Result<(), KeyFileError> {
        let _lock = self.lock()?;
        let Some(KeyFile::Plain(key)) = self.load()? else { return Ok(()) };
        self.replace_key(self.read_doubt()?, || write(&self.path(), &file::openssh_text(&key)))
    }

    /// Encrypts the attester's key. Also encrypts the attester's earlier keys, because an attacker
    /// who stole them could invalidate the current key's vote.
    pub fn encrypt(&self, passphrase: &[u8]) -> Result<(), KeyFileError> {
        for path in self.list_retired()? {
            if let Some(key @ KeyFile::Plain(_)) = read(&path)? {
                write(&path, &key.encrypt(passphrase)?.to_text())?;
            }
        }
        self.convert(|key| key.encrypt(passphrase))
    }

    /// Returns the paths of the attester's earlier keys. If their directory cannot be read, only
    /// the log says so.
    pub fn retired(&self) -> impl Iterator<Item = PathBuf> {
        let paths = self.list_retired().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot list the earlier keys");
            Vec::new()
        });
        paths.into_iter()
    }

    fn list_retired(&self) -> Result<Vec<PathBuf>, KeyFileError> {
        let directory = self.dir.join("retired");
        let entries = match fs::read_dir(&directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(io("read", &directory))?,
        };

        let mut paths = Vec::new();
        for entry in entries {
            let entry = entry.map_err(io("read", &directory))?;
            // A crash may leave a temporary file.
            if !entry.file_name().as_encoded_bytes().starts_with(b".") {
                paths.push(entry.path());
            }
        }
        Ok(paths)
    }

    /// Returns the attester's current and earlier public keys.
    pub fn attesters(&self) -> Result<Vec<AttesterKey>, KeyFileError> {
        Ok(self.current_and_retired()?.iter().map(KeyFile::attester).collect())
    }

    /// Returns the attester's earlier keys, and then the current one.
    #[doc(hidden)]
    pub fn current_and_retired(&self) -> Result<Vec<KeyFile>, KeyFileError> {
        let paths = self.list_retired()?.into_iter().chain([self.path()]);
        paths.filter_map(|path| read(&path).transpose()).collect()
    }

    /// Returns the path of the admin's key.
    #[doc(hidden)]
    pub fn admin_path(&self) -> PathBuf {
        self.dir.join("admin")
    }

    /// Returns the key that signs only the versions of a group, if the store has one.
    #[doc(hidden)]
    pub fn admin(&self) -> Result<Option<KeyFile>, KeyFileError> {
        read(&self.admin_path())
    }

    /// Creates the admin's key, unless it exists. It has no feed, so copies of it are harmless.
    #[doc(hidden)]
    pub fn create_admin(&self, passphrase: &[u8]) -> Result<(), KeyFileError> {
        let _lock = self.lock()?;
        if self.admin()?.is_some() {
            return Ok(());
        }
        write(&self.admin_path(), &KeyFile::generate()?.encrypt(passphrase)?.to_text())
    }

    /// Returns the path of the node's key.
    pub fn node_path(&self) -> PathBuf {
        self.dir.join("node")
    }

    /// Returns `true` if the node's key exists, which means that a node has been started before.
    pub fn has_node(&self) -> bool {
        self.node_path().exists()
    }

    /// Returns the node's key, creating it if it does not exist. The key identifies the node in
    /// the network, and does not sign statements.
    pub fn node(&self) -> Result<SigningKey, KeyFileError> {
        let path = self.node_path();
        let _lock = self.lock()?;
        if !path.exists() {
            // A reboot before the network is first used casts no doubt on the feed.
            self.write_doubt(self.read_doubt()?)?;
            write(&path, &KeyFile::generate()?.to_text())?;
        }
        match read(&path)? {
            Some(KeyFile::Plain(key)) => Ok(*key),
            _ => Err(KeyFileError::Content { path, source: SecretError::Shape.into() }),
        }
    }

    /// Stores the attester's next key, separately from the current one. This overwrites any next
    /// key left by an earlier attempt, so this function must not be called once a succession has
    /// been signed.
    pub fn prepare_successor(&self, key: &KeyFile) -> Result<(), KeyFileError> {
        write(&self.successor_path(), &key.to_text())
    }

    /// Returns the attester's next key, or `None` if no succession has begun.
    pub fn successor(&self) -> Result<Option<KeyFile>, KeyFileError> {
        read(&self.successor_path())
    }

    /// Keeps other processes from rotating the key until the returned file is dropped.
    pub fn lock_rotation(&self) -> Result<File, KeyFileError> {
        let path = self.dir.join("rotation.lock");
        platform::locks::create_and_hold(&path).map_err(io("lock", &path))
    }

    /// Replaces the attester's key with the next one. The old key is kept in `retired/`.
    ///
    /// # Errors
    ///
    /// After an error, this function can be called again if the next key still exists.
    pub fn succeed(&self) -> Result<(), KeyFileError> {
        let _lock = self.lock()?;
        if let Some(old) = self.load()? {
            let retired = self.dir.join("retired");
            directory(&retired)?;
            let name = data_encoding::HEXLOWER.encode(old.attester().as_bytes());
            write(&retired.join(name), &old.to_text())?;
        }
        let next = self.successor_path();
        self.replace_key(None, || {
            platform::files::rename(&next, self.path()).map_err(io("rename", &next))
        })
    }

    /// Creates the directory, and keeps other processes from changing it until the returned file is
    /// dropped.
    fn lock(&self) -> Result<File, KeyFileError> {
        directory(&self.dir)?;
        platform::locks::hold(&self.dir).map_err(io("lock", &self.dir))
    }
}

fn write(path: &Path, text: &str) -> Result<(), KeyFileError> {
    document::write(path, text.as_bytes()).map_err(io("write", path))
}

fn random_bytes<const N: usize>() -> Result<[u8; N], KeyFileError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(KeyFileError::Random)?;
    Ok(bytes)
}

fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> KeyFileError {
    let path = path.to_owned();
    move |source| KeyFileError::Io { what, path, source }
}

fn directory(dir: &Path) -> Result<(), KeyFileError> {
    platform::files::private_directory().recursive(true).create(dir).map_err(io("create", dir))
}

fn read(path: &Path) -> Result<Option<KeyFile>, KeyFileError> {
    let file = match platform::files::open_no_follow(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.map_err(io("read", path))?,
    };
    let metadata = file.metadata().map_err(io("read", path))?;
    let exposure = platform::files::exposure(&metadata);
    if !metadata.is_file()
        || exposure.foreign_owner.is_some() && !platform::files::is_administrator()
    {
        return Err(KeyFileError::Foreign { path: path.into() });
    }
    if exposure.is_accessible {
        return Err(KeyFileError::Exposed { path: path.into(), mode: exposure.mode });
    }
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes).map_err(io("read", path))?;
    let text = protocol::text::decode_lossy(&bytes);
    FORMAT.check_label(text.as_bytes()).map_err(|error| io("read", path)(error.into()))?;
    match KeyFile::parse(&text) {
        Ok(key) => Ok(Some(key)),
        Err(source) => Err(KeyFileError::Content { path: path.into(), source }),
    }
}

#[cfg(test)]
mod tests {
    use std::{assert_matches, os::unix::fs::PermissionsExt as _};

    use super::*;

    #[test]
    fn existing_key_is_never_replaced() {
        let home = tempfile::tempdir().unwrap();
        let keys = Keys::new(home.path());
        assert!(keys.load().unwrap().is_none());
        let (key, made) = keys.load_or_create().unwrap();
        assert!(made);
        let (again, made) = keys.load_or_create().unwrap();
        assert!(!made && again.attester() == key.attester());
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&keys.path()), mode(&home.path().join("keys"))), (0o600, 0o700));
        assert_matches!(
            keys.create(&KeyFile::generate().unwrap(), None),
            Err(KeyFileError::Exists { .. })
        );
        assert_eq!(keys.load().unwrap().unwrap().attester(), key.attester());
    }

    #[test]
    fn invalid_key_file_is_refused() {
        let home = tempfile::tempdir().unwrap();
        let keys = Keys::new(home.path());
        keys.load_or_create().unwrap();
        let path = keys.path();
        let text = fs::read_to_string(&path).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        assert_matches!(keys.load(), Err(KeyFileError::Exposed { mode: 0o640, .. }));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        for bad in ["", "secret:", &text[1..], &text.replace(text.chars().nth(20).unwrap(), "_")] {
            fs::write(&path, bad).unwrap();
            assert_matches!(keys.load(), Err(KeyFileError::Content { .. }), "{bad:?}");
        }
        fs::remove_file(&path).unwrap();
        std::os::unix::fs::symlink("/dev/zero", &path).unwrap();
        assert_matches!(keys.load(), Err(KeyFileError::Io { .. }));
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        assert_matches!(keys.load(), Err(KeyFileError::Foreign { .. }));
    }

    #[test]
    fn unreadable_earlier_keys_stop_encryption() {
        let home = tempfile::tempdir().unwrap();
        let keys = Keys::new(home.path());
        keys.load_or_create().unwrap();
        fs::write(home.path().join("keys/retired"), "no directory").unwrap();

        assert_matches!(keys.encrypt(b"secret"), Err(KeyFileError::Io { .. }));
        assert_matches!(keys.attesters(), Err(KeyFileError::Io { .. }));
    }

    /// Checks that a succession can be resumed after an interruption at any step.
    #[test]
    fn interrupted_succession_is_completed() {
        let home = tempfile::tempdir().unwrap();
        let keys = Keys::new(home.path());
        let (old, _) = keys.load_or_create().unwrap();
        let new = KeyFile::generate().unwrap();
        keys.prepare_successor(&new).unwrap();
        // This is the state between the two writes in `succeed`.
        let retired = home.path().join("keys/retired");
        directory(&retired).unwrap();
        let name = data_encoding::HEXLOWER.encode(old.attester().as_bytes());
        write(&retired.join(name), &old.to_text()).unwrap();
        keys.succeed().unwrap();
        assert_eq!(keys.load().unwrap().unwrap().attester(), new.attester());
        assert!(keys.successor().unwrap().is_none());
        assert_eq!(fs::read_dir(&retired).unwrap().count(), 1);
    }
}
