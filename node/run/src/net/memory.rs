//! The memory of a program that is not a build, and the results of its calls.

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

/// The reason why a call fails: an error that the program can handle, or a trap.
pub(super) enum CallError {
    Errno(i32),
    Trap(wasmtime::Error),
}

impl From<Errno> for CallError {
    fn from(errno: Errno) -> Self {
        Self::Errno(errno as i32)
    }
}

impl From<wasmtime::Error> for CallError {
    fn from(error: wasmtime::Error) -> Self {
        Self::Trap(error)
    }
}

impl CallError {
    /// Converts a call's result into a host function's return value.
    pub(super) fn answer(result: Result<(), Self>) -> wasmtime::Result<i32> {
        match result {
            Ok(()) => Ok(0),
            Err(Self::Errno(errno)) => Ok(errno),
            Err(Self::Trap(error)) => Err(error),
        }
    }
}

/// Memory for a call to wasmtime-wasi, which requires alignment in the host's memory as well.
pub(super) struct AlignedMemory(Vec<u8>);

impl AlignedMemory {
    const ALIGNMENT: usize = 8;

    pub(super) fn new(bytes: usize) -> Self {
        Self(vec![0; bytes + Self::ALIGNMENT - 1])
    }

    pub(super) fn memory(&mut self) -> &mut [u8] {
        let skip = self.0.as_ptr().align_offset(Self::ALIGNMENT).min(Self::ALIGNMENT - 1);
        &mut self.0[skip..]
    }
}
