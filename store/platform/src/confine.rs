//! The process sandbox, which is the second of two walls around untrusted code.
//!
//! The first wall is the engine: WebAssembly and Jsonnet can only call our functions. If
//! the engine has a bug, native code may run in the worker process. A worker therefore drops its
//! privileges before it handles untrusted data:
//!
//! ```text
//!                    files that it can use
//! worker evaluate    reads the project
//! worker compile     none
//! worker build       reads the inputs and the compiled modules; writes to its scratch directory
//! ```
//!
//! Landlock restricts file access, and seccomp restricts system calls. No worker can use the
//! network, start a process, or send a signal to another process.

#[cfg_attr(target_os = "linux", path = "confine/linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "confine/absent.rs")]
mod wall;

use std::path::Path;

pub use wall::{ConfineError, REMEDY, Unsupported, check, confine};

/// Like [`confine`], and explains a file system on which Landlock denies what it should allow.
pub fn confine_and_verify<'p>(
    readable: impl IntoIterator<Item = &'p Path>,
    scratch: Option<&Path>,
) -> Result<(), String> {
    let readable = Vec::from_iter(readable);
    let opens = |path: &&&Path| std::fs::File::open(path).is_ok();
    // The paths are in at most two places, such as the store and the cache.
    let samples = Vec::from_iter(readable.first().into_iter().chain(readable.last()).filter(opens));
    #[cfg_attr(
        not(target_os = "linux"),
        expect(unreachable_code, reason = "it cannot fail there")
    )]
    confine(&readable, scratch).map_err(|error| error.to_string())?;
    match samples.into_iter().find(|path| !opens(path)) {
        Some(path) => Err(format!(
            "the kernel's sandbox (Landlock) denies `{}` although it is allowed, as on a Windows drive under WSL; move it to a Linux file system",
            path.display()
        )),
        None => Ok(()),
    }
}
