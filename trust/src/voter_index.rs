//! Compact indexes for voters.
//!
//! Claims and policies are usually created from the same roster, so a voter has the same position
//! in both. This avoids a lookup by name for each vote. If the rosters differ, voters are matched
//! by name.

use std::sync::Arc;

use protocol::name::Name;

use crate::roster::{self, Roster};

/// The names in a roster, and `self`, in alphabetical order. A voter is identified by the position
/// of its name.
#[derive(Debug, Clone, Eq)]
pub(crate) struct VoterIndex(Arc<[Name]>);

/// Compares pointers before contents as a fast path, because equal names from the same roster share
/// an allocation.
impl PartialEq for VoterIndex {
    fn eq(&self, other: &Self) -> bool {
        let same = |(a, b): (&Name, &Name)| std::ptr::eq(a.as_str(), b.as_str()) || a == b;
        self.0.len() == other.0.len() && self.0.iter().zip(&*other.0).all(same)
    }
}

impl VoterIndex {
    pub(crate) fn from_roster(roster: &Roster) -> Self {
        let mut names: Vec<_> =
            roster.iter().map(|(name, _)| name.clone()).chain([roster::self_name()]).collect();
        names.sort();
        Self(names.into())
    }

    /// Returns the position of a name.
    pub(crate) fn position(&self, name: &Name) -> Option<usize> {
        self.0.binary_search(name).ok()
    }

    /// Returns the name at a position.
    pub(crate) fn name(&self, position: usize) -> &Name {
        &self.0[position]
    }

    pub(crate) fn names(&self) -> impl ExactSizeIterator<Item = &Name> + Clone {
        self.0.iter()
    }
}
