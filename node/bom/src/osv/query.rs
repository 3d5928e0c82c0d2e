//! Translates a component into OSV's terms, and says what stands in the way of a match.

use std::{collections::BTreeMap, fmt};

use serde::Serialize;

use super::tag::{self, Tag};
use crate::{
    bill::Component,
    purl::{Purl, python_name},
};

/// The ecosystems, each with the type of its package URLs.
pub(super) const FAMILIES: [(&str, &str); 6] = [
    ("Debian", "deb"),
    ("GIT", "github"),
    ("Go", "golang"),
    ("PyPI", "pypi"),
    ("crates.io", "cargo"),
    ("npm", "npm"),
];

/// The release of Debian that is searched if a component names none.
const DEFAULT_DEBIAN_RELEASE: u8 = 13;

const DEBIAN_CODE_NAMES: [(&str, u8); 5] =
    [("buster", 10), ("bullseye", 11), ("bookworm", 12), ("trixie", 13), ("forky", 14)];

/// A component in OSV's terms.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Query {
    pub(super) ecosystem: String,
    pub(super) name: String,
    pub(super) version: String,
    /// The reason why an empty answer may prove nothing.
    pub(super) obstacle: Option<Obstacle>,
}

/// The reason why a component does not count as checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Obstacle {
    NoComponents,
    NoEcosystem,
    OtherOrigin,
    InvalidName,
    NoVersion,
    InvalidVersion,
    Commit,
    NoTag,
    UnlikeTags,
    BinaryPackage,
    UnknownRelease,
    NoData,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoComponents => "no component is known",
            Self::NoEcosystem => "in no known ecosystem",
            Self::OtherOrigin => "from Git or from another registry",
            Self::InvalidName => "no valid name in its ecosystem",
            Self::NoVersion => "no version",
            Self::InvalidVersion => "no exact version",
            Self::Commit => "a commit, which only OSV's service can place",
            Self::NoTag => "neither the tag of an upstream release nor a whole commit",
            Self::UnlikeTags => "the advisories of its repository list no such tags",
            Self::BinaryPackage => "possibly a binary package, whose source is unknown",
            Self::UnknownRelease => "from an unknown release of Debian",
            Self::NoData => "the data is missing or old",
        })
    }
}

/// A version that sorts by the rules of its ecosystem.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Version {
    First,
    Debian(fetch::debian_version::Key),
    Python(pep440_rs::Version),
    Semantic(semver::Version),
}

/// A package without a version.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Subject<'e> {
    pub(super) family: &'e str,
    /// The name in its normal form.
    name: String,
}

impl<'e> Subject<'e> {
    pub(super) fn new(ecosystem: &'e str, name: &str) -> Self {
        let family = family(ecosystem);
        let name = name.trim().to_lowercase();
        let name = match family {
            "PyPI" => python_name(&name),
            "crates.io" => name.replace('_', "-"),
            "GIT" => {
                let without_scheme = name.rsplit("://").next().unwrap_or(&name);
                without_scheme.trim_end_matches('/').trim_end_matches(".git").into()
            }
            _ => name,
        };
        Self { family, name }
    }
}

/// Returns an ecosystem as OSV spells it and without its release, such as `Debian` for `debian:13`.
pub(super) fn family(ecosystem: &str) -> &str {
    let written = ecosystem.split(':').next().unwrap_or_default().trim();
    let is_meant = |name: &str| name.eq_ignore_ascii_case(written);
    let known = FAMILIES.iter().find(|(family, kind)| is_meant(family) || is_meant(kind));
    known.map_or(written, |(family, _)| family)
}

impl Query {
    /// Fails for a component about which OSV cannot be asked.
    pub fn new(component: &Component) -> Result<Self, Obstacle> {
        let purl = Purl::parse(&component.purl).ok_or(Obstacle::NoEcosystem)?;
        let known = FAMILIES.iter().find(|(_, kind)| *kind == purl.kind);
        let (family, _) = *known.ok_or(Obstacle::NoEcosystem)?;
        // The name of a Go module or of a repository includes its origin.
        if matches!(family, "PyPI" | "crates.io" | "npm") && purl.origin().is_some() {
            return Err(Obstacle::OtherOrigin);
        }
        let Purl { name, version, qualifiers, .. } = purl;
        let version = version.ok_or(Obstacle::NoVersion)?;
        let query = Self { ecosystem: family.into(), name, version, obstacle: None };
        match family {
            "GIT" => query.in_repository(),
            "Debian" => query.in_debian(&qualifiers, component),
            _ => query.in_registry(),
        }
    }

    fn in_registry(mut self) -> Result<Self, Obstacle> {
        let slashes = self.name.matches('/').count();
        let is_valid = match self.family() {
            "Go" => self.name.contains('.') || ["stdlib", "toolchain"].contains(&&*self.name),
            "npm" => slashes == usize::from(self.name.starts_with('@')),
            _ => slashes == 0,
        };
        if !is_valid || self.name.contains(char::is_whitespace) {
            return Err(Obstacle::InvalidName);
        }
        let mut prefixes = ["v", "V", "go"].iter();
        if let Some(bare) = prefixes.find_map(|prefix| self.version.strip_prefix(prefix)) {
            self.version = bare.into();
        }
        if self.parse_version(&self.version).is_none() {
            self.obstacle = Some(Obstacle::InvalidVersion);
        }
        Ok(self)
    }

    fn in_repository(mut self) -> Result<Self, Obstacle> {
        if self.name.matches('/').count() != 1 {
            return Err(Obstacle::InvalidName);
        }
        self.name = format!("https://github.com/{}", self.name.trim_end_matches(".git"));
        if tag::is_commit(&self.version) {
            self.version.make_ascii_lowercase();
            self.obstacle = Some(Obstacle::Commit);
        } else if !Tag::is_release(&self.name, &self.version) {
            self.obstacle = Some(Obstacle::NoTag);
        }
        Ok(self)
    }

    /// OSV knows only source packages. Scanners of images name a binary one, and its source in a
    /// qualifier.
    fn in_debian(
        mut self,
        qualifiers: &BTreeMap<String, String>,
        component: &Component,
    ) -> Result<Self, Obstacle> {
        let qualifier = |key: &str| qualifiers.get(key).map(String::as_str);
        let written = self.name.to_lowercase();
        let name = written.strip_prefix("debian/").ok_or(Obstacle::NoEcosystem)?;
        let upstream = qualifier("upstream").or(qualifier("source"));
        let mut words = upstream.unwrap_or(name).split(['@', ' ', '(', ')']);
        self.name = words.next().unwrap_or(name).into();
        let version = words.find(|word| !word.is_empty()).or(qualifier("sourceversion"));
        self.version = match (version, qualifier("epoch")) {
            (Some(version), _) => version.into(),
            (None, Some(epoch)) if !self.version.contains(':') => {
                format!("{epoch}:{}", self.version)
            }
            (None, _) => self.version,
        };
        let release = match qualifier("distro") {
            Some(distro) => named_release(distro),
            None => release_in_version(&self.version),
        };
        self.ecosystem = format!("Debian:{}", release.unwrap_or(DEFAULT_DEBIAN_RELEASE));
        let in_pool = format!("debian:{name}/");
        let is_source = upstream.is_some()
            || matches!(qualifier("arch"), Some("source" | "src"))
            || component.downloads.keys().any(|location| location.starts_with(&in_pool));
        self.obstacle = if !self.version.starts_with(|first: char| first.is_ascii_digit()) {
            Some(Obstacle::InvalidVersion)
        } else if release.is_none() {
            Some(Obstacle::UnknownRelease)
        } else {
            (!is_source).then_some(Obstacle::BinaryPackage)
        };
        Ok(self)
    }

    pub(super) fn family(&self) -> &str {
        family(&self.ecosystem)
    }

    pub(super) fn is_repository(&self) -> bool {
        self.ecosystem == "GIT"
    }

    pub(super) fn subject(&self) -> Subject<'_> {
        Subject::new(&self.ecosystem, &self.name)
    }

    /// Returns `true` if an ecosystem of the query's family has the query's release, or none.
    pub(super) fn is_in_release(&self, ecosystem: &str) -> bool {
        let release = ecosystem.split(':').nth(1);
        release.is_none_or(|release| self.ecosystem.split(':').nth(1) == Some(release.trim()))
    }

    /// Parses a version by the rules of the query's ecosystem. Tags have no such rules.
    pub(super) fn parse_version(&self, text: &str) -> Option<Version> {
        Some(match self.family() {
            "GIT" => return None,
            _ if text == "0" => Version::First,
            "Debian" => Version::Debian(fetch::debian_version::key(text)),
            "PyPI" => Version::Python(text.parse().ok()?),
            _ => {
                let bare = text.trim_start_matches('v').split('+').next()?;
                let mut completed = ["", ".0", ".0.0"].iter().map(|zeros| format!("{bare}{zeros}"));
                Version::Semantic(completed.find_map(|version| version.parse().ok())?)
            }
        })
    }
}

/// Returns the number of the release in a text such as `debian-13.1` or `trixie`.
fn named_release(distro: &str) -> Option<u8> {
    let distro = distro.to_lowercase();
    let release = distro.trim_start_matches("debian-").split('.').next()?;
    match DEBIAN_CODE_NAMES.iter().find(|(code_name, _)| *code_name == release) {
        Some((_, number)) => Some(*number),
        None => release.parse().ok(),
    }
}

/// Returns the release that an update names, as in `1.0-1+deb13u2`.
fn release_in_version(version: &str) -> Option<u8> {
    version.rsplit_once("deb")?.1.split_once('u')?.0.parse().ok()
}
