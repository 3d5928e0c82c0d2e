//! Passes the signals of this process on to a program.
//!
//! WebAssembly cannot be interrupted for free, so a handler runs during the program's next call to
//! the host. A thread ends the process if the program has no handler, or makes no call.

use std::{
    io,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU8, AtomicU32, Ordering::SeqCst},
    },
    thread,
    time::{Duration, Instant},
};

use platform::posix::{
    event::{PollFd, PollFlags, Timespec},
    io::{Errno, OwnedFd, readv, writev},
};
use platform::signals as host;

/// The signals that ask a program to end: `SIGHUP`, `SIGINT`, `SIGQUIT` and `SIGTERM`.
const URGENT: [i32; 4] = [1, 2, 3, 15];

/// `SIGUSR1`, `SIGUSR2` and `SIGALRM`.
const OTHERS: [i32; 3] = [10, 12, 14];

const SIGPIPE: i32 = 13;

/// The time in which a program must receive an urgent signal.
const PATIENCE: Duration = Duration::from_secs(1);

/// The dispositions of a signal.
const DEFAULT: u8 = 0;
const IGNORE: u8 = 1;
const HANDLE: u8 = 2;

#[derive(Default)]
pub(crate) struct Signals {
    dispositions: [AtomicU8; 32],
    /// One bit for each signal that waits for its handler.
    pending: AtomicU32,
    watcher: OnceLock<Watcher>,
}

struct Watcher {
    /// The first descriptor becomes readable when a signal is pending.
    bell: Option<[OwnedFd; 2]>,
    clean_up: Box<dyn Fn() + Send + Sync>,
}

impl Signals {
    /// Takes over the signals of this process for good. Calls `clean_up` before one ends it.
    pub(crate) fn watch(
        self: &Arc<Self>,
        clean_up: impl Fn() + Send + Sync + 'static,
    ) -> io::Result<()> {
        let watched = URGENT.into_iter().chain(OTHERS);
        let ignored = host::ignored();
        for signal in watched.clone().filter(|it| ignored.contains(it)) {
            self.dispose(signal as usize, Some(IGNORE));
        }
        let (bell, this) = (host::bell()?, self.clone());
        self.watcher.get_or_init(|| Watcher { bell, clean_up: Box::new(clean_up) });
        host::watch(watched, move |it| this.arrived(it))
    }

    fn bell(&self) -> Option<&[OwnedFd; 2]> {
        self.watcher.get()?.bell.as_ref()
    }

    fn arrived(&self, signal: i32) {
        if !self.post(signal) {
            self.end_process(signal);
        }
        let deadline = Instant::now() + PATIENCE;
        while URGENT.contains(&signal) && self.pending.load(SeqCst) >> signal & 1 != 0 {
            if Instant::now() > deadline {
                self.end_process(signal);
            }
            thread::sleep(PATIENCE / 100);
        }
    }

    /// Returns `false` if the program neither handles nor ignores the signal.
    fn post(&self, signal: i32) -> bool {
        let disposition = self.dispositions[signal as usize].load(SeqCst);
        if disposition == HANDLE {
            self.pending.fetch_or(1 << signal, SeqCst);
            // This fails only if the bell is ringing already.
            let _ = self.bell().map(|[_, ringer]| writev(ringer, &[io::IoSlice::new(&[1])]));
        }
        disposition != DEFAULT
    }

    pub(crate) fn survives_closed_pipe(&self) -> bool {
        self.post(SIGPIPE)
    }

    /// Dies of a watched signal. A shell leaves a loop only for that, and not for an exit code.
    pub(crate) fn end_process(&self, signal: i32) {
        if let Some(watcher) =
            self.watcher.get().filter(|_| URGENT.contains(&signal) || OTHERS.contains(&signal))
        {
            (watcher.clean_up)();
            host::die_of(signal);
        }
    }

    /// Returns the previous disposition, or `None` for an invalid signal.
    pub(crate) fn dispose(&self, signal: usize, new: Option<u8>) -> Option<u8> {
        let it = self.dispositions.get(signal)?;
        Some(new.map_or_else(|| it.load(SeqCst), |new| it.swap(new.min(HANDLE), SeqCst)))
    }

    pub(crate) fn has_handlers(&self) -> bool {
        self.watcher.get().is_some() && self.dispositions.iter().any(|it| it.load(SeqCst) == HANDLE)
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.pending.load(SeqCst) != 0
    }

    pub(crate) fn take(&self) -> Option<u32> {
        let signal = Some(self.pending.load(SeqCst)).filter(|it| *it != 0)?.trailing_zeros();
        self.pending.fetch_and(!(1 << signal), SeqCst);
        Some(signal)
    }

    /// Returns the rest of the previous alarm, or `None` if signals are not watched.
    pub(crate) fn alarm(&self, seconds: u32) -> Option<u32> {
        self.watcher.get().and_then(|_| host::alarm(seconds))
    }

    /// Waits for a descriptor or the deadline. Fails with [`Errno::INTR`] if a signal is pending.
    pub(crate) fn poll<'s>(
        &'s self,
        fds: &mut Vec<PollFd<'s>>,
        deadline: Option<Instant>,
    ) -> Result<(), Errno> {
        let (own, bell) = (fds.len(), self.bell().map(|[bell, _]| bell));
        fds.extend(bell.map(|it| PollFd::new(it, PollFlags::IN)));
        while !self.is_pending() {
            let left = deadline.map(|it| it.saturating_duration_since(Instant::now()));
            match platform::posix::event::poll(
                fds,
                left.and_then(|it| Timespec::try_from(it).ok()).as_ref(),
            ) {
                Ok(0) => return Ok(()),
                Ok(_) if fds[..own].iter().any(|it| !it.revents().is_empty()) => return Ok(()),
                Ok(_) | Err(Errno::INTR) => {
                    _ = bell.map(|it| readv(it, &mut [io::IoSliceMut::new(&mut [0; 8])]))
                }
                Err(error) => return Err(error),
            }
        }
        Err(Errno::INTR)
    }
}
