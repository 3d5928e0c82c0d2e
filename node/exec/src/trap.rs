//! Describes how an instance in wasmtime has ended.

use sandbox::wasi::End;
use wasmtime::{ThrownException, Trap, WasmBacktrace};

use super::limits::Limiter;

/// Maximum number of WebAssembly frames in a backtrace.
const BACKTRACE_FRAMES_MAX: usize = 32;

const SIGINT: u8 = 2;

pub(crate) fn end(error: wasmtime::Error, limiter: &Limiter) -> End {
    error.downcast().unwrap_or_else(|error| match limiter.failed_allocation(&error) {
        Some(abort) => End::Abort(abort),
        None if error.downcast_ref() == Some(&Trap::Interrupt) => End::Signal(SIGINT),
        None => End::Trap {
            trap: trap_message(&error),
            backtrace: error.downcast_ref().map(backtrace_frames).unwrap_or_default(),
            deterministic: is_deterministic(&error),
        },
    })
}

/// Returns `true` if every execution would end with this error. All other errors may be due to the
/// engine or to this machine.
fn is_deterministic(error: &wasmtime::Error) -> bool {
    match error.downcast_ref::<Trap>() {
        Some(
            Trap::UnreachableCodeReached
            | Trap::MemoryOutOfBounds
            | Trap::TableOutOfBounds
            | Trap::IndirectCallToNull
            | Trap::BadSignature
            | Trap::NullReference
            | Trap::IntegerOverflow
            | Trap::IntegerDivisionByZero
            | Trap::BadConversionToInteger
            | Trap::HeapMisaligned
            | Trap::AtomicWaitNonSharedMemory,
        ) => true,
        Some(_) => false,
        // An exception that the module does not catch.
        None => error.is::<ThrownException>(),
    }
}

pub fn trap_message(error: &wasmtime::Error) -> String {
    match error.is::<ThrownException>() {
        true => "uncaught exception".into(),
        false => error.root_cause().to_string(),
    }
}

/// Returns the WebAssembly frames of a trap, innermost first, each with its offset and name.
pub fn backtrace_frames(backtrace: &WasmBacktrace) -> Vec<String> {
    let frame = |frame: &wasmtime::FrameInfo| {
        let name = frame.func_name().map_or_else(
            || format!("wasm-function[{}]", frame.func_index()),
            |name| name.escape_debug().take(200).collect(),
        );
        match frame.module_offset() {
            Some(at) => format!("{at:#x} {name}"),
            None => name,
        }
    };
    backtrace.frames().iter().take(BACKTRACE_FRAMES_MAX).map(frame).collect()
}
