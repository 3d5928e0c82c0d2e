//! Windows has no `fork`, so a running program has no children.

use super::posix::io::{Errno, OwnedFd, Result};

pub fn fork(_: impl FnOnce()) -> Result<i32> {
    Err(Errno::NOSYS)
}

pub fn exit(code: u8) -> ! {
    std::process::exit(code.into())
}

pub fn reap(_: i32, _: bool) -> Result<Option<(i32, i32)>> {
    Err(Errno::CHILD)
}

pub fn kill(_: i32, _: i32) -> Result<()> {
    Err(Errno::SRCH)
}

pub fn start_group(_: i32) -> Result<()> {
    Err(Errno::NOSYS)
}

pub fn start_session() -> Result<()> {
    Err(Errno::NOSYS)
}

pub fn relatives() -> [i32; 2] {
    [1, std::process::id().cast_signed()]
}

pub fn pipe() -> Result<[OwnedFd; 2]> {
    Err(Errno::NOSYS)
}

pub fn redirect(_: u32, _: &OwnedFd) -> Result<()> {
    Err(Errno::NOSYS)
}
