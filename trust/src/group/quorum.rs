//! Decides whether some members can speak for a version of their group (SPEC §24.6).

use std::collections::BTreeSet;

use protocol::{key::AttesterKey, name::Name};

use super::Document;
use crate::{key_status::KeyStatuses, ledger::Voters, policy::Policy};

/// The members and the policy of one version.
pub(super) struct Quorum<'v> {
    version: &'v Document,
    voters: Voters,
    /// `None` if nobody can satisfy the policy.
    policy: Option<Policy>,
}

impl<'v> Quorum<'v> {
    pub(super) fn new(version: &'v Document, statuses: &KeyStatuses, now: u64) -> Self {
        Self {
            version,
            voters: Voters::new(version.members(), None, statuses, now),
            policy: Policy::compile(&version.terms().policy, version.members(), now).ok(),
        }
    }

    /// Returns the eligible members without any of these keys, unless the others are a quorum.
    pub(super) fn missing(&self, keys: impl IntoIterator<Item = AttesterKey>) -> Option<Vec<Name>> {
        let is_eligible = |name: &&Name| !self.voters.ineligible().contains_key(*name);
        let named = keys.into_iter().filter_map(|key| self.voters.name_of(&key));
        let signers = BTreeSet::from_iter(named.filter(is_eligible));
        if self.policy.as_ref().is_some_and(|policy| policy.is_met_by(&signers)) {
            return None;
        }

        let members = self.version.members().iter().map(|(name, _)| name).filter(is_eligible);
        Some(members.filter(|name| !signers.contains(name)).cloned().collect())
    }
}
