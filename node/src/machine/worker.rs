//! The entry point of the processes that evaluate, compile and build.

use std::{path::Path, process::ExitCode};

use exec::Tier;
use local::source;

/// Acts as a worker if a machine has started this process as one, and returns the exit code.
/// Returns `None` otherwise. A program must call this before it does anything else.
pub fn worker() -> Option<ExitCode> {
    let args: Vec<_> = std::env::args_os().skip(1).collect();
    let words: Vec<_> = args.iter().map(|arg| arg.to_str().unwrap_or_default()).collect();
    Some(match words[..] {
        ["worker", "evaluate"] => eval::worker(source::hash),
        ["worker", "remote"] => exec::remote::main(),
        ["worker", "build"] => exec::worker_main(),
        ["worker", "shell"] => exec::shell::worker::main(),
        ["worker", "compile", memory] => exec::compile(memory.parse().ok()?, Tier::Optimized),
        ["worker", "compile", memory, "--baseline"] => {
            exec::compile(memory.parse().ok()?, Tier::Baseline)
        }
        ["worker", "optimize", _, memory, code, parent] => {
            let cache = Path::new(&args[2]);
            exec::optimize(cache, memory.parse().ok()?, code.parse().ok()?, parent.parse().ok()?)
                .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
        }
        _ => return None,
    })
}
