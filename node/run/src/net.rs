//! Network access for a core module: listening sockets that its user grants, and the connections
//! that they accept.
//!
//! ```text
//! --net ─▶ Listener ─▶ descriptors.rs   0 1 2 │ listeners │ directories │ opened files, connections
//! guest ─▶ calls.rs ─ descriptor ─┬▶ socket.rs      sockets on the host
//!                                 ├▶ stream.rs      stdout, stderr and pipes
//!                                 └▶ wasmtime-wasi  everything else, with separate numbers
//!          poll.rs                  waits for all of them
//!          paths.rs                 checks the paths of installed programs
//!          locks.rs                 respects the file locks of native programs
//! ```
//!
//! In WASI preview 1, a program cannot create a socket. It can only accept connections on a socket
//! that is open at startup, and then use those connections. Outgoing connections and datagrams are
//! therefore unavailable.
//!
//! The preview 1 implementation in wasmtime-wasi does not support sockets. This module adds them on
//! top of wasmtime-wasi.
//!
//! # Descriptor numbers
//!
//! Listeners come first, in the order in which they are granted, and are numbered from 3.
//! `LISTEN_FDS` implies these numbers (a systemd convention that wasmtime's `--tcplisten` follows),
//! and servers for preview 1 hard-code them. Directories come next.
//!
//! A libc finds the directories by calling `fd_prestat_get` for 3, 4 and so on, until the result is
//! `EBADF`. An `EBADF` for a listener would hide all directories that follow. Any other error makes
//! wasi-libc exit. A listener is therefore reported as preopened, but with a non-directory tag.
//! wasi-libc and Go skip such a descriptor. Zig ignores the tag and sees an empty name.
//!
//! wasmtime-wasi assigns its numbers without knowing about sockets. The guest therefore has its own
//! descriptor numbers, which are translated in each call. A new descriptor gets the lowest free
//! number.

mod calls;
mod descriptors;
mod locks;
mod memory;
pub(super) mod paths;
mod poll;
mod socket;
mod stream;

use std::{
    io,
    net::{SocketAddr, TcpListener},
    path::PathBuf,
};

use exec::Limiter;
use sandbox::{errno::Errno, wasi::MODULE};
use wasmtime::Linker;
use wasmtime_wasi::{I32Exit, p1::WasiP1Ctx};

use descriptors::{Descriptor, Descriptors};
use stream::Stream;

/// A listening TCP socket for a program.
#[derive(Debug)]
pub(super) struct Listener {
    pub(super) socket: TcpListener,
    /// The address, with the port that the system chose.
    pub(super) address: SocketAddr,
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
    pub(super) fn bind(address: SocketAddr) -> Result<Self, ListenError> {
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
pub(super) fn listen_variables(listeners: &[Listener]) -> Vec<(String, String)> {
    if listeners.is_empty() {
        return vec![];
    }
    let names: Vec<_> = listeners.iter().map(|l| format!("tcp-{}", l.address.port())).collect();
    vec![
        ("LISTEN_FDS".into(), listeners.len().to_string()),
        ("LISTEN_FDNAMES".into(), names.join(":")),
    ]
}

/// The state of a running program.
pub(super) struct Guest {
    pub(super) limiter: Limiter,
    wasi: WasiP1Ctx,
    descriptors: Descriptors,
    opened: locks::Opened,
    locks: locks::Locks,
    /// Called once if the program tries to accept a connection but has no listener.
    refused: Option<Box<dyn FnOnce() + Send>>,
}

impl Guest {
    /// Creates a program's state. The program gets descriptors for the first `directories.len()`
    /// preopened directories in `wasi`. `directories` contains their paths.
    pub(super) fn new(
        limiter: Limiter,
        wasi: WasiP1Ctx,
        listeners: Vec<Listener>,
        directories: Vec<PathBuf>,
        refused: impl FnOnce() + Send + 'static,
    ) -> io::Result<Self> {
        let refused = listeners.is_empty().then(|| Box::new(refused) as _);
        let sockets = listeners.into_iter().map(|listener| listener.socket.into());
        let mut descriptors = Descriptors::new(sockets, directories.len());
        for (number, fd) in [(1, rustix::stdio::stdout()), (2, rustix::stdio::stderr())] {
            descriptors.open(number, Descriptor::Stream(Stream::new(fd.try_clone_to_owned()?)));
        }
        Ok(Self {
            limiter,
            wasi,
            descriptors,
            opened: (3..).zip(directories).collect(),
            locks: locks::Locks::new(),
            refused,
        })
    }

    /// Returns `true` if a host path leads into a directory that the program has open.
    fn is_granted(&self, path: &std::path::Path) -> bool {
        let mut open = self.opened.values().flat_map(|it| it.canonicalize());
        path.canonicalize().is_ok_and(|path| open.any(|it| path.starts_with(it)))
    }

    /// Adds `/dev/null` after the directories.
    pub(super) fn with_null(mut self) -> io::Result<Self> {
        let number = self.descriptors.lowest_free().map_err(|_| rustix::io::Errno::MFILE)?;
        self.descriptors.open(number, Descriptor::Stream(Stream::null(true)?));
        Ok(self)
    }
}

/// Defines the functions that a program may import: those in [`calls`], and the rest from
/// wasmtime-wasi.
pub(super) fn define(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    wasmtime_wasi::p1::add_to_linker_sync(linker, |guest| &mut guest.wasi)?;
    linker.allow_shadowing(true);
    // wasmtime-wasi refuses exit codes above 125.
    let exit = |code: i32| -> wasmtime::Result<()> { Err(I32Exit(code).into()) };
    linker.func_wrap(MODULE, "proc_exit", exit)?;
    calls::define(linker)
}
