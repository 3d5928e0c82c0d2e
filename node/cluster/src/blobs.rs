//! The server's storage. Files are read and written in pieces, so their size costs no memory.

use std::{
    collections::{BTreeMap, HashMap},
    fs::File,
    io::{self, Read},
    path::PathBuf,
    sync::{Arc, Mutex, Weak},
};

use bazel_remote_apis::{
    build::bazel::remote::execution::v2::{
        self as api, Digest, capabilities_client::CapabilitiesClient,
        content_addressable_storage_client::ContentAddressableStorageClient as Storage,
    },
    google::bytestream::{ReadRequest, WriteRequest, byte_stream_client::ByteStreamClient},
};
use data_encoding::HEXLOWER;
use prost::Message as _;
use sha2::{Digest as _, Sha256};
use tokio::sync::{Notify, OnceCell, Semaphore};
use tonic::Status;

use crate::{
    lock, random,
    server::{CALL_TIMEOUT, SHA256, Server, check, silent, timely},
};

/// Maximum size of a piece of a stream, and of an encoded batch, in bytes.
const PIECE_BYTES: usize = 256 << 10;

/// Maximum number of digests in one request.
const DIGESTS_MAX: usize = 10_000;

/// Maximum number of large uploads at once.
const STREAMS_MAX: usize = 8;

#[derive(Clone)]
pub(crate) enum Content {
    Bytes(Arc<[u8]>),
    File(PathBuf),
    /// Machine code, which only the server has.
    Remote,
}

#[derive(Clone)]
pub(crate) struct Blob {
    pub(crate) digest: Digest,
    pub(crate) content: Content,
}

fn digest(hasher: Sha256, size: usize) -> Digest {
    Digest { hash: HEXLOWER.encode(&hasher.finalize()), size_bytes: size as i64 }
}

/// Reads a blob in pieces of [`PIECE_BYTES`]. An empty piece marks the end.
struct Pieces(Box<dyn Read + Send>);

impl Pieces {
    fn read(&mut self) -> io::Result<Vec<u8>> {
        let mut data = Vec::new();
        self.0.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut data).map(|_| data)
    }
}

impl Blob {
    pub(crate) fn bytes(bytes: Vec<u8>) -> Self {
        Self {
            digest: digest(Sha256::new_with_prefix(&bytes), bytes.len()),
            content: Content::Bytes(bytes.into()),
        }
    }

    pub(crate) fn file(path: PathBuf) -> io::Result<Self> {
        let mut file = Pieces(Box::new(File::open(&path)?));
        let mut hasher = Sha256::new();
        let mut size = 0;
        while let data = file.read()?
            && !data.is_empty()
        {
            hasher.update(&data);
            size += data.len();
        }
        Ok(Self { digest: digest(hasher, size), content: Content::File(path) })
    }

    fn open(&self) -> Result<Pieces, Status> {
        match &self.content {
            Content::Bytes(bytes) => Ok(Pieces(Box::new(io::Cursor::new(bytes.clone())))),
            Content::File(path) => Ok(Pieces(Box::new(File::open(path)?))),
            Content::Remote => Err(Status::not_found("the server has lost machine code")),
        }
    }
}

pub(crate) struct Blobs {
    server: Arc<Server>,
    batch_bytes: OnceCell<usize>,
    /// One lock for each large blob that is being uploaded.
    uploads: Mutex<HashMap<String, Weak<tokio::sync::Mutex<()>>>>,
    streams: Semaphore,
}

impl Blobs {
    pub(crate) fn new(server: Arc<Server>) -> Self {
        Self {
            server,
            batch_bytes: OnceCell::new(),
            uploads: Mutex::default(),
            streams: Semaphore::new(STREAMS_MAX),
        }
    }

    /// Returns the maximum size of a batch, for which the server is asked once.
    async fn batch_bytes(&self) -> Result<usize, Status> {
        let ask = || async {
            let request = api::GetCapabilitiesRequest { instance_name: self.server.instance() };
            let capabilities =
                timely(CapabilitiesClient::new(self.server.connection()).get_capabilities(request))
                    .await?
                    .into_inner();
            let announced = capabilities
                .cache_capabilities
                .map(|cache| cache.max_batch_total_size_bytes)
                .filter(|bytes| *bytes > 0);
            Ok(announced.map_or(PIECE_BYTES, |bytes| PIECE_BYTES.min(bytes as usize)))
        };
        self.batch_bytes.get_or_try_init(ask).await.copied()
    }

    pub(crate) async fn missing(&self, blob_digests: Vec<Digest>) -> Result<Vec<Digest>, Status> {
        let request = api::FindMissingBlobsRequest {
            digest_function: SHA256,
            instance_name: self.server.instance(),
            blob_digests,
        };
        Ok(timely(Storage::new(self.server.connection()).find_missing_blobs(request))
            .await?
            .into_inner()
            .missing_blob_digests)
    }

    /// Uploads what the server lacks. Nothing is remembered, because it may evict any blob.
    pub(crate) async fn upload(&self, blobs: &[Blob]) -> Result<(), Status> {
        let limit = self.batch_bytes().await?;
        for blobs in blobs.chunks(DIGESTS_MAX) {
            let mut blobs = BTreeMap::from_iter(blobs.iter().map(|blob| (&blob.digest.hash, blob)));
            let mut batch = api::BatchUpdateBlobsRequest {
                digest_function: SHA256,
                instance_name: self.server.instance(),
                ..Default::default()
            };
            let digests = blobs.values().map(|blob| blob.digest.clone()).collect();
            for digest in self.missing(digests).await? {
                let Some(blob) = blobs.remove(&digest.hash) else { continue };
                // A quarter leaves room for the rest of the message.
                if blob.digest.size_bytes as usize > limit / 4 {
                    self.upload_once(blob).await?;
                    continue;
                }
                batch.requests.push(api::batch_update_blobs_request::Request {
                    digest: Some(digest),
                    data: blob.open()?.read()?,
                    compressor: 0,
                });
                if batch.encoded_len() > limit / 2 {
                    self.flush(&mut batch).await?;
                }
            }
            self.flush(&mut batch).await?;
        }
        Ok(())
    }

    async fn flush(&self, batch: &mut api::BatchUpdateBlobsRequest) -> Result<(), Status> {
        if batch.requests.is_empty() {
            return Ok(());
        }
        let request = api::BatchUpdateBlobsRequest {
            digest_function: SHA256,
            requests: std::mem::take(&mut batch.requests),
            ..batch.clone()
        };
        let response =
            timely(Storage::new(self.server.connection()).batch_update_blobs(request)).await?;
        response.into_inner().responses.into_iter().try_for_each(|response| check(response.status))
    }

    /// Uploads a large blob, unless another task has done so while this one was waiting.
    async fn upload_once(&self, blob: &Blob) -> Result<(), Status> {
        let turn = {
            let mut uploads = lock(&self.uploads);
            uploads.retain(|_, upload| upload.strong_count() > 0);
            let known = uploads.entry(blob.digest.hash.clone()).or_default();
            let turn = known.upgrade().unwrap_or_default();
            *known = Arc::downgrade(&turn);
            turn
        };
        let _turn = turn.lock().await;
        if self.missing(vec![blob.digest.clone()]).await?.is_empty() {
            return Ok(());
        }
        let _slot = self.streams.acquire().await;
        self.stream(blob).await
    }

    fn resource(&self, prefix: &str, Digest { hash, size_bytes }: &Digest) -> String {
        format!("{}/{prefix}blobs/{hash}/{size_bytes}", self.server.instance())
            .trim_start_matches('/')
            .into()
    }

    async fn stream(&self, blob: &Blob) -> Result<(), Status> {
        let id = random()?;
        let uuid =
            format!("{}-{}-4{}-8{}-{}", &id[..8], &id[8..12], &id[13..16], &id[17..20], &id[20..]);
        let name = self.resource(&format!("uploads/{uuid}/"), &blob.digest);
        let mut from = blob.open()?;
        let size = blob.digest.size_bytes;
        let sent = Arc::new(Notify::new());
        let sending = sent.clone();
        // After an error, the server refuses the incomplete blob.
        let pieces = (0..size).step_by(PIECE_BYTES).map_while(move |write_offset| {
            sending.notify_one();
            let data = from.read().ok()?;
            Some(WriteRequest {
                resource_name: name.clone(),
                write_offset,
                finish_write: write_offset + data.len() as i64 == size,
                data,
            })
        });
        let stalled =
            async { while tokio::time::timeout(CALL_TIMEOUT, sent.notified()).await.is_ok() {} };
        let mut client = ByteStreamClient::new(self.server.connection());
        tokio::select! {
            result = client.write(futures::stream::iter(pieces)) => result.map(drop),
            () = stalled => Err(silent()),
        }
    }

    /// Passes a blob of at most `limit` bytes to `write`, and then checks its hash.
    pub(crate) async fn download(
        &self,
        wanted: &Digest,
        limit: u64,
        mut write: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<(), Status> {
        if wanted.size_bytes as u64 > limit {
            return Err(Status::data_loss(format!("a result exceeds {limit} bytes")));
        }
        let mut hasher = Sha256::new();
        let mut size = 0;
        if wanted.size_bytes > 0 {
            let request =
                ReadRequest { resource_name: self.resource("", wanted), ..Default::default() };
            let mut pieces = timely(ByteStreamClient::new(self.server.connection()).read(request))
                .await?
                .into_inner();
            while size as i64 <= wanted.size_bytes
                && let Some(piece) = timely(pieces.message()).await?
            {
                size += piece.data.len();
                hasher.update(&piece.data);
                write(&piece.data)?;
            }
        }
        match digest(hasher, size) == *wanted {
            true => Ok(()),
            false => Err(Status::data_loss("the server has sent a damaged blob")),
        }
    }

    pub(crate) async fn read(&self, wanted: &Digest, limit: u64) -> Result<Vec<u8>, Status> {
        let mut bytes = Vec::new();
        self.download(wanted, limit, |piece| io::Write::write_all(&mut bytes, piece)).await?;
        Ok(bytes)
    }
}
