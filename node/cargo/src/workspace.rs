//! The root of a workspace, and its members.

use std::path::Path;

use protocol::glob::Glob;
use serde_json::Value;

use crate::{
    Error, Outline, Result,
    manifest::Manifest,
    outline::{MANIFEST_FILE, join, strings},
};

pub(crate) struct Workspace<'o> {
    /// The whole source, which may have path dependencies outside the workspace.
    pub(crate) outline: &'o Outline,
    pub(crate) directory: String,
    /// The manifest in that directory.
    pub(crate) root: Value,
}

/// Returns `true` if a manifest excludes the directory at a relative path from its workspace.
pub(crate) fn excludes(root: &Value, path: &Path) -> bool {
    strings(&root["workspace"]["exclude"]).iter().any(|it| path.starts_with(join("", it)))
}

impl<'o> Workspace<'o> {
    pub(crate) fn read(outline: &'o Outline, directory: &str) -> Result<Self> {
        let root = outline.toml(&join(directory, MANIFEST_FILE))?;
        Ok(Self { outline, directory: join("", directory), root })
    }

    pub(crate) fn is_excluded(&self, directory: &str) -> bool {
        Path::new(directory)
            .strip_prefix(&self.directory)
            .ok()
            .is_none_or(|it| excludes(&self.root, it))
    }

    /// Returns the packages with these names, or else the default members.
    pub(crate) fn selected(&self, names: &[String]) -> Result<Vec<Manifest>> {
        match self.root["workspace"].get("default-members") {
            _ if !names.is_empty() => names.iter().map(|name| self.find(name)).collect(),
            Some(patterns) => self.matching(patterns),
            None if self.root["package"].is_object() => {
                Ok(vec![Manifest::read(self.outline, &self.directory)?])
            }
            None => self.members(),
        }
    }

    /// Finds a package by its name. A member takes precedence over a copy elsewhere in the source.
    /// Manifests that are invalid may be test data, and are skipped.
    pub(crate) fn find(&self, name: &str) -> Result<Manifest> {
        let others = self.outline.packages().flat_map(|at| Manifest::read(self.outline, at));
        let mut all = self.members().into_iter().flatten().chain(others);
        all.find(|it| it.name() == name).ok_or_else(|| Error::NoPackage(name.into()))
    }

    pub(crate) fn members(&self) -> Result<Vec<Manifest>> {
        let mut members = self.matching(&self.root["workspace"]["members"])?;
        // Path dependencies inside the workspace are members too.
        let mut pending = Vec::from_iter(members.iter().flat_map(|it| it.paths.clone()));
        pending.extend(self.root["package"].is_object().then(|| self.directory.clone()));
        while let Some(path) = pending.pop() {
            if self.outline.has(&join(&path, MANIFEST_FILE))
                && !self.is_excluded(&path)
                && members.iter().all(|it| it.directory != path)
            {
                let member = Manifest::read(self.outline, &path)?;
                pending.extend(
                    member.paths.iter().filter(|_| self.root["workspace"].is_object()).cloned(),
                );
                members.push(member);
            }
        }
        Ok(members)
    }

    fn matching(&self, patterns: &Value) -> Result<Vec<Manifest>> {
        let is_in = |patterns, at: &str| {
            strings(patterns).iter().map(|it| join(&self.directory, it)).any(|it| {
                it == at
                    || !at.is_empty() && Glob::new(it).is_ok_and(|it| it.matches(at.as_bytes()))
            })
        };
        let excluded = &self.root["workspace"]["exclude"];
        let directories =
            self.outline.packages().filter(|at| is_in(patterns, at) && !is_in(excluded, at));
        directories.map(|at| Manifest::read(self.outline, at)).collect()
    }
}
