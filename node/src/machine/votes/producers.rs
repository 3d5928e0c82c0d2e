//! Finds the action that has produced an output, or a file in one.

use std::{fs, io, path::Path, sync::Arc};

use protocol::{
    action::Action,
    id::{ActionId, NarHash},
    name::Name,
    output::{Output, Outputs},
    statement::Body,
};
use store::Store;
use tracing::warn;

use crate::{
    archives::files,
    machine::{Call, Result},
};

/// Maximum size of a file whose producer is sought, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// The thing whose producer is sought.
pub enum Wanted<'w> {
    Output(NarHash),
    /// A file with this content. Votes name only whole outputs, so the output must be in the store.
    File(&'w [u8]),
}

impl Wanted<'_> {
    /// Returns `true` if an archive is the wanted output, or contains the wanted file.
    pub(crate) fn is_in(&self, store: &Store, nar: &NarHash) -> bool {
        match self {
            Self::Output(wanted) => wanted == nar,
            Self::File(file) => contains_file(store, nar, file),
        }
    }

    /// Returns the first output that is the wanted output, or contains the wanted file.
    fn find_in(&self, store: &Store, outputs: &Outputs) -> Option<Output> {
        outputs.values().copied().find(|output| {
            // An archive is larger than any file in it, so smaller archives need not be opened.
            let is_too_small = matches!(self, Self::File(file) if output.size <= file.len() as u64);
            !is_too_small && self.is_in(store, &output.nar)
        })
    }
}

fn contains_file(store: &Store, nar: &NarHash, file: &[u8]) -> bool {
    if !store.contains(nar) {
        return false;
    }

    match store.open_nar(nar) {
        Ok(archive) => files(&archive).any(|(_, content)| content == file),
        // One damaged archive must not end a search through the whole store.
        Err(error) => {
            warn!(%nar, %error, "cannot search an archive");
            false
        }
    }
}

/// Reads a file that a build is said to have produced.
pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    if metadata.len() > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it is larger than {FILE_BYTES_MAX} bytes")));
    }

    fs::read(path)
}

/// An action, with its output that is or contains the wanted thing.
pub struct Origin {
    pub action: ActionId,
    pub nar: NarHash,
    /// `true` if the output is the one that this machine uses for the action.
    pub is_used: bool,
}

/// The drawbacks of a producer, with the gravest first. The lowest rank is the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_unused: bool,
    is_unaccepted: bool,
    has_no_votes: bool,
}

/// Searches the builds of this machine and all known votes. Prefers an output that is accepted.
pub fn find(call: &Call, store: &Arc<Store>, wanted: &Wanted<'_>) -> Result<Option<Origin>> {
    call.require_whole_feeds(store)?;
    let trust = call.judgement(store, None)?;

    let mut found = Vec::new();
    for ClaimedOutput { action, output } in claimed_outputs(store, wanted)? {
        let (known, verdict) = trust.outputs(&action, None, &Name::unknown())?;
        let is_used = known.is_some_and(|(all, _)| all.values().any(|other| *other == output));

        if !is_source(store, &action, wanted)? {
            let rank = Rank {
                is_unused: !is_used,
                is_unaccepted: verdict.accepted().is_none(),
                has_no_votes: verdict.reasoning.sides.is_empty(),
            };
            found.push((rank, Origin { action, nar: output.nar, is_used }));
        }
    }

    Ok(found.into_iter().min_by_key(|(rank, _)| *rank).map(|(_, origin)| origin))
}

/// An output that this machine or any builder has got for an action.
struct ClaimedOutput {
    action: ActionId,
    output: Output,
}

fn claimed_outputs(store: &Store, wanted: &Wanted<'_>) -> Result<Vec<ClaimedOutput>> {
    let mut claimed = Vec::new();
    for built in store.realisations()? {
        let built = built?;
        if let Some(output) = wanted.find_in(store, &built.outputs) {
            claimed.push(ClaimedOutput { action: built.action, output });
        }
    }

    for action in store.attested_actions()? {
        for claim in store.claims(&action)? {
            if let Body::Built(vote) = &claim.statement().body
                && let Some(output) = wanted.find_in(store, &vote.outputs)
            {
                claimed.push(ClaimedOutput { action, output });
            }
        }
    }
    Ok(claimed)
}

/// Returns `true` if the wanted file is among the sources of an action. A step that copies a
/// committed file to its output has not produced that file.
fn is_source(store: &Store, action: &ActionId, wanted: &Wanted<'_>) -> Result<bool> {
    let (Wanted::File(_), Some(Action::Build(build))) = (wanted, store.action(action)?) else {
        return Ok(false);
    };
    Ok(build.sources.iter().any(|source| wanted.is_in(store, &build.inputs[source])))
}
