//! Decides which releases count, and which of them a name refers to (SPEC §10.9).

use std::collections::BTreeMap;

use protocol::{
    name::Name,
    release::Release,
    statement::{Body, Signed},
};

use crate::key_status::{Invalidation, KeyStatuses};

/// A release, with the statement that contains it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Published {
    /// The statement.
    pub signed: Signed,
    /// The body of the statement.
    pub release: Release,
}

/// The releases of one publisher, by name and version. A retracted release is `None`.
#[derive(Debug, Default)]
pub struct Releases(BTreeMap<Name, BTreeMap<Name, Option<Published>>>);

impl Releases {
    /// Adds a statement if it is a release. Statements must be added oldest first, because a later
    /// release cannot replace one with the same version.
    pub fn add(&mut self, signed: Signed, statuses: &KeyStatuses) {
        let statement = signed.statement();
        let Body::Release(release) = &statement.body else { return };
        let (name, version) = (release.name.clone(), release.version.clone());
        let published = match statuses
            .get(&statement.attester)
            .and_then(|status| status.invalidation(statement.seq))
        {
            None => Some(Published { release: Release::clone(release), signed }),
            Some(Invalidation::Retracted { .. }) => None,
            Some(_) => return,
        };
        self.0.entry(name).or_default().entry(version).or_insert(published);
    }

    /// Returns `true` if a version has been used, even if its release was retracted.
    pub fn is_taken(&self, name: &Name, version: &Name) -> bool {
        self.0.get(name).is_some_and(|versions| versions.contains_key(version))
    }

    /// Returns the release with this version. Without a version, returns the newest final version,
    /// or the newest pre-release if there is no final version.
    pub fn get(&self, name: &Name, version: Option<&Name>) -> Option<&Published> {
        let versions = self.0.get(name)?;
        match version {
            Some(version) => versions.get(version)?.as_ref(),
            None => versions.values().flatten().max_by_key(|candidate| {
                Version::new(candidate.release.version.as_str()).preference()
            }),
        }
    }

    /// Returns the default version of each name.
    pub fn newest(&self) -> impl Iterator<Item = &Published> {
        self.0.keys().filter_map(|name| self.get(name, None))
    }
}

/// A version that can be compared. Semantic versions have their usual order.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version<'t> {
    numbers: Vec<u64>,
    /// `false` for a pre-release.
    is_final: bool,
    suffix: Vec<Result<u64, &'t str>>,
}

impl<'t> Version<'t> {
    /// Returns a key by which any final version is greater than any pre-release.
    pub fn preference(self) -> impl Ord {
        (self.is_final, self)
    }

    /// Parses a version. Any string is accepted.
    pub fn new(text: &'t str) -> Self {
        let text = text.split('+').next().unwrap_or(text).trim_start_matches('v');
        let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
        let (numbers, suffix) = text.split_at(end);
        let parts = suffix.trim_start_matches('-').split('.');
        Self {
            numbers: numbers.split('.').flat_map(str::parse).collect(),
            is_final: suffix.is_empty() || suffix.starts_with("post"),
            suffix: parts.map(|part| part.parse().map_err(|_| part)).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_have_semantic_order() {
        let versions =
            "nightly 0.9 1.0.0-2 1.0.0-rc.2 1.0.0-rc.10 1.0.0+a 1.2 v1.10 2rc1 2 2.post0";
        assert!(versions.split(' ').map(Version::new).is_sorted_by(|one, other| one < other));
    }
}
