//! The `assize` command-line tool. This is the only crate that prints anything.
//!
//! ```text
//! commands.rs    one file for each command, in commands/; they do not use each other
//! compat.rs      the names of earlier releases
//! context.rs     the store, the evaluator and the builder, opened on demand
//! dashboard.rs   the pages that a running node serves to a browser
//! exit.rs        error ─▶ exit code, causes, hint
//! launch.rs      starts installed programs
//! output.rs      results on stdout, as text or as JSON
//! progress.rs    live progress on a terminal, plain lines elsewhere
//! site.rs        the files of `assize site`, and a node's server for them
//! ```
//!
//! The other files contain code that is shared by several commands, or by commands and the
//! dashboard.
#![forbid(unsafe_code)]

mod build_args;
mod build_output;
mod commands;
mod comparison;
mod compat;
mod context;
mod dashboard;
mod disputes;
mod evidence_file;
mod exit;
mod file;
mod hints;
mod installation;
mod launch;
mod listener;
mod log_file;
mod network;
mod output;
mod policy;
mod program;
mod progress;
mod project;
mod provenance;
mod rebuild;
mod releases;
mod sets;
mod settings;
mod sharing;
mod signing;
mod site;
mod statements;
mod target;
mod verdict;

use std::process::ExitCode;

/// Runs the command in the arguments of this process.
pub fn main() -> ExitCode {
    exit::catch_panic(|| launch::main().unwrap_or_else(commands::Cli::main))
}
