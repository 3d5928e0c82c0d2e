//! The memory of a guest.

use std::{borrow::Cow, cell::RefCell};

use crate::errno::Errno;

/// A linear memory. It can be in another address space. Callers stay within its size.
pub trait Memory {
    /// Returns the size in bytes.
    fn size(&self) -> u64;
    fn get(&self, at: u32, len: u32) -> Cow<'_, [u8]>;
    fn set(&mut self, at: u64, bytes: &[u8]);

    fn contains(&self, at: u32, len: u32) -> bool {
        u64::from(at) + u64::from(len) <= self.size()
    }
}

impl Memory for &mut [u8] {
    fn size(&self) -> u64 {
        self.len() as u64
    }

    fn get(&self, at: u32, len: u32) -> Cow<'_, [u8]> {
        self[at as usize..][..len as usize].into()
    }

    fn set(&mut self, at: u64, bytes: &[u8]) {
        self[at as usize..][..bytes.len()].copy_from_slice(bytes);
    }
}

/// Maximum number of bytes that [`Mem::fill`] buffers.
const PIECE_BYTES_MAX: u32 = 128 << 10;

/// The memory during one call. Out-of-bounds access fails with [`Errno::Fault`].
pub(crate) struct Mem<'m> {
    memory: &'m mut dyn Memory,
    /// The address and the length of each region that the call has read or written.
    regions: RefCell<Vec<(u32, u32)>>,
}

impl<'m> Mem<'m> {
    pub(crate) fn new(memory: &'m mut dyn Memory) -> Self {
        Self { memory, regions: RefCell::default() }
    }

    /// Returns the current content of the recorded regions.
    pub(crate) fn regions(&self) -> Vec<Cow<'_, [u8]>> {
        self.regions.borrow().iter().map(|(at, len)| self.memory.get(*at, *len)).collect()
    }

    pub(crate) fn check(&self, at: u32, len: u32) -> Result<(), Errno> {
        self.memory.contains(at, len).ok_or(Errno::Fault)
    }

    /// Returns bytes that the guest passes to the call, such as a path, and records their region.
    pub(crate) fn read_argument(&self, at: u32, len: u32) -> Result<Cow<'_, [u8]>, Errno> {
        self.check(at, len)?;
        self.regions.borrow_mut().push((at, len));
        Ok(self.memory.get(at, len))
    }

    /// Writes bytes, and records their region.
    pub(crate) fn put(&mut self, at: u32, bytes: &[u8]) -> Result<(), Errno> {
        self.check(at, bytes.len() as u32)?;
        self.memory.set(at.into(), bytes);
        self.regions.get_mut().push((at, bytes.len() as u32));
        Ok(())
    }

    /// Like [`Mem::put`], but gets the bytes in pieces. `read` fills the piece at an offset.
    pub(crate) fn fill<E: From<Errno>>(
        &mut self,
        at: u32,
        len: u32,
        mut read: impl FnMut(u32, &mut [u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        self.check(at, len)?;
        let mut buffer = vec![0; len.min(PIECE_BYTES_MAX) as usize];
        for done in (0..len).step_by(PIECE_BYTES_MAX as usize) {
            let piece = &mut buffer[..(len - done).min(PIECE_BYTES_MAX) as usize];
            read(done, piece)?;
            self.memory.set(u64::from(at) + u64::from(done), piece);
        }
        self.regions.get_mut().push((at, len));
        Ok(())
    }

    fn array<const N: usize>(&self, at: u32) -> Result<[u8; N], Errno> {
        self.check(at, N as u32)?;
        self.memory.get(at, N as u32).first_chunk().copied().ok_or(Errno::Fault)
    }

    pub(crate) fn u8(&self, at: u32) -> Result<u8, Errno> {
        self.array(at).map(u8::from_le_bytes)
    }

    pub(crate) fn u32(&self, at: u32) -> Result<u32, Errno> {
        self.array(at).map(u32::from_le_bytes)
    }

    pub(crate) fn u64(&self, at: u32) -> Result<u64, Errno> {
        Ok(u64::from(self.u32(at)?) | u64::from(self.u32(at.wrapping_add(4))?) << 32)
    }

    pub(crate) fn put_u32(&mut self, at: u32, value: u32) -> Result<(), Errno> {
        self.put(at, &value.to_le_bytes())
    }

    pub(crate) fn put_u64(&mut self, at: u32, value: u64) -> Result<(), Errno> {
        self.put(at, &value.to_le_bytes())
    }

    /// Returns the address and length of buffer `n` in the list at `at`.
    pub(crate) fn vector(&self, at: u32, n: u32) -> Result<(u32, u32), Errno> {
        let at = at.checked_add(n * 8).ok_or(Errno::Fault)?;
        Ok((self.u32(at)?, self.u32(at.wrapping_add(4))?))
    }
}
