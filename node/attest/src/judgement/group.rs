//! Adds to a [`TrustState`] what follows from the versions of its group (SPEC §24.3, §24.4, §24.6).

use std::collections::{BTreeMap, BTreeSet};

use local::cache::Cache;
use protocol::{key::AttesterKey, name::Name};
use store::LookupError;
use trust::{
    group::{Acknowledgement, Chain, Document, approvals::Approval},
    ledger::Voters,
    policy::Policy,
    roster::Roster,
};

use super::{TrustState, TrustStateError};
use crate::{
    news::Obstacle,
    summary::{Acknowledged, Summary},
};

/// The statements of members about the versions of their group.
#[doc(hidden)]
#[derive(Default)]
pub struct GroupStatements {
    pub approvals: Vec<Approval>,
    pub acknowledgements: Vec<Approval>,
}

impl TrustState {
    /// Makes the voters stale that have acknowledged a version that `chain` lacks (SPEC §24.3).
    pub fn in_group(mut self, chain: &Chain, cache: &Cache) -> Result<Self, LookupError> {
        for name in BTreeSet::from_iter(self.voters.keys().map(|(_, name)| name.clone())).iter() {
            let last = self.last_acknowledged(name, chain, cache)?;
            if let Some(version) = last.filter(|version| chain.lacks(version)) {
                self.obstacles.insert(name.clone(), Obstacle::Version(version.number));
                self.voters.set_stale(name);
            }
        }
        Ok(self)
    }

    /// All keys of a voter count together, because a retired key cannot leave a branch that has ended.
    fn last_acknowledged(
        &self,
        voter: &Name,
        chain: &Chain,
        cache: &Cache,
    ) -> Result<Option<Acknowledgement>, LookupError> {
        let mut last = None;
        for (key, _) in self.voters.keys().filter(|(_, name)| *name == voter) {
            last = last.max(self.summary(key, chain.current(), cache)?.acknowledged);
        }
        Ok(last)
    }

    /// Returns what a feed and its excerpt say about a group.
    #[doc(hidden)]
    pub fn summary(
        &self,
        key: &AttesterKey,
        group: &Document,
        cache: &Cache,
    ) -> Result<Summary, LookupError> {
        let mut summary = Summary::read(&self.store, cache, key, Some(group))?;
        for signed in self.excerpted(key) {
            summary.add(group, signed.statement());
        }
        Ok(summary)
    }
}

#[doc(hidden)]
impl TrustState {
    /// Accepts only the outputs that also meet the rules of `policy`. `roster` has the members of `version`.
    pub fn with_agreed(
        mut self,
        version: &Document,
        policy: Policy,
        roster: &Roster,
    ) -> Result<Self, TrustStateError> {
        let earlier = Voters::new(roster, self.own, &self.key_statuses, crate::now());
        let had_checked_proofs = self.policy.needs_checked_proofs();
        self.policy = self.policy.with_agreed(policy, &earlier, &self.voters);
        self.voters = self.voters.with_agreed(earlier);
        self.agreed = Some(version.clone());

        if had_checked_proofs { Ok(self) } else { Ok(self.with_checked_proofs()?) }
    }

    /// Returns the versions that eligible members have last acknowledged, and that `chain` lacks.
    pub fn unknown_versions(
        &self,
        chain: &Chain,
        cache: &Cache,
    ) -> Result<BTreeSet<Acknowledgement>, LookupError> {
        let mut versions = BTreeSet::new();
        for name in self.obstacles.keys() {
            if self.voters.ineligible().contains_key(name) {
                continue;
            }
            versions.extend(self.last_acknowledged(name, chain, cache)?);
        }
        versions.retain(|version| chain.lacks(version));
        Ok(versions)
    }

    /// Returns the last agreed version of the group, if the current one has another rule.
    pub fn agreed(&self) -> Option<&Document> {
        self.agreed.as_ref()
    }

    /// Returns the approvals and the acknowledgements of all who have been members since `first`.
    pub fn group_statements(
        &self,
        chain: &Chain,
        first: &Document,
        cache: &Cache,
    ) -> Result<GroupStatements, LookupError> {
        let mut keys = BTreeSet::new();
        for run in chain.since(first).chunk_by(Document::has_same_rule) {
            let voters = Voters::new(run[0].members(), None, &self.key_statuses, crate::now());
            keys.extend(voters.keys().map(|(key, _)| *key));
        }

        let mut all = GroupStatements::default();
        for key in keys {
            let summary = self.summary(&key, first, cache)?;
            for (seq, version) in summary.approved {
                all.approvals.push(Approval { key, seq, version });
            }
            for (seq, Acknowledged { version, .. }) in summary.acknowledgements {
                all.acknowledgements.push(Approval { key, seq, version });
            }
        }
        Ok(all)
    }

    /// Returns the tag of each member's node, by the key under which `group` lists the member.
    pub fn member_nodes(
        &self,
        group: &Document,
        cache: &Cache,
    ) -> Result<BTreeMap<AttesterKey, String>, LookupError> {
        let mut tags = BTreeMap::new();
        for (name, member) in group.members().iter() {
            // The statement of a later key replaces that of an earlier one.
            for key in self.voters.keys_of(name) {
                let Some(node) = self.summary(&key, group, cache)?.node else { continue };
                let status = self.key_statuses.get(&key);
                if status.is_none_or(|status| status.invalidation(node.seq).is_none()) {
                    tags.insert(member.key, node.tag);
                }
            }
        }
        Ok(tags)
    }
}
