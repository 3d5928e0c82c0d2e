//! Loads compiled code. This is the only module in this crate that contains `unsafe` code.

use std::path::Path;

use wasmtime::Module;

use super::engine::Tier;

/// Maps a compiled module into memory. Fails if the file is missing, or if it was compiled by a
/// different version of wasmtime or for a different machine.
#[allow(unsafe_code)]
pub(crate) fn load(path: &Path) -> wasmtime::Result<Module> {
    let engine = Tier::of(path).engine().map_err(wasmtime::Error::msg)?;
    // SAFETY: the file contains the output of our own compiler for this module. `modules.rs`
    // verifies this before returning a path, using a secret that no worker process can read. Worker
    // processes cannot write to the directory either, and data from peers is never stored there.
    // Wasmtime itself checks the version, the target and the configuration.
    unsafe { Module::deserialize_file(engine, path) }
}
