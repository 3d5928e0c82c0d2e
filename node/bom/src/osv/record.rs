//! One record in OSV's format, and the versions that it affects.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;

use super::{Advisory, Query};
use crate::{bill::Component, purl::python_name};

/// Maximum length of a record or an answer, in bytes. The service has the same limit.
pub(super) const BYTES_MAX: u64 = 32 << 20;

/// Maximum length of a summary, in characters.
const SUMMARY_CHARS_MAX: usize = 200;

#[derive(Deserialize)]
pub struct Record {
    pub(super) id: String,
    pub(super) modified: String,
    pub(super) withdrawn: Option<String>,
    aliases: Option<Vec<String>>,
    /// The faults that a distribution's record is about.
    upstream: Option<Vec<String>>,
    summary: Option<String>,
    details: Option<String>,
    affected: Option<Vec<Affected>>,
    #[serde(default)]
    database_specific: Value,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Affected {
    package: Option<Package>,
    ranges: Option<Vec<Range>>,
    versions: Option<Vec<String>>,
    ecosystem_specific: Value,
    database_specific: Value,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Package {
    ecosystem: String,
    name: String,
}

#[derive(Deserialize)]
struct Range {
    #[serde(rename = "type")]
    kind: String,
    repo: Option<String>,
    events: Vec<BTreeMap<String, String>>,
}

/// A version that sorts by the rules of its ecosystem.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Version {
    First,
    Debian(fetch::internal::debian_version::Key),
    Python(pep440_rs::Version),
    Semantic(semver::Version),
    Tag(String),
}

/// An event that begins or ends an interval of affected versions. Where one interval ends and the
/// next begins, the later variant decides.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Boundary {
    Fixed,
    Introduced,
    LastAffected,
}

impl Query {
    /// Parses a version by the rules of the query's ecosystem.
    fn parse_version(&self, text: &str) -> Option<Version> {
        let bare = text.trim_start_matches('v');
        Some(match self.family() {
            _ if text == "0" => Version::First,
            "Debian" => Version::Debian(fetch::internal::debian_version::key(text)),
            "PyPI" => Version::Python(text.parse().ok()?),
            "GIT" => Version::Tag(bare.into()),
            _ => {
                let bare = bare.split('+').next()?;
                let mut completed = ["", ".0", ".0.0"].iter().map(|zeros| format!("{bare}{zeros}"));
                Version::Semantic(completed.find_map(|version| version.parse().ok())?)
            }
        })
    }

    pub(super) fn subject(&self) -> Subject<'_> {
        Subject::new(&self.ecosystem, &self.name)
    }
}

/// A package without a version.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Subject<'e> {
    pub(super) ecosystem: &'e str,
    /// The name in its normal form.
    name: String,
}

impl<'e> Subject<'e> {
    fn new(ecosystem: &'e str, name: &str) -> Self {
        let name = match ecosystem {
            "PyPI" => python_name(name),
            "GIT" => {
                let without_scheme = name.rsplit("://").next().unwrap_or(name);
                without_scheme.trim_end_matches('/').trim_end_matches(".git").to_lowercase()
            }
            _ => name.into(),
        };
        Self { ecosystem, name }
    }
}

impl Range {
    /// Returns the kind and the version of each event.
    fn events(&self) -> impl Iterator<Item = (&str, &String)> {
        self.events.iter().flatten().map(|(kind, version)| (kind.as_str(), version))
    }

    /// Returns `None` if a version is invalid.
    fn includes(&self, query: &Query) -> Option<bool> {
        let own = query.parse_version(&query.version)?;
        let mut has_limit = false;
        let mut is_below_a_limit = false;
        let mut passed = Vec::new();
        for (kind, text) in self.events() {
            if kind == "limit" {
                has_limit = true;
                is_below_a_limit |= text.contains('*') || own < query.parse_version(text)?;
                continue;
            }
            let version = query.parse_version(text)?;
            let boundary = match kind {
                "fixed" if version <= own => Boundary::Fixed,
                "introduced" if version <= own => Boundary::Introduced,
                "last_affected" if version < own => Boundary::LastAffected,
                _ => continue,
            };
            passed.push((version, boundary));
        }
        let is_in_interval = matches!(passed.iter().max(), Some((_, Boundary::Introduced)));
        Some(is_in_interval && (!has_limit || is_below_a_limit))
    }
}

impl Affected {
    fn subjects(&self) -> impl Iterator<Item = Subject<'_>> {
        let package = self.package.as_ref().filter(|package| !package.ecosystem.is_empty());
        // The ranges of a registry's package may name a repository, but its versions are no tags.
        let has_tags = package.is_none_or(|package| package.ecosystem == "OSS-Fuzz");
        let ranges = self.ranges.iter().flatten().filter(move |_| has_tags);
        let repositories =
            ranges.filter_map(|range| Some(Subject::new("GIT", range.repo.as_ref()?)));
        repositories.chain(package.map(|package| Subject::new(&package.ecosystem, &package.name)))
    }

    /// Commits and tags have no order without their repository.
    fn ordered_ranges(&self, query: &Query) -> impl Iterator<Item = &Range> {
        self.ranges.iter().flatten().filter(|range| range.kind != "GIT" && query.ecosystem != "GIT")
    }

    fn includes(&self, query: &Query) -> bool {
        let own = query.parse_version(&query.version);
        let is_own = |version: &String| {
            *version == query.version || own.is_some() && query.parse_version(version) == own
        };
        let listed = self.versions.as_deref().unwrap_or_default();
        // A range that cannot be read applies, unless OSV has listed its versions.
        let applies = |range: &Range| range.includes(query).unwrap_or(listed.is_empty());
        listed.iter().any(is_own) || self.ordered_ranges(query).any(applies)
    }
}

impl Record {
    pub(super) fn subjects(&self) -> impl Iterator<Item = Subject<'_>> {
        self.affected.iter().flatten().flat_map(Affected::subjects)
    }

    /// Returns the entries that include the package and the version of a query.
    fn entries(&self, query: &Query) -> impl Iterator<Item = &Affected> {
        self.affected.iter().flatten().filter(|entry| {
            entry.subjects().any(|subject| subject == query.subject()) && entry.includes(query)
        })
    }

    pub(super) fn affects(&self, query: &Query) -> bool {
        self.withdrawn.is_none() && self.entries(query).next().is_some()
    }

    pub(super) fn advisory(&self, query: &Query, component: &Component) -> Advisory {
        let fixed_in = self.next_fix(query);
        let patched = patched_ids(component, fixed_in.is_some());
        let is_patched = |id: &String| patched.iter().any(|fixed| fixed.eq_ignore_ascii_case(id));
        let upstream = self.upstream.as_deref().unwrap_or_default();
        let mut aliases = BTreeSet::from_iter(self.aliases.iter().flatten().cloned());
        // A bulletin about several faults is not the same as any of them.
        if let [only] = upstream {
            aliases.insert(only.clone());
        }
        Advisory {
            id: self.id.clone(),
            is_patched: aliases.iter().chain([&self.id]).any(is_patched)
                || !upstream.is_empty() && upstream.iter().all(is_patched),
            aliases,
            summary: self.first_line().chars().take(SUMMARY_CHARS_MAX).collect(),
            severity: self.severity(query).map(str::to_lowercase),
            fixed_in,
        }
    }

    /// Returns the lowest version above that of the query which has a fix.
    fn next_fix(&self, query: &Query) -> Option<String> {
        let own = query.parse_version(&query.version);
        let (_, text) = self
            .entries(query)
            .flat_map(|entry| entry.ordered_ranges(query))
            .flat_map(Range::events)
            .filter(|(kind, _)| *kind == "fixed")
            .map(|(_, text)| (query.parse_version(text), text))
            .filter(|(version, _)| *version > own)
            .min()?;
        Some(text.clone())
    }

    /// Returns the first rating. Each database has its own field for it.
    fn severity(&self, query: &Query) -> Option<&str> {
        let ratings = self.entries(query).flat_map(|entry| {
            [&entry.ecosystem_specific["urgency"], &entry.database_specific["informational"]]
        });
        ratings.chain([&self.database_specific["severity"]]).find_map(Value::as_str)
    }

    /// Returns the first line of the summary, or else of the details.
    fn first_line(&self) -> &str {
        let mut lines = self.summary.iter().chain(&self.details).flat_map(|text| text.lines());
        lines.find(|line| !line.trim().is_empty()).unwrap_or_default()
    }
}

/// Returns the ids of the advisories that the patches of a component fix.
fn patched_ids(component: &Component, has_later_fix: bool) -> Vec<&String> {
    // If Debian names a later revision, its patch in this one was incomplete. A changelog proves
    // nothing.
    let counts = |name: &str| {
        !name.starts_with("debian/") || !has_later_fix && name.starts_with("debian/patches/")
    };
    component.patches.iter().filter(|(name, _)| counts(name)).flat_map(|(_, ids)| ids).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_follow_the_order_of_their_ecosystem() {
        for (ecosystem, events, inside, outside) in [
            ("npm", "introduced=0 fixed=1.10.0", "0.0.0-1 1.9.0 1.10.0-rc.1", "1.10.0 1.10.0+a"),
            (
                "npm",
                "fixed=3.0.0 introduced=2.0.0 introduced=1.0 fixed=2.0.0",
                "1.0.0 2.0.0",
                "0.9.0 3.0.0",
            ),
            ("Go", "introduced=1.0.0 last_affected=1.0.0", "1.0.0", "1.0.1"),
            ("crates.io", "introduced=0 limit=2.0.0", "1.0.0", "2.0.0"),
            ("PyPI", "introduced=1.0a1 fixed=1.0.post1", "1.0 1.0.0", "1.0.dev1 1.0.post10 1!0.1"),
            (
                "Debian:13",
                "introduced=0 fixed=1:1.3-1+deb13u2",
                "9-1 1:1.3 1:1.3-1+deb13u1",
                "1:1.3-1+deb13u10 1:1.3-2~a 2:1-1",
            ),
        ] {
            let events = events.split(' ').map(|event| event.split_once('=').unwrap());
            let events =
                events.map(|(kind, version)| [(kind.into(), version.into())].into()).collect();
            let range = Range { kind: "ECOSYSTEM".into(), repo: None, events };
            for (versions, expected) in [(inside, true), (outside, false)] {
                for version in versions.split(' ') {
                    let query = Query {
                        ecosystem: ecosystem.into(),
                        name: "a".into(),
                        version: version.into(),
                    };
                    assert_eq!(range.includes(&query), Some(expected), "{query:?}");
                }
            }
        }
    }
}
