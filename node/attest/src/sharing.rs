//! Decides what other nodes may see (SPEC §17.4). Builds are private until their owner shares them.
//!
//! | | Signed | Action, name, log, inputs, outputs |
//! |---|---|---|
//! | shared build | yes | yes |
//! | private build that others have signed, too | yes | no |
//! | private build | no | no |
//!
//! Archives from peers are shared, too. If a peer asks for anything else, the node responds as if
//! the data did not exist. An action from a peer is not executed if one of its inputs is private
//! here, because the signed result could reveal the content of that input.

use protocol::{
    action::Action,
    id::{ActionId, NarHash},
    message::KnownAction,
    output::Outputs,
};
use store::{DiskError, LookupError, Realisation, Store};

/// Shares an action, along with its inputs and outputs.
pub fn share(store: &Store, action: &Action, outputs: &Outputs) -> Result<(), DiskError> {
    store.share(Some(&action.id()), action.inputs().chain(nars(outputs)))
}

/// Returns an action with the sizes of its inputs, if it is shared. A missing input has the size 0.
#[doc(hidden)]
pub fn shared_action(store: &Store, id: &ActionId) -> Result<Option<KnownAction>, LookupError> {
    let action = if store.is_shared_action(id) { store.action(id)? } else { None };
    let Some(action) = action else { return Ok(None) };

    let files = action.inputs().map(|nar| store.nar_path(nar).metadata());
    let sizes = files.map(|file| file.map_or(0, |file| file.len())).collect();
    let name = store.realisation(id)?.map(|built| built.name);
    Ok(Some(KnownAction { action, name, sizes }))
}

/// Returns one of an action's private inputs, if it has any. A missing input does not count,
/// because it can only come from other nodes.
pub fn private_input(store: &Store, action: &Action) -> Option<NarHash> {
    action.inputs().find(|nar| store.contains(nar) && !store.is_shared_nar(nar)).copied()
}

/// Shares an action that a peer has sent, unless one of its inputs is a private archive. All inputs
/// must be in the store, because a missing one could still be added as a private archive.
///
/// A peer that knows only the hash of a private archive could send an action that copies the
/// archive to an output.
pub fn share_from_peer(store: &Store, action: &Action) -> Result<(), DiskError> {
    match private_input(store, action) {
        Some(_) => Ok(()),
        None => store.share(Some(&action.id()), []),
    }
}

/// Returns `true` if this machine may sign the result of a build. Shares the outputs if the action
/// is shared.
///
/// A statement reveals the hashes of the outputs. If another attester has already signed a
/// statement about the same action, the value of the extra vote outweighs this small disclosure.
/// The outputs stay private even if that attester proves that it has them, because sharing would
/// expose them to other nodes as well.
pub fn may_sign(store: &Store, built: &Realisation) -> Result<bool, LookupError> {
    if store.is_shared_action(&built.action) {
        store.share(None, nars(&built.outputs))?;
        return Ok(true);
    }
    Ok(!store.claims(&built.action)?.is_empty())
}

fn nars(outputs: &Outputs) -> impl Iterator<Item = &NarHash> {
    outputs.values().map(|output| &output.nar)
}
