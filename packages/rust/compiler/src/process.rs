//! Runs a child process (SPEC §7.8). The runtime of build scripts also uses this file.

use std::{ffi::OsStr, os::fd::RawFd};

#[link(wasm_import_module = "assize")]
unsafe extern "C" {
    fn process_run(
        args: *const u8,
        args_len: usize,
        env: *const u8,
        env_len: usize,
        stdin: RawFd,
        stdout: RawFd,
        stderr: RawFd,
    ) -> i32;
}

/// Runs the module whose absolute path is the first argument, and returns its exit code.
pub(crate) fn run<S: AsRef<OsStr>>(
    args: &[S],
    env: impl IntoIterator<Item = (S, S)>,
    [stdin, stdout, stderr]: [RawFd; 3],
) -> i32 {
    let ended = |text: &S, end| [text.as_ref().as_encoded_bytes(), &[end]].concat();
    let args: Vec<u8> = args.iter().flat_map(|arg| ended(arg, 0)).collect();
    let env = env.into_iter().flat_map(|(name, value)| [ended(&name, b'='), ended(&value, 0)]);
    let env: Vec<u8> = env.flatten().collect();
    // SAFETY: the host only reads the two vectors.
    unsafe {
        process_run(args.as_ptr(), args.len(), env.as_ptr(), env.len(), stdin, stdout, stderr)
    }
}
