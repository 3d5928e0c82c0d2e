//! Collects the facts for `upkeep.rs`: the archives of the group's packages, and those in the
//! store.
//!
//! This file walks through the sets. `scanner.rs` finds and marks the archives of one package, and
//! `marks.rs` reads those marks to tell which archives may be evicted.

mod marks;
mod scanner;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use protocol::{id::NarHash, output::Output};
use store::Store;
use sync::RECENT_SETS;
use trust::group::{Document, PackageSet, catalogue::Offer};

use self::scanner::Examined;
pub(crate) use self::{
    marks::{has_seeded, mark_old_set, release_old_sets, stored},
    scanner::Examiner,
};
use super::{
    tables::{Finding, Memory, Tables},
    upkeep::{Age, Package, Set},
};
use crate::{
    lag::SETS_BEHIND_MAX,
    machine::{Call, Result, results::catalogues},
};

/// Maximum age of the examination of a package in the current or the waiting set.
const LIVE_LIFETIME: Duration = Duration::from_hours(1);

/// Maximum age of the examination of a package in a replaced set.
const PAST_LIFETIME: Duration = Duration::from_hours(24);

/// An attribute of one set.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PackageKey {
    pub(crate) set: NarHash,
    pub(crate) attribute: String,
}

/// The results of the last survey, which the next one reuses as long as they are current.
#[derive(Default)]
pub(crate) struct Survey {
    examined: BTreeMap<PackageKey, Examined>,
    tables: Memory,
    /// `true` if some packages were not evaluated, for lack of time or because pages are on their
    /// way.
    pub(crate) is_partial: bool,
    /// `true` if the time ran out, so that another survey can make progress at once.
    pub(crate) has_more: bool,
}

/// The limits of a survey by a running node, which can leave packages to its next survey.
pub(crate) struct Haste {
    /// The time after which no further package is evaluated, if its set has tables.
    pub(crate) end: Instant,
    /// The archives whose download has failed. Any other missing page is expected soon.
    pub(crate) failed: BTreeSet<NarHash>,
}

/// One survey in progress.
struct Surveyor<'s> {
    examiner: &'s Examiner<'s>,
    tables: Tables,
    haste: Option<Haste>,
    earlier: BTreeMap<PackageKey, Examined>,
    survey: Survey,
}

/// Returns the current set, and the waiting one if there is one.
pub(crate) fn live_sets(group: &Document) -> impl Iterator<Item = &PackageSet> {
    let current = group.packages(attest::now());
    group.terms().packages.iter().skip_while(move |set| *set != current)
}

/// Returns the replaced sets, with the packages that users may get instead of those in `current`.
pub(crate) fn past_sets(examiner: &Examiner<'_>, current: &Set) -> Result<Vec<Set>> {
    Surveyor::new(examiner, Survey::default(), None)?.add_past(current, 0)
}

impl Survey {
    /// Returns all sets of the group, with the current one first.
    pub(crate) fn take(
        &mut self,
        call: &Call,
        store: &Arc<Store>,
        group: &Document,
        haste: Option<Haste>,
    ) -> Result<Vec<Set>> {
        let examiner = Examiner::new(call, store, group)?;
        let mut surveyor = Surveyor::new(&examiner, std::mem::take(self), haste)?;

        let mut sets = Vec::new();
        for (set, age) in live_sets(group).zip([Age::Current, Age::Waiting]) {
            sets.push(surveyor.add(set, age)?);
        }
        sets.extend(surveyor.add_past(&sets[0], RECENT_SETS)?);
        sets[0].pages.extend(surveyor.tables.report_pages());

        *self = Self { tables: surveyor.tables.memory, ..surveyor.survey };
        Ok(sets)
    }
}

impl<'s> Surveyor<'s> {
    fn new(examiner: &'s Examiner<'s>, earlier: Survey, haste: Option<Haste>) -> Result<Self> {
        let tables =
            Tables::new(&examiner.onlooker, examiner.store, &examiner.group, earlier.tables)?;
        Ok(Self { examiner, tables, haste, earlier: earlier.examined, survey: Survey::default() })
    }

    /// Returns the replaced sets, newest first. Beyond the `recent` first ones, only the packages
    /// that no later set has accepted are examined.
    fn add_past(&mut self, current: &Set, recent: usize) -> Result<Vec<Set>> {
        let group = &self.examiner.group;
        let mut past = self.examiner.onlooker.offline_client().known_sets()?;
        past.retain(|set| live_sets(group).all(|live| live.nar != set.nar));

        let mut unaccepted = BTreeSet::from_iter(self.attributes(group.packages(attest::now())));
        for package in current.packages.iter().filter(|package| package.is_accepted) {
            unaccepted.remove(&package.attribute);
        }

        let mut sets = Vec::new();
        for (index, mut set) in past.into_iter().enumerate() {
            let age = if index < recent { Age::Recent } else { Age::Old };
            if age == Age::Old {
                if index >= SETS_BEHIND_MAX {
                    set.attributes.clear();
                } else if set.catalogue().is_some() {
                    // A server that joined after the set was replaced lacks its catalogue, so it
                    // tries every package that is still unaccepted.
                    set.attributes = unaccepted.iter().cloned().collect();
                } else {
                    set.attributes.retain(|name| unaccepted.contains(name));
                }
            }

            let mut set = self.add(&set, age)?;
            for package in set.packages.iter_mut().filter(|package| package.is_accepted) {
                package.stands_in = unaccepted.remove(&package.attribute);
            }
            sets.push(set);
        }
        Ok(sets)
    }

    /// Returns the attributes that the members build, as far as the store has the set's catalogue.
    fn attributes(&mut self, set: &PackageSet) -> Vec<String> {
        match set.catalogue() {
            Some(first) => {
                catalogues::built(&self.tables.catalogue(first.page()).entries).cloned().collect()
            }
            None => set.attributes.clone(),
        }
    }

    /// Examines the packages of one set, unless the last survey has a current result for them.
    fn add(&mut self, set: &PackageSet, age: Age) -> Result<Set> {
        let trust = &self.examiner.trust;
        let catalogue = set.catalogue().map(|first| self.tables.catalogue(first.page()));
        let mut pages = Vec::new();
        if let Some(catalogue) = &catalogue {
            self.examiner.mark_catalogue(set, &catalogue.pages);
            pages.extend(&catalogue.pages);
            pages.extend(self.tables.pages(&set.nar, &catalogue.entries));
        }

        // Once the missing pages have arrived, the tables will make most evaluations unnecessary.
        let awaits_pages = catalogue.is_some() && self.expects_download(&pages);
        self.survey.is_partial |= awaits_pages;

        let attributes = self.attributes(set);
        if attributes.is_empty() || !self.examiner.has_set(set) {
            return Ok(Set { archive: set.archive(), age, packages: Vec::new(), pages });
        }

        let lifetime = if age.is_live() { LIVE_LIFETIME } else { PAST_LIFETIME };
        let mut packages = Vec::new();
        for attribute in attributes {
            let key = PackageKey { set: set.nar, attribute: attribute.clone() };
            let known = self.earlier.remove(&key).filter(|known| known.is_current(trust, lifetime));
            let examined = match (known, &catalogue) {
                (Some(known), _) => known,
                (None, Some(catalogue)) => self.examine_by_tables(
                    set,
                    &attribute,
                    &catalogue.entries[&attribute],
                    awaits_pages,
                )?,
                (None, None) => self.examiner.examine(set, &attribute)?,
            };

            packages.push(Package { attribute, ..examined.package.clone() });
            self.survey.examined.insert(key, examined);
        }
        Ok(Set { archive: set.archive(), age, packages, pages })
    }

    /// Returns `true` if the node is about to download one of `pages`, or a page of a report.
    fn expects_download(&self, pages: &[Output]) -> bool {
        let Some(haste) = &self.haste else { return false };
        let store = self.examiner.store;

        let mut wanted = pages.iter().copied().chain(self.tables.report_pages());
        wanted.any(|page| !store.contains(&page.nar) && !haste.failed.contains(&page.nar))
    }

    fn examine_by_tables(
        &mut self,
        set: &PackageSet,
        attribute: &str,
        offer: &Offer,
        awaits_pages: bool,
    ) -> Result<Examined> {
        let is_late = self.haste.as_ref().is_some_and(|haste| haste.end <= Instant::now());
        match self.tables.accepted_package(set, attribute, offer)? {
            Finding::Known(package) => {
                Ok(Examined::from_tables(self.examiner.take_stock(set, package)))
            }
            Finding::Absent => Ok(Examined::default()),
            Finding::Open if awaits_pages || is_late => {
                self.survey.is_partial = true;
                self.survey.has_more |= !awaits_pages;
                Ok(Examined::default())
            }
            Finding::Open => self.examiner.examine(set, attribute),
        }
    }
}
