//! Single requests with the rules of fetches, for mirrors and buckets. Connections stay open.

use std::{
    io::{self, Cursor, Read},
    ops::Range,
    sync::{Arc, atomic::AtomicBool},
    time::{Duration, Instant},
};

use ureq::http::{Method, header};
use url::Url;

use super::{Call, Client, Head, Transfer};
use crate::{Config, FetchError};

/// Maximum number of idle connections to one server.
pub(super) const CONNECTIONS_MAX: usize = 10;

/// Maximum duration of a failed request that is repeated. A server may close an idle connection.
const REPEATED_TIME_MAX: Duration = Duration::from_secs(1);

/// Default of [`Reply::bytes_per_second_min`].
const BYTES_PER_SECOND_MIN: u64 = 4 << 10;

#[derive(Debug, Clone)]
pub struct Web(Client);

/// A response, whose body arrives while it is read.
pub struct Reply {
    head: Head,
    transfer: Option<Transfer>,
    chunk: Cursor<Vec<u8>>,
    /// The time for which reads may still wait. Each byte adds to it.
    allowance: Duration,
    /// The rate below which reads fail, after the stall timeout.
    pub bytes_per_second_min: u64,
}

impl Web {
    /// `typed` has the servers that the user has named, which may be in a private network.
    pub fn new<'u>(config: &Config, typed: impl IntoIterator<Item = &'u Url>) -> Self {
        let mut client = Client {
            agents: Some(Arc::default()),
            pause_timeout: REPEATED_TIME_MAX,
            ..Client::new(config)
        };
        typed.into_iter().for_each(|url| client.allow_private_host(url));
        Self(client)
    }

    /// Asks for a part of a file. `u64::MAX` stands for its end. A server may send all of it.
    pub fn get(&self, url: &Url, part: Range<u64>) -> Result<Reply, FetchError> {
        let headers = match (part.start, part.end) {
            (0, u64::MAX) => Vec::new(),
            (from, u64::MAX) => vec![("range", format!("bytes={from}-"))],
            (from, end) => vec![("range", format!("bytes={from}-{}", end.saturating_sub(1)))],
        };
        self.send(&Call { headers, ..Call::get(url) })
    }

    pub fn head(&self, url: &Url) -> Result<Reply, FetchError> {
        self.send(&Call { method: Method::HEAD, ..Call::get(url) })
    }

    pub fn put(
        &self,
        url: &Url,
        headers: Vec<(&'static str, String)>,
        body: &[u8],
    ) -> Result<Reply, FetchError> {
        self.send(&Call { method: Method::PUT, headers, body: Some(body.into()), ..Call::get(url) })
    }

    /// Fails with [`FetchError::Status`] unless the status means success.
    fn send(&self, call: &Call) -> Result<Reply, FetchError> {
        let begun = Instant::now();
        let attempt = || {
            let mut transfer = self.0.send(call.clone());
            let head = transfer.head(&AtomicBool::new(false))?;
            if !head.status.is_success() {
                return Err(head.status_error());
            }
            Ok(Reply {
                head,
                transfer: Some(transfer),
                chunk: Cursor::default(),
                allowance: self.0.stall_timeout,
                bytes_per_second_min: BYTES_PER_SECOND_MIN,
            })
        };
        match attempt() {
            Err(error) if error.is_transient() && begun.elapsed() < REPEATED_TIME_MAX => attempt(),
            result => result,
        }
    }
}

impl Reply {
    /// Returns `true` if the body is a range of the file.
    pub fn is_partial(&self) -> bool {
        self.head.range_start().is_some_and(|start| start > 0)
    }

    /// Returns the `ETag`.
    pub fn tag(&self) -> Option<&str> {
        self.head.text(header::ETAG)
    }
}

impl Read for Reply {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.chunk.position() == self.chunk.get_ref().len() as u64
            && let Some(transfer) = &mut self.transfer
        {
            let begun = Instant::now();
            // The time between two reads is not the server's fault.
            transfer.window = (begun, 0);
            let Some(chunk) = transfer.chunk(&AtomicBool::new(false)).map_err(io::Error::other)?
            else {
                self.transfer = None;
                return Ok(0);
            };
            let earned =
                Duration::from_millis(chunk.len() as u64 * 1000 / self.bytes_per_second_min.max(1));
            let left = (self.allowance + earned).checked_sub(begun.elapsed());
            let left = left.ok_or_else(|| io::Error::other("the server is too slow"))?;
            self.allowance = left.min(transfer.stall_timeout);
            self.chunk = Cursor::new(chunk);
        }
        self.chunk.read(to)
    }
}
