//! Runs guests on the browser's engine.
//!
//! A guest imports the exports of this module, so its calls come back while [`Browser::run`] is
//! waiting. No borrow of the state may therefore last while a guest runs.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    mem::discriminant,
    rc::Rc,
};

use protocol::id::NarHash;
use sandbox::{
    errno::Abort,
    execution::{Engine, LoadError, read_module},
    memory::Memory as _,
    module::{self, Refused},
    rewrite::{is_own_trap, rewrite},
    spawn::{self, SpawnError},
    vfs::{Id, Vfs},
    wasi::{
        End, Guest,
        requests::{self, Request},
    },
};

use crate::host::{self, GuestMemory};

/// Maximum number of compiled modules that are kept, for each kind of [`Key`].
const MODULES_MAX: usize = 32;

/// Maximum number of bytes that `plugin_read` buffers.
const COPY_BYTES_MAX: u32 = 64 << 10;

thread_local! {
    /// The running process comes last, after its ancestors.
    static PROCESSES: RefCell<Vec<Process>> = const { RefCell::new(Vec::new()) };
    /// The reason for the trap that is unwinding, if a host function has caused it.
    static END: Cell<Option<End>> = const { Cell::new(None) };
    static INPUTS: RefCell<Vec<NarHash>> = const { RefCell::new(Vec::new()) };
    static MODULES: RefCell<BTreeMap<Key, Rc<Module>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Identifies the bytes of a module.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    /// An archive, and a position in it.
    Input(NarHash, u32),
    /// The hash of a file that a build has written.
    Made([u8; 32]),
}

/// A function that a guest exports.
#[derive(Clone, Copy)]
pub(crate) enum Export {
    StartFunction,
    Start,
    Call,
}

/// An object in the script.
struct Handle(u32);

impl Drop for Handle {
    fn drop(&mut self) {
        host::release(self.0);
    }
}

pub(crate) struct Module {
    handle: Handle,
    has_start: bool,
    has_call: bool,
}

struct Instance {
    handle: Handle,
    /// `true` if the instance exports `_call`.
    has_call: bool,
}

/// An export that is being executed.
#[derive(Clone, Copy)]
struct Running {
    /// The number of the instance's [`Handle`].
    instance: u32,
    export: Export,
}

struct Process {
    guest: Guest,
    /// The program, and then its plugins.
    instances: Vec<Instance>,
    running: Running,
}

pub(crate) struct Browser(());

impl Browser {
    /// Prepares a build. `inputs` must be in the order in which they are mounted.
    pub(crate) fn new(inputs: Vec<NarHash>) -> Self {
        INPUTS.set(inputs);
        Self(())
    }
}

impl Engine for Browser {
    type Module = Rc<Module>;

    fn begin(&mut self, _step: usize) {}

    fn load(&mut self, vfs: &Vfs, path: &str) -> Result<Rc<Module>, LoadError> {
        load(vfs, path)
    }

    fn run(&mut self, module: &Rc<Module>, guest: Guest) -> (Guest, End) {
        let (guest, mut end) = run(module, guest);
        // A page signs no failures (SPEC §7.10).
        if let End::Trap { deterministic, .. } = &mut end {
            *deterministic = false;
        }
        (guest, end)
    }
}

/// Returns the script's message if its last operation has failed.
fn failure() -> Option<String> {
    host::has_failed().then(|| String::from_utf8_lossy(&host::receive()).into())
}

fn load(vfs: &Vfs, path: &str) -> Result<Rc<Module>, LoadError> {
    let (id, wasm) = read_module(vfs, path)?;
    let key = match id {
        Id::Packed(mount, node) => {
            Key::Input(INPUTS.with_borrow(|inputs| inputs[mount as usize]), node.position())
        }
        Id::Made(_) => Key::Made(blake3::hash(&wasm).into()),
    };
    if let Some(known) = MODULES.with_borrow(|modules| modules.get(&key).cloned()) {
        return Ok(known);
    }
    module::check(&wasm)?;
    let rewritten = rewrite(&wasm)?;
    let handle = Handle(host::compile_module(&rewritten.wasm));
    if let Some(reason) = failure() {
        return Err(Refused::Invalid(reason).into());
    }
    let module =
        Rc::new(Module { handle, has_start: rewritten.has_start, has_call: rewritten.has_call });
    MODULES.with_borrow_mut(|modules| {
        // The programs that `configure` tries must not displace the compiler.
        let is_alike = |other: &Key| discriminant(other) == discriminant(&key);
        if modules.keys().filter(|other| is_alike(other)).count() >= MODULES_MAX {
            modules.retain(|other, _| !is_alike(other));
        }
        modules.insert(key, module.clone());
    });
    Ok(module)
}

fn run(module: &Module, guest: Guest) -> (Guest, End) {
    let running = Running { instance: 0, export: Export::StartFunction };
    let process = Process { guest, instances: Vec::new(), running };
    PROCESSES.with_borrow_mut(|processes| processes.push(process));
    let end = start(module).err().unwrap_or(End::Exit(0));
    (PROCESSES.with_borrow_mut(Vec::pop).expect("the process is running").guest, end)
}

fn with_process<T>(work: impl FnOnce(&mut Process) -> T) -> T {
    PROCESSES.with_borrow_mut(|processes| {
        work(processes.last_mut().expect("only guests call host functions"))
    })
}

pub(crate) fn with_guest(
    call: &dyn Fn(&mut Guest, &mut GuestMemory) -> Result<u32, End>,
) -> Result<u32, End> {
    with_process(|process| {
        call(&mut process.guest, &mut GuestMemory::from_instance(process.running.instance))
    })
}

pub(crate) fn set_end(end: End) {
    END.set(Some(end));
}

/// Returns the reason if the last operation has ended the guest.
fn check() -> Result<(), End> {
    let trap =
        |trap: String| End::Trap { deterministic: is_own_trap(&trap), trap, backtrace: Vec::new() };
    failure().map_or(Ok(()), |message| Err(END.take().unwrap_or_else(|| trap(message))))
}

fn call(instance: u32, export: Export, argument: u64) -> Result<u64, End> {
    let caller = with_process(|process| {
        std::mem::replace(&mut process.running, Running { instance, export })
    });
    let result = host::call(instance, export as u32, argument);
    check()?;
    with_process(|process| process.running = caller);
    Ok(result)
}

/// Creates an instance in the running process, and calls `_start`.
fn start(module: &Module) -> Result<(), End> {
    let instance = host::instantiate(module.handle.0);
    check()?;
    with_process(|process| {
        process.instances.push(Instance { handle: Handle(instance), has_call: module.has_call });
    });
    if module.has_start {
        call(instance, Export::StartFunction, 0)?;
    }
    call(instance, Export::Start, 0).map(drop)
}

/// Performs the part of a function in SPEC §7.8 that runs no guest.
fn with_caller<T>(
    work: impl FnOnce(&mut Process, GuestMemory) -> Result<T, SpawnError>,
) -> Result<T, End> {
    with_process(|process| match process.running {
        Running { export: Export::StartFunction, .. } => Err(SpawnError::StartFunction),
        Running { instance, .. } => work(process, GuestMemory::from_instance(instance)),
    })
    .map_err(abort)
}

fn abort(error: SpawnError) -> End {
    End::Abort(Abort::Host(error.to_string()))
}

pub(crate) fn plugin_load([path, len]: [u32; 2]) -> Result<u32, End> {
    let (number, module) = with_caller(|process, memory| {
        let number = process.instances.len();
        let path = spawn::plugin_path(&memory, path, len, number)?;
        let module = load(&process.guest.world.vfs, &path)
            .map_err(|error| SpawnError::Module(path, error))?;
        Ok((number, module))
    })?;
    start(&module).map(|()| number as u32)
}

pub(crate) fn plugin_call([number, argument]: [u64; 2]) -> Result<u64, End> {
    let instance = with_caller(|process, _| match process.instances.get(number as usize) {
        Some(Instance { handle, has_call: true }) => Ok(handle.0),
        _ => Err(SpawnError::NoCall(number as u32)),
    })?;
    call(instance, Export::Call, argument)
}

pub(crate) fn plugin_read([number, from, to, len]: [u32; 4]) -> Result<(), End> {
    with_caller(|process, mut own| {
        let other = process.instances.get(number as usize).ok_or(SpawnError::NoInstance(number))?;
        if other.handle.0 == process.running.instance {
            return Err(SpawnError::Caller(number));
        }
        let other = GuestMemory::from_instance(other.handle.0);
        for done in (0..len).step_by(COPY_BYTES_MAX as usize) {
            let piece = COPY_BYTES_MAX.min(len - done);
            let from = from
                .checked_add(done)
                .filter(|from| other.contains(*from, piece) && own.contains(to, len))
                .ok_or(SpawnError::OutOfBounds)?;
            own.set(u64::from(to) + u64::from(done), &other.get(from, piece));
        }
        Ok(())
    })
}

pub(crate) fn process_run(arguments: [u32; 7]) -> Result<u32, End> {
    let (path, child) =
        with_caller(|parent, memory| spawn::fork(&mut parent.guest, &memory, arguments))?;
    match run_child(&path, child) {
        End::Exit(code) => Ok(code),
        other => Err(other),
    }
}

pub(crate) fn process_spawn(arguments: [u32; 6]) -> Result<u32, End> {
    let (path, child) =
        with_caller(|parent, memory| spawn::spawn(&mut parent.guest, &memory, arguments))?;
    let end = run_child(&path, child);
    with_process(|parent| spawn::status(&mut parent.guest, &path, end))
}

pub(crate) fn pipe_open([capacity]: [u64; 1]) -> Result<u64, End> {
    with_caller(|process, _| Ok(process.guest.pipe_open(capacity)))?
}

pub(crate) fn requests_enable([]: [u32; 0]) -> Result<(), End> {
    with_process(|process| requests::enable(&mut process.guest));
    Ok(())
}

/// Returns `None` unless these arguments of `fd_advise` are a request.
pub(crate) fn request(arguments: &[u64]) -> Result<Option<u32>, End> {
    let request = with_process(|process| {
        requests::take(
            &mut process.guest,
            &GuestMemory::from_instance(process.running.instance),
            arguments,
        )
    });
    match request? {
        Some(Request::Answered(result)) => Ok(Some(result)),
        Some(Request::Spawn(arguments)) => process_spawn(arguments).map(Some),
        None => Ok(None),
    }
}

fn run_child(path: &str, child: Guest) -> End {
    // If this module runs out of memory, the borrow remains. No ancestor then mistakes that for a crash.
    let (child, end) = match with_process(|_| load(&child.world.vfs, path)) {
        Ok(module) => run(&module, child),
        Err(error) => (child, abort(SpawnError::Module(path.into(), error))),
    };
    with_process(|parent| parent.guest.join(child));
    end
}
