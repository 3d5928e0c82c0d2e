//! Downloads and uploads archives. The replicator decides which pieces are transferred, and this
//! module does the I/O.

use std::{
    collections::{BTreeSet, HashMap},
    io,
    sync::{Arc, PoisonError, RwLock},
    time::{Duration, Instant},
};

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p::Stream;
use protocol::{
    id::NarHash,
    limits::{PIECE_BYTES, PIECE_MESSAGE_BYTES_MAX},
    message::{self, PieceRequest, PieceResponse},
};
use replication::{DownloadError, PieceResult};
use serde::{Deserialize, Serialize};
use store::{AddArchiveError, DiskError, FileLock, Partial, Store};
use tokio::{
    sync::{oneshot, watch},
    task::{AbortHandle, spawn_blocking},
    time,
};

use super::{STREAM_TIMEOUT, kept::serves};
use crate::{
    blob::{self, Body, TreeCache},
    frame,
};

/// Timeout for the response to a piece request. The peer may have to create the hash tree of
/// a large archive first.
const PIECE_RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout for the transfer of [`STEP_BYTES`].
const STALL_TIMEOUT: Duration = Duration::from_secs(15);

/// Chunk size for reading and writing a piece, in bytes.
const STEP_BYTES: usize = 64 << 10;

/// Limits the upload rate. Capacity that is not used within a second is lost.
pub(super) struct UploadLimit {
    rate: Option<u64>,
    /// Number of bytes that may be sent now. Negative if the last piece exceeded the remaining
    /// capacity.
    left: i64,
    at: Instant,
}

/// Number of bytes that are reserved for a piece before its actual size is known.
const RESERVED_BYTES: i64 = PIECE_BYTES as i64;

impl UploadLimit {
    /// Creates a limit of `rate` bytes per second. There is no limit if `rate` is `None`.
    pub(super) fn new(rate: Option<u64>, now: Instant) -> Self {
        Self { rate, left: RESERVED_BYTES, at: now }
    }

    /// Reserves capacity for a piece. Returns `false` if the piece must not be sent now.
    pub(super) fn reserve(&mut self, now: Instant) -> bool {
        let Some(rate) = self.rate else { return true };
        let rate = i64::try_from(rate).unwrap_or(i64::MAX);
        let passed = i64::try_from(now.duration_since(self.at).as_micros()).unwrap_or(i64::MAX);
        let new =
            i64::try_from(i128::from(rate) * i128::from(passed) / 1_000_000).unwrap_or(i64::MAX);
        // If too little time has passed to add even one byte of capacity, the elapsed time carries
        // over to the next call.
        if new > 0 {
            (self.left, self.at) = (self.left.saturating_add(new).min(rate), now);
        }
        let allowed = self.left > 0 && rate > 0;
        if allowed {
            self.left -= RESERVED_BYTES;
        }
        allowed
    }

    /// Adjusts a reservation to the number of bytes that were actually sent.
    pub(super) fn sent(&mut self, bytes: u64) {
        let unused = RESERVED_BYTES - i64::try_from(bytes).unwrap_or(i64::MAX);
        self.left = self.left.saturating_add(unused);
    }
}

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
    pieces: HashMap<u64, AbortHandle>,
}

struct Download {
    state: watch::Sender<DownloadState>,
    /// The partial file. `None` before the file is opened, and after the last piece has arrived. A
    /// thread that writes a piece may hold this lock while it waits for the disk, so the event loop
    /// must not wait for the lock.
    partial: Arc<RwLock<Option<PartialFile>>>,
    size: u64,
    received: u64,
    pieces: u64,
}

/// An open partial file. While it exists, garbage collection is inhibited.
pub(super) struct PartialFile {
    partial: Partial,
    busy: FileLock,
}

impl PartialFile {
    /// Opens the partial file of an archive. Returns `None` if the archive is already in the store.
    /// Blocks while the file is open elsewhere.
    pub(super) fn new(
        store: &Arc<Store>,
        nar: &NarHash,
        size: u64,
    ) -> Result<Option<Self>, DiskError> {
        let busy = store.inhibit_gc()?;
        Ok(store.partial(nar, size)?.map(|partial| Self { partial, busy }))
    }

    /// Moves the complete archive into the store, and marks it as shared because it came from a
    /// peer. This function blocks.
    fn add_to_store(self, store: &Store) -> Result<(), AddArchiveError> {
        let Self { partial, busy } = self;
        let added = store.add_partial_archive(partial)?;
        drop(busy);
        Ok(store.share(None, [&added.hash])?)
    }
}

impl Downloads {
    /// Returns the state of a download in progress.
    pub(super) fn watch(&self, nar: &NarHash) -> Option<watch::Receiver<DownloadState>> {
        Some(self.archives.get(nar)?.state.subscribe())
    }

    /// Starts a download. Its partial file must be opened separately.
    pub(super) fn begin(&mut self, nar: NarHash, size: u64) -> watch::Receiver<DownloadState> {
        let pieces = message::piece_count(size);
        let (state, watch) = watch::channel(DownloadState::Running { received: 0, pieces });
        self.archives
            .insert(nar, Download { state, partial: Arc::default(), size, received: 0, pieces });
        watch
    }

    /// Sets the partial file of a download, and returns the missing pieces. Returns `None` if the
    /// download has ended.
    pub(super) fn opened(&mut self, nar: &NarHash, open: PartialFile) -> Option<BTreeSet<u64>> {
        // The download may have been replaced by one with a different size.
        let fetching =
            self.archives.get_mut(nar).filter(|fetching| fetching.size == open.partial.size())?;
        let missing = open.partial.missing();
        fetching.received = fetching.pieces - missing.len() as u64;
        // No piece is being written yet, so this does not block.
        *fetching.partial.write().unwrap_or_else(PoisonError::into_inner) = Some(open);
        fetching.report();
        Some(missing)
    }

    /// Adds the task that downloads a piece.
    pub(super) fn add_task(&mut self, task: u64, handle: AbortHandle) {
        self.pieces.insert(task, handle);
    }

    /// Removes the download task for a piece, and counts the piece if it was received.
    pub(super) fn task_ended(&mut self, task: u64, nar: &NarHash, piece: PieceResult) {
        self.pieces.remove(&task);
        if let (Some(fetching), PieceResult::Received { .. }) = (self.archives.get_mut(nar), piece)
        {
            // The same piece may arrive from two peers.
            fetching.received = fetching.pieces.min(fetching.received + 1);
            fetching.report();
        }
    }

    pub(super) fn cancel(&mut self, task: u64) {
        if let Some(handle) = self.pieces.remove(&task) {
            handle.abort();
        }
    }

    /// Returns the partial file of a download.
    pub(super) fn file(&self, nar: &NarHash) -> Option<Arc<RwLock<Option<PartialFile>>>> {
        Some(self.archives.get(nar)?.partial.clone())
    }

    /// Ends a download, and sends its final state to the waiting callers.
    pub(super) fn end(&mut self, nar: &NarHash, state: DownloadState) {
        if let Some(fetching) = self.archives.remove(nar) {
            fetching.state.send_replace(state);
            // Sync the partial file, so that a later download can resume from it.
            spawn_blocking(move || sync(&fetching.partial));
        }
    }

    /// Returns the downloads that no caller is waiting for.
    pub(super) fn unwatched(&self) -> Vec<NarHash> {
        let unwatched = |(_, fetching): &(&NarHash, &Download)| fetching.state.is_closed();
        self.archives.iter().filter(unwatched).map(|(nar, _)| *nar).collect()
    }

    /// Syncs all partial files, so that a later process can resume the downloads. This function
    /// blocks.
    pub(super) fn sync(&self) {
        self.archives.values().for_each(|fetching| sync(&fetching.partial));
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
    file: Arc<RwLock<Option<PartialFile>>>,
) -> PieceResult {
    let body = match request_piece(stream, &request).await {
        Ok(Ok(body)) => body,
        Ok(Err(piece)) => return piece,
        Err(_) => return PieceResult::Failed,
    };
    let bytes = body.bytes.len() as u64;
    let kept = spawn_blocking(move || {
        let Some(piece) = blob::read(&request, body) else { return PieceResult::Corrupt };
        let written = match &*file.read().unwrap_or_else(PoisonError::into_inner) {
            Some(open) => open.partial.write(request.piece, &piece),
            None => return PieceResult::Failed,
        };
        match written {
            Ok(due) => {
                if due {
                    // Sync in the background, so that the next piece need not wait.
                    spawn_blocking(move || sync(&file));
                }
                PieceResult::Received { bytes }
            }
            Err(_) => PieceResult::Disk,
        }
    });
    kept.await.unwrap_or(PieceResult::Failed)
}

async fn request_piece(
    stream: oneshot::Receiver<Stream>,
    request: &PieceRequest,
) -> io::Result<Result<Body, PieceResult>> {
    let exchange = async {
        let mut stream = stream.await.map_err(io::Error::other)?;
        frame::write(&mut stream, &request.to_bytes()).await?;
        let answer = frame::read(&mut stream, PIECE_MESSAGE_BYTES_MAX).await?;
        Ok::<_, io::Error>((stream, answer))
    };
    let (mut stream, answer) = time::timeout(PIECE_RESPONSE_TIMEOUT, exchange).await??;
    let (zstd, len) = match PieceResponse::from_bytes(&answer) {
        Ok(PieceResponse::Piece { zstd, len }) => (zstd, len),
        Ok(PieceResponse::Absent) => return Ok(Err(PieceResult::Absent)),
        Ok(PieceResponse::Busy) => return Ok(Err(PieceResult::Busy)),
        Err(_) => return Ok(Err(PieceResult::Corrupt)),
    };
    if zstd && !request.zstd {
        return Ok(Err(PieceResult::Corrupt));
    }
    let mut bytes = vec![0; len as usize];
    for step in bytes.chunks_mut(STEP_BYTES) {
        time::timeout(STALL_TIMEOUT, stream.read_exact(step)).await??;
    }
    Ok(Ok(Body { zstd, bytes }))
}

/// Responds to a request for a piece. If `busy` is set, only responds that this node is busy.
/// Returns the number of archive bytes that were sent.
pub(super) async fn serve(
    mut stream: Stream,
    store: Arc<Store>,
    tree_cache: Arc<TreeCache>,
    busy: bool,
) -> u64 {
    let received =
        time::timeout(STREAM_TIMEOUT, frame::read(&mut stream, PIECE_MESSAGE_BYTES_MAX)).await;
    let Ok(Ok(bytes)) = received else { return 0 };
    let Ok(request) = PieceRequest::from_bytes(&bytes) else { return 0 };
    let body = match busy {
        true => None,
        false => {
            let piece = move || match serves(&store, &request.nar) {
                true => tree_cache.piece(&store, &request),
                false => None,
            };
            spawn_blocking(piece).await.ok().flatten()
        }
    };
    let answer = match &body {
        Some(Body { zstd, bytes }) => PieceResponse::Piece { zstd: *zstd, len: bytes.len() as u64 },
        None if busy => PieceResponse::Busy,
        None => PieceResponse::Absent,
    };
    let response = async {
        time::timeout(STALL_TIMEOUT, frame::write(&mut stream, &answer.to_bytes())).await??;
        for step in body.iter().flat_map(|body| body.bytes.chunks(STEP_BYTES)) {
            time::timeout(STALL_TIMEOUT, stream.write_all(step)).await??;
        }
        time::timeout(STALL_TIMEOUT, stream.close()).await?
    };
    // An error means that the peer is gone or too slow. A peer that still needs the piece sends
    // another request.
    let result: io::Result<()> = response.await;
    body.filter(|_| result.is_ok()).map_or(0, |body| body.bytes.len() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of bytes uploaded over `seconds` seconds if a peer requests pieces a
    /// hundred times per second.
    fn uploaded(rate: Option<u64>, seconds: u64, bytes: u64) -> u64 {
        let begun = Instant::now();
        let mut upload = UploadLimit::new(rate, begun);
        let mut given = 0;
        for n in 0..100 * seconds {
            while given < u64::MAX / 2 && upload.reserve(begun + Duration::from_millis(10 * n)) {
                upload.sent(bytes);
                given += bytes;
                if rate.is_none() {
                    break;
                }
            }
        }
        given
    }

    #[test]
    fn upload_rate_stays_below_limit() {
        for rate in [10_000, 1 << 20, 50 << 20] {
            for bytes in [1_000, PIECE_BYTES] {
                let given = uploaded(Some(rate), 100, bytes);
                assert!(given <= 100 * rate + PIECE_BYTES + bytes, "{rate}: {given}");
                assert!(given >= 98 * rate, "{rate}: {given}");
            }
        }
        assert_eq!(uploaded(Some(0), 100, 1_000), 0);
        assert_eq!(uploaded(None, 1, PIECE_BYTES), 100 * PIECE_BYTES);
    }

    #[test]
    fn long_pause_saves_no_capacity() {
        let begun = Instant::now();
        let mut upload = UploadLimit::new(Some(2 * PIECE_BYTES), begun);
        let later = begun + Duration::from_secs(3600);
        assert_eq!((0..100).filter(|_| upload.reserve(later)).count(), 2);
    }

    /// Covers the case where a download ends before its partial file has been opened.
    #[test]
    fn late_file_is_not_used_for_another_download() {
        let home = tempfile::tempdir().unwrap();
        let store = Arc::new(Store::open(home.path(), |_| false).unwrap());
        let nar = NarHash::from_bytes([1; 32]);
        let open = |size| PartialFile::new(&store, &nar, size).unwrap().unwrap();
        let mut fetches = Downloads::default();
        assert_eq!(fetches.opened(&nar, open(PIECE_BYTES)), None);
        let _watch = fetches.begin(nar, PIECE_BYTES);
        assert_eq!(fetches.opened(&nar, open(3 * PIECE_BYTES)), None);
        assert_eq!(fetches.opened(&nar, open(PIECE_BYTES)), Some(BTreeSet::from([0])));
    }
}
