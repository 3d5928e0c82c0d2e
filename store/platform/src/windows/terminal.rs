//! The user's console.

use std::{
    fs::{File, TryLockError},
    io::{self, Write as _},
    os::windows::io::{AsRawHandle as _, RawHandle},
    ptr::null,
    time::{Duration, Instant},
};

use windows_sys::Win32::System::Console as api;

use super::checked;

/// The interval at which a process checks whether the question of another one has been answered.
const TURN_INTERVAL: Duration = Duration::from_millis(20);

pub fn size() -> (usize, usize) {
    let mut screen = Default::default();
    // SAFETY: The call fills this structure.
    match unsafe { api::GetConsoleScreenBufferInfo(io::stderr().as_raw_handle(), &mut screen) } {
        0 => (80, 24),
        _ => (
            (screen.srWindow.Right - screen.srWindow.Left + 1) as _,
            (screen.srWindow.Bottom - screen.srWindow.Top + 1) as _,
        ),
    }
}

/// Returns the previous mode.
fn change_mode(console: RawHandle, change: impl FnOnce(u32) -> u32) -> io::Result<u32> {
    let mut mode = 0;
    // SAFETY: Another kind of handle only makes the calls fail.
    unsafe {
        checked(api::GetConsoleMode(console, &mut mode))?;
        checked(api::SetConsoleMode(console, change(mode))).map(|()| mode)
    }
}

pub(super) fn enable_escapes() {
    for stream in [io::stdout().as_raw_handle(), io::stderr().as_raw_handle()] {
        let _ = change_mode(stream, |mode| mode | api::ENABLE_VIRTUAL_TERMINAL_PROCESSING);
    }
}

/// The right to ask a question at the console, which lasts until this value is dropped.
#[doc(hidden)]
pub struct Turn {
    _lock: Option<File>,
}

/// Waits until no other process has an open question at this console. Returns `None` after
/// `timeout`.
#[doc(hidden)]
pub fn take_turn(timeout: Duration) -> Option<Turn> {
    // SAFETY: The call takes no argument, and its result serves only as a number.
    let console = unsafe { api::GetConsoleWindow() } as usize;
    let path = std::env::temp_dir().join(format!("assize-console-{console}"));
    let Ok(file) = File::options().create(true).append(true).read(true).open(path) else {
        return Some(Turn { _lock: None });
    };

    let start = Instant::now();
    while let Err(TryLockError::WouldBlock) = file.try_lock() {
        if start.elapsed() >= timeout {
            return None;
        }
        std::thread::sleep(TURN_INTERVAL);
    }
    Some(Turn { _lock: Some(file) })
}

pub fn ask_secret(prompt: &str, bytes_max: usize) -> io::Result<Vec<u8>> {
    let _turn = take_turn(Duration::MAX);
    let [input, output] =
        ["CONIN$", "CONOUT$"].map(|name| File::options().read(true).write(true).open(name));
    let input = input?;
    let mut output = output?;
    output.write_all(prompt.as_bytes())?;
    let before = change_mode(input.as_raw_handle(), |_| {
        api::ENABLE_LINE_INPUT | api::ENABLE_PROCESSED_INPUT
    })?;
    let mut units = vec![0u16; bytes_max];
    let mut len = 0;
    // SAFETY: The call writes at most this number of units.
    let read = checked(unsafe {
        api::ReadConsoleW(
            input.as_raw_handle(),
            units.as_mut_ptr().cast(),
            bytes_max as u32,
            &mut len,
            null(),
        )
    });
    change_mode(input.as_raw_handle(), |_| before).and(read).and(output.write_all(b"\r\n"))?;
    let line = String::from_utf16_lossy(&units[..len as usize]);
    Ok([line.strip_suffix("\r\n").ok_or(io::ErrorKind::Interrupted)?, "\n"].concat().into())
}
