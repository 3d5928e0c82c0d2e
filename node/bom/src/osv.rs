//! Finds the advisories about components in OSV's data.

pub mod api;
pub mod copy;
mod record;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::Serialize;

pub use self::record::Record;
use crate::{bill::Component, purl::Purl};

/// The release of Debian for a package URL that names none.
const DEBIAN: &str = "13";

const CODE_NAMES: [(&str, u8); 3] = [("bookworm", 12), ("trixie", 13), ("forky", 14)];

#[derive(Debug, thiserror::Error)]
#[error("cannot read OSV's data from `{}`", protocol::plain::escape_line(.place))]
pub struct DataError {
    place: String,
    source: Cause,
}

const UNIMPORTANT: &str = "unimportant";

type Cause = Box<dyn std::error::Error + Send + Sync>;

/// A component in OSV's terms.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Query {
    pub ecosystem: String,
    name: String,
    version: String,
}

#[derive(Default)]
pub struct Answers {
    records: BTreeMap<Query, Vec<Arc<Record>>>,
    /// The reason for each ecosystem whose data is missing or old.
    pub doubts: BTreeMap<String, String>,
}

/// One fault, which several databases may describe.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Advisory {
    pub id: String,
    pub aliases: BTreeSet<String>,
    pub summary: String,
    /// The rating, in the words of the database.
    pub severity: Option<String>,
    pub fixed_in: Option<String>,
    #[serde(skip)]
    pub is_patched: bool,
}

impl Query {
    /// Returns `None` for a component that OSV cannot know.
    pub fn new(component: &Component) -> Option<Self> {
        let Purl { kind, name, version, qualifiers } = Purl::parse(&component.purl)?;
        let version = version?;
        let (ecosystem, name) = match &*kind {
            "cargo" => ("crates.io".into(), name),
            "npm" => ("npm".into(), name),
            "pypi" => ("PyPI".into(), name),
            "golang" => {
                return Some(Self {
                    ecosystem: "Go".into(),
                    name,
                    version: version.trim_start_matches('v').into(),
                });
            }
            "github" => ("GIT".into(), format!("https://github.com/{name}")),
            "deb" => {
                let release =
                    qualifiers.get("distro").map_or(DEBIAN, |it| it.trim_start_matches("debian-"));
                (
                    format!(
                        "Debian:{}",
                        CODE_NAMES
                            .iter()
                            .find(|it| it.0 == release)
                            .map(|it| it.1)
                            .or(release.parse().ok())?
                    ),
                    name.strip_prefix("debian/")?.into(),
                )
            }
            _ => return None,
        };
        Some(Self { ecosystem, name, version })
    }

    /// Returns the ecosystem without its release.
    fn family(&self) -> &str {
        self.ecosystem.split(':').next().unwrap_or_default()
    }
}

impl Advisory {
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.aliases.iter().chain([&self.id])
    }

    pub fn is_same(&self, other: &Self) -> bool {
        self.names().any(|it| *it == other.id || other.aliases.contains(it))
    }

    pub fn is_unimportant(&self) -> bool {
        self.severity.as_deref() == Some(UNIMPORTANT)
    }
}

impl Answers {
    pub fn about(&self, component: &Component) -> Vec<Advisory> {
        let Some(query) = Query::new(component) else { return Vec::new() };
        let mut records = Vec::from_iter(self.records.get(&query).into_iter().flatten());
        records.sort_by_key(|it| &it.id);
        let mut all: Vec<Advisory> = Vec::new();
        for record in records {
            let mut new = record.advisory(&query, component);
            for old in Vec::from_iter(all.extract_if(.., |it| it.is_same(&new))) {
                let mut aliases = BTreeSet::from_iter(old.names().chain(new.names()).cloned());
                aliases.remove(&old.id);
                let is_minor = old.is_unimportant();
                new = Advisory {
                    aliases,
                    severity: if is_minor {
                        new.severity
                    } else {
                        old.severity.or(new.severity.filter(|it| it != UNIMPORTANT))
                    },
                    fixed_in: old.fixed_in.or(new.fixed_in),
                    is_patched: old.is_patched || new.is_patched,
                    ..old
                };
            }
            all.push(new);
        }
        all
    }
}
