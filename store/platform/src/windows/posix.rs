//! Imitates the calls of POSIX that a running program can ask for. What Windows cannot do is an error.

mod attributes;
mod errno;
pub mod event;
pub mod fs;
pub mod io;
mod locks;
pub mod net;
mod opening;
pub mod process;
mod types;

pub mod mapping {
    use super::io::{Errno, OwnedFd, Result};

    /// Windows cannot map a file into memory that the engine has reserved.
    pub fn replace(_: &mut [u8], _: Option<(&OwnedFd, u64, bool)>) -> Result<()> {
        Err(Errno::NODEV)
    }
}
