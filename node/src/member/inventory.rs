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

use self::scanner::Scanned;
pub(crate) use self::{
    marks::{has_seeded, mark_old_set, release_old_sets, stored},
    scanner::Scanner,
};
use super::{
    tables::{Finding, Memory, Tables},
    upkeep::{Age, Package, Set},
};
use crate::{
    lag::SETS_BEHIND_MAX,
    machine::{Call, Result, results::catalogues},
};

/// Maximum age of the scan of a package in the current or the waiting set.
const LIVE_LIFETIME: Duration = Duration::from_hours(1);

/// Maximum age of the scan of a package in a replaced set.
const PAST_LIFETIME: Duration = Duration::from_hours(24);

/// An attribute of one set.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PackageKey {
    pub(crate) set: NarHash,
    pub(crate) attribute: String,
}

/// The results of the last inventory, which the next one reuses as long as they are current.
#[derive(Default)]
pub(crate) struct Inventory {
    scanned: BTreeMap<PackageKey, Scanned>,
    tables: Memory,
    /// `true` if some packages were not evaluated, for lack of time or because pages are on their
    /// way.
    pub(crate) is_partial: bool,
    /// `true` if the time ran out, so that another inventory can make progress at once.
    pub(crate) has_more: bool,
}

/// The limits of an inventory by a running node, which can leave packages to its next inventory.
pub(crate) struct ScanLimits {
    /// The time after which no further package is evaluated, if its set has tables.
    pub(crate) end: Instant,
    /// The archives whose download has failed. Any other missing page is expected soon.
    pub(crate) failed: BTreeSet<NarHash>,
}

/// One inventory in progress.
struct Walk<'s> {
    scanner: &'s Scanner<'s>,
    tables: Tables,
    limits: Option<ScanLimits>,
    earlier: BTreeMap<PackageKey, Scanned>,
    inventory: Inventory,
}

/// Returns the current set, and the waiting one if there is one.
pub(crate) fn live_sets(group: &Document) -> impl Iterator<Item = &PackageSet> {
    let current = group.packages(attest::now());
    group.terms().packages.iter().skip_while(move |set| *set != current)
}

/// Returns the replaced sets, with the packages that users may get instead of those in `current`.
pub(crate) fn past_sets(scanner: &Scanner<'_>, current: &Set) -> Result<Vec<Set>> {
    Walk::new(scanner, Inventory::default(), None)?.add_past(current, 0)
}

impl Inventory {
    /// Returns all sets of the group, with the current one first.
    pub(crate) fn take(
        &mut self,
        call: &Call,
        store: &Arc<Store>,
        group: &Document,
        limits: Option<ScanLimits>,
    ) -> Result<Vec<Set>> {
        let scanner = Scanner::new(call, store, group)?;
        let mut walk = Walk::new(&scanner, std::mem::take(self), limits)?;

        let mut sets = Vec::new();
        for (set, age) in live_sets(group).zip([Age::Current, Age::Waiting]) {
            sets.push(walk.add(set, age)?);
        }
        sets.extend(walk.add_past(&sets[0], RECENT_SETS)?);
        sets[0].pages.extend(walk.tables.report_pages());

        *self = Self { tables: walk.tables.memory, ..walk.inventory };
        Ok(sets)
    }
}

impl<'s> Walk<'s> {
    fn new(
        scanner: &'s Scanner<'s>,
        earlier: Inventory,
        limits: Option<ScanLimits>,
    ) -> Result<Self> {
        let tables =
            Tables::new(&scanner.read_only_view, scanner.store, &scanner.group, earlier.tables)?;
        Ok(Self {
            scanner,
            tables,
            limits,
            earlier: earlier.scanned,
            inventory: Inventory::default(),
        })
    }

    /// Returns the replaced sets, newest first. Beyond the `recent` first ones, only the packages
    /// that no later set has accepted are scanned.
    fn add_past(&mut self, current: &Set, recent: usize) -> Result<Vec<Set>> {
        let group = &self.scanner.group;
        let mut past = self.scanner.read_only_view.offline_client().known_sets()?;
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

    /// Scans the packages of one set, unless the last inventory has a current result for them.
    fn add(&mut self, set: &PackageSet, age: Age) -> Result<Set> {
        let trust = &self.scanner.trust;
        let catalogue = set.catalogue().map(|first| self.tables.catalogue(first.page()));
        let mut pages = Vec::new();
        if let Some(catalogue) = &catalogue {
            self.scanner.mark_catalogue(set, &catalogue.pages);
            pages.extend(&catalogue.pages);
            pages.extend(self.tables.pages(&set.nar, &catalogue.entries));
        }

        // Once the missing pages have arrived, the tables will make most evaluations unnecessary.
        let awaits_pages = catalogue.is_some() && self.expects_download(&pages);
        self.inventory.is_partial |= awaits_pages;

        let attributes = self.attributes(set);
        if attributes.is_empty() || !self.scanner.has_set(set) {
            return Ok(Set { archive: set.archive(), age, packages: Vec::new(), pages });
        }

        let lifetime = if age.is_live() { LIVE_LIFETIME } else { PAST_LIFETIME };
        let mut packages = Vec::new();
        for attribute in attributes {
            let key = PackageKey { set: set.nar, attribute: attribute.clone() };
            let known = self.earlier.remove(&key).filter(|known| known.is_current(trust, lifetime));
            let scanned = match (known, &catalogue) {
                (Some(known), _) => known,
                (None, Some(catalogue)) => self.scan_by_tables(
                    set,
                    &attribute,
                    &catalogue.entries[&attribute],
                    awaits_pages,
                )?,
                (None, None) => self.scanner.scan(set, &attribute)?,
            };

            packages.push(Package { attribute, ..scanned.package.clone() });
            self.inventory.scanned.insert(key, scanned);
        }
        Ok(Set { archive: set.archive(), age, packages, pages })
    }

    /// Returns `true` if the node is about to download one of `pages`, or a page of a report.
    fn expects_download(&self, pages: &[Output]) -> bool {
        let Some(limits) = &self.limits else { return false };
        let store = self.scanner.store;

        let mut wanted = pages.iter().copied().chain(self.tables.report_pages());
        wanted.any(|page| !store.contains(&page.nar) && !limits.failed.contains(&page.nar))
    }

    fn scan_by_tables(
        &mut self,
        set: &PackageSet,
        attribute: &str,
        offer: &Offer,
        awaits_pages: bool,
    ) -> Result<Scanned> {
        let is_late = self.limits.as_ref().is_some_and(|limits| limits.end <= Instant::now());
        match self.tables.accepted_package(set, attribute, offer)? {
            Finding::Known(package) => {
                Ok(Scanned::from_tables(self.scanner.mark_archives(set, package)))
            }
            Finding::Absent => Ok(Scanned::default()),
            Finding::Open if awaits_pages || is_late => {
                self.inventory.is_partial = true;
                self.inventory.has_more |= !awaits_pages;
                Ok(Scanned::default())
            }
            Finding::Open => self.scanner.scan(set, attribute),
        }
    }
}
