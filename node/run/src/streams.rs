//! The standard streams of a component, which are those of its process.

use std::sync::OnceLock;

use platform::{
    internal::children::redirect,
    posix::io::{OwnedFd, Result, standard},
};

use crate::system::{Descriptor, open_null};

/// The stderr of the run, once a component has got another one.
static OWN_STDERR: OnceLock<OwnedFd> = OnceLock::new();

/// Gives this process the streams that a parent has passed. A component ignores the rights of a
/// descriptor, so it gets none that the parent could not have used in the same direction.
pub(crate) fn adopt(inherited: &[(u32, Descriptor)]) -> Result<()> {
    let original = standard(2)?;
    OWN_STDERR.get_or_init(|| original);
    let null = open_null()?;
    for number in 0..3 {
        let passed = inherited.iter().rfind(|(given, _)| *given == number);
        let usable = passed.filter(|(_, descriptor)| descriptor.serves_as(number));
        redirect(number, usable.map_or(&null, |(_, descriptor)| &descriptor.fd))?;
    }
    Ok(())
}

/// Calls a function that writes to the user, wherever the program's own stderr leads.
pub(crate) fn with_own_stderr(write: impl FnOnce()) {
    let swap = |own: &OwnedFd| standard(2).and_then(|other| redirect(2, own).map(|()| other)).ok();
    let of_program = OWN_STDERR.get().and_then(swap);
    write();
    of_program.as_ref().map(swap);
}
