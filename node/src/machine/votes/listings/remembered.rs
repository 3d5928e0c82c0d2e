//! Caches the actions of each package of a set, so that a search can skip most evaluations.

use std::collections::BTreeSet;

use protocol::id::ActionId;

use super::{Listing, Place};
use crate::machine::{Call, votes::cache_keys};

/// The actions of a package's steps, as of its last verdict.
pub struct Remembered {
    /// `false` if further votes can reveal further actions.
    pub(super) is_complete: bool,
    /// The concatenated ids of the actions.
    ids: Vec<u8>,
}

impl Remembered {
    pub fn actions(&self) -> impl Iterator<Item = ActionId> {
        let (ids, _) = self.ids.as_chunks();
        ids.iter().map(|id| ActionId::from_bytes(*id))
    }

    pub(crate) fn has_any(&self, wanted: &BTreeSet<ActionId>) -> bool {
        self.actions().any(|action| wanted.contains(&action))
    }
}

/// Returns `None` if the cache has no entry for the package.
pub fn remembered_actions(call: &Call, listing: &Listing) -> Option<Remembered> {
    let mut ids = call.machine.cache().get(&cache_key(call, listing)?)?;
    Some(Remembered { is_complete: ids.pop()? == 1, ids })
}

pub(crate) fn remember_actions(
    call: &Call,
    listing: &Listing,
    actions: impl Iterator<Item = ActionId>,
    is_complete: bool,
) {
    let Some(key) = cache_key(call, listing) else { return };

    let mut value = Vec::from_iter(actions.flat_map(|action| *action.as_bytes()));
    value.push(is_complete.into());
    call.machine.cache().put(&key, &value);
}

fn cache_key(call: &Call, listing: &Listing) -> Option<Vec<u8>> {
    let Place::Set(set) = &listing.place else { return None };
    Some(cache_keys::actions(call.machine.home(), set, &listing.name))
}
