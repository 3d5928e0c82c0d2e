//! Plans the commands of an installation. The user approves the permissions in the plan, and
//! `installing.rs` applies it.

use std::path::{Path, PathBuf};

use access::Permission;
use eval::{BUILD_FILE, Mode, Root};
use platform::shell::find_command;
use protocol::name::Name;
use run::profile::{Owners, ProfileError, Programs, Selection};

use crate::crates::CrateName;
use crate::machine::{
    AuthorLink, Call, Error, Event, InstallError, PackageOrigin, Project, Result,
    group::choosing::Qualified,
    install::{
        candidates::{Candidate, Candidates, canonical, shorten},
        command_names,
        failures::Failures,
    },
    notice::{HiddenCommand, Notice},
    package_name::PackageName,
};

/// The programs to install.
#[derive(Debug, Clone, Default)]
pub struct InstallRequest {
    /// Packages, signed releases, release files or links to signed releases.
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
    /// The names that the user has typed, if the commands have other ones.
    pub(super) typed: Owners,
}

impl InstallPlan {
    /// Returns a typed attribute as a command, with the command that its package has.
    fn typed_command(&self, attribute: &str) -> Option<(Name, Name)> {
        let (owner, candidate) =
            self.candidates.iter().find(|(_, candidate)| candidate.from.attribute == attribute)?;
        Some((candidate.typed_name()?, owner.clone()))
    }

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
            let new = candidate.root().access.iter().filter(|permission| {
                let is_granted = old.is_some_and(|old| old.access.contains(permission));
                !is_granted && !candidate.implies(permission)
            });
            (name, new.collect())
        })
    }
}

impl Call {
    pub fn plan_install(&self, request: &InstallRequest) -> Result<InstallPlan> {
        if request.file.is_none() {
            self.refresh_for_released_caller()?;
        }
        let installed = self.machine.profile()?.programs()?;

        let call = self.with(|request| request.is_installing = true);
        if request.attributes.len() > 1 {
            call.check_requested_names(request)?;
        }

        let mut candidates = Candidates::new();
        let mut typed = Owners::new();
        for text in &request.attributes {
            let Qualified { group, name: attribute } =
                self.machine.in_set_or_file(text, request.file.as_deref())?;
            let call = call.in_group(&group);
            let mut candidate = call.claim(call.requested_candidate(request, attribute)?)?;
            if request.name.is_none() {
                typed.extend(candidate.typed_name().zip(Some(candidate.name())));
                call.continue_namesake(&mut candidate, &installed)?;
            }

            let has_group = call.machine.group()?.is_some();
            let name =
                command_names::choose(request.name.as_ref(), &candidate, &installed, has_group)?;

            // A namesake from another group must not inherit the command and its access.
            if let Some(old) = installed.get(&name).filter(|old| !call.machine.follows(old))
                && (has_group || self.machine.group_of(old)?.is_some())
            {
                return Err(InstallError::Installed { name, from: old.from.clone().into() }.into());
            }

            candidate.add_to(&mut candidates, name)?;
        }

        let plan = InstallPlan { installed, candidates, typed };
        self.report_hidden_commands(&plan)?;
        Ok(plan)
    }

    /// Lets a candidate replace the installed program that is the same package under another name.
    fn continue_namesake(&self, candidate: &mut Candidate, installed: &Programs) -> Result<()> {
        let Candidate { origin, from, .. } = &*candidate;
        if let Some(old) = installed.get(&candidate.name())
            && old.from.attribute != from.attribute
            && self.other_names(origin, &from.attribute)?.contains(&old.from.attribute)
        {
            candidate.from.attribute.clone_from(&old.from.attribute);
        }
        Ok(())
    }

    fn report_hidden_commands(&self, plan: &InstallPlan) -> Result<()> {
        let bin = self.machine.profile()?.bin();
        let path = std::env::var_os("PATH").unwrap_or_default();
        let is_effective = std::env::split_paths(&path).any(|directory| directory == bin);

        let new = plan.candidates.keys().filter(|name| !plan.installed.contains_key(*name));
        let new = new.chain(plan.typed.keys());
        let hiding =
            Vec::from_iter(new.filter_map(|name| Some((name, find_command(name.as_str())?))));
        match &hiding[..] {
            [] => {}
            [(name, other)] => {
                let candidate = &plan.candidates[plan.typed.get(*name).unwrap_or(name)];
                self.machine.tell(Notice::HidesCommand(HiddenCommand {
                    name,
                    other,
                    attribute: &candidate.from.attribute,
                    description: candidate.root().description.as_deref().map(shorten).as_deref(),
                    is_effective,
                }));
            }
            several => {
                let names = Vec::from_iter(several.iter().map(|(name, _)| *name));
                self.machine.tell(Notice::HidesCommands { names: &names, is_effective });
            }
        }
        Ok(())
    }

    /// Returns the packages of a plan that come from a group whose members do not build them.
    #[doc(hidden)]
    pub fn not_built_by_group(&self, plan: &InstallPlan) -> Vec<String> {
        let is_unbuilt = |candidate: &&Candidate| match &candidate.origin {
            PackageOrigin::Group(set) => {
                let call = candidate.further.as_ref().unwrap_or(self);
                matches!(call.may_be_built(set, &candidate.from.attribute), Ok(false))
            }
            _ => false,
        };
        let unbuilt = plan.candidates.values().filter(is_unbuilt);
        unbuilt.map(|candidate| candidate.from.attribute.clone()).collect()
    }

    /// Plans the current versions of the named programs, or else of all.
    pub fn plan_upgrade(&self, names: &[Name]) -> Result<InstallPlan> {
        self.refresh_for_released_caller()?;
        self.plan_partial_upgrade(names, &mut Failures::Fatal)
    }

    /// Like [`Call::plan_upgrade`], without the packages whose errors `failures` takes.
    #[doc(hidden)]
    pub fn plan_partial_upgrade(
        &self,
        names: &[Name],
        failures: &mut Failures,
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

            let Some(call) = self.machine.group_of(old)?.map(|group| self.in_group(&group)) else {
                self.machine.tell(Notice::LeftGroup(&name));
                continue;
            };

            let renewed = if old.from.file.is_none() {
                call.renew_crate(&old.from.attribute)
            } else {
                Ok(())
            };
            let candidate = renewed.and_then(|()| call.candidate(old.from.clone(), &package));
            match candidate.and_then(|new| call.claim(new)) {
                Ok(candidate) => {
                    candidates.insert(name, candidate);
                }
                Err(error) => failures.take(self, &name, &old.from, error).map_err(|error| {
                    InstallError::Upgrade {
                        name,
                        from: old.from.clone().into(),
                        source: error.into(),
                    }
                })?,
            }
        }
        Ok(InstallPlan { installed, candidates, typed: Owners::new() })
    }

    /// Adds all packages in an attribute to a plan for [`Call::lend`].
    pub fn plan_lending(
        &self,
        plan: &mut InstallPlan,
        project: &Project,
        attribute: &str,
    ) -> Result<()> {
        self.add_lent(plan, project, attribute)?;

        let bare = self.machine.qualified(attribute)?.map_or(attribute, |qualified| qualified.name);
        plan.typed.extend(plan.typed_command(bare));
        Ok(())
    }

    fn add_lent(&self, plan: &mut InstallPlan, project: &Project, attribute: &str) -> Result<()> {
        if project.file.is_none()
            && let Some(Qualified { group, name }) = self.machine.qualified(attribute)?
        {
            let call = self.in_group(&group);
            call.refresh_once()?;
            return call.add_lent(plan, &Project::builtin(), name);
        }

        let project = self.project_for_program(project, attribute)?;
        self.choose_program(&project, attribute)?;
        let origin = self.resolve(&project, Some(attribute), Mode::Build)?;
        if self.accepted_by_results(&origin, attribute)?.is_some() {
            let is_trusted = project.file.is_none();
            return self.plan_tools(
                plan,
                &origin,
                [&attribute.into()],
                is_trusted,
                &Programs::new(),
            );
        }

        let evaluation = self.evaluate_in(&origin, Some(attribute), Mode::Build)?;
        // A signed release has no file, because its name is enough to find it again.
        let file = match &origin {
            PackageOrigin::Project(_) => Some(project.file.clone().unwrap_or(".".into())),
            _ => self.machine.root_of(&origin),
        };
        for Root { attribute, .. } in evaluation.roots {
            let root = project.root.clone();
            let package = PackageName::parse(&attribute, file.as_deref())?;
            let from = Selection { file: file.clone(), root, attribute, program: None };
            let mut candidate = match &origin {
                PackageOrigin::Release(_) => self.candidate(from, &package)?,
                _ => self.candidate_in(origin.clone(), from)?,
            };
            if project.file.is_none() && origin.is_set() {
                candidate.implied = self.implied(candidate.root())?;
            }

            let name = candidate.name();
            self.claim(candidate)?.add_to(&mut plan.candidates, name)?;
        }
        Ok(())
    }

    /// Adds packages of one set to a plan. Fails if a command has the name of a program in `kept`.
    /// Unless the set `is_trusted`, even the usual settings files of a package need an approval.
    pub(super) fn plan_tools<'a>(
        &self,
        plan: &mut InstallPlan,
        set: &PackageOrigin,
        attributes: impl IntoIterator<Item = &'a String>,
        is_trusted: bool,
        kept: &Programs,
    ) -> Result<()> {
        let attributes = Vec::from_iter(attributes.into_iter().cloned());
        if attributes.len() > 1 {
            attributes.iter().try_for_each(|attribute| self.check_name(set, attribute))?;
        }

        for attribute in attributes {
            let from =
                Selection { file: self.machine.root_of(set), root: None, attribute, program: None };
            if let PackageOrigin::Group(set) = set {
                self.check_offered(set, &from.attribute)?;
            }
            let mut candidate = self.candidate_in(set.clone(), from)?;
            if is_trusted {
                candidate.implied = self.implied(candidate.root())?;
            }

            let name = candidate.name();
            if kept.contains_key(&name) {
                return Err(
                    InstallError::NameTaken { name, attribute: candidate.from.attribute }.into()
                );
            }
            self.claim(candidate)?.add_to(&mut plan.candidates, name)?;
        }
        Ok(())
    }

    /// Checks all names first, because the evaluation of one package may build for minutes.
    fn check_requested_names(&self, request: &InstallRequest) -> Result<()> {
        for text in &request.attributes {
            let Qualified { group, name } =
                self.machine.in_set_or_file(text, request.file.as_deref())?;
            let is_plain = !CrateName::is_meant(name)
                && matches!(
                    PackageName::parse(name, request.file.as_deref())?,
                    PackageName::Attribute(_)
                );
            if !is_plain {
                continue;
            }

            let call = self.in_group(&group);
            let project = Project::from(&request.selection(name)?);
            let origin = call.resolve(&project, Some(name), Mode::Build);
            let checked = origin.and_then(|origin| call.check_name(&origin, name));
            checked.map_err(|error| request.with_advice(name, error))?;
        }
        Ok(())
    }

    fn requested_candidate(&self, request: &InstallRequest, attribute: &str) -> Result<Candidate> {
        let from = request.selection(attribute)?;
        let package = PackageName::parse(attribute, request.file.as_deref())?;
        self.choose_program(&Project::from(&from), attribute)?;

        self.candidate(from, &package).map_err(|error| match package {
            PackageName::Attribute(_) => request.with_advice(attribute, error),
            _ => error,
        })
    }
}

impl InstallRequest {
    /// If the set lacks a package, the user may have meant the project in the current directory. A
    /// path such as `./tool` keeps its own error, whose hint names that project.
    fn with_advice(&self, attribute: &str, error: Error) -> Error {
        let may_mean_project = self.file.is_none()
            && !attribute.contains('/')
            && !CrateName::is_meant(attribute)
            && Path::new(BUILD_FILE).exists();
        if may_mean_project && error.is_missing() {
            return InstallError::NotBuiltin(attribute.into()).into();
        }
        error
    }

    /// Returns the selection that a generation records. Its paths are canonical, and a project is
    /// named by its directory, so that `tool` and `./tool/build.jsonnet` are the same project.
    fn selection(&self, attribute: &str) -> Result<Selection> {
        let mut file = self.file.as_deref().map(canonical).transpose()?;
        if let Some(file) = &mut file
            && file.ends_with(BUILD_FILE)
        {
            file.pop();
        }

        let root = self.root.as_deref().map(canonical).transpose()?;
        Ok(Selection { file, root, attribute: attribute.into(), program: self.program.clone() })
    }
}
