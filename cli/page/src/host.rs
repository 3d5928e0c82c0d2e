//! The functions that the module imports from `web/host.js`.
//!
//! JavaScript is trusted: it accesses only the regions that it gets from these functions.

use std::borrow::Cow;

use sandbox::memory::Memory;

#[link(wasm_import_module = "host")]
unsafe extern "C" {
    /// Returns the length of the next value in the script's queue.
    safe fn next_len() -> u32;
    fn next_copy(to: *mut u8);
    /// Passes a value to the script, which copies it. `kind` is a [`Channel`].
    fn send(kind: u32, from: *const u8, len: usize);
    fn compile(from: *const u8, len: usize) -> u32;
    fn read(instance: u32, at: f64, to: *mut u8, len: usize);
    fn write(instance: u32, at: f64, from: *const u8, len: usize);
    safe fn size(instance: u32) -> f64;
    pub(crate) safe fn instantiate(module: u32) -> u32;
    /// Calls an export. `function` is an [`crate::engine::Export`].
    pub(crate) safe fn call(instance: u32, function: u32, argument: u64) -> u64;
    /// Drops a module or an instance.
    pub(crate) safe fn release(handle: u32);
    /// Returns `true` and queues a message if the last operation has failed.
    pub(crate) safe fn has_failed() -> bool;
    /// Queues at most `len` bytes of the visitor's input.
    pub(crate) safe fn input(len: u32);
    /// Returns the milliseconds since the Unix epoch.
    pub(crate) safe fn now() -> f64;
    pub(crate) safe fn sleep(milliseconds: f64);
}

/// The kind of a value for the script.
pub(crate) enum Channel {
    Answer,
    Bytes,
    Log,
}

/// Takes the next value from the script's queue.
pub(crate) fn receive() -> Vec<u8> {
    let mut bytes = vec![0; next_len() as usize];
    // SAFETY: The script writes as many bytes as it has announced.
    unsafe { next_copy(bytes.as_mut_ptr()) };
    bytes
}

pub(crate) fn post(channel: Channel, bytes: &[u8]) {
    // SAFETY: The script only reads the slice.
    unsafe { send(channel as u32, bytes.as_ptr(), bytes.len()) }
}

pub(crate) fn compile_module(wasm: &[u8]) -> u32 {
    // SAFETY: The script only reads the slice.
    unsafe { compile(wasm.as_ptr(), wasm.len()) }
}

/// The memory of an instance. It cannot grow during a host function.
pub(crate) struct GuestMemory {
    instance: u32,
    size: u64,
}

impl GuestMemory {
    pub(crate) fn from_instance(instance: u32) -> Self {
        Self { instance, size: size(instance) as u64 }
    }
}

impl Memory for GuestMemory {
    fn size(&self) -> u64 {
        self.size
    }

    fn get(&self, at: u32, len: u32) -> Cow<'_, [u8]> {
        let mut bytes = vec![0; len as usize];
        // SAFETY: The script writes only to the vector.
        unsafe { read(self.instance, at.into(), bytes.as_mut_ptr(), bytes.len()) };
        bytes.into()
    }

    fn set(&mut self, at: u64, bytes: &[u8]) {
        // SAFETY: The script only reads the slice.
        unsafe { write(self.instance, at as f64, bytes.as_ptr(), bytes.len()) }
    }
}
