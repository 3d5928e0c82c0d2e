//! The root of a workspace, and its members.

use std::path::Path;

use protocol::glob::Glob;

use crate::{
    Error, Outline, Result,
    manifest::Manifest,
    paths::{MANIFEST_FILE, join},
    schema::manifest::{ManifestFile, WorkspaceTable},
};

pub(crate) struct Workspace<'o> {
    /// The whole source, which may have path dependencies outside the workspace.
    pub(crate) outline: &'o Outline,
    pub(crate) directory: String,
    /// The manifest in that directory.
    pub(crate) root: ManifestFile,
}

/// Returns `true` if a workspace excludes the directory at a relative path.
pub(crate) fn excludes(table: &WorkspaceTable, path: &Path) -> bool {
    table.exclude.iter().any(|excluded| path.starts_with(join("", excluded)))
}

impl<'o> Workspace<'o> {
    pub(crate) fn read(outline: &'o Outline, directory: &str) -> Result<Self> {
        Ok(Self { outline, directory: join("", directory), root: outline.manifest(directory)? })
    }

    /// Returns the table `[workspace]`. A package that stands alone has none.
    pub(crate) fn table(&self) -> Option<&WorkspaceTable> {
        self.root.workspace.get()
    }

    pub(crate) fn has_root_package(&self) -> bool {
        self.root.package.get().is_some()
    }

    pub(crate) fn has_first_resolver(&self) -> bool {
        let package = self.root.package.get();
        let declared = self.table().and_then(|table| table.resolver.as_str());
        if let Some(resolver) = declared.or_else(|| package?.resolver.as_str()) {
            return resolver == "1";
        }

        // Only the edition of a root package implies a later resolver.
        let Some(package) = package.filter(|package| package.edition.is_present()) else {
            return true;
        };
        let edition = package.edition.as_str().or_else(|| self.table()?.package.edition.as_str());
        edition.is_none_or(|edition| edition < "2021")
    }

    /// Returns `true` if a directory is outside the workspace, or below a path in `exclude`.
    pub(crate) fn is_excluded(&self, directory: &str) -> bool {
        match Path::new(directory).strip_prefix(&self.directory) {
            Ok(inside) => self.table().is_some_and(|table| excludes(table, inside)),
            Err(_) => true,
        }
    }

    /// Returns the directories of the packages in the tables `[patch]`.
    pub(crate) fn patch_directories(&self) -> impl Iterator<Item = String> {
        let patches = self.root.patches.values().flat_map(|source| source.values());
        patches.filter_map(|patch| Some(join(&self.directory, patch.path.as_str()?)))
    }

    /// Returns the packages with these names, or else the default members.
    pub(crate) fn selected(&self, names: &[String]) -> Result<Vec<Manifest>> {
        if !names.is_empty() {
            names.iter().map(|name| self.find(name)).collect()
        } else if let Some(patterns) = self.table().and_then(|table| table.default_members.get()) {
            self.matching(patterns)
        } else if self.has_root_package() {
            Ok(vec![Manifest::read(self.outline, &self.directory)?])
        } else {
            self.members()
        }
    }

    /// Finds a package by its name. A member takes precedence over a copy elsewhere in the source.
    pub(crate) fn find(&self, name: &str) -> Result<Manifest> {
        let members = self.members().unwrap_or_default();
        let mut all = members.into_iter().chain(self.all_packages());
        all.find(|package| package.name() == name).ok_or_else(|| Error::NoPackage(name.into()))
    }

    /// Returns all packages in the source. Invalid manifests may be test data, and are skipped.
    pub(crate) fn all_packages(&self) -> impl Iterator<Item = Manifest> {
        self.outline.packages().flat_map(|directory| Manifest::read(self.outline, directory))
    }

    pub(crate) fn members(&self) -> Result<Vec<Manifest>> {
        let mut members = match self.table() {
            Some(table) => self.matching(&table.members)?,
            None => Vec::new(),
        };
        // Path dependencies inside the workspace are members too.
        let mut pending =
            Vec::from_iter(members.iter().flat_map(Manifest::dependency_paths).cloned());
        if self.has_root_package() {
            pending.push(self.directory.clone());
        }
        while let Some(directory) = pending.pop() {
            if self.outline.has(&join(&directory, MANIFEST_FILE))
                && !self.is_excluded(&directory)
                && members.iter().all(|member| member.directory != directory)
            {
                let member = Manifest::read(self.outline, &directory)?;
                if self.table().is_some() {
                    pending.extend(member.dependency_paths().cloned());
                }
                members.push(member);
            }
        }
        Ok(members)
    }

    /// Returns the packages that match a pattern, unless they match one in `exclude`.
    fn matching(&self, patterns: &[String]) -> Result<Vec<Manifest>> {
        let excluded = self.table().map_or(&[][..], |table| &table.exclude);
        self.outline
            .packages()
            .filter(|directory| {
                self.matches(patterns, directory) && !self.matches(excluded, directory)
            })
            .map(|directory| Manifest::read(self.outline, directory))
            .collect()
    }

    fn matches(&self, patterns: &[String], directory: &str) -> bool {
        patterns.iter().map(|pattern| join(&self.directory, pattern)).any(|pattern| {
            // A wildcard would also match the empty path of the root.
            pattern == directory
                || !directory.is_empty()
                    && Glob::new(pattern).is_ok_and(|glob| glob.matches(directory.as_bytes()))
        })
    }
}
