//! The listening sockets that a user grants, and the connections that they accept.
//!
//! In WASI preview 1, a program cannot create a socket, so it has no outgoing connections and no
//! datagrams.
//!
//! Listeners come first, in the order in which they are granted, and are numbered from 3.
//! `LISTEN_FDS` implies these numbers (a systemd convention that wasmtime's `--tcplisten` follows),
//! and servers for preview 1 hard-code them. Directories come next.
//!
//! A libc finds the directories by calling `fd_prestat_get` for 3, 4 and so on, until the result is
//! `EBADF`. An `EBADF` for a listener would hide all directories that follow. Any other error makes
//! wasi-libc exit. A listener is therefore reported as preopened, but with a non-directory tag.
//! wasi-libc and Go skip such a descriptor. Zig ignores the tag and sees an empty name.

use std::{
    io,
    net::{SocketAddr, TcpListener},
};

use platform::posix::{
    event::PollFlags,
    io::{Errno, Result},
    net::{Shutdown, accept, receive, send, shutdown},
};

use super::{
    Call, Guest,
    descriptors::{Descriptor, Rights, Role},
};

/// The WASI flag `fdflags::nonblock`.
const NONBLOCK: u32 = 4;

/// Values of the WASI type `riflags`.
const PEEK: u32 = 1;
const WAITALL: u32 = 2;

/// A listening TCP socket for a program.
#[derive(Debug)]
pub(crate) struct Listener {
    pub(crate) socket: TcpListener,
    /// The address, with the port that the system chose.
    pub(crate) address: SocketAddr,
}

#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address}")]
pub struct ListenError {
    pub address: SocketAddr,
    #[source]
    pub source: io::Error,
}

impl Listener {
    /// Listens on an address. With port 0, the system chooses a free port.
    ///
    /// # Errors
    ///
    /// Fails if the port is in use or reserved, or if the address does not belong to this machine.
    pub(crate) fn bind(address: SocketAddr) -> std::result::Result<Self, ListenError> {
        let listen = || {
            let socket = TcpListener::bind(address)?;
            let address = socket.local_addr()?;
            Ok(Self { socket, address })
        };
        listen().map_err(|source| ListenError { address, source })
    }
}

/// Returns the environment variables that describe the listeners: a count, and a name for each
/// listener. The name contains the port, because a program cannot query the address of a socket in
/// preview 1.
pub(crate) fn listen_variables(listeners: &[Listener]) -> Vec<(String, String)> {
    if listeners.is_empty() {
        return vec![];
    }
    let names: Vec<_> =
        listeners.iter().map(|listener| format!("tcp-{}", listener.address.port())).collect();
    vec![
        ("LISTEN_FDS".into(), listeners.len().to_string()),
        ("LISTEN_FDNAMES".into(), names.join(":")),
    ]
}

impl Guest {
    fn socket(&self, fd: u32) -> Result<&Descriptor> {
        Some(self.descriptors.get(fd)?)
            .filter(|descriptor| descriptor.is_socket())
            .ok_or(Errno::NOTSOCK)
    }
}

impl Call<'_> {
    pub(super) fn sock_accept(&mut self, fd: u32, flags: u32, to: u32) -> Result<()> {
        if let Some(refused) = self.guest.refused.take() {
            refused();
        }
        let listener = self.guest.socket(fd)?;
        // A connection must stay in the queue if the program cannot learn its number.
        self.memory.slice(to, 4)?;
        let number = self.guest.descriptors.lowest_free(0)?;
        if flags & !NONBLOCK != 0 {
            return Err(Errno::INVAL);
        }
        if listener.role == Role::Listener {
            self.guest.wait_for(listener, PollFlags::IN)?;
        }
        let fd = accept(&listener.fd, flags == NONBLOCK)?;
        self.guest.descriptors.set(number, Descriptor::new(fd, Role::Connection, Rights::BOTH))?;
        self.memory.put_u32(to, number)
    }

    pub(super) fn sock_recv(
        &mut self,
        fd: u32,
        vectors: u32,
        count: u32,
        flags: u32,
        to: u32,
        out_flags: u32,
    ) -> Result<()> {
        // A stream never truncates a message, so no flag is set.
        self.memory.put(out_flags, &[0, 0])?;
        self.receive(fd, vectors, count, flags, to)
    }

    pub(super) fn receive(
        &mut self,
        fd: u32,
        vectors: u32,
        count: u32,
        flags: u32,
        to: u32,
    ) -> Result<()> {
        let socket = self.guest.socket(fd)?;
        if flags & !(PEEK | WAITALL) != 0 {
            return Err(Errno::INVAL);
        }

        self.guest.wait_for(socket, PollFlags::IN)?;
        self.memory.fill(vectors, count, to, |buffers| match buffers {
            [] => Ok(0),
            _ => receive(&socket.fd, buffers, flags & PEEK != 0, flags & WAITALL != 0),
        })
    }

    pub(super) fn sock_send(
        &mut self,
        fd: u32,
        vectors: u32,
        count: u32,
        flags: u32,
        to: u32,
    ) -> Result<()> {
        let socket = self.guest.socket(fd)?;
        // The standard has a flags parameter, but defines no values for it.
        if flags != 0 {
            return Err(Errno::INVAL);
        }
        // If the peer is gone, the program gets an error instead of a signal, which Rust ignores.
        self.memory.drain(vectors, count, to, |buffers| send(&socket.fd, buffers))
    }

    pub(super) fn sock_shutdown(&mut self, fd: u32, how: u32) -> Result<()> {
        let socket = self.guest.socket(fd)?;
        let how = match how {
            1 => Shutdown::Read,
            2 => Shutdown::Write,
            3 => Shutdown::Both,
            _ => return Err(Errno::INVAL),
        };
        shutdown(&socket.fd, how)
    }
}
