//! Finds the nearest thing to a package that a set does not have.

use std::{collections::BTreeMap, path::Path};

use eval::{BUILD_FILE, Mode};
use serde::de::IgnoredAny;
use trust::group::PackageSet;

use crate::crates::CrateName;
use crate::machine::{
    Call, Error, Machine, PackageOrigin, Result,
    error::extra::{ExtraError, Instead},
};

impl Call {
    /// Fails if the catalogue shows that a set lacks an attribute, so that the set is not
    /// downloaded.
    pub(crate) fn check_offered(&self, set: &PackageSet, attribute: &str) -> Result<()> {
        let origin = PackageOrigin::Group(set.clone());
        if self.is_offered(&origin, attribute)? != Some(false) {
            return Ok(());
        }

        if let Ok(name) = attribute.parse() {
            return Err(self.explain_unlisted(name)?);
        }

        let instead = self.alternative(&origin, attribute).unwrap_or_else(|| {
            let first = attribute.split('.').next().unwrap_or_default();
            let offers = self.offers(set).ok().flatten().unwrap_or_default();
            let names = offers.keys().map(String::as_str).filter(|name| !name.contains('.'));
            let nearest = protocol::spelling::nearest(first, names);
            Instead::Spelling(nearest.map(|name| format!("did you mean `{name}`?")))
        });
        Err(ExtraError::NoPackage { name: attribute.into(), instead }.into())
    }

    /// Explains the `error` for a missing attribute without the files of its set.
    pub(crate) fn unknown_package(
        &self,
        origin: &PackageOrigin,
        attribute: &str,
        error: Error,
    ) -> Error {
        if let Ok(name) = attribute.parse() {
            return self.explain_unlisted(name).unwrap_or(error);
        }

        // The package exists, and lacks one of its own attributes.
        if without_version(attribute) == attribute && self.has_package(origin, attribute) {
            return error;
        }

        let instead = match (self.alternative(origin, attribute), &error) {
            (Some(instead), _) => instead,
            (None, Error::Eval(error)) => {
                Instead::Spelling(error.hint().filter(|hint| hint.ends_with('?')))
            }
            (None, _) => return error,
        };
        ExtraError::NoPackage { name: attribute.into(), instead }.into()
    }

    /// Returns the package that the user may have meant, if the name is spelt correctly.
    fn alternative(&self, origin: &PackageOrigin, attribute: &str) -> Option<Instead> {
        let name = without_version(attribute);
        if name != attribute
            && let Some(version) = self.listed_version(origin, name)
        {
            return Some(Instead::Version { name: name.into(), version });
        }
        if Path::new(attribute).join(BUILD_FILE).is_file() {
            return Some(Instead::Project);
        }

        let group = self.machine.group().ok()??;
        let now = attest::now();
        for set in [group.packages(now), group.packages(u64::MAX)] {
            let is_same = matches!(origin, PackageOrigin::Group(own) if own.nar == set.nar);
            if !is_same && self.has_package(&PackageOrigin::Group(set.clone()), name) {
                return Some(if set.from > now {
                    Instead::Later(set.from)
                } else {
                    Instead::Newer
                });
            }
        }
        self.machine.has_builtin_package(name).then(|| Instead::Builtin(group.terms().name.clone()))
    }

    /// Returns `true` if a set has the first part of an attribute.
    fn has_package(&self, origin: &PackageOrigin, attribute: &str) -> bool {
        let first = attribute.split('.').next().unwrap_or_default();
        match self.is_offered(origin, first) {
            Ok(Some(is_offered)) => is_offered,
            Ok(None) | Err(_) => self.evaluate_in(origin, Some(first), Mode::List).is_ok(),
        }
    }

    fn listed_version(&self, origin: &PackageOrigin, name: &str) -> Option<String> {
        match origin {
            PackageOrigin::Group(set) if set.catalogue().is_some() => self.version_in(set, name),
            _ => self.version(origin, name),
        }
    }

    /// Returns the field `version` of a package, unless only a build could reveal it.
    pub(crate) fn version(&self, origin: &PackageOrigin, attribute: &str) -> Option<String> {
        let field = match CrateName::is_meant(attribute) {
            true => format!("{attribute:?}.version"),
            false => format!("{attribute}.version"),
        };
        let found = self.without_builds().evaluate_in(origin, Some(&field), Mode::Json).ok()?;
        serde_json::from_str(&found.json?).ok()
    }
}

impl Machine {
    /// Reads the lists of the built-in packages, because unpacking them all would take megabytes.
    fn has_builtin_package(&self, attribute: &str) -> bool {
        let first = attribute.split('.').next().unwrap_or_default();
        let lists =
            ["costs.json", "aliases.json"].into_iter().filter_map(|list| self.builtin.file(list));
        lists
            .flat_map(serde_json::from_slice::<BTreeMap<String, IgnoredAny>>)
            .any(|names| names.contains_key(first))
    }
}

/// Removes a version as other package managers write it, such as in `jq@1.7`.
fn without_version(attribute: &str) -> &str {
    attribute.split(['@', '=']).next().unwrap_or_default()
}
