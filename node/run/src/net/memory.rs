//! The memory of a program that is not a build.

use sandbox::errno::Errno;

/// Out-of-bounds access fails with [`Errno::Fault`].
pub(crate) struct Mem<'m>(&'m mut [u8]);

impl<'m> Mem<'m> {
    pub(crate) fn new(bytes: &'m mut [u8]) -> Self {
        Self(bytes)
    }

    pub(crate) fn slice(&self, at: u32, len: u32) -> Result<&[u8], Errno> {
        self.0.get(at as usize..at as usize + len as usize).ok_or(Errno::Fault)
    }

    pub(crate) fn slice_mut(&mut self, at: u32, len: u32) -> Result<&mut [u8], Errno> {
        self.0.get_mut(at as usize..at as usize + len as usize).ok_or(Errno::Fault)
    }

    pub(crate) fn put(&mut self, at: u32, bytes: &[u8]) -> Result<(), Errno> {
        self.slice_mut(at, bytes.len() as u32).map(|to| to.copy_from_slice(bytes))
    }

    pub(crate) fn u32(&self, at: u32) -> Result<u32, Errno> {
        self.slice(at, 4)?.try_into().map(u32::from_le_bytes).map_err(|_| Errno::Fault)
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
