//! The console of a running program, which has a size but no settings.

use super::posix::io::{Errno, OwnedFd, Result, is_terminal};

pub type Settings = ([u32; 3], [u8; 16]);

pub fn get(_: &OwnedFd) -> Result<Settings> {
    Err(Errno::NOTTY)
}

pub fn set(_: &OwnedFd, _: Settings, _: bool) -> Result<()> {
    Err(Errno::NOTTY)
}

pub fn window(fd: &OwnedFd) -> Result<[i32; 3]> {
    let (columns, rows) = is_terminal(fd).then(super::terminal::size).ok_or(Errno::NOTTY)?;
    Ok([rows as _, columns as _, std::process::id().cast_signed()])
}
