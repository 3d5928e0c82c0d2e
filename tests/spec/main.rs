//! Tests of the decoders and verdicts, with the vectors of SPEC.md and with damaged inputs.

mod formats;
mod judgement;
mod replay;
