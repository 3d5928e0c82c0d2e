//! Passes the signals of this process on to a program.
//!
//! WebAssembly cannot be interrupted for free, so a handler runs during the program's next call to
//! the host. A thread ends the process if the program has no handler, or makes no call.

use std::{
    io,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering::SeqCst},
    },
    thread,
    time::{Duration, Instant},
};

use platform::{
    posix::{
        event::{self, PollFd, PollFlags, Timespec},
        io::{Errno, OwnedFd, readv, writev},
    },
    signals as host,
};

use crate::{
    View,
    unit::{Fact, SIGKILL, SIGTERM},
    view::INCOMPLETE,
};

/// The signals that ask a program to end: `SIGHUP`, `SIGINT`, `SIGQUIT` and `SIGTERM`.
const URGENT: [i32; 4] = [1, 2, 3, 15];

/// `SIGUSR1`, `SIGUSR2` and `SIGALRM`.
const OTHERS: [i32; 3] = [10, 12, 14];

pub(crate) const SIGPIPE: i32 = 13;
const SIGINT: i32 = 2;
pub(crate) const SIGCHLD: i32 = 17;

/// `SIGCHLD`, `SIGCONT`, `SIGTSTP` and `SIGWINCH`. None ends a process, so they are watched only
/// once the program asks for them.
const OPTIONAL: [i32; 4] = [SIGCHLD, 18, 20, 28];

/// `SIGSTOP` and `SIGTSTP`.
pub(crate) const STOPPING: [i32; 2] = [19, 20];

/// The time in which a program must receive an urgent signal.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum time that a process waits for its own Ctrl-C, after one has killed its child.
const HANDLER_TIMEOUT: Duration = Duration::from_millis(250);

/// The dispositions of a signal.
const DEFAULT: u8 = 0;
const IGNORE: u8 = 1;
const HANDLE: u8 = 2;

/// The state of a program's signals, which its thread shares with the thread that receives them.
#[derive(Default)]
pub(crate) struct Signals {
    dispositions: [AtomicU8; 32],
    /// One bit for each signal that waits for its handler.
    pending: AtomicU32,
    /// The signals that an earlier program of this process has blocked, and those that have arrived.
    held: AtomicU32,
    held_pending: AtomicU32,
    /// `true` while this process runs make.
    pub(crate) is_make: AtomicBool,
    /// `true` once the `SIGTERM` of a stopped run has gone to a handler.
    had_handler: AtomicBool,
    /// `true` once this process has received `SIGINT`.
    had_ctrl_c: AtomicBool,
    /// `true` once a thread has begun to end this process.
    is_ending: AtomicBool,
    watcher: OnceLock<Watcher>,
}

/// The parts that exist only once the signals of this process are taken over.
struct Watcher {
    bell: Option<Bell>,
    view: Arc<View>,
    /// `true` if the caller has ignored `SIGINT` for the whole run.
    ignores_ctrl_c: bool,
}

/// A pipe that becomes readable when a signal has arrived.
struct Bell {
    reader: OwnedFd,
    writer: OwnedFd,
    /// The replacement in a child, which must not share the pipe. A lock would not survive `fork`.
    next: OnceLock<Box<Bell>>,
}

impl Bell {
    fn new() -> io::Result<Option<Self>> {
        Ok(host::bell()?.map(|[reader, writer]| Self { reader, writer, next: OnceLock::new() }))
    }

    fn newest(&self) -> &Self {
        self.next.get().map_or(self, |next| next.newest())
    }
}

impl Signals {
    /// Takes over the signals of this process for good.
    pub(crate) fn watch(self: &Arc<Self>, view: Arc<View>) -> io::Result<()> {
        let watched = URGENT.into_iter().chain(OTHERS);
        let ignored = host::ignored();
        for signal in watched.clone().filter(|signal| ignored.contains(signal)) {
            self.dispose(signal as usize, Some(IGNORE));
        }
        let ignores_ctrl_c = ignored.contains(&SIGINT);
        let bell = Bell::new()?;
        let this = self.clone();
        self.watcher.get_or_init(|| Watcher { bell, view, ignores_ctrl_c });
        host::watch(watched, move |signal| this.arrived(signal))
    }

    fn bell(&self) -> Option<&Bell> {
        self.first_bell().map(Bell::newest)
    }

    fn first_bell(&self) -> Option<&Bell> {
        self.watcher.get()?.bell.as_ref()
    }

    /// Returns the id of a new process, or 0 in that process, which begins with `enter`.
    pub(crate) fn fork(&self, enter: impl FnOnce()) -> Result<i32, Errno> {
        let old = self.first_bell().ok_or(Errno::NOSYS)?.newest();
        let new = Bell::new().ok().flatten().ok_or(Errno::MFILE)?;
        platform::signals::watch_too(SIGCHLD).or(Err(Errno::NOSYS))?;
        platform::children::fork(|| {
            enter();
            old.next.get_or_init(|| new.into());
            self.pending.store(0, SeqCst);
            self.held_pending.store(0, SeqCst);
            // A child of make gets no time after a stop.
            self.is_make.store(false, SeqCst);
            self.had_handler.store(false, SeqCst);
            self.had_ctrl_c.store(false, SeqCst);
        })
    }

    /// Forgets the handlers of a program that has been replaced.
    pub(crate) fn reset(&self) {
        for disposition in &self.dispositions {
            let _ = disposition.compare_exchange(HANDLE, DEFAULT, SeqCst, SeqCst);
        }
        while let Some(signal) = self.take() {
            self.pass_on(signal as i32);
        }
    }

    /// Returns the blocked signals that outlast `exec`, and replaces them unless `new` is `None`.
    pub(crate) fn hold(&self, new: Option<u32>) -> u32 {
        let Some(new) = new else { return self.held.load(SeqCst) };
        let old = self.held.swap(new, SeqCst);
        let released = self.held_pending.fetch_and(new, SeqCst) & !new;
        (1..32)
            .filter(|signal| released >> signal & 1 != 0)
            .for_each(|signal| self.pass_on(signal));
        old
    }

    fn pass_on(&self, signal: i32) {
        if !self.post(signal) {
            self.take_default_action(signal);
        }
    }

    fn is_stopped(&self) -> bool {
        self.watcher.get().is_some_and(|watcher| watcher.view.unit.holds(Fact::Stopped))
    }

    /// Ends the program if its run has been stopped. Only make gets some time first, in which it
    /// removes its unfinished targets. After another handler of `SIGTERM`, a script would go on.
    pub(crate) fn heed_stop(self: &Arc<Self>) {
        if !self.is_stopped() {
            return;
        }
        let is_handled =
            self.is_make.load(SeqCst) && self.dispositions[SIGTERM as usize].load(SeqCst) == HANDLE;
        if !is_handled && !self.had_handler.load(SeqCst) {
            self.take_default_action(SIGTERM);
        }
        if self.had_handler.swap(true, SeqCst) {
            return;
        }
        self.hold(Some(0));
        self.post(SIGTERM);
        let this = self.clone();
        let end_later = move || {
            thread::sleep(DELIVERY_TIMEOUT);
            this.take_default_action(SIGTERM);
        };
        if thread::Builder::new().spawn(end_later).is_err() {
            self.take_default_action(SIGTERM);
        }
    }

    /// Returns only in the first thread that wants to end this process, so that a signal and the
    /// program's own exit cannot overtake each other.
    pub(crate) fn claim_end(&self) {
        while self.is_ending.swap(true, SeqCst) {
            thread::sleep(DELIVERY_TIMEOUT / 100);
        }
    }

    /// Lets signals end this process again, after its program has exited.
    pub(crate) fn release_end(&self) {
        self.is_ending.store(false, SeqCst);
    }

    pub(crate) fn is_ignored(&self, signal: i32) -> bool {
        self.dispositions[signal as usize].load(SeqCst) == IGNORE
    }

    fn is_child(&self) -> bool {
        self.watcher.get().is_some_and(|watcher| !watcher.view.unit.is_first())
    }

    /// Waits for any signal, such as that for the end of a child. Fails if one is pending.
    pub(crate) fn wait_for_any(&self) -> Result<(), Errno> {
        let bell = &self.bell().ok_or(Errno::NOSYS)?.reader;
        if self.is_pending() {
            return Err(Errno::INTR);
        }
        let _ = event::poll(&mut [PollFd::new(bell, PollFlags::IN)], None);
        let _ = readv(bell, &mut [io::IoSliceMut::new(&mut [0; 64])]);
        Ok(())
    }

    /// Passes a signal on. If the program does not take an urgent one in time, the default applies.
    fn arrived(self: &Arc<Self>, signal: i32) {
        self.had_ctrl_c.fetch_or(signal == SIGINT, SeqCst);
        if signal == SIGTERM && self.is_stopped() {
            return self.heed_stop();
        }
        // make and the shell would wait for a child that ignores Ctrl-C.
        let is_watched = self.watcher.get().is_some_and(|watcher| !watcher.ignores_ctrl_c);
        if signal == SIGINT && is_watched && self.is_child() && self.is_ignored(SIGINT) {
            self.take_default_action(signal);
        }
        self.pass_on(signal);
        let deadline = Instant::now() + DELIVERY_TIMEOUT;
        while URGENT.contains(&signal) && self.pending.load(SeqCst) >> signal & 1 != 0 {
            if Instant::now() > deadline {
                self.take_default_action(signal);
            }
            thread::sleep(DELIVERY_TIMEOUT / 100);
        }
    }

    /// Returns `false` if the program neither handles nor ignores the signal.
    fn post(&self, signal: i32) -> bool {
        let disposition = self.dispositions[signal as usize].load(SeqCst);
        let is_held = self.held.load(SeqCst) >> signal & 1 != 0;
        if is_held {
            self.held_pending.fetch_or(1 << signal, SeqCst);
        } else if disposition == HANDLE {
            self.pending.fetch_or(1 << signal, SeqCst);
        }
        // This fails only if the bell is ringing already.
        if let Some(bell) = self.bell() {
            let _ = writev(&bell.writer, &[io::IoSlice::new(&[1])]);
        }
        is_held || disposition != DEFAULT
    }

    /// Sends `SIGPIPE` to the program. Returns `true` if the program handles or ignores it.
    pub(crate) fn survives_closed_pipe(&self) -> bool {
        self.post(SIGPIPE)
    }

    /// Returns `true` if the program continues, and `false` if it must exit instead of dying.
    pub(crate) fn take_default_action(&self, signal: i32) -> bool {
        if STOPPING.contains(&signal) && self.bell().is_some() {
            host::die_of(signal);
        }
        if STOPPING.contains(&signal) || OPTIONAL.contains(&signal) {
            return true;
        }
        crate::screen::restore();
        // A shell leaves a loop only for a signal, and not for an exit code. tar forgives its
        // children only a real `SIGPIPE`.
        let is_child = self.is_child();
        let dies = URGENT.contains(&signal)
            || OTHERS.contains(&signal)
            || (is_child && [SIGKILL, SIGPIPE].contains(&signal));
        if let Some(watcher) = self.watcher.get().filter(|_| dies) {
            self.claim_end();
            let ends_stopped_run = signal == SIGTERM && !is_child && self.is_stopped();
            watcher.view.leave();
            if ends_stopped_run {
                platform::children::exit(INCOMPLETE as u8);
            }
            host::die_of(signal);
        }
        false
    }

    /// Sets a disposition, unless `new` is `None`. Returns the previous one, or `None` for an
    /// invalid signal.
    pub(crate) fn dispose(&self, signal: usize, new: Option<u8>) -> Option<u8> {
        let disposition = self.dispositions.get(signal)?;
        if new > Some(DEFAULT)
            && OPTIONAL.contains(&(signal as i32))
            && self.watcher.get().is_some()
        {
            // If this fails, the signal keeps its default action.
            let _ = platform::signals::watch_too(signal as i32);
        }
        Some(match new {
            Some(new) => disposition.swap(new.min(HANDLE), SeqCst),
            None => disposition.load(SeqCst),
        })
    }

    pub(crate) fn has_handlers(&self) -> bool {
        self.watcher.get().is_some()
            && self.dispositions.iter().any(|disposition| disposition.load(SeqCst) == HANDLE)
    }

    /// Returns `true` if a signal that asks the program to end waits for its handler.
    pub(crate) fn is_asked_to_end(&self) -> bool {
        URGENT.iter().any(|signal| self.pending.load(SeqCst) >> signal & 1 != 0)
    }

    /// Waits until the program can see the signals that were sent to this process. They pass
    /// through another thread, so the death of a child could overtake the Ctrl-C that has caused
    /// it.
    pub(crate) fn catch_up(&self, child: i32) {
        // Another thread may have taken the signal from the kernel, and not have run since. Nothing
        // shows that, so the child's fate must serve as the hint.
        if platform::children::has_died_of_ctrl_c(child) {
            let deadline = Instant::now() + HANDLER_TIMEOUT;
            while !self.had_ctrl_c.load(SeqCst) && Instant::now() < deadline {
                thread::sleep(HANDLER_TIMEOUT / 100);
            }
        }

        while self.watcher.get().is_some() && host::is_underway() && !self.is_asked_to_end() {
            thread::yield_now();
        }
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.pending.load(SeqCst) != 0
    }

    /// Removes and returns the pending signal with the lowest number.
    pub(crate) fn take(&self) -> Option<u32> {
        let pending = self.pending.load(SeqCst);
        if pending == 0 {
            return None;
        }
        let signal = pending.trailing_zeros();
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
        let requested = fds.len();
        let bell = self.bell().map(|bell| &bell.reader);
        fds.extend(bell.map(|reader| PollFd::new(reader, PollFlags::IN)));
        while !self.is_pending() {
            let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            let timeout = left.and_then(|left| Timespec::try_from(left).ok());
            match event::poll(fds, timeout.as_ref()) {
                Ok(0) => return Ok(()),
                Ok(_) if fds[..requested].iter().any(|fd| !fd.revents().is_empty()) => {
                    return Ok(());
                }
                Err(Errno::INTR) => {}
                Ok(_) => {
                    if let Some(reader) = bell {
                        let _ = readv(reader, &mut [io::IoSliceMut::new(&mut [0; 8])]);
                    }
                }
                Err(error) => return Err(error),
            }
        }
        Err(Errno::INTR)
    }
}
