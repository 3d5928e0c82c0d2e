//! Collects the content of evidence files.

use std::collections::BTreeSet;

use protocol::{
    evidence::{self, Evidence},
    id::ActionId,
    key::AttesterKey,
};
use store::{LookupError, Store};

/// Returns the statements about `actions`, and the evidence against the keys that signed them and
/// against `keys`.
pub fn collect(
    store: &Store,
    actions: impl IntoIterator<Item = ActionId>,
    keys: impl IntoIterator<Item = AttesterKey>,
) -> Result<Vec<Evidence>, LookupError> {
    let mut items = Vec::new();
    for action in actions {
        items.extend(store.claims(&action)?.into_iter().map(Evidence::Statement));
    }
    let keys: BTreeSet<_> = items.iter().map(Evidence::attester).chain(keys).collect();
    for key in keys {
        items.extend(store.key_evidence(&key)?);
    }
    Ok(items)
}

/// Returns the content of an evidence file.
pub fn encode(items: &[Evidence]) -> Vec<u8> {
    evidence::MAGIC.iter().copied().chain(items.iter().flat_map(Evidence::to_bytes)).collect()
}
