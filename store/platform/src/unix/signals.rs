//! The signals of this process, by their numbers in WebAssembly programs.
//!
//! This module uses pipes, because man and others start their filters without the right to sockets.
//! The handler is our own, because that of signal-hook holds a lock that a `fork` would copy.
#![allow(unsafe_code)]

use std::{
    io::{self, Read as _},
    os::fd::{BorrowedFd, FromRawFd as _, IntoRawFd as _, OwnedFd},
    sync::{
        OnceLock, PoisonError, RwLock,
        atomic::{AtomicBool, AtomicI32, AtomicU32, Ordering::SeqCst},
    },
    thread,
};

use nix::{
    errno::Errno,
    sys::signal::{SaFlags, SigAction, SigHandler, SigSet, SigmaskHow, Signal, raise, sigaction},
    unistd::alarm,
};
use rustix::{
    event::{PollFd, PollFlags, poll},
    fs::{OFlags, fcntl_setfl},
};

/// The signals whose numbers in a program can differ from those on the host.
const RENUMBERED: [(i32, Signal); 10] = [
    (7, Signal::SIGBUS),
    (10, Signal::SIGUSR1),
    (12, Signal::SIGUSR2),
    (17, Signal::SIGCHLD),
    (18, Signal::SIGCONT),
    (19, Signal::SIGSTOP),
    (20, Signal::SIGTSTP),
    (23, Signal::SIGURG),
    (29, Signal::SIGIO),
    (31, Signal::SIGSYS),
];

type Listener = Box<dyn Fn(i32) + Send + Sync>;

/// A `fork` can copy a lock for reading, which blocks no other reader.
static LISTENERS: RwLock<Vec<Listener>> = RwLock::new(Vec::new());
/// One bit for each signal of the host that the thread has not passed on.
static PENDING: AtomicU32 = AtomicU32::new(0);
/// `true` while the thread passes on the signals that it has taken from [`PENDING`].
static IS_DELIVERING: AtomicBool = AtomicBool::new(false);
/// The descriptor that wakes the thread.
static RINGER: AtomicI32 = AtomicI32::new(-1);
static HAS_STARTED: AtomicBool = AtomicBool::new(false);
/// A pipe that closes with the first process, even after `SIGKILL`. Only that process has the writer.
static LIFELINE: OnceLock<io::PipeReader> = OnceLock::new();
static LIFELINE_WRITER: AtomicI32 = AtomicI32::new(-1);

/// Returns the host's signal for a number in a program.
pub(super) fn on_host(signal: i32) -> nix::Result<Signal> {
    match RENUMBERED.iter().find(|(number, _)| *number == signal) {
        Some((_, host)) => Ok(*host),
        None => signal.try_into(),
    }
}

/// Returns the number in a program for a signal of the host.
pub(super) fn in_program(signal: i32) -> i32 {
    RENUMBERED.iter().find(|(_, host)| *host as i32 == signal).map_or(signal, |(number, _)| *number)
}

pub fn ignored() -> Vec<i32> {
    super::system::ignored_signals().into_iter().map(in_program).collect()
}

extern "C" fn handle(signal: i32) {
    let error = Errno::last_raw();
    PENDING.fetch_or(1 << signal, SeqCst);
    // SAFETY: The descriptor is set before any handler, and is closed only while signals are blocked.
    let ringer = unsafe { BorrowedFd::borrow_raw(RINGER.load(SeqCst)) };
    // This fails only if the pipe is full, and the thread therefore awake.
    let _ = rustix::io::write(ringer, &[1]);
    Errno::set_raw(error);
}

pub(super) fn set_handler(signal: Signal, handler: SigHandler) -> nix::Result<SigAction> {
    // Without the mask, the handler of a later signal would run first.
    // SAFETY: The handlers of this crate only use atomics, `write` and `_exit`.
    unsafe { sigaction(signal, &SigAction::new(handler, SaFlags::SA_RESTART, SigSet::all())) }
}

/// Takes over signals for good. `arrived` runs on another thread.
pub fn watch(
    mut signals: impl Iterator<Item = i32>,
    arrived: impl Fn(i32) + Send + Sync + 'static,
) -> io::Result<()> {
    let mut listeners = LISTENERS.write().unwrap_or_else(PoisonError::into_inner);
    if listeners.is_empty() {
        start_thread()?;
    }
    listeners.push(Box::new(arrived));
    signals.try_for_each(watch_too)
}

/// Adds a signal after [`watch`].
#[doc(hidden)]
pub fn watch_too(signal: i32) -> io::Result<()> {
    if RINGER.load(SeqCst) < 0 {
        return Err(io::ErrorKind::NotConnected.into());
    }
    Ok(set_handler(on_host(signal)?, SigHandler::Handler(handle)).map(drop)?)
}

/// Starts the thread that passes signals to the listeners. A child of `fork` lacks that thread, and
/// must call this again while signals are blocked.
pub(super) fn start_thread() -> io::Result<()> {
    let (mut bell, ringer) = io::pipe()?;
    fcntl_setfl(&ringer, OFlags::NONBLOCK)?;
    if let inherited @ 0.. = RINGER.swap(ringer.into_raw_fd(), SeqCst) {
        // SAFETY: The variable has owned the descriptor.
        drop(unsafe { OwnedFd::from_raw_fd(inherited) });
    }
    PENDING.store(0, SeqCst);
    IS_DELIVERING.store(false, SeqCst);
    HAS_STARTED.store(false, SeqCst);
    let lifeline = LIFELINE.get();
    let deliver = move || {
        HAS_STARTED.store(true, SeqCst);
        loop {
            if let Some(lifeline) = lifeline {
                die_unless_rung(&bell, lifeline);
            }
            if bell.read_exact(&mut [0]).is_err() {
                return;
            }
            IS_DELIVERING.store(true, SeqCst);
            let pending = PENDING.swap(0, SeqCst);
            for signal in (1..32).filter(|signal| pending >> signal & 1 != 0) {
                let listeners = LISTENERS.read().unwrap_or_else(PoisonError::into_inner);
                listeners.iter().for_each(|arrived| arrived(in_program(signal)));
            }
            IS_DELIVERING.store(false, SeqCst);
        }
    };
    thread::Builder::new().name("signals".into()).spawn(deliver).map(drop)
}

/// Returns `true` if a signal was sent to this process, and the listeners have not finished with
/// it.
#[doc(hidden)]
pub fn is_underway() -> bool {
    // A thread that unblocks signals receives those for which no other thread has woken up yet.
    let _ = SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK).map(|old| old.thread_set_mask());
    PENDING.load(SeqCst) != 0 || IS_DELIVERING.load(SeqCst)
}

pub(super) fn create_lifeline() -> io::Result<()> {
    if LIFELINE.get().is_none() {
        let (reader, writer) = io::pipe()?;
        LIFELINE_WRITER.store(writer.into_raw_fd(), SeqCst);
        LIFELINE.get_or_init(|| reader);
    }
    Ok(())
}

/// Closes a child's copy of the lifeline's writer.
pub(super) fn release_lifeline() {
    if let inherited @ 0.. = LIFELINE_WRITER.swap(-1, SeqCst) {
        // SAFETY: The variable has owned the descriptor.
        drop(unsafe { OwnedFd::from_raw_fd(inherited) });
    }
}

/// Waits for the bell. Kills this process if the lifeline closes instead.
fn die_unless_rung(bell: &io::PipeReader, lifeline: &io::PipeReader) {
    let mut polled = [bell, lifeline].map(|pipe| PollFd::new(pipe, PollFlags::IN));
    while poll(&mut polled, None) == Err(rustix::io::Errno::INTR) {}
    if !polled[1].revents().is_empty() {
        let _ = raise(Signal::SIGKILL);
    }
}

/// A starting thread holds locks of the standard library, which a `fork` must not copy.
pub(super) fn wait_for_thread() {
    while RINGER.load(SeqCst) >= 0 && !HAS_STARTED.load(SeqCst) {
        thread::yield_now();
    }
}

/// Takes the default action of a signal. Returns if that is to stop, once the process continues.
pub fn die_of(signal: i32) {
    let Ok(signal) = on_host(signal) else { return };
    // `SIGKILL` and `SIGSTOP` have no handler.
    let before = set_handler(signal, SigHandler::SigDfl);
    let _ = SigSet::from(signal).thread_unblock().and_then(|()| raise(signal));
    // SAFETY: The action has been in place before.
    let _ = before.map(|action| unsafe { sigaction(signal, &action) });
}

/// Returns the rest of the previous alarm, or `None` if the system has no alarms.
pub fn alarm(seconds: u32) -> Option<u32> {
    Some(if seconds == 0 { alarm::cancel() } else { alarm::set(seconds) }.unwrap_or(0))
}

/// Returns a descriptor, and another that makes it readable. Returns `None` if a `poll` needs no
/// such help, because it ends often.
pub fn bell() -> io::Result<Option<[OwnedFd; 2]>> {
    let (bell, ringer) = io::pipe()?;
    fcntl_setfl(&bell, OFlags::NONBLOCK).and(fcntl_setfl(&ringer, OFlags::NONBLOCK))?;
    Ok(Some([bell.into(), ringer.into()]))
}
