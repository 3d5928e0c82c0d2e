//! One record in OSV's format, and the versions that it affects.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;

use super::{
    Query,
    query::{Subject, Version},
    tag::Tag,
};

/// Maximum length of a summary, in characters.
const SUMMARY_CHARS_MAX: usize = 200;

#[derive(Deserialize)]
pub struct Record {
    pub(super) id: String,
    pub(super) modified: String,
    withdrawn: Option<String>,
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

/// The place of an event among the versions.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Boundary {
    version: Version,
    /// `true` if the event takes effect only above its version.
    is_above: bool,
}

/// Returns the normal form of a name. Debian's record of a CVE has that CVE's name after a prefix.
pub(super) fn key(name: &str) -> String {
    let name = name.trim().to_uppercase();
    name.strip_prefix("DEBIAN-").filter(|rest| rest.starts_with("CVE-")).unwrap_or(&name).into()
}

impl Range {
    /// Returns the kind and the version of each event.
    fn events(&self) -> impl Iterator<Item = (&str, &String)> {
        self.events.iter().flatten().map(|(kind, version)| (kind.as_str(), version))
    }

    /// Returns `None` if the range cannot be read.
    fn includes(&self, query: &Query) -> Option<bool> {
        let own = query.parse_version(&query.version)?;
        self.events().find(|(kind, _)| *kind == "introduced")?;
        let mut has_limit = false;
        let mut is_below_a_limit = false;
        // A start and an end at one version cancel out, whether they form an empty interval or join
        // two others.
        let mut starts_less_ends = BTreeMap::<Boundary, i64>::new();
        for (kind, text) in self.events() {
            let (change, is_above) = match kind {
                "introduced" => (1, false),
                "fixed" => (-1, false),
                "last_affected" => (-1, true),
                "limit" => {
                    has_limit = true;
                    is_below_a_limit |= text.contains('*') || own < query.parse_version(text)?;
                    continue;
                }
                _ => return None,
            };
            let version = query.parse_version(text)?;
            if version < own || version == own && !is_above {
                *starts_less_ends.entry(Boundary { version, is_above }).or_default() += change;
            }
        }
        let last_change = starts_less_ends.into_values().rfind(|change| *change != 0);
        Some(last_change.is_some_and(i64::is_positive) && (!has_limit || is_below_a_limit))
    }
}

impl Affected {
    /// Returns the ecosystems as they are written, each with its package.
    fn subjects(&self) -> impl Iterator<Item = (&str, Subject<'_>)> {
        let package = self.package.as_ref().filter(|package| !package.ecosystem.is_empty());
        // The ranges of a registry's package may name a repository, but its versions are no tags.
        let has_tags =
            package.is_none_or(|package| package.ecosystem.eq_ignore_ascii_case("OSS-Fuzz"));
        let ranges = self.ranges.iter().flatten().filter(move |_| has_tags);
        let repositories = ranges.filter_map(|range| Some(("GIT", range.repo.as_ref()?)));
        let names = repositories.chain(package.map(|package| (&*package.ecosystem, &package.name)));
        let names = names.filter(|(_, name)| !name.is_empty());
        names.map(|(ecosystem, name)| (ecosystem, Subject::new(ecosystem, name)))
    }

    /// Commits and tags have no order without their repository.
    fn ordered_ranges(&self, query: &Query) -> impl Iterator<Item = &Range> {
        let has_order =
            |range: &&Range| !range.kind.eq_ignore_ascii_case("GIT") && !query.is_repository();
        self.ranges.iter().flatten().filter(has_order)
    }

    fn includes(&self, query: &Query) -> bool {
        let listed = self.versions.as_deref().unwrap_or_default();
        if listed.contains(&query.version) {
            return true;
        } else if query.is_repository() {
            // The digits in a commit or in a branch are no version.
            let own = Tag::new(&query.name, &query.version);
            let is_own = |tag: &String| Tag::new(&query.name, tag).is_same(&own);
            return query.obstacle.is_none() && listed.iter().any(is_own);
        }
        let own = query.parse_version(&query.version);
        let mut verdicts = self.ordered_ranges(query).map(|range| range.includes(query)).peekable();
        // An entry applies if its ranges cannot be read, unless OSV has listed its versions.
        let is_unreadable = verdicts.peek().is_none() && listed.is_empty();
        is_unreadable
            || verdicts.any(|verdict| verdict.unwrap_or(listed.is_empty()))
            || own.is_some() && listed.iter().any(|version| query.parse_version(version) == own)
    }
}

impl Record {
    /// Returns the ecosystems as they are written, each with its package.
    pub(super) fn subjects(&self) -> impl Iterator<Item = (&str, Subject<'_>)> {
        self.affected.iter().flatten().flat_map(Affected::subjects)
    }

    /// Returns the entries about the package of a query, whatever its version.
    fn entries(&self, query: &Query) -> impl Iterator<Item = &Affected> {
        self.affected.iter().flatten().filter(|entry| {
            entry.subjects().any(|(ecosystem, subject)| {
                subject == query.subject() && query.is_in_release(ecosystem)
            })
        })
    }

    pub(super) fn is_withdrawn(&self) -> bool {
        self.withdrawn.as_ref().is_some_and(|time| !time.is_empty())
    }

    pub(super) fn affects(&self, query: &Query) -> bool {
        !self.is_withdrawn() && self.entries(query).any(|entry| entry.includes(query))
    }

    /// Returns the versions that are listed for the package of a query.
    pub(super) fn listed_versions(&self, query: &Query) -> impl Iterator<Item = &String> {
        self.entries(query).flat_map(|entry| entry.versions.iter().flatten())
    }

    /// Returns the versions above that of the query which end an interval.
    pub(super) fn later_fixes(&self, query: &Query) -> impl Iterator<Item = &String> {
        let own = query.parse_version(&query.version);
        self.entries(query)
            .flat_map(|entry| entry.ordered_ranges(query))
            .flat_map(Range::events)
            .filter(move |(kind, text)| {
                *kind == "fixed" && own.is_some() && query.parse_version(text) > own
            })
            .map(|(_, text)| text)
    }

    /// Returns the id and the aliases. A bulletin about several faults is not the same as any of them.
    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        let is_about_one = self.upstream_keys().len() == 1;
        let upstream = self.upstream.iter().flatten().filter(move |_| is_about_one);
        [&self.id].into_iter().chain(self.aliases.iter().flatten()).chain(upstream)
    }

    pub(super) fn keys(&self) -> BTreeSet<String> {
        self.names().map(|name| key(name)).collect()
    }

    pub(super) fn upstream_keys(&self) -> BTreeSet<String> {
        self.upstream.iter().flatten().map(|name| key(name)).collect()
    }

    /// Returns the first rating. Each database has its own field for it.
    pub(super) fn severity(&self, query: &Query) -> Option<String> {
        let entries = self.entries(query).filter(|entry| entry.includes(query));
        let ratings = entries.flat_map(|entry| {
            [&entry.ecosystem_specific["urgency"], &entry.database_specific["informational"]]
        });
        let general = ["informational", "severity"].map(|field| &self.database_specific[field]);
        ratings.chain(general).find_map(Value::as_str).map(str::to_lowercase)
    }

    /// Returns the start of the summary's first line, or else of the details.
    pub(super) fn summary(&self) -> String {
        let mut lines = self.summary.iter().chain(&self.details).flat_map(|text| text.lines());
        let first = lines.find(|line| !line.trim().is_empty()).unwrap_or_default();
        first.chars().take(SUMMARY_CHARS_MAX).collect()
    }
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
            (
                "npm",
                "introduced=0 fixed=2.0.2 introduced=3.0.0 fixed=3.0.0",
                "2.0.1",
                "3.0.0 3.1.0",
            ),
            ("Debian:13", "introduced=0 fixed=0 introduced=2-1", "2-1", "1-1"),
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
                        obstacle: None,
                    };
                    assert_eq!(range.includes(&query), Some(expected), "{query:?}");
                }
            }
        }
    }
}
