//! The user's terminal.

use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    time::{Duration, Instant},
};

use nix::{errno::Errno, libc};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

use super::system::record_lock;

/// The interval at which a process checks whether the question of another one has been answered.
const TURN_INTERVAL: Duration = Duration::from_millis(20);

/// The right to ask a question at the terminal, which lasts until this value is dropped.
#[doc(hidden)]
pub struct Turn {
    _lock: Option<File>,
}

/// Waits until no other process has an open question at this terminal. Returns `None` after
/// `timeout`. A job in the background is stopped until it comes to the foreground.
///
/// Only the processes of the foreground job can therefore compete. They lock the byte of `/dev/tty`
/// that has the job's number, so a suspended job with an open question blocks nobody.
#[doc(hidden)]
pub fn take_turn(timeout: Duration) -> Option<Turn> {
    let Ok(terminal) = File::options().read(true).write(true).open("/dev/tty") else {
        return Some(Turn { _lock: None });
    };
    // This call is what stops a job in the background.
    let _ = rustix::termios::tcdrain(&terminal);

    let mut job_byte = libc::flock {
        l_type: libc::F_WRLCK as _,
        l_whence: libc::SEEK_SET as _,
        l_start: rustix::process::getpgrp().as_raw_nonzero().get().into(),
        l_len: 1,
        l_pid: 0,
    };
    let start = Instant::now();
    // Any other error means that this system cannot lock a terminal.
    while let Err(Errno::EAGAIN | Errno::EACCES) = record_lock(&terminal, false, &mut job_byte) {
        if start.elapsed() >= timeout {
            return None;
        }
        std::thread::sleep(TURN_INTERVAL);
    }
    Some(Turn { _lock: Some(terminal) })
}

/// Returns the width and the height of the terminal.
pub fn size() -> (usize, usize) {
    match rustix::termios::tcgetwinsize(io::stderr()) {
        Ok(size) if size.ws_col > 0 && size.ws_row > 0 => (size.ws_col.into(), size.ws_row.into()),
        _ => (80, 24),
    }
}

/// Reads a line from the terminal without echoing it.
pub fn ask_secret(prompt: &str, bytes_max: usize) -> io::Result<Vec<u8>> {
    let _turn = take_turn(Duration::MAX);
    let mut terminal = File::options().read(true).write(true).open("/dev/tty")?;
    let before = tcgetattr(&terminal)?;
    let mut hidden = before.clone();
    // Make Ctrl-C end the input instead of killing the process, so that echo is always restored.
    hidden.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    hidden.local_modes.insert(LocalModes::ICANON);
    hidden.special_codes[SpecialCodeIndex::VEOL] = before.special_codes[SpecialCodeIndex::VINTR];
    tcsetattr(&terminal, OptionalActions::Now, &hidden)?;
    let mut line = vec![0; bytes_max];
    let len = terminal.write_all(prompt.as_bytes()).and_then(|()| terminal.read(&mut line));
    tcsetattr(&terminal, OptionalActions::Now, &before)?;
    terminal.write_all(b"\n")?;
    line.truncate(len?);
    if line.ends_with(b"\n") { Ok(line) } else { Err(io::ErrorKind::Interrupted.into()) }
}
