//! A program's socket: a listener, or a connection that a listener has accepted.
//!
//! Each is backed by a host socket. It blocks unless the program has made it non-blocking. Errors
//! from the host are propagated to the program.

use std::{
    io::IoSlice,
    os::fd::{AsFd, BorrowedFd, OwnedFd},
};

use rustix::{
    fs::{OFlags, fcntl_getfl},
    io::{Errno as Os, ioctl_fionbio, ioctl_fionread, retry_on_intr},
    net::{
        RecvFlags, SendAncillaryBuffer, SendFlags, Shutdown, SocketFlags, accept_with, recv,
        sendmsg, shutdown, sockopt::set_tcp_nodelay,
    },
};

use super::{Errno, memory::Mem};

/// Maximum number of buffers in one vectored read or write, like `IOV_MAX`.
const VECTORS_MAX: u32 = 1024;

/// The WASI file type `filetype::socket_stream`.
const SOCKET_STREAM: u8 = 6;

/// The WASI flag `fdflags::nonblock`.
const NONBLOCK: u32 = 4;

/// Values of the WASI type `riflags`.
const PEEK: u32 = 1;
const WAITALL: u32 = 2;

/// Rights of every socket: to set flags, to get attributes and to poll.
const RIGHTS: u64 = 1 << 3 | 1 << 21 | 1 << 27;
/// Rights of a listener, which can also accept connections. `fd_read` is included because wasi-libc
/// needs the right to read or write to determine the access mode.
const RIGHTS_OF_LISTENER: u64 = RIGHTS | 1 << 1 | 1 << 29;
/// Rights of a connection, which can also be read, written to and shut down.
const RIGHTS_OF_CONNECTION: u64 = RIGHTS | 1 << 1 | 1 << 6 | 1 << 28;

/// A listener or a connection.
#[derive(Debug)]
pub(super) struct Socket {
    fd: OwnedFd,
    is_listener: bool,
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

impl Socket {
    pub(super) fn listener(fd: OwnedFd) -> Self {
        Self { fd, is_listener: true }
    }

    /// `sock_accept`: returns the next connection, with the given `fdflags`.
    pub(super) fn accept(&self, flags: u32) -> Result<Self, Errno> {
        let flags = match flags {
            0 => SocketFlags::CLOEXEC,
            NONBLOCK => SocketFlags::CLOEXEC | SocketFlags::NONBLOCK,
            _ => return Err(Errno::Inval),
        };
        let fd = retry_on_intr(|| accept_with(&self.fd, flags)).map_err(errno)?;
        // Without this option, every other small write would wait for the peer's acknowledgement.
        // Programs cannot set it themselves in preview 1. Setting it fails only if the peer is
        // gone, which a later call will report.
        let _ = set_tcp_nodelay(&fd, true);
        Ok(Self { fd, is_listener: false })
    }

    /// `fd_read` and `sock_recv`: receives data and stores the byte count at `to`.
    pub(super) fn receive(
        &self,
        memory: &mut Mem<'_>,
        vectors: u32,
        count: u32,
        flags: u32,
        to: u32,
    ) -> Result<(), Errno> {
        if flags & !(PEEK | WAITALL) != 0 {
            return Err(Errno::Inval);
        }
        let (peek, all) = (flags & PEEK != 0, flags & WAITALL != 0);
        let mut recv_flags = RecvFlags::empty();
        recv_flags.set(RecvFlags::PEEK, peek);
        recv_flags.set(RecvFlags::WAITALL, all);
        memory.slice(to, 4)?;
        let mut received = 0;
        for (at, len) in buffers(memory, vectors, count)? {
            // Once some bytes have been received, read only the data that has already arrived.
            recv_flags.set(RecvFlags::DONTWAIT, received > 0 && !all);
            let buffer = memory.slice_mut(at, len)?;
            match retry_on_intr(|| recv(&self.fd, &mut *buffer, recv_flags)) {
                Ok((_, bytes)) => {
                    received += bytes as u32;
                    // With `peek`, another `recv` would return the same bytes again.
                    if peek || bytes < len as usize {
                        break;
                    }
                }
                Err(_) if received > 0 => break,
                Err(error) => return Err(self::errno(error)),
            }
        }
        memory.put_u32(to, received)
    }

    /// `fd_write` and `sock_send`: sends data and stores the byte count at `to`.
    pub(super) fn send(
        &self,
        memory: &mut Mem<'_>,
        vectors: u32,
        count: u32,
        flags: u32,
        to: u32,
    ) -> Result<(), Errno> {
        // The standard has a flags parameter, but defines no values for it.
        if flags != 0 {
            return Err(Errno::Inval);
        }
        memory.slice(to, 4)?;
        let buffers = buffers(memory, vectors, count)?;
        let slices: Result<Vec<_>, _> =
            buffers.into_iter().map(|(at, len)| memory.slice(at, len).map(IoSlice::new)).collect();
        let slices = slices?;
        let mut control = SendAncillaryBuffer::default();
        // If the peer is gone, the program gets an error. Without this flag, a signal would kill
        // the whole process.
        let mut send = || sendmsg(&self.fd, &slices, &mut control, SendFlags::NOSIGNAL);
        let sent = retry_on_intr(&mut send).map_err(errno)?;
        memory.put_u32(to, sent as u32)
    }

    /// `sock_shutdown`: `how` contains `sdflags`.
    pub(super) fn shutdown(&self, how: u32) -> Result<(), Errno> {
        let how = match how {
            1 => Shutdown::Read,
            2 => Shutdown::Write,
            3 => Shutdown::Both,
            _ => return Err(Errno::Inval),
        };
        shutdown(&self.fd, how).map_err(errno)
    }

    /// `fd_fdstat_get`: reports the socket's type, flags and rights.
    pub(super) fn status(&self, memory: &mut Mem<'_>, to: u32) -> Result<(), Errno> {
        let flags = fcntl_getfl(&self.fd).map_err(errno)?;
        let rights = if self.is_listener { RIGHTS_OF_LISTENER } else { RIGHTS_OF_CONNECTION };
        let mut bytes = [0; 24];
        bytes[0] = SOCKET_STREAM;
        bytes[2] = if flags.contains(OFlags::NONBLOCK) { NONBLOCK as u8 } else { 0 };
        bytes[8..16].copy_from_slice(&rights.to_le_bytes());
        // The second set of rights applies to descriptors that are created from this one. For a
        // listener, these are its connections.
        bytes[16..24].copy_from_slice(&RIGHTS_OF_CONNECTION.to_le_bytes());
        memory.put(to, &bytes)
    }

    /// `fd_fdstat_set_flags`: only the blocking mode can be changed.
    pub(super) fn set_flags(&self, flags: u32) -> Result<(), Errno> {
        if flags & !NONBLOCK != 0 {
            return Err(Errno::Inval);
        }
        ioctl_fionbio(&self.fd, flags != 0).map_err(errno)
    }

    /// `fd_filestat_get`: reports a socket, without any other attributes.
    pub(super) fn attributes(&self, memory: &mut Mem<'_>, to: u32) -> Result<(), Errno> {
        let mut bytes = [0; 64];
        bytes[16] = SOCKET_STREAM;
        memory.put(to, &bytes)
    }

    /// `fd_prestat_get`: reports a listener as preopened, but not as a directory.
    pub(super) fn preopened(&self, memory: &mut Mem<'_>, to: u32) -> Result<(), Errno> {
        const NO_DIRECTORY: u8 = 1;
        if !self.is_listener {
            return Err(Errno::Badf);
        }
        memory.put(to, &[NO_DIRECTORY, 0, 0, 0, 0, 0, 0, 0])
    }

    /// `fd_prestat_dir_name`: the name of a listener is empty.
    pub(super) fn preopened_name(&self) -> Result<(), Errno> {
        if self.is_listener { Ok(()) } else { Err(Errno::Notdir) }
    }

    /// Returns the number of bytes that can be read without blocking. For a listener, the result is
    /// 1, because a pending connection counts as one byte.
    pub(super) fn readable_bytes(&self) -> u64 {
        if self.is_listener { 1 } else { ioctl_fionread(&self.fd).unwrap_or(0) }
    }
}

/// Returns the address and length of each non-empty buffer. Fails if a buffer is out of
/// bounds.
pub(super) fn buffers(
    memory: &Mem<'_>,
    vectors: u32,
    count: u32,
) -> Result<Vec<(u32, u32)>, Errno> {
    if count > VECTORS_MAX {
        return Err(Errno::Inval);
    }
    let (mut buffers, mut total) = (vec![], 0u32);
    for n in 0..count {
        let (at, len) = memory.vector(vectors, n)?;
        memory.slice(at, len)?;
        total = total.checked_add(len).ok_or(Errno::Inval)?;
        if len > 0 {
            buffers.push((at, len));
        }
    }
    Ok(buffers)
}

/// Converts a host error to a preview 1 error.
pub(super) fn errno(error: Os) -> Errno {
    match error {
        Os::AGAIN => Errno::Again,
        Os::BADF => Errno::Badf,
        Os::CONNABORTED => Errno::Connaborted,
        Os::CONNRESET => Errno::Connreset,
        Os::HOSTUNREACH => Errno::Hostunreach,
        Os::INTR => Errno::Intr,
        Os::INVAL => Errno::Inval,
        Os::MFILE => Errno::Mfile,
        Os::NETDOWN => Errno::Netdown,
        Os::NETUNREACH => Errno::Netunreach,
        Os::NFILE => Errno::Nfile,
        Os::NOBUFS => Errno::Nobufs,
        Os::NOMEM => Errno::Nomem,
        Os::NOSPC => Errno::Nospc,
        Os::NOTCONN => Errno::Notconn,
        Os::NOTSUP => Errno::Notsup,
        Os::PERM => Errno::Perm,
        Os::PIPE => Errno::Pipe,
        Os::TIMEDOUT => Errno::Timedout,
        _ => Errno::Io,
    }
}
