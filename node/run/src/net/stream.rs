//! A pipe, terminal or other host file that a program reads or writes sequentially.
//!
//! wasmtime-wasi cannot be used for these, because it does not report closed pipes and can read
//! only seekable files.

use std::{
    fs::File,
    io::{self, IoSlice, IsTerminal as _},
    os::fd::{AsFd, BorrowedFd, OwnedFd},
};

use rustix::{
    fs::{Stat, fstat},
    io::{read, retry_on_intr, writev},
};

use super::{
    Errno,
    memory::Mem,
    socket::{buffers, errno},
};

/// The WASI file type `filetype::character_device`. Programs treat a file of this type as a
/// terminal.
const CHARACTER_DEVICE: u8 = 2;

/// The rights to read, to write, to get attributes and to poll.
const RIGHTS: u64 = 1 << 1 | 1 << 6 | 1 << 21 | 1 << 27;

const NULL: &str = "/dev/null";

#[derive(Debug)]
pub(super) struct Stream {
    fd: OwnedFd,
    /// `true` if the stream poses as a preopened directory with the name [`NULL`]. A libc opens that
    /// path as `.` in this directory. Preopening `/dev` would hide the relative path `dev`.
    is_preopened: bool,
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

impl Stream {
    pub(super) fn new(fd: OwnedFd) -> Self {
        Self { fd, is_preopened: false }
    }

    pub(super) fn null(is_preopened: bool) -> io::Result<Self> {
        Ok(Self { fd: File::options().read(true).write(true).open(NULL)?.into(), is_preopened })
    }

    /// `fd_prestat_get`: reports a directory, and the length of its name.
    pub(super) fn preopened(&self, memory: &mut Mem<'_>, to: u32) -> Result<(), Errno> {
        if !self.is_preopened {
            return Err(Errno::Badf);
        }
        memory.put_u64(to, (NULL.len() as u64) << 32)
    }

    /// `fd_prestat_dir_name`: reports the name [`NULL`].
    pub(super) fn name(&self, memory: &mut Mem<'_>, to: u32, len: u32) -> Result<(), Errno> {
        match self.is_preopened {
            false => Err(Errno::Notdir),
            true if (len as usize) < NULL.len() => Err(Errno::Nametoolong),
            true => memory.put(to, NULL.as_bytes()),
        }
    }

    /// Checks that a path names the preopened stream itself.
    pub(super) fn find(&self, memory: &Mem<'_>, path: u32, len: u32) -> Result<(), Errno> {
        if self.is_preopened && memory.slice(path, len)? == b"." {
            Ok(())
        } else {
            Err(Errno::Notdir)
        }
    }

    /// `fd_read`: fills only the first buffer, because a second read could block.
    pub(super) fn read(
        &self,
        memory: &mut Mem<'_>,
        vectors: u32,
        count: u32,
        to: u32,
    ) -> Result<(), Errno> {
        memory.slice(to, 4)?;
        let (at, len) = buffers(memory, vectors, count)?.first().copied().unwrap_or_default();
        let buffer = memory.slice_mut(at, len)?;
        let bytes = retry_on_intr(|| read(&self.fd, &mut *buffer)).map_err(errno)?;
        memory.put_u32(to, bytes as u32)
    }

    /// `fd_write`: writes data and stores the byte count at `to`.
    pub(super) fn write(
        &self,
        memory: &mut Mem<'_>,
        vectors: u32,
        count: u32,
        to: u32,
    ) -> Result<(), Errno> {
        memory.slice(to, 4)?;
        let buffers = buffers(memory, vectors, count)?.into_iter();
        let slices = buffers.map(|(at, len)| memory.slice(at, len).map(IoSlice::new));
        let slices = slices.collect::<Result<Vec<_>, _>>()?;
        let bytes = retry_on_intr(|| writev(&self.fd, &slices)).map_err(errno)?;
        memory.put_u32(to, bytes as u32)
    }

    /// `fd_fdstat_get`: reports the type and the rights.
    pub(super) fn status(&self, memory: &mut Mem<'_>, to: u32) -> Result<(), Errno> {
        let mut bytes = [0; 24];
        bytes[0] = self.file_type();
        bytes[8..16].copy_from_slice(&RIGHTS.to_le_bytes());
        memory.put(to, &bytes)
    }

    /// `fd_filestat_get`: reports only the type and the identity.
    pub(super) fn attributes(&self, memory: &mut Mem<'_>, to: u32) -> Result<(), Errno> {
        let mut bytes = [0; 64];
        bytes[16] = self.file_type();
        set_identity(&mut bytes, fstat(&self.fd))?;
        memory.put(to, &bytes)
    }

    fn file_type(&self) -> u8 {
        if self.fd.is_terminal() { CHARACTER_DEVICE } else { 0 }
    }
}

/// Sets the device and the inode in a `filestat`. Programs such as `diff` do not read two files that
/// agree in both.
pub(super) fn set_identity(
    filestat: &mut [u8],
    host: rustix::io::Result<Stat>,
) -> Result<(), Errno> {
    let host = host.map_err(errno)?;
    filestat[..8].copy_from_slice(&host.st_dev.to_le_bytes());
    filestat[8..16].copy_from_slice(&host.st_ino.to_le_bytes());
    Ok(())
}
