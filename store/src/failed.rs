//! The empty files beside the logs that tell a failed build from one that was merely stopped.

use std::{fs::File, path::PathBuf};

use protocol::id::ActionId;

use crate::Store;

pub(crate) const SUFFIX: &str = "failed";

fn path(store: &Store, action: &ActionId) -> PathBuf {
    store.log_path(action).with_extension(SUFFIX)
}

/// Marks the log of an action, if it has one. An error only costs a hint, so it is ignored.
pub fn mark(store: &Store, action: &ActionId) {
    if store.log_path(action).exists() {
        let _ = File::create(path(store, action));
    }
}

pub fn is_marked(store: &Store, action: &ActionId) -> bool {
    path(store, action).exists()
}
