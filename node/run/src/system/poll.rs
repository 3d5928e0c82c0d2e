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
        let (mut waits, mut polled, mut deadlines) = (Vec::new(), Vec::new(), Vec::new());
        for n in 0..count {
            let words = self.memory.words(subscriptions.wrapping_add(n * SUBSCRIPTION_BYTES))?;
            let wait = self.guest.condition(words)?;
            match wait {
                Wait::Until(time) => deadlines.extend(time),
                Wait::Ready(it, flags) => polled.push(PollFd::new(&it.fd, flags)),
                Wait::Error(_) => deadlines.push(Instant::now()),
            }
            waits.push((words[0], words[1] & 0xff, wait));
        }
        self.guest.signals.poll(&mut polled, deadlines.into_iter().min())?;
        let (mut results, mut happened) = (polled.iter().map(PollFd::revents), 0);
        for (tag, kind, wait) in waits {
            let (error, (bytes, is_closed)) = match wait {
                Wait::Until(Some(time)) if time <= Instant::now() => (0, (0, false)),
                Wait::Until(_) => continue,
                Wait::Error(error) => (errno::number(error), (0, false)),
                Wait::Ready(it, wanted) => match results.next().filter(|it| !it.is_empty()) {
                    Some(found) => (0, readiness(it, wanted, found)),
                    None => continue,
                },
            };
            let event = [tag, u64::from(error) | kind << 16, bytes, is_closed.into()];
            self.memory.put_words(events.wrapping_add(happened * EVENT_BYTES), event)?;
            happened += 1;
        }
        self.memory.put_u32(to, happened)
    }
}

/// Returns the number of bytes, and `true` if the other side has closed.
fn readiness(it: &Descriptor, wanted: PollFlags, found: PollFlags) -> (u64, bool) {
    if wanted == PollFlags::OUT || it.role == Role::Listener {
        return (1, found.intersects(PollFlags::ERR | PollFlags::HUP));
    }
    let bytes = ioctl_fionread(&it.fd).unwrap_or(1);
    (bytes, bytes == 0)
}

impl Guest {
    fn condition(&self, [_, kind, subject, time, _, flags]: [u64; 6]) -> Result<Wait<'_>> {
        let ready = |flags| {
            self.descriptors
                .get(subject as u32)
                .map_or_else(Wait::Error, |it| Wait::Ready(it, flags))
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
    pub(super) fn wait_for(&self, it: &Descriptor, flags: PollFlags) -> Result<()> {
        if !self.signals.has_handlers()
            || !IS_PROMPT && !it.is_socket()
            || it.file_type() == FileType::RegularFile
            || fcntl_getfl(&it.fd)?.contains(OFlags::NONBLOCK)
        {
            return Ok(());
        }
        self.signals.poll(&mut vec![PollFd::new(&it.fd, flags)], None)
    }
}
