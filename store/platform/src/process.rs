//! Spawns worker processes, and provides the limits that they impose on themselves before handling
//! untrusted data. `confine.rs` drops their remaining privileges.

use std::{
    fs::File,
    io,
    os::{
        fd::AsFd as _,
        unix::process::{CommandExt as _, ExitStatusExt as _},
    },
    path::Path,
    process::{Command, ExitStatus},
    sync::{LazyLock, mpsc},
    thread,
};

use rustix::{
    io::{FdFlags, fcntl_dupfd_cloexec, fcntl_setfd},
    process::{
        Pid, Resource, Rlimit, Signal, WaitId, WaitIdOptions, getrlimit, kill_process_group,
        setrlimit, waitid,
    },
};
use tokio::{
    process::Child,
    signal::unix::{SignalKind, signal},
};

pub use crate::system::{die_with_parent, ignored_signals, is_suspended, own_executable};
pub use std::os::unix::process::parent_id;

/// Lowest number to use for the file descriptor that the shell inherits. Lower numbers are left
/// free for scripts.
const DESCRIPTOR_MIN: i32 = 64;

/// Returns the command `assize worker <kind>`. The worker gets no environment variables, because
/// they may contain secrets.
pub fn worker(executable: &Path, kind: &str) -> Command {
    let mut command = Command::new(executable);
    command.args(["worker", kind]).env_clear();
    command
}

/// Spawns a worker from a thread that never exits.
///
/// The kernel applies [`die_with_parent`] when the spawning *thread* exits, and tokio retires
/// threads that have called `block_in_place`.
pub fn spawn(mut command: tokio::process::Command) -> io::Result<Child> {
    type Job = Box<dyn FnOnce() + Send>;
    static JOBS: LazyLock<mpsc::SyncSender<Job>> = LazyLock::new(|| {
        let (sender, jobs) = mpsc::sync_channel::<Job>(0);
        // If the thread cannot start, the channel is closed and every job fails.
        let _ = thread::Builder::new()
            .name("spawner".into())
            .spawn(|| jobs.into_iter().for_each(|job| job()));
        sender
    });
    let runtime = tokio::runtime::Handle::current();
    let (reply, child) = mpsc::sync_channel(1);
    let _ = JOBS.send(Box::new(move || {
        let _entered = runtime.enter();
        let _ = reply.send(command.spawn());
    }));
    child.recv().map_err(|_| io::Error::other("cannot start the thread that spawns workers"))?
}

/// Limits the private writable memory of this process to `memory` bytes, and disables core dumps.
///
/// `RLIMIT_AS` is unsuitable, because wasmtime reserves gigabytes of address space that it never
/// uses.
pub fn limit_self(memory: u64) {
    crate::system::limit_memory(memory);
    crate::limits::lower(Resource::Core, 0);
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

/// The cause for which a process has ended without an exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Death {
    TimeUp,
    /// Killed from outside, which is also the system's answer to a lack of memory.
    Killed,
    Aborted,
    InvalidAddress,
    Other,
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
pub fn run_in_place(command: &mut Command, held: File) -> io::Error {
    let inherited = fcntl_dupfd_cloexec(held, DESCRIPTOR_MIN)
        .and_then(|it| fcntl_setfd(&it, FdFlags::empty()).map(|()| it));
    inherited.map_or_else(Into::into, |_held| command.exec())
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
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[test]
    fn worker_outlives_thread_that_requested_it() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let start = async {
            let mut command = tokio::process::Command::new("setpriv");
            command.args(["--pdeathsig", "KILL", "sh", "-c", "echo; sleep 1"]);
            command.stdout(std::process::Stdio::piped());
            let mut child = spawn(command).unwrap();
            child.stdout.as_mut().unwrap().read_u8().await.unwrap();
            child
        };
        let started = thread::scope(|scope| scope.spawn(|| runtime.block_on(start)).join());
        assert!(runtime.block_on(started.unwrap().wait()).unwrap().success());
    }
}
