//! The ways in which a build can fail.

use protocol::statement::FailureKind;
use serde::{Deserialize, Serialize};

use crate::{errno::Abort, module::Refused};

/// The reason why a build has no outputs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Failure {
    /// A step exited with a non-zero code.
    #[error("step {step} (`{program}`) exited with code {code}")]
    Exit {
        /// The step number, starting at 1.
        step: usize,
        /// The step's `argv[0]`, or its module if it has no arguments.
        program: String,
        code: u32,
    },
    /// A step raised a signal.
    #[error("step {step} (`{program}`) raised signal {signal}")]
    Signal {
        /// The step number, starting at 1.
        step: usize,
        /// The step's `argv[0]`, or its module if it has no arguments.
        program: String,
        /// The signal number, as defined by WASI.
        signal: u8,
    },
    /// A step trapped.
    #[error("step {step} (`{program}`) trapped: {trap}")]
    Trap {
        /// The step number, starting at 1.
        step: usize,
        /// The step's `argv[0]`, or its module if it has no arguments.
        program: String,
        /// The description of the trap.
        trap: String,
        /// The WebAssembly frames, innermost first.
        backtrace: Vec<String>,
        /// `true` if every execution would trap here. A stack overflow is not deterministic,
        /// because the size of stack frames depends on the engine.
        deterministic: bool,
    },
    /// The build reached a limit, or an operation failed on this machine.
    #[error("step {step} (`{program}`) {abort}")]
    Abort {
        /// The step number, starting at 1.
        step: usize,
        /// The step's `argv[0]`, or its module if it has no arguments.
        program: String,
        abort: Abort,
    },
    /// A step's module does not exist.
    #[error("step {step}: `{path}` does not exist")]
    NoModule {
        /// The step number, starting at 1.
        step: usize,
        /// The guest path of the module.
        path: String,
    },
    /// A step's module cannot be run.
    #[error("step {step}: `{path}` cannot be used: {refused}")]
    Refused {
        /// The step number, starting at 1.
        step: usize,
        /// The guest path of the module.
        path: String,
        refused: Refused,
    },
    /// A step's stdin file, stdout file or working directory cannot be used.
    #[error("step {step}: {role} `{path}` cannot be used: {why}")]
    Place {
        /// The step number, starting at 1.
        step: usize,
        /// The purpose of the path: `stdin`, `stdout`, `wrapper` or `working directory`.
        role: String,
        path: String,
        why: String,
    },
    /// An output cannot be archived.
    #[error("cannot archive output `{output}`: {why}")]
    Output { output: String, why: String },
    /// The host could not prepare the build.
    #[error("cannot prepare the build: {0}")]
    Setup(String),
}

impl Failure {
    /// Returns the step and the kind of failure that an attester signs (SPEC §10.2). Returns `None`
    /// if the build could end differently on another machine.
    pub fn reproducible_failure(&self) -> Option<(u32, FailureKind)> {
        let (step, ending) = match self {
            Self::Exit { step, code, .. } => (step, FailureKind::Exit(*code)),
            Self::Signal { step, signal, .. } => (step, FailureKind::Signal(*signal)),
            Self::Trap { step, deterministic: true, .. } => (step, FailureKind::Trap),
            Self::Trap { deterministic: false, .. }
            | Self::Abort { .. }
            | Self::NoModule { .. }
            | Self::Refused { .. }
            | Self::Place { .. }
            | Self::Output { .. }
            | Self::Setup(_) => return None,
        };
        Some((u32::try_from(*step).ok()?, ending))
    }
}
