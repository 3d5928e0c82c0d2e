//! The functions that `web/host.js` and guests call.

use std::cell::RefCell;

use sandbox::wasi::End;

use crate::{engine, requests};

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
            if stringify!($name) == "fd_advise"
                && let Some(result) = or_trap(engine::request(&[$($arg as u64),*]))
            {
                return result;
            }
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
    process_spawn(args: u32, args_len: u32, env: u32, env_len: u32, pairs: u32, count: u32) -> u32;
    pipe_open(capacity: u64) -> u64;
    requests_enable() -> ();
}
