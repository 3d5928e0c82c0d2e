//! Receives a response from the thread that reads it, and detects stalls.

use std::{
    sync::{
        atomic::AtomicBool,
        mpsc::{Receiver, RecvTimeoutError},
    },
    time::{Duration, Instant},
};

use ureq::http::{HeaderMap, StatusCode, header};
use url::Url;

use super::{redacted, retry};
use crate::{
    FetchError, STALL_BYTES_MIN,
    partial::{POLL_INTERVAL, check_cancelled},
};

/// Maximum length of a stored validator (`ETag` or `Last-Modified`), in bytes. Real validators are
/// shorter than 100 bytes.
const VALIDATOR_BYTES_MAX: usize = 512;

/// A message from the reader thread. The head comes first, then the chunks, and finally `End` or
/// `Failed`.
pub(super) enum Message {
    Head(Box<Head>),
    Chunk(Vec<u8>),
    End,
    Failed(FetchError),
}

/// The status and the headers of a response.
pub(super) struct Head {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) url: Url,
}

impl Head {
    pub(super) fn text(&self, name: header::HeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    pub(super) fn length(&self) -> Option<u64> {
        self.text(header::CONTENT_LENGTH)?.trim().parse().ok()
    }

    /// Returns the offset at which a partial response begins.
    pub(super) fn range_start(&self) -> Option<u64> {
        let range = self.text(header::CONTENT_RANGE)?.strip_prefix("bytes ")?;
        range.split_once('-')?.0.trim().parse().ok()
    }

    /// Returns the validator for `If-Range`. RFC 9110 §13.1.5 does not allow weak tags there.
    pub(super) fn validator(&self) -> Option<String> {
        let strong = self.text(header::ETAG).filter(|tag| tag.starts_with('"'));
        let validator = strong.or_else(|| self.text(header::LAST_MODIFIED))?;
        (validator.len() <= VALIDATOR_BYTES_MAX).then(|| validator.to_owned())
    }

    pub(super) fn status_error(&self) -> FetchError {
        let status = self.status.as_u16();
        let retry_after = self.text(header::RETRY_AFTER).and_then(|after| {
            retry::begin_pause(&self.url, status, after, self.text(header::DATE))
        });
        FetchError::Status { url: redacted(&self.url), status, retry_after }
    }
}

/// Receives messages from a reader thread.
pub(super) struct Transfer {
    receiver: Receiver<Message>,
    pub(super) url: String,
    pub(super) stall_timeout: Duration,
    /// Start of the current stall window.
    window_start: Instant,
    /// Number of bytes received since then.
    window_bytes: usize,
}

impl Transfer {
    pub(super) fn new(receiver: Receiver<Message>, url: String, stall_timeout: Duration) -> Self {
        Self { receiver, url, stall_timeout, window_start: Instant::now(), window_bytes: 0 }
    }

    /// Begins a new stall window.
    pub(super) fn restart_window(&mut self, now: Instant) {
        self.window_start = now;
        self.window_bytes = 0;
    }

    /// Waits for the head of the response.
    pub(super) fn head(&mut self, cancel: &AtomicBool) -> Result<Head, FetchError> {
        loop {
            match self.receiver.recv_timeout(POLL_INTERVAL) {
                Ok(Message::Head(head)) => {
                    self.restart_window(Instant::now());
                    return Ok(*head);
                }
                Ok(Message::Failed(error)) => return Err(error),
                Ok(Message::Chunk(_) | Message::End) | Err(RecvTimeoutError::Disconnected) => {
                    return Err(self.lost_thread_error());
                }
                Err(RecvTimeoutError::Timeout) => check_cancelled(cancel)?,
            }
        }
    }

    /// Returns the next chunk, or `None` at the end.
    pub(super) fn chunk(&mut self, cancel: &AtomicBool) -> Result<Option<Vec<u8>>, FetchError> {
        loop {
            let message = self.receiver.recv_timeout(POLL_INTERVAL);
            check_cancelled(cancel)?;
            match message {
                Ok(Message::Chunk(bytes)) => {
                    self.window_bytes += bytes.len();
                    self.check_speed()?;
                    return Ok(Some(bytes));
                }
                Ok(Message::End) => return Ok(None),
                Ok(Message::Failed(error)) => return Err(error),
                Ok(Message::Head(_)) | Err(RecvTimeoutError::Disconnected) => {
                    return Err(self.lost_thread_error());
                }
                Err(RecvTimeoutError::Timeout) => self.check_speed()?,
            }
        }
    }

    fn check_speed(&mut self) -> Result<(), FetchError> {
        if self.window_start.elapsed() < self.stall_timeout {
            return Ok(());
        }
        let bytes = self.window_bytes;
        self.restart_window(Instant::now());
        if bytes < STALL_BYTES_MIN {
            return Err(FetchError::Stalled { url: self.url.clone(), timeout: self.stall_timeout });
        }
        Ok(())
    }

    /// Creates the error for a reader thread that exited without sending its final message. This
    /// happens only if the thread panicked.
    fn lost_thread_error(&self) -> FetchError {
        FetchError::Transport {
            url: self.url.clone(),
            source: Box::new(ureq::Error::ConnectionFailed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::parse;

    #[test]
    fn weak_etag_is_no_validator() {
        let head = |pairs: &[(header::HeaderName, &str)]| Head {
            status: StatusCode::OK,
            headers: pairs
                .iter()
                .map(|(name, value)| (name.clone(), value.parse().unwrap()))
                .collect(),
            url: parse("http://h/").unwrap(),
        };
        let date = "Wed, 21 Oct 2015 07:28:00 GMT";
        assert_eq!(head(&[(header::ETAG, "\"a\"")]).validator().unwrap(), "\"a\"");
        let weak = head(&[(header::ETAG, "W/\"a\""), (header::LAST_MODIFIED, date)]);
        assert_eq!(weak.validator().unwrap(), date);
        assert_eq!(head(&[(header::ETAG, "W/\"a\"")]).validator(), None);
        assert_eq!(head(&[(header::CONTENT_RANGE, "bytes 5-9/10")]).range_start(), Some(5));
        assert_eq!(head(&[(header::CONTENT_RANGE, "bytes */10")]).range_start(), None);
    }
}
