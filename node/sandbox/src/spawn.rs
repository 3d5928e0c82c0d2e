//! The rules for child processes and plugins (SPEC §7.8).
//!
//! Only one instance runs at a time, so a build stays deterministic.

pub use crate::imports::{SPAWN_FUNCTIONS as FUNCTIONS, SPAWN_MODULE as MODULE};
use crate::{execution::LoadError, memory::Memory, wasi::Guest};

/// Maximum number of ancestors of a process. All share one thread, and each may use a whole stack.
pub const ANCESTORS_MAX: usize = 2;

/// Maximum number of plugins in one process.
const PLUGINS_MAX: usize = 256;

/// Maximum length of a path, of all arguments, and of all variables, in bytes.
const TEXT_BYTES_MAX: u32 = 4 << 20;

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
    #[error("a descriptor for the child is not open")]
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

fn text(memory: &dyn Memory, at: u32, len: u32) -> Result<String, SpawnError> {
    if len > TEXT_BYTES_MAX {
        return Err(SpawnError::TooLong(len));
    }
    if !memory.contains(at, len) {
        return Err(SpawnError::OutOfBounds);
    }
    String::from_utf8(memory.get(at, len).into()).map_err(|_| SpawnError::NotUtf8)
}

/// Returns the path in a call of `plugin_load`, which creates the instance `number`.
pub fn plugin_path(
    memory: &dyn Memory,
    at: u32,
    len: u32,
    number: usize,
) -> Result<String, SpawnError> {
    if number > PLUGINS_MAX { Err(SpawnError::Plugins) } else { text(memory, at, len) }
}

/// Returns the module's path and the child for a call of `process_run`. The child has the world
/// until [`Guest::join`].
pub fn fork(
    parent: &mut Guest,
    memory: &dyn Memory,
    [args, args_len, env, env_len, stdio @ ..]: [u32; 7],
) -> Result<(String, Guest), SpawnError> {
    let lists = [text(memory, args, args_len)?, text(memory, env, env_len)?];
    if lists.iter().any(|it| !it.is_empty() && !it.ends_with('\0')) {
        return Err(SpawnError::Unterminated);
    }
    if parent.ancestors >= ANCESTORS_MAX {
        return Err(SpawnError::Ancestors);
    }
    let child = parent.fork(&lists, stdio).ok_or(SpawnError::Descriptor)?;
    Ok((lists[0].split('\0').next().unwrap_or_default().into(), child))
}
