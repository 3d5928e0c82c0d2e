//! Finds a name in the catalogue and in the members' tables (SPEC §26.5).

use protocol::{id::NarHash, key::AttesterKey, output::Output};
use serde_json::Value;

use super::{
    Report,
    page::Load,
    table,
    verdict::{Doubt, Support, Verifier},
};
use crate::group::{PackageSet, catalogue::Offer};

/// A member's table for one set.
pub struct SignedTable<'t> {
    /// The key that has signed the report.
    pub key: AttesterKey,
    /// The report that names the table.
    pub report: &'t Report,
    /// The first page of the table.
    pub first: Output,
}

/// Everything that the admins and the members have signed about a name.
pub struct Found {
    /// The entry in the catalogue.
    pub offer: Offer,
    /// The entries in the members' tables.
    pub supports: Vec<Support>,
}

impl SignedTable<'_> {
    /// Returns `None` for a malformed entry.
    pub fn support(&self, entry: Value) -> Option<Support> {
        Some(Support::new(self.key, self.report, serde_json::from_value(entry).ok()?))
    }
}

impl<'c> Verifier<'c> {
    /// Returns the tables for a set in the available reports.
    pub fn tables(self, set: NarHash) -> impl Iterator<Item = SignedTable<'c>> {
        self.signatures.iter().filter_map(move |signature| {
            let report = signature.report.as_ref()?;
            Some(SignedTable { key: signature.key, report, first: *report.tables.get(&set)? })
        })
    }

    /// Returns the entries of all members for a name.
    pub fn supports(self, load: Load<'_>, set: NarHash, name: &str) -> Result<Vec<Support>, Doubt> {
        let wanted = Vec::from_iter(self.tables(set).map(|table| (table.first, name)));

        let mut supports = Vec::new();
        for (table, entry) in self.tables(set).zip(table::find(load, &wanted)) {
            if let Some(entry) = entry.map_err(|_| Doubt::Withheld)? {
                supports.push(table.support(entry).ok_or(Doubt::Entries)?);
            }
        }
        Ok(supports)
    }

    /// Looks up a name. `load` should remember its pages, because it gets each request twice.
    pub fn find(self, load: Load<'_>, set: &PackageSet, name: &str) -> Result<Found, Doubt> {
        self.check()?;
        let catalogue = set.catalogue().ok_or(Doubt::Catalogue)?.page();
        // The pages of the catalogue and of the tables then take the same round trips.
        let firsts = self.tables(set.nar).map(|table| table.first).chain([catalogue]);
        table::find(load, &Vec::from_iter(firsts.map(|first| (first, name))));

        Ok(Found {
            offer: find_offer(load, catalogue, name)?,
            supports: self.supports(load, set.nar, name)?,
        })
    }
}

fn find_offer(load: Load<'_>, catalogue: Output, name: &str) -> Result<Offer, Doubt> {
    let found = table::find(load, &[(catalogue, name)]).remove(0).map_err(|_| Doubt::Withheld)?;
    found.and_then(|value| serde_json::from_value(value).ok()).ok_or(Doubt::Catalogue)
}
