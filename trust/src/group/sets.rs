//! Decides which package set of a group a user takes (SPEC §24.8).
//!
//! The admins alone can sign a set, and could show it to one user only. A user therefore takes a set
//! only after a quorum of the agreed members has acknowledged a version that lists it.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use protocol::{id::NarHash, key::AttesterKey, name::Name};
use serde::{Deserialize, Serialize};

use super::{Acknowledgement, Chain, Document, PackageSet, approvals::Approval, quorum::Quorum};
use crate::key_status::KeyStatuses;

/// The parts of a set that the members acknowledge. Its date is none of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SetId {
    nar: NarHash,
    catalogue: Option<NarHash>,
}

/// A set, with the number of a version that lists it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Listing {
    set: SetId,
    number: u64,
}

/// The sets that a user may take.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ConfirmedSets {
    /// The last version that the user has chosen. It vouches for all versions before it.
    chosen: Acknowledgement,
    listings: BTreeSet<Listing>,
}

/// The acknowledgements of the versions in a chain.
pub struct Witnesses<'c> {
    chain: &'c Chain,
    quorum: Quorum<'c>,
    /// The keys that have acknowledged each version, by its number.
    keys: BTreeMap<u64, Vec<AttesterKey>>,
}

#[doc(hidden)]
impl PackageSet {
    /// Returns the identity of this set for [`ConfirmedSets`].
    pub fn id(&self) -> SetId {
        SetId { nar: self.nar, catalogue: self.catalogue().map(|catalogue| catalogue.nar) }
    }
}

impl Listing {
    /// Returns the listing of a set in the version `number`.
    pub fn new(number: u64, set: &PackageSet) -> Self {
        Self { set: set.id(), number }
    }

    fn is_in(&self, version: &Document) -> bool {
        let mut sets = version.terms().packages.iter();
        sets.any(|set| set.nar == self.set.nar && set.id() == self.set)
    }

    /// Returns the numbers of the consecutive versions around this one that list the set. A set
    /// that returns after a gap needs new acknowledgements, or an admin could take one user back to
    /// any set with a known fault.
    fn run(&self, chain: &Chain) -> RangeInclusive<u64> {
        let versions = chain.versions();
        let position = versions.partition_point(|version| version.terms().number < self.number);
        let (before, rest) = versions.split_at(position);

        let earlier = before.iter().rev().take_while(|version| self.is_in(version)).count();
        let later = rest.iter().skip(1).take_while(|version| self.is_in(version)).count();
        self.number - earlier as u64..=self.number + later as u64
    }
}

impl<'c> Witnesses<'c> {
    /// Counts the acknowledgements of the members of `agreed`.
    pub fn new(
        chain: &'c Chain,
        agreed: &'c Document,
        acknowledgements: &[Approval],
        statuses: &KeyStatuses,
        now: u64,
    ) -> Self {
        let mut keys = BTreeMap::<_, Vec<_>>::new();
        for Approval { key, seq, version } in acknowledgements {
            // A retraction cannot make a set secret again.
            let counts = statuses.get(key).is_none_or(|status| status.is_authentic(*seq));
            if counts && chain.find(version).is_some() {
                keys.entry(version.number).or_default().push(*key);
            }
        }
        Self { chain, quorum: Quorum::new(agreed, statuses, now), keys }
    }

    /// Returns the members that have not acknowledged a set, unless the others are a quorum.
    pub fn missing(&self, listing: Listing) -> Option<Vec<Name>> {
        let keys = self.keys.range(listing.run(self.chain)).flat_map(|(_, keys)| keys);
        self.quorum.missing(keys.copied())
    }
}

impl ConfirmedSets {
    /// Begins with the version of the user's link.
    pub fn new(chosen: &Document) -> Self {
        Self { chosen: chosen.acknowledgement(), listings: BTreeSet::new() }
    }

    /// Adds the sets of a further version that the user has chosen.
    pub fn choose(&mut self, chain: &Chain, version: &Document) {
        if chain.find(&self.chosen).is_none() || self.chosen < version.acknowledgement() {
            self.chosen = version.acknowledgement();
        }
    }

    /// Returns the last version that the user has chosen.
    pub fn chosen<'c>(&self, chain: &'c Chain) -> &'c Document {
        // After a move to another branch, the chosen version says nothing about its rivals.
        chain.find(&self.chosen).unwrap_or(&chain.versions()[0])
    }

    /// Returns `true` if a user may take a set.
    pub fn has(&self, chain: &Chain, listing: Listing) -> bool {
        let (first, last) = listing.run(chain).into_inner();
        let [first, last] = [first, last].map(|number| Listing { number, ..listing });
        first.number <= self.chosen(chain).terms().number
            || self.listings.range(first..=last).next().is_some()
    }

    /// Returns the sets of a chain that are not confirmed.
    pub fn lacking(&self, chain: &Chain) -> Vec<Listing> {
        let mut lacking = Vec::new();
        for pair in chain.since(self.chosen(chain)).windows(2) {
            let terms = pair[1].terms();
            let listings = terms.packages.iter().map(|set| Listing::new(terms.number, set));
            lacking.extend(listings.filter(|new| !new.is_in(&pair[0]) && !self.has(chain, *new)));
        }
        lacking
    }

    /// Adds the sets that a quorum has acknowledged.
    pub fn confirm(&mut self, witnesses: &Witnesses<'_>) {
        let lacking = self.lacking(witnesses.chain).into_iter();
        self.listings.extend(lacking.filter(|listing| witnesses.missing(*listing).is_none()));
    }

    /// Returns the set that a user takes at `now`, with the later ones that the user passes over.
    pub fn choice<'c>(&self, chain: &'c Chain, now: u64) -> Choice<'c> {
        let withdrawn = chain.withdrawn_sets();
        let mut passed = Vec::new();
        let mut last_withdrawn = None;
        let mut timeline = Timeline::new(now);

        for terms in chain.versions().iter().rev().map(Document::terms) {
            for set in timeline.step_back(&terms.packages).iter().rev() {
                if !self.has(chain, Listing::new(terms.number, set)) {
                    passed.push(set);
                } else if withdrawn.contains(&set.nar) {
                    last_withdrawn.get_or_insert(set);
                } else {
                    return Choice { current: set, passed, withdrawn: last_withdrawn };
                }
            }
        }
        let current = last_withdrawn.expect("the first version is always confirmed");
        Choice { current, passed, withdrawn: None }
    }
}

/// The result of [`ConfirmedSets::choice`].
pub struct Choice<'c> {
    /// The set that the user takes. It is a withdrawn one only if all confirmed sets are.
    pub current: &'c PackageSet,
    /// The sets that have come due since, and are not confirmed, newest first.
    pub passed: Vec<&'c PackageSet>,
    /// The set that the user would take instead if it were not withdrawn.
    pub withdrawn: Option<&'c PackageSet>,
}

/// A walk through the versions of a group, from the last to the first.
pub struct Timeline {
    now: u64,
    /// The time until which the sets of the next version could come due.
    until: u64,
}

impl Timeline {
    /// Begins before the last version.
    pub fn new(now: u64) -> Self {
        Self { now, until: now }
    }

    /// Returns those of the next version's sets that have come due. If the version was replaced
    /// while its second set was still waiting, users never got that set.
    pub fn step_back<'s>(&mut self, sets: &'s [PackageSet]) -> &'s [PackageSet] {
        let [first, ..] = sets else { return sets };
        let is_last_due = sets.last().is_some_and(|last| last.from <= self.until);
        self.until = first.from.min(self.now);
        if is_last_due { sets } else { &sets[..1] }
    }
}
