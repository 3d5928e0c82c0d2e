//! A pipe, terminal or other host file that a program reads or writes sequentially.
//!
//! wasmtime-wasi cannot be used for these, because it does not report closed pipes and can read
//! only seekable files.

use std::{
    io::{IoSlice, IsTerminal as _},
    os::fd::{AsFd, BorrowedFd, OwnedFd},
};

use rustix::io::{read, retry_on_intr, writev};

use super::{
    Errno,
    socket::{buffers, errno},
};
use crate::build::Mem;

/// The WASI file type `filetype::character_device`. Programs treat a file of this type as a
/// terminal.
const CHARACTER_DEVICE: u8 = 2;

/// The rights to read, to write, to get attributes and to poll.
const RIGHTS: u64 = 1 << 1 | 1 << 6 | 1 << 21 | 1 << 27;

#[derive(Debug)]
pub(super) struct Stream(pub(super) OwnedFd);

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl Stream {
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
        let bytes = retry_on_intr(|| read(&self.0, &mut *buffer)).map_err(errno)?;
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
        let bytes = retry_on_intr(|| writev(&self.0, &slices)).map_err(errno)?;
        memory.put_u32(to, bytes as u32)
    }

    /// `fd_fdstat_get`: reports the type and the rights.
    pub(super) fn status(&self, memory: &mut Mem<'_>, to: u32) -> Result<(), Errno> {
        let mut bytes = [0; 24];
        bytes[0] = self.file_type();
        bytes[8..16].copy_from_slice(&RIGHTS.to_le_bytes());
        memory.put(to, &bytes)
    }

    /// `fd_filestat_get`: reports only the type.
    pub(super) fn attributes(&self, memory: &mut Mem<'_>, to: u32) -> Result<(), Errno> {
        let mut bytes = [0; 64];
        bytes[16] = self.file_type();
        memory.put(to, &bytes)
    }

    fn file_type(&self) -> u8 {
        if self.0.is_terminal() { CHARACTER_DEVICE } else { 0 }
    }
}
