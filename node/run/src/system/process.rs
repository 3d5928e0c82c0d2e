//! The calls for arguments, variables, preopened descriptors, clocks and random numbers.

use std::{
    ffi::OsString,
    sync::atomic::{Ordering, fence},
    time::Duration,
};

use platform::posix::{
    io::{Errno, Result},
    process::{ClockId, Timespec, clock_getres, clock_gettime},
};

use super::{Call, Guest, descriptors::Role, memory::Memory};

/// The clocks in the order of their numbers in WASI.
const CLOCKS: [ClockId; 4] =
    [ClockId::Realtime, ClockId::Monotonic, ClockId::ProcessCPUTime, ClockId::ThreadCPUTime];

fn read_clock(clock: u32, read: fn(ClockId) -> Timespec) -> Result<u64> {
    let time = read(*CLOCKS.get(clock as usize).ok_or(Errno::INVAL)?);
    Ok(Duration::try_from(time).unwrap_or_default().as_nanos() as u64)
}

impl Guest {
    /// Returns nanoseconds. The monotonic clock begins with the program, as on other engines.
    pub(super) fn now(&self, clock: u32) -> Result<u64> {
        match CLOCKS.get(clock as usize) {
            Some(ClockId::Monotonic) => Ok(self.started.elapsed().as_nanos() as u64),
            _ => read_clock(clock, clock_gettime),
        }
    }
}

impl Call<'_> {
    pub(super) fn args_get(&mut self, table: u32, data: u32) -> Result<()> {
        put_strings(&mut self.memory, &self.guest.args, table, data)
    }

    pub(super) fn args_sizes_get(&mut self, count: u32, bytes: u32) -> Result<()> {
        put_sizes(&mut self.memory, &self.guest.args, count, bytes)
    }

    pub(super) fn environ_get(&mut self, table: u32, data: u32) -> Result<()> {
        put_strings(&mut self.memory, &self.guest.env, table, data)
    }

    pub(super) fn environ_sizes_get(&mut self, count: u32, bytes: u32) -> Result<()> {
        put_sizes(&mut self.memory, &self.guest.env, count, bytes)
    }

    pub(super) fn fd_prestat_get(&mut self, fd: u32, to: u32) -> Result<()> {
        let descriptor = self.guest.descriptors.get(fd)?;
        let len = descriptor.preopened.as_ref().ok_or(Errno::BADF)?.len() as u64;
        self.memory.put_words(to, [u64::from(descriptor.role == Role::Listener) | len << 32])
    }

    pub(super) fn fd_prestat_dir_name(&mut self, fd: u32, to: u32, len: u32) -> Result<()> {
        match &self.guest.descriptors.get(fd)?.preopened {
            None => Err(Errno::NOTDIR),
            Some(name) if name.len() > len as usize => Err(Errno::NAMETOOLONG),
            Some(name) => self.memory.put(to, name.as_bytes()),
        }
    }

    pub(super) fn clock_res_get(&mut self, clock: u32, to: u32) -> Result<()> {
        self.memory.put_words(to, [read_clock(clock, clock_getres)?])
    }

    pub(super) fn clock_time_get(&mut self, clock: u32, _precision: u64, to: u32) -> Result<()> {
        self.memory.put_words(to, [self.guest.now(clock)?])
    }

    pub(super) fn random_get(&mut self, to: u32, len: u32) -> Result<()> {
        getrandom::fill(self.memory.slice_mut(to, len)?).map_err(|_| Errno::IO)
    }

    /// Programs call this to receive signals, and to order their use of shared memory.
    pub(super) fn sched_yield(&mut self) -> Result<()> {
        fence(Ordering::SeqCst);
        Ok(())
    }
}

fn put_sizes(memory: &mut Memory<'_>, strings: &[OsString], count: u32, bytes: u32) -> Result<()> {
    memory.put_u32(count, strings.len() as u32)?;
    memory.put_u32(bytes, strings.iter().map(|text| text.len() as u32 + 1).sum())
}

fn put_strings(memory: &mut Memory<'_>, strings: &[OsString], table: u32, data: u32) -> Result<()> {
    let mut addresses = Vec::new();
    let mut bytes = Vec::new();
    for text in strings {
        addresses.extend(data.wrapping_add(bytes.len() as u32).to_le_bytes());
        bytes.extend(text.as_encoded_bytes().iter().chain(&[0]));
    }
    memory.put(table, &addresses)?;
    memory.put(data, &bytes)
}
