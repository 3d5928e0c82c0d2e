//! Tells whether a file has come from its own locations, or only by its hash.

use std::{path::Path, sync::atomic::AtomicBool};

use protocol::derivation::Fetch;

pub use crate::fallback::is_by_hash;
use crate::{Config, FetchError, Fetching, http::Job, partial::Partial};

/// Fails unless a location has the file. Asks no public archive. `work` must be empty.
pub fn confirm(
    fetch: &Fetch,
    config: &Config,
    work: &Path,
    cancel: &AtomicBool,
) -> Result<(), FetchError> {
    let partial = Partial::open(work, &fetch.sri, cancel)?;
    let job = Job { config, progress: &mut |_| {}, cancel };
    let fetching = Fetching { fetch, work, partial, job, falls_back: false };
    fetching.finish().map(drop).map_err(|error| match error {
        FetchError::AllFailed { name, mut attempts } => {
            match attempts.iter().position(|(_, error)| matches!(error, FetchError::Hash { .. })) {
                Some(wrong) => attempts.swap_remove(wrong).1,
                None => FetchError::AllFailed { name, attempts },
            }
        }
        other => other,
    })
}
