//! The last agreed rule of a group, which outputs must satisfy beside the current one (SPEC §24.6).

use std::collections::BTreeSet;

use protocol::{key::AttesterKey, name::Name};

use super::{Agreement, Dissent, PackagePolicy, Policy, PolicySection, RuleSource, Voter};
use crate::ledger::Voters;

/// A policy over the members of an earlier version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Agreed {
    pub(super) policy: Policy,
    /// One for each key of those members that can still vote.
    seats: Vec<Seat>,
}

/// A voter of both rules.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Seat {
    /// A name would not do, because the admins can give an old name to a new key.
    key: AttesterKey,
    /// The voter's position in the agreed policy.
    position: usize,
    /// The voter's name in the current policy.
    current: Name,
}

impl Agreed {
    /// Returns the position of the voter that has signed with a key, or else of this machine.
    pub(crate) fn position(&self, key: Option<&AttesterKey>) -> Option<usize> {
        match key {
            Some(key) => self.seats.iter().find(|seat| seat.key == *key).map(|seat| seat.position),
            None => Some(self.policy.voters.own_position()),
        }
    }
}

#[doc(hidden)]
impl Policy {
    /// Makes this policy accept only outputs that also meet the rules of `agreed`. `earlier` are the voters of `agreed`,
    /// and `current` those of this policy. A former member's vote supports neither.
    #[must_use]
    pub fn with_agreed(self, mut agreed: Self, earlier: &Voters, current: &Voters) -> Self {
        let mut seats = Vec::new();
        for (key, name) in earlier.keys() {
            if !earlier.ineligible().contains_key(name)
                && let Some(position) = agreed.voters.voter_index.position(name)
                && let Some(current) = current.name_of(key).cloned()
            {
                seats.push(Seat { key: *key, position, current });
            }
        }

        let own = agreed.voters.own_position();
        for (position, voter) in agreed.voters.infos.iter_mut().enumerate() {
            voter.expired |= position != own && seats.iter().all(|seat| seat.position != position);
        }
        Self { agreed: Some(Box::new(Agreed { policy: agreed, seats })), ..self }
    }

    /// Like [`Policy::has_quorum`], for the agreed rule. Returns `true` if there is none.
    pub fn has_agreed_quorum(&self, voters: &Voters) -> bool {
        let Some(Agreed { policy, seats }) = self.agreed.as_deref() else { return true };
        let can_vote = |seat: &&Seat| {
            !voters.ineligible().contains_key(&seat.current)
                && !policy.is_stale(&seat.current, voters.as_of(&seat.current))
        };
        let present = BTreeSet::from_iter(seats.iter().filter(can_vote).map(|seat| seat.position));

        policy.terms.rule.met(&policy.voters, &|voter| {
            let counts =
                present.contains(&voter.position) || voter.position == policy.voters.own_position();
            counts.then_some(Agreement::OnAnyPlatform)
        })
    }

    /// Returns `true` if a dissent can stop some package, under this policy or the agreed one.
    pub fn may_hold(&self) -> bool {
        self.package_policies().any(|part| part.dissent() == Dissent::Hold)
            || self.agreed.as_ref().is_some_and(|agreed| agreed.policy.may_hold())
    }

    /// Returns `true` if both this policy and the agreed one ignore dissent about a package.
    pub fn ignores_dissent(&self, package: &Name) -> bool {
        self.for_package(package).dissent() == Dissent::Ignore
            && self.agreed.as_ref().is_none_or(|agreed| agreed.policy.ignores_dissent(package))
    }

    /// Returns `true` if these voters satisfy the general rule and that of each override.
    pub fn is_met_by(&self, names: &BTreeSet<&Name>) -> bool {
        let agrees =
            |voter: &Voter| names.contains(voter.name()).then_some(Agreement::OnAnyPlatform);
        self.package_policies()
            .filter(|part| !matches!(part.source(), RuleSource::Exemption { .. }))
            .all(|part| part.rule().met(&self.voters, &agrees))
    }
}

impl<'p> PackagePolicy<'p> {
    /// Returns the agreed rule, with its part that applies to the package.
    pub(crate) fn agreed(&self) -> Option<(&'p Agreed, Self)> {
        let agreed = self.policy.agreed.as_deref()?;
        let section = PolicySection { current: self.section.agreed, ..PolicySection::default() };
        Some((agreed, Self { policy: &agreed.policy, section }))
    }
}
