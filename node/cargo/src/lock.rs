//! Reads `Cargo.lock`, and finds the version that it has chosen for each dependency.

use data_encoding::{BASE64, HEXLOWER};
use semver::{Version, VersionReq};

use crate::{
    Error, Locked, Result,
    manifest::{Dependency, Manifest},
    origin::Origin,
    patches::Patch,
    paths::{LOCK_FILE, join},
    schema::lock::LockFile,
    workspace::Workspace,
};

impl Locked {
    /// Returns `true` for a package whose files are in the workspace's source.
    pub(crate) fn is_local(&self) -> bool {
        self.source.is_none()
    }

    /// Returns `true` if this package has all parts of a reference such as `NAME VERSION (SOURCE)`.
    fn fits(&self, reference: &str) -> bool {
        // A reference omits the commit of a Git repository.
        let source = self.source.as_deref().and_then(|source| source.split('#').next());
        let identity = [&self.name, &self.version, source.unwrap_or_default()];
        let words = reference.split(' ').map(|word| word.trim_matches(['(', ')']));
        words.zip(identity).all(|(word, expected)| word == expected)
    }
}

/// The newest format of lock files.
const VERSION_MAX: u64 = 4;

pub(crate) struct Lock {
    pub(crate) packages: Vec<Locked>,
    /// `None` under the rules that do not compare the origins of packages.
    pub(crate) patches: Option<Vec<Patch>>,
    pub(crate) unused_patches: Vec<Locked>,
}

impl Lock {
    pub(crate) fn read(workspace: &Workspace<'_>, patches: Option<Vec<Patch>>) -> Result<Self> {
        let invalid = |why| Error::Invalid { file: LOCK_FILE.into(), why };
        let file: LockFile = workspace.outline.read(&join(&workspace.directory, LOCK_FILE))?;
        if let Some(version) =
            file.version.get().filter(|version| **version > VERSION_MAX && patches.is_some())
        {
            return Err(invalid(format!("its version {version} needs a newer Cargo")));
        }
        let mut packages = file.packages().map_err(|error| invalid(error.to_string()))?;
        for hash in packages.iter_mut().filter_map(|package| package.hash.as_mut()) {
            let digest = HEXLOWER.decode(hash.as_bytes());
            let digest = digest.map_err(|_| invalid(format!("`{hash}` is not a checksum")))?;
            *hash = format!("sha256-{}", BASE64.encode(&digest));
        }
        Ok(Self { packages, patches, unused_patches: file.unused_patches() })
    }

    /// Returns the positions of the packages on which one depends.
    pub(crate) fn dependencies(&self, parent: usize) -> impl Iterator<Item = usize> {
        let references = self.packages[parent].dependencies.iter();
        references.filter_map(|reference| {
            let mut fitting =
                (0..self.packages.len()).filter(|at| self.packages[*at].fits(reference));
            let first = fitting.next()?;
            // A reference has no source if it means a package in the workspace.
            Some(fitting.find(|at| self.packages[*at].is_local()).unwrap_or(first))
        })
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
        let found = match &self.patches {
            Some(patches) => self.with_same_origin(parent, dependency, patches),
            None => self.with_similar_origin(parent, dependency),
        };
        found.ok_or_else(|| {
            let mut wanted = dependency.package.clone();
            wanted.extend(dependency.requirement.iter().flat_map(|range| [" ", range]));
            if self.patches.is_some() && matches!(dependency.origin, Origin::Git { .. }) {
                wanted += &format!(" from {}", dependency.origin);
            }
            Error::Outdated(wanted)
        })
    }

    /// Of several packages that fit, Cargo takes the first in the lock file.
    fn with_same_origin(
        &self,
        parent: usize,
        dependency: &Dependency,
        patches: &[Patch],
    ) -> Option<usize> {
        let fits = |position: &usize| {
            let candidate = &self.packages[*position];
            let is_declared = match &dependency.origin {
                Origin::Path => candidate.source == self.packages[parent].source,
                origin => origin.accepts(&Origin::from_locked(candidate)),
            };
            let is_patch =
                |patch: &Patch| patch.applies_to(&dependency.origin) && patch.is(candidate);
            dependency.accepts(candidate) && (is_declared || patches.iter().any(is_patch))
        };
        self.dependencies(parent).filter(fits).min()
    }

    /// Projects with earlier rules must keep their derivations, even if this takes one repository for another.
    fn with_similar_origin(&self, parent: usize, dependency: &Dependency) -> Option<usize> {
        let parent = &self.packages[parent];
        let is_git = matches!(dependency.origin, Origin::Git { .. });
        let has_declared_source = |candidate: &Locked| match dependency.path {
            Some(_) => candidate.source == parent.source,
            None => !candidate.is_local() && candidate.hash.is_none() == is_git,
        };
        let candidates = self.packages.iter().enumerate().filter(|(_, candidate)| {
            dependency.accepts(candidate)
                && parent.dependencies.iter().any(|reference| candidate.fits(reference))
        });
        candidates
            .max_by_key(|(_, candidate)| has_declared_source(candidate))
            .map(|(position, _)| position)
    }

    /// Finds a package of the workspace at the path of the dependency, or else among the patches.
    pub(crate) fn local_manifest(
        &self,
        workspace: &Workspace<'_>,
        package: usize,
        dependency: &Dependency,
    ) -> Result<Manifest> {
        let locked = &self.packages[package];
        let patched = match &self.patches {
            Some(patches) => Vec::from_iter(
                patches
                    .iter()
                    .filter(|patch| patch.package == locked.name)
                    .filter_map(|patch| patch.directory.clone()),
            ),
            None => workspace.patch_directories().collect(),
        };
        for directory in dependency.path.clone().into_iter().chain(patched) {
            let manifest = Manifest::read(workspace.outline, &directory)?;
            if manifest.name() == locked.name && manifest.version() == locked.version {
                let is_member = dependency.path.is_some()
                    && workspace.table().is_some()
                    && !workspace.is_excluded(&directory);
                return Ok(Manifest { is_member, ..manifest });
            }
        }
        Err(Error::Outdated(locked.name.clone()))
    }
}

impl Dependency {
    /// Returns `true` if a package has the name and a version that this dependency asks for.
    fn accepts(&self, candidate: &Locked) -> bool {
        let has_version = |range: &str| {
            let both = VersionReq::parse(range).ok().zip(Version::parse(&candidate.version).ok());
            both.is_some_and(|(range, version)| range.matches(&version))
        };
        candidate.name == self.package && self.requirement.as_deref().is_none_or(has_version)
    }
}
