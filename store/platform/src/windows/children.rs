//! Windows has no `fork`, so a running program has no children.

use super::posix::io::{Errno, OwnedFd, Result};

pub fn fork(_: impl FnOnce()) -> Result<i32> {
    Err(Errno::NOSYS)
}

pub fn exit(code: u8) -> ! {
    std::process::exit(code.into())
}

pub fn can_reap(_: i32, _: bool) -> Result<bool> {
    Err(Errno::CHILD)
}

pub fn has_died_of_ctrl_c(_: i32) -> bool {
    false
}

pub fn reap(_: i32, _: bool) -> Result<Option<(i32, i32)>> {
    Err(Errno::CHILD)
}

pub fn kill(_: i32, _: i32) -> Result<()> {
    Err(Errno::SRCH)
}

pub fn is_in_own_group(_: i32) -> bool {
    false
}

pub fn shared_words(_: usize) -> Result<&'static [std::sync::atomic::AtomicI64]> {
    Err(Errno::NOSYS)
}

pub fn shared_file() -> Result<OwnedFd> {
    Err(Errno::NOSYS)
}

pub fn user_name() -> Option<Vec<u8>> {
    std::env::var("USERNAME").ok().map(String::into_bytes)
}

pub fn group_name() -> Option<Vec<u8>> {
    None
}

pub fn host_name() -> Option<Vec<u8>> {
    std::env::var("COMPUTERNAME").ok().map(String::into_bytes)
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
