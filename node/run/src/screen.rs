//! Remembers a program's changes to its terminal, to undo them after a crash and to keep hints visible.

use std::{
    fs::File,
    io::{IoSlice, IoSliceMut},
    sync::{
        Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use platform::{
    children::{pipe, redirect},
    posix::io::{
        OwnedFd, Result, fcntl_dupfd_cloexec, into_file, is_terminal, readv, standard, writev,
    },
    termios::{self, Settings},
};

/// Followed by `h`, this sequence shows the alternate screen. `l` leaves it.
const ALTERNATE_SCREEN: &[u8] = b"\x1b[?1049";

/// Shows the cursor, and turns off colours, the keypad, the mouse and bracketed paste.
const RESET: &[u8] = b"\x1b[?25h\x1b[0m\x1b[?1l\x1b>\x1b[?1000;1002;1003;1006;2004l";

/// The local mode that shows what the user types.
const ECHO: u32 = 0o10;

/// The local mode in which a program gets whole lines.
const CANONICAL: u32 = 0o2;

/// Maximum length of a line on a terminal, in bytes.
const LINE_BYTES_MAX: usize = 4096;

/// The terminal that this process has changed.
static ORIGINAL: Mutex<Option<Original>> = Mutex::new(None);
/// The stderr of the run, if this process has another one.
static OWN_STDERR: OnceLock<OwnedFd> = OnceLock::new();
static IS_ON_ALTERNATE_SCREEN: AtomicBool = AtomicBool::new(false);

/// A terminal with the settings that it had before its first change.
struct Original {
    fd: OwnedFd,
    settings: Settings,
}

fn take_original() -> Option<Original> {
    ORIGINAL.lock().unwrap_or_else(PoisonError::into_inner).take()
}

/// Leaves the changes so far to the parent of this process.
pub(crate) fn forget_changes() {
    take_original();
    IS_ON_ALTERNATE_SCREEN.store(false, Relaxed);
}

pub(crate) fn is_changed() -> bool {
    ORIGINAL.lock().is_ok_and(|original| original.is_some())
}

/// Saves the stderr of the run, before a component gets another one.
pub(crate) fn remember_stderr() -> Result<()> {
    let original = standard(2)?;
    OWN_STDERR.get_or_init(|| original);
    Ok(())
}

/// Calls a function that writes to the user, wherever the program's own stderr leads.
pub(crate) fn with_own_stderr(write: impl FnOnce()) {
    let swap = |own: &OwnedFd| standard(2).and_then(|other| redirect(2, own).map(|()| other)).ok();
    let of_program = OWN_STDERR.get().and_then(swap);
    write();
    of_program.as_ref().map(swap);
}

/// Returns `true` if other text would disturb the program's display.
pub(crate) fn is_taken() -> bool {
    let is_changed = |Original { fd, settings }: &Original| {
        termios::get(fd).is_ok_and(|current| current != *settings)
    };
    IS_ON_ALTERNATE_SCREEN.load(Relaxed)
        || ORIGINAL.lock().is_ok_and(|original| original.as_ref().is_some_and(is_changed))
}

pub(crate) fn reads_lines(terminal: &OwnedFd) -> bool {
    termios::get(terminal).is_ok_and(|([_, _, local], _)| local & CANONICAL != 0)
}

/// Returns a pipe with the next line from a terminal, which does not show that line.
pub(crate) fn read_password(terminal: OwnedFd) -> std::io::Result<File> {
    let [reader, writer] = pipe()?;
    let before @ ([input, output, local], keys) = termios::get(&terminal)?;
    remember(&terminal)?;
    termios::set(&terminal, ([input, output, local & !ECHO], keys), true)?;
    // The program shows its prompt only after it has opened the file.
    std::thread::Builder::new().name("password".into()).spawn(move || {
        let mut line = [0; LINE_BYTES_MAX];
        let len = readv(&terminal, &mut [IoSliceMut::new(&mut line)]).unwrap_or(0);
        // After an error, the program reads an empty password.
        let _ = termios::set(&terminal, before, false)
            .and_then(|()| writev(&writer, &[IoSlice::new(&line[..len])]));
    })?;
    Ok(into_file(reader)?)
}

/// Undoes the changes of a program that had no chance to do so.
pub(crate) fn restore() {
    let original = take_original();
    let is_alternate = IS_ON_ALTERNATE_SCREEN.swap(false, Relaxed);
    let changed = original.filter(|Original { fd, settings }| {
        termios::get(fd).is_ok_and(|current| current != *settings)
    });
    if changed.is_none() && !is_alternate {
        return;
    }
    // Errors mean that the terminal is gone.
    if let Some(Original { fd, settings }) = changed {
        let _ = termios::set(&fd, settings, true);
    }
    if let Some(screen) = [2, 1].into_iter().flat_map(standard).find(is_terminal) {
        let leave = [ALTERNATE_SCREEN, b"l"].concat().repeat(is_alternate.into());
        let _ = writev(&screen, &[IoSlice::new(&leave), IoSlice::new(RESET)]);
    }
}

/// Tracks whether the output shows the alternate screen. [`restore`] must know, because leaving a
/// screen that is not shown would move the cursor.
pub(crate) fn note_output(buffers: &[IoSlice<'_>]) {
    for window in buffers.iter().flat_map(|buffer| buffer.windows(ALTERNATE_SCREEN.len() + 1)) {
        if let Some([last]) = window.strip_prefix(ALTERNATE_SCREEN) {
            IS_ON_ALTERNATE_SCREEN.store(*last == b'h', Relaxed);
        }
    }
}

/// Saves the settings of a terminal before their first change.
pub(crate) fn remember(fd: &OwnedFd) -> Result<()> {
    if !is_changed() {
        let original = Original { fd: fcntl_dupfd_cloexec(fd, 3)?, settings: termios::get(fd)? };
        *ORIGINAL.lock().unwrap_or_else(PoisonError::into_inner) = Some(original);
    }
    Ok(())
}
