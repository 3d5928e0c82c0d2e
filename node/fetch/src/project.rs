//! Completes a Cargo project that is about to be pinned.

use std::{path::Path, sync::atomic::AtomicBool};

use super::{Config, FetchError, cargo};

/// Makes Cargo write the lock file of a manifest. Cargo runs in `scratch`, because the project's own
/// configuration could name programs.
pub fn generate_lock(manifest: &Path, config: &Config, scratch: &Path) -> Result<(), FetchError> {
    config.check_online("Cargo.lock")?;
    let args = ["generate-lockfile", "--manifest-path", &manifest.to_string_lossy()];
    cargo::client("Cargo.lock", scratch, config)?.run(&args, &AtomicBool::new(false)).map(drop)
}
