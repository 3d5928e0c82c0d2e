//! Joins the records that describe the same faults, and decides which faults are still open.
//!
//! Aliases do not always mean the same fault: one record can list several CVEs. A patch or an
//! acceptance therefore closes faults, and a record is closed when all of its faults are.

use std::{collections::BTreeSet, sync::Arc};

use serde::Serialize;

use super::{Query, Record, record::key};
use crate::bill::Component;

/// The databases that give each fault its own name. The first that a group has decides.
const FAULT_PREFIXES: [&str; 2] = ["CVE-", "GHSA-"];

/// Debian's rating for a fault that has no effect on security.
const UNIMPORTANT: &str = "unimportant";

/// RustSec's rating for a notice that a crate has no maintainer.
const UNMAINTAINED: &str = "unmaintained";

/// Names of advisories in their normal form.
type Keys = BTreeSet<String>;

/// The open records that share a name.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Advisory {
    pub id: String,
    pub aliases: BTreeSet<String>,
    pub summary: String,
    /// The rating, in the words of the database.
    pub severity: Option<String>,
    /// The lowest later version that none of the records affects.
    pub fixed_in: Option<String>,
    #[serde(skip)]
    records: Vec<Arc<Record>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Vulnerability,
    Unimportant,
    Unmaintained,
}

impl Kind {
    fn from_rating(rating: Option<&str>) -> Self {
        match rating {
            Some(UNIMPORTANT) => Self::Unimportant,
            Some(UNMAINTAINED) => Self::Unmaintained,
            _ => Self::Vulnerability,
        }
    }
}

impl Advisory {
    fn names(&self) -> impl Iterator<Item = &String> {
        self.aliases.iter().chain([&self.id])
    }

    pub fn is_same(&self, other: &Self) -> bool {
        self.names().any(|name| *name == other.id || other.aliases.contains(name))
    }

    pub fn kind(&self) -> Kind {
        Kind::from_rating(self.severity.as_deref())
    }

    /// Returns the lowest later version of a component that none of the advisories affects.
    pub fn common_fix(component: &Component, advisories: &[Self]) -> Option<String> {
        let records = advisories.iter().flat_map(|advisory| advisory.records.iter().cloned());
        first_unaffected(&Query::new(component).ok()?, &Vec::from_iter(records))
    }
}

/// Returns the first rating. A fault is minor only if all of its records say so.
fn severity(query: &Query, records: &[Arc<Record>]) -> Option<String> {
    let ratings = records.iter().map(|record| record.severity(query));
    let (serious, minor): (Vec<_>, Vec<_>) =
        ratings.partition(|rating| Kind::from_rating(rating.as_deref()) == Kind::Vulnerability);
    let counted = if serious.is_empty() { minor } else { serious };
    counted.into_iter().flatten().next()
}

fn first_unaffected(query: &Query, records: &[Arc<Record>]) -> Option<String> {
    let mut fixes = Vec::from_iter(records.iter().flat_map(|record| record.later_fixes(query)));
    fixes.sort_by_cached_key(|version| query.parse_version(version));
    fixes.dedup();
    let ends_all = |version: &&String| {
        let later = Query { version: (*version).clone(), ..query.clone() };
        !records.iter().any(|record| record.affects(&later))
    };
    fixes.into_iter().find(ends_all).cloned()
}

/// The records about one component, by their state.
#[derive(Default)]
pub struct Assessment {
    pub open: Vec<Advisory>,
    pub patched: BTreeSet<String>,
    pub ignored: BTreeSet<String>,
    /// The names of all records and of their faults.
    pub(super) keys: Keys,
}

impl Assessment {
    pub(super) fn new(
        query: &Query,
        records: &[Arc<Record>],
        component: &Component,
        accepted: &Keys,
    ) -> Self {
        let groups = groups(records);
        let closed_by = |counts: fn(&str) -> bool| {
            let patches = component.patches.iter().filter(|(name, _)| counts(name));
            let fixed = Keys::from_iter(patches.flat_map(|(_, ids)| ids).map(|id| key(id)));
            Closed {
                patched: implied(&groups, &fixed),
                all: implied(&groups, &(accepted | &fixed)),
            }
        };
        // If Debian names a later revision, its patch in this one was incomplete. A changelog proves
        // nothing.
        let own = closed_by(|name| !name.starts_with("debian/"));
        let with_debian =
            closed_by(|name| !name.starts_with("debian/") || name.starts_with("debian/patches/"));
        let closed = |record: &Record| {
            if record.later_fixes(query).next().is_some() { &own } else { &with_debian }
        };
        let mut assessment = Self::default();
        for group in &groups {
            assessment.add(query, group, closed);
        }
        assessment
    }

    fn add<'c>(&mut self, query: &Query, group: &Group, closed: impl Fn(&Record) -> &'c Closed) {
        self.keys.extend(group.keys.iter().cloned());
        self.keys.extend(group.records.iter().flat_map(|record| record.upstream_keys()));
        let mut open = group.records.clone();
        open.retain(|record| !group.is_closed(record, &closed(record).all));
        let Some(first) = open.first() else {
            let is_patched =
                |record: &Arc<Record>| group.is_closed(record, &closed(record).patched);
            let is_patched = group.records.iter().all(is_patched);
            let list = if is_patched { &mut self.patched } else { &mut self.ignored };
            list.insert(group.records[0].id.clone());
            return;
        };
        let closed = closed(first);
        let is_ended = |name: &&String| closed.all.contains(&key(name));
        for name in group.records.iter().flat_map(|record| record.names()).filter(is_ended) {
            let is_patched = closed.patched.contains(&key(name));
            let list = if is_patched { &mut self.patched } else { &mut self.ignored };
            list.insert(name.clone());
        }
        let names = open.iter().flat_map(|record| record.names());
        let mut aliases = BTreeSet::from_iter(names.filter(|name| !is_ended(name)).cloned());
        let id = aliases.take(&first.id).or_else(|| aliases.pop_first());
        self.open.push(Advisory {
            id: id.unwrap_or_else(|| first.id.clone()),
            aliases,
            summary: first.summary(),
            severity: severity(query, &open),
            fixed_in: first_unaffected(query, &open),
            records: open,
        });
    }
}

/// The names of the records and the faults that are closed.
struct Closed {
    patched: Keys,
    /// The same, and the accepted ones.
    all: Keys,
}

/// Records that are connected by their names.
#[derive(Default)]
struct Group {
    /// The record with the most faults comes first.
    records: Vec<Arc<Record>>,
    keys: Keys,
    faults: Keys,
}

fn groups(records: &[Arc<Record>]) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for record in records {
        let keys = record.keys();
        let mut joined = Group { records: vec![record.clone()], keys, faults: Keys::new() };
        for other in
            Vec::from_iter(groups.extract_if(.., |other| !other.keys.is_disjoint(&joined.keys)))
        {
            joined.records.extend(other.records);
            joined.keys.extend(other.keys);
        }
        groups.push(joined);
    }
    for Group { records, keys, faults } in &mut groups {
        let with_prefix =
            |prefix| Keys::from_iter(keys.iter().filter(|key| key.starts_with(prefix)).cloned());
        let mut by_database = FAULT_PREFIXES.into_iter().map(with_prefix);
        *faults = by_database.find(|names| !names.is_empty()).unwrap_or_default();
        records.sort_by_cached_key(|record| {
            let lacking =
                if faults.len() > 1 { faults.difference(&record.keys()).count() } else { 0 };
            (lacking, record.id.clone())
        });
    }
    groups.sort_by_cached_key(|group| group.records[0].id.clone());
    groups
}

/// Returns the names in `named`, and those that are closed with them.
fn implied(groups: &[Group], named: &Keys) -> Keys {
    let mut closed = named.clone();
    for group in groups.iter().filter(|group| !group.keys.is_disjoint(named)) {
        if group.faults.len() <= 1 {
            closed.extend(group.keys.iter().cloned());
            continue;
        }
        for record in &group.records {
            let (id, faults) = (key(&record.id), &record.keys() & &group.faults);
            // Such a record is about one fault, although OSV adds the aliases of its aliases.
            let is_about_one = FAULT_PREFIXES.iter().any(|prefix| id.starts_with(prefix));
            if named.contains(&id) && (faults.len() == 1 || !is_about_one) {
                closed.extend(faults);
            }
        }
    }
    closed
}

impl Group {
    fn is_closed(&self, record: &Record, closed: &Keys) -> bool {
        let id = key(&record.id);
        let are_closed = |faults: &Keys| !faults.is_empty() && faults.is_subset(closed);
        closed.contains(&id) && !self.faults.contains(&id)
            || are_closed(&(&record.keys() & &self.faults))
            || are_closed(&self.faults)
            || self.faults.len() <= 1 && are_closed(&record.upstream_keys())
    }
}
