//! Records the transcript of every execution and, on request, its trace.

use protocol::{
    execution_proof::{Transcript, TranscriptHash},
    id::ActionId,
    trace::{Event, Trace},
};
use serde::{Deserialize, Serialize};

use crate::imports;

/// Limits for a [`Call`]: the number of its regions, and the number of bytes shown for each region.
const REGIONS_MAX: usize = 16;
const REGION_BYTES_MAX: usize = 256;

/// A request to record the trace of an execution.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Tracing {
    /// The call to record in detail, as a position in the trace.
    pub call: Option<usize>,
}

/// The details of a WASI call, in human-readable form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    pub function: String,
    /// The arguments, in the order that the standard defines. Addresses refer to the guest's
    /// memory.
    pub arguments: Vec<u64>,
    pub errno: u16,
    /// The first few memory regions that the call read or wrote (SPEC §11.1).
    pub regions: Vec<Region>,
}

/// A region of the guest's memory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Region {
    /// Length in bytes.
    pub len: usize,
    /// The first few bytes of the region. All characters except printable ASCII are escaped.
    pub start: String,
}

/// Records the steps and calls of an execution.
pub struct Recorder {
    transcript: Transcript,
    traced: Option<Traced>,
}

struct Traced {
    tracing: Tracing,
    trace: Trace,
    call: Option<Call>,
}

impl Recorder {
    pub fn new(action: &ActionId, tracing: Option<Tracing>) -> Self {
        let traced =
            tracing.map(|tracing| Traced { tracing, trace: Trace::new(*action), call: None });
        Self { transcript: Transcript::new(action), traced }
    }

    /// Records the start of a step. Steps are numbered from 0.
    pub fn step(&mut self, number: u32) {
        self.transcript.step(number);
        if let Some(traced) = &mut self.traced {
            traced.trace.push(Event::Step, &self.transcript);
        }
    }

    /// Records a call that has returned or has terminated the guest. The parameters are the same as
    /// for [`Transcript::call`].
    pub fn call<'m>(
        &mut self,
        function: u8,
        arguments: &[u64],
        errno: u16,
        regions: impl Iterator<Item = &'m [u8]> + Clone,
    ) {
        self.transcript.call(function, arguments, errno, regions.clone());
        let Some(Traced { tracing, trace, call }) = &mut self.traced else { return };
        if tracing.call == Some(trace.len()) {
            let region = |bytes: &[u8]| {
                let start = bytes[..bytes.len().min(REGION_BYTES_MAX)].escape_ascii().to_string();
                Region { len: bytes.len(), start }
            };
            let function = imports::function_name(function).unwrap_or_default().to_owned();
            let regions = regions.take(REGIONS_MAX).map(region).collect();
            *call = Some(Call { function, arguments: arguments.to_vec(), errno, regions });
        }
        trace.push(Event::Call(function), &self.transcript);
    }

    pub fn finish(&self) -> TranscriptHash {
        self.transcript.finish()
    }

    /// Returns the trace and the call that were requested.
    pub fn into_trace(self) -> Option<(Trace, Option<Call>)> {
        self.traced.map(|traced| (traced.trace, traced.call))
    }
}
