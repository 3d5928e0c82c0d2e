//! Lets a guest run further modules, as child processes or as plugins (SPEC §7.8).
//!
//! Only one instance runs at a time, so a build stays deterministic.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use protocol::{limits::WRAPPER_BYTES_MAX, name::GuestPath, wrapper::Wrapper};
use wasmtime::{
    AsContextMut, Caller, Linker, Memory, Module, Result, Store, ThrownException, Trap, TypedFunc,
    ensure, error::Context as _,
};

use super::{
    aot,
    engine::{self, Refused, Tier},
    vfs::{ROOT, Vfs},
    wasi::{self, End, Guest},
};

/// The module from which guests import [`FUNCTIONS`].
pub(super) const MODULE: &str = "assize";

pub(super) const FUNCTIONS: [&str; 4] =
    ["plugin_call", "plugin_load", "plugin_read", "process_run"];

/// Maximum number of ancestors of a process. All share one thread, and each may use a whole stack.
const ANCESTORS_MAX: usize = 2;
const _: () = assert!((ANCESTORS_MAX + 1) * engine::WASM_STACK_BYTES < engine::THREAD_STACK_BYTES);

/// Maximum number of plugins in one process.
const PLUGINS_MAX: usize = 256;

/// Maximum length of a path, of all arguments, and of all variables, in bytes.
const TEXT_BYTES_MAX: u32 = 4 << 20;

/// Maximum number of bytes that `plugin_read` buffers.
const COPY_BYTES_MAX: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError {
    #[error("it does not exist")]
    Missing,
    #[error(transparent)]
    Refused(#[from] Refused),
    #[error("{0:#}")]
    Code(wasmtime::Error),
}

/// The modules of a build.
pub(crate) struct Loader {
    /// The machine code of modules in inputs, by their guest paths.
    compiled: BTreeMap<String, PathBuf>,
    loaded: Mutex<BTreeMap<String, Module>>,
}

impl Loader {
    pub(super) fn new(compiled: BTreeMap<String, PathBuf>) -> Self {
        Self { compiled, loaded: Mutex::default() }
    }

    /// Returns the module at an absolute path. Compiles it unless the parent has done so.
    pub(super) fn load(&self, vfs: &Vfs, path: &str) -> Result<Module, LoadError> {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(module) = loaded.get(path) {
            return Ok(module.clone());
        }
        if let Some(compiled) = self.compiled.get(path) {
            let module = aot::load(compiled).map_err(LoadError::Code)?;
            return Ok(loaded.entry(path.into()).or_insert(module).clone());
        }
        // Not cached, because the build may write another module to the same path.
        Ok(engine::compile(&read(vfs, path)?)?)
    }

    /// Returns a module for an existing store, which cannot mix the code of two compilers.
    fn load_optimized(&self, vfs: &Vfs, path: &str) -> Result<Module, LoadError> {
        match self.compiled.get(path).map(|code| Tier::of(code)) {
            Some(Tier::Baseline) => Ok(engine::compile(&read(vfs, path)?)?),
            _ => self.load(vfs, path),
        }
    }
}

/// Returns the wrapper at an absolute path, or `None` for any other file.
pub(super) fn wrapper(vfs: &Vfs, path: &GuestPath) -> Result<Option<Wrapper>, Refused> {
    let Ok(id) = vfs.find(ROOT, &path.as_str().as_bytes()[1..], true) else { return Ok(None) };
    let mut file = vec![0; vfs.len(id).min(WRAPPER_BYTES_MAX as u64 + 1) as usize];
    let length = vfs.read(id, 0, &mut file).unwrap_or(0);
    Wrapper::parse(&file[..length]).map_err(|e| Refused::Invalid(e.to_string()))
}

/// Returns the absolute form of a path in the wrapper at `run` (SPEC §7.9).
pub(super) fn wrapped_path(run: &GuestPath, path: &str) -> String {
    let root: Vec<_> =
        run.components().take(if run.in_input().is_some() { 2 } else { 1 }).collect();
    format!("/{}/{path}", root.join("/"))
}

fn read(vfs: &Vfs, path: &str) -> Result<Vec<u8>, LoadError> {
    let id = path.strip_prefix('/').and_then(|path| vfs.find(ROOT, path.as_bytes(), true).ok());
    let id = id.ok_or(LoadError::Missing)?;
    // Check the size before the module is read into memory.
    engine::check_size(vfs.len(id))?;
    vfs.read_all(id).map_err(|_| LoadError::Missing)
}

/// The instances of one process.
pub(crate) struct Instances {
    loader: Arc<Loader>,
    ancestors: usize,
    /// The memory and the function `_call` of the program, and then of each plugin.
    list: Vec<(Memory, Option<TypedFunc<u64, u64>>)>,
}

impl Instances {
    pub(super) fn new(loader: &Arc<Loader>) -> Self {
        Self { loader: loader.clone(), ancestors: 0, list: Vec::new() }
    }
}

/// Creates an instance, and calls `_start`.
pub(super) fn start(mut store: impl AsContextMut<Data = Guest>, module: &Module) -> Result<()> {
    let mut store = store.as_context_mut();
    let mut linker = Linker::new(module.engine());
    wasi::define(&mut linker)?;
    linker.func_wrap(MODULE, "plugin_call", plugin_call)?;
    linker.func_wrap(MODULE, "plugin_load", plugin_load)?;
    linker.func_wrap(MODULE, "plugin_read", plugin_read)?;
    linker.func_wrap(MODULE, "process_run", process_run)?;
    let instance = linker.instantiate(&mut store, module)?;
    let memory = instance.get_memory(&mut store, "memory").context("`memory` is missing")?;
    let call = instance.get_typed_func(&mut store, "_call").ok();
    store.data_mut().instances.list.push((memory, call));
    store.data_mut().memory = Some(memory);
    instance.get_typed_func::<(), ()>(&mut store, "_start")?.call(&mut store, ())
}

/// Turns an exception into a trap, so that no other instance can catch it.
fn contained<T>(result: Result<T>) -> Result<T> {
    result.map_err(
        |e| if e.is::<ThrownException>() { Trap::UnreachableCodeReached.into() } else { e },
    )
}

fn own_memory(caller: &Caller<'_, Guest>) -> Result<Memory> {
    caller.data().memory.context("a start function cannot use further modules")
}

fn text(caller: &Caller<'_, Guest>, at: u32, len: u32) -> Result<String> {
    ensure!(len <= TEXT_BYTES_MAX, "a text has {len} bytes; at most {TEXT_BYTES_MAX} are allowed");
    let mut bytes = vec![0; len as usize];
    own_memory(caller)?.read(caller, at as usize, &mut bytes)?;
    Ok(String::from_utf8(bytes)?)
}

fn unusable(path: &str, error: &LoadError) -> wasmtime::Error {
    wasmtime::format_err!("`{path:.200}` cannot be used: {error}")
}

fn plugin_load(mut caller: Caller<'_, Guest>, path: u32, len: u32) -> Result<u32> {
    let path = text(&caller, path, len)?;
    let Guest { instances, world, memory, .. } = caller.data_mut();
    let number = instances.list.len();
    ensure!(number <= PLUGINS_MAX, "a process can have at most {PLUGINS_MAX} plugins");
    let module =
        instances.loader.load_optimized(&world.vfs, &path).map_err(|e| unusable(&path, &e))?;
    let own = memory.take();
    contained(start(&mut caller, &module))?;
    caller.data_mut().memory = own;
    Ok(number as u32)
}

fn plugin_call(mut caller: Caller<'_, Guest>, instance: u32, argument: u64) -> Result<u64> {
    let own = own_memory(&caller)?;
    let Some((memory, Some(call))) = caller.data().instances.list.get(instance as usize).cloned()
    else {
        wasmtime::bail!("instance {instance} does not exist, or does not export `_call`");
    };
    caller.data_mut().memory = Some(memory);
    let result = contained(call.call(&mut caller, argument));
    caller.data_mut().memory = Some(own);
    result
}

fn plugin_read(
    mut caller: Caller<'_, Guest>,
    instance: u32,
    from: u32,
    to: u32,
    len: u32,
) -> Result<()> {
    let own = own_memory(&caller)?;
    let other = caller.data().instances.list.get(instance as usize);
    let other = other.with_context(|| format!("instance {instance} does not exist"))?.0;
    ensure!(own.data_ptr(&caller) != other.data_ptr(&caller), "instance {instance} is the caller");
    let [from, to, len] = [from, to, len].map(|number| number as usize);
    for done in (0..len).step_by(COPY_BYTES_MAX) {
        let mut piece = vec![0; COPY_BYTES_MAX.min(len - done)];
        other.read(&caller, from + done, &mut piece)?;
        own.write(&mut caller, to + done, &piece)?;
    }
    Ok(())
}

#[allow(clippy::too_many_arguments, reason = "the specification defines the signature")]
fn process_run(
    mut caller: Caller<'_, Guest>,
    args: u32,
    args_len: u32,
    env: u32,
    env_len: u32,
    stdin: u32,
    stdout: u32,
    stderr: u32,
) -> Result<u32> {
    let lists = [text(&caller, args, args_len)?, text(&caller, env, env_len)?];
    ensure!(
        lists.iter().all(|it| it.is_empty() || it.ends_with('\0')),
        "a string has no final NUL"
    );
    let path = lists[0].split('\0').next().unwrap_or_default();
    let parent = caller.data_mut();
    let Instances { loader, ancestors, .. } = &parent.instances;
    ensure!(*ancestors < ANCESTORS_MAX, "a process can have at most {ANCESTORS_MAX} ancestors");
    let module = loader.load(&parent.world.vfs, path).map_err(|e| unusable(path, &e))?;
    let instances = Instances { ancestors: ancestors + 1, ..Instances::new(loader) };
    let child = parent.fork(instances, &lists, [stdin, stdout, stderr]);
    let mut store =
        Store::new(module.engine(), child.context("a descriptor for the child is not open")?);
    store.limiter(|guest| &mut guest.limiter);
    let result = contained(start(&mut store, &module));
    parent.join(store.into_data());
    result.map(|()| 0).or_else(|error| match error.downcast_ref() {
        Some(End::Exit(code)) => Ok(*code),
        _ => Err(error),
    })
}
