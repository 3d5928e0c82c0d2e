//! Processes and their limits.

use std::{
    fs::File,
    io,
    mem::ManuallyDrop,
    os::{
        fd::AsFd as _,
        unix::process::{CommandExt as _, ExitStatusExt as _},
    },
    process::{Command, ExitCode, ExitStatus},
    sync::LazyLock,
};

use rustix::{
    io::{FdFlags, fcntl_dupfd_cloexec, fcntl_setfd},
    process::{
        Pid, Resource, Rlimit, Signal, WaitId, WaitIdOptions, getrlimit, kill_process_group,
        setrlimit, waitid,
    },
};
use tokio::signal::unix::{SignalKind, signal};

pub use super::limits::kill_self;
pub use super::system::{die_with_parent, is_suspended, own_executable};
pub use std::os::unix::process::parent_id;

use super::ctrl_c::CtrlC;
use crate::types::Death;

pub(crate) const SYSTEM_VARIABLES: &[&str] = &[];

const NICENESS: i32 = 10;

/// Lowest number to use for the file descriptor that the shell inherits. Lower numbers are left
/// free for scripts.
const DESCRIPTOR_MIN: i32 = 64;

/// Limits the private writable memory of this process to `memory` bytes, and disables core dumps.
///
/// `RLIMIT_AS` is unsuitable, because wasmtime reserves gigabytes of address space that it never
/// uses.
pub fn limit_self(memory: u64) {
    super::system::limit_memory(memory);
    super::limits::lower(Resource::Core, 0);
}

/// Raises the limit on open descriptors to its maximum, because each large file in a build needs a
/// descriptor.
pub fn raise_descriptors() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    // macOS reports no maximum, but refuses more than its `OPEN_MAX`. If this fails, the build simply
    // cannot have as many large files.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum.or(Some(10_240)), maximum });
}

/// Returns the limit of `ulimit -v` in bytes, if there is one.
pub fn address_space_limit() -> Option<u64> {
    // A confined process cannot ask.
    static LIMIT: LazyLock<Option<u64>> = LazyLock::new(|| getrlimit(Resource::As).current);
    *LIMIT
}

/// Limits the CPU time of this process. Exceeding it is [`Death::TimeUp`].
pub fn limit_cpu(seconds: u64) {
    // The hard limit is higher, because it would kill the process without telling why. A failure
    // means that a lower limit applies already.
    let _ = setrlimit(
        Resource::Cpu,
        Rlimit { current: Some(seconds), maximum: Some(seconds.saturating_add(5)) },
    );
}

/// Also returns the system's number for the cause.
pub fn death(status: ExitStatus) -> Option<(Death, i32)> {
    let number = status.signal()?;
    let cause = match Signal::from_named_raw(number) {
        Some(Signal::XCPU) => Death::TimeUp,
        Some(Signal::KILL) => Death::Killed,
        Some(Signal::ABORT) => Death::Aborted,
        Some(Signal::SEGV | Signal::BUS) => Death::InvalidAddress,
        _ => Death::Other,
    };
    Some((cause, number))
}

/// Starts a process that Ctrl-C does not reach, and that [`kill_tree`] can end.
pub fn spawn_apart(command: &mut Command) -> io::Result<std::process::Child> {
    command.process_group(0).spawn()
}

/// Unlike `try_wait`, this keeps the id from being reused before [`kill_tree`].
pub fn has_exited(child: &std::process::Child) -> io::Result<bool> {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT | WaitIdOptions::NOHANG;
    Ok(waitid(WaitId::Pid(Pid::from_child(child)), options)?.is_some())
}

/// Kills a process from [`spawn_apart`] and those that it has started. Returns its status.
pub fn kill_tree(child: &mut std::process::Child) -> io::Result<ExitStatus> {
    // Fails if the group no longer exists, which is fine.
    let _ = kill_process_group(Pid::from_child(child), Signal::KILL);
    child.wait()
}

/// Replaces this process. `held` stays open until the command and its children have ended.
pub fn run_in_place(command: &mut Command, held: Option<File>) -> io::Error {
    let inherit = |file| {
        fcntl_dupfd_cloexec(file, DESCRIPTOR_MIN)
            .and_then(|copy| fcntl_setfd(&copy, FdFlags::empty()).map(|()| copy))
    };
    match held.map(inherit).transpose() {
        Ok(_inherited) => command.exec(),
        Err(error) => error.into(),
    }
}

/// Closes the locks and pipes that this process has inherited. May start the program anew, because
/// without unsafe code, only `exec` can close them.
pub fn drop_inherited() -> io::Result<()> {
    if close_fds::iter_open_fds(3).next().is_none() {
        return Ok(());
    }
    close_fds::set_fds_cloexec(3, &[]);
    Err(Command::new(own_executable()?).args(std::env::args_os().skip(1)).exec())
}

pub fn unbuffered_stdout() -> io::Result<File> {
    Ok(io::stdout().as_fd().try_clone_to_owned()?.into())
}

/// Returns a future that completes when the user or the system asks this process to end.
pub fn shutdown_requested() -> io::Result<impl Future<Output = ()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    // A further Ctrl-C must not cut the shutdown short, so this listener stays for good.
    let mut interrupt = ManuallyDrop::new(CtrlC::listen()?);
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            () = interrupt.pressed() => {}
        }
    })
}

/// Lowers the priority of this thread and of those that it starts.
pub fn lower_priority() {
    // A failure only leaves other programs slower.
    let _ = rustix::process::nice(NICENESS);
}

/// Runs a program's main function with a large stack, and a terminal that shows colours.
pub fn main(body: fn() -> ExitCode) -> ExitCode {
    body()
}
