//! Produces optimized code for a module that is running with baseline code.
//!
//! The optimizer is a separate process that outlives its command. Otherwise, a program that always
//! exits quickly would never be optimized. It parses nothing: a confined worker compiles the module.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _, Write as _},
    os::unix::process::{CommandExt as _, parent_id},
    path::Path,
    process::Stdio,
    thread,
    time::{Duration, Instant},
};

use super::{engine::MODULE_BYTES_MAX, modules::Modules};
use crate::{cache::Cache, process};

/// Maximum time for which the command has the processors to itself. Only a command that runs longer
/// gains more from better code than the optimizer costs it.
const HEAD_START: Duration = Duration::from_secs(30);

/// Maximum time for optimizing one module.
const TIME_MAX: Duration = Duration::from_mins(30);

/// The nice value of an optimizer whose command has exited.
const NICENESS: i32 = 10;

/// Starts the optimizer for the module whose baseline code is in `baseline`. Fails if it is
/// already running.
pub(super) fn start(
    executable: &Path,
    cache: &Cache,
    baseline: &Path,
    wasm: &[u8],
    memory: u64,
    code: u64,
) -> io::Result<()> {
    let claim = File::open(baseline)?;
    claim.try_lock()?;
    let mut module = tempfile::tempfile_in(cache.modules())?;
    module.write_all(wasm)?;
    module.rewind()?;
    let mut child = process::worker(executable, "optimize")
        .arg(cache.directory())
        .args([memory, code, std::process::id().into()].map(|number| number.to_string()))
        .stdin(module)
        // The descriptor is read-only. It keeps the lock until the optimizer exits.
        .stdout(claim)
        .stderr(Stdio::null())
        .current_dir("/")
        // Ctrl-C ends the command, but not the optimizer.
        .process_group(0)
        .spawn()?;
    thread::Builder::new().spawn(move || child.wait()).map(drop)
}

/// Optimizes the module on stdin for the process `parent`. This function implements
/// `assize worker optimize`.
pub fn optimize(cache: &Path, memory: u64, code: u64, parent: u32) -> io::Result<()> {
    let begun = Instant::now();
    while parent_id() == parent && begun.elapsed() < HEAD_START {
        thread::sleep(Duration::from_millis(200));
    }
    if parent_id() != parent {
        rustix::process::nice(NICENESS)?;
    }
    // This path stays valid if Assize is upgraded in the meantime.
    let modules = Modules::new(&Cache::new(cache), Path::new("/proc/self/exe"));
    // Optimizers take turns, because each can need gigabytes of memory.
    let turn = File::open(modules.key_path())?;
    turn.lock()?;
    // Do not create a cache again that was deleted in the meantime.
    modules.key_path().metadata()?;
    let mut wasm = Vec::new();
    io::stdin().take(MODULE_BYTES_MAX).read_to_end(&mut wasm)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let compiled = modules.compiled(&wasm, memory, code, |_| {});
    let compiled = runtime.block_on(async { tokio::time::timeout(TIME_MAX, compiled).await })?;
    compiled.map(drop).map_err(io::Error::other)
}
