//! Waits for descriptors. Windows can wait only for sockets, so pipes are asked repeatedly.

use std::{os::windows::io::AsRawSocket as _, thread, time::Duration};

use windows_sys::Win32::Networking::WinSock as api;

use super::io::{Errno, Object, OwnedFd, Result, peek};
pub use super::types::Timespec;

pub const IS_PROMPT: bool = false;

const WAIT_MAX: Duration = Duration::from_millis(10);

bitflags::bitflags! {
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub struct PollFlags: i16 {
        const IN = api::POLLRDNORM;
        const OUT = api::POLLWRNORM;
        const ERR = api::POLLERR;
        const HUP = api::POLLHUP;
    }
}

pub struct PollFd<'f> {
    fd: &'f OwnedFd,
    wanted: PollFlags,
    found: PollFlags,
}

impl<'f> PollFd<'f> {
    pub fn new(fd: &'f OwnedFd, wanted: PollFlags) -> Self {
        Self { fd, wanted, found: PollFlags::empty() }
    }

    pub fn revents(&self) -> PollFlags {
        self.found
    }
}

/// Fails with [`Errno::INTR`] after a short time, so that the caller can look for signals.
pub fn poll(fds: &mut [PollFd<'_>], timeout: Option<&Timespec>) -> Result<usize> {
    let timeout =
        timeout.and_then(|timeout| Duration::try_from(*timeout).ok()).unwrap_or(Duration::MAX);
    let mut wait = timeout.min(WAIT_MAX);
    let mut sockets = Vec::new();
    let mut owners = Vec::new();
    for entry in fds.iter_mut() {
        let socket = match entry.fd.object() {
            Object::Listener(socket) => socket.as_raw_socket(),
            Object::Connection(socket) => socket.as_raw_socket(),
            Object::Pipe(pipe) if entry.wanted == PollFlags::IN && peek(pipe) == Some(0) => {
                continue;
            }
            _ => {
                entry.found = entry.wanted;
                wait = Duration::ZERO;
                continue;
            }
        };
        sockets.push(api::WSAPOLLFD { fd: socket as _, events: entry.wanted.bits(), revents: 0 });
        owners.push(entry);
    }
    if sockets.is_empty() {
        thread::sleep(wait)
    } else {
        crate::windows::ipc::poll(&mut sockets, Some(wait))?
    }
    for (entry, socket) in owners.into_iter().zip(sockets) {
        entry.found = PollFlags::from_bits_truncate(socket.revents);
    }
    match fds.iter().filter(|entry| !entry.found.is_empty()).count() {
        0 if wait < timeout => Err(Errno::INTR),
        count => Ok(count),
    }
}
