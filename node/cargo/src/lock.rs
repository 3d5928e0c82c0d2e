//! Reads `Cargo.lock`, and finds the version that it has chosen for each dependency.

use data_encoding::{BASE64, HEXLOWER};
use semver::{Version, VersionReq};
use serde::{Deserialize, Serialize};

use crate::{
    Error, Result,
    manifest::Dependency,
    outline::{LOCK_FILE, join},
    workspace::Workspace,
};

/// A package in the lock file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Locked {
    pub name: String,
    pub version: String,
    /// The registry or the Git repository. `None` for a package in the workspace.
    pub source: Option<String>,
    /// The hash of the `.crate` file, as `assize.fetch` expects it.
    #[serde(rename(deserialize = "checksum"))]
    pub hash: Option<String>,
    /// Each has the form `NAME`, `NAME VERSION` or `NAME VERSION (SOURCE)`.
    #[serde(default, skip_serializing)]
    dependencies: Vec<String>,
}

impl Locked {
    fn is(&self, reference: &str) -> bool {
        let source = self.source.as_deref().and_then(|it| it.split('#').next()).unwrap_or_default();
        let words = reference.split(' ').map(|word| word.trim_matches(['(', ')']));
        words.zip([&self.name, &self.version, source]).all(|(word, own)| word == own)
    }
}

pub(crate) struct Lock(pub(crate) Vec<Locked>);

impl Lock {
    pub(crate) fn read(workspace: &Workspace<'_>) -> Result<Self> {
        let invalid = |why| Error::Invalid { file: LOCK_FILE.into(), why };
        let packages = Vec::<Locked>::deserialize(
            &workspace.outline.toml(&join(&workspace.directory, LOCK_FILE))?["package"],
        );
        let mut packages = packages.map_err(|error| invalid(error.to_string()))?;
        for hash in packages.iter_mut().filter_map(|package| package.hash.as_mut()) {
            let digest = HEXLOWER.decode(hash.as_bytes());
            let digest = digest.map_err(|_| invalid(format!("`{hash}` is not a checksum")))?;
            *hash = format!("sha256-{}", BASE64.encode(&digest));
        }
        Ok(Self(packages))
    }

    /// Returns the position of a package in the workspace.
    pub(crate) fn local(&self, name: &str, version: &str) -> Result<usize> {
        let is_wanted =
            |it: &Locked| it.source.is_none() && it.name == name && it.version == version;
        self.0
            .iter()
            .position(is_wanted)
            .ok_or_else(|| Error::Outdated(format!("{name} {version}")))
    }

    /// Returns the position of the package that was chosen for a dependency of `parent`.
    pub(crate) fn chosen(&self, parent: usize, dependency: &Dependency) -> Result<usize> {
        let Dependency { package, requirement, path, is_git, .. } = dependency;
        let parsed = requirement.as_deref().map(VersionReq::parse);
        let fits = |it: &Locked| match (&parsed, Version::parse(&it.version)) {
            (Some(Ok(requirement)), Ok(version)) => requirement.matches(&version),
            (requirement, _) => requirement.is_none(),
        };
        let parent = &self.0[parent];
        let is_listed = |it: &Locked| parent.dependencies.iter().any(|reference| it.is(reference));
        let has_declared_source = |it: &Locked| match path {
            Some(_) => it.source == parent.source,
            None => it.source.is_some() && it.hash.is_none() == *is_git,
        };
        let candidates = self.0.iter().enumerate();
        let candidates =
            candidates.filter(|(_, it)| it.name == *package && is_listed(it) && fits(it));
        let (position, _) =
            candidates.max_by_key(|(_, it)| has_declared_source(it)).ok_or_else(|| {
                Error::Outdated(
                    requirement.iter().fold(package.clone(), |name, it| name + " " + it),
                )
            })?;
        Ok(position)
    }
}
