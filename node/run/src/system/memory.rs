//! The memory of a program that is not a build.

use std::{
    io::{IoSlice, IoSliceMut},
    ops::Range,
    path::PathBuf,
};

use platform::posix::io::{Errno, Result};

use crate::resolve::PATH_BYTES_MAX;

/// Maximum number of buffers in one vectored read or write, like `IOV_MAX`.
const VECTORS_MAX: u32 = 1024;

/// Out-of-bounds access fails with [`Errno::FAULT`].
pub(super) struct Memory<'m>(pub(super) &'m mut [u8]);

fn range(at: u32, len: u32) -> Range<usize> {
    at as usize..at as usize + len as usize
}

impl Memory<'_> {
    pub(super) fn slice(&self, at: u32, len: u32) -> Result<&[u8]> {
        self.0.get(range(at, len)).ok_or(Errno::FAULT)
    }

    pub(super) fn slice_mut(&mut self, at: u32, len: u32) -> Result<&mut [u8]> {
        self.0.get_mut(range(at, len)).ok_or(Errno::FAULT)
    }

    /// Returns a copy, because another process can change memory that maps a file.
    pub(super) fn path(&self, at: u32, len: u32) -> Result<PathBuf> {
        if len as usize > PATH_BYTES_MAX {
            return Err(Errno::NAMETOOLONG);
        }
        platform::paths::from_program(self.slice(at, len)?).ok_or(Errno::INVAL)
    }

    pub(super) fn words<const N: usize>(&self, at: u32) -> Result<[u64; N]> {
        let (words, _) = self.slice(at, 8 * N as u32)?.as_chunks();
        Ok(std::array::from_fn(|n| u64::from_le_bytes(words[n])))
    }

    pub(super) fn put(&mut self, at: u32, bytes: &[u8]) -> Result<()> {
        self.slice_mut(at, bytes.len() as u32).map(|to| to.copy_from_slice(bytes))
    }

    pub(super) fn put_u32(&mut self, at: u32, value: u32) -> Result<()> {
        self.put(at, &value.to_le_bytes())
    }

    pub(super) fn put_words<const N: usize>(&mut self, at: u32, words: [u64; N]) -> Result<()> {
        self.put(at, words.map(u64::to_le_bytes).as_flattened())
    }

    /// Returns the buffers that are not empty. Also checks `to`, so that no count gets lost.
    fn buffers(&self, vectors: u32, count: u32, to: u32) -> Result<Vec<Range<usize>>> {
        if count > VECTORS_MAX {
            return Err(Errno::INVAL);
        }
        self.slice(to, 4)?;
        let pairs =
            self.slice(vectors, 8 * count)?.as_chunks().0.iter().copied().map(u64::from_le_bytes);
        pairs
            .map(|pair| range(pair as u32, (pair >> 32) as u32))
            .filter(|buffer| !buffer.is_empty())
            .map(|buffer| if buffer.end <= self.0.len() { Ok(buffer) } else { Err(Errno::FAULT) })
            .collect()
    }

    /// Lets `write` take bytes from a list of buffers, and stores their number at `to`.
    pub(super) fn drain(
        &mut self,
        vectors: u32,
        count: u32,
        to: u32,
        write: impl FnOnce(&[IoSlice<'_>]) -> Result<usize>,
    ) -> Result<()> {
        let buffers = self.buffers(vectors, count, to)?.into_iter();
        let written =
            write(&buffers.map(|buffer| IoSlice::new(&self.0[buffer])).collect::<Vec<_>>())?;
        self.put_u32(to, written as u32)
    }

    /// Lets `read` put bytes into a list of buffers, and stores their number at `to`. If buffers
    /// overlap, only the first one is used.
    pub(super) fn fill(
        &mut self,
        vectors: u32,
        count: u32,
        to: u32,
        read: impl FnOnce(&mut [IoSliceMut<'_>]) -> Result<usize>,
    ) -> Result<()> {
        let mut buffers: Vec<_> =
            self.buffers(vectors, count, to)?.into_iter().enumerate().collect();
        buffers.sort_unstable_by_key(|(_, buffer)| buffer.start);
        if !buffers.is_sorted_by(|(_, a), (_, b)| a.end <= b.start) {
            buffers.retain(|(n, _)| *n == 0);
        }
        let mut slices: Vec<_> = buffers.iter().map(|_| IoSliceMut::new(&mut [])).collect();
        let mut rest = &mut *self.0;
        for (n, buffer) in buffers.into_iter().rev() {
            let (before, slice) = rest[..buffer.end].split_at_mut(buffer.start);
            (rest, slices[n]) = (before, IoSliceMut::new(slice));
        }
        let count = read(&mut slices)?;
        self.put_u32(to, count as u32)
    }
}
