//! The lines of a build's log that its user should see even if the build succeeds.

use std::{fs::File, io::Read as _};

use protocol::id::ActionId;
use store::Store;

const PREFIX: &str = "assize: notice: ";

/// Maximum number of bytes that are read from the start of a log.
const LOG_BYTES_MAX: u64 = 64 << 10;

/// Maximum number of notices of one build.
const NOTICES_MAX: usize = 10;

pub(crate) fn from_log(store: &Store, action: &ActionId) -> Vec<String> {
    let mut log = Vec::new();
    let _ = File::open(store.log_path(action))
        .and_then(|file| file.take(LOG_BYTES_MAX).read_to_end(&mut log));
    let log = String::from_utf8_lossy(&log);
    log.lines()
        .filter_map(|line| line.strip_prefix(PREFIX))
        .take(NOTICES_MAX)
        .map(Into::into)
        .collect()
}
