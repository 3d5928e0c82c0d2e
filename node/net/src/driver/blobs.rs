//! Downloads archives. The replicator decides which pieces are transferred, and this module does
//! the I/O.

use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    io,
    sync::{Arc, Mutex, PoisonError, RwLock},
    time::Duration,
};

use futures::AsyncReadExt as _;
use libp2p::{PeerId, Stream};
use protocol::{
    id::NarHash,
    limits::PIECE_MESSAGE_BYTES_MAX,
    message::{self, PieceRequest, PieceResponse},
    swarm::PIECES_MAX,
};
use replication::{DownloadError, PieceResult, limits::DOWNLOADS_MAX};
use serde::{Deserialize, Serialize};
use store::{AddArchiveError, DiskError, FileLock, Partial, Store};
use tokio::{
    sync::{oneshot, watch},
    task::{AbortHandle, spawn_blocking},
    time,
};

use crate::{
    blob::{self, Body, Proof, Verified},
    frame,
    query::{Shortage, Unavailable},
};

/// Maximum number of failed downloads whose reasons are remembered.
const FAILURES_MAX: usize = 256;

/// Maximum number of remembered providers of one download.
const PROVIDERS_MAX: usize = 64;

/// Timeout for the response to a piece request. The peer may have to create the hash tree of
/// a large archive first.
const PIECE_RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout for the transfer of [`STEP_BYTES`].
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(15);

/// Chunk size for reading and writing a piece, in bytes.
pub(super) const STEP_BYTES: usize = 64 << 10;

/// The state of a download.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "state", rename_all_fields = "camelCase")]
pub enum DownloadState {
    Running {
        /// Number of pieces that are on disk, including those from earlier, incomplete downloads.
        received: u64,
        /// Total number of pieces.
        pieces: u64,
    },
    /// The archive is in the store.
    Done,
    Failed {
        reason: DownloadError,
    },
}

/// The downloads in progress.
#[derive(Default)]
pub(super) struct Downloads {
    archives: HashMap<NarHash, Download>,
    pieces: HashMap<u64, PieceTask>,
    /// The latest failure comes first.
    failures: VecDeque<Unavailable>,
    /// The archives from which the next downloads may be patched, by the wanted ones.
    bases: HashMap<NarHash, NarHash>,
}

struct PieceTask {
    sender: PeerId,
    handle: AbortHandle,
}

pub(super) type SharedFile = Arc<RwLock<Option<PartialFile>>>;

struct Download {
    state: watch::Sender<DownloadState>,
    /// The partial file. `None` before the file is opened, and after the last piece has arrived. A
    /// thread that writes a piece may hold this lock while it waits for the disk, so the event loop
    /// must not wait for the lock.
    partial: SharedFile,
    size: u64,
    received: u64,
    pieces: u64,
    /// The nodes that have announced the archive.
    providers: BTreeSet<PeerId>,
    last_result: Option<PieceResult>,
}

/// An open partial file. While it exists, garbage collection is inhibited.
pub(super) struct PartialFile {
    partial: Partial,
    gc_inhibitor: FileLock,
    /// The proofs of the pieces that this process has received.
    proofs: Mutex<HashMap<u64, Proof>>,
}

impl PartialFile {
    /// Opens the partial file of an archive. Returns `None` if the archive is already in the store.
    /// Blocks while the file is open elsewhere.
    pub(super) fn new(
        store: &Arc<Store>,
        nar: &NarHash,
        size: u64,
    ) -> Result<Option<Self>, DiskError> {
        let gc_inhibitor = store.inhibit_gc()?;
        Ok(store.partial(nar, size)?.map(|partial| Self {
            partial,
            gc_inhibitor,
            proofs: Mutex::default(),
        }))
    }

    /// Returns `true` if a sync is due.
    fn write(&self, number: u64, piece: Verified) -> Result<bool, DiskError> {
        let is_sync_due = self.partial.write(number, &piece.bytes)?;
        if number < PIECES_MAX {
            self.proofs.lock().unwrap_or_else(PoisonError::into_inner).insert(number, piece.proof);
        }
        Ok(is_sync_due)
    }

    /// Returns the body of a piece that has arrived. This function blocks.
    pub(super) fn body(&self, request: &PieceRequest) -> Option<Body> {
        let proof =
            self.proofs.lock().unwrap_or_else(PoisonError::into_inner).get(&request.piece).cloned();
        let proof = proof.filter(|_| request.size == self.partial.size())?;
        blob::assemble(request, self.partial.file(), &proof)
    }

    /// Moves the complete archive into the store, and marks it as shared because it came from a
    /// peer. This function blocks.
    fn add_to_store(self, store: &Store) -> Result<(), AddArchiveError> {
        let Self { partial, gc_inhibitor, .. } = self;
        let added = store.add_partial_archive(partial)?;
        drop(gc_inhibitor);
        Ok(store.share(None, [&added.hash])?)
    }
}

impl Downloads {
    pub(super) fn is_empty(&self) -> bool {
        self.archives.is_empty()
    }

    pub(super) fn set_base(&mut self, nar: NarHash, base: NarHash) {
        // A command may end before it starts its download.
        if self.bases.len() >= DOWNLOADS_MAX {
            self.bases.clear();
        }
        self.bases.insert(nar, base);
    }

    pub(super) fn take_base(&mut self, nar: &NarHash) -> Option<NarHash> {
        self.bases.remove(nar)
    }

    /// Returns the peers from which pieces are on their way.
    pub(super) fn senders(&self) -> BTreeSet<PeerId> {
        self.pieces.values().map(|task| task.sender).collect()
    }

    pub(super) fn provider_found(&mut self, nar: &NarHash, provider: PeerId) {
        if let Some(download) =
            self.archives.get_mut(nar).filter(|download| download.providers.len() < PROVIDERS_MAX)
        {
            download.providers.insert(provider);
        }
    }

    /// Records why a download is about to fail.
    pub(super) fn explain(&mut self, nar: NarHash, connected: &BTreeSet<PeerId>) {
        self.failures.retain(|failure| failure.nar != nar);
        let Some(download) = self.archives.get(&nar) else { return };
        let shortage = match download.last_result {
            Some(PieceResult::Busy) if !download.providers.is_disjoint(connected) => Shortage::Busy,
            Some(PieceResult::Failed) => Shortage::Unreachable,
            _ if !download.providers.is_subset(connected) => Shortage::Unreachable,
            _ if connected.is_empty() => Shortage::Alone,
            _ => return,
        };
        self.failures.push_front(Unavailable { nar, shortage });
        self.failures.truncate(FAILURES_MAX);
    }

    pub(super) fn shortage(&self, nar: &NarHash) -> Option<Shortage> {
        Some(self.failures.iter().find(|failure| failure.nar == *nar)?.shortage)
    }

    /// Returns the state of a download in progress.
    pub(super) fn watch(&self, nar: &NarHash) -> Option<watch::Receiver<DownloadState>> {
        Some(self.archives.get(nar)?.state.subscribe())
    }

    /// Starts a download. Its partial file must be opened separately.
    pub(super) fn begin(&mut self, nar: NarHash, size: u64) -> watch::Receiver<DownloadState> {
        let pieces = message::piece_count(size);
        let (state, watch) = watch::channel(DownloadState::Running { received: 0, pieces });
        self.archives.insert(
            nar,
            Download {
                state,
                partial: Arc::default(),
                size,
                received: 0,
                pieces,
                providers: BTreeSet::new(),
                last_result: None,
            },
        );
        watch
    }

    /// Sets the partial file of a download, and returns the missing pieces. Returns `None` if the
    /// download has ended.
    pub(super) fn opened(&mut self, nar: &NarHash, open: PartialFile) -> Option<BTreeSet<u64>> {
        // The download may have been replaced by one with a different size.
        let download =
            self.archives.get_mut(nar).filter(|download| download.size == open.partial.size())?;
        let missing = open.partial.missing();
        download.received = download.pieces - missing.len() as u64;
        // No piece is being written yet, so this does not block.
        *download.partial.write().unwrap_or_else(PoisonError::into_inner) = Some(open);
        download.report();
        Some(missing)
    }

    /// Adds the task that downloads a piece.
    pub(super) fn add_task(&mut self, task: u64, sender: PeerId, handle: AbortHandle) {
        self.pieces.insert(task, PieceTask { sender, handle });
    }

    /// Removes the download task for a piece, and counts the piece if it was received.
    pub(super) fn task_ended(&mut self, task: u64, nar: &NarHash, result: PieceResult) {
        self.pieces.remove(&task);
        let Some(download) = self.archives.get_mut(nar) else { return };
        download.last_result = Some(result);
        if let PieceResult::Received { .. } = result {
            // The same piece may arrive from two peers.
            download.received = download.pieces.min(download.received + 1);
            download.report();
        }
    }

    pub(super) fn cancel(&mut self, task: u64) {
        if let Some(PieceTask { handle, .. }) = self.pieces.remove(&task) {
            handle.abort();
        }
    }

    /// Returns the partial file of a download.
    pub(super) fn file(&self, nar: &NarHash) -> Option<SharedFile> {
        Some(self.archives.get(nar)?.partial.clone())
    }

    /// Ends a download, and sends its final state to the waiting callers.
    pub(super) fn end(&mut self, nar: &NarHash, state: DownloadState) {
        if let Some(download) = self.archives.remove(nar) {
            download.state.send_replace(state);
            // Sync the partial file, so that a later download can resume from it.
            spawn_blocking(move || sync(&download.partial));
        }
    }

    /// Returns the downloads that no caller is waiting for.
    pub(super) fn unwatched(&self) -> Vec<NarHash> {
        let unwatched = |(_, download): &(&NarHash, &Download)| download.state.is_closed();
        self.archives.iter().filter(unwatched).map(|(nar, _)| *nar).collect()
    }

    /// Syncs all partial files, so that a later process can resume the downloads. This function
    /// blocks.
    pub(super) fn sync(&self) {
        self.archives.values().for_each(|download| sync(&download.partial));
    }
}

impl Download {
    /// Reports the progress to the callers.
    fn report(&self) {
        self.state
            .send_replace(DownloadState::Running { received: self.received, pieces: self.pieces });
    }
}

fn sync(partial: &RwLock<Option<PartialFile>>) {
    if let Some(open) = &*partial.read().unwrap_or_else(PoisonError::into_inner) {
        // Errors can be ignored. Lost pieces are downloaded again, and an archive that cannot be
        // synced is not added to the store.
        let _ = open.partial.sync();
    }
}

/// Moves an archive into the store when all of its pieces are on disk. This function blocks.
pub(super) fn add_to_store(
    store: &Store,
    file: &RwLock<Option<PartialFile>>,
) -> Result<(), AddArchiveError> {
    let open = file.write().unwrap_or_else(PoisonError::into_inner).take();
    open.map_or(Ok(()), |open| open.add_to_store(store))
}

/// Requests a piece from a peer, verifies it, and writes it to the partial file.
pub(super) async fn download_piece(
    stream: oneshot::Receiver<Stream>,
    request: PieceRequest,
    file: SharedFile,
) -> PieceResult {
    let body = match request_piece(stream, &request).await {
        Ok(Reply::Body(body)) => body,
        Ok(Reply::Absent) => return PieceResult::Absent,
        Ok(Reply::Busy) => return PieceResult::Busy,
        Ok(Reply::Invalid) => return PieceResult::Corrupt,
        Err(_) => return PieceResult::Failed,
    };
    let bytes = body.bytes.len() as u64;
    let stored = spawn_blocking(move || {
        let Some(piece) = blob::verify(&request, body) else { return PieceResult::Corrupt };
        let written = match &*file.read().unwrap_or_else(PoisonError::into_inner) {
            Some(open) => open.write(request.piece, piece),
            None => return PieceResult::Failed,
        };
        match written {
            Ok(is_sync_due) => {
                if is_sync_due {
                    // Sync in the background, so that the next piece need not wait.
                    spawn_blocking(move || sync(&file));
                }
                PieceResult::Received { bytes }
            }
            Err(_) => PieceResult::Disk,
        }
    });
    stored.await.unwrap_or(PieceResult::Failed)
}

/// A peer's reply to a request for a piece.
enum Reply {
    /// The body has not been verified yet.
    Body(Body),
    Absent,
    Busy,
    /// The reply breaks the protocol.
    Invalid,
}

async fn request_piece(
    stream: oneshot::Receiver<Stream>,
    request: &PieceRequest,
) -> io::Result<Reply> {
    let exchange = async {
        let mut stream = stream.await.map_err(io::Error::other)?;
        frame::write(&mut stream, &request.to_bytes()).await?;
        let response = frame::read(&mut stream, PIECE_MESSAGE_BYTES_MAX).await?;
        Ok::<_, io::Error>((stream, response))
    };
    let (mut stream, response) = time::timeout(PIECE_RESPONSE_TIMEOUT, exchange).await??;
    let (zstd, len) = match PieceResponse::from_bytes(&response) {
        Ok(PieceResponse::Piece { zstd, len }) => (zstd, len),
        Ok(PieceResponse::Absent) => return Ok(Reply::Absent),
        Ok(PieceResponse::Busy) => return Ok(Reply::Busy),
        Err(_) => return Ok(Reply::Invalid),
    };
    if zstd && !request.zstd {
        return Ok(Reply::Invalid);
    }
    let mut bytes = vec![0; len as usize];
    for step in bytes.chunks_mut(STEP_BYTES) {
        time::timeout(STALL_TIMEOUT, stream.read_exact(step)).await??;
    }
    Ok(Reply::Body(Body { zstd, bytes }))
}

#[cfg(test)]
mod tests {
    use protocol::limits::PIECE_BYTES;

    use super::*;

    /// Covers the case where a download ends before its partial file has been opened.
    #[test]
    fn late_file_is_not_used_for_another_download() {
        let home = tempfile::tempdir().unwrap();
        let store = Arc::new(Store::open(home.path(), |_| false).unwrap());
        let nar = NarHash::from_bytes([1; 32]);
        let open = |size| PartialFile::new(&store, &nar, size).unwrap().unwrap();
        let mut downloads = Downloads::default();
        assert_eq!(downloads.opened(&nar, open(PIECE_BYTES)), None);
        let _watch = downloads.begin(nar, PIECE_BYTES);
        assert_eq!(downloads.opened(&nar, open(3 * PIECE_BYTES)), None);
        assert_eq!(downloads.opened(&nar, open(PIECE_BYTES)), Some(BTreeSet::from([0])));
    }
}
