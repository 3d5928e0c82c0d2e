//! A node's store, which contains archives and facts about builds. Decisions about trust
//! belong to the `trust` crate.
//!
//! ```text
//! archives   nars.rs      cas/ab/cdef….nar       named by their hash, never changed
//!            partial.rs   partial/cdef….part     downloads in progress, in pieces
//!            pack.rs      directory ─▶ archive   unpack.rs: archive ─▶ directory
//! facts      journal.rs   journal/00000001.log   appended, checksummed, synced
//!            index.rs     index/                 the location of each fact, in a sled database
//! opening    open.rs      one owner at a time; repairs the store after a crash
//!            layout.rs    version                the version of the directory
//! clients    backend.rs   journal and index: in this process, or through client.rs ─▶ serve.rs
//!            link.rs      finds the owner, and the next one    lock.rs: locks between processes
//! sharing    shared.rs    shared/                what other nodes may see
//! installed  roots.rs     profile/               archives that garbage collection keeps
//! upkeep     gc.rs, verify.rs, forget.rs, bundle.rs (export and import), usage.rs
//! tests      check.rs     the invariants of journal, index and heads
//! results    report.rs, notice.rs, error.rs, client_error.rs
//! ```
//!
//! Only one process at a time has the journal and the index open. This process is the *owner*. If
//! the owner serves the store ([`Store::serve`]), other processes running as the same user can open
//! it as *clients*. Clients have the same API as the owner. They access archives and
//! logs directly, as files, and request facts from the owner over a socket. If the owner exits,
//! one of the clients takes over ([`Store::join`]).
//!
//! Acknowledged data survives no matter when the process is killed. It also survives a power
//! failure, provided that the disk really stores what it reports as synced. Opening a store makes
//! all necessary repairs automatically, and reports them in [`Store::notices`].
//!
//! All functions block. They take `&self` and can be called from several threads. Archives are not
//! compressed, because they are read in place.
#![deny(unsafe_code)]

mod assembly;
mod backend;
mod bundle;
mod check;
mod client;
mod client_error;
#[doc(hidden)]
pub mod compressed;
#[doc(hidden)]
pub mod compression;
mod connections;
mod conversion;
#[doc(hidden)]
pub mod cores;
mod disk;
mod entries;
mod error;
mod fact;
mod facts;
#[doc(hidden)]
pub mod failed;
mod feeds;
mod forget;
mod gc;
mod home;
mod index;
mod index_update;
mod journal;
mod layout;
mod link;
mod lock;
mod map;
mod marks;
mod nars;
mod notice;
mod open;
mod pack;
mod partial;
#[cfg(test)]
mod power;
mod report;
#[doc(hidden)]
pub mod retention;
pub mod roots;
mod serve;
#[doc(hidden)]
pub mod shared;
mod signed_heads;
pub mod socket;
mod unpack;
mod usage;
mod verify;
mod wire;

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Mutex,
};

use protocol::id::{ActionId, NarHash};

use self::home::Home;

pub use self::{
    assembly::Assembly,
    bundle::{ExportError, ExportSummary, ImportError, ImportSummary},
    client_error::{ConnectError, Fault, RemoteError, ServedError},
    connections::CLIENTS_MAX,
    conversion::Conversion,
    disk::DiskError,
    error::{AppendSignedError, IngestError, LookupError, OpenError, RecordError},
    fact::{
        FACT_BYTES_MAX, Fact, PIN_NAME_BYTES_MAX, PIN_NARS_MAX, PinError, Realisation, check_pin,
    },
    index::IndexError,
    journal::{AppendError, RecordReadError},
    layout::Layout,
    link::StoreEvent,
    lock::{FileLock, WorkLock, work_notes},
    nars::{
        AddArchiveError, AddedArchive, Archive, ArchiveError, GetError, PARALLEL_HASH_BYTES_MIN,
        hash_bytes,
    },
    notice::{Notice, RebuildReason},
    open::create_home,
    pack::{HashingWriter, PackError, PackStats, pack},
    partial::{PARTIAL_BYTES_MAX, Partial},
    report::{
        ArchiveInfo, Area, DamagedNar, GcOptions, GcReport, Kept, NarFault, PrefixMatch,
        VerifyReport,
    },
    serve::{ServeError, Service},
    shared::count_shared_actions,
    unpack::{UnpackError, UnpackStats, unpack},
    usage::Usage,
};
#[doc(hidden)]
pub use conversion::DosLines;

/// An open store. Until this value is dropped, this process is either the owner of the store or a
/// client of the owner.
pub struct Store {
    home: Home,
    notices: Vec<Notice>,
    backend: backend::Backend,
    /// Locked while an archive is being added or removed. During garbage collection, contains the
    /// archives added since the collection started, which must be kept.
    added_during_gc: Mutex<Option<BTreeSet<NarHash>>>,
    /// Held during garbage collection.
    gc_lock: Mutex<()>,
    /// Directories in `cas/` whose names are known to be durable.
    durable_dirs: Mutex<BTreeSet<PathBuf>>,
}

impl Store {
    /// Returns the repairs that were made when the store was opened.
    pub fn notices(&self) -> &[Notice] {
        &self.notices
    }

    /// Returns `true` if this process is a client rather than the store's permanent owner.
    pub fn is_client(&self) -> bool {
        matches!(self.backend, backend::Backend::Remote(_))
    }

    /// Returns the store's directory.
    pub fn home(&self) -> &Path {
        &self.home.root
    }

    /// Creates a file in `tmp/`, for [`Store::add_archive_file`] or as scratch space.
    pub fn temp(&self) -> io::Result<tempfile::NamedTempFile> {
        tempfile::Builder::new().prefix("file-").tempfile_in(&self.home.tmp)
    }

    /// Creates a directory in `tmp/`.
    pub fn temp_dir(&self) -> io::Result<tempfile::TempDir> {
        tempfile::Builder::new().prefix("dir-").tempdir_in(&self.home.tmp)
    }

    /// Returns the directory in which a node keeps the feeds of unknown keys. No other process uses
    /// this directory.
    pub fn unknown_feeds_dir(&self) -> &Path {
        &self.home.unknown_feeds
    }

    /// Returns the log path for an action's latest execution. The file may not exist.
    pub fn log_path(&self, id: &ActionId) -> PathBuf {
        self.home.log(id)
    }

    /// Creates an empty log for an action. Logs are not synced, so a crash may truncate them.
    pub fn create_log(&self, id: &ActionId) -> io::Result<File> {
        let path = self.log_path(id);
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent)?;
        }
        File::create(path)
    }
}
