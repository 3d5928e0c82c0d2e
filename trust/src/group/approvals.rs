//! Decides which version of a group has the last agreed rule (SPEC §24.6).
//!
//! The admins alone can sign a version with other members. A machine therefore keeps the rule of its
//! link beside the current one, until enough members of that rule have approved the change.

use std::collections::BTreeSet;

use protocol::{key::AttesterKey, name::Name};

use super::{Acknowledgement, Chain, Document, quorum::Quorum};
use crate::{
    key_status::KeyStatuses,
    roster::{Attester, Roster},
};

/// A statement in which a member approves the rule of a version, or acknowledges a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Approval {
    /// The key that has signed the statement.
    pub key: AttesterKey,
    /// Sequence number of the statement.
    pub seq: u64,
    /// The version that the statement names.
    pub version: Acknowledgement,
}

impl Approval {
    fn is_about_any(&self, versions: &[Document]) -> bool {
        versions.iter().any(|version| version.acknowledgement() == self.version)
    }

    /// Returns `false` if the statement no longer counts, for example because its key is revoked.
    fn is_valid(&self, statuses: &KeyStatuses) -> bool {
        statuses.get(&self.key).is_none_or(|status| status.invalidation(self.seq).is_none())
    }
}

#[doc(hidden)]
impl Document {
    /// Returns `true` if both versions have the same members and the same policy.
    pub fn has_same_rule(&self, other: &Self) -> bool {
        fn without_notes(members: &Roster) -> impl Iterator<Item = (&Name, Attester)> {
            members.iter().map(|(name, member)| (name, Attester { note: None, ..member.clone() }))
        }
        self.terms().policy == other.terms().policy
            && without_notes(self.members()).eq(without_notes(other.members()))
    }
}

#[doc(hidden)]
impl Chain {
    /// Returns a version, if this chain has it.
    pub fn find(&self, version: &Acknowledgement) -> Option<&Document> {
        let position = version.number.checked_sub(self.versions()[0].terms().number)?;
        let known = self.versions().get(usize::try_from(position).ok()?)?;
        (known.id() == version.id).then_some(known)
    }

    /// Returns the last version whose rule is agreed, given that the rule of `agreed` is.
    pub fn last_agreed<'c>(
        &'c self,
        mut agreed: &'c Document,
        approvals: &[Approval],
        statuses: &KeyStatuses,
        now: u64,
    ) -> &'c Document {
        // While members review a change, the admins may publish further sets under the same rule.
        for run in self.since(agreed).chunk_by(Document::has_same_rule) {
            let last = run.last().expect("a chunk is not empty");
            if last.has_same_rule(agreed)
                || missing_approvals(agreed, run, approvals, statuses, now).is_none()
            {
                agreed = last;
            }
        }
        agreed
    }

    /// Returns the last version with another rule than the current one, if there is one.
    pub fn before_current_rule(&self) -> Option<&Document> {
        self.versions().iter().rfind(|version| !version.has_same_rule(self.current()))
    }

    /// Returns the keys that `first` or a later version lists, and the current version does not.
    /// Their feeds may have approvals and successions.
    pub fn former_members(&self, first: &Document) -> BTreeSet<AttesterKey> {
        let members = self.since(first).iter().flat_map(|version| version.members().iter());
        let keys = members.map(|(_, member)| member.key);
        keys.filter(|key| self.current().member(&[*key]).is_none()).collect()
    }

    /// Returns `first` and all later versions.
    pub fn since(&self, first: &Document) -> &[Document] {
        let versions = self.versions();
        let start =
            versions.partition_point(|version| version.terms().number < first.terms().number);
        &versions[start..]
    }
}

/// Returns the members of `agreed` that have approved no version of `run`, unless the others are a
/// quorum.
pub fn missing_approvals(
    agreed: &Document,
    run: &[Document],
    approvals: &[Approval],
    statuses: &KeyStatuses,
    now: u64,
) -> Option<Vec<Name>> {
    let valid = approvals.iter().filter(|one| one.is_about_any(run) && one.is_valid(statuses));
    Quorum::new(agreed, statuses, now).missing(valid.map(|approval| approval.key))
}
