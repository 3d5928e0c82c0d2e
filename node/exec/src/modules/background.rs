//! Starts the background process (`optimizer.rs`) that replaces a module's quickly compiled
//! *baseline* code with optimized code.

use std::{
    io::{self, Seek as _, Write as _},
    path::{Path, PathBuf},
    process::Stdio,
    thread,
    time::Duration,
};

use local::cache::{self, Cache};
use platform::process;

use super::Modules;

/// Time after which a failed optimization is tried again.
const RETRY_INTERVAL: Duration = Duration::from_hours(7 * 24);

/// Starts the optimizer for the module whose baseline code is in `baseline`. Fails if that
/// optimizer is already running, and does nothing if it has failed within [`RETRY_INTERVAL`].
///
/// `memory` limits the compiler's memory, and `code` the size of the machine code, both in bytes.
pub(super) fn start(
    executable: &Path,
    cache: &Cache,
    baseline: &Path,
    wasm: &[u8],
    memory: u64,
    code: u64,
) -> io::Result<()> {
    let failure = failure_path(cache, wasm);
    if failure.exists() && !cache::is_unused_for(&failure, RETRY_INTERVAL) {
        return Ok(());
    }
    let claim = platform::locks::try_hold(baseline)?;
    let mut module = tempfile::tempfile_in(cache.modules())?;
    module.write_all(wasm)?;
    module.rewind()?;
    let mut command = process::worker(executable, "optimize");
    command
        .arg(cache.directory())
        .args([memory, code, std::process::id().into()].map(|number| number.to_string()))
        .stdin(module)
        // The optimizer prints nothing, so stdout can hold the lock on `baseline` until it exits.
        .stdout(claim)
        .stderr(Stdio::null())
        .current_dir("/");
    let mut child = process::spawn_apart(&mut command)?;
    thread::Builder::new().spawn(move || child.wait()).map(drop)
}

pub(crate) fn failure_path(cache: &Cache, wasm: &[u8]) -> PathBuf {
    cache.modules().join(format!("{}.failed", Modules::hash(wasm)))
}
