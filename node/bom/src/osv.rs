//! Finds the advisories about components in OSV's data.
//!
//! ```text
//! Component ── query.rs ──▶ Query ── api.rs or copy.rs ──▶ records ── faults.rs ──▶ advisories
//! ```

pub mod accepted;
pub mod api;
pub mod copy;
mod faults;
mod input;
mod query;
mod record;
mod tag;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
};

use protocol::plain::escape_line;

use self::{accepted::Accepted, tag::Tag};
pub use self::{
    faults::{Advisory, Assessment, Kind},
    query::{Obstacle, Query},
    record::Record,
};
use crate::bill::Component;

#[derive(Debug, thiserror::Error)]
pub enum DataError {
    #[error("cannot read OSV's data from `{}`", escape_line(.place))]
    Read { place: String, source: Cause },
    #[error("cannot save OSV's data in `{}`", escape_line(.place))]
    Save { place: String, source: std::io::Error },
    #[error("cannot read the accepted advisories in `{}`", escape_line(.place))]
    Accepted { place: String, source: Cause },
}

type Cause = Box<dyn std::error::Error + Send + Sync>;

impl DataError {
    pub fn hint(&self) -> &'static str {
        match self {
            Self::Read { .. } => {
                "nothing was checked; try again, or get a copy with `--data DIRECTORY --download`"
            }
            Self::Save { .. } => "make room there, or choose another directory with `--data`",
            Self::Accepted { .. } => {
                "name a file with lines such as `CVE-2099-0001 2099-12-31 The parser is not compiled`"
            }
        }
    }
}

/// The records that affect each query.
#[derive(Default)]
pub struct Answers {
    records: BTreeMap<Query, Vec<Arc<Record>>>,
    /// The traces of each package in a copy, whatever the version. `None` for the service.
    mentions: Option<BTreeMap<Query, Mention>>,
    /// The reason for each ecosystem whose data is missing or old.
    pub doubts: BTreeMap<String, String>,
    /// The files of a copy whose record names no package.
    pub unmatchable: BTreeSet<PathBuf>,
}

/// The traces of a package in the records of a copy.
#[derive(Default)]
struct Mention {
    /// The fewest numbers in a tag that a record lists.
    tag_numbers_min: Option<usize>,
}

impl Answers {
    /// Returns the reason why an advisory about a component could have been missed.
    pub fn obstacle(&self, component: &Component) -> Option<Obstacle> {
        let query = match Query::new(component) {
            Ok(query) => query,
            Err(obstacle) => return Some(obstacle),
        };
        let mention = self.mentions.as_ref().and_then(|mentions| mentions.get(&query));
        let has_match = self.records.contains_key(&query);
        match query.obstacle {
            // Only source packages have records.
            Some(Obstacle::BinaryPackage) if has_match || mention.is_some() => {}
            Some(Obstacle::Commit) if self.mentions.is_none() => {}
            Some(obstacle) => return Some(obstacle),
            None => {}
        }
        if self.doubts.contains_key(&query.ecosystem) {
            return Some(Obstacle::NoData);
        }
        // A branch such as `release-1.2` has fewer numbers than the releases on it.
        let numbers = Tag::new(&query.name, &query.version).numbers();
        let is_unlike = |mention: &Mention| mention.tag_numbers_min.is_none_or(|min| numbers < min);
        (query.is_repository() && !has_match && mention.is_some_and(is_unlike))
            .then_some(Obstacle::UnlikeTags)
    }

    /// Sorts the records about a component into open and closed ones.
    pub fn assess(&self, component: &Component, accepted: &Accepted) -> Assessment {
        let found = Query::new(component).ok().and_then(|query| self.records.get_key_value(&query));
        found.map_or_else(Assessment::default, |(query, records)| {
            Assessment::new(query, records, component, &accepted.keys())
        })
    }
}
