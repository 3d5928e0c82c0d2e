//! Spawns worker processes, and provides the limits that they impose on themselves before handling
//! untrusted data. `sandbox.rs` drops their remaining privileges.

use std::{path::Path, process::Command};

use rustix::process::{
    Resource, Rlimit, Signal, getrlimit, set_parent_process_death_signal, setrlimit,
};

/// Returns the command `assize worker <kind>`. The worker gets no environment variables, because
/// they may contain secrets.
pub(crate) fn worker(executable: &Path, kind: &str) -> Command {
    let mut command = Command::new(executable);
    command.args(["worker", kind]).env_clear();
    command
}

/// Makes the kernel kill this worker when its parent exits, so that no build outlives the command
/// that started it.
pub(crate) fn die_with_parent() {
    // If the system does not support this, the worker exits when it next writes to the closed pipe.
    let _ = set_parent_process_death_signal(Some(Signal::KILL));
}

/// Limits the private writable memory of this process to `memory` bytes, and disables core dumps.
///
/// `RLIMIT_AS` is unsuitable, because wasmtime reserves gigabytes of address space that it never
/// uses.
pub(crate) fn limit_self(memory: u64) {
    lower(Resource::Data, memory);
    lower(Resource::Core, 0);
}

/// Raises the limit on open descriptors to its maximum, because each large file in a build needs a
/// descriptor.
pub(crate) fn raise_descriptors() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    // If this fails, the build simply cannot have as many large files.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

fn lower(resource: Resource, to: u64) {
    let Rlimit { maximum, .. } = getrlimit(resource);
    let to = maximum.map_or(to, |maximum| to.min(maximum));
    // A process can always lower its own limits. Even if this failed, the limits inside the engine
    // would still apply.
    let _ = setrlimit(resource, Rlimit { current: Some(to), maximum: Some(to) });
}
