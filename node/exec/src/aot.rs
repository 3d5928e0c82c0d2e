//! Loads compiled code. This is the only module in this crate that contains `unsafe` code.

use std::path::Path;

use wasmtime::{Engine, Module, Precompiled, component::Component};

use super::engine::Tier;

/// Maps a compiled module into memory. Fails if the file is missing, or if it was compiled by a
/// different version of wasmtime or for a different machine.
#[allow(unsafe_code)]
pub fn load(path: &Path) -> wasmtime::Result<Module> {
    let engine = Tier::from_path(path).engine().map_err(wasmtime::Error::msg)?;
    // SAFETY: the file contains the output of our own compiler for this module. `modules.rs`
    // verifies this before returning a path, using a secret that no worker process can read. Worker
    // processes cannot write to the directory either, and data from peers is never stored there.
    // On a cluster, the file comes from the same storage as the running executable.
    // Wasmtime itself checks the version, the target and the configuration.
    unsafe {
        Module::deserialize_file(engine, path)
            .or_else(|error| Module::deserialize(engine, unmapped(path, error)?))
    }
}

/// Like [`load`], but for a component. Returns `None` if the file contains a core module.
#[allow(unsafe_code)]
pub fn load_component(path: &Path) -> wasmtime::Result<Option<Component>> {
    if Engine::detect_precompiled_file(path)? != Some(Precompiled::Component) {
        return Ok(None);
    }
    let engine = Tier::from_path(path).engine().map_err(wasmtime::Error::msg)?;
    // SAFETY: the same as in `load`.
    unsafe {
        Component::deserialize_file(engine, path)
            .or_else(|error| Component::deserialize(engine, unmapped(path, error)?))
    }
    .map(Some)
}

/// Reads a file that the system has refused to map, as Wine does.
fn unmapped(path: &Path, error: wasmtime::Error) -> wasmtime::Result<Vec<u8>> {
    if error.root_cause().is::<std::io::Error>() {
        std::fs::read(path).or(Err(error))
    } else {
        Err(error)
    }
}

/// Returns an engine whose code runs on all workers of a cluster, whose processors may differ.
#[allow(unsafe_code)]
pub(crate) fn portable_engine(mut config: wasmtime::Config) -> wasmtime::Result<Engine> {
    config.target(&format!("{}-unknown-linux-gnu", std::env::consts::ARCH))?;
    if cfg!(target_arch = "x86_64") {
        // SAFETY: this flag only selects instructions. Loading fails on a processor that lacks them.
        unsafe { config.cranelift_flag_enable("x86-64-v2") };
    }
    Engine::new(&config)
}
