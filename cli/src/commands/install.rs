//! `assize install` and `assize upgrade`: put packaged programs on the `PATH`.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::{
    machine::{
        Call, Error, InstallRequest, group::choosing::Group, install::failures::Failures,
        is_release_file,
    },
    shell::find_command,
    sync::Depth,
};
use platform::paths::Real as _;
use protocol::{name::Name, plain::escape_line};
use report::{exit::CliError, output::hint};

use crate::{
    context::Context,
    installation::{InstallArgs, print_switch},
    shells::path_advice,
};

/// Install programs, so that you can run them from any directory
///
/// Each package is downloaded if enough trusted builders agree on it, and built otherwise. Its
/// command appears in the store's `bin` directory, which must be on your PATH.
///
/// An installed program can access the current directory and any files named in its arguments. Any
/// additional access must be declared by the package and approved by you, or added with `assize allow`.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize install numbers.numbers", "assize install -f . lua"))]
pub(crate) struct Install {
    /// Packages, crates such as `crate:hexyl`, signed releases such as `alice/tally`, their links, or release files;
    /// `GROUP:NAME` takes a package from a further group; `assize search` lists packages
    #[arg(value_name = "ATTR", required = true)]
    attributes: Vec<String>,

    /// File to evaluate, or directory with a `build.jsonnet` [default: the built-in packages]
    #[arg(short, long, value_name = "PATH")]
    file: Option<PathBuf>,

    /// Directory that must contain all imports and sources [default: the directory of the file]
    #[arg(long, value_name = "DIR", requires = "file")]
    root: Option<PathBuf>,

    /// Name of the command [default: the name of the package]
    #[arg(long = "as", value_name = "NAME")]
    name: Option<Name>,

    /// Program in the package, such as `bin/lua.wasm` [default: chosen by the package, or the only
    /// program]
    #[arg(long, value_name = "PATH")]
    program: Option<String>,

    #[command(flatten)]
    installing: InstallArgs,
}

impl Install {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let Self { attributes, file, root, name, program, installing } = self;
        let explain = if file.is_none() { super::info::search_hint } else { CliError::from };
        let call = installing.building.for_programs(&context.call());
        // Each opening of the store syncs its files several times.
        let mut store = None;
        let groups = if file.is_none() { named_groups(context, &attributes)? } else { Vec::new() };
        if !groups.is_empty() {
            store = Some(context.machine.store()?);
            call.for_each_group(&groups, |call| call.refresh(Depth::Reports))
                .into_iter()
                .collect::<Result<(), _>>()?;
        }

        let plan = call
            .plan_install(&InstallRequest { attributes, file, root, name, program })
            .map_err(explain)?;
        let names: Vec<_> = plan.commands().map(|(name, _)| name.clone()).collect();
        drop(store);

        let options = installing.approve(context, &plan)?;
        let unbuilt = call.not_built_by_group(&plan);
        let switch = call.install(plan, &options).map_err(|error| {
            let notes = unbuilt
                .iter()
                .map(|name| format!("the group does not build `{}`", escape_line(name)));
            let outcome = (names.len() > 1).then(|| "nothing was installed".into());
            notes.chain(outcome).fold(CliError::from(error), CliError::detail)
        })?;
        print_switch(context, &switch)?;

        let profile = context.machine.profile()?;
        let mut further = profile.owners(node::profile::CURRENT)?;
        further.retain(|_, owner| names.contains(owner));
        if !further.is_empty() {
            context.tell(&format!("further commands: {}", report::output::list(further.keys())));
        }

        check_path(context, &profile.bin(), &names);
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns the groups that these packages come from, each once.
fn named_groups(context: &Context, names: &[String]) -> Result<Vec<Group>, Error> {
    let mut groups = Vec::new();
    for name in names.iter().filter(|name| !is_release_file(name)) {
        let group = context.machine.in_set_or_file(name, None)?.group;
        if !groups.contains(&group) {
            groups.push(group);
        }
    }
    Ok(groups)
}

/// Asks the groups of these programs for news, and returns the result for the first group. That is
/// asked unless all programs follow others. An empty list stands for all programs.
pub(super) fn refresh_groups<T: Send>(
    call: &Call,
    names: &[Name],
    refresh: impl Fn(&Call) -> Result<T, Error> + Sync,
) -> Result<Option<T>, Error> {
    let mut programs = call.machine.profile()?.programs()?;
    programs.retain(|name, _| names.is_empty() || names.contains(name));
    let mut groups = call.groups_of(programs.values())?;
    if (names.is_empty() || programs.len() < names.len()) && !groups.contains(&Group::First) {
        groups.push(Group::First);
    }

    let mut first = Ok(None);
    for (group, result) in groups.iter().zip(call.for_each_group(&groups, refresh)) {
        match group {
            Group::First => first = result.map(Some),
            _ => _ = call.tolerate(group, result)?,
        }
    }
    first
}

/// Prints a hint if an installed command is not on the `PATH`, or is shadowed by another command.
fn check_path(context: &Context, bin: &Path, names: &[Name]) {
    let Some(problem) = names.iter().find_map(|name| path_problem(bin, name)) else { return };

    // The advice is still useful to a user without a home directory.
    let home = std::env::home_dir().unwrap_or_default();
    let advice = path_advice(platform::shell::preferred().as_ref(), bin, &home);
    context.tell(&hint(&format!("{problem}; {advice}")));
}

/// Returns the reason why typing `name` would not start the command in `bin`.
fn path_problem(bin: &Path, name: &Name) -> Option<String> {
    let Some(found) = find_command(name.as_str()) else {
        return Some(format!("`{name}` is not on your PATH"));
    };

    // The `PATH` may lead to `bin` through a symlink. If only one path can be resolved, they
    // are different files.
    let installed = bin.join(node::shell::executable_name(name.as_str()));
    if found.real().ok() == installed.real().ok() {
        return None;
    }
    Some(format!("your shell finds `{}` first", found.display()))
}

/// Replace installed programs with the current versions of their packages
///
/// Evaluates each project again, and looks for new signed releases. New versions of the built-in packages
/// come with new versions of Assize, or of your group.
///
/// A package of your group keeps its last accepted version until the new one is accepted, and its
/// failure does not stop the others. If a program from a project cannot be upgraded, nothing changes.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize upgrade", "assize upgrade lua"))]
pub(crate) struct Upgrade {
    /// Commands to upgrade [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<Name>,

    #[command(flatten)]
    installing: InstallArgs,
}

impl Upgrade {
    pub(crate) fn run(mut self, context: &Context) -> Result<ExitCode, CliError> {
        self.names = super::installed::installed_names(&context.machine.profile()?, self.names)?;
        let call = self.installing.building.for_programs(&context.call());
        // After a failure, the programs of other projects are still upgraded.
        let refreshed = refresh_groups(&call, &self.names, |call| call.refresh(Depth::Reports));
        if let Err(Error::Interrupted) = refreshed {
            return Err(Error::Interrupted.into());
        }

        let mut failures = Failures::Collected([].into());
        let plan = call.plan_partial_upgrade(&self.names, &mut failures)?;

        let options = self.installing.approve(context, &plan)?;
        print_switch(context, &call.install_partially(plan, &options, &mut failures)?)?;
        node::machine::group::updates::tell_waiting(&context.call())?;

        let mut code = ExitCode::SUCCESS;
        for (name, error) in failures.into_errors() {
            code = CliError::from(error)
                .detail(format!("`{name}` stays as it is; `assize remove {name}` removes it"))
                .complete_hint(&context.hints)
                .report(context.json);
        }
        if code == ExitCode::SUCCESS && follows_group(context, &self.names)? {
            refreshed?;
        }
        Ok(code)
    }
}

/// Returns `true` if one of these programs comes from no project. An empty list stands for all.
pub(super) fn follows_group(context: &Context, names: &[Name]) -> Result<bool, CliError> {
    let mut programs = context.machine.profile()?.programs()?.into_iter();
    Ok(programs.any(|(name, program)| {
        program.from.file.is_none()
            && context.machine.follows(&program)
            && (names.is_empty() || names.contains(&name))
    }))
}
