//! One record in OSV's format, and the versions that it affects.

use std::collections::BTreeMap;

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
    Debian(fetch::debian_version::Key),
    Python(pep440_rs::Version),
    Semantic(semver::Version),
    Tag(String),
}

impl Query {
    fn parse(&self, version: &str) -> Option<Version> {
        let bare = version.trim_start_matches('v');
        Some(match self.family() {
            _ if version == "0" => Version::First,
            "Debian" => Version::Debian(fetch::debian_version::key(version)),
            "PyPI" => Version::Python(version.parse().ok()?),
            "GIT" => Version::Tag(bare.into()),
            _ => {
                let bare = bare.split('+').next()?;
                Version::Semantic(
                    ["", ".0", ".0.0"].iter().find_map(|it| format!("{bare}{it}").parse().ok())?,
                )
            }
        })
    }

    pub(super) fn subject(&self) -> Subject<'_> {
        subject(&self.ecosystem, &self.name)
    }
}

/// An ecosystem, and a name in its normal form.
pub(super) type Subject<'e> = (&'e str, String);

fn subject<'e>(ecosystem: &'e str, name: &str) -> Subject<'e> {
    let name = match ecosystem {
        "PyPI" => python_name(name),
        "GIT" => name
            .rsplit("://")
            .next()
            .unwrap_or(name)
            .trim_end_matches('/')
            .trim_end_matches(".git")
            .to_lowercase(),
        _ => name.into(),
    };
    (ecosystem, name)
}

impl Range {
    fn events(&self) -> impl Iterator<Item = (&str, &String)> {
        self.events.iter().flatten().map(|(kind, version)| (kind.as_str(), version))
    }

    /// Returns `None` if a version is invalid.
    fn includes(&self, query: &Query) -> Option<bool> {
        let own = query.parse(&query.version)?;
        let mut limits = Vec::new();
        // Where one interval ends and the next begins, the later event in this order decides.
        let mut passed = Vec::new();
        for (kind, text) in self.events() {
            if kind == "limit" {
                limits.push(text.contains('*') || own < query.parse(text)?);
                continue;
            }
            match (kind, query.parse(text)?) {
                ("fixed", version) if version <= own => passed.push((version, 0, false)),
                ("introduced", version) if version <= own => passed.push((version, 1, true)),
                ("last_affected", version) if version < own => passed.push((version, 2, false)),
                _ => {}
            }
        }
        Some(
            passed.iter().max().is_some_and(|it| it.2)
                && (limits.is_empty() || limits.contains(&true)),
        )
    }
}

impl Affected {
    fn subjects(&self) -> impl Iterator<Item = Subject<'_>> {
        let package = self.package.as_ref().filter(|it| !it.ecosystem.is_empty());
        // The ranges of a registry's package may name a repository, but its versions are no tags.
        let ranges = self
            .ranges
            .iter()
            .flatten()
            .filter(move |_| package.is_none_or(|it| it.ecosystem == "OSS-Fuzz"));
        let repositories = ranges.filter_map(|it| Some(subject("GIT", it.repo.as_ref()?)));
        repositories.chain(package.map(|it| subject(&it.ecosystem, &it.name)))
    }

    /// Commits and tags have no order without their repository.
    fn ordered_ranges(&self, query: &Query) -> impl Iterator<Item = &Range> {
        self.ranges.iter().flatten().filter(|it| it.kind != "GIT" && query.ecosystem != "GIT")
    }

    fn includes(&self, query: &Query) -> bool {
        let own = query.parse(&query.version);
        let listed = self.versions.as_deref().unwrap_or_default();
        listed.iter().any(|it| *it == query.version || own.is_some() && query.parse(it) == own)
            // A range that cannot be read applies, unless OSV has listed its versions.
            || self.ordered_ranges(query).any(|it| it.includes(query).unwrap_or(listed.is_empty()))
    }
}

impl Record {
    pub(super) fn subjects(&self) -> impl Iterator<Item = Subject<'_>> {
        self.affected.iter().flatten().flat_map(Affected::subjects)
    }

    fn entries(&self, query: &Query) -> impl Iterator<Item = &Affected> {
        self.affected
            .iter()
            .flatten()
            .filter(|it| it.subjects().any(|it| it == query.subject()) && it.includes(query))
    }

    pub(super) fn affects(&self, query: &Query) -> bool {
        self.withdrawn.is_none() && self.entries(query).next().is_some()
    }

    pub(super) fn advisory(&self, query: &Query, component: &Component) -> Advisory {
        let events =
            self.entries(query).flat_map(|it| it.ordered_ranges(query)).flat_map(Range::events);
        let fixes = events.filter(|it| it.0 == "fixed").map(|(_, it)| (query.parse(it), it));
        let fixed_in =
            fixes.filter(|it| it.0 > query.parse(&query.version)).min().map(|it| it.1.clone());
        // If Debian names a later revision, its patch in this one was incomplete. A changelog proves nothing.
        let patches = component.patches.iter().filter(|(name, _)| {
            !name.starts_with("debian/")
                || fixed_in.is_none() && name.starts_with("debian/patches/")
        });
        let is_fixed =
            |id: &String| patches.clone().flat_map(|it| it.1).any(|it| it.eq_ignore_ascii_case(id));
        let upstream = self.upstream.as_deref().unwrap_or_default();
        // A bulletin about several faults is not the same as any of them.
        let aliases =
            self.aliases.iter().flatten().chain(upstream.iter().filter(|_| upstream.len() == 1));
        let ratings = self.entries(query).flat_map(|it| {
            [&it.ecosystem_specific["urgency"], &it.database_specific["informational"]]
        });
        let text = self
            .summary
            .iter()
            .chain(&self.details)
            .flat_map(|it| it.lines())
            .find(|it| !it.trim().is_empty());
        Advisory {
            id: self.id.clone(),
            is_patched: aliases.clone().chain([&self.id]).any(is_fixed)
                || !upstream.is_empty() && upstream.iter().all(is_fixed),
            aliases: aliases.cloned().collect(),
            summary: text.unwrap_or_default().chars().take(SUMMARY_CHARS_MAX).collect(),
            severity: ratings
                .chain([&self.database_specific["severity"]])
                .find_map(Value::as_str)
                .map(str::to_lowercase),
            fixed_in,
        }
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
            let events = events.split(' ').map(|it| it.split_once('=').unwrap());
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
