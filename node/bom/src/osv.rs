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
const DEFAULT_DEBIAN_RELEASE: &str = "13";

const DEBIAN_CODE_NAMES: [(&str, u8); 3] = [("bookworm", 12), ("trixie", 13), ("forky", 14)];

/// Debian's rating for a fault that has no effect on security.
const UNIMPORTANT: &str = "unimportant";

#[derive(Debug, thiserror::Error)]
#[error("cannot read OSV's data from `{}`", protocol::plain::escape_line(.place))]
pub struct DataError {
    place: String,
    source: Cause,
}

type Cause = Box<dyn std::error::Error + Send + Sync>;

/// A component in OSV's terms.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Query {
    pub ecosystem: String,
    name: String,
    version: String,
}

/// The records that affect each query.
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
        let mut version = version?;
        let (ecosystem, name) = match &*kind {
            "cargo" => ("crates.io".into(), name),
            "npm" => ("npm".into(), name),
            "pypi" => ("PyPI".into(), name),
            "golang" => {
                version = version.trim_start_matches('v').into();
                ("Go".into(), name)
            }
            "github" => ("GIT".into(), format!("https://github.com/{name}")),
            "deb" => {
                let release = debian_release(qualifiers.get("distro").map(String::as_str))?;
                (format!("Debian:{release}"), name.strip_prefix("debian/")?.into())
            }
            _ => return None,
        };
        Some(Self { ecosystem, name, version })
    }

    fn family(&self) -> &str {
        family(&self.ecosystem)
    }
}

/// Returns an ecosystem without its release, such as `Debian` for `Debian:13`.
fn family(ecosystem: &str) -> &str {
    ecosystem.split(':').next().unwrap_or_default()
}

/// Returns the number of the release in the qualifier `distro` of a package URL.
fn debian_release(distro: Option<&str>) -> Option<u8> {
    let release =
        distro.map_or(DEFAULT_DEBIAN_RELEASE, |distro| distro.trim_start_matches("debian-"));
    match DEBIAN_CODE_NAMES.iter().find(|(code_name, _)| *code_name == release) {
        Some((_, number)) => Some(*number),
        None => release.parse().ok(),
    }
}

impl Advisory {
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.aliases.iter().chain([&self.id])
    }

    pub fn is_same(&self, other: &Self) -> bool {
        self.names().any(|name| *name == other.id || other.aliases.contains(name))
    }

    pub fn is_unimportant(&self) -> bool {
        self.severity.as_deref() == Some(UNIMPORTANT)
    }

    /// Adds another description of the same fault. The values of `self` take precedence.
    fn merged_with(self, other: Self) -> Self {
        let mut aliases = BTreeSet::from_iter(self.names().chain(other.names()).cloned());
        aliases.remove(&self.id);
        // A fault is unimportant only if both descriptions say so.
        let severity = if self.is_unimportant() {
            other.severity
        } else {
            self.severity.or(other.severity.filter(|severity| severity != UNIMPORTANT))
        };
        Self {
            id: self.id,
            aliases,
            summary: self.summary,
            severity,
            fixed_in: self.fixed_in.or(other.fixed_in),
            is_patched: self.is_patched || other.is_patched,
        }
    }
}

impl Answers {
    /// Returns one advisory for each fault of a component.
    pub fn about(&self, component: &Component) -> Vec<Advisory> {
        let Some(query) = Query::new(component) else { return Vec::new() };
        let mut records = Vec::from_iter(self.records.get(&query).into_iter().flatten());
        records.sort_by_key(|record| &record.id);
        let mut advisories: Vec<Advisory> = Vec::new();
        for record in records {
            let mut advisory = record.advisory(&query, component);
            let same =
                Vec::from_iter(advisories.extract_if(.., |earlier| earlier.is_same(&advisory)));
            for earlier in same {
                advisory = earlier.merged_with(advisory);
            }
            advisories.push(advisory);
        }
        advisories
    }
}
