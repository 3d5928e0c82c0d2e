//! Signs a member's results, and checks those of the others (SPEC §26).
//!
//! * `notes.rs` keeps each finished package until `signing.rs` puts it into a report.
//! * `checking.rs` compares the others' results with their votes.
//! * `delivery.rs` waits until a node has the report.

pub mod checking;
mod delivery;
pub(crate) mod notes;
pub(crate) mod signing;

use std::sync::Arc;

use attest::key::KeyFile;
use store::Store;
use trust::group::Document;

use crate::machine::{Call, Result};

/// The reporting of a member whose group has signed results.
pub struct Reporter {
    call: Call,
    store: Arc<Store>,
    pub(crate) group: Document,
}

impl Reporter {
    /// Returns `None` unless the store's group has signed results.
    pub fn open(call: &Call, store: &Arc<Store>) -> Result<Option<Self>> {
        let group = call.machine.group()?.filter(Document::has_results);
        Ok(group.map(|group| Self { call: call.clone(), store: store.clone(), group }))
    }

    /// Returns a reporter that asks no source.
    pub(crate) fn within_store(&self) -> Self {
        Self {
            call: self.call.within_store(),
            store: self.store.clone(),
            group: self.group.clone(),
        }
    }

    /// Checks the others' results, and then signs this member's report if one is due.
    pub(crate) fn check_and_sign(&self, unlock: impl FnOnce() -> Result<KeyFile>) -> Result<()> {
        self.warn_of_false_entries(&self.call.machine.keys().attesters()?)?;
        self.sign(unlock)
    }
}
