//! The worker process, which executes one action. The steps run in order and share one file system.
//!
//! ```text
//! stdin: Job ─▶ mount inputs ─▶ for each step: load, run ─▶ archive outputs ─▶ stdout: Answer
//! ```
//!
//! Before it parses any untrusted data, the process lowers its own resource limits, and gives up
//! access to all files except those in its job. It exits when its parent exits.

use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    path::Path,
    process::ExitCode,
    sync::Arc,
};

use protocol::{
    action::{Action, BuildAction},
    derivation::{Abi, Step},
    glob::Glob,
    name::GuestPath,
    wrapper::Wrapper,
};
use wasmtime::{Module, Store, ThrownException, Trap, WasmBacktrace};

use super::{
    engine::{self, MODULE_BYTES_MAX, THREAD_STACK_BYTES, Tier},
    errno::Abort,
    job::{Answer, Done, Failure, Frame, Job, Usage, send},
    limits::{Limiter, Limits},
    recorder::Recorder,
    spawn::{self, Instances, LoadError, Loader},
    vfs::{FileType, Id, Quota, ROOT, Vfs},
    wasi::{self, EPOCH, End, Guest, Start, World, preopens},
};
use crate::{process, sandbox};

/// Maximum length of a job, in bytes. A job contains the paths of all inputs, and an action can
/// have thousands of them.
const JOB_BYTES_MAX: u64 = 64 << 20;

/// Maximum number of WebAssembly frames in a backtrace.
const BACKTRACE_FRAMES_MAX: usize = 32;

/// Reads a job from stdin and runs it. This function implements `assize worker build`.
pub fn main() -> ExitCode {
    process::die_with_parent();
    process::lower_priority();
    let mut text = Vec::new();
    if io::stdin().take(JOB_BYTES_MAX).read_to_end(&mut text).is_err() {
        return ExitCode::FAILURE;
    }
    let Ok(job) = serde_json::from_slice::<Job>(&text) else { return ExitCode::FAILURE };
    process::limit_self(job.limits.process_memory());
    process::raise_descriptors();
    let readable = job.inputs.values().chain(job.modules.values());
    if let Err(error) = sandbox::confine(readable, Some(&job.scratch)) {
        return answer(&Answer::Failed(Failure::Setup(error.to_string())));
    }
    let thread = std::thread::Builder::new().name("guest".into()).stack_size(THREAD_STACK_BYTES);
    answer(&match thread.spawn(move || build(&job)).map(std::thread::JoinHandle::join) {
        Ok(Ok(Ok(done))) => Answer::Built(done),
        Ok(Ok(Err(failure))) => Answer::Failed(*failure),
        Ok(Err(_panic)) => return ExitCode::FAILURE,
        Err(error) => Answer::Failed(Failure::Setup(error.to_string())),
    })
}

/// Sends the final frame and returns the process exit code.
fn answer(answer: &impl serde::Serialize) -> ExitCode {
    let bytes = serde_json::to_vec(answer).map_err(io::Error::other);
    match bytes.and_then(|bytes| send(&mut io::stdout(), Frame::Answer, &bytes)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

type Result<T, E = Box<Failure>> = std::result::Result<T, E>;

fn setup(error: impl std::fmt::Display) -> Box<Failure> {
    Box::new(Failure::Setup(error.to_string()))
}

fn build(job: &Job) -> Result<Done> {
    let action = match Action::from_bytes(&job.action) {
        Ok(action @ Action::Build(_)) => action,
        Ok(Action::Fetch(_)) => return Err(setup("the action is a fetch, not a build")),
        Err(error) => return Err(setup(error)),
    };
    let id = action.id();
    let Action::Build(build) = &action else {
        return Err(setup("the action is a fetch, not a build"));
    };
    let (vfs, outputs) = mount(build, job)?;
    let log = Box::new(Pipe { left: job.limits.log, limit: job.limits.log });
    let mut world = World::new(vfs, log, &id, Recorder::new(&id, job.tracing));
    let mut usage = Usage::default();
    let loader = Arc::new(Loader::new(job.modules.clone()));
    for (n, step) in build.recipe.steps.iter().enumerate() {
        world.recorder.step(n as u32);
        let _ = send(&mut io::stdout(), Frame::Step, (n + 1).to_string().as_bytes());
        let run = Run { step, number: n + 1, build, job };
        let (after, result) = run.run(world, &loader, &mut usage);
        world = after;
        usage.disk = usage.disk.max(world.vfs.peak_bytes());
        if let Err(failure) = result {
            if job.keep_failed {
                // If the files cannot be kept, the failure itself is still reported.
                let _ = keep_files(&world.vfs, &job.scratch, &job.limits);
            }
            world.recorder.write_trace(&job.scratch).map_err(setup)?;
            return Err(failure);
        }
    }
    for (name, id) in &outputs {
        archive(&world.vfs, *id, build, &job.limits, &job.scratch.join(format!("{name}.nar")))
            .map_err(|why| Failure::Output { output: name.clone(), why })?;
    }
    world.recorder.write_trace(&job.scratch).map_err(setup)?;
    Ok(Done { usage, transcript: *world.recorder.finish().as_bytes() })
}

/// Creates the file system with the inputs, the outputs and the other directories (SPEC §7.2).
fn mount(build: &BuildAction, job: &Job) -> Result<(Vfs, Vec<(String, Id)>)> {
    let quota = Quota { bytes: job.limits.disk, files: job.limits.files };
    let mut vfs = Vfs::new(EPOCH, quota, &job.scratch);
    let inputs = vfs.fixture("in", true);
    for name in build.inputs.keys() {
        let path = job
            .inputs
            .get(name.as_str())
            .ok_or_else(|| setup(format!("no archive for input `{name}`")))?;
        let archive = store::Archive::open(path).map_err(setup)?;
        vfs.mount(inputs, name.as_str(), archive);
    }
    vfs.fixture("build", false);
    vfs.fixture("tmp", false);
    let mut outputs = Vec::new();
    for name in &build.recipe.outputs {
        let id = vfs.fixture(&name.output_mount()[1..], false);
        outputs.push((name.to_string(), id));
    }
    if build.recipe.abi != Abi::V1 {
        vfs.add_null();
    }
    Ok((vfs, outputs))
}

fn archive(
    vfs: &Vfs,
    top: Id,
    build: &BuildAction,
    limits: &Limits,
    to: &Path,
) -> std::result::Result<(), String> {
    let globs = build.recipe.executable.iter().map(Glob::new).collect::<Result<Vec<_>, _>>();
    let globs = globs.map_err(|e| e.to_string())?;
    let file = File::create(to).map_err(|e| e.to_string())?;
    let to =
        io::BufWriter::with_capacity(1 << 20, Capped { to: file, left: archive_bytes_max(limits) });
    vfs.pack(top, to, |path| globs.iter().any(|g| g.matches(path))).map_err(|e| match e {
        protocol::nar::WriteError::Io(error) => error.to_string(),
        other => other.to_string(),
    })
}

/// Archives the directories that a failed build could write to. Each archive is named
/// `kept-<directory>.nar`.
fn keep_files(vfs: &Vfs, scratch: &Path, limits: &Limits) -> io::Result<()> {
    for (name, id) in vfs.entries(ROOT, None) {
        if name == b"in" || name == b"dev" {
            continue;
        }
        let path = scratch.join(format!("kept-{}.nar", String::from_utf8_lossy(name)));
        let to = Capped { to: File::create(&path)?, left: archive_bytes_max(limits) };
        if vfs.pack(id, io::BufWriter::new(to), |_| false).is_err() {
            std::fs::remove_file(&path)?;
        }
    }
    Ok(())
}

/// Returns the maximum size of an archive. A hard-linked file is stored once in the file system,
/// but once per link in an archive. Without a limit, an archive could become much larger than the
/// files. Twice the disk limit leaves room for the archive's own structure.
fn archive_bytes_max(limits: &Limits) -> u64 {
    limits.disk.saturating_mul(2).saturating_add(1 << 20)
}

/// A file that accepts a limited number of bytes.
struct Capped {
    to: File,
    left: u64,
}

impl io::Write for Capped {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if bytes.len() as u64 > self.left {
            return Err(io::Error::other("the archive exceeds the disk limit"));
        }
        let n = self.to.write(bytes)?;
        self.left -= n as u64;
        Ok(n)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// Sends the log to the parent as frames.
struct Pipe {
    left: u64,
    limit: u64,
}

impl wasi::Log for Pipe {
    fn write(&mut self, bytes: &[u8]) -> Result<(), Abort> {
        let pass = self.left.min(bytes.len() as u64) as usize;
        self.left -= pass as u64;
        send(&mut io::stdout().lock(), Frame::Log, &bytes[..pass])
            .map_err(|e| Abort::Host(e.to_string()))?;
        if pass < bytes.len() {
            return Err(Abort::Log { limit: self.limit });
        }
        Ok(())
    }
}

/// A step that is about to run.
struct Run<'j> {
    step: &'j Step,
    number: usize,
    build: &'j BuildAction,
    job: &'j Job,
}

impl Run<'_> {
    fn program(&self) -> String {
        self.step.args.first().cloned().unwrap_or_else(|| self.step.run.to_string())
    }

    fn path_failure(
        &self,
        what: &str,
        path: &GuestPath,
        why: impl std::fmt::Display,
    ) -> Box<Failure> {
        let (what, path, why) = (what.into(), path.to_string(), why.to_string());
        Box::new(Failure::Place { step: self.number, role: what, path, why })
    }

    /// Runs the step. Returns the `World` even after a failure, so that its files can be examined.
    fn run(
        &self,
        mut world: World,
        loader: &Arc<Loader>,
        usage: &mut Usage,
    ) -> (World, Result<()>) {
        let (module, wrapper) = match self.module(&world.vfs, loader) {
            Ok(found) => found,
            Err(failure) => return (world, Err(failure)),
        };
        let start = match self.start(&mut world, wrapper.as_ref()) {
            Ok(start) => start,
            Err(failure) => return (world, Err(failure)),
        };
        let limiter = Limiter::new(self.job.limits.memory);
        let mut store =
            Store::new(module.engine(), Guest::new(world, limiter, Instances::new(loader), start));
        store.limiter(|guest| &mut guest.limiter);
        let result = call_start(&mut store, &module);
        let guest = store.into_data();
        usage.memory = usage.memory.max(guest.limiter.peak());
        let result = result.map_err(|e| Box::new(self.failure(&e, &guest.limiter)));
        (guest.into_world(), result)
    }

    fn module(&self, vfs: &Vfs, loader: &Loader) -> Result<(Module, Option<Wrapper>)> {
        let step = self.number;
        let run = &self.step.run;
        let wrapper = spawn::wrapper(vfs, run).map_err(|refused| Failure::Refused {
            step,
            path: run.to_string(),
            refused,
        })?;
        let path =
            wrapper.as_ref().map_or(run.to_string(), |it| spawn::wrapped_path(run, &it.module));
        loader.load(vfs, &path).map(|module| (module, wrapper)).map_err(|error| match error {
            LoadError::Missing => Box::new(Failure::NoModule { step, path }),
            LoadError::Refused(refused) => Box::new(Failure::Refused { step, path, refused }),
            LoadError::Code(_) => setup(error),
        })
    }

    /// Finds the directories that a wrapper mounts.
    fn mounts(&self, vfs: &Vfs, wrapper: Option<&Wrapper>) -> Result<Vec<(Id, String)>> {
        let run = &self.step.run;
        let find = |(guest, path): (&String, &String)| {
            let found = vfs.find(ROOT, &spawn::wrapped_path(run, path).as_bytes()[1..], true).ok();
            let found = found.filter(|id| vfs.file_type(*id) == FileType::Directory);
            let missing = || format!("it mounts {path:?}, which is not a directory");
            Ok((found.ok_or_else(|| self.path_failure("wrapper", run, missing()))?, guest.clone()))
        };
        wrapper.iter().flat_map(|it| &it.mounts).map(find).collect()
    }

    fn start(&self, world: &mut World, wrapper: Option<&Wrapper>) -> Result<Start> {
        let step = self.step;
        let below = |path: &GuestPath| path.as_str().as_bytes()[1..].to_vec();
        let cwd = step.cwd.as_ref();
        let preopens =
            preopens(&world.vfs, cwd.map(GuestPath::as_str), self.mounts(&world.vfs, wrapper)?)
                .map_err(|e| self.path_failure("working directory", cwd.unwrap_or(&step.run), e))?;
        let stdin = match &step.stdin {
            None => {
                let document = self.build.stdin_document().into_bytes();
                world.vfs.anonymous(document).map_err(setup)?
            }
            Some(path) => {
                let id = world.vfs.find(ROOT, &below(path), true);
                let id = id.map_err(|e| self.path_failure("stdin", path, e))?;
                world.vfs.hold(id);
                id
            }
        };
        let stdout = match &step.stdout {
            None => None,
            Some(path) => Some(
                create_stdout(world, &below(path))
                    .map_err(|e| self.path_failure("stdout", path, e))?,
            ),
        };
        let env = self.build.recipe.env.clone();
        let (args, mut env) = match wrapper {
            Some(wrapper) => (wrapper.arguments(&step.args), wrapper.variables(env)),
            None => (step.args.clone(), env.into_iter().collect()),
        };
        if let Some(cwd) = cwd.filter(|cwd| cwd.as_str() != "/")
            && env.iter().all(|(name, _)| name != "PWD")
        {
            env.push(("PWD".into(), cwd.to_string()));
        }
        Ok(Start { args, env, stdin, stdout, preopens })
    }

    fn failure(&self, error: &wasmtime::Error, limiter: &Limiter) -> Failure {
        let (step, program) = (self.number, self.program());
        match error.downcast_ref::<End>() {
            Some(End::Exit(code)) => return Failure::Exit { step, program, code: *code },
            Some(End::Signal(signal)) => {
                return Failure::Signal { step, program, signal: *signal };
            }
            Some(End::Abort(abort)) => {
                return Failure::Abort { step, program, abort: abort.clone() };
            }
            None => {}
        }
        if let Some(abort) = limiter.failed_allocation(error) {
            return Failure::Abort { step, program, abort };
        }
        let trap = trap_message(error);
        let backtrace =
            error.downcast_ref::<WasmBacktrace>().map(backtrace_frames).unwrap_or_default();
        Failure::Trap { step, program, trap, backtrace, deterministic: is_deterministic(error) }
    }
}

/// Returns `true` if every execution would end with this error. All other errors may be due to the
/// engine or to this machine.
fn is_deterministic(error: &wasmtime::Error) -> bool {
    match error.downcast_ref::<Trap>() {
        Some(
            Trap::UnreachableCodeReached
            | Trap::MemoryOutOfBounds
            | Trap::TableOutOfBounds
            | Trap::IndirectCallToNull
            | Trap::BadSignature
            | Trap::NullReference
            | Trap::IntegerOverflow
            | Trap::IntegerDivisionByZero
            | Trap::BadConversionToInteger
            | Trap::HeapMisaligned
            | Trap::AtomicWaitNonSharedMemory,
        ) => true,
        Some(_) => false,
        // An exception that the module does not catch.
        None => error.is::<ThrownException>(),
    }
}

/// Creates or truncates a step's stdout file, creating any missing parent directories. The
/// file stays open until the step ends.
fn create_stdout(
    world: &mut World,
    path: &[u8],
) -> std::result::Result<Id, super::errno::CallError> {
    let now = world.now();
    let vfs = &mut world.vfs;
    for (at, _) in path.iter().enumerate().filter(|(_, b)| **b == b'/') {
        let place = vfs.resolve(ROOT, &path[..at], true)?;
        if place.node.is_none() {
            vfs.make_directory(&place, now)?;
        }
    }
    let place = vfs.resolve(ROOT, path, true)?;
    let id = match place.node {
        Some(id) => {
            vfs.resize(id, 0, now)?;
            id
        }
        None => vfs.create(&place, now)?,
    };
    vfs.hold(id);
    Ok(id)
}

/// Calls `_start`. Returning from it is the same as exiting with code 0.
fn call_start(store: &mut Store<Guest>, module: &Module) -> wasmtime::Result<()> {
    match spawn::start(store, module) {
        Err(error) if matches!(error.downcast_ref(), Some(End::Exit(0))) => Ok(()),
        other => other,
    }
}

pub(crate) fn trap_message(error: &wasmtime::Error) -> String {
    match error.is::<ThrownException>() {
        true => "uncaught exception".into(),
        false => error.root_cause().to_string(),
    }
}

/// Returns the WebAssembly frames of a trap, innermost first, each with its offset and name.
pub(crate) fn backtrace_frames(backtrace: &WasmBacktrace) -> Vec<String> {
    let frame = |frame: &wasmtime::FrameInfo| {
        let name = frame.func_name().map_or_else(
            || format!("wasm-function[{}]", frame.func_index()),
            |name| name.escape_debug().take(200).collect(),
        );
        match frame.module_offset() {
            Some(at) => format!("{at:#x} {name}"),
            None => name,
        }
    };
    backtrace.frames().iter().take(BACKTRACE_FRAMES_MAX).map(frame).collect()
}

/// Reads a module from stdin and compiles it using at most `memory` bytes of memory. This function
/// implements `assize worker compile`. It writes the answer, a `Result<(), Refused>`, to stdout as
/// a [`Frame::Answer`]. The rest of the output is the machine code, so this process needs no file
/// system access.
pub fn compile(memory: u64, tier: Tier) -> ExitCode {
    process::die_with_parent();
    process::lower_priority();
    process::limit_self(memory);
    let mut wasm = Vec::new();
    if sandbox::confine::<&Path>([], None).is_err()
        || io::stdin().take(MODULE_BYTES_MAX + 1).read_to_end(&mut wasm).is_err()
    {
        return ExitCode::FAILURE;
    }
    let compiled = engine::precompile(&wasm, tier);
    let sent = answer(&compiled.as_ref().map(drop));
    let mut stdout = io::stdout();
    match compiled.map(|code| stdout.write_all(&code).and_then(|()| stdout.flush())) {
        Ok(Err(_closed)) => ExitCode::FAILURE,
        _ => sent,
    }
}
