//! Makes a component from an author's declaration, or from a download.

use std::collections::BTreeSet;

use eval::notes::Declared;
use protocol::{derivation::Fetch, location::Location};

use crate::{
    bill::{Checksum, Component},
    licenses,
    purl::Purl,
};

const UNREVISED: &str = "its recipe declares none of Debian's fixes";

/// The prefixes of advisories in the names of patches, each with the number of its further parts.
const ADVISORIES: [(&str, usize); 5] =
    [("CVE", 2), ("GHSA", 3), ("GO", 2), ("PYSEC", 2), ("RUSTSEC", 2)];

impl Component {
    /// Takes what a declaration lacks from its download, if there is only one.
    pub(crate) fn from_declaration(declared: &Declared, downloads: &[Self]) -> Self {
        let only_download = if let [only] = downloads { Some(only) } else { None };
        let own_purl = declared.purl.as_deref().and_then(Purl::parse);
        let mut gaps = declared.gaps.clone();
        if own_purl.is_none() {
            gaps.extend(declared.purl.as_ref().map(|text| format!("`{text}` is no package URL")));
            gaps.extend(downloads.iter().flat_map(|download| download.gaps.clone()));
        }
        let name = declared
            .name
            .as_ref()
            .or(own_purl.as_ref().map(|purl| &purl.name))
            .or(only_download.map(|download| &download.name))
            .filter(|name| !name.is_empty())
            .map_or("unnamed".into(), String::clone);
        let mut purl = own_purl
            .or_else(|| Purl::parse(&only_download?.purl).filter(|purl| purl.kind != "generic"))
            .unwrap_or_else(|| Purl::new("generic", &name, None));
        purl.version =
            purl.version.or(declared.version.clone()).filter(|version| !version.is_empty());
        let patches = declared.patches.iter();
        Self {
            name,
            purl: purl.to_string(),
            version: declared.version.clone().or(purl.version),
            licenses: licenses::terms(declared.license.as_deref().unwrap_or_default()),
            patches: patches
                .map(|(name, fixes)| (name.clone(), fixes | &advisories_in(name)))
                .collect(),
            gaps,
            downloads: downloads.iter().flat_map(|download| download.downloads.clone()).collect(),
        }
    }

    /// Identifies bundled code by the downloads that contain it, unless a registry knows it.
    pub(crate) fn found_in(mut self, downloads: &[Self]) -> Self {
        if self.purl.starts_with("pkg:generic/") {
            self.downloads.extend(downloads.iter().flat_map(|download| download.downloads.clone()));
        }
        self
    }

    /// Describes a download by its first location.
    pub(crate) fn from_fetch(fetch: &Fetch) -> Option<Self> {
        let location: Location = fetch.locations.first()?.parse().ok()?;
        let mut shown = location.to_string();
        let mut gaps = BTreeSet::new();
        let purl = match &location {
            Location::Npm { .. }
            | Location::Pypi { .. }
            | Location::Crate { .. }
            | Location::Go { .. } => Purl::from_location(&location)?,
            Location::Debian { source, file } => {
                if file.as_str().contains(".orig") {
                    gaps.insert(UNREVISED.into());
                }
                let version = fetch::newest::package(&location)
                    .map(|(_, version)| version)
                    .or(file.as_str().split('_').nth(1));
                Purl::new("deb", &format!("debian/{source}"), version)
            }
            Location::Url(url) => {
                shown = fetch::service::without_secrets(url.as_str());
                // Many projects call their archive `v1.0.tar.gz`.
                let checksum = Checksum::parse(&fetch.sri.to_string())
                    .map(|Checksum { bits, hex }| ("checksum".into(), format!("sha{bits}:{hex}")));
                Purl {
                    qualifiers: checksum.into_iter().collect(),
                    ..Purl::new("generic", fetch.name.as_str(), None)
                }
            }
            Location::Archive(_) => Purl::new("generic", fetch.name.as_str(), None),
        };
        Some(Self {
            name: purl.name.trim_start_matches("debian/").into(),
            purl: purl.to_string(),
            version: purl.version,
            gaps,
            downloads: [(shown, fetch.sri.to_string())].into(),
            ..Self::default()
        })
    }
}

/// Returns the ids of the advisories in the name of a patch, such as `fix-cve-2025-1234.patch`.
fn advisories_in(name: &str) -> BTreeSet<String> {
    let words = Vec::from_iter(name.split(|character: char| !character.is_ascii_alphanumeric()));
    let starting_at = |index: usize| {
        let (prefix, count) =
            ADVISORIES.iter().find(|(prefix, _)| prefix.eq_ignore_ascii_case(words[index]))?;
        let parts = words.get(index + 1..=index + count)?;
        // The first part is a year, or one of GitHub's groups of four characters.
        let is_valid = parts[0].len() == 4
            && (*prefix == "GHSA" || parts.iter().all(|part| part.parse::<u32>().is_ok()));
        is_valid.then(|| format!("{prefix}-{}", parts.join("-")))
    };
    (0..words.len()).filter_map(starting_at).collect()
}
