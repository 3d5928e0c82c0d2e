//! Error types for functions that need the journal and the index. Both the owner and its clients
//! return them.

use std::path::PathBuf;

use protocol::{encode::DecodeError, feed::FeedError, id::ActionId, statement::SignError};

use crate::{
    client_error::{ConnectError, ServedError},
    disk::DiskError,
    fact::PinError,
    index::IndexError,
    journal::{AppendError, RecordReadError},
};

/// An error that can occur while opening or repairing a store.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process has the store open, and the caller chose not to wait.
    #[error("the store is in use{}", pid.map(|pid| format!(" by process {pid}")).unwrap_or_default())]
    Busy {
        /// The id of the process that has the store open, if known.
        pid: Option<u32>,
    },
    #[error("the store `{}` belongs to {owner}", path.display())]
    Foreign {
        path: PathBuf,
        /// The name of the user who owns the directory.
        owner: String,
    },
    /// Other users could write to the directory, so its content cannot be trusted.
    #[error("other users can write to the store `{}` (mode {mode:o}, not 700)", path.display())]
    Writable { path: PathBuf, mode: u32 },
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// Neither the existing index nor a new one can be opened.
    #[error("cannot open the index")]
    Index(#[from] IndexError),
    /// The owner accepts clients, but refused the connection from this process.
    #[error("cannot connect to the process that has the store open")]
    Connect(#[from] ConnectError),
    /// The owner did not carry out a request, or did not confirm that it had done so.
    #[error(transparent)]
    Served(#[from] ServedError),
}

/// An error that can occur while recording facts.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    /// The realisation's action has not been recorded.
    #[error("{action} must be recorded before its result")]
    ActionMissing { action: ActionId },
    /// The fact is invalid: for example, it exceeds a limit or has no outputs.
    #[error("invalid fact")]
    Refused(#[source] DecodeError),
    #[error(transparent)]
    Pin(#[from] PinError),
    /// The journal could not be written. The fact is not recorded.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// A signed head could not be written.
    #[error(transparent)]
    Disk(#[from] crate::DiskError),
    /// The index failed before the fact was recorded.
    #[error("nothing was recorded because the index failed; reopen the store to rebuild it")]
    Index(#[from] IndexError),
    /// The fact is recorded, but cannot be found until the store is reopened or [`Store::reindex`]
    /// is called. This can also affect facts that were recorded shortly before, although no error
    /// was returned for them.
    #[error("the fact was recorded, but the index failed; reopen the store to rebuild it")]
    Unindexed(#[source] IndexError),
    /// The owner did not record the fact, or did not confirm that it was recorded.
    #[error(transparent)]
    Served(#[from] ServedError),
}

/// An error that can occur while reading from the store.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    /// The index failed, either during this lookup or while applying earlier facts. No facts are
    /// lost, because the index is rebuilt when the store is next opened.
    #[error(transparent)]
    Index(#[from] IndexError),
    /// The journal is corrupted or unreadable at the location of the fact.
    #[error(transparent)]
    Journal(#[from] RecordReadError),
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The owner did not answer the request.
    #[error(transparent)]
    Served(#[from] ServedError),
    /// Other processes are using the store, and garbage collection could remove archives that they
    /// need.
    #[error("other processes are using the store")]
    InUse,
}

/// An error that can occur while adding evidence.
#[derive(Debug, thiserror::Error)]
pub enum IngestError {
    #[error(transparent)]
    Lookup(#[from] LookupError),
    #[error(transparent)]
    Record(#[from] RecordError),
}

/// An error that can occur while signing and appending this machine's statements.
#[derive(Debug, thiserror::Error)]
pub enum AppendSignedError {
    /// The feed has ended, so no more statements can be appended.
    #[error(transparent)]
    Feed(#[from] FeedError),
    /// The statement is not valid.
    #[error(transparent)]
    Sign(#[from] SignError),
    #[error(transparent)]
    Ingest(#[from] IngestError),
}
