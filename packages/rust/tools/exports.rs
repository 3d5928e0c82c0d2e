//! Makes a program export the unmangled symbols of its crates, as Cargo's programs do.
//!
//! The compiler lists exports only for modules. This tool adds them to the linker's arguments.

#[path = "/in/process"]
mod process;

use std::{
    fs::{self, File},
    io,
    os::fd::AsRawFd as _,
};

/// The compiler's arguments for the linker, each quoted on a line of its own.
const ARGUMENTS: &str = "/build/crate.link";

const SYMBOLS: &str = "/tmp/symbols";

/// Only the C library calls the entry points, and the other names are mangled.
fn is_export(symbol: &&str) -> bool {
    !["main", "__main_void"].contains(symbol)
        && !symbol.starts_with("_R")
        && !symbol.starts_with("_ZN")
}

fn main() -> io::Result<()> {
    let mut arguments = fs::read_to_string(ARGUMENTS)?;
    let paths = arguments.lines().map(|line| line.trim_matches('"'));
    // Each crate has its metadata beside its object, unlike an object that a flag names.
    let is_crate = |path: &&str| {
        path.strip_suffix(".o").is_some_and(|stem| fs::metadata(format!("{stem}.rmeta")).is_ok())
            && !path.starts_with("/in/std/")
            && !path.starts_with("/in/commands/")
    };
    let mut command =
        vec!["/in/clang/llvm.core.wasm", "nm", "--quiet", "--defined-only", "--extern-only"];
    command.extend(
        ["--format=just-symbols", "/build/crate.o"].into_iter().chain(paths.filter(is_crate)),
    );
    let output = File::create(SYMBOLS)?;
    if process::run(&command, [], [0, output.as_raw_fd(), 2]) != 0 {
        return Err(io::Error::other("cannot list the symbols of the crates"));
    }
    let symbols = fs::read_to_string(SYMBOLS)?;
    // Between the symbols, `nm` writes empty lines and the path of each object.
    let symbols = symbols.lines().filter(|line| !line.is_empty() && !line.ends_with(".o:"));
    for symbol in symbols.filter(is_export) {
        arguments +=
            &format!("\"--export={}\"\n", symbol.replace('\\', "\\\\").replace('"', "\\\""));
    }
    fs::write(ARGUMENTS, arguments)
}
