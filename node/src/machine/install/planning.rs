//! Plans the commands of an installation. The user approves the permissions in the plan, and
//! `installing.rs` applies it.

use std::path::{Path, PathBuf};

use access::Permission;
use eval::{BUILD_FILE, Mode, Root};
use platform::shell::find_command;
use protocol::name::Name;
use run::profile::{Installed, ProfileError, Programs, Selection};

use crate::machine::{
    AuthorLink, Call, Event, InstallError, Project, Result,
    install::{
        candidates::{Candidate, Candidates, canonical, shorten},
        setbacks::Setbacks,
    },
    notice::{HiddenCommand, Notice},
    package_name::PackageName,
    project::locating::foreign_root,
};

/// The programs to install.
#[derive(Debug, Clone, Default)]
pub struct InstallRequest {
    /// Packages, releases, release files or addresses of releases.
    pub attributes: Vec<String>,
    /// See [`Project::file`]. The default is the built-in packages, never the current directory.
    pub file: Option<PathBuf>,
    pub root: Option<PathBuf>,
    /// The name of the command. The default is that of the package.
    pub name: Option<Name>,
    /// The path of the program in the package.
    pub program: Option<String>,
}

/// Evaluated packages with the names of their commands.
#[derive(Default)]
pub struct InstallPlan {
    pub(super) installed: Programs,
    pub(super) candidates: Candidates,
}

impl InstallPlan {
    /// Returns the package of each command, in the order of [`InstallPlan::commands`].
    pub fn selections(&self) -> impl Iterator<Item = &Selection> {
        self.candidates.values().map(|candidate| &candidate.from)
    }

    /// Returns the commands for which the user would begin to accept the build of a single author.
    pub fn authors(&self) -> impl Iterator<Item = (&Name, &AuthorLink)> {
        let new = self.candidates.iter().filter(|(name, _)| !self.installed.contains_key(*name));
        new.filter_map(|(name, candidate)| Some((name, candidate.author()?)))
    }

    /// Returns each command with the permissions that the user has not granted to it yet.
    pub fn commands(&self) -> impl Iterator<Item = (&Name, Vec<&Permission>)> {
        self.candidates.iter().map(|(name, candidate)| {
            let old = self.installed.get(name);

            let is_implied = |permission: &Permission| {
                permission.is_current_directory()
                    || *permission == Permission::Env("HOME".into())
                    || candidate.implied.contains(permission)
            };
            let is_new = |permission: &&Permission| {
                !is_implied(permission) && old.is_none_or(|old| !old.access.contains(permission))
            };
            (name, candidate.root().access.iter().filter(is_new).collect())
        })
    }
}

impl Call {
    pub fn plan_install(&self, request: &InstallRequest) -> Result<InstallPlan> {
        let installed = self.machine.profile()?.programs()?;
        let mut candidates = Candidates::new();
        for attribute in &request.attributes {
            let candidate = self.requested_candidate(request, attribute)?;
            let name =
                request.command_name(&candidate, &installed, self.machine.group()?.is_some())?;
            candidate.add_to(&mut candidates, name.clone())?;
            if !installed.contains_key(&name) {
                self.report_hidden_command(&name, attribute, candidates[&name].root())?;
            }
        }
        Ok(InstallPlan { installed, candidates })
    }

    fn report_hidden_command(&self, name: &Name, attribute: &str, package: &Root) -> Result<()> {
        let Some(other) = find_command(name.as_str()) else { return Ok(()) };
        let bin = self.machine.profile()?.bin();
        let path = std::env::var_os("PATH").unwrap_or_default();
        self.machine.tell(Notice::HidesCommand(HiddenCommand {
            name,
            other: &other,
            attribute,
            description: package.description.as_deref().map(shorten).as_deref(),
            is_effective: std::env::split_paths(&path).any(|directory| directory == bin),
        }));
        Ok(())
    }

    /// Plans the current versions of the named programs, or else of all.
    pub fn plan_upgrade(&self, names: &[Name]) -> Result<InstallPlan> {
        self.plan_partial_upgrade(names, &mut Setbacks::Fatal)
    }

    /// Like [`Call::plan_upgrade`], without the packages whose errors `setbacks` takes.
    #[doc(hidden)]
    pub fn plan_partial_upgrade(
        &self,
        names: &[Name],
        setbacks: &mut Setbacks,
    ) -> Result<InstallPlan> {
        let installed = self.machine.profile()?.programs()?;
        let names =
            if names.is_empty() { installed.keys().cloned().collect() } else { names.to_vec() };
        let mut candidates = Candidates::new();
        for name in names {
            let old =
                installed.get(&name).ok_or_else(|| ProfileError::NotInstalled(name.clone()))?;
            let package = PackageName::from_installed(old)?;
            if let PackageName::ReleaseFile(_) = package {
                self.machine.notify(Event::NotUpgradable(&name));
                continue;
            }
            match self.candidate(old.from.clone(), &package) {
                Ok(candidate) => _ = candidates.insert(name, candidate),
                Err(error) => setbacks.take(self, &name, &old.from, error).map_err(|error| {
                    InstallError::Upgrade {
                        name,
                        from: old.from.clone().into(),
                        source: error.into(),
                    }
                })?,
            }
        }
        Ok(InstallPlan { installed, candidates })
    }

    /// Adds all packages in an attribute to a plan for [`Call::lend`].
    pub fn plan_lending(
        &self,
        plan: &mut InstallPlan,
        project: &Project,
        attribute: &str,
    ) -> Result<()> {
        let project = self.project_for_program(project, attribute)?;
        if let Some(accepted) = self.accepted_by_entries(&project, attribute)? {
            let set = self.set_place(&accepted.set);
            return self.plan_tools(
                plan,
                &set,
                [&attribute.into()],
                project.file.is_none(),
                &Programs::new(),
            );
        }

        let (directory, evaluation) = self.evaluate(&project, Some(attribute), Mode::Build)?;
        let is_release = directory == foreign_root();
        let file = match self.group_tree(&directory) {
            Some(_) => Some(directory.clone()),
            None if is_release => None,
            None => Some(self.project_path(&project, false)?),
        };
        for Root { attribute, .. } in evaluation.roots {
            let root = project.root.clone();
            let package = PackageName::parse(&attribute, file.as_deref())?;
            let from = Selection { file: file.clone(), root, attribute, program: None };
            let mut candidate = self.candidate(from, &package)?;
            if project.file.is_none() && self.machine.is_set(&directory) {
                candidate.implied = self.implied(candidate.root())?;
            }
            let name = candidate.name();
            candidate.add_to(&mut plan.candidates, name)?;
        }
        Ok(())
    }

    /// Adds packages of a pinned set to a plan. They are to join the programs in `kept`.
    pub(super) fn plan_tools<'a>(
        &self,
        plan: &mut InstallPlan,
        set: &Path,
        attributes: impl IntoIterator<Item = &'a String>,
        is_trusted: bool,
        kept: &Programs,
    ) -> Result<()> {
        for attribute in attributes.into_iter().cloned() {
            let from = Selection { file: Some(set.into()), root: None, attribute, program: None };
            let mut candidate = self.project_candidate(from)?;
            if is_trusted {
                candidate.implied = self.implied(candidate.root())?;
            }
            let name = candidate.name();
            if kept.contains_key(&name) {
                return Err(
                    InstallError::NameTaken { name, attribute: candidate.from.attribute }.into()
                );
            }
            candidate.add_to(&mut plan.candidates, name)?;
        }
        Ok(())
    }

    fn requested_candidate(&self, request: &InstallRequest, attribute: &str) -> Result<Candidate> {
        let mut file = request.file.as_deref().map(canonical).transpose()?;
        if let Some(file) = file.as_mut().filter(|file| file.ends_with(BUILD_FILE)) {
            file.pop();
        }
        let root = request.root.as_deref().map(canonical).transpose()?;
        let from =
            Selection { file, root, attribute: attribute.into(), program: request.program.clone() };
        let package = PackageName::parse(attribute, request.file.as_deref())?;
        // A path such as `./tool` keeps its own error, whose hint names that project.
        let may_be_here = request.file.is_none()
            && matches!(package, PackageName::Attribute(_))
            && !attribute.contains('/')
            && Path::new(BUILD_FILE).exists();
        self.candidate(from, &package).map_err(|error| match may_be_here && error.is_missing() {
            true => InstallError::NotBuiltin(attribute.into()).into(),
            false => error,
        })
    }
}

impl InstallRequest {
    /// Returns the command name. A project cannot shadow another command, such as `sudo`,
    /// unless the user has typed that name.
    fn command_name(
        &self,
        candidate: &Candidate,
        installed: &Programs,
        has_group: bool,
    ) -> Result<Name> {
        let from = &candidate.from;
        let name = self.name.clone().unwrap_or_else(|| candidate.name());
        let is_expected = self.name.is_some()
            || from.file.is_none() && (!has_group || candidate.release.is_some())
            || candidate.release.is_none()
                && from.attribute.rsplit('.').next() == Some(name.as_str());
        let is_same_package = |old: &Installed| match (candidate.author(), &candidate.release) {
            (Some(new), _) => {
                let link = old.from.attribute.parse::<AuthorLink>();
                link.is_ok_and(|link| link.key == new.key && link.name == new.name)
            }
            (None, Some(found)) => old.from.attribute.split('@').next() == Some(&found.name()),
            (None, None) => old.from.file == from.file && old.from.attribute == from.attribute,
        };
        match (installed.get(&name), find_command(name.as_str())) {
            (Some(old), _) if !is_same_package(old) => {
                Err(InstallError::Installed { name, from: old.from.clone().into() }.into())
            }
            (None, Some(other)) if !is_expected => Err(InstallError::WouldHide {
                name,
                attribute: from.attribute.clone(),
                command: other,
            }
            .into()),
            _ => Ok(name),
        }
    }
}
