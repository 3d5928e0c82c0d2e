//! Finds the project to evaluate: a named one, the one in the current directory, or the built-in
//! packages. The set of a group replaces the built-in one.

use std::{
    env,
    path::{Path, PathBuf},
};

use eval::{BUILD_FILE, Mode, Request};
use platform::paths::Real as _;
use run::profile::Selection;
use trust::group::PackageSet;

use crate::{
    crates::CrateName,
    machine::{
        Call, Error, Event, Machine, ProjectError, Result,
        error::extra::ExtraError,
        notice::Notice,
        origin::{BuildFile, PackageOrigin, selected},
        package_name::PackageName,
    },
    release, sets,
};

/// The project to evaluate. The default is the current directory if it has a build file, and
/// otherwise the built-in packages.
#[derive(Debug, Clone, Default)]
pub struct Project {
    /// A Jsonnet file, or a directory with a build file.
    pub file: Option<PathBuf>,
    /// The directory that contains all imports and sources. The default is that of the file.
    pub root: Option<PathBuf>,
    /// `true` to ignore the current directory.
    pub builtin: bool,
}

impl Project {
    pub fn builtin() -> Self {
        Self { builtin: true, ..Self::default() }
    }

    pub fn at(path: impl Into<PathBuf>) -> Self {
        Self { file: Some(path.into()), ..Self::default() }
    }

    /// Returns `true` if the built-in packages are meant, or those of the group that replace them.
    pub(crate) fn means_set(&self) -> bool {
        let has_own_file = Path::new(BUILD_FILE).symlink_metadata().is_ok();
        self.file.is_none() && self.root.is_none() && (self.builtin || !has_own_file)
    }

    /// Returns `false` if the current directory decides.
    pub fn is_named(&self) -> bool {
        self.file.is_some() || self.root.is_some() || self.builtin
    }
}

impl From<&Selection> for Project {
    fn from(from: &Selection) -> Self {
        let root = from.root.clone().filter(|_| from.group().is_none());
        Self { file: from.file.clone(), root, builtin: from.file.is_none() }
    }
}

impl Call {
    /// Returns the project in a directory above the current one, if it has this attribute.
    fn project_above(&self, attribute: &str) -> Result<Option<Project>> {
        let file = crate::tools::nearest(BUILD_FILE).map(|directory| directory.join(BUILD_FILE));
        let is_own = |file: &PathBuf| {
            file.symlink_metadata().is_ok_and(|metadata| !platform::files::is_foreign(&metadata))
        };
        let Some(file) = file.filter(is_own) else { return Ok(None) };
        let directory = file.with_file_name("");
        if is_above_own_project(&directory) {
            self.machine.tell(Notice::DistantProject(&file));
            return Ok(None);
        }
        let project = Project::at(directory);

        match self.evaluate(&project, Some(attribute), Mode::List) {
            Ok(_) if self.set_has(attribute)? => {
                self.machine.tell(Notice::ShadowsSet { attribute, file: &file });
                return Ok(Some(project));
            }
            Ok(_) => {
                self.machine.tell(Notice::UsingProjectAbove { attribute, file: &file });
                return Ok(Some(project));
            }
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            Err(error) if error.is_missing() => {}
            Err(cause) => {
                self.machine.tell(Notice::BrokenProjectAbove { file: &file, cause: &cause })
            }
        }
        Ok(None)
    }

    /// Returns `true` if the built-in packages, or those of the group, have this attribute.
    pub(crate) fn set_has(&self, attribute: &str) -> Result<bool> {
        let first = attribute.split('.').next().unwrap_or_default();
        if first.is_empty() || first.contains('/') {
            return Ok(false);
        }

        let origin = self.locate(&Project::builtin(), false)?;
        if let Some(is_offered) = self.is_offered(&origin, first)? {
            return Ok(is_offered);
        }
        let mut listed = self.request_in(&origin, None, Some(first), Mode::List)?;
        succeeded(self.run_evaluation(&origin, &mut listed))
    }

    /// Returns the group's set that this machine takes now. After a split, nobody knows which that is.
    #[doc(hidden)]
    pub fn current_set(&self) -> Result<Option<PackageSet>> {
        let Some(set) = self.offline_client().current_set()? else { return Ok(None) };
        if !self.request.offline {
            self.machine.group_files().check_not_split()?;
        }
        Ok(Some(set))
    }

    /// Returns the origin of a project's packages. `is_everything` is `true` for a request to build
    /// all packages. Such a request never falls back to the built-in packages.
    pub(crate) fn locate(&self, project: &Project, is_everything: bool) -> Result<PackageOrigin> {
        // A pin names a set by its directory, which exists only once the set has been evaluated.
        if let (Some(file), None) = (&project.file, &project.root)
            && let Some(set) = self.set_in_cache(file)?
        {
            return Ok(set);
        }

        let path = match &project.file {
            Some(file) => file,
            None if !project.builtin
                && (has_build_file()? || is_everything || project.root.is_some()) =>
            {
                Path::new(".")
            }
            None => return self.default_set(),
        };

        let BuildFile { mut root, file } = find_build_file(path, project.root.as_deref())?;
        if let Some(revision) = &self.request.commit {
            root = self.committed_root(&root, &file, revision)?;
        }
        Ok(PackageOrigin::Project(BuildFile { root, file }))
    }

    /// Returns the group's current set, or else the built-in one.
    fn default_set(&self) -> Result<PackageOrigin> {
        if let Some(revision) = &self.request.commit {
            return Err(ExtraError::NoCommit(revision.clone()).into());
        }

        self.machine.create_home()?;
        match self.current_set()? {
            Some(set) => Ok(PackageOrigin::Group(set)),
            None => self.machine.builtin_origin(),
        }
    }

    /// Returns the root directory, for a command that changes or publishes the whole project.
    pub(crate) fn own_root(&self, project: &Project) -> Result<PathBuf> {
        if project.builtin {
            return Err(ProjectError::NotOwn.into());
        }
        if !project.is_named() && !has_build_file()? {
            return Err(ExtraError::NoProject.into());
        }
        let origin = self.locate(project, true)?;
        Ok(origin.project_root().ok_or(ProjectError::NotOwn)?.into())
    }

    /// Returns the request that evaluates an attribute. Downloads missing package sets. `pins`
    /// replaces the lock file.
    pub fn request(
        &self,
        project: &Project,
        pins: Option<sets::Pins>,
        attribute: Option<&str>,
        mode: Mode,
    ) -> Result<Request> {
        self.request_in(&self.resolve_attribute(project, attribute, mode)?, pins, attribute, mode)
    }

    /// Like [`Call::request`], for an origin with a build file.
    pub(crate) fn request_in(
        &self,
        origin: &PackageOrigin,
        pins: Option<sets::Pins>,
        attribute: Option<&str>,
        mode: Mode,
    ) -> Result<Request> {
        let attribute = selected(attribute).map(str::to_owned);
        let in_tree = |tree: &Path| {
            Ok(release::request_at(tree, attribute.as_deref().unwrap_or_default(), mode)?)
        };
        let BuildFile { root, file } = match origin {
            PackageOrigin::Project(files)
            | PackageOrigin::Builtin(files)
            | PackageOrigin::Pinned(files) => files.clone(),
            PackageOrigin::Group(set) => return in_tree(&self.set_tree(set)?),
            PackageOrigin::Undelivered(tree) => return in_tree(tree),
            PackageOrigin::Release(_) | PackageOrigin::Detached => {
                return Err(ExtraError::NoProject.into());
            }
        };

        let pins = pins.map_or_else(|| sets::read(&root), Ok)?;
        let sets = sets::directories(&root, pins, |name, pin| self.pinned_set(name, pin))?;
        Ok(Request { root, sets, outlines: None, file, attribute, mode })
    }

    /// Returns `true` if the build file in the current directory has an attribute that is named
    /// like a release. The project cannot shadow a release without a warning.
    pub(crate) fn defines(&self, project: &Project, attribute: Option<&str>) -> Result<bool> {
        let list = || self.evaluate_in(&self.locate(project, false)?, attribute, Mode::List);
        let is_defined =
            !project.builtin && has_build_file().unwrap_or(false) && succeeded(list())?;
        if let Some(name) = attribute.filter(|_| is_defined) {
            self.machine.notify(Event::ShadowsRelease(name));
        }
        Ok(is_defined)
    }

    /// Returns the project for running `attribute`. Built-in programs remain available inside a
    /// project directory, and the project cannot shadow them without a warning.
    pub fn project_for_program(&self, project: &Project, attribute: &str) -> Result<Project> {
        if project.is_named() || CrateName::is_meant(attribute) {
            return Ok(project.clone());
        }
        self.refresh_for_released_caller()?;

        let first = attribute.split('.').next().unwrap_or_default();
        if !has_build_file()? {
            let above = match PackageName::parse(attribute, None) {
                _ if first.contains('/') => None,
                Ok(PackageName::Attribute(_) | PackageName::ReleaseFile(_)) => {
                    self.project_above(first)?
                }
                Ok(PackageName::Release(_) | PackageName::Link(_)) | Err(_) => None,
            };
            return Ok(above.unwrap_or_default());
        }
        if !self.set_has(first)? {
            return Ok(project.clone());
        }
        match self.evaluate(project, Some(first), Mode::List) {
            Ok(_) => self.machine.notify(Event::ShadowsBuiltin(first)),
            Err(error) if error.is_missing() => return Ok(Project::builtin()),
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            Err(error) => {
                return Err(
                    ProjectError::Shadowing { name: first.into(), source: error.into() }.into()
                );
            }
        }
        Ok(project.clone())
    }
}

impl Machine {
    /// Returns the built-in packages, even if the set of a group replaces them.
    pub(crate) fn builtin_origin(&self) -> Result<PackageOrigin> {
        let root = self.builtin.files.in_cache(self.cache()).map_err(ProjectError::Builtin)?;
        Ok(PackageOrigin::Builtin(BuildFile::in_directory(root)))
    }
}

/// Returns the build file that is at `path`, or in that directory.
fn find_build_file(path: &Path, root: Option<&Path>) -> Result<BuildFile> {
    let canonical = |path: &Path| {
        path.real().map_err(|source| ProjectError::Unreadable { path: path.into(), source })
    };
    let mut file = canonical(path)?;
    if file.is_dir() {
        file = canonical(&file.join(BUILD_FILE))?;
    }

    let root = match root {
        Some(root) => canonical(root)?,
        None => file.parent().unwrap_or(Path::new("/")).to_owned(),
    };
    let Ok(relative) = file.strip_prefix(&root) else {
        return Err(ProjectError::OutsideRoot { file, root }.into());
    };
    Ok(BuildFile { file: platform::paths::with_slashes(relative).into(), root })
}

/// Returns `true` if the current directory has a build file. Fails if another user created the
/// file, which anyone can do in `/tmp`.
fn has_build_file() -> Result<bool> {
    let Ok(metadata) = Path::new(BUILD_FILE).symlink_metadata() else { return Ok(false) };
    if !platform::files::is_foreign(&metadata) {
        return Ok(true);
    }
    Err(ProjectError::Foreign.into())
}

/// Returns `true` for the home directory and those above it. The evaluation of a build file there
/// could read all the user's secrets.
fn contains_home(directory: &Path) -> bool {
    env::home_dir()
        .and_then(|home| home.real().ok())
        .is_some_and(|home| home.starts_with(directory))
}

/// Returns `true` if a directory above the current one is too far up to be its project. The `.git`
/// of a submodule is a file, so that is no border.
fn is_above_own_project(directory: &Path) -> bool {
    let here = env::current_dir().unwrap_or_default();
    let mut between = here.ancestors().take_while(|above| *above != directory);
    contains_home(directory) || between.any(|above| above.join(".git").is_dir())
}

/// Returns `true` if a trial has succeeded. An interruption is no answer, so it stays an error.
fn succeeded<T>(trial: Result<T>) -> Result<bool> {
    match trial {
        Err(Error::Interrupted) => Err(Error::Interrupted),
        other => Ok(other.is_ok()),
    }
}
