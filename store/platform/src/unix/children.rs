//! The processes of a running program. Signals and statuses have the numbers of Linux.
#![allow(unsafe_code)]

use std::{
    ffi::{CStr, c_char},
    os::fd::OwnedFd,
    sync::atomic::AtomicI64,
};

use nix::{
    libc,
    sys::{
        signal::{SigSet, SigmaskHow},
        wait::{WaitPidFlag, WaitStatus, waitpid},
    },
    unistd::{self, ForkResult, Pid},
};
use rustix::{
    fs::{OFlags, fcntl_setfl},
    io::{Errno, Result},
    mm::{MapFlags, ProtFlags, mmap_anonymous},
    process::{self, WaitId, WaitIdOptions},
    stdio,
};

use super::signals;

fn from_nix<T>(result: nix::Result<T>) -> Result<T> {
    result.map_err(|error| Errno::from_raw_os_error(error as i32))
}

/// Returns the child's id, or 0 in the child. Apart from the caller, this process must have only the
/// thread for signals and threads that sleep without a lock. The child could otherwise hang.
///
/// The child calls `prepare` before it receives any signal. It is killed when the first process that
/// has called this function ends.
pub fn fork(prepare: impl FnOnce()) -> Result<i32> {
    signals::wait_for_thread();
    signals::create_lifeline().or(Err(Errno::MFILE))?;
    let mask = from_nix(SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK))?;
    // SAFETY: The C library prepares its allocator for the child, and no other thread is at work.
    let id = from_nix(unsafe { unistd::fork() }).map(|side| match side {
        ForkResult::Parent { child } => child.as_raw(),
        ForkResult::Child => {
            prepare();
            signals::release_lifeline();
            signals::start_thread().map_or_else(|_| exit(126), |()| 0)
        }
    });
    from_nix(mask.thread_set_mask()).and(id)
}

/// Ends a child without the handlers that belong to its parent.
pub fn exit(code: u8) -> ! {
    // SAFETY: The call has no preconditions.
    unsafe { libc::_exit(code.into()) }
}

/// Returns `true` if [`reap`] would return this child.
pub fn can_reap(child: i32, includes_stopped: bool) -> Result<bool> {
    let child = process::Pid::from_raw(child).ok_or(Errno::CHILD)?;
    let mut options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    options.set(WaitIdOptions::STOPPED, includes_stopped);
    Ok(process::waitid(WaitId::Pid(child), options)?.is_some())
}

/// Returns `true` if `SIGINT` has killed a child that is not reaped yet.
pub fn has_died_of_ctrl_c(child: i32) -> bool {
    let Some(child) = process::Pid::from_raw(child) else { return false };
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    let status = process::waitid(WaitId::Pid(child), options);
    matches!(status, Ok(Some(status)) if status.terminating_signal() == Some(libc::SIGINT))
}

/// Returns a child that has ended or, if wanted, stopped, with its status. Does not wait.
pub fn reap(wanted: i32, includes_stopped: bool) -> Result<Option<(i32, i32)>> {
    let mut flags = WaitPidFlag::WNOHANG;
    flags.set(WaitPidFlag::WUNTRACED, includes_stopped);
    Ok(match from_nix(waitpid(Pid::from_raw(wanted), Some(flags)))? {
        WaitStatus::Exited(id, code) => Some((id.as_raw(), code << 8)),
        WaitStatus::Signaled(id, signal, _) => {
            Some((id.as_raw(), signals::in_program(signal as _)))
        }
        WaitStatus::Stopped(id, signal) => {
            Some((id.as_raw(), signals::in_program(signal as _) << 8 | 0x7f))
        }
        _ => None,
    })
}

pub fn kill(target: i32, signal: i32) -> Result<()> {
    let signal = from_nix((signal != 0).then(|| signals::on_host(signal)).transpose())?;
    from_nix(nix::sys::signal::kill(Pid::from_raw(target), signal))
}

/// Returns `true` if a process exists in the group of this one.
pub fn is_in_own_group(process: i32) -> bool {
    // SAFETY: The call has no preconditions.
    unsafe { libc::getpgid(process) == libc::getpgrp() }
}

/// Returns zeros that this process shares with its later children, and never frees.
pub fn shared_words(count: usize) -> Result<&'static [AtomicI64]> {
    let access = ProtFlags::READ | ProtFlags::WRITE;
    // SAFETY: The new pages are aligned, stay mapped, and are only used through atomics.
    unsafe {
        let bytes = count * size_of::<AtomicI64>();
        let start = mmap_anonymous(std::ptr::null_mut(), bytes, access, MapFlags::SHARED)?;
        Ok(std::slice::from_raw_parts(start.cast(), count))
    }
}

/// Returns an empty file without a name, to which each write appends.
pub fn shared_file() -> Result<OwnedFd> {
    let on_disk = || tempfile::tempfile().map(OwnedFd::from).or(Err(Errno::NOSPC));
    #[cfg(target_os = "linux")]
    let file =
        rustix::fs::memfd_create("run", rustix::fs::MemfdFlags::CLOEXEC).or_else(|_| on_disk())?;
    #[cfg(not(target_os = "linux"))]
    let file = on_disk()?;
    fcntl_setfl(&file, OFlags::APPEND).map(|()| file)
}

/// Copies a name from the C library.
///
/// # Safety
/// The pointer must be null, or lead to a string.
unsafe fn copy_name(name: *const c_char) -> Option<Vec<u8>> {
    // SAFETY: The caller has promised a string.
    (!name.is_null()).then(|| unsafe { CStr::from_ptr(name) }.to_bytes().into())
}

pub fn user_name() -> Option<Vec<u8>> {
    // SAFETY: The result stays valid until the next such call, which only this thread makes.
    unsafe { copy_name(libc::getpwuid(libc::geteuid()).as_ref()?.pw_name) }
}

pub fn group_name() -> Option<Vec<u8>> {
    // SAFETY: As in `user_name`.
    unsafe { copy_name(libc::getgrgid(libc::getegid()).as_ref()?.gr_name) }
}

pub fn host_name() -> Option<Vec<u8>> {
    let mut name = [0; 256];
    // SAFETY: The call leaves the last NUL alone.
    unsafe {
        (libc::gethostname(name.as_mut_ptr(), name.len() - 1) == 0)
            .then(|| copy_name(name.as_ptr()))?
    }
}

/// Returns the parent and the group of this process.
pub fn relatives() -> [i32; 2] {
    [unistd::getppid(), unistd::getpgrp()].map(Pid::as_raw)
}

/// Returns the end for reading, and then the other.
pub fn pipe() -> Result<[OwnedFd; 2]> {
    let (reader, writer) = std::io::pipe().map_err(|_| Errno::MFILE)?;
    Ok([reader.into(), writer.into()])
}

/// Replaces the descriptor 0, 1 or 2 of this process.
pub fn redirect(number: u32, to: &OwnedFd) -> Result<()> {
    match number {
        0 => stdio::dup2_stdin(to),
        1 => stdio::dup2_stdout(to),
        _ => stdio::dup2_stderr(to),
    }
}
