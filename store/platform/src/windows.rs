//! Windows 10 and later. `unix` documents the functions.
#![allow(unsafe_code, reason = "the standard library lacks these calls")]

pub mod children;
pub mod ctrl_c;
pub(crate) mod files;
pub(crate) mod host;
pub mod ipc;
pub(crate) mod paths;
pub mod posix;
mod privacy;
pub(crate) mod process;
pub mod records;
pub mod signals;
pub(crate) mod system;
pub mod terminal;
pub mod termios;
pub(crate) mod trees;

use std::{
    ffi::OsStr,
    io,
    os::windows::{
        ffi::OsStrExt as _,
        io::{FromRawHandle as _, OwnedHandle},
    },
};

use windows_sys::Win32::Foundation::{HANDLE, INVALID_HANDLE_VALUE};

fn wide(text: impl AsRef<OsStr>) -> Vec<u16> {
    text.as_ref().encode_wide().chain([0]).collect()
}

/// Converts the result of a call that returns zero if it fails.
fn checked(result: i32) -> io::Result<()> {
    if result == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

fn is_any(error: &io::Error, codes: &[u32]) -> bool {
    error.raw_os_error().is_some_and(|code| codes.contains(&code.cast_unsigned()))
}

/// # Safety
///
/// A call must just have returned the handle as a new one.
unsafe fn owned(handle: HANDLE) -> io::Result<OwnedHandle> {
    checked((!handle.is_null() && handle != INVALID_HANDLE_VALUE).into())?;
    // SAFETY: Nothing else closes it.
    Ok(unsafe { OwnedHandle::from_raw_handle(handle) })
}
