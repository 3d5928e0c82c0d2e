//! Messages exchanged between the parent and its worker processes.
//!
//! The worker reads its job as JSON from stdin. It writes a sequence of frames to stdout. Each
//! frame consists of a kind byte, a length (4 bytes, little-endian), and that many bytes of
//! content.

use std::{collections::BTreeMap, io, path::PathBuf};

use protocol::statement::FailureKind;
use serde::{Deserialize, Serialize};

use super::{engine::Refused, errno::Abort, limits::Limits, recorder::Tracing};

/// A build for a worker process.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    /// The canonical encoding of the action.
    pub(crate) action: Vec<u8>,
    /// The archive file of each input, keyed by mount name.
    pub(crate) inputs: BTreeMap<String, PathBuf>,
    /// The compiled file for each step's module, keyed by the module's guest path.
    pub(crate) modules: BTreeMap<String, PathBuf>,
    pub(crate) limits: Limits,
    /// A private directory for temporary files and output archives.
    pub(crate) scratch: PathBuf,
    /// If `true`, the outputs, `/build` and `/tmp` of a failed build are archived in `scratch`.
    pub(crate) keep_failed: bool,
    /// If set, the worker writes a trace to `scratch`.
    pub(crate) tracing: Option<Tracing>,
}

/// The final message from a worker.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Built(Done),
    Failed(Failure),
}

/// The result of a successful build.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Done {
    pub(crate) usage: Usage,
    /// The bytes of the [`protocol::execution_proof::TranscriptHash`].
    pub(crate) transcript: [u8; 32],
}

/// The resources that a build used.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The CPU time of all steps. It excludes the compilation of modules that come from inputs.
    #[serde(skip)]
    pub cpu: std::time::Duration,
    /// The peak size of linear memory and tables in any single step, in bytes.
    pub memory: u64,
    /// The peak total size of all files, in bytes.
    pub disk: u64,
}

/// A build failure, as reported by the worker.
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
    /// The worker could not prepare the build.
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

/// The kind of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Frame {
    /// Bytes of the log.
    Log = b'L',
    /// The number of the step that is starting, as JSON. The first step is 1.
    Step = b'S',
    /// The [`Answer`] as JSON. This is the last frame.
    Answer = b'A',
}

/// Maximum length of a frame's payload, in bytes. The parent never allocates more than this
/// for a frame.
pub(crate) const FRAME_BYTES_MAX: usize = 1 << 20;

/// Writes `bytes`, split into as many frames as necessary.
pub(crate) fn send(to: &mut impl io::Write, kind: Frame, bytes: &[u8]) -> io::Result<()> {
    for piece in bytes.chunks(FRAME_BYTES_MAX) {
        to.write_all(&[kind as u8])?;
        to.write_all(&(piece.len() as u32).to_le_bytes())?;
        to.write_all(piece)?;
    }
    to.flush()
}
