//! The imports and the exports of the module. `web/host.js` is the other side.
//!
//! JavaScript is trusted: it accesses only the regions that it gets from these functions.

use std::{borrow::Cow, cell::RefCell};

use sandbox::{memory::Memory, wasi::End};

use crate::{engine, requests};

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
    /// Calls an export. `function` is an [`engine::Export`].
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
    pub(crate) fn of(instance: u32) -> Self {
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

thread_local! {
    static PAGE: RefCell<requests::Page> = RefCell::default();
}

// SAFETY of all exports: no other symbol has a colon in its name.

/// Answers the request in the script's queue.
#[unsafe(export_name = "page:request")]
extern "C" fn request() {
    PAGE.with_borrow_mut(requests::Page::answer);
}

/// Ends the guest with a trap if a function has failed. A guest could catch an exception.
fn or_trap<T>(result: Result<T, End>) -> T {
    result.unwrap_or_else(|end| {
        engine::set_end(end);
        core::arch::wasm32::unreachable()
    })
}

macro_rules! export_wasi {
    ($($name:ident($($arg:ident: $type:ty),*);)*) => {$(
        #[unsafe(export_name = concat!("wasi_snapshot_preview1:", stringify!($name)))]
        extern "C" fn $name($($arg: $type),*) -> u32 {
            or_trap(engine::with_guest(&|guest, memory| guest.$name(memory, $($arg),*)))
        }
    )*};
}

sandbox::with_functions!(export_wasi);

#[unsafe(export_name = "wasi_snapshot_preview1:proc_exit")]
extern "C" fn proc_exit(code: u32) {
    or_trap(engine::with_guest(&|guest, _| Err(guest.proc_exit(code))));
}

#[unsafe(export_name = "wasi_snapshot_preview1:proc_raise")]
extern "C" fn proc_raise(signal: u32) -> u32 {
    or_trap(engine::with_guest(&|guest, _| guest.proc_raise(signal)))
}

macro_rules! export_spawn {
    ($($name:ident($($arg:ident: $type:ty),*) -> $result:ty;)*) => {$(
        #[unsafe(export_name = concat!("assize:", stringify!($name)))]
        extern "C" fn $name($($arg: $type),*) -> $result {
            or_trap(engine::$name([$($arg.into()),*]))
        }
    )*};
}

export_spawn! {
    plugin_load(path: u32, len: u32) -> u32;
    plugin_call(instance: u32, argument: u64) -> u64;
    plugin_read(instance: u32, from: u32, to: u32, len: u32) -> ();
    process_run(args: u32, args_len: u32, env: u32, env_len: u32, stdin: u32, stdout: u32, stderr: u32) -> u32;
}
