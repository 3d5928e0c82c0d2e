//! The rules for child processes and plugins (SPEC §7.8 and §7.11).
//!
//! Only one instance runs at a time, so a build stays deterministic.

use protocol::name::GuestPath;

pub use crate::imports::{SPAWN_FUNCTIONS as FUNCTIONS, SPAWN_MODULE as MODULE};
use crate::{
    execution::{LoadError, mounts, read_wrapper, wrapped_path},
    memory::Memory,
    module::Refused,
    wasi::{Child, End, Guest},
};

/// Maximum number of ancestors of a process.
pub const ANCESTORS_MAX: usize = 64;

/// The signal that a parent sees for a trap. Browsers do not agree on the kinds of traps.
const SIGABRT: u32 = 6;

/// Maximum number of plugins in one process.
const PLUGINS_MAX: usize = 256;

/// Maximum length of a path, of all arguments, and of all variables, in bytes.
const TEXT_BYTES_MAX: u32 = 4 << 20;

/// Number of bytes that each argument or variable counts in addition to its length.
const STRING_BYTES: u32 = 32;

/// A misuse of [`FUNCTIONS`]. It aborts the build.
#[derive(Debug, thiserror::Error)]
pub enum SpawnError {
    #[error("a start function cannot use further modules")]
    StartFunction,
    #[error("a text has {0} bytes; at most {TEXT_BYTES_MAX} are allowed")]
    TooLong(u32),
    #[error("out of bounds memory access")]
    OutOfBounds,
    #[error("a text is not valid UTF-8")]
    NotUtf8,
    #[error("a string has no final NUL")]
    Unterminated,
    #[error("a process can have at most {PLUGINS_MAX} plugins")]
    Plugins,
    #[error("a process can have at most {ANCESTORS_MAX} ancestors")]
    Ancestors,
    #[error("a descriptor for the child is not open, or its new number is not below 1024")]
    Descriptor,
    #[error("`{0:.200}` cannot be used: {1}")]
    Module(String, LoadError),
    #[error("instance {0} does not exist")]
    NoInstance(u32),
    #[error("instance {0} does not exist, or does not export `_call`")]
    NoCall(u32),
    #[error("instance {0} is the caller")]
    Caller(u32),
}

fn bytes(memory: &dyn Memory, at: u32, len: u32) -> Result<Vec<u8>, SpawnError> {
    if len > TEXT_BYTES_MAX {
        return Err(SpawnError::TooLong(len));
    }
    if !memory.contains(at, len) {
        return Err(SpawnError::OutOfBounds);
    }
    Ok(memory.get(at, len).into())
}

fn text(bytes: Vec<u8>) -> Result<String, SpawnError> {
    String::from_utf8(bytes).map_err(|_| SpawnError::NotUtf8)
}

/// Splits a sequence of strings. Each keeps its NUL.
fn strings(list: &[u8]) -> Result<Vec<Vec<u8>>, SpawnError> {
    let count = list.iter().filter(|byte| **byte == 0).count() as u32;
    let size = list.len() as u32 + count * STRING_BYTES;
    match list.last() {
        _ if size > TEXT_BYTES_MAX => Err(SpawnError::TooLong(size)),
        Some(1..) => Err(SpawnError::Unterminated),
        _ => Ok(list.split_inclusive(|byte| *byte == 0).map(Into::into).collect()),
    }
}

fn create(parent: &mut Guest, child: Child) -> Result<Guest, SpawnError> {
    if parent.ancestors >= ANCESTORS_MAX {
        return Err(SpawnError::Ancestors);
    }
    parent.fork(child).ok_or(SpawnError::Descriptor)
}

/// Returns the path in a call of `plugin_load`, which creates the instance `number`.
pub fn plugin_path(
    memory: &dyn Memory,
    at: u32,
    len: u32,
    number: usize,
) -> Result<String, SpawnError> {
    if number > PLUGINS_MAX { Err(SpawnError::Plugins) } else { text(bytes(memory, at, len)?) }
}

/// Returns the module's path and the child for a call of `process_run`. The child has the world
/// until [`Guest::join`].
pub fn fork(
    parent: &mut Guest,
    memory: &dyn Memory,
    [args, args_len, env, env_len, stdio @ ..]: [u32; 7],
) -> Result<(String, Guest), SpawnError> {
    let args = text(bytes(memory, args, args_len)?)?;
    let child = Child {
        args: strings(args.as_bytes())?,
        env: strings(text(bytes(memory, env, env_len)?)?.as_bytes())?,
        descriptors: (0..).zip(stdio).collect(),
        shares_positions: false,
        mounts: Vec::new(),
        directory: None,
    };
    Ok((args.split('\0').next().unwrap_or_default().into(), create(parent, child)?))
}

/// Like [`fork`], for a call of `process_spawn`.
pub fn spawn(
    parent: &mut Guest,
    memory: &dyn Memory,
    [args, args_len, env, env_len, pairs, count]: [u32; 6],
) -> Result<(String, Guest), SpawnError> {
    let mut args = strings(&bytes(memory, args, args_len)?)?.into_iter();
    let mut next =
        || args.next().map(|arg| arg[..arg.len() - 1].to_vec()).ok_or(SpawnError::Unterminated);
    let path = text(next()?)?;
    let directory = Vec::from_iter(next()?.into_iter().skip_while(|byte| *byte == b'/'));
    let pairs = bytes(memory, pairs, count.saturating_mul(8))?;
    let pairs = pairs.as_chunks().0.iter().map(|bytes| u64::from_le_bytes(*bytes));
    let mut child = Child {
        args: args.collect(),
        env: strings(&bytes(memory, env, env_len)?)?,
        descriptors: pairs.map(|pair| (pair as u32, (pair >> 32) as u32)).collect(),
        shares_positions: true,
        mounts: Vec::new(),
        directory: Some(directory).filter(|path| !path.is_empty()),
    };
    let module = unwrap(parent, &path, &mut child)
        .map_err(|error| SpawnError::Module(path, error.into()))?;
    Ok((module, create(parent, child)?))
}

/// Applies the wrapper at `path`, if there is one. Returns the path of the module.
fn unwrap(parent: &Guest, path: &str, child: &mut Child) -> Result<String, Refused> {
    let vfs = &parent.world.vfs;
    let run = GuestPath::new(path).map_err(|error| Refused::Invalid(error.to_string()))?;
    let Some(wrapper) = read_wrapper(vfs, &run)? else { return Ok(path.into()) };
    let string = |text: &String| format!("{text}\0").into_bytes();
    if child.args.is_empty() {
        child.args.push(string(&wrapper.module));
    }
    child.args.splice(1..1, wrapper.args.iter().map(string));
    for (name, value) in &wrapper.env {
        let start = format!("{name}=");
        if !child.env.iter().any(|variable| variable.starts_with(start.as_bytes())) {
            child.env.push(string(&(start + value)));
        }
    }
    child.mounts = mounts(vfs, &run, &wrapper).map_err(Refused::Invalid)?;
    Ok(wrapped_path(&run, &wrapper.module))
}

/// Returns the result of `process_spawn`, or the end of the whole step.
pub fn status(parent: &mut Guest, path: &str, end: End) -> Result<u32, End> {
    match end {
        End::Exit(code) => Ok((code & 0xff) << 8),
        End::Signal(signal) => Ok(signal.into()),
        End::Trap { trap, backtrace, deterministic: true } => {
            // The message depends on the engine, but no guest can read the log.
            let place = backtrace.iter().take(3).map(|frame| format!("\n  at {frame}"));
            let line = format!("{path} trapped: {trap}{}\n", String::from_iter(place));
            parent.world.log.write(line.as_bytes()).map_err(End::Abort)?;
            Ok(SIGABRT)
        }
        other => Err(other),
    }
}
