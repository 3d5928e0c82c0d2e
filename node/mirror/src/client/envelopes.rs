//! Downloads the Sigstore bundle of a vote (SPEC §25.2).

use std::convert::Infallible;

use attest::envelope::{BUNDLE_BYTES_MAX, Envelope};
use protocol::{intoto::OutputFile, statement::Signed};

use super::{Mirrors, Outcome, Pace, Problem};
use crate::envelope_path;

/// Returns `None` if no mirror has a valid bundle. `files` are those of the vote's outputs.
pub fn download(mirrors: &Mirrors, vote: &Signed, files: &[OutputFile]) -> Option<Envelope> {
    let path = envelope_path(vote);
    let mut found = None;
    let Ok(_) = mirrors.try_each(Pace::Patient, |mirror, pace| {
        let envelope = mirrors.read(mirror, &path, BUNDLE_BYTES_MAX, pace).and_then(|bundle| {
            Envelope::from_bundle(&bundle, vote, files).map_err(Problem::invalid(&path))
        });
        Ok::<_, Infallible>(match envelope {
            Ok(envelope) => {
                found = Some(envelope);
                Outcome::Done
            }
            Err(Problem::Missing(_)) => Outcome::Continue,
            Err(problem) => Outcome::Failed(problem),
        })
    });
    found
}
