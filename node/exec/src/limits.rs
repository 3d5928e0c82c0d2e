//! The limits of a build. A build that reaches a limit is always aborted, so guests cannot observe
//! the limits (SPEC §7.4).

use std::time::Duration;

use sandbox::{errno::Abort, wasi::End};
use serde::{Deserialize, Serialize};
use wasmtime::Trap;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// Maximum total size of linear memory and tables, in bytes.
    pub memory: u64,
    /// Maximum duration in seconds, including module compilation.
    pub seconds: u64,
    /// Maximum total size of the files that the build writes, in bytes.
    pub disk: u64,
    /// Maximum number of files, directories and symlinks that the build writes.
    pub files: u64,
    /// Maximum length of the log in bytes.
    pub log: u64,
}

impl Default for Limits {
    /// Returns limits that are sufficient for the largest compilers known to run as WebAssembly,
    /// and reasonable for an ordinary laptop.
    fn default() -> Self {
        Self { memory: 4 << 30, seconds: 3600, disk: 8 << 30, files: 1 << 20, log: 64 << 20 }
    }
}

impl Limits {
    /// Returns the limits that a derivation requests, capped by `self`.
    pub fn for_derivation(self, requested: &protocol::derivation::Limits) -> Self {
        Self {
            memory: requested.memory.unwrap_or(self.memory).min(self.memory),
            seconds: requested.seconds.unwrap_or(self.seconds).min(self.seconds),
            disk: requested.disk.unwrap_or(self.disk).min(self.disk),
            ..self
        }
    }

    /// Returns the memory limit of a process that compiles or executes a module, in bytes.
    pub fn process_memory(self) -> u64 {
        self.memory.saturating_add(HOST_BYTES)
    }

    /// Returns the maximum total size of the machine code for all modules, in bytes.
    pub fn code(self) -> u64 {
        self.disk.max(CODE_BYTES_MIN)
    }
}

/// Memory allowance for each build process, on top of the WebAssembly memory limit. It
/// covers the engine, the index of the inputs, and files that have not been moved to disk yet.
/// Compiling clang takes 1.9 GB on two cores, and usage grows with the core count.
const HOST_BYTES: u64 = 4 << 30;

/// Lower bound on [`Limits::code`]. A derivation that writes few files can still use large
/// programs. Clang compiles to 0.3 GB of machine code.
const CODE_BYTES_MIN: u64 = 1 << 30;

/// Number of module bytes per additional second of compile time. Clang is 750 times this size and
/// takes two minutes to compile on two busy cores.
const BYTES_PER_ADDITIONAL_SECOND: u64 = 100_000;

/// Maximum additional compile time per build.
const ADDITIONAL_TIME_MAX: Duration = Duration::from_secs(900);

/// The time that a build has left for compiling and executing modules.
///
/// A machine compiles each module only once. Without additional time for large modules, a build
/// with a short time limit would fail on every machine that has not compiled the build's programs
/// yet.
pub(crate) struct TimeLeft {
    left: Duration,
    additional: Duration,
}

impl TimeLeft {
    pub(crate) fn new(seconds: u64) -> Self {
        Self { left: Duration::from_secs(seconds), additional: ADDITIONAL_TIME_MAX }
    }

    /// Returns the time left for executing modules.
    pub(crate) fn to_execute(&self) -> Duration {
        self.left
    }

    /// Returns the time left for compiling a module of this size.
    pub(crate) fn to_compile(&self, bytes: usize) -> Duration {
        self.left.saturating_add(self.additional(bytes))
    }

    /// Subtracts the time spent compiling a module of this size.
    pub(crate) fn compiled(&mut self, bytes: usize, took: Duration) {
        let additional = self.additional(bytes).min(took);
        self.additional -= additional;
        self.left = self.left.saturating_sub(took - additional);
    }

    fn additional(&self, bytes: usize) -> Duration {
        Duration::from_secs(bytes as u64 / BYTES_PER_ADDITIONAL_SECOND).min(self.additional)
    }
}

/// Size of a table element in bytes.
const TABLE_ELEMENT_BYTES: u64 = 8;

/// Counts the bytes in linear memory and tables. Growth beyond a module's declared maximum fails,
/// as the WebAssembly standard requires. Growth beyond the limit, or beyond the host's memory,
/// aborts the build.
#[derive(Clone)]
pub struct Limiter {
    limit: u64,
    used: u64,
    peak: u64,
}

impl Limiter {
    pub fn new(limit: u64) -> Self {
        Self { limit, used: 0, peak: 0 }
    }

    /// Returns the reason for aborting if `error` means that the engine ran out of memory while
    /// allocating an exception. The engine swallows the error from [`Self::grow`] in this case.
    pub fn failed_allocation(&self, error: &wasmtime::Error) -> Option<Abort> {
        let trap =
            error.downcast_ref::<Trap>().filter(|trap| **trap == Trap::AllocationTooLarge)?;
        Some(match self.used > self.limit {
            true => Abort::Memory { limit: self.limit },
            false => Abort::Host(trap.to_string()),
        })
    }

    /// Returns the peak number of bytes in use.
    pub(crate) fn peak(&self) -> u64 {
        self.peak
    }

    /// Takes over the peak of a clone that has counted for a child process.
    pub(super) fn include_peak(&mut self, child: &Self) {
        self.peak = self.peak.max(child.peak);
    }

    fn grow(&mut self, from: u64, to: u64, maximum: Option<u64>) -> wasmtime::Result<bool> {
        if maximum.is_some_and(|maximum| to > maximum) {
            return Ok(false);
        }
        self.used = self.used.saturating_sub(from).saturating_add(to);
        if self.used > self.limit {
            return Err(End::Abort(Abort::Memory { limit: self.limit }).into());
        }
        self.peak = self.peak.max(self.used);
        Ok(true)
    }
}

impl wasmtime::ResourceLimiter for Limiter {
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        self.grow(current as u64, desired as u64, maximum.map(|bytes| bytes as u64))
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let bytes = |n: usize| (n as u64).saturating_mul(TABLE_ELEMENT_BYTES);
        self.grow(bytes(current), bytes(desired), maximum.map(bytes))
    }

    fn memory_grow_failed(&mut self, error: wasmtime::Error) -> wasmtime::Result<()> {
        Err(End::Abort(Abort::Host(error.to_string())).into())
    }

    fn table_grow_failed(&mut self, error: wasmtime::Error) -> wasmtime::Result<()> {
        Err(End::Abort(Abort::Host(error.to_string())).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn compiling_small_modules_counts_in_full() {
        let mut time = TimeLeft::new(10);
        assert_eq!(time.to_compile(4000), 10 * SECOND);
        time.compiled(4000, 3 * SECOND);
        assert_eq!((time.to_execute(), time.to_compile(4000)), (7 * SECOND, 7 * SECOND));
        time.compiled(4000, 8 * SECOND);
        assert_eq!(time.to_execute(), Duration::ZERO);
    }

    #[test]
    fn large_modules_get_limited_additional_time() {
        let mut time = TimeLeft::new(10);
        assert_eq!(time.to_compile(75_000_000), 760 * SECOND);
        time.compiled(75_000_000, 120 * SECOND);
        assert_eq!(time.to_execute(), 10 * SECOND);
        time.compiled(usize::MAX, 785 * SECOND);
        assert_eq!((time.to_execute(), time.to_compile(usize::MAX)), (5 * SECOND, 5 * SECOND));
        assert_eq!(TimeLeft::new(u64::MAX).to_compile(usize::MAX), Duration::MAX);
    }
}
