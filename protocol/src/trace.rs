//! Traces (SPEC §11.4), which show the first host call at which two executions of the same action
//! differ.
//!
//! ```text
//! Transcript ── after each call ──▶ Trace ──▶ file, given to another attester ──▶ first_difference
//! ```
//!
//! A trace has a mark for each call. The mark contains the first seven bytes of the transcript's
//! hash up to that call. This is enough to compare two executions, but not enough to create an
//! execution proof.

use crate::{
    execution_proof::{STEP, Transcript},
    id::ActionId,
    limits,
};

/// The first line of a trace file.
pub const MAGIC: &[u8] = b"assize trace 1\n";

/// Length of a mark, in bytes. A mark consists of the function number (or [`STEP`]) followed by the
/// first seven bytes of the transcript's hash.
const MARK_BYTES: usize = 8;

/// Length of the header, in bytes. The header consists of the first line and the action id.
const HEAD_BYTES: usize = MAGIC.len() + 32;

/// Number of WASI functions.
const FUNCTIONS: u8 = 46;

/// The steps and calls of an execution, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trace {
    action: ActionId,
    marks: Vec<[u8; MARK_BYTES]>,
}

/// The event that a mark represents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// A step began.
    Step,
    /// The function with this number was called (SPEC §11.1).
    Call(u8),
}

/// The first difference between two executions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Divergence {
    /// The index of the first mark that differs.
    pub mark: usize,
    /// The one-based number of the step, or 0 if the difference is before the first step.
    pub step: usize,
    /// The one-based number of the call in that step, or 0 if `step` is 0.
    pub call: usize,
    /// The event in the first execution, or `None` if that execution has already ended.
    pub own_event: Option<Event>,
    /// The event in the second execution, or `None` if that execution has already ended. If the two
    /// events are equal, their arguments, results or contents differ.
    pub other_event: Option<Event>,
}

/// An error in a trace file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TraceError {
    /// The file does not begin with [`MAGIC`].
    #[error("not a trace")]
    Magic,
    /// The file ends in the middle of the action id or of a mark.
    #[error("the trace is truncated")]
    Cut,
    /// The trace has more than [`limits::TRACE_MARKS_MAX`] marks.
    #[error("the trace has {marks} marks; at most {} are allowed", limits::TRACE_MARKS_MAX)]
    TooLong {
        /// The number of marks.
        marks: usize,
    },
    /// The first mark is a call instead of a step.
    #[error("the trace does not begin with a step")]
    NoStep,
    /// A mark refers to an unknown function.
    #[error("mark {mark} refers to the unknown function {function}")]
    Function {
        /// The index of the mark.
        mark: usize,
        /// The unknown function number.
        function: u8,
    },
}

impl Trace {
    /// Creates an empty trace.
    pub fn new(action: ActionId) -> Self {
        Self { action, marks: Vec::new() }
    }

    /// Returns the id of the action.
    pub fn action(&self) -> &ActionId {
        &self.action
    }

    /// Returns the number of steps and calls.
    pub fn len(&self) -> usize {
        self.marks.len()
    }

    /// Returns `true` if the trace has no steps or calls.
    pub fn is_empty(&self) -> bool {
        self.marks.is_empty()
    }

    /// Returns `true` if the trace has reached its maximum length. Later events may be missing.
    pub fn is_full(&self) -> bool {
        self.marks.len() >= limits::TRACE_MARKS_MAX
    }

    /// Adds an event, which must already be part of `transcript`. Does nothing if the trace is
    /// full.
    pub fn push(&mut self, event: Event, transcript: &Transcript) {
        if self.is_full() {
            return;
        }
        let mut mark = [0; MARK_BYTES];
        mark[0] = match event {
            Event::Step => STEP,
            Event::Call(function) => function,
        };
        mark[1..].copy_from_slice(&transcript.finish().as_bytes()[..MARK_BYTES - 1]);
        self.marks.push(mark);
    }

    /// Returns the content of the trace file.
    pub fn to_bytes(&self) -> Vec<u8> {
        [MAGIC, self.action.as_bytes(), self.marks.as_flattened()].concat()
    }

    /// Parses a trace file.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, TraceError> {
        let rest = bytes.strip_prefix(MAGIC).ok_or(TraceError::Magic)?;
        let (action, rest) = rest.split_first_chunk::<32>().ok_or(TraceError::Cut)?;
        let (marks, cut) = rest.as_chunks::<MARK_BYTES>();
        if !cut.is_empty() {
            return Err(TraceError::Cut);
        }
        if marks.len() > limits::TRACE_MARKS_MAX {
            return Err(TraceError::TooLong { marks: marks.len() });
        }
        if marks.first().is_some_and(|mark| mark[0] != STEP) {
            return Err(TraceError::NoStep);
        }
        let is_unknown = |mark: &[u8; MARK_BYTES]| mark[0] >= FUNCTIONS && mark[0] != STEP;
        if let Some(mark) = marks.iter().position(is_unknown) {
            return Err(TraceError::Function { mark, function: marks[mark][0] });
        }
        Ok(Self { action: ActionId::from_bytes(*action), marks: marks.to_vec() })
    }

    /// Maximum length of a trace file, in bytes.
    pub const MAX_BYTES: u64 = (HEAD_BYTES + limits::TRACE_MARKS_MAX * MARK_BYTES) as u64;

    /// Returns the first difference between two executions, or `None` if their traces are equal.
    ///
    /// The caller must ensure that both traces belong to the same action.
    pub fn first_difference(&self, other: &Self) -> Option<Divergence> {
        let same =
            self.marks.iter().zip(&other.marks).take_while(|(one, other)| one == other).count();
        if same == self.marks.len() && same == other.marks.len() {
            return None;
        }
        let at = |trace: &Self| trace.marks.get(same).map(event);
        let (own_event, other_event) = (at(self), at(other));
        let step_start = self.marks[..same].iter().rposition(|mark| mark[0] == STEP);
        let steps = self.marks[..same].iter().filter(|mark| mark[0] == STEP).count();
        let (step, call) = match step_start {
            Some(start) => (steps, same - start),
            None => (0, 0),
        };
        Some(Divergence { mark: same, step, call, own_event, other_event })
    }
}

fn event(mark: &[u8; MARK_BYTES]) -> Event {
    match mark[0] {
        STEP => Event::Step,
        function => Event::Call(function),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the trace of an execution. In `events`, `None` starts a step, and a pair represents
    /// a call as a function number and a single argument.
    fn trace(events: &[Option<(u8, u64)>]) -> Trace {
        let action = ActionId::from_bytes([1; 32]);
        let (mut transcript, mut trace) = (Transcript::new(&action), Trace::new(action));
        for (n, event) in events.iter().enumerate() {
            match event {
                None => {
                    transcript.step(n as u32);
                    trace.push(Event::Step, &transcript);
                }
                Some((function, argument)) => {
                    transcript.call(*function, &[*argument], 0, []);
                    trace.push(Event::Call(*function), &transcript);
                }
            }
        }
        trace
    }

    #[test]
    fn first_difference_is_found() {
        let one = trace(&[None, Some((1, 1)), Some((2, 1)), None, Some((3, 1)), Some((4, 1))]);
        assert_eq!(one.first_difference(&one.clone()), None);
        // The same function is called with a different argument. Later differences are ignored.
        let other = trace(&[None, Some((1, 1)), Some((2, 1)), None, Some((3, 2)), Some((5, 1))]);
        let call = |n| Some(Event::Call(n));
        let parting =
            Divergence { mark: 4, step: 2, call: 1, own_event: call(3), other_event: call(3) };
        assert_eq!(one.first_difference(&other), Some(parting));
        let other = trace(&[None, Some((1, 1)), Some((7, 1))]);
        let parting =
            Divergence { mark: 2, step: 1, call: 2, own_event: call(2), other_event: call(7) };
        assert_eq!(one.first_difference(&other), Some(parting));
        // One execution continues after the other has ended.
        let other = trace(&[None, Some((1, 1)), Some((2, 1))]);
        let parting = Divergence {
            mark: 3,
            step: 1,
            call: 3,
            own_event: Some(Event::Step),
            other_event: None,
        };
        assert_eq!(one.first_difference(&other), Some(parting));
        let parting = Divergence {
            mark: 3,
            step: 1,
            call: 3,
            own_event: None,
            other_event: Some(Event::Step),
        };
        assert_eq!(other.first_difference(&one), Some(parting));
        let parting = Divergence {
            mark: 0,
            step: 0,
            call: 0,
            own_event: Some(Event::Step),
            other_event: None,
        };
        assert_eq!(one.first_difference(&trace(&[])), Some(parting));
    }

    /// Checks that a trace does not reveal enough of the transcript to create an execution proof.
    #[test]
    fn trace_does_not_reveal_transcript() {
        let events = [None, Some((1, 1))];
        let trace = trace(&events).to_bytes();
        let mut transcript = Transcript::new(&ActionId::from_bytes([1; 32]));
        transcript.step(0);
        transcript.call(1, &[1], 0, []);
        let secret = *transcript.finish().as_bytes();
        assert!(trace.ends_with(&secret[..7]));
        assert!(!trace.windows(8).any(|bytes| bytes == &secret[..8]));
    }
}
