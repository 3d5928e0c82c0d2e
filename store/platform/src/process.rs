//! Spawns worker processes, and provides the limits that they impose on themselves before handling
//! untrusted data. `confine.rs` drops their remaining privileges.

use std::{
    io,
    path::Path,
    process::Command,
    sync::{LazyLock, mpsc},
    thread,
};

use tokio::process::Child;

pub use crate::family::process::*;
pub use crate::types::Death;

/// The variable with which tests make the kernel kill a worker at a forbidden system call.
#[doc(hidden)]
pub const STRICT: &str = "ASSIZE_TEST_STRICT";

/// Returns the command `assize worker <kind>`. The worker gets only the variables that the system
/// needs, because others may contain secrets.
pub fn worker(executable: &Path, kind: &str) -> Command {
    let mut command = Command::new(executable);
    command.args(["worker", kind]).env_clear();
    let names = SYSTEM_VARIABLES.iter().chain([&STRICT]);
    command.envs(names.filter_map(|name| Some((name, std::env::var_os(name)?))));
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
