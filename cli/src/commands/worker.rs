//! `assize worker`: the entry point for worker processes. Users do not need this command.

use std::process::ExitCode;

/// Run a worker process
#[derive(clap::Subcommand, Debug)]
pub(crate) enum Worker {
    /// Evaluate a request read from stdin
    Evaluate,
    /// Execute a build read from stdin
    Build,
    /// Compile a module read from stdin
    Compile {
        /// Memory limit in bytes
        memory: u64,
    },
}

impl Worker {
    pub(crate) fn run(self) -> ExitCode {
        match self {
            Self::Evaluate => node::eval::worker(node::source::hash),
            Self::Build => node::build::worker_main(),
            Self::Compile { memory } => node::build::compile(memory),
        }
    }
}
