//! A program's descriptor table. Each number refers to a socket, a stream or a descriptor
//! in wasmtime-wasi.

use std::os::fd::OwnedFd;

use super::{Errno, socket::Socket, stream::Stream};

/// Maximum number of open descriptors.
const DESCRIPTORS_MAX: usize = 65_536;

/// An open descriptor.
#[derive(Debug)]
pub(super) enum Descriptor {
    Socket(Socket),
    Stream(Stream),
    /// The number of a descriptor that wasmtime-wasi manages.
    Wasi(u32),
}

/// All of a program's descriptors, indexed by number.
#[derive(Debug)]
pub(super) struct Descriptors(Vec<Option<Descriptor>>);

impl Descriptors {
    /// Opens stdio, then the listeners, then the directories. In wasmtime-wasi, the directories are
    /// numbered from 3.
    pub(super) fn new(listeners: impl Iterator<Item = OwnedFd>, directories: usize) -> Self {
        let stdio = (0..3).map(Descriptor::Wasi);
        let listeners = listeners.map(|fd| Descriptor::Socket(Socket::listener(fd)));
        let directories = (3..).map(Descriptor::Wasi).take(directories);
        Self(stdio.chain(listeners).chain(directories).map(Some).collect())
    }

    pub(super) fn get(&self, fd: u32) -> Result<&Descriptor, Errno> {
        self.0.get(fd as usize).and_then(Option::as_ref).ok_or(Errno::Badf)
    }

    /// Returns the lowest free number, for [`Descriptors::open`].
    pub(super) fn lowest_free(&self) -> Result<u32, Errno> {
        let free = self.0.iter().position(Option::is_none).unwrap_or(self.0.len());
        if free < DESCRIPTORS_MAX { Ok(free as u32) } else { Err(Errno::Mfile) }
    }

    /// Assigns the number `fd` to a descriptor. The number must be in use, or come from
    /// [`Descriptors::lowest_free`].
    pub(super) fn open(&mut self, fd: u32, descriptor: Descriptor) {
        if fd as usize == self.0.len() {
            self.0.push(None);
        }
        self.0[fd as usize] = Some(descriptor);
    }

    /// Frees a number, and returns its descriptor.
    pub(super) fn close(&mut self, fd: u32) -> Result<Descriptor, Errno> {
        self.0.get_mut(fd as usize).and_then(Option::take).ok_or(Errno::Badf)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listeners_come_between_stdio_and_directories() {
        let socket = || std::net::TcpListener::bind("127.0.0.1:0").expect("a free port").into();
        let mut descriptors = Descriptors::new([socket(), socket()].into_iter(), 2);
        let theirs = |d: &Descriptors, fd| match d.get(fd) {
            Ok(Descriptor::Wasi(number)) => Some(*number),
            Ok(_) => None,
            Err(errno) => panic!("{fd}: {errno:?}"),
        };
        let all: Vec<_> = (0..7).map(|fd| theirs(&descriptors, fd)).collect();
        assert_eq!(all, [Some(0), Some(1), Some(2), None, None, Some(3), Some(4)]);
        assert_eq!(descriptors.get(7).err(), Some(Errno::Badf));

        // The lowest number is reused first.
        assert_eq!(descriptors.lowest_free(), Ok(7));
        assert!(matches!(descriptors.close(3), Ok(Descriptor::Socket(_))));
        assert_eq!(descriptors.close(3).err(), Some(Errno::Badf));
        assert_eq!(descriptors.lowest_free(), Ok(3));
        descriptors.open(3, Descriptor::Wasi(9));
        assert_eq!(theirs(&descriptors, 3), Some(9));
        assert_eq!(descriptors.lowest_free(), Ok(7));
    }

    #[test]
    fn full_table_has_no_free_number() {
        let mut descriptors = Descriptors::new([].into_iter(), DESCRIPTORS_MAX - 4);
        let last = descriptors.lowest_free().expect("one is left");
        descriptors.open(last, Descriptor::Wasi(0));
        assert_eq!(descriptors.lowest_free(), Err(Errno::Mfile));
    }
}
