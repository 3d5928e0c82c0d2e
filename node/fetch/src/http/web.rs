//! Single requests with the rules of fetches, for mirrors and buckets. Connections stay open.

use std::{
    io::{self, BufRead, Cursor, Read},
    ops::Range,
    sync::atomic::AtomicBool,
    time::{Duration, Instant},
};

use ureq::http::{Method, header};
use url::Url;

use super::{Call, Client, Head, Transfer, retry::Retry};
use crate::{
    Config, FetchError,
    logins::{Delivery, Logins},
};

/// Maximum number of idle connections to one server.
pub(super) const CONNECTIONS_MAX: usize = 10;

/// Maximum duration of a failed request that is repeated at once. A server may close an idle
/// connection.
const REPEATED_TIME_MAX: Duration = Duration::from_secs(1);

/// Default of [`Reply::bytes_per_second_min`].
const BYTES_PER_SECOND_MIN: u64 = 4 << 10;

static NOT_CANCELLED: AtomicBool = AtomicBool::new(false);

#[derive(Debug, Clone)]
pub struct Web {
    client: Client,
    retry: Retry,
}

/// A response, whose body arrives while it is read. A broken download continues by itself.
pub struct Reply {
    web: Web,
    call: Call,
    /// The end of the requested part.
    end: u64,
    /// `true` if only a validator shows that two answers are about the same content.
    may_change: bool,
    head: Head,
    transfer: Option<Transfer>,
    chunk: Cursor<Vec<u8>>,
    /// The offset in the file at which `chunk` ends.
    offset: u64,
    /// The number of known bytes that the server is about to send again.
    repeated: u64,
    /// The time for which reads may still wait. Each byte adds to it.
    allowance: Duration,
    /// The rate below which reads fail, after the stall timeout.
    pub bytes_per_second_min: u64,
}

/// Returns the headers that request a part of a file.
fn range(part: Range<u64>) -> Vec<(&'static str, String)> {
    match (part.start, part.end) {
        (0, u64::MAX) => Vec::new(),
        (from, u64::MAX) => vec![("range", format!("bytes={from}-"))],
        (from, end) => vec![("range", format!("bytes={from}-{}", end.saturating_sub(1)))],
    }
}

impl Web {
    /// `typed` has the servers that the user has named, which may be in a private network.
    pub fn new<'u>(config: &Config, typed: impl IntoIterator<Item = &'u Url>) -> Self {
        let mut client = Client { shares_connections: true, ..Client::new(config) };
        if config.retries == 0 {
            client.pause_timeout = REPEATED_TIME_MAX;
        }
        typed.into_iter().for_each(|url| client.allow_private_host(url));
        Self { client, retry: Retry::new(config) }
    }

    #[doc(hidden)]
    pub fn log_in(&mut self, logins: &Logins) {
        logins.addresses().for_each(|url| self.client.allow_private_host(url));
        self.client.logins = logins.clone();
    }

    /// Returns the fate of the login for an address, if there is one.
    #[doc(hidden)]
    pub fn login_for(&self, url: &Url) -> Option<Delivery> {
        let source = self.client.logins.source(url.as_str())?;
        Some(if self.client.is_exposed(url) { Delivery::Withheld } else { Delivery::Sent(source) })
    }

    /// Asks for a part of a file. `u64::MAX` stands for its end. A server may send all of it.
    pub fn get(&self, url: &Url, part: Range<u64>) -> Result<Reply, FetchError> {
        let reply = self.send(Call { headers: range(part.clone()), ..Call::get(url) })?;
        Reply { end: part.end, ..reply }.successful()
    }

    /// Like [`Web::get`], for a file that changes. Caches on the way must ask the server.
    #[doc(hidden)]
    pub fn get_current(&self, url: &Url, part: Range<u64>) -> Result<Reply, FetchError> {
        let mut headers = range(part.clone());
        headers.push(("cache-control", "no-cache".into()));
        let reply = self.send(Call { headers, ..Call::get(url) })?;
        Reply { end: part.end, may_change: true, ..reply }.successful()
    }

    pub fn head(&self, url: &Url) -> Result<Reply, FetchError> {
        self.send(Call { method: Method::HEAD, ..Call::get(url) })?.successful()
    }

    pub fn put(
        &self,
        url: &Url,
        headers: Vec<(&'static str, String)>,
        body: &[u8],
    ) -> Result<Reply, FetchError> {
        self.ask(url, headers, Some(body))?.successful()
    }

    pub(crate) fn post(&self, url: &Url, body: &serde_json::Value) -> Result<Reply, FetchError> {
        let headers = vec![("content-type", "application/json".into())];
        let body = Some(body.to_string().as_bytes().into());
        self.send(Call { method: Method::POST, headers, body, ..Call::get(url) })?.successful()
    }

    /// Puts `body`, or else gets the file. A refusal is returned too, because it names its cause.
    #[doc(hidden)]
    pub fn ask(
        &self,
        url: &Url,
        headers: Vec<(&'static str, String)>,
        body: Option<&[u8]>,
    ) -> Result<Reply, FetchError> {
        let method = if body.is_some() { Method::PUT } else { Method::GET };
        let call = Call { method, headers, body: body.map(Into::into), ..Call::get(url) };
        Ok(Reply { may_change: true, ..self.send(call)? })
    }

    fn send(&self, call: Call) -> Result<Reply, FetchError> {
        let mut web = self.clone();
        let (transfer, head) = web.begin(&call, 0)?;
        Ok(Reply {
            web,
            call,
            end: u64::MAX,
            may_change: false,
            offset: head.range_start().unwrap_or(0),
            head,
            transfer: Some(transfer),
            chunk: Cursor::default(),
            repeated: 0,
            allowance: self.client.stall_timeout,
            bytes_per_second_min: BYTES_PER_SECOND_MIN,
        })
    }

    /// Repeats a request while its fault may pass. `offset` measures the progress of a download.
    fn begin(&mut self, call: &Call, offset: u64) -> Result<(Transfer, Head), FetchError> {
        let mut begun = Some(Instant::now());
        loop {
            let mut transfer = self.client.send(call.clone());
            let error = match transfer.head(&NOT_CANCELLED) {
                Ok(head) if head.status.is_success() || !head.status_error().is_transient() => {
                    return Ok((transfer, head));
                }
                Ok(head) => head.status_error(),
                Err(error) => error,
            };
            let is_early = begun.take().is_some_and(|begun| begun.elapsed() < REPEATED_TIME_MAX);
            if !is_early || !error.is_transient() {
                self.retry.pause(error, offset, &NOT_CANCELLED)?;
            }
        }
    }
}

impl Reply {
    /// Returns `true` if the body is a range of the file.
    pub fn is_partial(&self) -> bool {
        self.head.range_start().is_some_and(|start| start > 0)
    }

    /// Returns the address to which redirects have led, for display.
    #[doc(hidden)]
    pub fn redirection(&self) -> Option<String> {
        (self.head.url != self.call.url).then(|| super::redacted(&self.head.url))
    }

    /// Returns the `ETag`.
    pub fn tag(&self) -> Option<&str> {
        self.head.text(header::ETAG)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.text(name.parse().ok()?)
    }

    pub fn status(&self) -> u16 {
        self.head.status.as_u16()
    }

    fn successful(self) -> Result<Self, FetchError> {
        if self.head.status.is_success() { Ok(self) } else { Err(self.head.status_error()) }
    }

    fn receive(&mut self) -> Result<(), FetchError> {
        let Some(transfer) = &mut self.transfer else { return Ok(()) };
        let begun = Instant::now();
        // The time between two reads is not the server's fault.
        transfer.restart_window(begun);
        let Some(chunk) = transfer.chunk(&NOT_CANCELLED)? else {
            self.transfer = None;
            return Ok(());
        };
        let length = chunk.len() as u64;
        let timeout = transfer.stall_timeout;
        let earned = Duration::from_millis(length * 1000 / self.bytes_per_second_min.max(1));
        let left = (self.allowance + earned).checked_sub(begun.elapsed());
        let stalled = || FetchError::Stalled { url: transfer.url.clone(), timeout };
        self.allowance = left.ok_or_else(stalled)?.min(timeout);
        let known = self.repeated.min(length);
        self.repeated -= known;
        self.offset = self.offset.saturating_add(length - known);
        self.chunk = Cursor::new(chunk);
        self.chunk.set_position(known);
        Ok(())
    }

    /// Asks for the rest of the file. The caller has used its start, so it must be the same file.
    fn resume(&mut self, error: FetchError) -> Result<(), FetchError> {
        let is_unrecognisable = self.may_change && self.head.validator().is_none();
        if self.call.method != Method::GET || is_unrecognisable {
            return Err(error);
        }
        self.web.retry.pause(error, self.offset, &NOT_CANCELLED)?;

        let mut call = self.call.clone();
        call.headers.retain(|(name, _)| *name != "range");
        call.headers.extend(range(self.offset..self.end));
        let (transfer, head) = self.web.begin(&call, self.offset)?;
        let is_same = head.status.is_success() && head.validator() == self.head.validator();
        let repeated = self.offset.checked_sub(head.range_start().unwrap_or(0)).filter(|_| is_same);
        self.repeated = repeated.ok_or_else(|| FetchError::Truncated {
            url: transfer.url.clone(),
            expected: self.head.length().unwrap_or_default(),
            found: self.offset,
        })?;
        self.allowance = transfer.stall_timeout;
        self.transfer = Some(transfer);
        Ok(())
    }
}

impl BufRead for Reply {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.chunk.fill_buf()?.is_empty() && self.transfer.is_some() {
            self.receive().or_else(|error| self.resume(error)).map_err(io::Error::other)?;
        }
        self.chunk.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.chunk.consume(amount);
    }
}

impl Read for Reply {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?;
        self.chunk.read(to)
    }
}
