//! Executes the steps of an action on an engine.
//!
//! ```text
//! mount ─▶ World ─▶ execute: for each step, Engine::load and Engine::run ─▶ pack
//! ```

use std::{borrow::Cow, io, sync::Arc};

use protocol::{
    action::BuildAction,
    derivation::{Abi, Step},
    glob::Glob,
    limits::WRAPPER_BYTES_MAX,
    name::{GuestPath, Name},
    nar::WriteError,
    wrapper::Wrapper,
};

use crate::{
    Disk,
    errno::CallError,
    failure::Failure,
    module::{self, Refused},
    vfs::{Archive, FileType, Id, Quota, ROOT, Vfs},
    wasi::{EPOCH, End, Guest, Start, World, preopens},
};

type Result<T, E = Box<Failure>> = std::result::Result<T, E>;

/// A WebAssembly engine that follows SPEC §7.1.
pub trait Engine {
    type Module;

    /// Announces a step. Steps are numbered from 1.
    fn begin(&mut self, step: usize);

    /// Returns the module at an absolute path.
    fn load(&mut self, vfs: &Vfs, path: &str) -> Result<Self::Module, LoadError>;

    /// Creates an instance, and calls `_start`. Returning from it is an exit with the code 0.
    fn run(&mut self, module: &Self::Module, guest: Guest) -> (Guest, End);
}

/// The reason why a module cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("it does not exist")]
    Missing,
    #[error(transparent)]
    Refused(#[from] Refused),
    #[error("{0}")]
    Host(String),
}

/// Returns the node and the bytes of the module at an absolute path.
pub fn read_module<'v>(vfs: &'v Vfs, path: &str) -> Result<(Id, Cow<'v, [u8]>), LoadError> {
    let id = path.strip_prefix('/').and_then(|path| vfs.find(ROOT, path.as_bytes(), true).ok());
    let id = id.ok_or(LoadError::Missing)?;
    // Check the size before the module is read into memory.
    module::check_size(vfs.len(id))?;
    Ok((id, vfs.read_all(id).map_err(|_| LoadError::Missing)?))
}

/// Returns the absolute form of a path in the wrapper at `run` (SPEC §7.9).
pub fn wrapped_path(run: &GuestPath, path: &str) -> String {
    let root: Vec<_> =
        run.components().take(if run.in_input().is_some() { 2 } else { 1 }).collect();
    format!("/{}/{path}", root.join("/"))
}

/// Returns the wrapper at `run`, or `None` if something else is there.
pub(crate) fn read_wrapper(vfs: &Vfs, run: &GuestPath) -> Result<Option<Wrapper>, Refused> {
    let Ok(id) = vfs.find(ROOT, &run.as_str().as_bytes()[1..], true) else { return Ok(None) };
    let mut file = vec![0; vfs.len(id).min(WRAPPER_BYTES_MAX as u64 + 1) as usize];
    let length = vfs.read(id, 0, &mut file).unwrap_or(0);
    Wrapper::parse(&file[..length]).map_err(|error| Refused::Invalid(error.to_string()))
}

/// Finds the directories that the wrapper at `run` mounts.
pub(crate) fn mounts(
    vfs: &Vfs,
    run: &GuestPath,
    wrapper: &Wrapper,
) -> Result<Vec<(Id, String)>, String> {
    let find = |(guest, path): (&String, &String)| {
        let found = vfs.find(ROOT, &wrapped_path(run, path).as_bytes()[1..], true).ok();
        let found = found.filter(|id| vfs.file_type(*id) == FileType::Directory);
        let missing = || format!("it mounts {path:?}, which is not a directory");
        Ok((found.ok_or_else(missing)?, guest.clone()))
    };
    wrapper.mounts.iter().map(find).collect()
}

/// Creates the file system (SPEC §7.2). `archive` returns each input, in ascending order of names.
pub fn mount<E>(
    build: &BuildAction,
    quota: Quota,
    disk: Option<Box<dyn Disk>>,
    mut archive: impl FnMut(&Name) -> Result<Arc<dyn Archive>, E>,
) -> Result<Vfs, E> {
    let mut vfs = Vfs::new(EPOCH, quota, disk);
    let inputs = vfs.fixture("in", true);
    for name in build.inputs.keys() {
        vfs.mount(inputs, name.as_str(), archive(name)?);
    }
    vfs.fixture("build", false);
    vfs.fixture("tmp", false);
    for name in &build.recipe.outputs {
        vfs.fixture(&name.output_mount()[1..], false);
    }
    if build.recipe.abi != Abi::V1 {
        vfs.add_null();
    }
    Ok(vfs)
}

/// Runs all steps. Returns the world even after a failure, so that its files can be examined.
pub fn execute(
    build: &BuildAction,
    mut world: World,
    engine: &mut impl Engine,
) -> (World, Result<()>) {
    for (n, step) in build.recipe.steps.iter().enumerate() {
        world.recorder.step(n as u32);
        engine.begin(n + 1);
        let run = Run { step, number: n + 1, build };
        let (module, start) = match run.prepare(&mut world, engine) {
            Ok(prepared) => prepared,
            Err(failure) => return (world, Err(failure)),
        };
        let (guest, end) = engine.run(&module, Guest::new(world, start));
        world = guest.into_world();
        if let Some(failure) = run.failure(end) {
            return (world, Err(failure.into()));
        }
    }
    (world, Ok(()))
}

/// Writes the archive of an output (SPEC §7.5).
pub fn pack_output(
    vfs: &Vfs,
    build: &BuildAction,
    name: &Name,
    to: &mut dyn io::Write,
) -> Result<()> {
    let failure = |why| Box::new(Failure::Output { output: name.to_string(), why });
    let globs = build.recipe.executable.iter().map(Glob::new).collect::<Result<Vec<_>, _>>();
    let globs = globs.map_err(|error| failure(error.to_string()))?;
    let top = vfs.find(ROOT, &name.output_mount().as_bytes()[1..], false);
    let top = top.map_err(|error| failure(error.to_string()))?;
    pack(vfs, top, &globs, to).map_err(|error| match error {
        WriteError::Io(error) => failure(error.to_string()),
        other => failure(other.to_string()),
    })
}

/// Writes the archive of a directory.
pub fn pack(
    vfs: &Vfs,
    top: Id,
    executable: &[Glob],
    to: &mut dyn io::Write,
) -> Result<(), WriteError> {
    // A file with several names is stored once for each name, so an archive could be much larger
    // than the files. Twice the limit leaves room for the archive's own structure.
    let left = vfs.quota().bytes.saturating_mul(2).saturating_add(1 << 20);
    vfs.pack(top, Capped { to, left }, |path| executable.iter().any(|glob| glob.matches(path)))
}

/// A writer that accepts a limited number of bytes.
struct Capped<'w> {
    to: &'w mut dyn io::Write,
    left: u64,
}

impl io::Write for Capped<'_> {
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

/// A step that is about to run.
struct Run<'b> {
    step: &'b Step,
    number: usize,
    build: &'b BuildAction,
}

impl Run<'_> {
    fn path_failure(
        &self,
        what: &str,
        path: &GuestPath,
        why: impl std::fmt::Display,
    ) -> Box<Failure> {
        let (what, path, why) = (what.into(), path.to_string(), why.to_string());
        Box::new(Failure::Place { step: self.number, role: what, path, why })
    }

    /// Prepares the step in the order of SPEC §7.2.3.
    fn prepare<E: Engine>(&self, world: &mut World, engine: &mut E) -> Result<(E::Module, Start)> {
        let (step, run) = (self.number, &self.step.run);
        let refused = |refused| Failure::Refused { step, path: run.to_string(), refused };
        let wrapper = read_wrapper(&world.vfs, run).map_err(refused)?;
        let path =
            wrapper.as_ref().map_or(run.to_string(), |wrapper| wrapped_path(run, &wrapper.module));
        let module = engine.load(&world.vfs, &path).map_err(|error| match error {
            LoadError::Missing => Failure::NoModule { step, path },
            LoadError::Refused(refused) => Failure::Refused { step, path, refused },
            LoadError::Host(error) => Failure::Setup(error),
        })?;
        Ok((module, self.start(world, wrapper.as_ref())?))
    }

    fn start(&self, world: &mut World, wrapper: Option<&Wrapper>) -> Result<Start> {
        let step = self.step;
        let below = |path: &GuestPath| path.as_str().as_bytes()[1..].to_vec();
        let cwd = step.cwd.as_ref();
        let mounts =
            wrapper.map_or(Ok(Vec::new()), |wrapper| mounts(&world.vfs, &step.run, wrapper));
        let mounts = mounts.map_err(|why| self.path_failure("wrapper", &step.run, why))?;
        let preopens =
            preopens(&world.vfs, cwd.map(GuestPath::as_str), mounts).map_err(|error| {
                self.path_failure("working directory", cwd.unwrap_or(&step.run), error)
            })?;
        let stdin = match &step.stdin {
            None => {
                let document = self.build.stdin_document().into_bytes();
                world.vfs.anonymous(document).map_err(|error| Failure::Setup(error.to_string()))?
            }
            Some(path) => {
                let id = world.vfs.find(ROOT, &below(path), true);
                let id = id.map_err(|error| self.path_failure("stdin", path, error))?;
                world.vfs.hold(id);
                id
            }
        };
        let stdout = match &step.stdout {
            None => None,
            Some(path) => Some(
                create_file(world, &below(path))
                    .map_err(|error| self.path_failure("stdout", path, error))?,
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

    fn failure(&self, end: End) -> Option<Failure> {
        let step = self.number;
        let program = self.step.args.first().cloned().unwrap_or_else(|| self.step.run.to_string());
        Some(match end {
            End::Exit(0) => return None,
            End::Exit(code) => Failure::Exit { step, program, code },
            End::Signal(signal) => Failure::Signal { step, program, signal },
            End::Abort(abort) => Failure::Abort { step, program, abort },
            End::Trap { trap, backtrace, deterministic } => {
                Failure::Trap { step, program, trap, backtrace, deterministic }
            }
        })
    }
}

/// Creates or truncates a file, and keeps it open. Creates any missing parent directories.
pub fn create_file(world: &mut World, path: &[u8]) -> Result<Id, CallError> {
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
