//! Drafts and signs the versions of a group.
//!
//! * `drafting.rs` makes the next version, and `catalogue.rs` the catalogue of its set.
//! * `signing.rs` checks a draft against the current version, and signs it with the keys that
//!   `keys.rs` finds.
//! * `rotation.rs` passes the role on to a new key.

pub mod drafting;
pub mod keys;
pub mod rotation;
mod signing;

use trust::group::{Document, GroupError};

use crate::machine::{Call, Error, Result};

/// An admin at work on the version that the group had when the work began.
pub struct Admin {
    call: Call,
    /// `None` if the next draft begins a new group.
    current: Option<Document>,
    /// The last version of each branch, while the group is split.
    tips: Vec<Document>,
}

impl Admin {
    /// Refreshes the group, unless the command has done that. A split is no error, because an
    /// admin's next version can end it.
    pub fn open(call: &Call) -> Result<Self> {
        let refreshed = match call.refresh_once() {
            Err(fork @ Error::Group(GroupError::Fork(_))) => Err(fork),
            other => Ok(other?),
        };
        let chain = call.machine.group_file().read()?.map(|group| group.chain);
        let current = chain.as_ref().map(|chain| chain.current().clone());
        let tips = Vec::from_iter(call.machine.group_files().split()?.into_iter().flatten());

        // A store that has adopted neither branch would only begin a third one. Its node may have
        // recorded the split just before the store has extended its own branch.
        let is_on_branch = chain
            .is_some_and(|own| tips.iter().any(|tip| own.find(&tip.acknowledgement()).is_some()));
        if !is_on_branch {
            refreshed?;
        }
        Ok(Self { call: call.clone(), current, tips })
    }

    /// Returns `true` if another branch has a version with this number or a greater one. Its
    /// machines would ignore the version.
    pub fn is_outrun(&self, version: &Document) -> bool {
        self.tips.iter().any(|tip| tip.terms().number >= version.terms().number)
    }
}
