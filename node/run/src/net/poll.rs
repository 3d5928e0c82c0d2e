//! `poll_oneoff` for sockets, clocks and descriptors managed by wasmtime-wasi, such as stdin.
//!
//! If no subscription refers to a socket, the call is delegated to wasmtime-wasi. Otherwise, the
//! host's `poll` waits for sockets and clocks. It also waits for an alarm, which goes off when
//! wasmtime-wasi has made progress. Streams are treated like sockets.

use std::{
    os::fd::OwnedFd,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
    time::{Duration, Instant},
};

use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd};
use wasmtime_wasi::{
    p1::{WasiP1Ctx, wasi_snapshot_preview1 as theirs},
    runtime::{in_tokio, with_ambient_tokio_runtime},
};
use wiggle::GuestMemory;

use super::{
    Descriptor, Errno, Guest,
    descriptors::Descriptors,
    memory::{AlignedMemory, CallError, Mem},
    socket::{Socket, errno},
    stream::Stream,
};

/// Maximum number of subscriptions in one call to `poll_oneoff`.
const SUBSCRIPTIONS_MAX: u32 = 65_536;

/// Sizes of a `subscription` and an `event`, in bytes.
const SUBSCRIPTION_BYTES: usize = 48;
const EVENT_BYTES: usize = 32;

/// Values of the WASI type `eventtype`.
const CLOCK: u8 = 0;
const READ: u8 = 1;
const WRITE: u8 = 2;

/// The WASI flag `subclockflags::abstime`.
const ABSOLUTE: u8 = 1;

/// The WASI flag `eventrwflags::hangup`.
const HANGUP: u16 = 1;

/// The condition that a subscription waits for.
#[derive(Clone, Copy)]
enum Wait<'g> {
    /// A point in time. `None` if the time is too far in the future to be represented.
    Until(Option<Instant>),
    Socket(&'g Socket, PollFlags),
    Stream(&'g Stream, PollFlags),
    /// The number of a descriptor that wasmtime-wasi manages.
    Wasi(u32),
    /// An invalid subscription, which immediately results in an event with this error.
    Error(Errno),
}

type Subscription = [u8; SUBSCRIPTION_BYTES];
type Event = [u8; EVENT_BYTES];

/// Waits until at least one of `count` subscriptions has an event, and writes all events that have
/// occurred.
///
/// If a descriptor is not open or a clock is unknown, the result is an event with that error, as
/// the standard requires. The call itself fails if there are no subscriptions or more than 65,536,
/// or if a pointer is out of bounds.
pub(super) fn poll_oneoff(
    guest: &mut Guest,
    memory: &mut Mem<'_>,
    subscriptions: u32,
    events: u32,
    count: u32,
    to: u32,
) -> wasmtime::Result<i32> {
    CallError::answer(poll(guest, memory, subscriptions, events, count, to))
}

fn poll(
    guest: &mut Guest,
    memory: &mut Mem<'_>,
    subscriptions: u32,
    events: u32,
    count: u32,
    to: u32,
) -> Result<(), CallError> {
    if count == 0 || count > SUBSCRIPTIONS_MAX {
        return Err(Errno::Inval.into());
    }
    memory.slice(events, count * EVENT_BYTES as u32)?;
    memory.slice(to, 4)?;
    let bytes = memory.slice(subscriptions, count * SUBSCRIPTION_BYTES as u32)?;
    let (subscriptions, _) = bytes.as_chunks::<SUBSCRIPTION_BYTES>();
    let Guest { wasi, descriptors, .. } = guest;
    let waits: Result<Vec<_>, CallError> =
        subscriptions.iter().map(|s| Ok((*s, parse_subscription(s, descriptors, wasi)?))).collect();
    let waits = waits?;
    let happened = if waits.iter().all(|(_, wait)| matches!(wait, Wait::Until(_) | Wait::Wasi(_))) {
        let passed_on: Vec<_> = waits.iter().map(|(s, wait)| translated(s, *wait)).collect();
        in_tokio(poll_wasi(wasi, &passed_on))?
    } else {
        loop {
            let happened = wait_once(&waits, wasi)?;
            if !happened.is_empty() {
                break happened;
            }
        }
    };
    memory.put(events, happened.as_flattened())?;
    Ok(memory.put_u32(to, happened.len() as u32)?)
}

/// Determines the condition that a subscription waits for. Relative times are counted from now.
fn parse_subscription<'g>(
    subscription: &Subscription,
    descriptors: &'g Descriptors,
    wasi: &mut WasiP1Ctx,
) -> Result<Wait<'g>, CallError> {
    let u32_at = |at: usize| u32::from_le_bytes([0, 1, 2, 3].map(|n| subscription[at + n]));
    let u64_at = |at: usize| u64::from(u32_at(at)) | u64::from(u32_at(at + 4)) << 32;
    let flags = match subscription[8] {
        CLOCK => {
            let (clock, mut time) = (u32_at(16), u64_at(24));
            // wasmtime-wasi has only these two clocks: the time of day (0) and the monotonic clock
            // (1).
            if clock > 1 {
                return Ok(Wait::Error(Errno::Inval));
            }
            if subscription[40] & ABSOLUTE != 0 {
                time = time.saturating_sub(now(wasi, clock)?);
            }
            return Ok(Wait::Until(Instant::now().checked_add(Duration::from_nanos(time))));
        }
        READ => PollFlags::IN,
        WRITE => PollFlags::OUT,
        _ => return Err(Errno::Inval.into()),
    };
    Ok(match descriptors.get(u32_at(16)) {
        Ok(Descriptor::Socket(socket)) => Wait::Socket(socket, flags),
        Ok(Descriptor::Stream(stream)) => Wait::Stream(stream, flags),
        Ok(Descriptor::Wasi(number)) => Wait::Wasi(*number),
        Err(errno) => Wait::Error(errno),
    })
}

/// Waits until there may be an event, and returns all events that have occurred. Returning only
/// some of them could let a busy socket starve stdin, or vice versa.
fn wait_once(
    waits: &[(Subscription, Wait<'_>)],
    wasi: &mut WasiP1Ctx,
) -> Result<Vec<Event>, CallError> {
    let mut deadline: Option<Instant> = None;
    let mut passed_on = vec![];
    for (n, (subscription, wait)) in waits.iter().enumerate() {
        let no_later = |time| deadline.map_or(time, |deadline: Instant| deadline.min(time));
        match *wait {
            Wait::Until(time) => deadline = time.map(no_later).or(deadline),
            Wait::Error(_) => deadline = Some(no_later(Instant::now())),
            Wait::Socket(..) | Wait::Stream(..) => {}
            Wait::Wasi(_) => {
                let mut subscription = translated(subscription, *wait);
                // The event is matched to its subscription by this index.
                subscription[..8].copy_from_slice(&(n as u64).to_le_bytes());
                passed_on.push(subscription);
            }
        }
    }
    let mut happened = vec![];
    let mut polled = socket_poll_fds(waits);
    if passed_on.is_empty() {
        poll_sockets(&mut polled, deadline)?;
    } else {
        for mut event in poll_both(wasi, &passed_on, waits, deadline)? {
            let n = u64::from_le_bytes([0, 1, 2, 3, 4, 5, 6, 7].map(|n| event[n]));
            if let Some((subscription, _)) = waits.get(n as usize) {
                event[..8].copy_from_slice(&subscription[..8]);
                happened.push(event);
            }
        }
        poll_sockets(&mut polled, Some(Instant::now()))?;
    }
    let (now, mut polled) = (Instant::now(), polled.iter());
    for (subscription, wait) in waits {
        let flags = match wait {
            Wait::Socket(..) | Wait::Stream(..) => {
                polled.next().map_or(PollFlags::empty(), PollFd::revents)
            }
            _ => PollFlags::empty(),
        };
        happened.extend(event(subscription, *wait, flags, now));
    }
    Ok(happened)
}

/// Returns a subscription's event, or `None` if the event has not occurred. `flags` is the result
/// of `poll` for the socket.
fn event(
    subscription: &Subscription,
    wait: Wait<'_>,
    flags: PollFlags,
    now: Instant,
) -> Option<Event> {
    let kind = subscription[8];
    let (errno, bytes, flags) = match wait {
        Wait::Until(Some(time)) if time <= now => (0, 0, 0),
        Wait::Error(errno) => (errno as u16, 0, 0),
        Wait::Socket(socket, _) if !flags.is_empty() => {
            let bytes = if kind == READ { socket.readable_bytes() } else { 1 };
            let closed = if kind == READ {
                bytes == 0
            } else {
                flags.intersects(PollFlags::ERR | PollFlags::HUP)
            };
            (0, bytes, if closed { HANGUP } else { 0 })
        }
        Wait::Stream(..) if !flags.is_empty() => (0, 1, 0),
        Wait::Until(_) | Wait::Socket(..) | Wait::Stream(..) | Wait::Wasi(_) => return None,
    };
    let mut event = [0; EVENT_BYTES];
    event[..8].copy_from_slice(&subscription[..8]);
    event[8..10].copy_from_slice(&errno.to_le_bytes());
    event[10] = kind;
    event[16..24].copy_from_slice(&bytes.to_le_bytes());
    event[24..26].copy_from_slice(&flags.to_le_bytes());
    Some(event)
}

/// Waits until a socket is ready or `deadline` is reached.
fn poll_sockets(sockets: &mut [PollFd<'_>], deadline: Option<Instant>) -> Result<(), Errno> {
    let timeout = deadline.map(|deadline| {
        let left = deadline.saturating_duration_since(Instant::now());
        Timespec { tv_sec: left.as_secs() as i64, tv_nsec: left.subsec_nanos().into() }
    });
    match rustix::event::poll(sockets, timeout.as_ref()) {
        // After an interruption, the caller checks the time again.
        Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
        Err(error) => Err(errno(error)),
    }
}

/// Waits until a socket or wasmtime-wasi is ready, or `deadline` is reached. Returns the events
/// from wasmtime-wasi.
fn poll_both(
    wasi: &mut WasiP1Ctx,
    passed_on: &[Subscription],
    waits: &[(Subscription, Wait<'_>)],
    deadline: Option<Instant>,
) -> Result<Vec<Event>, CallError> {
    let alarm = Arc::new(Alarm::new()?);
    let waker = Waker::from(alarm.clone());
    let mut polled = socket_poll_fds(waits);
    polled.push(PollFd::new(&alarm.0, PollFlags::IN));
    let mut wasi_poll = pin!(poll_wasi(wasi, passed_on));
    loop {
        // wasmtime-wasi must be polled first in each round, because it reads stdin only when asked.
        let poll_once = || wasi_poll.as_mut().poll(&mut Context::from_waker(&waker));
        if let Poll::Ready(events) = with_ambient_tokio_runtime(poll_once) {
            return events;
        }
        poll_sockets(&mut polled, deadline)?;
        let ready = polled.iter().rev().skip(1).any(|socket| !socket.revents().is_empty());
        if ready || deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            return Ok(vec![]);
        }
        alarm.reset();
    }
}

/// Wakes up `poll` when wasmtime-wasi has made progress.
struct Alarm(OwnedFd);

impl Alarm {
    fn new() -> Result<Self, Errno> {
        eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK).map(Self).map_err(errno)
    }

    /// Resets the alarm, so that the next `poll` waits again.
    fn reset(&self) {
        // Fails if the alarm has not gone off, which is fine.
        let _ = rustix::io::read(&self.0, &mut [0; 8]);
    }
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        // Fails only if the alarm has already gone off.
        let _ = rustix::io::write(&self.0, &1u64.to_ne_bytes());
    }
}

/// Returns the `poll` arguments for all sockets, in the order of their subscriptions.
fn socket_poll_fds<'g>(waits: &[(Subscription, Wait<'g>)]) -> Vec<PollFd<'g>> {
    let socket = |(_, wait): &(Subscription, Wait<'g>)| match *wait {
        Wait::Socket(socket, flags) => Some(PollFd::new(socket, flags)),
        Wait::Stream(stream, flags) => Some(PollFd::new(stream, flags)),
        _ => None,
    };
    waits.iter().filter_map(socket).collect()
}

/// Lets wasmtime-wasi wait for subscriptions, which must contain wasmtime-wasi's own descriptor
/// numbers. The call uses a separate memory buffer.
async fn poll_wasi(
    wasi: &mut WasiP1Ctx,
    subscriptions: &[Subscription],
) -> Result<Vec<Event>, CallError> {
    let (count, input) = (subscriptions.len(), subscriptions.len() * SUBSCRIPTION_BYTES);
    let mut room = AlignedMemory::new(input + count * EVENT_BYTES + 4);
    let memory = room.memory();
    memory[..input].copy_from_slice(subscriptions.as_flattened());
    let (events, to) = (input, input + count * EVENT_BYTES);
    let errno = theirs::poll_oneoff(
        wasi,
        &mut GuestMemory::Unshared(memory),
        0,
        events as i32,
        count as i32,
        to as i32,
    )
    .await?;
    if errno != 0 {
        return Err(CallError::Errno(errno));
    }
    let happened = Mem::new(memory).u32(to as u32)? as usize;
    let (events, _) = memory[events..to].as_chunks::<EVENT_BYTES>();
    Ok(events.iter().take(happened).copied().collect())
}

/// Returns the current value of a wasmtime-wasi clock, in nanoseconds.
fn now(wasi: &mut WasiP1Ctx, clock: u32) -> Result<u64, CallError> {
    let mut room = AlignedMemory::new(8);
    let memory = room.memory();
    let errno =
        theirs::clock_time_get(wasi, &mut GuestMemory::Unshared(memory), clock as i32, 0, 0)?;
    if errno != 0 {
        return Err(CallError::Errno(errno));
    }
    Ok(Mem::new(memory).u64(0)?)
}

/// Returns a copy of a subscription with its descriptor number translated for wasmtime-wasi.
fn translated(subscription: &Subscription, wait: Wait<'_>) -> Subscription {
    let mut subscription = *subscription;
    if let Wait::Wasi(number) = wait {
        subscription[16..20].copy_from_slice(&number.to_le_bytes());
    }
    subscription
}
