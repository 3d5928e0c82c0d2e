//! Decides when a request is repeated. A server's `Retry-After` holds for all requests to it.

use std::{
    collections::HashMap,
    sync::{LazyLock, Mutex, PoisonError, atomic::AtomicBool},
    time::{Duration, Instant, SystemTime},
};

use url::{Origin, Url};

use crate::{
    Config, FetchError,
    partial::{POLL_INTERVAL, check_cancelled},
};

/// Number of new bytes that a download must receive before its retry count is reset.
const RETRY_RESET_BYTES: u64 = 1 << 20;

/// Maximum time that a fetch waits for a server. If the server asks for more, the fetch fails.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(120);

/// Maximum time for which a node leaves a server alone.
const PAUSE_MAX: Duration = Duration::from_hours(24);

/// The servers that have sent `Retry-After`.
static PAUSES: LazyLock<Mutex<HashMap<Origin, Pause>>> = LazyLock::new(Mutex::default);

#[derive(Clone, Copy)]
struct Pause {
    end: Instant,
    /// The status of the response that has begun the pause.
    status: u16,
}

/// Records a `Retry-After`. `date` is the server's own time, because the clocks may differ.
pub(super) fn begin_pause(
    url: &Url,
    status: u16,
    after: &str,
    date: Option<&str>,
) -> Option<Duration> {
    let time = |text: &str| httpdate::parse_http_date(text.trim()).ok();
    let pause = match after.trim().parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => {
            time(after)?.duration_since(date.and_then(time).unwrap_or_else(SystemTime::now)).ok()?
        }
    };
    let now = Instant::now();
    let mut pauses = PAUSES.lock().unwrap_or_else(PoisonError::into_inner);
    pauses.retain(|_, known| known.end > now);
    let known = pauses.entry(url.origin()).or_insert(Pause { end: now, status });
    known.end = (now + pause.min(PAUSE_MAX)).max(known.end);
    Some(pause)
}

/// Waits for the end of a server's pause. Fails at once if that takes longer than `timeout`.
pub(super) fn await_pause(url: &Url, timeout: Duration) -> Result<(), FetchError> {
    let pause = PAUSES.lock().unwrap_or_else(PoisonError::into_inner).get(&url.origin()).copied();
    let Some(Pause { end, status }) = pause else { return Ok(()) };
    let left = end.saturating_duration_since(Instant::now());
    if left > timeout {
        return Err(FetchError::Status {
            url: super::redacted(url),
            status,
            retry_after: Some(left),
        });
    }
    std::thread::sleep(left);
    Ok(())
}

/// Number of retries left, and the delay before the next one.
#[derive(Debug, Clone)]
pub(super) struct Retry {
    retries_left: u32,
    retries: u32,
    delay: Duration,
    first_delay: Duration,
    /// Length of the file when the retry count was last reset.
    length_at_reset: u64,
}

impl Retry {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            retries_left: config.retries,
            retries: config.retries,
            delay: config.retry_delay,
            first_delay: config.retry_delay,
            length_at_reset: 0,
        }
    }

    /// Waits before the next attempt, or returns `error` if it is not retryable.
    ///
    /// If an attempt downloads at least [`RETRY_RESET_BYTES`], the retry count is reset, so that
    /// large files can be downloaded over an unreliable connection.
    pub(super) fn pause(
        &mut self,
        error: FetchError,
        length: u64,
        cancel: &AtomicBool,
    ) -> Result<(), FetchError> {
        if !error.is_transient() {
            return Err(error);
        }
        if length.saturating_sub(self.length_at_reset) >= RETRY_RESET_BYTES {
            self.retries_left = self.retries;
            self.delay = self.first_delay;
            self.length_at_reset = length;
        }
        if self.retries_left == 0 {
            return Err(error);
        }
        self.retries_left -= 1;
        if matches!(error, FetchError::Status { retry_after, .. } if retry_after > Some(WAIT_MAX)) {
            return Err(error);
        }
        let until = Instant::now() + self.delay;
        self.delay *= 2;
        while let Some(rest) = until.checked_duration_since(Instant::now()) {
            check_cancelled(cancel)?;
            std::thread::sleep(rest.min(POLL_INTERVAL));
        }
        Ok(())
    }
}
