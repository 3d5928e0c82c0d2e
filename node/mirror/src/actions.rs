//! Writes what members need to repeat a build after its builder has gone (SPEC §25.8).

use std::collections::BTreeSet;

use attest::sharing;
use protocol::{action::Action, message::Response};
use store::Store;

use crate::{Destination, PushError, action_path, push};

/// Writes the actions of the store's shared builds, with their sources and their fetched files.
/// Returns the compressed sizes of the new archives.
pub fn push(to: &Destination, store: &Store, splits: bool) -> Result<Vec<u64>, PushError> {
    let mut actions = Vec::new();
    let mut sources = BTreeSet::new();
    for built in store.realisations()? {
        let built = built?;
        let Some(known) = sharing::shared_action(store, &built.action)? else { continue };

        match &known.action {
            // An action does not say where its file comes from, so a rebuilder needs a copy.
            Action::Fetch(_) => sources.extend(built.outputs.values().map(|output| output.nar)),
            Action::Build(build) => {
                sources.extend(build.sources.iter().filter_map(|name| build.inputs.get(name)));
            }
        }
        actions.push(known);
    }

    let sizes = push::archives_or_parts(to, store, &Vec::from_iter(sources), splits)?;

    for known in actions {
        let path = action_path(&known.action.id());
        // Garbage collection may have taken an input since an earlier push has stated its size.
        if known.sizes.contains(&0) && to.exists(&path)? {
            continue;
        }
        let file = Response::Action(known.into()).to_bytes();
        to.change(&path, |_| Ok((file.clone(), ())))?;
    }
    Ok(sizes)
}
