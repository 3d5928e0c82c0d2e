//! `assize install` and `assize upgrade`: put packaged programs on the `PATH`.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::{
    eval::BUILD_FILE,
    profile::{Installed, ProfileError, Programs, Selection},
    shell::quote,
};
use protocol::name::Name;

use crate::{
    context::Context,
    exit::{CliError, Code},
    installation::{Candidate, Candidates, InstallArgs, describe, report, search_path},
    program::hint,
    releases,
};

/// Install programs, so that you can run them from any directory
///
/// Each package is downloaded if enough trusted builders agree on it, and built otherwise. Its
/// command appears in the store's `bin` directory, which must be on your PATH.
///
/// An installed program can access the current directory and any files named in its arguments. Any
/// additional access must be declared by the package and approved by you.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize install numbers.numbers", "assize install -f . lua"))]
pub(crate) struct Install {
    /// Packages, releases such as `alice/tally`, or release files; `assize search` lists packages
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
        let profile = context.profile()?;
        let installed = profile.programs()?;
        let mut candidates = Candidates::new();
        for attribute in &self.attributes {
            let candidate = self.evaluate(context, attribute)?;
            let name = self.command_name(&candidate, &installed)?;
            candidate.add_to(&mut candidates, name)?;
        }
        let names: Vec<_> = candidates.keys().cloned().collect();
        let (_store, programs) = self.installing.build(context, candidates, &installed)?;
        report(context, &profile.install(&installed, programs)?)?;
        check_path(context, &profile.bin(), &names);
        Ok(ExitCode::SUCCESS)
    }

    fn evaluate(&self, context: &Context, attribute: &str) -> Result<Candidate, CliError> {
        let canonical =
            |path: &Path| path.canonicalize().map_err(|e| CliError::unreadable(path, &e));
        let mut file = self.file.as_deref().map(canonical).transpose()?;
        if let Some(file) = file.as_mut().filter(|file| file.ends_with(BUILD_FILE)) {
            file.pop();
        }
        let root = self.root.as_deref().map(canonical).transpose()?;
        let from =
            Selection { file, root, attribute: attribute.into(), program: self.program.clone() };
        if self.file.is_none() && releases::is_file(attribute) {
            let found = context.open_release_file(attribute.as_ref())?;
            let from = Selection {
                file: Some(canonical(attribute.as_ref())?),
                attribute: found.name(),
                ..from
            };
            return Candidate::of_release(context, from, found);
        }
        let may_be_here =
            self.file.is_none() && !attribute.contains('/') && Path::new(BUILD_FILE).exists();
        Candidate::evaluate(context, from).map_err(|error| match error.code {
            Code::NotFound if may_be_here => {
                let attribute = quote(attribute);
                CliError::new(Code::NotFound, format!("there is no built-in package `{attribute}`"))
                    .hint(format!("for this project, run `assize install -f . {attribute}`"))
            }
            _ => error,
        })
    }

    /// Returns the command name. A project cannot shadow another command, such as `sudo`,
    /// unless the user has typed that name.
    fn command_name(&self, candidate: &Candidate, installed: &Programs) -> Result<Name, CliError> {
        let from = &candidate.from;
        let name = self.name.clone().unwrap_or_else(|| candidate.name());
        let is_expected = self.name.is_some()
            || from.file.is_none()
            || candidate.release.is_none()
                && from.attribute.rsplit('.').next() == Some(name.as_str());
        let is_same_package = |old: &Installed| match &candidate.release {
            Some(found) => old.from.attribute.split('@').next() == Some(&found.name()),
            None => (&old.from.file, &old.from.attribute) == (&from.file, &from.attribute),
        };
        match (installed.get(&name), find_command(&name)) {
            (Some(old), _) if !is_same_package(old) => {
                let what = format!("`{name}` is already installed: {}", describe(&old.from));
                Err(CliError::new(Code::Failed, what)
                    .hint(format!("run `assize remove {name}` first, or add `--as NAME`")))
            }
            (None, Some(other)) if !is_expected => {
                let what =
                    format!("`{}` would hide the command `{}`", from.attribute, other.display());
                Err(CliError::new(Code::Failed, what)
                    .hint(format!("add `--as {name}` to confirm this, or choose another name")))
            }
            _ => Ok(name),
        }
    }
}

/// Returns the file that a shell would run for a command.
fn find_command(name: &Name) -> Option<PathBuf> {
    search_path().iter().map(|directory| directory.join(name.as_str())).find(|path| path.is_file())
}

/// Prints a hint if an installed command is not on the `PATH`, or is shadowed by another command.
fn check_path(context: &Context, bin: &Path, names: &[Name]) {
    let problem = names.iter().find_map(|name| match find_command(name) {
        Some(found) if found.canonicalize().ok() == bin.join(name.as_str()).canonicalize().ok() => {
            None
        }
        Some(found) => Some(format!("your shell finds `{}` first", found.display())),
        None => Some(format!("`{name}` is not on your PATH")),
    });
    if let Some(problem) = problem {
        let bin = quote(&bin.to_string_lossy());
        context.tell(&hint(&format!(
            "{problem}; run `export PATH={bin}:\"$PATH\"`, and add that line to `~/.profile`"
        )));
    }
}

/// Replace installed programs with the current versions of their packages
///
/// Evaluates each project again, and looks for new releases. New versions of the built-in packages
/// come with new versions of Assize. If any program cannot be upgraded, nothing changes.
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
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let profile = context.profile()?;
        let installed = profile.programs()?;
        let names =
            if self.names.is_empty() { installed.keys().cloned().collect() } else { self.names };
        let mut candidates = Candidates::new();
        for name in names {
            let old =
                installed.get(&name).ok_or_else(|| ProfileError::NotInstalled(name.clone()))?;
            if old.version.is_some() && old.from.file.is_some() {
                context.tell(&format!("skipped `{name}`, which comes from a release file; install a newer file to upgrade it"));
                continue;
            }
            let candidate = Candidate::evaluate(context, old.from.clone()).map_err(|error| {
                let from = describe(&old.from);
                error.hint(format!(
                    "fix {from}, run `assize remove {name}`, or name the programs to upgrade"
                ))
            })?;
            candidates.insert(name, candidate);
        }
        let (_store, programs) = self.installing.build(context, candidates, &installed)?;
        report(context, &profile.install(&installed, programs)?)?;
        Ok(ExitCode::SUCCESS)
    }
}
