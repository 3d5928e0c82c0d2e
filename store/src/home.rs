//! The paths in a store.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use protocol::id::{ActionId, NarHash};

/// The paths of the files and directories in a store.
#[derive(Debug, Clone)]
pub(crate) struct Home {
    pub(crate) root: PathBuf,
    pub(crate) cas: PathBuf,
    pub(crate) compressed: PathBuf,
    pub(crate) journal: PathBuf,
    pub(crate) index: PathBuf,
    pub(crate) logs: PathBuf,
    pub(crate) tmp: PathBuf,
    pub(crate) partial: PathBuf,
    pub(crate) unknown_feeds: PathBuf,
    pub(crate) quarantine: PathBuf,
    pub(crate) shared: PathBuf,
    pub(crate) heads: PathBuf,
    pub(crate) running: PathBuf,
    /// The directory that contains `index`, if that is not `root`.
    _temporary: Option<Arc<tempfile::TempDir>>,
}

impl Home {
    pub(crate) fn new(root: &Path) -> Self {
        let path = |name| root.join(name);
        Self {
            root: root.to_owned(),
            cas: path("cas"),
            compressed: path("compressed"),
            journal: path("journal"),
            index: path("index"),
            logs: path("logs"),
            tmp: path("tmp"),
            partial: path("partial"),
            unknown_feeds: path("unknown"),
            quarantine: path("quarantine"),
            shared: path("shared"),
            heads: path("heads"),
            running: path("running"),
            _temporary: None,
        }
    }

    /// Moves the index's path to a temporary directory, which is in memory if possible.
    pub(crate) fn with_temporary_index(self) -> Option<Self> {
        let dir = platform::files::temporary_in_memory("assize-index-").ok()?;
        Some(Self { index: dir.path().join("index"), _temporary: Some(Arc::new(dir)), ..self })
    }

    /// Returns the path at which a copy of the index's progress marker is stored. The copy is
    /// written when the index is synced and closed.
    pub(crate) fn synced_mark(&self) -> PathBuf {
        self.index.with_extension("synced")
    }

    /// Returns the path to which an unusable index is moved before it is removed.
    pub(crate) fn discarded_index(&self) -> PathBuf {
        self.index.with_extension("discarded")
    }

    /// Discards an index that failed, so that it is rebuilt when the store is next opened. After a
    /// failure, sled may have written a batch's progress marker without the rest of the batch.
    /// The directory is renamed, because that works even on a full disk and does not disturb a
    /// process that has the index open.
    pub(crate) fn discard_failed_index(&self) {
        // If this also fails, the corruption is detected when the index is next opened or used.
        let _ = platform::files::rename_at_once(&self.index, self.discarded_index())
            .or_else(|_| std::fs::create_dir(self.discarded_index()));
    }

    /// Returns the path of the socket on which the owner serves its clients.
    pub(crate) fn socket(&self) -> PathBuf {
        self.root.join("store.sock")
    }

    /// Returns the path of the file that the owner has locked.
    pub(crate) fn owner_lock(&self) -> PathBuf {
        self.root.join("lock")
    }

    /// Returns the path of the file that a node locks while it waits to become the owner.
    pub(crate) fn takeover_lock(&self) -> PathBuf {
        self.root.join("takeover.lock")
    }

    /// Returns the path of the lock file that marks the store as in use. A process holds a shared
    /// lock on this file for as long as the process may need unpinned archives or files in `tmp/`.
    pub(crate) fn clients_lock(&self) -> PathBuf {
        self.root.join("clients.lock")
    }

    pub(crate) fn nar(&self, hash: &NarHash) -> PathBuf {
        two_levels(&self.cas, &hash.to_hex(), "nar")
    }

    pub(crate) fn log(&self, id: &ActionId) -> PathBuf {
        two_levels(&self.logs, &id.to_hex(), "log")
    }
}

/// Returns the path `ab/cdef….suffix` in `dir`. Distributing the files over 256 directories keeps
/// each directory small.
fn two_levels(dir: &Path, hex: &str, suffix: &str) -> PathBuf {
    let (first, rest) = hex.split_at(2);
    dir.join(first).join(format!("{rest}.{suffix}"))
}
