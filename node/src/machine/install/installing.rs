//! Installs programs in two steps. Between them, the user approves the permissions in the plan.

use std::{
    collections::BTreeMap,
    fs::File,
    path::{Path, PathBuf},
    sync::Arc,
};

use access::Permission;
use eval::{BUILD_FILE, Evaluation, Mode, Root};

use platform::{paths::Real as _, shell::find_command};
use protocol::name::Name;
use run::profile::{Installed, ProfileError, Programs, Selection, Switch};
use store::Store;

use crate::machine::{
    AuthorLink, BuildOptions, Call, Error, Event, Found, InstallError, Package, Project, Result,
    build::{
        supply::{self, Availability, Decision, Intent, Situation},
        supply_checks,
    },
    install::saved_bills,
    notice::{HiddenCommand, Notice},
    package_name::PackageName,
    project::locating::foreign_root,
    release::by_name::{OpenedRelease, open_release},
    single_root,
};

/// Maximum length of an installed program's description, in characters.
const DESCRIPTION_CHARS_MAX: usize = 200;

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
    installed: Programs,
    candidates: Candidates,
}

impl InstallPlan {
    /// Returns the package of each command, in the order of [`InstallPlan::commands`].
    pub fn selections(&self) -> impl Iterator<Item = &Selection> {
        self.candidates.values().map(|it| &it.from)
    }

    /// Returns the commands for which the user would begin to accept the build of a single author.
    pub fn authors(&self) -> impl Iterator<Item = (&Name, &AuthorLink)> {
        let new = self.candidates.iter().filter(|(name, _)| !self.installed.contains_key(*name));
        new.filter_map(|(name, it)| Some((name, it.trusting.as_ref()?.request.author.as_ref()?)))
    }

    /// Returns each command with the permissions that the user has not granted to it yet.
    pub fn commands(&self) -> impl Iterator<Item = (&Name, Vec<&Permission>)> {
        self.candidates.iter().map(|(name, candidate)| {
            let old = self.installed.get(name);

            let is_implied = |it: &Permission| {
                it.is_current_directory()
                    || *it == Permission::Env("HOME".into())
                    || candidate.implied.contains(it)
            };
            let is_new = |it: &&Permission| {
                !is_implied(it) && old.is_none_or(|old| !old.access.contains(it))
            };
            (name, candidate.root().access.iter().filter(is_new).collect())
        })
    }
}

/// A package that has been evaluated, but not built yet.
struct Candidate {
    from: Selection,
    /// The root directory of the project.
    directory: PathBuf,
    /// An evaluation with exactly one root.
    evaluation: Evaluation,
    release: Option<Found>,
    /// The machine that accepts the author's build, if the user has named an address.
    trusting: Option<Call>,
    /// The permissions that need no approval.
    implied: Vec<Permission>,
}

/// Packages, keyed by command name.
type Candidates = BTreeMap<Name, Candidate>;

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
            let candidate = self.candidate(old.from.clone(), &package).map_err(|error| {
                InstallError::Upgrade {
                    name: name.clone(),
                    from: old.from.clone().into(),
                    source: error.into(),
                }
            })?;
            candidates.insert(name, candidate);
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
        let (directory, evaluation) = self.evaluate(&project, Some(attribute), Mode::Build)?;
        let is_release = directory == foreign_root();
        let file = (!is_release).then(|| self.project_path(&project, false)).transpose()?;
        for Root { attribute, .. } in evaluation.roots {
            let root = project.root.clone();
            let package = PackageName::parse(&attribute, file.as_deref())?;
            let from = Selection { file: file.clone(), root, attribute, program: None };
            let candidate = self.candidate(from, &package)?;
            let name = candidate.name();
            candidate.add_to(&mut plan.candidates, name)?;
        }
        Ok(())
    }

    /// Plans packages of a pinned set, which are to join the programs in `kept`.
    pub(crate) fn plan_tools<'a>(
        &self,
        set: &Path,
        attributes: impl IntoIterator<Item = &'a String>,
        is_trusted: bool,
        kept: &Programs,
    ) -> Result<InstallPlan> {
        let mut plan = InstallPlan::default();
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
        Ok(plan)
    }

    /// Switches to a new generation with the programs of a plan, and grants all their permissions.
    pub fn install(&self, plan: InstallPlan, options: &BuildOptions) -> Result<Switch> {
        let seen = plan.installed.clone();
        let (_store, programs) = self.build_programs(plan, options)?;
        let profile = self.machine.profile()?;
        let switch = profile.install(&seen, programs)?;
        profile.remember_cache(self.machine.cache().directory());
        Ok(switch)
    }

    /// Like [`Call::install`], but returns a directory of commands that lasts while the file is
    /// open.
    pub fn lend(&self, plan: InstallPlan, options: &BuildOptions) -> Result<(PathBuf, File)> {
        let (_store, programs) = self.build_programs(plan, options)?;
        Ok(self.machine.profile()?.lend(programs)?)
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
        let may_be_here = request.file.is_none()
            && matches!(package, PackageName::Attribute(_))
            && Path::new(BUILD_FILE).exists();
        self.candidate(from, &package).map_err(|error| match may_be_here && error.is_missing() {
            true => InstallError::NotBuiltin(attribute.into()).into(),
            false => error,
        })
    }

    /// Evaluates the package that `from` selects, and that `package` names.
    fn candidate(&self, mut from: Selection, package: &PackageName) -> Result<Candidate> {
        let Some(OpenedRelease { call, found }) = open_release(self, package)? else {
            return self.project_candidate(from);
        };
        match package {
            PackageName::ReleaseFile(path) => {
                from.file = Some(canonical(path)?);
                from.attribute = found.name();
            }
            PackageName::Link(author) => from.attribute = author.to_string(),
            PackageName::Attribute(_) | PackageName::Release(_) => {}
        }
        Ok(Candidate {
            from,
            directory: foreign_root().into(),
            evaluation: call.evaluate_release(&found, Mode::Build)?,
            release: Some(found),
            trusting: matches!(package, PackageName::Link(_)).then_some(call),
            implied: Vec::new(),
        })
    }

    fn project_candidate(&self, from: Selection) -> Result<Candidate> {
        let builtin = from.file.is_none();
        let project = Project::from(&from);
        let (directory, evaluation) =
            self.evaluate(&project, Some(&from.attribute), Mode::Build)?;
        single_root(&evaluation, &from.attribute).map_err(|error| {
            let packages = evaluation.roots.iter().map(|root| root.attribute.clone()).collect();
            InstallError::Several { packages, source: error.into() }
        })?;
        let implied = if builtin { self.implied(&evaluation.roots[0])? } else { Vec::new() };
        Ok(Candidate { from, directory, evaluation, release: None, trusting: None, implied })
    }

    /// Returns the settings files that the built-in package with this name reads. Those packages come
    /// with Assize, but a group's set could name any file.
    fn implied(&self, root: &Root) -> Result<Vec<Permission>> {
        let mut settings =
            Vec::from_iter(root.access.iter().filter(|it| it.settings().is_some()).cloned());
        if !settings.is_empty() && self.machine.group()?.is_some() {
            let project = Project::at(self.machine.builtin.files.in_cache(self.machine.cache())?);
            let listed = self.evaluate(
                &project,
                Some(&format!("{}.access.config", root.attribute)),
                Mode::Json,
            );
            let json = listed.ok().and_then(|(_, it)| it.json).unwrap_or_default();
            let known: Vec<&str> = serde_json::from_str(&json).unwrap_or_default();
            settings.retain(|it| it.settings().is_some_and(|name| known.contains(&name)));
        }
        Ok(settings)
    }

    /// Gets the output: from a release file or from peers if it is accepted, and otherwise by
    /// building it.
    fn obtain(
        &self,
        candidate: &Candidate,
        store: &Arc<Store>,
        building: &BuildOptions,
    ) -> Result<Package> {
        let realise = |building: &BuildOptions| {
            self.build_package(store, &candidate.directory, &candidate.evaluation, building)
        };
        let Some(found) = &candidate.release else { return realise(building) };
        let judged = self.judge_release(found, store, &candidate.evaluation, None)?;
        self.machine.notify(Event::ReleaseJudged { label: &found.label(), judged: &judged });
        let availability = match judged.resolution.is_complete() {
            true => Availability::Accepted,
            false => Availability::Unaccepted,
        };
        let decision =
            supply::decide(&Situation::new(building.intent(Intent::Program), availability));
        if let (Decision::Download, Some(file)) = (decision, &found.file) {
            file.add_output(store)?;
            let Root { name, main, .. } = candidate.root().clone();
            return Ok(Package {
                label: found.label(),
                name,
                nar: found.package()?.output.nar,
                main,
            });
        }
        // The substituter does not know the dissent that a file may contain.
        let no_substitute = building.no_substitute || found.file.is_some();
        let package = realise(&BuildOptions { no_substitute, ..building.clone() })?;
        found.check_output(package.nar).map(|()| package)
    }

    /// Builds and compiles programs. Garbage collection keeps their archives while the returned
    /// store is open.
    pub(crate) fn build_programs(
        &self,
        InstallPlan { candidates, .. }: InstallPlan,
        options: &BuildOptions,
    ) -> Result<(Arc<Store>, Programs)> {
        let limits = self.machine.config()?.limits;
        let store = self.machine.store()?;
        let packages = candidates.values().map(|it| (it.directory.as_path(), &it.evaluation));
        let _node = supply_checks::announce_builds(self, &store, packages, options)?;
        let mut programs = Programs::new();
        for (name, candidate) in candidates {
            let Root { access, description, version, .. } = candidate.root().clone();
            let bill = saved_bills::of_package(&candidate.evaluation, candidate.release.as_ref());
            for gap in bill.contents().gaps {
                self.machine.tell(Notice::SecurityGap { program: &name, gap: &gap });
            }
            let package =
                candidate.trusting.as_ref().unwrap_or(self).obtain(&candidate, &store, options)?;
            let Candidate { from, release, .. } = candidate;
            let compiled = self.compile(&package, &store, from.program.as_deref(), limits)?;
            let program = Installed {
                from,
                description: description.as_deref().map(shorten),
                version: release
                    .map(|found| found.published.release.version)
                    .or_else(|| Name::new(version?).ok()),
                nar: package.nar,
                path: compiled.path,
                wrapper: compiled.wrapper,
                module: compiled.module,
                access,
                memory: limits.memory,
            };
            saved_bills::save(&self.machine, &program, &bill)?;
            programs.insert(name, program);
        }
        Ok((store, programs))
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
        let is_same_package = |old: &Installed| match &candidate.release {
            _ if let Some(new) =
                candidate.trusting.as_ref().and_then(|it| it.request.author.as_ref()) =>
            {
                old.from
                    .attribute
                    .parse()
                    .is_ok_and(|old: AuthorLink| (old.key, &old.name) == (new.key, &new.name))
            }
            Some(found) => old.from.attribute.split('@').next() == Some(&found.name()),
            None => (&old.from.file, &old.from.attribute) == (&from.file, &from.attribute),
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

impl Candidate {
    fn root(&self) -> &Root {
        &self.evaluation.roots[0]
    }

    /// Returns the default command name, which is the name of the chosen program or, failing that,
    /// the name of the release or the derivation.
    fn name(&self) -> Name {
        let stem =
            self.from.program.as_ref().and_then(|path| Path::new(path).file_stem()?.to_str());
        let chosen = stem.and_then(|stem| Name::new(stem).ok());
        let released = self.release.as_ref().map(|found| found.release().name.clone());
        chosen.or(released).unwrap_or_else(|| self.root().name.clone())
    }

    /// Adds this package to `all` as the command `name`.
    fn add_to(self, all: &mut Candidates, name: Name) -> Result<()> {
        if name.as_str() == "assize" || all.get(&name).is_some_and(|other| other.from != self.from)
        {
            return Err(InstallError::NameTaken { name, attribute: self.from.attribute }.into());
        }
        all.insert(name, self);
        Ok(())
    }
}

fn canonical(path: &Path) -> Result<PathBuf> {
    path.real().map_err(|source| Error::Unreadable { path: path.into(), source })
}

fn shorten(description: &str) -> String {
    description.chars().take(DESCRIPTION_CHARS_MAX).collect()
}
