//! Downloads a file to disk or into memory, and repeats the request after a passing fault.

use std::{
    sync::atomic::AtomicBool,
    time::{Duration, Instant},
};

use ureq::http::{StatusCode, header};
use url::Url;

use super::{Call, Client, Job, redacted, retry::Retry, transfer::Transfer};
use crate::{FetchError, Progress, partial::Partial};

/// Minimum time between two progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// Downloads `url` into `partial`, but does not check the hash. Returns `true` if bytes from an
/// earlier download were reused.
pub(crate) fn download(
    client: &Client,
    url: &Url,
    partial: &mut Partial,
    job: &mut Job,
) -> Result<bool, FetchError> {
    let mut retry = Retry::new(job.config);
    loop {
        match attempt(client, url, partial, job) {
            Ok(resumed) => return Ok(resumed),
            Err(error) => retry.pause(error, partial.length(), job.cancel)?,
        }
    }
}

/// A file that has been downloaded into memory.
pub(crate) struct Document {
    pub(crate) bytes: Vec<u8>,
    /// The content type, in lower case.
    pub(crate) content_type: String,
    /// The URL after all redirects.
    pub(crate) url: Url,
}

/// Downloads a document of at most `limit` bytes.
pub(crate) fn document(
    client: &Client,
    url: &Url,
    accept: &'static str,
    limit: u64,
    job: &mut Job,
) -> Result<Document, FetchError> {
    let mut retry = Retry::new(job.config);
    loop {
        match read_document(client, url, accept, limit, job.cancel) {
            Ok(document) => return Ok(document),
            Err(error) => retry.pause(error, 0, job.cancel)?,
        }
    }
}

/// Makes one request and adds the response to `partial`. Returns `true` if the server resumed an
/// earlier download.
fn attempt(
    client: &Client,
    url: &Url,
    partial: &mut Partial,
    job: &mut Job,
) -> Result<bool, FetchError> {
    let mut from = partial.resumable(url.as_str());
    let (mut transfer, head) = loop {
        let resume =
            |(at, validator)| vec![("range", format!("bytes={at}-")), ("if-range", validator)];
        let headers = from.clone().map(resume).unwrap_or_default();
        let mut transfer = client.send(Call { headers, ..Call::get(url) });
        let head = transfer.head(job.cancel)?;
        match (head.status, &from) {
            (StatusCode::PARTIAL_CONTENT, Some((at, _))) if head.range_start() == Some(*at) => {
                partial.resume(job.cancel)?;
                (job.progress)(Progress::Resuming { at: *at });
                break (transfer, head);
            }
            (StatusCode::PARTIAL_CONTENT | StatusCode::RANGE_NOT_SATISFIABLE, Some(_)) => {
                from = None
            }
            (StatusCode::OK, _) => {
                partial.restart(url.as_str(), head.validator())?;
                from = None;
                break (transfer, head);
            }
            _ => return Err(head.status_error()),
        }
    };
    let total = head.length().map(|length| partial.length().saturating_add(length));
    match receive(&mut transfer, total, url, partial, job) {
        Err(FetchError::Transport { source, .. })
            if is_unexpected_eof(&source) && total.is_some() =>
        {
            let expected = total.unwrap_or_default();
            let found = partial.length();
            Err(FetchError::Truncated { url: redacted(url), expected, found })
        }
        Err(error @ FetchError::TooLong { .. }) => {
            partial.restart(url.as_str(), None)?;
            Err(error)
        }
        other => other.map(|()| from.is_some()),
    }
}

fn receive(
    transfer: &mut Transfer,
    total: Option<u64>,
    url: &Url,
    partial: &mut Partial,
    job: &mut Job,
) -> Result<(), FetchError> {
    let limit = job.config.limit;
    let too_long = |found| FetchError::TooLong { location: redacted(url), found, limit };
    if total.is_some_and(|total| total > limit) {
        return Err(too_long(total));
    }
    let mut reported = None::<Instant>;
    while let Some(bytes) = transfer.chunk(job.cancel)? {
        if partial.length() + bytes.len() as u64 > limit {
            return Err(too_long(None));
        }
        partial.append(&bytes)?;
        if reported.is_none_or(|at| at.elapsed() >= PROGRESS_INTERVAL) {
            reported = Some(Instant::now());
            (job.progress)(Progress::Bytes { done: partial.length(), total });
        }
    }
    let found = partial.length();
    (job.progress)(Progress::Bytes { done: found, total });
    match total {
        Some(expected) if found < expected => {
            Err(FetchError::Truncated { url: redacted(url), expected, found })
        }
        _ => Ok(()),
    }
}

fn read_document(
    client: &Client,
    url: &Url,
    accept: &'static str,
    limit: u64,
    cancel: &AtomicBool,
) -> Result<Document, FetchError> {
    let mut transfer = client.send(Call { accept, ..Call::get(url) });
    let head = transfer.head(cancel)?;
    if head.status != StatusCode::OK {
        return Err(head.status_error());
    }
    let mut document = Vec::new();
    while let Some(bytes) = transfer.chunk(cancel)? {
        if document.len() as u64 + bytes.len() as u64 > limit {
            return Err(FetchError::PageTooLong { url: redacted(url), limit });
        }
        document.extend_from_slice(&bytes);
    }
    let content_type = head.text(header::CONTENT_TYPE).unwrap_or_default().to_ascii_lowercase();
    Ok(Document { bytes: document, content_type, url: head.url })
}

fn is_unexpected_eof(error: &ureq::Error) -> bool {
    matches!(error, ureq::Error::Io(error) if error.kind() == std::io::ErrorKind::UnexpectedEof)
}
