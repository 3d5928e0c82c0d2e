//! The calls of POSIX that a running program can ask for. Windows imitates them.

pub mod fs;
pub mod mapping;
pub mod net;
pub mod process;

pub mod event {
    pub use rustix::event::{PollFd, PollFlags, Timespec, poll};

    /// `true` if [`poll`] notices at once that a pipe or a terminal is ready.
    pub const IS_PROMPT: bool = true;
}

pub mod io {
    pub use std::os::fd::OwnedFd;

    pub use rustix::io::{
        Errno, Result, fcntl_dupfd_cloexec, ioctl_fionread, preadv, pwritev, readv, retry_on_intr,
        writev,
    };
    use rustix::stdio::{stderr, stdin, stdout};

    /// Returns a copy of the descriptor 0, 1 or 2.
    pub fn standard(number: u32) -> Result<OwnedFd> {
        fcntl_dupfd_cloexec([stdin(), stdout(), stderr()][number as usize], 3)
    }

    pub fn is_terminal(fd: &OwnedFd) -> bool {
        std::io::IsTerminal::is_terminal(fd)
    }

    pub fn into_file(fd: OwnedFd) -> Result<std::fs::File> {
        Ok(fd.into())
    }
}
