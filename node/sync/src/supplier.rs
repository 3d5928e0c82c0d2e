//! The sources of other people's statements and archives: mirrors, and the peers of a node. Both
//! check everything against a signature or a hash before it enters the store.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use attest::feed_checkpoint::Tail;
use futures::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};
use local::cache::Cache;
use mirror::{Mirrors, Wanted};
use net::{
    control::{ControlError, NodeClient},
    driver::DownloadState,
    handle::Handle,
    query::Unavailable,
};
use protocol::{id::NarHash, limits::PIECE_BYTES, output::Output, sri::Sri};
use replication::DownloadError;
use store::{IngestError, Store};

use crate::state::Bases;

/// Maximum number of concurrent downloads.
#[doc(hidden)]
pub const DOWNLOADS_MAX: usize = 8;

/// Maximum time to wait for statements from peers.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);

/// A failure on this machine.
#[derive(Debug, thiserror::Error)]
pub enum UpdateError {
    #[error(transparent)]
    Node(#[from] ControlError),
    #[error(transparent)]
    Store(#[from] IngestError),
}

/// The result of a download. The outer error means that this machine's node has failed.
pub type Downloaded = Result<Result<(), DownloadError>, ControlError>;

/// Receives the number of bytes so far.
pub type Progress<'p> = &'p (dyn Fn(u64) + Sync);

pub trait Supplier: Send + Sync {
    /// Adds the voters' new statements to the store. Returns `false` if some are still on the way.
    fn statements(&self) -> BoxFuture<'_, Result<bool, UpdateError>>;

    /// Adds an archive to the store.
    fn archive<'s>(&'s self, archive: Output, progress: Progress<'s>) -> BoxFuture<'s, Downloaded>;
}

impl Supplier for NodeClient {
    fn statements(&self) -> BoxFuture<'_, Result<bool, UpdateError>> {
        Box::pin(async { Ok(self.wait_for_sync(SYNC_TIMEOUT).await?) })
    }

    fn archive<'s>(
        &'s self,
        Output { nar, size }: Output,
        progress: Progress<'s>,
    ) -> BoxFuture<'s, Downloaded> {
        let step = move |state| {
            if let DownloadState::Running { received: pieces, .. } = state {
                progress(pieces.saturating_mul(PIECE_BYTES));
            }
        };
        Box::pin(async move {
            Ok(match self.download(nar, size, step).await? {
                DownloadState::Failed { reason } => Err(reason),
                DownloadState::Done | DownloadState::Running { .. } => Ok(()),
            })
        })
    }
}

/// The peers of a node, which also says why a download has failed.
pub(crate) struct Explained {
    pub(crate) node: NodeClient,
    pub(crate) handle: Handle,
    pub(crate) bases: Bases,
}

impl Supplier for Explained {
    fn statements(&self) -> BoxFuture<'_, Result<bool, UpdateError>> {
        self.node.statements()
    }

    fn archive<'s>(&'s self, archive: Output, progress: Progress<'s>) -> BoxFuture<'s, Downloaded> {
        Box::pin(async move {
            if let Some(base) = self.bases.get(&archive.nar) {
                self.handle.suggest_base(archive.nar, base).await;
            }

            let result = self.node.archive(archive, progress).await?;
            if result == Err(DownloadError::NotFound)
                && let Some(shortage) = self.handle.shortage(archive.nar).await
            {
                return Err(ControlError::Socket(
                    Unavailable { nar: archive.nar, shortage }.into(),
                ));
            }
            Ok(result)
        })
    }
}

/// Mirrors, and the feeds that they are asked for.
#[derive(Clone)]
pub(crate) struct Mirrored {
    pub(crate) mirrors: Arc<Mirrors>,
    pub(crate) store: Arc<Store>,
    pub(crate) cache: Cache,
    pub(crate) wanted: Wanted,
    pub(crate) bases: Bases,
}

impl Mirrored {
    /// Adds new statements to the store. With `is_brief`, skips long feeds, and returns their ends.
    pub(crate) async fn update(&self, is_brief: bool) -> Result<Vec<Tail>, UpdateError> {
        let Self { mirrors, store, cache, wanted, .. } = self.clone();
        Ok(on_thread(move || mirrors.update_or_skip(&store, &cache, wanted, is_brief)).await?)
    }
}

impl Supplier for Mirrored {
    fn statements(&self) -> BoxFuture<'_, Result<bool, UpdateError>> {
        Box::pin(async { self.update(false).await.map(|_| true) })
    }

    fn archive<'s>(&'s self, archive: Output, progress: Progress<'s>) -> BoxFuture<'s, Downloaded> {
        let archives = MirrorArchives { mirrors: self.mirrors.clone(), store: self.store.clone() };
        Box::pin(archives.download(archive, self.bases.get(&archive.nar), progress))
    }
}

/// Mirrors that are asked for no feeds.
#[doc(hidden)]
#[derive(Clone)]
pub struct MirrorArchives {
    pub mirrors: Arc<Mirrors>,
    pub store: Arc<Store>,
}

impl Supplier for MirrorArchives {
    fn statements(&self) -> BoxFuture<'_, Result<bool, UpdateError>> {
        Box::pin(async { Ok(true) })
    }

    fn archive<'s>(&'s self, archive: Output, progress: Progress<'s>) -> BoxFuture<'s, Downloaded> {
        Box::pin(self.clone().download(archive, None, progress))
    }
}

impl MirrorArchives {
    async fn download(
        self,
        archive: Output,
        base: Option<NarHash>,
        progress: Progress<'_>,
    ) -> Downloaded {
        let Self { mirrors, store } = self;
        let (sender, mut bytes) = tokio::sync::watch::channel(0);
        let work = on_thread(move || {
            let progress = |done| _ = sender.send(done);
            if let Some(base) = base
                && mirrors.patch(&store, archive, &base, &progress)?
            {
                return Ok(true);
            }
            mirrors.archive(&store, archive, &progress)
        });

        let forward = async {
            while bytes.changed().await.is_ok() {
                progress(*bytes.borrow_and_update());
            }
        };
        Ok(match tokio::join!(work, forward).0 {
            Ok(true) => Ok(()),
            Ok(false) => Err(DownloadError::NotFound),
            Err(_) => Err(DownloadError::Disk),
        })
    }
}

#[doc(hidden)]
pub async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let ended = tokio::task::spawn_blocking(work).await;
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()))
}

/// Suppliers in the order in which they are asked.
#[derive(Clone, Default)]
pub struct Suppliers(pub Vec<Arc<dyn Supplier>>);

impl From<Option<&NodeClient>> for Suppliers {
    fn from(node: Option<&NodeClient>) -> Self {
        Self(Vec::from_iter(node.map(|node| Arc::new(node.clone()) as _)))
    }
}

impl Suppliers {
    /// Downloads archives of the given sizes. `progress` receives the number of bytes so far and
    /// the total size. After an error, completed downloads stay in the store.
    pub async fn download(
        &self,
        missing: &BTreeMap<NarHash, u64>,
        progress: impl Fn(u64, u64),
    ) -> Result<(), SubstituteError> {
        // The channel lets `progress` stay on this task.
        let (sender, mut changes) = tokio::sync::watch::channel(0);
        let received = Mutex::new(BTreeMap::new());
        let work = async move {
            let report = &|nar, bytes| {
                let mut received = received.lock().unwrap_or_else(PoisonError::into_inner);
                received.insert(nar, bytes);
                sender.send_replace(total(&received));
            };
            let one = |(nar, size): (NarHash, u64)| async move {
                self.archive(Output { nar, size }, &|bytes| report(nar, bytes.min(size))).await
            };
            stream::iter(missing.clone())
                .map(one)
                .buffer_unordered(DOWNLOADS_MAX)
                .try_collect()
                .await
        };
        let forward = async {
            while changes.changed().await.is_ok() {
                progress(*changes.borrow_and_update(), total(missing));
            }
        };
        tokio::join!(work, forward).0
    }

    async fn archive(
        &self,
        archive: Output,
        progress: Progress<'_>,
    ) -> Result<(), SubstituteError> {
        let mut error = SubstituteError::NoNode;
        for supplier in &self.0 {
            error = match supplier.archive(archive, progress).await {
                Ok(Ok(())) => {
                    progress(archive.size);
                    return Ok(());
                }
                // An earlier supplier may have the archive, so it is not absent.
                Ok(Err(DownloadError::NotFound)) if matches!(error, SubstituteError::Node(_)) => {
                    error
                }
                Ok(Err(why)) => SubstituteError::DownloadFailed { nar: archive.nar, why },
                Err(failure) => failure.into(),
            };
        }
        Err(error)
    }
}

/// An error that can occur while downloading.
#[derive(Debug, thiserror::Error)]
pub enum SubstituteError {
    #[error(transparent)]
    Node(#[from] ControlError),
    #[error("no node is running, so there are no peers to ask")]
    NoNode,
    #[error("cannot download {nar}: {}", describe(*why))]
    DownloadFailed { nar: NarHash, why: DownloadError },
    #[error("other builders agree on {nar}, which is not the file with the hash {wanted}")]
    Other {
        /// The archive that other builders agree on.
        nar: NarHash,
        /// The expected hash of the file, from the derivation.
        wanted: Sri,
    },
    #[error(transparent)]
    Read(#[from] store::GetError),
}

fn describe(why: DownloadError) -> &'static str {
    match why {
        DownloadError::NotFound => "the archive is absent: no reachable peer or mirror has it",
        DownloadError::Disk => "the disk is full or has failed",
        DownloadError::Corrupt => {
            "the received data is not a valid archive, or was corrupted on disk"
        }
        DownloadError::TooMany => "the node is already downloading too many archives",
    }
}

/// Returns the sum of the sizes, or `u64::MAX` if it overflows. Attesters can claim any size.
pub fn total(sizes: &BTreeMap<NarHash, u64>) -> u64 {
    sizes.values().fold(0, |sum, size| sum.saturating_add(*size))
}
