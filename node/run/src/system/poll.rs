//! Waits for descriptors and clocks.

use std::time::{Duration, Instant};

use platform::posix::{
    event::{IS_PROMPT, PollFd, PollFlags},
    fs::{FileType, OFlags, fcntl_getfl},
    io::{Errno, Result, ioctl_fionread},
};

use super::{
    Call, Guest,
    descriptors::{Descriptor, Role},
    errno,
};

/// Maximum number of subscriptions in one call to `poll_oneoff`.
const SUBSCRIPTIONS_MAX: u32 = 65_536;

/// Sizes of a `subscription` and an `event`, in bytes.
const SUBSCRIPTION_BYTES: u32 = 48;
const EVENT_BYTES: u32 = 32;

/// Values of the WASI type `eventtype`.
const CLOCK: u8 = 0;
const READ: u8 = 1;
const WRITE: u8 = 2;

/// The condition that a subscription waits for.
enum Wait<'g> {
    /// `None` if the time is too far in the future to be represented.
    Until(Option<Instant>),
    Ready(&'g Descriptor, PollFlags),
    /// An invalid subscription, which at once results in an event with this error.
    Error(Errno),
}

/// One entry of a call to `poll_oneoff`.
struct Subscription<'g> {
    /// The program's own value, which the event repeats.
    tag: u64,
    /// A value of the WASI type `eventtype`.
    kind: u64,
    wait: Wait<'g>,
}

/// The state of a descriptor, as an event reports it.
#[derive(Default)]
struct Readiness {
    bytes: u64,
    /// `true` if the other side has closed.
    is_closed: bool,
}

impl Call<'_> {
    /// Reports all events that have occurred, so that a busy descriptor cannot starve another.
    pub(super) fn poll_oneoff(
        &mut self,
        subscriptions: u32,
        events: u32,
        count: u32,
        to: u32,
    ) -> Result<()> {
        if count == 0 || count > SUBSCRIPTIONS_MAX {
            return Err(Errno::INVAL);
        }
        self.memory.slice(subscriptions, count * SUBSCRIPTION_BYTES)?;
        self.memory.slice(events, count * EVENT_BYTES)?;
        let mut subscribed = Vec::new();
        let mut polled = Vec::new();
        let mut deadlines = Vec::new();
        for n in 0..count {
            let words = self.memory.words(subscriptions.wrapping_add(n * SUBSCRIPTION_BYTES))?;
            let wait = self.guest.condition(words)?;
            match wait {
                Wait::Until(time) => deadlines.extend(time),
                Wait::Ready(descriptor, flags) => polled.push(PollFd::new(&descriptor.fd, flags)),
                Wait::Error(_) => deadlines.push(Instant::now()),
            }
            subscribed.push(Subscription { tag: words[0], kind: words[1] & 0xff, wait });
        }
        self.guest.signals.poll(&mut polled, deadlines.into_iter().min())?;
        let mut results = polled.iter().map(PollFd::revents);
        let mut happened = 0;
        for Subscription { tag, kind, wait } in subscribed {
            let (error, Readiness { bytes, is_closed }) = match wait {
                Wait::Until(Some(time)) if time <= Instant::now() => (0, Readiness::default()),
                Wait::Until(_) => continue,
                Wait::Error(error) => (errno::number(error), Readiness::default()),
                Wait::Ready(descriptor, wanted) => {
                    match results.next().filter(|found| !found.is_empty()) {
                        Some(found) => (0, readiness(descriptor, wanted, found)),
                        None => continue,
                    }
                }
            };
            let event = [tag, u64::from(error) | kind << 16, bytes, is_closed.into()];
            self.memory.put_words(events.wrapping_add(happened * EVENT_BYTES), event)?;
            happened += 1;
        }
        self.memory.put_u32(to, happened)
    }
}

fn readiness(descriptor: &Descriptor, wanted: PollFlags, found: PollFlags) -> Readiness {
    if wanted == PollFlags::OUT || descriptor.role == Role::Listener {
        return Readiness {
            bytes: 1,
            is_closed: found.intersects(PollFlags::ERR | PollFlags::HUP),
        };
    }
    let bytes = ioctl_fionread(&descriptor.fd).unwrap_or(1);
    Readiness { bytes, is_closed: bytes == 0 }
}

impl Guest {
    /// Decodes the words of a `subscription`.
    fn condition(&self, [_, kind, subject, time, _, flags]: [u64; 6]) -> Result<Wait<'_>> {
        let ready = |flags| {
            self.descriptors
                .get(subject as u32)
                .map_or_else(Wait::Error, |descriptor| Wait::Ready(descriptor, flags))
        };
        Ok(match kind as u8 {
            // CPU time does not pass while a program waits.
            CLOCK if subject as u32 > 1 => Wait::Error(Errno::INVAL),
            CLOCK => {
                let start = if flags & 1 == 0 { 0 } else { self.now(subject as u32)? };
                Wait::Until(
                    Instant::now().checked_add(Duration::from_nanos(time.saturating_sub(start))),
                )
            }
            READ => ready(PollFlags::IN),
            WRITE => ready(PollFlags::OUT),
            _ => return Err(Errno::INVAL),
        })
    }

    /// Does the waiting of a blocking call, so that a signal for a handler can interrupt it.
    pub(super) fn wait_for(&self, descriptor: &Descriptor, flags: PollFlags) -> Result<()> {
        if !self.signals.has_handlers()
            || (!IS_PROMPT && !descriptor.is_socket())
            || descriptor.file_type() == FileType::RegularFile
            || fcntl_getfl(&descriptor.fd)?.contains(OFlags::NONBLOCK)
        {
            return Ok(());
        }
        self.signals.poll(&mut vec![PollFd::new(&descriptor.fd, flags)], None)
    }

    /// Waits until the user has typed a line that is no answer to the question of another process.
    pub(super) fn wait_for_own_line(
        &self,
        terminal: &Descriptor,
        unit: &crate::unit::Unit,
    ) -> Result<()> {
        if !crate::screen::reads_lines(&terminal.fd)
            || fcntl_getfl(&terminal.fd)?.contains(OFlags::NONBLOCK)
        {
            return Ok(());
        }
        loop {
            self.signals.poll(&mut vec![PollFd::new(&terminal.fd, PollFlags::IN)], None)?;
            if !unit.wait_for_answer() {
                return Ok(());
            }
        }
    }
}
