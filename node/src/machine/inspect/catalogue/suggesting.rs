//! Finds the nearest thing to a package that a set does not have.

use std::path::Path;

use eval::Mode;

use crate::machine::{
    Call, Error, Project,
    error::extra::{ExtraError, Instead},
};

impl Call {
    /// Explains a missing attribute without the files of the set in `root`.
    pub(crate) fn unknown_package(&self, root: &Path, attribute: &str, error: Error) -> Error {
        let name = attribute.split(['@', '=']).next().unwrap_or_default();
        let has = |root: &Path| {
            self.evaluate(&Project::at(root), name.split('.').next(), Mode::List).is_ok()
        };
        let sets = self
            .machine
            .group()
            .ok()
            .flatten()
            .map(|group| group.terms().packages.clone())
            .unwrap_or_default();
        let current = sets.iter().rposition(|set| set.from <= attest::now()).unwrap_or(0);
        let other = || {
            sets[current..].iter().find(|set| {
                self.set_directory(set).is_ok_and(|directory| directory != root && has(&directory))
            })
        };
        let instead = match &error {
            _ if name != attribute
                && let Some(version) = self.version(&Project::at(root), name) =>
            {
                Instead::Version { name: name.into(), version }
            }
            _ if name == attribute && has(root) => return error,
            _ if Path::new(attribute).join("build.jsonnet").is_file() => Instead::Project,
            _ if let Some(set) = other() => {
                if set.from > attest::now() {
                    Instead::Later(set.from)
                } else {
                    Instead::Newer
                }
            }
            _ if let Ok(Some(group)) = self.machine.group()
                && self
                    .machine
                    .builtin
                    .files
                    .in_cache(self.machine.cache())
                    .is_ok_and(|builtin| has(&builtin)) =>
            {
                Instead::Builtin(group.terms().name.clone())
            }
            Error::Eval(error) => {
                Instead::Spelling(error.hint().filter(|hint| hint.ends_with('?')))
            }
            _ => return error,
        };
        ExtraError::NoPackage { name: attribute.into(), instead }.into()
    }

    /// Returns the field `version` of a package, unless only a build could reveal it.
    pub(crate) fn version(&self, project: &Project, attribute: &str) -> Option<String> {
        let reader = self.without_builds();
        let (_, found) =
            reader.evaluate(project, Some(&format!("{attribute}.version")), Mode::Json).ok()?;
        serde_json::from_str(&found.json?).ok()
    }
}
