//! Finds the action that has produced an output, or a file in one.

use std::{fs, io, path::Path, sync::Arc};

use protocol::{
    id::{ActionId, NarHash},
    name::Name,
    output::Output,
    statement::Body,
};
use store::Store;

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
            Self::File(file) => {
                let has_file = |archive| files(&archive).any(|(_, content)| content == *file);
                store.contains(nar) && store.open_nar(nar).is_ok_and(has_file)
            }
        }
    }
}

/// Reads a file that a build is said to have produced.
pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let found = fs::metadata(path)?;
    match found.len() {
        _ if !found.is_file() => Err(io::Error::other("it is not a regular file")),
        ..=FILE_BYTES_MAX => fs::read(path),
        _ => Err(io::Error::other(format!("it is larger than {FILE_BYTES_MAX} bytes"))),
    }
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
    let is_wanted = |output: &&Output| match wanted {
        Wanted::File(file) if output.size <= file.len() as u64 => false,
        _ => wanted.is_in(store, &output.nar),
    };
    let mut claimed = Vec::new();
    for built in store.realisations()? {
        let built = built?;
        claimed
            .extend(built.outputs.values().find(is_wanted).map(|output| (built.action, *output)));
    }
    for action in store.attested_actions()? {
        for claim in store.claims(&action)? {
            if let Body::Built(vote) = &claim.statement().body {
                claimed
                    .extend(vote.outputs.values().find(is_wanted).map(|output| (action, *output)));
            }
        }
    }
    let mut found = Vec::new();
    for (action, output) in claimed {
        let (known, verdict) = trust.outputs(&action, None, &Name::unknown())?;
        let is_used = known.is_some_and(|(all, _)| all.values().any(|other| *other == output));
        // A committed file also passes through the steps that only copy sources.
        let is_passed_on = matches!(
            (wanted, store.action(&action)?),
            (Wanted::File(_), Some(protocol::action::Action::Build(build)))
                if build.sources.iter().any(|source| wanted.is_in(store, &build.inputs[source]))
        );
        if !is_passed_on {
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
