//! WASI preview 1 for builds (SPEC §7.3). It consists of 46 functions that use [`Vfs`], a clock
//! that advances only when it is read, and random numbers derived from the action.
//!
//! All functions are synchronous. Their results depend only on their arguments and on earlier calls
//! by the guest. Each call is added to the transcript (SPEC §11.1). For this purpose, `Mem`
//! records the regions that the function reads and writes.

#[allow(clippy::too_many_arguments, reason = "the standard defines the signatures")]
mod calls;
mod pipe;
mod progress;
#[doc(hidden)]
pub mod requests;

use std::{
    iter,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use protocol::id::ActionId;

pub use crate::imports::{FUNCTIONS, MODULE, function_name};
use crate::{
    errno::{Abort, CallError, Errno},
    imports::number,
    memory::{Mem, Memory},
    recorder::Recorder,
    vfs::{FileType, Id, Quota, ROOT, Stat, Vfs},
};

/// The timestamp of all inputs, in nanoseconds since the Unix epoch. The virtual clock starts one
/// second later, so that everything a build creates is newer than its inputs.
pub const EPOCH: u64 = 1_000_000_000_000_000_000;

/// Number of nanoseconds by which the clock advances each time it is read.
const TICK: u64 = 1000;

/// Maximum clock value. The clock saturates after 146 years instead of overflowing.
const CLOCK_MAX: u64 = 1 << 62;

/// Maximum number of open descriptors.
const DESCRIPTORS_MAX: usize = 65_536;

/// Maximum number of descriptors that a child inherits. Their numbers are below it.
const INHERITED_MAX: usize = 1024;

/// Maximum number of buffers in one vectored read or write, like `IOV_MAX`.
const IO_VECTORS_MAX: u32 = 1024;

/// Maximum number of subscriptions in one call to `poll_oneoff`.
const SUBSCRIPTIONS_MAX: u32 = 65_536;

const RIGHT_READ: u64 = 1 << 1;
const RIGHT_WRITE: u64 = 1 << 6;
const RIGHTS: u64 = (1 << 30) - 1;
const RIGHTS_OF_LOG: u64 = RIGHT_WRITE | 1 << 21 | 1 << 27;

const SIGINT: u8 = 2;

const FLAG_APPEND: u16 = 1;
const FLAGS: u16 = 0b1_1111;

type Result<T, E = CallError> = std::result::Result<T, E>;

/// The reason why a guest terminated. If a host function returns it, the engine must end the guest
/// in a way that the guest cannot catch.
#[derive(Debug, thiserror::Error)]
pub enum End {
    #[error("exit {0}")]
    Exit(u32),
    #[error("signal {0}")]
    Signal(u8),
    #[error("{0}")]
    Abort(Abort),
    /// See [`crate::failure::Failure::Trap`].
    #[error("{trap}")]
    Trap { trap: String, backtrace: Vec<String>, deterministic: bool },
}

/// Returns an end that no parent can observe, and that no attester signs.
fn abort(trap: String) -> End {
    End::Trap { trap, backtrace: Vec::new(), deterministic: false }
}

/// The destination of a build's log.
pub trait Log {
    fn write(&mut self, bytes: &[u8]) -> Result<(), Abort>;

    /// Receives the running commands whenever they change, in case the build is stopped.
    #[doc(hidden)]
    fn set_place(&mut self, _lines: &str) {}

    /// Receives the seconds after which the running command expects an alarm, or 0.
    #[doc(hidden)]
    fn set_alarm(&mut self, _seconds: u32) {}

    /// Returns `true` if a person wants a process at this depth to end. Builds have no such person.
    #[doc(hidden)]
    fn interrupts(&self, _ancestors: usize) -> bool {
        false
    }
}

/// A person's input, and the real time. Builds have no terminal.
pub trait Terminal {
    /// Waits for input, and returns at most `len` bytes. Returns none at the end of the input.
    fn read(&mut self, len: u32) -> Vec<u8>;
    /// Returns the nanoseconds since the Unix epoch.
    fn now(&self) -> u64;
    fn sleep(&mut self, nanoseconds: u64);

    /// Returns `true` if programs take it for the log of a build, and behave as they do there.
    #[doc(hidden)]
    fn is_disguised(&self) -> bool {
        false
    }

    /// Gets the files while a process at this depth waits for input.
    #[doc(hidden)]
    fn before_read(&mut self, _vfs: &mut Vfs, _now: u64, _ancestors: usize) {}
}

#[derive(Clone)]
enum Target {
    Log,
    /// Copies of a descriptor can share the position `at`.
    Node {
        id: Id,
        at: Arc<AtomicU64>,
    },
    Pipe(Arc<pipe::Pipe>),
}

impl Target {
    /// Returns the node that the descriptor keeps open.
    fn held(&self) -> Option<Id> {
        match self {
            Self::Log => None,
            Self::Node { id, .. } => Some(*id),
            Self::Pipe(pipe) => Some(pipe.file),
        }
    }
}

/// The error type of the calls that can end a guest.
enum Fault {
    Call(CallError),
    End(End),
}

impl<E: Into<CallError>> From<E> for Fault {
    fn from(error: E) -> Self {
        Self::Call(error.into())
    }
}

#[derive(Clone)]
struct Descriptor {
    target: Target,
    /// The path of a preopened directory, as the guest sees it.
    preopen: Option<String>,
    flags: u16,
    rights: u64,
    inheriting: u64,
    /// The position after the latest `fd_readdir`: the cookie, and the name of the last entry
    /// before it.
    last_listed: Option<(u64, Box<[u8]>)>,
}

impl Descriptor {
    fn node(id: Id, rights: u64) -> Self {
        let target = Target::Node { id, at: Arc::default() };
        Self { target, preopen: None, flags: 0, rights, inheriting: RIGHTS, last_listed: None }
    }

    fn log() -> Self {
        let (target, rights) = (Target::Log, RIGHTS_OF_LOG);
        Self { target, preopen: None, flags: FLAG_APPEND, rights, inheriting: 0, last_listed: None }
    }
}

/// The state that all steps of a build share.
pub struct World {
    pub vfs: Vfs,
    pub(crate) log: Box<dyn Log + Send>,
    pub recorder: Recorder,
    terminal: Option<Box<dyn Terminal + Send>>,
    elapsed: u64,
    random: blake3::OutputReader,
    progress: progress::Progress,
}

impl World {
    /// Creates the state. All random numbers are derived from `action`, the id of the action.
    pub fn new(vfs: Vfs, log: Box<dyn Log + Send>, action: &ActionId, recorder: Recorder) -> Self {
        let mut random = blake3::Hasher::new_derive_key("assize 2026-11 random");
        let random = random.update(action.as_bytes()).finalize_xof();
        let progress = progress::Progress::default();
        Self { vfs, log, recorder, terminal: None, elapsed: 1_000_000_000, random, progress }
    }

    /// Connects stdin and the clocks to a terminal, which makes the execution irreproducible.
    #[must_use]
    pub fn with_terminal(mut self, terminal: Box<dyn Terminal + Send>) -> Self {
        self.terminal = Some(terminal);
        self.tick();
        self
    }

    fn tick(&mut self) {
        let real =
            self.terminal.as_ref().map_or(0, |terminal| terminal.now().saturating_sub(EPOCH));
        self.elapsed = (self.elapsed + TICK).max(real).min(CLOCK_MAX);
    }

    fn read_terminal(&mut self, len: u32, ancestors: usize) -> Vec<u8> {
        // A file that the person changes meanwhile must be newer than all others.
        self.tick();
        let now = self.now();
        let Some(terminal) = &mut self.terminal else { return Vec::new() };
        terminal.before_read(&mut self.vfs, now, ancestors);
        terminal.read(len)
    }

    /// Returns a state that stands in for one that a child process is using.
    fn absent() -> Self {
        struct Silent;
        impl Log for Silent {
            fn write(&mut self, _: &[u8]) -> Result<(), Abort> {
                Ok(())
            }
        }
        let action = ActionId::from_bytes([0; 32]);
        let vfs = Vfs::new(EPOCH, Quota { bytes: 0, files: 0 }, None);
        Self::new(vfs, Box::new(Silent), &action, Recorder::new(&action, None))
    }

    /// Returns the current time without advancing the clock.
    pub fn now(&self) -> u64 {
        EPOCH + self.elapsed
    }
}

/// The initial state of the guest that runs a step.
pub(crate) struct Start {
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    /// The file for stdin, which stays open until the step ends.
    pub stdin: Id,
    /// The file for stdout, which stays open until the step ends. If `None`, stdout is written to
    /// the log.
    pub stdout: Option<Id>,
    /// The preopened directories and the paths under which the guest sees them.
    pub preopens: Vec<(Id, String)>,
}

/// The initial state of a child process.
pub(crate) struct Child {
    /// The arguments, each with its NUL.
    pub args: Vec<Vec<u8>>,
    /// The variables, each with its NUL.
    pub env: Vec<Vec<u8>>,
    /// Pairs of a number in the child and a descriptor of the parent.
    pub descriptors: Vec<(u32, u32)>,
    pub shares_positions: bool,
    /// The directories that are preopened after the root.
    pub mounts: Vec<(Id, String)>,
    pub directory: Option<Vec<u8>>,
}

/// The state of a guest. Each step runs in a new guest.
pub struct Guest {
    pub world: World,
    /// The number of processes that wait for this one.
    pub(crate) ancestors: usize,
    /// The working directory of a process from `process_spawn`, without its first `/`.
    directory: Option<Vec<u8>>,
    has_opened_pipe: bool,
    has_requests: bool,
    /// `None` until the first call of `fd_write`.
    writes_only_stdout: Option<bool>,
    args: Vec<Vec<u8>>,
    env: Vec<Vec<u8>>,
    descriptors: Vec<Option<Descriptor>>,
}

impl Guest {
    pub(crate) fn new(mut world: World, start: Start) -> Self {
        let string = |text: String| [text.as_bytes(), b"\0"].concat();
        let stdout = start.stdout.map_or_else(Descriptor::log, |id| Descriptor::node(id, RIGHTS));
        let stdin = match world.terminal {
            Some(_) => Descriptor { rights: RIGHTS_OF_LOG | RIGHT_READ, ..Descriptor::log() },
            None => Descriptor::node(start.stdin, RIGHTS & !RIGHT_WRITE),
        };
        let mut descriptors = vec![Some(stdin), Some(stdout), Some(Descriptor::log())];
        for (id, name) in start.preopens {
            world.vfs.hold(id);
            descriptors
                .push(Some(Descriptor { preopen: Some(name), ..Descriptor::node(id, RIGHTS) }));
        }
        Self {
            world,
            ancestors: 0,
            directory: None,
            has_requests: false,
            has_opened_pipe: false,
            writes_only_stdout: None,
            args: start.args.into_iter().map(string).collect(),
            env: start.env.into_iter().map(|(k, v)| string(format!("{k}={v}"))).collect(),
            descriptors,
        }
    }

    /// Creates a child process, which has the world until [`Guest::join`]. Returns `None` if a
    /// descriptor is not open, or if its new number is too large.
    pub(crate) fn fork(&mut self, child: Child) -> Option<Self> {
        let Child { args, env, directory, .. } = child;
        let mut descriptors = vec![None; 3];
        for (number, fd) in child.descriptors {
            let number = Some(number as usize).filter(|number| *number < INHERITED_MAX)?;
            let mut copy = Descriptor { preopen: None, ..self.descriptor(fd).ok()?.clone() };
            if let Target::Node { at, .. } = &mut copy.target
                && !child.shares_positions
            {
                *at = Arc::new(at.load(Relaxed).into());
            }
            descriptors.resize(descriptors.len().max(number + 1), None);
            descriptors[number] = Some(copy);
        }
        for (id, name) in iter::once((ROOT, "/".into())).chain(child.mounts) {
            let preopen = Some(Descriptor { preopen: Some(name), ..Descriptor::node(id, RIGHTS) });
            match descriptors[3..].iter_mut().find(|slot| slot.is_none()) {
                Some(free) => *free = preopen,
                None => descriptors.push(preopen),
            }
        }
        let mut world = std::mem::replace(&mut self.world, World::absent());
        for id in descriptors.iter().flatten().filter_map(|descriptor| descriptor.target.held()) {
            world.vfs.hold(id);
        }
        world.progress.enter(&args);
        world.log.set_place(&world.progress.place());
        let ancestors = self.ancestors + 1;
        Some(Self {
            world,
            ancestors,
            directory,
            has_requests: self.has_requests,
            has_opened_pipe: false,
            writes_only_stdout: None,
            args,
            env,
            descriptors,
        })
    }

    /// Takes the world back from a child process that has ended.
    pub fn join(&mut self, child: Self) {
        self.world = child.into_world();
        self.world.progress.leave();
        self.world.log.set_place(&self.world.progress.place());
    }

    /// Closes all descriptors and returns the state for the next step.
    pub(crate) fn into_world(mut self) -> World {
        for descriptor in std::mem::take(&mut self.descriptors).into_iter().flatten() {
            self.release(&descriptor);
        }
        self.world
    }

    fn release(&mut self, descriptor: &Descriptor) {
        if let Some(id) = descriptor.target.held() {
            self.world.vfs.release(id);
        }
    }

    fn descriptor(&mut self, fd: u32) -> Result<&mut Descriptor, Errno> {
        self.descriptors.get_mut(fd as usize).and_then(Option::as_mut).ok_or(Errno::Badf)
    }

    fn node(&mut self, fd: u32) -> Result<Id, Errno> {
        match self.descriptor(fd)?.target {
            Target::Node { id, .. } => Ok(id),
            Target::Log | Target::Pipe(_) => Err(Errno::Inval),
        }
    }

    fn directory(&mut self, fd: u32) -> Result<Id, Errno> {
        let Target::Node { id, .. } = self.descriptor(fd)?.target else {
            return Err(Errno::Notdir);
        };
        match self.world.vfs.file_type(id) {
            FileType::Directory => Ok(id),
            _ => Err(Errno::Notdir),
        }
    }

    /// Returns a descriptor's file and offset. Fails if the descriptor lacks `right`, or refers to
    /// the log, a pipe or a directory.
    fn file(&mut self, fd: u32, right: u64) -> Result<(Id, u64), Errno> {
        let descriptor = self.descriptor(fd)?;
        let Target::Node { id, ref at } = descriptor.target else { return Err(Errno::Spipe) };
        let at = at.load(Relaxed);
        if right != 0 && descriptor.rights & right == 0 {
            return Err(Errno::Badf);
        }
        match self.world.vfs.file_type(id) {
            FileType::Directory => Err(Errno::Isdir),
            _ => Ok((id, at)),
        }
    }

    fn set_offset(&mut self, fd: u32, offset: u64) {
        if let Ok(Descriptor { target: Target::Node { at, .. }, .. }) = self.descriptor(fd) {
            at.store(offset, Relaxed);
        }
    }

    fn open(&mut self, descriptor: Descriptor) -> Result<u32, Errno> {
        let free = self.descriptors.iter().position(Option::is_none);
        let fd = free.unwrap_or(self.descriptors.len());
        if fd >= DESCRIPTORS_MAX {
            return Err(Errno::Mfile);
        }
        if let Some(id) = descriptor.target.held() {
            self.world.vfs.hold(id);
        }
        if fd == self.descriptors.len() {
            self.descriptors.push(None);
        }
        self.descriptors[fd] = Some(descriptor);
        Ok(fd as u32)
    }

    fn reads_terminal(&mut self, fd: u32) -> bool {
        let Ok(Descriptor { target: Target::Log, rights, .. }) = self.descriptor(fd) else {
            return false;
        };
        *rights & RIGHT_READ != 0 && self.world.terminal.is_some()
    }

    fn read_clock(&mut self, clock: u32) -> Result<u64, Errno> {
        self.world.tick();
        match clock {
            0 => Ok(self.world.now()),
            1..=3 => Ok(self.world.elapsed),
            _ => Err(Errno::Inval),
        }
    }
}

impl Mem<'_> {
    fn put_stat(&mut self, at: u32, stat: &Stat) -> Result<(), Errno> {
        let mut bytes = [0; 64];
        let fields = [
            (0, 1),
            (8, stat.inode),
            (16, stat.file_type as u64),
            (24, stat.links),
            (32, stat.size),
            (40, stat.times.accessed),
            (48, stat.times.modified),
            (56, stat.times.changed),
        ];
        for (offset, value) in fields {
            bytes[offset..offset + 8].copy_from_slice(&value.to_le_bytes());
        }
        self.put(at, &bytes)
    }

    /// Writes `strings` back to back, starting at `data`, and a table of their addresses, starting
    /// at `table`.
    fn put_strings(&mut self, table: u32, mut data: u32, strings: &[Vec<u8>]) -> Result<(), Errno> {
        for (n, string) in strings.iter().enumerate() {
            self.put_u32(table.wrapping_add(n as u32 * 4), data)?;
            self.put(data, string)?;
            data = data.wrapping_add(string.len() as u32);
        }
        Ok(())
    }
}

impl Guest {
    /// Performs a call and records it.
    fn call(
        &mut self,
        memory: &mut dyn Memory,
        number: u8,
        arguments: &[u64],
        call: &dyn Fn(&mut Self, &mut Mem<'_>) -> Result<(), Fault>,
    ) -> Result<u32, End> {
        if self.world.log.interrupts(self.ancestors) {
            return Err(End::Signal(SIGINT));
        }
        let mut mem = Mem::new(memory);
        let (errno, regions) = match call(self, &mut mem) {
            Ok(()) => (0, mem.regions()),
            // The standard does not define which memory a failing call reads.
            Err(Fault::Call(CallError::Errno(errno))) => (errno as u16, Vec::new()),
            Err(Fault::Call(CallError::Abort(abort))) => return Err(End::Abort(abort)),
            Err(Fault::End(end)) => return Err(end),
        };
        self.world.recorder.call(number, arguments, errno, regions.iter().map(|region| &**region));
        if self.has_requests && self.world.terminal.is_none() {
            self.world.progress.call(number, &regions);
            self.check_progress()?;
        }
        Ok(errno.into())
    }

    fn check_progress(&mut self) -> Result<(), End> {
        if !self.world.progress.is_stuck() {
            return Ok(());
        }
        let lines = format!(
            "the script keeps waiting or repeating itself, without any new command or output\n{}\
             processes run one after the other, so a background job (`&`) cannot wait for its parent\n",
            self.world.progress.place()
        );
        self.world.log.write(lines.as_bytes()).map_err(End::Abort)?;
        Err(abort("the build makes no progress".into()))
    }

    pub fn proc_exit(&mut self, code: u32) -> End {
        self.world.recorder.call(const { number("proc_exit") }, &[code.into()], 0, iter::empty());
        End::Exit(code)
    }

    pub fn proc_raise(&mut self, signal: u32) -> Result<u32, End> {
        let errno = match signal {
            0 => 0,
            1..=30 => return Err(End::Signal(signal as u8)),
            _ => Errno::Inval as u16,
        };
        let number = const { number("proc_raise") };
        self.world.recorder.call(number, &[signal.into()], errno, iter::empty());
        Ok(errno.into())
    }
}

macro_rules! define_methods {
    ($($name:ident($($arg:ident: $type:ty),*);)*) => {
        #[allow(clippy::too_many_arguments, reason = "the standard defines the signatures")]
        impl Guest {$(
            pub fn $name(&mut self, memory: &mut dyn Memory, $($arg: $type),*) -> Result<u32, End> {
                let number = const { number(stringify!($name)) };
                self.call(memory, number, &[$($arg as u64),*], &|guest, mem| calls::$name(guest, mem, $($arg),*).map_err(Fault::from))
            }
        )*}
    };
}

crate::with_functions!(define_methods);

/// Returns a step's preopened directories and their names (SPEC §7.2).
///
/// For a step without `cwd`, only the root is preopened. For a step with `cwd`, each directory in
/// the root is preopened under its own path, so that absolute paths work. The last preopened
/// directory is `cwd` itself, under the name `.`, for relative paths. The `mounts` of a
/// wrapper come before it.
pub(crate) fn preopens(
    vfs: &Vfs,
    cwd: Option<&str>,
    mounts: Vec<(Id, String)>,
) -> Result<Vec<(Id, String)>, Errno> {
    let Some(cwd) = cwd.filter(|cwd| *cwd != "/") else {
        return Ok([vec![(ROOT, "/".into())], mounts].concat());
    };
    let cwd_id = vfs.find(ROOT, cwd.trim_start_matches('/').as_bytes(), true)?;
    if vfs.file_type(cwd_id) != FileType::Directory {
        return Err(Errno::Notdir);
    }
    let top = vfs.entries(ROOT, None);
    let mut preopens: Vec<_> =
        top.map(|(name, id)| (id, format!("/{}", String::from_utf8_lossy(name)))).collect();
    preopens.extend(mounts);
    preopens.push((cwd_id, ".".into()));
    Ok(preopens)
}
