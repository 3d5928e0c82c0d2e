//! Connects instances in wasmtime to the sandbox's functions.

use std::sync::{Arc, OnceLock};

use sandbox::{
    spawn::{self, SpawnError},
    wasi::{
        self, End, Guest,
        requests::{self, Request},
    },
};
use wasmtime::{
    AsContextMut, Caller, Linker, Memory, Module, Result, Store, ThrownException, Trap, TypedFunc,
    error::Context as _,
};

use super::{
    engine::{self, Tier},
    limits::Limiter,
    loader::Loader,
    trap,
};

/// Maximum stack size of a process's ancestors, in bytes. The process may need a whole stack of its
/// own, and the compiler runs on top of that.
const ANCESTORS_STACK_BYTES_MAX: usize =
    engine::THREAD_STACK_BYTES - engine::WASM_STACK_BYTES - (32 << 20);

/// Maximum number of bytes that `plugin_read` buffers.
const COPY_BYTES_MAX: usize = 64 << 10;

/// The data of a store: a guest with its instances.
pub(super) struct Process {
    pub(super) guest: Guest,
    pub(super) limiter: Limiter,
    loader: Arc<Loader>,
    /// The position of the stack at the start of the step.
    stack: usize,
    /// The memory of the running instance. `None` during its start function.
    memory: Option<Memory>,
    /// The program, and then each plugin.
    instances: Vec<Exports>,
}

/// The exports of an instance that other instances can use.
#[derive(Clone)]
struct Exports {
    memory: Memory,
    /// The function `_call`.
    call: Option<TypedFunc<u64, u64>>,
}

impl Process {
    pub(super) fn new(guest: Guest, limiter: Limiter, loader: &Arc<Loader>) -> Self {
        Self {
            guest,
            limiter,
            loader: loader.clone(),
            stack: stack_position(),
            memory: None,
            instances: Vec::new(),
        }
    }

    pub(super) fn run(self, module: &Module) -> (Self, End) {
        let mut store = Store::new(module.engine(), self);
        store.limiter(|process| &mut process.limiter);
        store.set_epoch_deadline(1);
        let result = start(&mut store, module);
        let process = store.into_data();
        let end = result.map_or_else(|error| trap::end(error, &process.limiter), |()| End::Exit(0));
        (process, end)
    }

    fn run_child(&mut self, path: &str, mut child: Guest) -> Result<End> {
        let result = match self.loader.load(&child.world.vfs, path, Tier::Baseline) {
            _ if self.stack.abs_diff(stack_position()) > ANCESTORS_STACK_BYTES_MAX => {
                Err(Trap::StackOverflow.into())
            }
            Ok(module) => {
                let process = Self {
                    stack: self.stack,
                    ..Self::new(child, self.limiter.clone(), &self.loader)
                };
                let (process, end) = process.run(&module);
                self.limiter.include_peak(&process.limiter);
                child = process.guest;
                Ok(end)
            }
            Err(error) => Err(SpawnError::Module(path.into(), error).into()),
        };
        self.guest.join(child);
        result
    }
}

fn stack_position() -> usize {
    let marker = 0_u8;
    std::ptr::from_ref(std::hint::black_box(&marker)).addr()
}

/// Creates an instance, and calls `_start`.
fn start(mut store: impl AsContextMut<Data = Process>, module: &Module) -> Result<()> {
    let mut store = store.as_context_mut();
    let instance = linker(module)?.instantiate(&mut store, module)?;
    let memory = instance.get_memory(&mut store, "memory").context("`memory` is missing")?;
    let call = instance.get_typed_func(&mut store, "_call").ok();
    store.data_mut().instances.push(Exports { memory, call });
    store.data_mut().memory = Some(memory);
    instance.get_typed_func::<(), ()>(&mut store, "_start")?.call(&mut store, ())
}

type Call<'c> = Caller<'c, Process>;

/// Returns the linker of the module's engine. A script starts thousands of processes.
fn linker(module: &Module) -> Result<&'static Linker<Process>> {
    static LINKERS: [OnceLock<Linker<Process>>; 3] = [const { OnceLock::new() }; 3];
    let is_optimized = Tier::Optimized
        .engine()
        .is_ok_and(|optimized| wasmtime::Engine::same(optimized, module.engine()));
    let is_interruptible = module.engine().get_epoch_interruption();
    let known = &LINKERS[if is_interruptible { 2 } else { usize::from(is_optimized) }];
    known.get().map_or_else(|| new_linker(module).map(|new| known.get_or_init(|| new)), Ok)
}

fn new_linker(module: &Module) -> Result<Linker<Process>> {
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
    linker.func_wrap(spawn::MODULE, "process_spawn", process_spawn)?;
    linker.func_wrap(spawn::MODULE, "pipe_open", pipe_open)?;
    let enable = |mut caller: Call<'_>| requests::enable(&mut caller.data_mut().guest);
    linker.func_wrap(spawn::MODULE, "requests_enable", enable)?;
    linker.allow_shadowing(true).func_wrap(wasi::MODULE, "fd_advise", fd_advise)?;
    Ok(linker)
}

fn fd_advise(mut caller: Call<'_>, fd: u32, at: u64, len: u64, advice: u32) -> Result<u32> {
    let (mut memory, process) = any_memory(&mut caller)?.data_and_store_mut(&mut caller);
    match requests::take(&mut process.guest, &memory, &[fd.into(), at, len, advice.into()])? {
        Some(Request::Answered(result)) => Ok(result),
        Some(Request::Spawn([args, args_len, env, env_len, pairs, count])) => {
            process_spawn(caller, args, args_len, env, env_len, pairs, count)
        }
        None => Ok(process.guest.fd_advise(&mut memory, fd, at, len, advice)?),
    }
}

/// Turns an exception into a trap, so that no other instance can catch it.
fn contained<T>(result: Result<T>) -> Result<T> {
    result.map_err(|error| {
        if error.is::<ThrownException>() { Trap::UnreachableCodeReached.into() } else { error }
    })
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
    // A store cannot mix the code of two compilers.
    let module = process.loader.load(&process.guest.world.vfs, &path, Tier::Optimized);
    let module = module.map_err(|error| SpawnError::Module(path, error))?;
    let own = process.memory.take();
    contained(start(&mut caller, &module))?;
    caller.data_mut().memory = own;
    Ok(number as u32)
}

fn plugin_call(mut caller: Call<'_>, instance: u32, argument: u64) -> Result<u64> {
    let own = own_memory(&caller)?;
    let exports = caller.data().instances.get(instance as usize).cloned();
    let Some(Exports { memory, call: Some(call) }) = exports else {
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
    let other = other.ok_or(SpawnError::NoInstance(instance))?.memory;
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
    let (path, child) = spawn::fork(&mut parent.guest, &memory, arguments)?;
    match parent.run_child(&path, child)? {
        End::Exit(code) => Ok(code),
        other => Err(other.into()),
    }
}

fn process_spawn(
    mut caller: Call<'_>,
    args: u32,
    args_len: u32,
    env: u32,
    env_len: u32,
    pairs: u32,
    count: u32,
) -> Result<u32> {
    let (memory, parent) = own_memory(&caller)?.data_and_store_mut(&mut caller);
    let arguments = [args, args_len, env, env_len, pairs, count];
    let (path, child) = spawn::spawn(&mut parent.guest, &memory, arguments)?;
    let end = parent.run_child(&path, child)?;
    Ok(spawn::status(&mut parent.guest, &path, end)?)
}

fn pipe_open(mut caller: Call<'_>, capacity: u64) -> Result<u64> {
    own_memory(&caller)?;
    Ok(caller.data_mut().guest.pipe_open(capacity)?)
}
