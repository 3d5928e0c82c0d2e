//! The standard library for build scripts, procedural macros and their dependencies. It adds the
//! functions that such code expects, but that WASI lacks.

pub use std::*;

pub mod process;

pub mod env {
    pub use std::env::*;
    use std::{
        ffi::{OsStr, OsString},
        path::PathBuf,
        vec,
    };

    pub fn temp_dir() -> PathBuf {
        "/tmp".into()
    }

    pub fn split_paths<T: AsRef<OsStr> + ?Sized>(paths: &T) -> vec::IntoIter<PathBuf> {
        Vec::from_iter(paths.as_ref().to_string_lossy().split(':').map(Into::into)).into_iter()
    }

    pub fn join_paths<I, T>(paths: I) -> Result<OsString, JoinPathsError>
    where
        I: IntoIterator<Item = T>,
        T: AsRef<OsStr>,
    {
        let paths = Vec::from_iter(paths.into_iter().map(|path| path.as_ref().to_owned()));
        if paths.iter().any(|path| path.as_encoded_bytes().contains(&b':')) {
            // Only the original can make this error, and it always does.
            return std::env::join_paths(paths);
        }
        Ok(paths.join(OsStr::new(":")))
    }
}

/// The beginning of `struct stat`.
#[repr(C)]
struct Status {
    identity: [u64; 3],
    mode: u32,
}

/// Adds permissions, which WASI lacks. Otherwise, every directory would seem to be read-only.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_stat(path: *const u8, status: *mut Status) -> i32 {
    unsafe extern "C" {
        fn __real_stat(path: *const u8, status: *mut Status) -> i32;
    }
    // SAFETY: the caller follows the rules of `stat`, which fills in the status if it succeeds.
    unsafe {
        let result = __real_stat(path, status);
        if result == 0 {
            (*status).mode |= 0o755;
        }
        result
    }
}

#[used]
#[unsafe(link_section = ".init_array")]
static START: extern "C" fn() = start;

extern "C" fn start() {
    if let Some(directory) = env::var_os("CARGO_MANIFEST_DIR") {
        env::set_current_dir(directory).expect("the directory of the package exists");
    }
    // An abort would end the whole build, so that the failure could not be explained.
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        report(info);
        process::exit(101)
    }));
}
