//! The processes of a running program. Signals and statuses have the numbers of Linux.
#![allow(unsafe_code)]

use std::os::fd::OwnedFd;

use nix::{
    sys::{
        signal::{SigSet, SigmaskHow},
        wait::{WaitPidFlag, WaitStatus, waitpid},
    },
    unistd::{self, ForkResult, Pid},
};
use rustix::{
    io::{Errno, Result},
    stdio,
};

use super::signals;

fn from_nix<T>(result: nix::Result<T>) -> Result<T> {
    result.map_err(|error| Errno::from_raw_os_error(error as i32))
}

/// Returns the child's id, or 0 in the child. Apart from the caller, this process must have only the
/// thread for signals and threads that sleep without a lock. The child could otherwise hang.
///
/// The child calls `prepare` before it receives any signal.
pub fn fork(prepare: impl FnOnce()) -> Result<i32> {
    signals::wait_for_thread();
    let mask = from_nix(SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK))?;
    // SAFETY: The C library prepares its allocator for the child, and no other thread is at work.
    let id = from_nix(unsafe { unistd::fork() }).map(|side| match side {
        ForkResult::Parent { child } => child.as_raw(),
        ForkResult::Child => {
            prepare();
            signals::start_thread().map_or_else(|_| exit(126), |()| 0)
        }
    });
    from_nix(mask.thread_set_mask()).and(id)
}

/// Ends a child without the handlers that belong to its parent.
pub fn exit(code: u8) -> ! {
    // SAFETY: The call has no preconditions.
    unsafe { nix::libc::_exit(code.into()) }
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

/// Makes a process the leader of a new group.
pub fn start_group(process: i32) -> Result<()> {
    from_nix(unistd::setpgid(Pid::from_raw(process), Pid::from_raw(0)))
}

pub fn start_session() -> Result<()> {
    from_nix(unistd::setsid()).map(drop)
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
