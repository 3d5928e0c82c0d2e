//! Executes builds. The steps of an action run as WebAssembly in a worker process with a private
//! file system.
//!
//! ```text
//! realise.rs, rebuild.rs
//!   └─▶ Builder::build ─▶ modules.rs   compiled code of the steps
//!                      ─▶ worker.rs    a confined child process: engine.rs, the crate `sandbox`
//!                      ─▶ store        the archives of the outputs, hashed again
//! ```
//!
//! A build either completes or is aborted. If it completes, its outputs depend only on its action.
//! Limits, crashes and timeouts can abort a build but cannot change its outputs, so they are
//! allowed to vary between machines.
#![deny(unsafe_code)]

mod aot;
mod engine;
mod estimate;
mod executor;
mod failed_test;
mod files;
mod frames;
mod instance;
mod job;
mod limits;
mod loader;
mod modules;
mod optimizer;
#[doc(hidden)]
pub mod probe;
mod programs;
pub mod remote;
#[doc(hidden)]
pub mod shell;
mod supervisor;
mod trap;
mod worker;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs,
    io::{self, Read as _},
    path::{Path, PathBuf},
    process::ExitStatus,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use local::cache::Cache;

use protocol::{
    action::{Action, BuildAction},
    execution_proof::TranscriptHash,
    id::NarHash,
    name::Name,
    output::Output,
    trace::Trace,
};
use sandbox::recorder::Tracing;
use store::Store;

use job::{Answer, Done, Job};
use limits::TimeLeft;
use supervisor::{WorkerExit, run_worker};

pub use engine::{Tier, fingerprint};
pub use executor::{Execution, Executor, Outcome, Watcher};
pub use frames::FrameError;
pub use job::Usage;
pub use limits::Limits;
pub use modules::{ModuleError, Modules};
pub use optimizer::optimize;
pub use programs::{Program, programs};
pub use sandbox::{
    errno::Abort,
    failure::Failure,
    module::{Refused, check},
    recorder::{Call, Region},
    wasi::function_name,
};
pub use supervisor::Log;
pub use worker::{compile, main as worker_main};

pub use aot::{load as load_compiled, load_component};
pub use limits::Limiter;
pub use trap::{backtrace_frames as frames_of, trap_message};

/// Returns the stack size of a thread that runs WebAssembly, in bytes.
pub const fn stack_bytes() -> usize {
    engine::THREAD_STACK_BYTES
}

/// Maximum number of remembered hashes of modules, and of hashed inputs.
const HASHES_MAX: usize = 1024;

/// An event during a build.
#[derive(Debug)]
pub enum Progress<'p> {
    /// A module is being compiled to machine code.
    Compiling {
        /// The module's guest path.
        module: &'p str,
        /// Size of the WebAssembly module.
        bytes: usize,
        /// The estimated progress. It is 0 only in the first event.
        percent: u8,
    },
    /// A step has started.
    Step {
        /// The step number, starting at 1.
        step: usize,
        /// The total number of steps.
        total: usize,
    },
    /// Output that the guest wrote to its log.
    Log(&'p [u8]),
}

/// The result of a successful build.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Built {
    /// The outputs by name. Their archives are in the store.
    pub outputs: BTreeMap<Name, Output>,
    pub usage: Usage,
    /// The hash of all WASI calls and their results.
    pub transcript: TranscriptHash,
    pub took: Duration,
}

/// The error type of [`Builder`].
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The worker reported a failure.
    #[error("{failure}")]
    Failed {
        failure: Failure,
        /// The last lines of the log.
        tail: String,
        /// The directory with the files of the failed build, if they were kept.
        kept: Option<PathBuf>,
    },
    /// The build exceeded its time limit.
    #[error("timed out after {seconds} s{}", While(.compiling.as_deref()))]
    TimedOut {
        /// The time limit.
        seconds: u64,
        /// The guest path of the module that was being compiled.
        compiling: Option<String>,
        /// The last lines of the log.
        tail: String,
    },
    /// The worker process died, either because it was killed or because the engine has a bug.
    #[error("the worker process ended without an answer ({status})")]
    Crashed {
        status: ExitStatus,
        /// The last lines of the log.
        tail: String,
    },
    /// A step's module cannot be compiled.
    #[error("step {step}: `{module}` cannot be used")]
    Module {
        /// The step number, starting at 1.
        step: usize,
        /// The module's guest path.
        module: String,
        #[source]
        source: ModuleError,
    },
    /// An input is not in the store, or has changed on disk.
    #[error("cannot use input `{input}`")]
    Input {
        /// The name under which the input is mounted in `/in`.
        input: Name,
        #[source]
        source: store::GetError,
    },
    /// An output cannot be added to the store.
    #[error("output `{output}` cannot be stored")]
    AddArchive {
        output: Name,
        #[source]
        source: store::AddArchiveError,
    },
    /// Communication with the worker process failed.
    #[error("cannot communicate with the worker process")]
    Communication(#[source] FrameError),
    /// An I/O operation failed, for instance because the disk is full.
    #[error("cannot {operation}")]
    Io {
        /// The failed operation, worded to follow "cannot".
        operation: &'static str,
        #[source]
        source: io::Error,
    },
}

/// Returns `true` if neither the action nor its limits have caused a failure.
pub fn is_host_fault(failure: &Failure) -> bool {
    matches!(failure, Failure::Abort { abort: Abort::Host(_), .. } | Failure::Setup(_))
}

struct While<'m>(Option<&'m str>);

impl fmt::Display for While<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.map_or(Ok(()), |module| write!(f, " while compiling `{module}`"))
    }
}

fn io(operation: &'static str) -> impl FnOnce(io::Error) -> BuildError {
    move |source| BuildError::Io { operation, source }
}

/// Executes builds, reading inputs from a store and adding outputs to the same store.
pub struct Builder {
    store: Arc<Store>,
    modules: Modules,
    executable: PathBuf,
    /// The hashes of modules, by archive and path. Hashing clang takes longer than compiling a
    /// small file.
    hashes: Mutex<BTreeMap<(NarHash, String), blake3::Hash>>,
    /// The inputs that were hashed. `None` if the times of their files are believed instead.
    hashed_inputs: Option<Mutex<BTreeSet<NarHash>>>,
}

/// Options for [`Builder::build`].
#[derive(Debug, Clone)]
pub struct Options {
    pub limits: Limits,
    /// Directory for the files of a failed build. If the directory already exists, a number is
    /// appended to its name. If `None`, the files are deleted.
    pub keep_failed: Option<PathBuf>,
}

impl Builder {
    /// Creates a builder for `store`. `executable` is the path to this program, which also serves
    /// as the worker process.
    pub fn new(store: Arc<Store>, cache: &Cache, executable: &Path) -> Self {
        Self {
            store,
            modules: Modules::new(cache, executable),
            executable: executable.into(),
            hashes: Mutex::default(),
            hashed_inputs: None,
        }
    }

    /// Lets large modules start with baseline code.
    #[must_use]
    pub fn with_baseline(self, enabled: bool) -> Self {
        Self { modules: self.modules.with_baseline(enabled), ..self }
    }

    /// Hashes each input before its first use. A failing disk leaves a file's time as it is, and a
    /// vote on the result of a damaged input would look like a lie.
    #[doc(hidden)]
    #[must_use]
    pub fn with_hashed_inputs(self, enabled: bool) -> Self {
        Self { hashed_inputs: enabled.then(Mutex::default), ..self }
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    pub fn modules(&self) -> &Modules {
        &self.modules
    }

    /// Builds an action and adds its outputs to the store. All inputs must already be in the store.
    ///
    /// The caller must record the result. The store keeps the log, even if the build fails.
    pub async fn build(
        &self,
        build: &BuildAction,
        options: &Options,
        progress: &(dyn Fn(Progress<'_>) + Send + Sync),
    ) -> Result<Built, BuildError> {
        let begun = Instant::now();
        let scratch = self.scratch()?;
        let done = self.execute(build, options, None, scratch.path(), progress).await?;
        let outputs = self.store_outputs(build, scratch.path()).await?;
        let transcript = TranscriptHash::from_bytes(done.transcript);
        Ok(Built { outputs, usage: done.usage, transcript, took: begun.elapsed() })
    }

    /// Executes an action only to record its trace. If `call` is given, also returns the details of
    /// the call at that position in the trace. All inputs must already be in the store.
    ///
    /// The trace is returned even if the build fails, provided that it would fail on every machine.
    /// Any other failure is an error.
    pub async fn trace(
        &self,
        build: &BuildAction,
        limits: Limits,
        call: Option<usize>,
        progress: &(dyn Fn(Progress<'_>) + Send + Sync),
    ) -> Result<(Trace, Option<Call>), BuildError> {
        let options = Options { limits, keep_failed: None };
        let scratch = self.scratch()?;
        let tracing = Some(Tracing { call });
        match self.execute(build, &options, tracing, scratch.path(), progress).await {
            Ok(_) => {}
            Err(BuildError::Failed { failure, .. }) if failure.reproducible_failure().is_some() => {
            }
            Err(error) => return Err(error),
        }
        // The worker has run untrusted code, so its files are parsed like any other input.
        let read = |name: &str| -> io::Result<Vec<u8>> {
            let mut bytes = Vec::new();
            let file = fs::File::open(scratch.path().join(name))?;
            file.take(Trace::MAX_BYTES + 1).read_to_end(&mut bytes)?;
            Ok(bytes)
        };
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        let trace = read("trace").and_then(|bytes| Trace::from_bytes(&bytes).map_err(invalid));
        let trace = trace.map_err(io("read the trace"))?;
        let call = match call {
            Some(_) => read("call").ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()),
            None => None,
        };
        Ok((trace, call))
    }

    fn scratch(&self) -> Result<tempfile::TempDir, BuildError> {
        self.store.temp_dir().map_err(io("create a temporary directory"))
    }

    /// Executes an action in a worker, which leaves its files in the empty directory `scratch`.
    async fn execute(
        &self,
        build: &BuildAction,
        options: &Options,
        tracing: Option<Tracing>,
        scratch: &Path,
        progress: &(dyn Fn(Progress<'_>) + Send + Sync),
    ) -> Result<Done, BuildError> {
        let id = Action::Build(build.clone()).id();
        let mut time_left = TimeLeft::new(options.limits.seconds);
        let job = self.job(build, options.limits, scratch, &mut time_left, progress).await?;
        let job = Job { keep_failed: options.keep_failed.is_some(), tracing, ..job };
        let mut log = Log::new(self.store.create_log(&id).map_err(io("create the log"))?);
        let steps = build.recipe.steps.len();
        let seconds = options.limits.seconds;
        let work = run_worker(&self.executable, &job, steps, &mut log, progress);
        let Ok(answer) = tokio::time::timeout(time_left.to_execute(), work).await else {
            log.append_place()?;
            return Err(BuildError::TimedOut { seconds, compiling: None, tail: log.tail() });
        };
        match answer {
            Ok(Answer::Built(done)) => Ok(done),
            Ok(Answer::Failed(failure)) => {
                // If the files cannot be kept, the failure itself is still reported.
                let kept =
                    options.keep_failed.as_ref().and_then(|to| keep(scratch, &unused(to)).ok());
                Err(BuildError::Failed { failure, tail: log.tail(), kept })
            }
            Err(WorkerExit::Crashed(status)) => {
                Err(BuildError::Crashed { status, tail: log.tail() })
            }
            Err(WorkerExit::Error(error)) => Err(error),
        }
    }

    /// Checks the inputs of an action, and compiles its modules.
    async fn job(
        &self,
        build: &BuildAction,
        limits: Limits,
        scratch: &Path,
        time_left: &mut TimeLeft,
        progress: &(dyn Fn(Progress<'_>) + Send + Sync),
    ) -> Result<Job, BuildError> {
        let mut inputs = BTreeMap::new();
        for (name, hash) in &build.inputs {
            let checked = self.check_input(hash);
            checked.map_err(|source| BuildError::Input { input: name.clone(), source })?;
            inputs.insert(name.to_string(), self.store.nar_path(hash));
        }
        Ok(Job {
            action: Action::Build(build.clone()).to_bytes(),
            inputs,
            modules: self.compile(build, limits, time_left, progress).await?,
            limits,
            scratch: scratch.to_owned(),
            keep_failed: false,
            tracing: None,
        })
    }

    fn check_input(&self, nar: &NarHash) -> Result<(), store::GetError> {
        let Some(hashed) = &self.hashed_inputs else { return self.store.check_nar(nar) };
        let mut hashed = hashed.lock().unwrap_or_else(PoisonError::into_inner);
        if hashed.contains(nar) {
            return self.store.check_nar(nar);
        }

        self.store.rehash_nar(nar)?;
        if hashed.len() >= HASHES_MAX {
            hashed.clear();
        }
        hashed.insert(*nar);
        Ok(())
    }

    /// Compiles each step's module if it comes from an input, and subtracts the elapsed time from
    /// `time_left`. Returns the paths of the compiled files, keyed by guest path.
    async fn compile(
        &self,
        build: &BuildAction,
        limits: Limits,
        time_left: &mut TimeLeft,
        progress: &(dyn Fn(Progress<'_>) + Send + Sync),
    ) -> Result<BTreeMap<String, PathBuf>, BuildError> {
        let mut compiled = BTreeMap::new();
        let mut code_left = limits.code();
        for program in programs(&self.store, build)? {
            let Program { step, lowest, .. } = program;
            let module = program.run.as_str();
            let wasm = program.wasm();

            // A Cargo workspace has dozens of small further modules.
            let compiling = |percent| {
                if step.is_some() || lowest == Tier::Baseline {
                    progress(Progress::Compiling { module, bytes: wasm.len(), percent });
                }
            };
            let begun = Instant::now();
            let memory = limits.process_memory();
            let code = async {
                // The compiler accepts components, because `assize run` does.
                if wasmparser::Parser::is_component(wasm) {
                    return Err(ModuleError::Refused(Refused::Component));
                }
                let hash = self.module_hash(&program.nar, &program.path, wasm);
                self.modules.best(wasm, hash, lowest, memory, code_left, compiling).await
            };
            let code = tokio::time::timeout(time_left.to_compile(wasm.len()), code).await;
            let code = code.map_err(|_| BuildError::TimedOut {
                seconds: limits.seconds,
                compiling: Some(module.into()),
                tail: String::new(),
            })?;
            time_left.compiled(wasm.len(), begun.elapsed());
            let code = match (code, step) {
                (Ok(code), _) => code,
                (Err(source), Some(step)) => {
                    return Err(BuildError::Module { step, module: module.into(), source });
                }
                // The build may never load this file.
                (Err(_), None) => continue,
            };
            let metadata = fs::metadata(&code).map_err(io("read the size of a compiled module"))?;
            code_left = code_left.saturating_sub(metadata.len());
            compiled.insert(module.to_owned(), code);
        }
        Ok(compiled)
    }

    fn module_hash(&self, nar: &NarHash, path: &str, wasm: &[u8]) -> blake3::Hash {
        let mut hashes = self.hashes.lock().unwrap_or_else(PoisonError::into_inner);
        if hashes.len() >= HASHES_MAX {
            hashes.clear();
        }
        *hashes.entry((*nar, path.into())).or_insert_with(|| Modules::hash(wasm))
    }

    /// Adds the archives that the worker has created to the store. The store hashes and validates
    /// them, because the worker has run untrusted code.
    async fn store_outputs(
        &self,
        build: &BuildAction,
        scratch: &Path,
    ) -> Result<BTreeMap<Name, Output>, BuildError> {
        let mut outputs = BTreeMap::new();
        for name in &build.recipe.outputs {
            let path = scratch.join(format!("{name}.nar"));
            // Windows syncs only a file that is open for writing.
            let file = fs::File::options()
                .read(true)
                .write(true)
                .open(&path)
                .map_err(io("open an output"))?;
            let path = tempfile::TempPath::try_from_path(path).map_err(io("open an output"))?;
            let file = tempfile::NamedTempFile::from_parts(file, path);
            let store = self.store.clone();
            let admitted =
                tokio::task::spawn_blocking(move || store.add_archive_file(file, None)).await;
            let admitted = admitted
                .map_err(|error| BuildError::Io {
                    operation: "store an output",
                    source: error.into(),
                })?
                .map_err(|source| BuildError::AddArchive { output: name.clone(), source })?;
            outputs.insert(name.clone(), Output { nar: admitted.hash, size: admitted.size });
        }
        Ok(outputs)
    }
}

/// Returns `path`, with a number appended if `path` already exists.
fn unused(path: &Path) -> PathBuf {
    let numbered = |n| PathBuf::from(format!("{}-{n}", path.display()));
    let candidates = std::iter::once(path.to_owned()).chain((2..1000).map(numbered));
    candidates.into_iter().find(|path| !path.exists()).unwrap_or_else(|| path.to_owned())
}

/// Unpacks the files of a failed build into `to`.
fn keep(scratch: &Path, to: &Path) -> io::Result<PathBuf> {
    fs::create_dir_all(to)?;
    // The directory is often inside the source, which leaves out what Git ignores.
    fs::write(to.join(".gitignore"), "*\n")?;
    for entry in fs::read_dir(scratch)? {
        let path = entry?.path();
        let name = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
        if let Some(directory) = name.strip_prefix("kept-") {
            let archive = store::Archive::open(&path).map_err(io::Error::other)?;
            archive.unpack(&to.join(directory)).map_err(io::Error::other)?;
        }
    }
    Ok(to.to_owned())
}
