//! Steps shared by the commands that manage installed programs: evaluating packages, asking for
//! permissions, building, and reporting the changes.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use node::{
    eval::{Evaluation, Mode, Root},
    profile::{Installed, Profile, ProfileError, Programs, Selection, Switch},
};
use protocol::{name::Name, plain::escape_line};
use serde_json::json;
use store::Store;

use crate::{
    build_args::BuildArgs,
    context::{Context, Project},
    exit::{CliError, Code},
    output,
    program::{self, Package},
    releases::Found,
    target,
};

/// Maximum length of an installed program's description, in characters.
const DESCRIPTION_CHARS_MAX: usize = 200;

/// Options for commands that install programs.
#[derive(clap::Args, Debug)]
pub(crate) struct InstallArgs {
    /// Grant all access that the packages declare, without asking
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    building: BuildArgs,
}

/// A package that has been evaluated, but not built yet.
pub(crate) struct Candidate {
    pub(crate) from: Selection,
    /// The root directory of the project.
    directory: PathBuf,
    /// An evaluation with exactly one root.
    evaluation: Evaluation,
    pub(crate) release: Option<Found>,
}

/// Packages, keyed by command name.
pub(crate) type Candidates = BTreeMap<Name, Candidate>;

impl Candidate {
    pub(crate) fn evaluate(context: &Context, from: Selection) -> Result<Self, CliError> {
        if let (None, Ok(reference)) = (&from.file, from.attribute.parse()) {
            return Self::of_release(context, from, context.find_release(&reference)?);
        }
        let builtin = from.file.is_none();
        let project = Project { file: from.file.clone(), root: from.root.clone(), builtin };
        let (directory, evaluation) =
            context.evaluate(&project, Some(&from.attribute), Mode::Build)?;
        target::single_root(&evaluation, &from.attribute).map_err(|error| {
            let some: Vec<_> =
                evaluation.roots.iter().take(8).map(|r| r.attribute.as_str()).collect();
            error.hint(format!("the packages include {}", some.join(", ")))
        })?;
        Ok(Self { from, directory, evaluation, release: None })
    }

    pub(crate) fn of_release(
        context: &Context,
        from: Selection,
        found: Found,
    ) -> Result<Self, CliError> {
        let evaluation = found.evaluate(context, Mode::Build)?;
        Ok(Self { from, directory: PathBuf::new(), evaluation, release: Some(found) })
    }

    /// Gets the output: from a release file or from peers if it is accepted, and otherwise by
    /// building it.
    fn realise(
        &self,
        context: &Context,
        store: &Arc<Store>,
        building: &BuildArgs,
    ) -> Result<Package, CliError> {
        let realise = |building: &BuildArgs| {
            program::realise(context, store, building, &self.directory, &self.evaluation)
        };
        let Some(found) = &self.release else { return realise(building) };
        let judged = found.judge(context, store, &self.evaluation, None)?;
        context.tell(&format!("{} was {}", found.label(), judged.reproduced_by()));
        judged.objections().for_each(|line| context.tell(&line));
        if !judged.resolution.is_complete() {
            context
                .tell("your policy does not accept the release, so it is built from its sources");
        } else if let Some(file) = found.file.as_ref().filter(|_| !building.no_substitute) {
            file.add_output(store).map_err(|e| CliError::from_error(Code::Failed, &e))?;
            let Root { name, main, .. } = self.root().clone();
            return Ok(Package {
                label: found.label(),
                name,
                nar: found.package()?.output.nar,
                main,
            });
        }
        // The substituter does not know the dissent that a file may contain.
        let no_substitute = building.no_substitute || found.file.is_some();
        let package = realise(&BuildArgs { no_substitute, ..building.clone() })?;
        found.check_output(package.nar).map(|()| package)
    }

    fn root(&self) -> &Root {
        &self.evaluation.roots[0]
    }

    /// Returns the default command name, which is the name of the chosen program or, failing that,
    /// the name of the release or the derivation.
    pub(crate) fn name(&self) -> Name {
        let stem =
            self.from.program.as_ref().and_then(|path| Path::new(path).file_stem()?.to_str());
        let chosen = stem.and_then(|stem| Name::new(stem).ok());
        let released = self.release.as_ref().map(|found| found.release().name.clone());
        chosen.or(released).unwrap_or_else(|| self.root().name.clone())
    }

    /// Adds this package to `all` as the command `name`.
    pub(crate) fn add_to(self, all: &mut Candidates, name: Name) -> Result<(), CliError> {
        if name.as_str() == "assize" || all.get(&name).is_some_and(|other| other.from != self.from)
        {
            let what =
                format!("the name `{name}` is taken, so `{}` cannot have it", self.from.attribute);
            return Err(
                CliError::new(Code::Usage, what).hint("install the package with `--as NAME`")
            );
        }
        all.insert(name, self);
        Ok(())
    }
}

impl InstallArgs {
    /// Builds and compiles programs, once the user has approved any access beyond what the
    /// `installed` versions already have. The archives are protected from garbage collection while
    /// the returned store is open.
    pub(crate) fn build(
        &self,
        context: &Context,
        candidates: Candidates,
        installed: &Programs,
    ) -> Result<(Arc<Store>, Programs), CliError> {
        for (name, candidate) in &candidates {
            self.ask(context, name, candidate.root(), installed.get(name))?;
        }
        let limits = context.config()?.limits;
        let store = context.store()?;
        let mut programs = Programs::new();
        for (name, candidate) in candidates {
            let Root { access, description, .. } = candidate.root().clone();
            let package = candidate.realise(context, &store, &self.building)?;
            let Candidate { from, release, .. } = candidate;
            let compiled = package.compile(context, &store, from.program.as_deref(), limits)?;
            let program = Installed {
                from,
                description: description
                    .map(|text| text.chars().take(DESCRIPTION_CHARS_MAX).collect()),
                version: release.map(|found| found.published.release.version),
                nar: package.nar,
                path: compiled.path,
                wrapper: compiled.wrapper,
                module: compiled.module,
                access,
                memory: limits.memory,
            };
            programs.insert(name, program);
        }
        Ok((store, programs))
    }

    /// Fails unless the user approves a package's new permissions.
    fn ask(
        &self,
        context: &Context,
        name: &Name,
        package: &Root,
        old: Option<&Installed>,
    ) -> Result<(), CliError> {
        let new =
            package.access.iter().filter(|new| old.is_none_or(|old| !old.access.contains(new)));
        let new = new.filter(|permission| !permission.is_current_directory());
        let new: Vec<_> = new.map(ToString::to_string).collect();
        if new.is_empty() || self.yes {
            new.iter().for_each(|permission| context.tell(&format!("`{name}` may {permission}")));
            return Ok(());
        }
        let request = format!("`{name}` needs your permission to");
        if context.json || !io::stdin().is_terminal() || !io::stderr().is_terminal() {
            let error = CliError::new(Code::Failed, request).hint("add `--yes` to agree");
            return Err(new.into_iter().fold(error, CliError::detail));
        }
        output::print_error(&format!("{request}\n  {}\nDo you agree? [y/N]", new.join("\n  ")));
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        match answer.trim().to_lowercase().as_str() {
            "y" | "yes" => Ok(()),
            _ => Err(CliError::new(Code::Failed, "you did not agree; nothing was changed")),
        }
    }
}

impl Context {
    /// Returns the installed programs, after checking that no other user can change them.
    pub(crate) fn profile(&self) -> Result<Profile, CliError> {
        self.create_home()?;
        Ok(Profile::new(&self.home, &env::current_exe()?))
    }
}

/// Returns the directories listed in `PATH`.
pub(crate) fn search_path() -> Vec<PathBuf> {
    env::var_os("PATH").map(|path| env::split_paths(&path).collect()).unwrap_or_default()
}

/// Returns the version of a released program, or else the first few characters of its hash.
pub(crate) fn short(program: &Installed) -> String {
    program.version.as_ref().map_or_else(|| program.nar.to_string()[..16].into(), Name::to_string)
}

/// Describes a package and its project.
pub(crate) fn describe(from: &Selection) -> String {
    escape_line(&match &from.file {
        Some(file) => format!("{} in {}", from.attribute, file.display()),
        None if from.attribute.contains('/') => from.attribute.clone(),
        None => format!("built-in {}", from.attribute),
    })
}

/// Prints the programs that have changed, and the current generation.
pub(crate) fn report(context: &Context, switch: &Switch) -> Result<(), CliError> {
    let Switch { generation, before, after } = switch;
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let mut changes = Vec::new();
    let mut lines = Vec::new();
    for name in names.into_iter().filter(|name| before.get(*name) != after.get(*name)) {
        let [old, new] = [before, after].map(|programs| programs.get(name));
        changes.push(
            json!({ "name": name, "before": old.map(|it| it.nar), "after": new.map(|it| it.nar) }),
        );
        lines.push(match (old, new) {
            (_, None) => format!("removed {name}"),
            (None, Some(new)) => format!("installed {name}  {}", short(new)),
            (Some(old), Some(new)) if (old.nar, &old.version) == (new.nar, &new.version) => {
                format!("changed the settings of {name}")
            }
            (Some(old), Some(new)) => format!("changed {name}  {} → {}", short(old), short(new)),
        });
    }
    if context.json {
        return Ok(output::json(
            "switch",
            &json!({ "generation": generation, "changes": changes }),
        )?);
    }
    lines.iter().try_for_each(|line| output::say(line))?;
    context.tell(&match generation {
        None => "no programs are installed".into(),
        Some(number) if lines.is_empty() => format!("nothing to change; at generation {number}"),
        Some(number) => format!("now at generation {number}"),
    });
    Ok(())
}

impl From<ProfileError> for CliError {
    fn from(error: ProfileError) -> Self {
        let (code, hint) = match &error {
            ProfileError::Io(..) | ProfileError::Lock(_) => {
                (Code::Failed, "run `assize doctor` to check the store")
            }
            ProfileError::Damaged(path, _) => {
                let current = path.ancestors().find(|at| at.ends_with("current"));
                let anew =
                    current.map(|link| format!(", or remove `{}` to start again", link.display()));
                return Self::from_error(Code::StoreDamaged, &error).hint(format!(
                    "choose another of `assize generations` with `assize rollback NUMBER`{}",
                    anew.unwrap_or_default()
                ));
            }
            ProfileError::NotInstalled(_) => {
                (Code::NotFound, "run `assize list` to see the installed programs")
            }
            ProfileError::Changed(_) => (Code::Failed, "run the command again"),
            ProfileError::NoGeneration(_) | ProfileError::NoParent => {
                (Code::NotFound, "run `assize generations` to list the generations")
            }
        };
        Self::from_error(code, &error).hint(hint)
    }
}
