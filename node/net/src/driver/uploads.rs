//! Sends the pieces of complete and of unfinished archives (SPEC §18.2).

use std::{
    io,
    sync::{Arc, PoisonError},
    time::Instant,
};

use futures::AsyncWriteExt as _;
use libp2p::Stream;
use protocol::{
    limits::{PIECE_BYTES, PIECE_MESSAGE_BYTES_MAX},
    message::{PieceRequest, PieceResponse},
};
use store::Store;
use tokio::{sync::OwnedSemaphorePermit, task::spawn_blocking, time::timeout};

use super::{
    STREAM_TIMEOUT,
    blobs::{STALL_TIMEOUT, STEP_BYTES, SharedFile},
    kept::serves,
};
use crate::{
    blob::{Body, TreeCache},
    frame,
};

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

    pub(super) fn is_enabled(&self) -> bool {
        self.rate != Some(0)
    }

    /// Reserves capacity for a piece. Returns `false` if the piece must not be sent now. A peer with
    /// a share of 25 `percent` gets only the top quarter of the capacity, so it yields to all others.
    pub(super) fn reserve(&mut self, now: Instant, percent: u64) -> bool {
        let Some(rate) = self.rate else { return true };
        let rate = i64::try_from(rate).unwrap_or(i64::MAX);
        let passed = i64::try_from(now.duration_since(self.at).as_micros()).unwrap_or(i64::MAX);
        let new =
            i64::try_from(i128::from(rate) * i128::from(passed) / 1_000_000).unwrap_or(i64::MAX);
        // If too little time has passed to add even one byte of capacity, the elapsed time carries
        // over to the next call.
        if new > 0 {
            self.left = self.left.saturating_add(new).min(rate);
            self.at = now;
        }
        let kept_for_others = rate / 100 * i64::try_from(100 - percent).unwrap_or(0);
        let allowed = self.left > kept_for_others && rate > 0;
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

/// The places in which a requested piece may be.
pub(super) struct Supply {
    pub(super) store: Arc<Store>,
    pub(super) trees: Arc<TreeCache>,
    /// The running download of the archive.
    pub(super) partial: Option<SharedFile>,
}

impl Supply {
    /// Returns the body of a piece, or the response that refuses it. This function blocks.
    fn body(&self, request: &PieceRequest) -> Result<Body, PieceResponse> {
        if serves(&self.store, &request.nar) {
            return self.trees.piece(&self.store, request).ok_or(PieceResponse::Absent);
        }
        let partial = self.partial.as_ref().ok_or(PieceResponse::Absent)?;
        match &*partial.read().unwrap_or_else(PoisonError::into_inner) {
            Some(file) => file.body(request).ok_or(PieceResponse::Absent),
            // The archive is on its way into the store.
            None => Err(PieceResponse::Busy),
        }
    }

    /// Responds to a request. Returns the length of the body.
    pub(super) async fn send(self, stream: &mut Stream, request: PieceRequest) -> io::Result<u64> {
        match spawn_blocking(move || self.body(&request)).await? {
            Ok(Body { zstd, bytes }) => {
                let len = bytes.len() as u64;
                respond(stream, &PieceResponse::Piece { zstd, len }.to_bytes(), &bytes)
                    .await
                    .map(|()| len)
            }
            Err(refusal) => respond(stream, &refusal.to_bytes(), &[]).await.map(|()| 0),
        }
    }
}

pub(super) async fn read_request(stream: &mut Stream) -> Option<PieceRequest> {
    let bytes = timeout(STREAM_TIMEOUT, frame::read(stream, PIECE_MESSAGE_BYTES_MAX)).await;
    PieceRequest::from_bytes(&bytes.ok()?.ok()?).ok()
}

/// Responds that this node is busy, or else that it lacks the archive.
pub(super) async fn refuse(mut stream: Stream, is_busy: bool, _slot: OwnedSemaphorePermit) {
    if read_request(&mut stream).await.is_some() {
        let refusal = if is_busy { PieceResponse::Busy } else { PieceResponse::Absent };
        let _ = respond(&mut stream, &refusal.to_bytes(), &[]).await;
    }
}

/// Fails if the peer is gone or too slow. A peer that still needs the piece sends another request.
pub(super) async fn respond(stream: &mut Stream, response: &[u8], body: &[u8]) -> io::Result<()> {
    begin_response(stream, response).await?;
    send_body(stream, body).await?;
    end_response(stream).await
}

pub(super) async fn begin_response(stream: &mut Stream, response: &[u8]) -> io::Result<()> {
    timeout(STALL_TIMEOUT, frame::write(stream, response)).await?
}

pub(super) async fn send_body(stream: &mut Stream, body: &[u8]) -> io::Result<()> {
    for step in body.chunks(STEP_BYTES) {
        timeout(STALL_TIMEOUT, stream.write_all(step)).await??;
    }
    Ok(())
}

pub(super) async fn end_response(stream: &mut Stream) -> io::Result<()> {
    timeout(STALL_TIMEOUT, stream.close()).await?
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Returns the number of bytes uploaded over `seconds` seconds if a peer requests pieces a
    /// hundred times per second.
    fn uploaded(rate: Option<u64>, seconds: u64, bytes: u64) -> u64 {
        let begun = Instant::now();
        let mut upload = UploadLimit::new(rate, begun);
        let mut given = 0;
        for n in 0..100 * seconds {
            while given < u64::MAX / 2 && upload.reserve(begun + Duration::from_millis(10 * n), 100)
            {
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
    fn small_share_leaves_capacity_to_others() {
        let begun = Instant::now();
        let mut upload = UploadLimit::new(Some(8 * PIECE_BYTES), begun);
        let later = begun + Duration::from_secs(3600);
        let mut take = |percent| (0..100).filter(|_| upload.reserve(later, percent)).count();
        assert_eq!([take(30), take(100)], [3, 5]);
    }

    #[test]
    fn long_pause_saves_no_capacity() {
        let begun = Instant::now();
        let mut upload = UploadLimit::new(Some(2 * PIECE_BYTES), begun);
        let later = begun + Duration::from_secs(3600);
        assert_eq!((0..100).filter(|_| upload.reserve(later, 100)).count(), 2);
    }
}
