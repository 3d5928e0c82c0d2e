//! The versions that a machine has adopted (SPEC §24.2).

use std::sync::Arc;

use protocol::id::GroupId;
use serde::{Deserialize, Serialize};

use super::{Document, GroupError};

/// Consecutive versions of a group. A chain only grows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chain(Arc<Vec<Document>>);

/// A member's statement that it has adopted a version. Later versions are greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Acknowledgement {
    /// The number of the version.
    pub number: u64,
    /// The hash of the version.
    pub id: GroupId,
}

impl Chain {
    /// Begins with the version that a user has chosen.
    pub fn new(pinned: Document, now: u64) -> Result<Self, GroupError> {
        pinned.check_adoption(None, now).map(|()| Self(vec![pinned].into()))
    }

    /// Returns all versions, oldest first.
    pub fn versions(&self) -> &[Document] {
        &self.0
    }

    /// Returns the last version.
    pub fn current(&self) -> &Document {
        self.0.last().expect("a chain begins with one version")
    }

    /// Adds the next version, and ignores a known one. Pass the offers of all mirrors, because a
    /// second valid version with one number fails with [`GroupError::Fork`].
    pub fn adopt(&mut self, offer: Document, now: u64) -> Result<(), GroupError> {
        if self.0.iter().any(|known| known.id() == offer.id()) {
            return Ok(());
        }
        let previous = self.0.iter().rfind(|known| offer.follows(known)).unwrap_or(self.current());
        offer.check_adoption(Some(previous), now)?;
        if previous.id() != self.current().id() {
            return Err(GroupError::Fork(offer.terms().number));
        }
        let adopted = offer.without_strangers(previous);
        Arc::make_mut(&mut self.0).push(adopted);
        Ok(())
    }

    /// Returns `true` if a version is neither in this chain nor before it. A member that has
    /// acknowledged such a version is stale, so a mirror gains nothing by hiding the version.
    pub fn lacks(&self, version: &Acknowledgement) -> bool {
        version.number >= self.0[0].terms().number
            && self.0.iter().all(|known| known.acknowledgement() != *version)
    }
}
