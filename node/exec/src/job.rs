//! Messages exchanged between the parent and its worker processes.
//!
//! The worker reads its job as JSON from stdin. It writes a sequence of frames to stdout. Each
//! frame consists of a kind byte, a length (4 bytes, little-endian), and that many bytes of
//! content.

use std::{collections::BTreeMap, io, path::PathBuf};

use sandbox::{failure::Failure, recorder::Tracing};
use serde::{Deserialize, Serialize};

use super::limits::Limits;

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

/// The kind of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Frame {
    /// Bytes of the log.
    Log = b'L',
    /// The number of the step that is starting, as JSON. The first step is 1.
    Step = b'S',
    /// A line break, and the lines that name the running commands.
    Place = b'P',
    /// The seconds of the running command's alarm, as JSON.
    Alarm = b'T',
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
