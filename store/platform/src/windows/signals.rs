//! The events of a console, as signals.

use std::{io, sync::OnceLock};

use windows_sys::Win32::{
    Foundation::STATUS_CONTROL_C_EXIT,
    System::Console::{CTRL_BREAK_EVENT, CTRL_C_EVENT, SetConsoleCtrlHandler},
};

use super::posix::io::OwnedFd;

const SIGHUP: i32 = 1;
const SIGINT: i32 = 2;
const SIGQUIT: i32 = 3;

static ARRIVED: OnceLock<Box<dyn Fn(i32) + Send + Sync>> = OnceLock::new();

extern "system" fn handle(event: u32) -> i32 {
    let signal = match event {
        CTRL_C_EVENT => SIGINT,
        CTRL_BREAK_EVENT => SIGQUIT,
        _ => SIGHUP,
    };
    ARRIVED.get().map(|arrived| arrived(signal)).is_some().into()
}

pub fn ignored() -> Vec<i32> {
    Vec::new()
}

pub fn watch(
    _: impl Iterator<Item = i32>,
    arrived: impl Fn(i32) + Send + Sync + 'static,
) -> io::Result<()> {
    ARRIVED.set(Box::new(arrived)).map_err(|_| io::ErrorKind::AlreadyExists)?;
    // SAFETY: The handler may run on any thread.
    super::checked(unsafe { SetConsoleCtrlHandler(Some(handle), 1) })
}

#[doc(hidden)]
pub fn watch_too(_: i32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[doc(hidden)]
pub fn is_underway() -> bool {
    false
}

pub fn die_of(signal: i32) {
    super::system::terminate(if signal == SIGINT { STATUS_CONTROL_C_EXIT } else { 128 + signal })
}

pub fn alarm(_: u32) -> Option<u32> {
    None
}

pub fn bell() -> io::Result<Option<[OwnedFd; 2]>> {
    Ok(None)
}
