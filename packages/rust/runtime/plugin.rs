//! Turns a crate of procedural macros into a plugin. `../compiler/src/macros.rs` is the other side.
#![feature(proc_macro_diagnostic)]

extern crate proc_macro;

#[path = "/in/bridge"]
mod bridge;

use std::{ffi::c_void, panic, process, ptr};

use bridge::{Buffer, Client, Closure, Config};
use proc_macro::Span;

/// The number of the instance that has loaded this plugin.
const COMPILER: u32 = 0;

unsafe extern "Rust" {
    safe static PROC_MACROS: &'static [Client];
}

/// Runs when the plugin is loaded. Panics cannot unwind, so they must be reported at once.
#[unsafe(export_name = "__main_void")]
extern "C" fn main() -> i32 {
    panic::set_hook(Box::new(|info| {
        let message = format!("message: {}", info.payload_as_str().unwrap_or("unknown"));
        Span::call_site().error("proc macro panicked").help(message).emit();
        process::exit(1)
    }));
    0
}

/// Handles a request that ends with the position of a macro. An empty request counts the macros.
#[unsafe(no_mangle)]
extern "C" fn _call(request: u64) -> u64 {
    bridge::respond(COMPILER, request, |request| match request.split_last_chunk() {
        Some((input, position)) => expand(PROC_MACROS[usize::from_le_bytes(*position)], input),
        None => PROC_MACROS.len().to_le_bytes().into(),
    })
}

fn expand(client: Client, input: &[u8]) -> Vec<u8> {
    extern "C" fn call(_: *mut c_void, request: Buffer) -> Buffer {
        bridge::call(COMPILER, request.into()).into()
    }
    let dispatch = Closure { call, env: ptr::null_mut() };
    (client.run)(Config { input: input.to_vec().into(), dispatch, shows_panics: true }).into()
}
