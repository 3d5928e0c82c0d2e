//! The `assize` command-line tool. A command parses its arguments, calls [`node::Machine`], and
//! prints the result with the crate `report`.
//!
//! ```text
//! commands.rs    one file for each command, in commands/
//! context.rs     creates the machine
//! terminal.rs    shows the machine's events
//! launch.rs      starts installed programs
//! ```
#![forbid(unsafe_code)]

mod args;
mod build_output;
mod build_shell;
mod commands;
mod confirm;
mod context;
mod diagnostics;
mod evidence_file;
mod group_choice;
mod installation;
mod kept_options;
mod launch;
mod passphrase;
mod recipe;
mod shells;
mod targets;
mod terminal;

use std::process::ExitCode;

/// Runs the command in the arguments of this process.
pub fn main() -> ExitCode {
    platform::process::main(|| {
        report::exit::catch_panic(|| {
            launch::forward()
                .or_else(node::machine::worker)
                .or_else(launch::main)
                .unwrap_or_else(commands::Cli::main)
        })
    })
}
