//! The limits of this process.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Lowers the soft and the hard limit of a resource.
pub(crate) fn lower(resource: Resource, to: u64) {
    let Rlimit { maximum, .. } = getrlimit(resource);
    let to = maximum.map_or(to, |maximum| to.min(maximum));
    // A process can always lower its own limits. Even if this failed, the limits inside the engine
    // would still apply.
    let _ = setrlimit(resource, Rlimit { current: Some(to), maximum: Some(to) });
}

pub fn kill_self() {
    let _ = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL);
}
