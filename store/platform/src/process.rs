//! Spawns worker processes, and provides the limits that they impose on themselves before handling
//! untrusted data. `confine.rs` drops their remaining privileges.

use std::{
    io,
    path::Path,
    process::Command,
    sync::{LazyLock, mpsc},
    thread,
};

use rustix::process::{
    Resource, Rlimit, Signal, getrlimit, set_parent_process_death_signal, setrlimit,
};
use tokio::process::Child;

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

/// Makes the kernel kill this worker when its parent exits, so that no build outlives the command
/// that started it.
pub fn die_with_parent() {
    // If the system does not support this, the worker exits when it next writes to the closed pipe.
    let _ = set_parent_process_death_signal(Some(Signal::KILL));
}

/// Limits the private writable memory of this process to `memory` bytes, and disables core dumps.
///
/// `RLIMIT_AS` is unsuitable, because wasmtime reserves gigabytes of address space that it never
/// uses.
pub fn limit_self(memory: u64) {
    lower(Resource::Data, memory);
    lower(Resource::Core, 0);
}

/// Raises the limit on open descriptors to its maximum, because each large file in a build needs a
/// descriptor.
pub fn raise_descriptors() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    // If this fails, the build simply cannot have as many large files.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

/// Returns the limit of `ulimit -v` in bytes, if there is one.
pub fn address_space_limit() -> Option<u64> {
    // A confined process cannot ask.
    static LIMIT: LazyLock<Option<u64>> = LazyLock::new(|| getrlimit(Resource::As).current);
    *LIMIT
}

fn lower(resource: Resource, to: u64) {
    let Rlimit { maximum, .. } = getrlimit(resource);
    let to = maximum.map_or(to, |maximum| to.min(maximum));
    // A process can always lower its own limits. Even if this failed, the limits inside the engine
    // would still apply.
    let _ = setrlimit(resource, Rlimit { current: Some(to), maximum: Some(to) });
}

/// Returns the signals that this process ignores, for example because `nohup` has started it.
pub fn ignored_signals() -> Vec<i32> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let field = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let bits = field.and_then(|it| u64::from_str_radix(it.trim(), 16).ok()).unwrap_or(0);
    (1..=64).filter(|signal| bits >> (signal - 1) & 1 != 0).collect()
}

#[cfg(test)]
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
