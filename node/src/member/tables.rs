//! Takes the state of the group's packages from the members' tables, so that a node need not
//! evaluate them. `inventory.rs` evaluates those that the tables leave open.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{id::NarHash, key::AttesterKey, output::Output};
use store::Store;
use sync::{PageStore, Reports};
use tracing::debug;
use trust::{
    group::{Document, PackageSet, catalogue::Offer},
    policy::Policy,
    results::{
        Details, SignedResult,
        page::BYTES_MAX,
        table,
        verdict::{Doubt, Support},
    },
};

use super::upkeep::Package;
use crate::machine::{
    Call, Result,
    results::catalogues::{self, Offers},
};

/// The state of one attribute, as far as the tables tell.
pub(super) enum Finding {
    Known(Package),
    /// There is nothing to keep until further entries arrive.
    Absent,
    /// Only an evaluation can tell.
    Open,
}

/// The entries of a catalogue or a table, as far as the store has its pages.
pub(super) struct Parsed<T> {
    pub(super) entries: BTreeMap<String, T>,
    pub(super) pages: Vec<Output>,
    pub(super) is_whole: bool,
}

/// The whole catalogues and tables of the last inventory, by their first page.
#[derive(Default)]
pub(super) struct Memory {
    catalogues: BTreeMap<Output, Arc<Parsed<Offer>>>,
    tables: BTreeMap<Output, Arc<Parsed<SignedResult>>>,
}

/// The members' reports, with the pages that this store has.
pub(super) struct Tables {
    reports: Reports,
    own: Vec<AttesterKey>,
    is_member: bool,
    earlier: Memory,
    pub(super) memory: Memory,
}

impl Tables {
    pub(super) fn new(
        call: &Call,
        store: &Arc<Store>,
        group: &Document,
        earlier: Memory,
    ) -> Result<Self> {
        let mut reports = call.within_store().read_only_view(group).client()?.reports(store)?;
        // Stale votes count here, so that the archives are still there when the members return from
        // a long holiday.
        reports.trust = reports.trust.map_policy(Policy::ageless);

        let own = call.machine.keys().attesters()?;
        Ok(Self {
            reports,
            is_member: group.member(&own).is_some(),
            own,
            earlier,
            memory: Memory::default(),
        })
    }

    pub(super) fn catalogue(&mut self, first: Output) -> Arc<Parsed<Offer>> {
        let page_store = &self.reports.pages;
        let known = self
            .earlier
            .catalogues
            .remove(&first)
            .filter(|known| known.is_intact(&page_store.store));
        self.memory
            .catalogues
            .entry(first)
            .or_insert_with(|| known.unwrap_or_else(|| Parsed::read(page_store, first)))
            .clone()
    }

    fn table(&mut self, first: Output) -> Arc<Parsed<SignedResult>> {
        let page_store = &self.reports.pages;
        let known =
            self.earlier.tables.remove(&first).filter(|known| known.is_intact(&page_store.store));
        self.memory
            .tables
            .entry(first)
            .or_insert_with(|| known.unwrap_or_else(|| Parsed::read(page_store, first)))
            .clone()
    }

    /// Returns the pages of the members' reports.
    pub(super) fn report_pages(&self) -> impl Iterator<Item = Output> {
        self.reports
            .signatures
            .iter()
            .filter_map(|signature| signature.page)
            .filter(|page| page.size <= BYTES_MAX)
    }

    /// Returns the pages of all tables for a set, with the details of the names in its catalogue.
    pub(super) fn pages(&mut self, set: &NarHash, offers: &Offers) -> BTreeSet<Output> {
        let mut pages = BTreeSet::new();
        for first in Vec::from_iter(self.reports.tables(set).map(|table| table.first)) {
            let table = self.table(first);
            pages.extend(&table.pages);
            let named = table.entries.iter().filter(|(name, _)| offers.contains_key(*name));
            pages.extend(named.map(|(_, entry)| entry.details));
        }

        pages.retain(|page| page.size <= BYTES_MAX);
        pages
    }

    /// Returns each member's entry for a name.
    fn supports(&mut self, set: &NarHash, name: &str) -> Vec<Support> {
        let firsts = Vec::from_iter(self.reports.tables(set).map(|table| table.first));
        let parsed = Vec::from_iter(firsts.into_iter().map(|first| self.table(first)));

        let tables = self.reports.tables(set).zip(parsed);
        let support = tables.filter_map(|(table, parsed)| {
            Some(Support::new(table.key, table.report, parsed.entries.get(name)?.clone()))
        });
        support.collect()
    }

    /// Returns `true` if a key that `is_wanted` has signed an entry for an attribute or for a
    /// package inside it, in any set.
    fn has_entry(&mut self, attribute: &str, is_wanted: impl Fn(&AttesterKey) -> bool) -> bool {
        let signatures =
            self.reports.signatures.iter().filter(|signature| is_wanted(&signature.key));
        let reports = signatures.filter_map(|signature| signature.report.as_ref());
        let firsts = Vec::from_iter(reports.flat_map(|report| report.tables.values().copied()));

        firsts
            .into_iter()
            .any(|first| catalogues::within(&self.table(first).entries, attribute).next().is_some())
    }

    /// Returns a package if the entries accept it.
    pub(super) fn accepted_package(
        &mut self,
        set: &PackageSet,
        attribute: &str,
        offer: &Offer,
    ) -> Result<Finding> {
        let supports = self.supports(&set.nar, attribute);
        let is_voted = supports.iter().any(|support| self.is_own(support));

        let doubt = match self.reports.accept(&set.nar, attribute.into(), offer, supports)? {
            Ok(accepted) => {
                return Ok(Finding::Known(Package {
                    is_accepted: true,
                    details: accepted.supports.first().map(|support| support.entry.details),
                    is_voted,
                    ..package(attribute, &accepted.details)
                }));
            }
            Err(doubt) => doubt,
        };

        // An unavailable report may have entries too.
        let is_withheld =
            self.reports.signatures.iter().any(|signature| signature.report.is_none());
        // A seed node can wait for the missing entries. A member must keep what it has built
        // meanwhile.
        let can_wait = doubt == Doubt::Quorum && offer.is_package && !self.is_member;
        if is_withheld || (!can_wait && self.has_entry(attribute, |_| true)) {
            return Ok(Finding::Open);
        }
        Ok(Finding::Absent)
    }

    /// Returns a package for which this member has an entry.
    pub(super) fn own_package(&mut self, set: &PackageSet, attribute: &str) -> Result<Finding> {
        let Some(catalogue) = set.catalogue() else { return Ok(Finding::Open) };
        let own =
            self.supports(&set.nar, attribute).into_iter().find(|support| self.is_own(support));

        // If the page with the entry's details is lost, the package is evaluated instead.
        if let Some(own) = own
            && let Ok(details) = self.reports.details(own.entry.details)
        {
            let catalogue = self.catalogue(catalogue.page());
            let offer = catalogue.entries.get(attribute).cloned().unwrap_or_default();
            let is_accepted =
                matches!(self.accepted_package(set, attribute, &offer)?, Finding::Known(_));
            return Ok(Finding::Known(Package {
                is_voted: true,
                is_accepted,
                ..package(attribute, &details)
            }));
        }

        // Two kinds of package may be finished without an entry, and are evaluated so that users
        // need not wait for them. One has an entry for another set, and is probably unchanged. The
        // other was built before the group had reports.
        let keys = self.own.clone();
        let has_report = self
            .reports
            .signatures
            .iter()
            .any(|signature| keys.contains(&signature.key) && signature.report.is_some());
        let predates_reports = !has_report && self.has_builds()?;
        if predates_reports || self.has_entry(attribute, |key| keys.contains(key)) {
            return Ok(Finding::Open);
        }
        Ok(Finding::Absent)
    }

    fn has_builds(&self) -> Result<bool> {
        Ok(self.reports.pages.store.realisations()?.next().is_some())
    }

    fn is_own(&self, support: &Support) -> bool {
        self.own.contains(&support.key) && support.stands(self.reports.trust.key_statuses())
    }
}

impl<T: serde::de::DeserializeOwned> Parsed<T> {
    fn read(page_store: &PageStore, first: Output) -> Arc<Self> {
        let contents = table::read(&|pages| page_store.load(pages), first);

        let mut entries = BTreeMap::new();
        for (name, value) in contents.entries {
            match serde_json::from_value(value) {
                Ok(entry) => {
                    entries.insert(name, entry);
                }
                // Other people write these pages, and one bad entry must not hide the rest.
                Err(error) => debug!(name, %error, "skipping a malformed entry"),
            }
        }
        Arc::new(Self { entries, pages: contents.pages, is_whole: contents.gap.is_none() })
    }

    /// Returns `false` if the pages must be read again, which restores a lost one from the cache.
    fn is_intact(&self, store: &Store) -> bool {
        self.is_whole && self.pages.iter().all(|page| store.contains(&page.nar))
    }
}

/// Returns the archives of a package with these steps.
fn package(attribute: &str, details: &Details) -> Package {
    let mut package = Package { attribute: attribute.into(), ..Package::default() };
    for (index, step) in details.steps.iter().enumerate() {
        let is_needed = step.is_read || index + 1 == details.steps.len();
        if is_needed {
            package.outputs.extend(step.outputs.values());
        }
        if step.is_fetch {
            package.sources.extend(step.outputs.values());
        } else if !is_needed {
            package.steps.extend(step.outputs.values().map(|output| output.nar));
        }
    }
    package
}
