//! Produces optimized code for a module that is running with baseline code.
//!
//! The optimizer is a separate process that outlives its command. Otherwise, a program that always
//! exits quickly would never be optimized. Only a confined worker parses the module.

use std::{
    io::{self, Read as _},
    path::Path,
    thread,
    time::{Duration, Instant, SystemTime},
};

use local::cache::Cache;
use platform::{
    priority,
    process::{self, parent_id},
};
use sandbox::module::MODULE_BYTES_MAX;

use super::modules::{Modules, background::failure_path};

/// Time for which the optimizer leaves the processors to its command. Competing for them would cost
/// a shorter command more time than optimized code saves.
const HEAD_START: Duration = Duration::from_secs(30);

/// Maximum time that the optimizer waits for its command.
const WAIT_MAX: Duration = Duration::from_mins(10);

/// Maximum time for optimizing one module.
const TIME_MAX: Duration = Duration::from_mins(30);

/// Optimizes the module on stdin for the process `parent`. This function implements
/// `assize worker optimize`.
pub fn optimize(cache: &Path, memory: u64, code: u64, parent: u32) -> io::Result<()> {
    // Inherited locks and pipes must not outlive the command.
    process::drop_inherited()?;
    let begun = Instant::now();
    let modules = Modules::new(&Cache::new(cache), &process::own_executable()?);
    // A running program keeps its code, so only programs that start later can benefit.
    let earliest = SystemTime::now() + HEAD_START;
    while parent_id() == parent
        && begun.elapsed() < WAIT_MAX
        && modules.key_path().metadata()?.modified()? < earliest
    {
        thread::sleep(Duration::from_millis(200));
    }
    if parent_id() != parent {
        priority::lower();
    }
    // Optimizers take turns, because each can need gigabytes of memory.
    let _turn = platform::locks::hold(&modules.key_path())?;
    // Do not recreate a cache that was deleted in the meantime.
    modules.key_path().metadata()?;
    let mut wasm = Vec::new();
    io::stdin().take(MODULE_BYTES_MAX).read_to_end(&mut wasm)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    // Unlike `compiled`, this makes no program wait for a process with a low priority.
    let compiled =
        modules.best(&wasm, Modules::hash(&wasm), crate::Tier::Optimized, memory, code, |_| {});
    let compiled = runtime.block_on(async { tokio::time::timeout(TIME_MAX, compiled).await });
    if !matches!(compiled, Ok(Ok(_))) {
        std::fs::write(failure_path(modules.cache(), &wasm), format!("{compiled:?}\n"))?;
    }
    Ok(())
}
