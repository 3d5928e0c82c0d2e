//! Installs programs in two steps. Between them, the user approves the permissions in the plan.

use std::{
    collections::BTreeMap,
    fs::File,
    path::{Path, PathBuf},
    sync::Arc,
};

use access::Permission;
use eval::{BUILD_FILE, Evaluation, Mode, Root};
use mirror::Address;
use platform::paths::Real as _;
use platform::shell::find_command;
use protocol::name::Name;
use run::profile::{Installed, ProfileError, Programs, Selection, Switch};
use store::Store;

use super::{
    AuthorLink, BuildOptions, Call, Error, Event, Found, InstallError, Package, Project, Result,
    is_release_file, long_builds, saved_bills, single_root,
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
            if let Some(other) =
                find_command(name.as_str()).filter(|_| !installed.contains_key(&name))
            {
                let about = candidates[&name]
                    .root()
                    .description
                    .iter()
                    .flat_map(|it| ": ".chars().chain(it.chars()));
                let text = format!(
                    "`{name}` can hide `{}` from you and from other programs, unless you add `--as`. The package is `{attribute}`{}",
                    other.display(),
                    String::from_iter(about.take(DESCRIPTION_CHARS_MAX)),
                );
                // Nothing is hidden until the commands are on the PATH.
                let bin = self.machine.profile()?.bin();
                match std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default())
                    .any(|it| it == bin)
                {
                    true => {
                        self.machine.frontend.warn(&text);
                        self.machine.frontend.note(&format!("a shell that has already run `{name}` keeps the other one, without a sandbox, until you run `hash -r`"));
                    }
                    false => self.machine.frontend.note(&text),
                }
            }
        }
        Ok(InstallPlan { installed, candidates })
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
            if super::outdated::is_from_release_file(old) {
                self.machine.notify(Event::NotUpgradable(&name));
                continue;
            }
            let candidate =
                self.candidate(old.from.clone()).map_err(|error| InstallError::Upgrade {
                    name: name.clone(),
                    from: old.from.clone().into(),
                    source: error.into(),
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
        let is_release = directory.as_os_str().is_empty();
        let file = (!is_release).then(|| self.project_path(&project, false)).transpose()?;
        for Root { attribute, .. } in evaluation.roots {
            let root = project.root.clone();
            let candidate =
                self.candidate(Selection { file: file.clone(), root, attribute, program: None })?;
            let name = candidate.name();
            candidate.add_to(&mut plan.candidates, name)?;
        }
        Ok(())
    }

    /// Plans packages of a pinned set, which are to join the programs in `kept`.
    pub(super) fn plan_tools<'a>(
        &self,
        set: &Path,
        attributes: impl IntoIterator<Item = &'a String>,
        is_trusted: bool,
        kept: &Programs,
    ) -> Result<InstallPlan> {
        let mut plan = InstallPlan::default();
        for attribute in attributes.into_iter().cloned() {
            let mut candidate = self.candidate(Selection {
                file: Some(set.into()),
                root: None,
                attribute,
                program: None,
            })?;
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
        let canonical = |path: &Path| {
            path.real().map_err(|source| Error::Unreadable { path: path.into(), source })
        };
        let mut file = request.file.as_deref().map(canonical).transpose()?;
        if let Some(file) = file.as_mut().filter(|file| file.ends_with(BUILD_FILE)) {
            file.pop();
        }
        let root = request.root.as_deref().map(canonical).transpose()?;
        let from =
            Selection { file, root, attribute: attribute.into(), program: request.program.clone() };
        if request.file.is_none() && is_release_file(attribute) {
            let found = self.open_release_file(attribute.as_ref())?;
            let from = Selection {
                file: Some(canonical(attribute.as_ref())?),
                attribute: found.name(),
                ..from
            };
            return self.release_candidate(from, found);
        }
        let may_be_here =
            request.file.is_none() && !attribute.contains('/') && Path::new(BUILD_FILE).exists();
        self.candidate(from).map_err(|error| match may_be_here && error.is_missing() {
            true => InstallError::NotBuiltin(attribute.into()).into(),
            false => error,
        })
    }

    fn candidate(&self, from: Selection) -> Result<Candidate> {
        if from.file.is_none() && Address::is_meant(&from.attribute) {
            let author: AuthorLink = from.attribute.parse()?;
            let call = self.trusting(&author)?;
            let from = Selection { attribute: author.to_string(), ..from };
            let candidate =
                call.release_candidate(from, call.find_release(&author.reference())?)?;
            return Ok(Candidate { trusting: Some(call), ..candidate });
        }
        if let (None, Ok(reference)) = (&from.file, from.attribute.parse()) {
            return self.release_candidate(from, self.find_release(&reference)?);
        }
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

    fn release_candidate(&self, from: Selection, found: Found) -> Result<Candidate> {
        let evaluation = self.evaluate_release(&found, Mode::Build)?;
        Ok(Candidate {
            from,
            directory: PathBuf::new(),
            evaluation,
            release: Some(found),
            trusting: None,
            implied: Vec::new(),
        })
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
        if judged.resolution.is_complete()
            && let Some(file) = found.file.as_ref().filter(|_| !building.no_substitute)
        {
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
    pub(super) fn build_programs(
        &self,
        InstallPlan { candidates, .. }: InstallPlan,
        options: &BuildOptions,
    ) -> Result<(Arc<Store>, Programs)> {
        let limits = self.machine.config()?.limits;
        let store = self.machine.store()?;
        let packages = candidates.values().map(|it| (it.directory.as_path(), &it.evaluation));
        let _node = long_builds::announce(self, &store, packages, options)?;
        let mut programs = Programs::new();
        for (name, candidate) in candidates {
            let Root { access, description, version, .. } = candidate.root().clone();
            let bill = saved_bills::of_package(&candidate.evaluation, candidate.release.as_ref());
            for gap in bill.contents().gaps {
                self.machine.frontend.warn(&format!("`{name}` may lack security fixes for {gap}"));
            }
            let package =
                candidate.trusting.as_ref().unwrap_or(self).obtain(&candidate, &store, options)?;
            let Candidate { from, release, .. } = candidate;
            let compiled = self.compile(&package, &store, from.program.as_deref(), limits)?;
            let program = Installed {
                from,
                description: description
                    .map(|text| text.chars().take(DESCRIPTION_CHARS_MAX).collect()),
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
