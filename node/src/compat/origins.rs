//! Released methods and stored selections name a package's origin by a directory: an empty path
//! means a release, and a path in the cache a set. Only this module translates such paths.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use eval::{Evaluation, Mode, Request};
use run::profile::Selection;
use store::Store;

use crate::{
    machine::{
        BuildOptions, Call, Machine, Package, Project, Result,
        origin::{BuildFile, PackageOrigin},
    },
    realise::Realised,
    sets,
};

impl Call {
    /// Evaluates an attribute of the project, or a release such as `alice/tally`. Also returns the
    /// project's root directory, which is empty for a release.
    pub fn evaluate(
        &self,
        project: &Project,
        attribute: Option<&str>,
        mode: Mode,
    ) -> Result<(PathBuf, Evaluation)> {
        let (origin, evaluation) = self.evaluate_name(project, attribute, mode)?;
        Ok((self.machine.root_of(&origin).unwrap_or_default(), evaluation))
    }

    /// Evaluates several attributes of the project for a build. Returns the root directory, and one
    /// evaluation with all packages. The directory is empty if there is a release among them.
    pub fn evaluate_all(
        &self,
        project: &Project,
        attributes: &[String],
        mode: Mode,
    ) -> Result<(PathBuf, Evaluation)> {
        let (origin, evaluation) = self.evaluate_names(project, attributes, mode)?;
        Ok((self.machine.root_of(&origin).unwrap_or_default(), evaluation))
    }

    /// Evaluates a request. The sources in the result have absolute paths.
    pub fn evaluate_request(&self, request: &Request) -> Result<Evaluation> {
        self.run_evaluation(&self.origin_at(&request.root)?, &mut request.clone())
    }

    /// Builds the roots of an evaluation. `root` is the directory from [`Call::evaluate`]. If the
    /// setting `share` covers it, the build is shared whatever the options say.
    pub fn build(
        &self,
        store: &Arc<Store>,
        root: &Path,
        evaluation: &Evaluation,
        options: &BuildOptions,
    ) -> Result<Realised> {
        self.build_from(store, &self.origin_at(root)?, evaluation, options)
    }

    /// Like [`Call::build`], but lists failed executions in the result.
    pub fn build_some(
        &self,
        store: &Arc<Store>,
        root: &Path,
        evaluation: &Evaluation,
        options: &BuildOptions,
    ) -> Result<Realised> {
        self.build_some_from(store, &self.origin_at(root)?, evaluation, options)
    }

    /// Downloads or builds the only root of an evaluation.
    pub fn build_package(
        &self,
        store: &Arc<Store>,
        directory: &Path,
        evaluation: &Evaluation,
        options: &BuildOptions,
    ) -> Result<Package> {
        self.build_package_from(store, &self.origin_at(directory)?, evaluation, options)
    }

    fn origin_at(&self, root: &Path) -> Result<PackageOrigin> {
        if root.as_os_str().is_empty() {
            return Ok(PackageOrigin::Detached);
        }

        let own = || PackageOrigin::Project(BuildFile::in_directory(root.into()));
        Ok(self.set_in_cache(root)?.unwrap_or_else(own))
    }

    /// Returns the set whose directory in the cache is `root`, even if that does not exist yet.
    pub(crate) fn set_in_cache(&self, root: &Path) -> Result<Option<PackageOrigin>> {
        let cache = self.machine.cache();
        if !cache.has_tree_with(root) {
            return Ok(None);
        }

        if let Some(set) = self.group_set(|set| self.machine.set_place(&set.nar) == root)? {
            return Ok(Some(PackageOrigin::Group(set)));
        }

        let tree = root.parent().filter(|tree| tree.parent() == Some(&cache.trees()));
        Ok(Some(match tree {
            Some(tree) if sets::is_source_tree(tree) && self.request.authorship.is_own() => {
                PackageOrigin::Undelivered(tree.into())
            }
            _ => PackageOrigin::Pinned(BuildFile::in_directory(root.into())),
        }))
    }
}

/// The kind of project that a [`Selection`] records.
pub(crate) enum Selected<'s> {
    /// The group's current set or the built-in one, or else a release.
    Default,
    /// The set that a pin or a shell has chosen.
    Set,
    /// The user's project, or a release file.
    Own(&'s Path),
}

impl Machine {
    pub(crate) fn selected<'s>(&self, from: &'s Selection) -> Selected<'s> {
        match &from.file {
            None => Selected::Default,
            Some(file) if self.cache().has_tree_with(file) => Selected::Set,
            Some(file) => Selected::Own(file),
        }
    }
}
