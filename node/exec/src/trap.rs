//! Describes how an instance in wasmtime has ended.

use sandbox::wasi::End;
use wasmtime::{FrameInfo, FrameSymbol, ThrownException, Trap, WasmBacktrace};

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

/// Returns the WebAssembly frames of a trap, innermost first, each with its offset and name. A module
/// with debug information also gives files and lines, and the functions that were inlined.
pub fn backtrace_frames(backtrace: &WasmBacktrace) -> Vec<String> {
    backtrace.frames().iter().flat_map(describe).take(BACKTRACE_FRAMES_MAX).collect()
}

fn describe(frame: &FrameInfo) -> Vec<String> {
    let offset = frame.module_offset().map(|at| format!("{at:#x} ")).unwrap_or_default();
    let name =
        frame.func_name().map_or_else(|| format!("wasm-function[{}]", frame.func_index()), plain);
    let Some((own, inlined)) = frame.symbols().split_last() else { return vec![offset + &name] };

    let inlined = inlined.iter().map(|symbol| {
        format!("{offset}{}{}", plain(symbol.name().unwrap_or("(inlined)")), place(symbol))
    });
    inlined.chain([format!("{offset}{name}{}", place(own))]).collect()
}

fn place(symbol: &FrameSymbol) -> String {
    let Some((file, line)) = symbol.file().zip(symbol.line()) else { return String::new() };
    // These are the places of a project's source inside a build.
    let file =
        ["/in/src/", "/build/"].iter().find_map(|top| file.strip_prefix(top)).unwrap_or(file);
    format!(" ({}:{line})", plain(file))
}

/// The module has chosen these texts.
fn plain(text: &str) -> String {
    text.escape_debug().take(200).collect()
}
