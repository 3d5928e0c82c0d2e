//! Reads `Cargo.lock`, and finds the version that it has chosen for each dependency.

use data_encoding::{BASE64, HEXLOWER};
use semver::{Version, VersionReq};

use crate::{
    Error, Locked, Result,
    manifest::Dependency,
    paths::{LOCK_FILE, join},
    schema::lock::LockFile,
    workspace::Workspace,
};

impl Locked {
    /// Returns `true` for a package whose files are in the workspace's source.
    pub(crate) fn is_local(&self) -> bool {
        self.source.is_none()
    }

    fn depends_on(&self, other: &Self) -> bool {
        // A reference omits the commit of a Git repository.
        let source = other.source.as_deref().and_then(|source| source.split('#').next());
        let identity = [&other.name, &other.version, source.unwrap_or_default()];
        self.dependencies.iter().any(|reference| {
            let words = reference.split(' ').map(|word| word.trim_matches(['(', ')']));
            words.zip(identity).all(|(word, expected)| word == expected)
        })
    }
}

pub(crate) struct Lock {
    pub(crate) packages: Vec<Locked>,
}

impl Lock {
    pub(crate) fn read(workspace: &Workspace<'_>) -> Result<Self> {
        let invalid = |why| Error::Invalid { file: LOCK_FILE.into(), why };
        let file: LockFile = workspace.outline.read(&join(&workspace.directory, LOCK_FILE))?;
        let mut packages = file.packages().map_err(|error| invalid(error.to_string()))?;
        for hash in packages.iter_mut().filter_map(|package| package.hash.as_mut()) {
            let digest = HEXLOWER.decode(hash.as_bytes());
            let digest = digest.map_err(|_| invalid(format!("`{hash}` is not a checksum")))?;
            *hash = format!("sha256-{}", BASE64.encode(&digest));
        }
        Ok(Self { packages })
    }

    /// Returns the position of a package in the workspace.
    pub(crate) fn local(&self, name: &str, version: &str) -> Result<usize> {
        self.packages
            .iter()
            .position(|package| {
                package.is_local() && package.name == name && package.version == version
            })
            .ok_or_else(|| Error::Outdated(format!("{name} {version}")))
    }

    /// Returns the position of the package that was chosen for a dependency of `parent`.
    pub(crate) fn chosen(&self, parent: usize, dependency: &Dependency) -> Result<usize> {
        let parent = &self.packages[parent];
        let requirement = dependency.requirement.as_deref().map(VersionReq::parse);
        let has_required_version = |candidate: &Locked| match &requirement {
            None => true,
            Some(Ok(requirement)) => Version::parse(&candidate.version)
                .is_ok_and(|version| requirement.matches(&version)),
            Some(Err(_)) => false,
        };
        // A patch changes the source, so the declared one is only preferred.
        let has_declared_source = |candidate: &Locked| match dependency.path {
            Some(_) => candidate.source == parent.source,
            None => !candidate.is_local() && candidate.hash.is_none() == dependency.is_git,
        };
        let candidates = self.packages.iter().enumerate().filter(|(_, candidate)| {
            candidate.name == dependency.package
                && parent.depends_on(candidate)
                && has_required_version(candidate)
        });
        match candidates.max_by_key(|(_, candidate)| has_declared_source(candidate)) {
            Some((position, _)) => Ok(position),
            None => Err(Error::Outdated(match &dependency.requirement {
                Some(requirement) => format!("{} {requirement}", dependency.package),
                None => dependency.package.clone(),
            })),
        }
    }
}
