//! Gets and sends a small archive or a patch in one round trip (SPEC §18.6). After any failure, the
//! download continues with pieces.

use std::{
    cmp::Reverse,
    fs::File,
    io::{self, Read as _},
    sync::Arc,
    time::Duration,
};

use futures::AsyncReadExt as _;
use libp2p::{PeerId, Stream};
use protocol::{
    compressed::{
        MESSAGE_BYTES_MAX, PATCH_BYTES_MAX, Request, Response, WHOLE_ARCHIVE_BYTES_MAX,
        WHOLE_BYTES_MAX,
    },
    id::NarHash,
    output::Output,
};
use replication::PieceResult;
use store::{Archive, Store, compressed::Form, compression};
use tokio::{sync::oneshot, task::spawn_blocking, time::timeout};
use tracing::debug;

use super::{
    Driver, Event, STREAM_TIMEOUT,
    blobs::{STALL_TIMEOUT, STEP_BYTES},
    uploads,
};
use crate::frame;

/// Maximum time for the response, and for each step of the body, if other peers could be faster.
const BRISK_TIMEOUT: Duration = Duration::from_secs(2);

/// One request to one peer.
struct Attempt {
    store: Arc<Store>,
    archive: Output,
    base: Option<NarHash>,
    step_timeout: Duration,
}

/// The bytes of a response, which are not verified yet.
struct Received {
    bytes: Vec<u8>,
    is_patch: bool,
}

impl Driver {
    /// Returns `false` if no node of the group is connected, or if the archive needs pieces anyway.
    pub(super) fn request_compressed(&mut self, archive: Output) -> bool {
        let base = self.downloads.take_base(&archive.nar);
        if base.is_none() && archive.size > WHOLE_ARCHIVE_BYTES_MAX {
            return false;
        }
        let Some(peer) = self.likeliest_holder(&archive.nar) else { return false };

        self.keep_for_transfer(peer);
        let step_timeout = if self.connected.len() == 1 { STALL_TIMEOUT } else { BRISK_TIMEOUT };
        let attempt = Attempt { store: self.store.clone(), archive, base, step_timeout };
        let stream = self.open(peer, crate::COMPRESSED);
        let events = self.sender.clone();

        tokio::spawn(async move {
            let result = attempt.run(stream).await;
            debug!(%peer, nar = %archive.nar, ?result, "a request for a compressed archive has ended");
            let _ = events.send(Event::CompressedEnded { peer, archive, bytes: result.ok() }).await;
        });
        true
    }

    /// Prefers the nodes that the group lists, because those keep its archives. A request names the
    /// user's earlier version, so no outsider gets it.
    fn likeliest_holder(&self, nar: &NarHash) -> Option<PeerId> {
        let is_server = |peer: &PeerId| {
            self.group.listed.peers.contains_key(peer)
                || !self.connected[peer].listens_at.is_empty()
        };
        let fellows = self.connected.keys().filter(|peer| self.is_fellow(peer) && is_server(peer));

        fellows.copied().min_by_key(|peer| {
            // The hash spreads the archives over equal nodes.
            let lot = blake3::keyed_hash(nar.as_bytes(), &peer.to_bytes());
            let conversation = &self.connected[peer].conversation;
            let is_listed = self.group.listed.peers.contains_key(peer);
            (conversation.has_lacked_copy, Reverse(is_listed), *lot.as_bytes())
        })
    }

    /// `bytes` is the length of the body, if the archive has entered the store.
    pub(super) fn on_compressed_ended(
        &mut self,
        peer: PeerId,
        archive: Output,
        bytes: Option<u64>,
    ) {
        if let Some(link) = self.connected.get_mut(&peer) {
            link.conversation.has_lacked_copy = bytes.is_none();
        }

        match bytes {
            Some(bytes) => {
                self.metrics.piece(PieceResult::Received { bytes });
                self.finish_download(archive.nar);
            }
            None if self.downloads.watch(&archive.nar).is_some() => self.open_partial(archive),
            None => {}
        }
    }
}

impl Attempt {
    /// Returns the length of the body.
    async fn run(self, stream: oneshot::Receiver<Stream>) -> io::Result<u64> {
        let Self { store, archive, base, step_timeout } = self;
        let opener = store.clone();
        let earlier = spawn_blocking(move || opener.open_base(&base?)).await?;
        let request = Request { nar: archive.nar, base: base.filter(|_| earlier.is_some()) };

        let Received { bytes, is_patch } =
            receive(stream, request, archive.size, step_timeout).await?;
        let earlier = earlier.filter(|_| is_patch);
        spawn_blocking(move || {
            let _protected = store.inhibit_gc().map_err(io::Error::other)?;
            let base = earlier.as_ref().map(Archive::bytes);
            let decoded = compression::decode(&bytes[..], archive.size, base)?;

            store
                .add_archive(decoded, Some(archive.nar), archive.size)
                .map_err(io::Error::other)?;
            store.share(None, [&archive.nar]).map_err(io::Error::other)?;
            Ok(bytes.len() as u64)
        })
        .await?
    }
}

async fn receive(
    stream: oneshot::Receiver<Stream>,
    request: Request,
    size: u64,
    step_timeout: Duration,
) -> io::Result<Received> {
    let exchange = async {
        let mut stream = stream.await.map_err(io::Error::other)?;
        frame::write(&mut stream, &request.to_bytes()).await?;
        let response = frame::read(&mut stream, MESSAGE_BYTES_MAX).await?;
        io::Result::Ok((stream, Response::from_bytes(&response).map_err(io::Error::other)?))
    };
    let (mut stream, response) = timeout(step_timeout, exchange).await??;

    let (Response::Whole { len } | Response::Patch { len }) = response else {
        return Err(io::ErrorKind::NotFound.into());
    };
    if len > compression::encoded_bytes_max(size) {
        return Err(io::ErrorKind::InvalidData.into());
    }

    let mut bytes = vec![0; len as usize];
    for step in bytes.chunks_mut(STEP_BYTES) {
        timeout(step_timeout, stream.read_exact(step)).await??;
    }
    Ok(Received { bytes, is_patch: matches!(response, Response::Patch { .. }) })
}

/// Answers the request on a stream. Returns the length of the body.
pub(super) async fn send(store: Arc<Store>, stream: &mut Stream) -> io::Result<u64> {
    let request = timeout(STREAM_TIMEOUT, frame::read(stream, MESSAGE_BYTES_MAX)).await??;
    let request = Request::from_bytes(&request).map_err(io::Error::other)?;
    debug!(nar = %request.nar, "a peer requests a compressed archive");

    let Some(Offer { response, mut file }) =
        spawn_blocking(move || offer(&store, request)).await??
    else {
        return uploads::respond(stream, &Response::Absent.to_bytes(), &[]).await.map(|()| 0);
    };

    // A long patch must not take more memory than a piece does.
    uploads::begin_response(stream, &response.to_bytes()).await?;
    let mut sent = 0;
    loop {
        let mut part = Vec::new();
        let read =
            move || (&mut file).take(WHOLE_BYTES_MAX).read_to_end(&mut part).map(|_| (file, part));
        (file, part) = spawn_blocking(read).await??;
        if part.is_empty() {
            return uploads::end_response(stream).await.map(|()| sent);
        }

        uploads::send_body(stream, &part).await?;
        sent += part.len() as u64;
    }
}

/// A response, and the file with its body.
struct Offer {
    response: Response,
    file: File,
}

/// Returns a prepared patch, or else the whole archive if it is small. This function blocks.
fn offer(store: &Store, Request { nar, base }: Request) -> io::Result<Option<Offer>> {
    if let Some(file) = base.and_then(|base| store.compressed_copy(&nar, Form::Patch { base })) {
        let len = file.metadata()?.len().min(PATCH_BYTES_MAX);
        return Ok(Some(Offer { response: Response::Patch { len }, file }));
    }

    let is_small =
        store.nar_path(&nar).metadata().is_ok_and(|file| file.len() <= WHOLE_ARCHIVE_BYTES_MAX);
    if !is_small {
        return Ok(None);
    }
    let Some(file) = store.compressed_on_demand(&nar)? else { return Ok(None) };

    let len = file.metadata()?.len();
    Ok((len <= WHOLE_BYTES_MAX).then_some(Offer { response: Response::Whole { len }, file }))
}
