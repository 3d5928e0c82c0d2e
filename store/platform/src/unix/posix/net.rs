//! Connections to a listener.

use std::{
    io::{IoSlice, IoSliceMut},
    os::fd::OwnedFd,
};

pub use rustix::net::{Shutdown, shutdown};
use rustix::{
    io::{self, Result, retry_on_intr},
    net::{self, RecvFlags, SendFlags},
};

pub fn accept(listener: &OwnedFd, is_nonblocking: bool) -> Result<OwnedFd> {
    let fd = retry_on_intr(|| net::accept(listener))?;
    io::fcntl_setfd(&fd, io::FdFlags::CLOEXEC)?;
    io::ioctl_fionbio(&fd, is_nonblocking)?;
    // Without this option, every other small write would wait for the peer's acknowledgement.
    // Programs cannot set it themselves in preview 1. Setting it fails only if the peer is
    // gone, which a later call will report.
    let _ = net::sockopt::set_tcp_nodelay(&fd, true);
    Ok(fd)
}

pub fn receive(fd: &OwnedFd, to: &mut [IoSliceMut<'_>], peeks: bool, fills: bool) -> Result<usize> {
    let mut how = RecvFlags::empty();
    how.set(RecvFlags::PEEK, peeks);
    how.set(RecvFlags::WAITALL, fills);
    Ok(retry_on_intr(|| net::recvmsg(fd, to, &mut Default::default(), how))?.bytes)
}

pub fn send(fd: &OwnedFd, from: &[IoSlice<'_>]) -> Result<usize> {
    retry_on_intr(|| net::sendmsg(fd, from, &mut Default::default(), SendFlags::empty()))
}
