//! Connects instances in wasmtime to the sandbox's functions.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use sandbox::{
    execution::{LoadError, read_module},
    spawn::{self, ANCESTORS_MAX, SpawnError},
    vfs::Vfs,
    wasi::{self, End, Guest},
};
use wasmtime::{
    AsContextMut, Caller, Linker, Memory, Module, Result, Store, ThrownException, Trap, TypedFunc,
    error::Context as _,
};

use super::{
    aot,
    engine::{self, Tier},
    limits::Limiter,
};

const _: () = assert!((ANCESTORS_MAX + 1) * engine::WASM_STACK_BYTES < engine::THREAD_STACK_BYTES);

/// Maximum number of bytes that `plugin_read` buffers.
const COPY_BYTES_MAX: usize = 64 << 10;

/// The modules of a build.
pub(super) struct Loader {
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
            let module = aot::load(compiled).map_err(|e| LoadError::Host(format!("{e:#}")))?;
            return Ok(loaded.entry(path.into()).or_insert(module).clone());
        }
        // Not cached, because the build may write another module to the same path.
        Ok(engine::compile(&read_module(vfs, path)?.1)?)
    }

    /// Returns a module for an existing store, which cannot mix the code of two compilers.
    fn load_optimized(&self, vfs: &Vfs, path: &str) -> Result<Module, LoadError> {
        match self.compiled.get(path).map(|code| Tier::of(code)) {
            Some(Tier::Baseline) => Ok(engine::compile(&read_module(vfs, path)?.1)?),
            _ => self.load(vfs, path),
        }
    }
}

/// The data of a store: a guest with its instances.
pub(super) struct Process {
    pub(super) guest: Guest,
    pub(super) limiter: Limiter,
    loader: Arc<Loader>,
    /// The memory of the running instance. `None` during its start function.
    memory: Option<Memory>,
    /// The memory and the function `_call` of the program, and then of each plugin.
    instances: Vec<(Memory, Option<TypedFunc<u64, u64>>)>,
}

impl Process {
    pub(super) fn new(guest: Guest, limiter: Limiter, loader: &Arc<Loader>) -> Self {
        Self { guest, limiter, loader: loader.clone(), memory: None, instances: Vec::new() }
    }

    pub(super) fn run(self, module: &Module) -> (Self, Result<()>) {
        let mut store = Store::new(module.engine(), self);
        store.limiter(|process| &mut process.limiter);
        let result = start(&mut store, module);
        (store.into_data(), result)
    }
}

/// Creates an instance, and calls `_start`.
fn start(mut store: impl AsContextMut<Data = Process>, module: &Module) -> Result<()> {
    let mut store = store.as_context_mut();
    let instance = linker(module)?.instantiate(&mut store, module)?;
    let memory = instance.get_memory(&mut store, "memory").context("`memory` is missing")?;
    let call = instance.get_typed_func(&mut store, "_call").ok();
    store.data_mut().instances.push((memory, call));
    store.data_mut().memory = Some(memory);
    instance.get_typed_func::<(), ()>(&mut store, "_start")?.call(&mut store, ())
}

type Call<'c> = Caller<'c, Process>;

fn linker(module: &Module) -> Result<Linker<Process>> {
    let mut linker = Linker::new(module.engine());
    macro_rules! define {
        ($($name:ident($($arg:ident: $type:ty),*);)*) => {$(
            linker.func_wrap(wasi::MODULE, stringify!($name), |mut caller: Call<'_>, $($arg: $type),*| -> Result<u32> {
                let (mut memory, process) = any_memory(&mut caller)?.data_and_store_mut(&mut caller);
                Ok(process.guest.$name(&mut memory, $($arg),*)?)
            })?;
        )*};
    }
    sandbox::with_functions!(define);
    linker.func_wrap(wasi::MODULE, "proc_exit", |mut caller: Call<'_>, code| -> Result<()> {
        Err(caller.data_mut().guest.proc_exit(code).into())
    })?;
    linker.func_wrap(
        wasi::MODULE,
        "proc_raise",
        |mut caller: Call<'_>, signal| -> Result<u32> {
            Ok(caller.data_mut().guest.proc_raise(signal)?)
        },
    )?;
    linker.func_wrap(spawn::MODULE, "plugin_call", plugin_call)?;
    linker.func_wrap(spawn::MODULE, "plugin_load", plugin_load)?;
    linker.func_wrap(spawn::MODULE, "plugin_read", plugin_read)?;
    linker.func_wrap(spawn::MODULE, "process_run", process_run)?;
    Ok(linker)
}

/// Turns an exception into a trap, so that no other instance can catch it.
fn contained<T>(result: Result<T>) -> Result<T> {
    result.map_err(
        |e| if e.is::<ThrownException>() { Trap::UnreachableCodeReached.into() } else { e },
    )
}

/// Returns the caller's memory, even during its start function.
fn any_memory(caller: &mut Call<'_>) -> Result<Memory> {
    let known = caller.data().memory;
    known.or_else(|| caller.get_export("memory")?.into_memory()).context("`memory` is missing")
}

fn own_memory(caller: &Call<'_>) -> Result<Memory, SpawnError> {
    caller.data().memory.ok_or(SpawnError::StartFunction)
}

fn plugin_load(mut caller: Call<'_>, path: u32, len: u32) -> Result<u32> {
    let (memory, process) = own_memory(&caller)?.data_and_store_mut(&mut caller);
    let number = process.instances.len();
    let path = spawn::plugin_path(&memory, path, len, number)?;
    let module = process.loader.load_optimized(&process.guest.world.vfs, &path);
    let module = module.map_err(|e| SpawnError::Module(path, e))?;
    let own = process.memory.take();
    contained(start(&mut caller, &module))?;
    caller.data_mut().memory = own;
    Ok(number as u32)
}

fn plugin_call(mut caller: Call<'_>, instance: u32, argument: u64) -> Result<u64> {
    let own = own_memory(&caller)?;
    let Some((memory, Some(call))) = caller.data().instances.get(instance as usize).cloned() else {
        return Err(SpawnError::NoCall(instance).into());
    };
    caller.data_mut().memory = Some(memory);
    let result = contained(call.call(&mut caller, argument));
    caller.data_mut().memory = Some(own);
    result
}

fn plugin_read(mut caller: Call<'_>, instance: u32, from: u32, to: u32, len: u32) -> Result<()> {
    let own = own_memory(&caller)?;
    let other = caller.data().instances.get(instance as usize);
    let other = other.ok_or(SpawnError::NoInstance(instance))?.0;
    if own.data_ptr(&caller) == other.data_ptr(&caller) {
        return Err(SpawnError::Caller(instance).into());
    }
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
    mut caller: Call<'_>,
    args: u32,
    args_len: u32,
    env: u32,
    env_len: u32,
    stdin: u32,
    stdout: u32,
    stderr: u32,
) -> Result<u32> {
    let (memory, parent) = own_memory(&caller)?.data_and_store_mut(&mut caller);
    let arguments = [args, args_len, env, env_len, stdin, stdout, stderr];
    let (path, mut child) = spawn::fork(&mut parent.guest, &memory, arguments)?;
    let result = match parent.loader.load(&child.world.vfs, &path) {
        Ok(module) => {
            let process = Process::new(child, parent.limiter.clone(), &parent.loader);
            let (process, result) = process.run(&module);
            parent.limiter.include_peak(&process.limiter);
            child = process.guest;
            contained(result)
        }
        Err(error) => Err(SpawnError::Module(path, error).into()),
    };
    parent.guest.join(child);
    result.map(|()| 0).or_else(|error| match error.downcast_ref() {
        Some(End::Exit(code)) => Ok(*code),
        _ => Err(error),
    })
}
