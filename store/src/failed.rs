//! The files beside the logs that tell a failed build from one that was merely stopped. Each has the
//! action, which the journal records only for a success.

use std::{fs, path::PathBuf};

use protocol::{action::Action, id::ActionId};

use crate::Store;

pub(crate) const SUFFIX: &str = "failed";

fn path(store: &Store, action: &ActionId) -> PathBuf {
    store.log_path(action).with_extension(SUFFIX)
}

/// Marks the log of an action, if it has one. An error only costs a hint, so it is ignored.
pub fn mark(store: &Store, action: &Action) {
    let id = action.id();
    if store.log_path(&id).exists() {
        let _ = fs::write(path(store, &id), action.to_bytes());
    }
}

/// Returns a failed action, unless its mark is damaged, or empty as earlier releases leave it.
pub fn action(store: &Store, id: &ActionId) -> Option<Action> {
    Action::from_bytes(&fs::read(path(store, id)).ok()?).ok().filter(|action| action.id() == *id)
}

pub fn is_marked(store: &Store, action: &ActionId) -> bool {
    path(store, action).exists()
}
