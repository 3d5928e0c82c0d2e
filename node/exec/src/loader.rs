//! Provides the machine code of modules inside a worker.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    path::PathBuf,
    sync::{Mutex, PoisonError},
};

use sandbox::{
    execution::{LoadError, read_module},
    module::spawns,
    vfs::{Id, Vfs},
};
use wasmtime::Module;

use super::{
    aot,
    engine::{self, Tier},
};

/// Maximum total size of the modules that a worker has compiled and still keeps, in bytes.
const KEPT_BYTES_MAX: usize = 128 << 20;

/// Maximum number of these modules. Each can need a descriptor.
const KEPT_MAX: usize = 256;

/// The modules of a build.
pub(super) struct Loader {
    /// The machine code of modules in inputs.
    compiled: HashMap<Id, PathBuf>,
    loaded: Mutex<HashMap<Id, Module>>,
    /// The other modules. The most recently used one comes last.
    kept: Mutex<VecDeque<Kept>>,
    is_interruptible: bool,
}

/// A module that the worker itself has compiled.
struct Kept {
    /// The hash and the size of the WebAssembly code.
    hash: blake3::Hash,
    bytes: usize,
    module: Module,
}

impl Loader {
    /// `compiled` has files with machine code, by guest path.
    pub(super) fn new(vfs: &Vfs, compiled: &BTreeMap<String, PathBuf>) -> Self {
        let compiled = compiled.iter().filter_map(|(path, code)| {
            let (id, _) = read_module(vfs, path).ok()?;
            Some((id, code.clone()))
        });
        Self {
            compiled: compiled.collect(),
            loaded: Mutex::default(),
            kept: Mutex::default(),
            is_interruptible: false,
        }
    }

    /// Lets [`engine::interrupt`] end the programs that this loader compiles.
    pub(super) fn interruptible(self) -> Self {
        Self { is_interruptible: true, ..self }
    }

    /// Returns the module at an absolute path, from no compiler below `lowest`.
    pub(super) fn load(&self, vfs: &Vfs, path: &str, lowest: Tier) -> Result<Module, LoadError> {
        let (id, wasm) = read_module(vfs, path)?;
        let is_usable =
            |code: &&PathBuf| lowest == Tier::Baseline || Tier::from_path(code) == lowest;
        let Some(code) = self.compiled.get(&id).filter(is_usable) else {
            return self.compile(&wasm, lowest);
        };
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(module) = loaded.get(&id) {
            return Ok(module.clone());
        }
        let module = aot::load(code).map_err(|error| LoadError::Host(format!("{error:#}")))?;
        Ok(loaded.entry(id).or_insert(module).clone())
    }

    /// The content identifies a module, because the build may write another one to the same file.
    fn compile(&self, wasm: &[u8], lowest: Tier) -> Result<Module, LoadError> {
        let hash = blake3::hash(wasm);
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        let position = kept.iter().position(|entry| entry.hash == hash);
        let module = match position.and_then(|at| kept.remove(at)) {
            Some(entry) => entry.module,
            // A program and its plugins must share an engine.
            None if self.is_interruptible && lowest == Tier::Baseline && !spawns(wasm) => {
                engine::compile_interruptible(wasm)?
            }
            None => engine::compile(wasm)?,
        };
        while kept.len() >= KEPT_MAX
            || kept.iter().map(|entry| entry.bytes).sum::<usize>() > KEPT_BYTES_MAX
        {
            kept.pop_front();
        }
        kept.push_back(Kept { hash, bytes: wasm.len(), module: module.clone() });
        Ok(module)
    }
}

#[cfg(test)]
mod tests {
    use sandbox::vfs::Quota;

    use super::*;

    #[test]
    fn module_is_compiled_once_while_it_is_used() {
        let loader = Loader::new(&Vfs::new(0, Quota { bytes: 0, files: 0 }, None), &[].into());
        let compile = |pages: usize| {
            let text =
                format!(r#"(module (memory (export "memory") {pages}) (func (export "_start")))"#);
            loader.compile(&wat::parse_str(text).unwrap(), Tier::Baseline).unwrap()
        };
        let [used, unused] = [0, 1].map(compile);
        for pages in 2..=KEPT_MAX {
            assert_ne!(compile(pages).image_range(), used.image_range());
            assert_eq!(compile(0).image_range(), used.image_range());
        }
        assert_ne!(compile(1).image_range(), unused.image_range());
    }
}
