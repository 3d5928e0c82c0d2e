//! `assize worker`: the entry point for worker processes. Users do not need this command.

use std::{path::PathBuf, process::ExitCode};

use node::build::Tier;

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
        /// Use the baseline compiler
        #[arg(long)]
        baseline: bool,
    },
    /// Optimize a module read from stdin, and cache the code
    Optimize { cache: PathBuf, memory: u64, code: u64, parent: u32 },
}

impl Worker {
    pub(crate) fn run(self) -> ExitCode {
        match self {
            Self::Evaluate => node::eval::worker(node::source::hash),
            Self::Build => node::build::worker_main(),
            Self::Compile { memory, baseline: true } => {
                node::build::compile(memory, Tier::Baseline)
            }
            Self::Compile { memory, .. } => node::build::compile(memory, Tier::Optimized),
            Self::Optimize { cache, memory, code, parent } => {
                node::build::optimize(&cache, memory, code, parent)
                    .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
            }
        }
    }
}
