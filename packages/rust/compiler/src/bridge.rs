//! Carries the messages of `proc_macro::bridge` between the compiler and a plugin (SPEC §7.8). Both
//! sides use this file. The `repr(C)` types mirror private types of that module.

use std::{cell::Cell, ffi::c_void};

#[link(wasm_import_module = "assize")]
unsafe extern "C" {
    fn plugin_call(instance: u32, argument: u64) -> u64;
    fn plugin_read(instance: u32, from: u32, to: *mut u8, len: usize);
}

#[repr(C)]
pub(crate) struct Buffer {
    data: *mut u8,
    len: usize,
    capacity: usize,
    reserve: extern "C" fn(Self, usize) -> Self,
    drop: extern "C" fn(Self),
}

#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct Closure {
    pub(crate) call: extern "C" fn(*mut c_void, Buffer) -> Buffer,
    pub(crate) env: *mut c_void,
}

#[repr(C)]
pub(crate) struct Config {
    pub(crate) input: Buffer,
    pub(crate) dispatch: Closure,
    pub(crate) shows_panics: bool,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct Client {
    pub(crate) run: extern "C" fn(Config) -> Buffer,
}

impl From<Vec<u8>> for Buffer {
    fn from(bytes: Vec<u8>) -> Self {
        extern "C" fn reserve(buffer: Buffer, additional: usize) -> Buffer {
            let mut bytes = Vec::from(buffer);
            bytes.reserve(additional);
            bytes.into()
        }
        extern "C" fn drop(buffer: Buffer) {
            let _ = Vec::from(buffer);
        }
        let (data, len, capacity) = bytes.into_raw_parts();
        Self { data, len, capacity, reserve, drop }
    }
}

impl From<Buffer> for Vec<u8> {
    fn from(buffer: Buffer) -> Self {
        // SAFETY: every buffer in this instance was made from a vector.
        unsafe { Self::from_raw_parts(buffer.data, buffer.len, buffer.capacity) }
    }
}

/// Packs the address and the length of a message into the argument or the result of a call.
fn locate(message: &[u8]) -> u64 {
    (message.as_ptr().expose_provenance() as u64) << 32 | message.len() as u64
}

fn read(instance: u32, location: u64, mut to: Vec<u8>) -> Vec<u8> {
    to.resize(location as u32 as usize, 0);
    // SAFETY: the host writes only to the vector.
    unsafe { plugin_read(instance, (location >> 32) as u32, to.as_mut_ptr(), to.len()) };
    to
}

/// Sends a request to another instance, and returns the response.
pub(crate) fn call(instance: u32, request: Vec<u8>) -> Vec<u8> {
    // SAFETY: other instances cannot write to this memory.
    read(instance, unsafe { plugin_call(instance, locate(&request)) }, request)
}

/// Answers the request that `caller` has passed to `_call`.
pub(crate) fn respond(caller: u32, request: u64, handle: impl FnOnce(Vec<u8>) -> Vec<u8>) -> u64 {
    thread_local! {
        /// The last response. The caller reads it after `_call` has returned.
        static RESPONSE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    }
    let response = handle(read(caller, request, RESPONSE.take()));
    let location = locate(&response);
    RESPONSE.set(response);
    location
}
