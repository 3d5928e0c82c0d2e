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
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};

use platform::{confine, priority, process};
use protocol::action::{Action, BuildAction};
use sandbox::{
    errno::Abort,
    execution::{self, Engine, LoadError},
    failure::Failure,
    module::MODULE_BYTES_MAX,
    recorder::Recorder,
    vfs::{Quota, ROOT, Vfs},
    wasi::{self, End, Guest, World},
};
use wasmtime::Module;

use super::{
    engine::{self, THREAD_STACK_BYTES, Tier},
    files::{self, Scratch},
    instance::Process,
    job::{Answer, Done, Frame, Job, Usage, send},
    limits::{Limiter, Limits},
    loader::Loader,
};

/// Maximum length of a job, in bytes. A job contains the paths of all inputs, and an action can
/// have thousands of them.
const JOB_BYTES_MAX: u64 = 64 << 20;

/// Reads a job from stdin and runs it. This function implements `assize worker build`.
pub fn main() -> ExitCode {
    process::die_with_parent();
    priority::lower();
    let mut text = Vec::new();
    if io::stdin().take(JOB_BYTES_MAX).read_to_end(&mut text).is_err() {
        return ExitCode::FAILURE;
    }
    let Ok(job) = serde_json::from_slice::<Job>(&text) else { return ExitCode::FAILURE };
    if let Err(failure) = confine_to(&job, []) {
        return answer(&Answer::Failed(*failure));
    }
    let thread = match guest_thread().spawn(move || build(&job)) {
        Ok(thread) => thread,
        Err(error) => return answer(&Answer::Failed(Failure::Setup(error.to_string()))),
    };
    let Ok(result) = thread.join() else { return ExitCode::FAILURE };
    answer(&match result {
        Ok(done) => Answer::Built(done),
        Err(failure) => Answer::Failed(*failure),
    })
}

/// Applies the limits of a job, and gives up all files except its own and the `further` ones.
pub(crate) fn confine_to<'j>(
    job: &'j Job,
    further: impl IntoIterator<Item = &'j PathBuf>,
) -> Result<()> {
    process::limit_self(job.limits.process_memory());
    process::raise_descriptors();
    let readable = job.inputs.values().chain(job.modules.values()).chain(further);
    confine::confine_and_verify(readable.map(AsRef::as_ref), Some(&job.scratch))
        .map(drop)
        .map_err(setup)
}

pub(crate) fn guest_thread() -> std::thread::Builder {
    std::thread::Builder::new().name("guest".into()).stack_size(THREAD_STACK_BYTES)
}

/// Sends the final frame and returns the process exit code.
fn answer(answer: &impl serde::Serialize) -> ExitCode {
    let bytes = serde_json::to_vec(answer).map_err(io::Error::other);
    match bytes.and_then(|bytes| send(&mut io::stdout(), Frame::Answer, &bytes)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

pub(crate) type Result<T, E = Box<Failure>> = std::result::Result<T, E>;

pub(crate) fn setup(error: impl std::fmt::Display) -> Box<Failure> {
    Box::new(Failure::Setup(error.to_string()))
}

/// Creates the state in which the first step of a job begins.
pub(crate) fn prepare(job: &Job, log: Box<dyn wasi::Log + Send>) -> Result<(BuildAction, World)> {
    let action = Action::from_bytes(&job.action).map_err(setup)?;
    let id = action.id();
    let Action::Build(build) = action else {
        return Err(setup("the action is a fetch, not a build"));
    };
    let quota = Quota { bytes: job.limits.disk, files: job.limits.files };
    let disk = Box::new(Scratch(job.scratch.clone()));
    let vfs = execution::mount(&build, quota, Some(disk), |name| {
        let missing = || setup(format!("no archive for input `{name}`"));
        files::open_archive(job.inputs.get(name.as_str()).ok_or_else(missing)?).map_err(setup)
    })?;
    Ok((build, World::new(vfs, log, &id, Recorder::new(&id, job.tracing))))
}

fn build(job: &Job) -> Result<Done> {
    let (ref build, world) =
        prepare(job, Box::new(Pipe { left: job.limits.log, limit: job.limits.log }))?;
    let announce =
        |step: usize| _ = send(&mut io::stdout(), Frame::Step, step.to_string().as_bytes());
    let mut engine = Wasmtime::new(Loader::new(&world.vfs, &job.modules), job.limits, announce);
    let (World { vfs, recorder, .. }, result) = execution::execute(build, world, &mut engine);
    let transcript = *recorder.finish().as_bytes();
    write_trace(recorder, &job.scratch).map_err(setup)?;
    if result.is_err() && job.keep_failed {
        // If the files cannot be kept, the failure itself is still reported.
        let _ = keep_files(&vfs, &job.scratch);
    }
    result?;
    for name in &build.recipe.outputs {
        let failure =
            |error: io::Error| Failure::Output { output: name.to_string(), why: error.to_string() };
        let file = File::create(job.scratch.join(format!("{name}.nar"))).map_err(failure)?;
        let mut file = io::BufWriter::with_capacity(1 << 20, file);
        execution::pack_output(&vfs, build, name, &mut file)?;
        file.flush().map_err(failure)?;
    }
    let usage = Usage { memory: engine.memory_peak, disk: vfs.peak_bytes(), ..Usage::default() };
    Ok(Done { usage, transcript })
}

/// Writes the files `trace` and `call`, if the job asks for them.
fn write_trace(recorder: Recorder, scratch: &Path) -> io::Result<()> {
    let Some((trace, call)) = recorder.into_trace() else { return Ok(()) };
    std::fs::write(scratch.join("trace"), trace.to_bytes())?;
    call.map_or(Ok(()), |call| std::fs::write(scratch.join("call"), serde_json::to_vec(&call)?))
}

/// Archives the directories that a failed build could write to. Each archive is named
/// `kept-<directory>.nar`.
fn keep_files(vfs: &Vfs, scratch: &Path) -> io::Result<()> {
    for (name, id) in vfs.entries(ROOT, None) {
        if name == b"in" || name == b"dev" {
            continue;
        }
        let path = scratch.join(format!("kept-{}.nar", String::from_utf8_lossy(name)));
        if execution::pack(vfs, id, &[], &mut io::BufWriter::new(File::create(&path)?)).is_err() {
            std::fs::remove_file(&path)?;
        }
    }
    Ok(())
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
            .map_err(|error| Abort::Host(error.to_string()))?;
        if pass < bytes.len() {
            return Err(Abort::Log { limit: self.limit });
        }
        Ok(())
    }

    fn set_alarm(&mut self, seconds: u32) {
        let _ = send(&mut io::stdout(), Frame::Alarm, seconds.to_string().as_bytes());
    }

    fn set_place(&mut self, lines: &str) {
        // One write wakes the parent only once.
        let mut frame = Vec::new();
        let _ = send(&mut frame, Frame::Place, format!("\n{lines}").as_bytes())
            .and_then(|()| io::stdout().write_all(&frame));
    }
}

/// Wasmtime, as the engine of one build.
pub(crate) struct Wasmtime {
    loader: Arc<Loader>,
    memory_limit: u64,
    memory_peak: u64,
    announce_step: fn(usize),
}

impl Wasmtime {
    pub(crate) fn new(loader: Loader, limits: Limits, announce_step: fn(usize)) -> Self {
        Self { loader: loader.into(), memory_limit: limits.memory, memory_peak: 0, announce_step }
    }
}

impl Engine for Wasmtime {
    type Module = Module;

    fn begin(&mut self, step: usize) {
        (self.announce_step)(step);
    }

    fn load(&mut self, vfs: &Vfs, path: &str) -> Result<Module, LoadError> {
        self.loader.load(vfs, path, Tier::Baseline)
    }

    fn run(&mut self, module: &Module, guest: Guest) -> (Guest, End) {
        let process = Process::new(guest, Limiter::new(self.memory_limit), &self.loader);
        let (Process { guest, limiter, .. }, end) = process.run(module);
        self.memory_peak = self.memory_peak.max(limiter.peak());
        (guest, end)
    }
}

/// Reads a module from stdin and compiles it using at most `memory` bytes of memory. This function
/// implements `assize worker compile`. It writes the answer, a `Result<(), Refused>`, to stdout as
/// a [`Frame::Answer`]. The rest of the output is the machine code, so this process needs no file
/// system access.
pub fn compile(memory: u64, tier: Tier) -> ExitCode {
    process::die_with_parent();
    priority::lower();
    process::limit_self(memory);
    let mut wasm = Vec::new();
    if confine::confine::<&Path>([], None).is_err()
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
