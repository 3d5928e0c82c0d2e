//! `assize shell`: starts a shell with packaged programs on its `PATH`.

use std::{
    env,
    ffi::OsString,
    fs::File,
    io,
    os::unix::process::CommandExt as _,
    path::PathBuf,
    process::{Command, ExitCode},
};

use node::{
    eval::Mode,
    profile::{Programs, Selection},
};
use protocol::name::Name;
use rustix::io::{FdFlags, fcntl_dupfd_cloexec, fcntl_setfd};

use crate::{
    context::{Context, Project},
    exit::{CliError, Code},
    installation::{Candidate, Candidates, InstallArgs, search_path},
};

/// Lowest number to use for the file descriptor that the shell inherits. Lower numbers are left
/// free for scripts.
const DESCRIPTOR_MIN: i32 = 64;

/// Start a shell with programs on its PATH, without installing them
///
/// The programs have the same access as installed ones. The shell itself is not restricted.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize shell lua", "assize shell lua -- lua -v"))]
pub(crate) struct Shell {
    /// Packages, or objects that contain packages
    #[arg(value_name = "ATTR", default_value = "shell")]
    attributes: Vec<String>,

    #[command(flatten)]
    project: Project,

    #[command(flatten)]
    installing: InstallArgs,

    /// Command to run [default: $SHELL]
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl Shell {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let (bin, held) = self.prepare(context)?;
        // The commands are kept until the shell and its children have closed this descriptor.
        let held = fcntl_dupfd_cloexec(held, DESCRIPTOR_MIN).map_err(io::Error::from)?;
        fcntl_setfd(&held, FdFlags::empty()).map_err(io::Error::from)?;
        let path =
            env::join_paths([bin].into_iter().chain(search_path())).map_err(io::Error::other)?;
        let mut words = self.command.into_iter();
        let shell = || env::var_os("SHELL").filter(|shell| !shell.is_empty());
        let program = words.next().or_else(shell).unwrap_or_else(|| "/bin/sh".into());
        let error = Command::new(&program).args(words).env("PATH", path).exec();
        Err(CliError::new(Code::Failed, format!("cannot run `{}`: {error}", program.display()))
            .hint("name an existing command after `--`"))
    }

    /// Creates the commands. Closes the store before returning.
    fn prepare(&self, context: &Context) -> Result<(PathBuf, File), CliError> {
        let mut candidates = Candidates::new();
        for attribute in &self.attributes {
            let project = self.project.for_program(context, attribute)?;
            let evaluated = context.evaluate(&project, Some(attribute), Mode::Build);
            let (directory, evaluation) = evaluated.map_err(|error| match error.code {
                Code::NotFound if attribute == "shell" => {
                    error.hint("name the packages, as in `assize shell jq`")
                }
                _ => error,
            })?;
            let is_release = directory.as_os_str().is_empty();
            let file = (!is_release).then(|| project.path(context, false)).transpose()?;
            for package in evaluation.roots {
                let root = project.root.clone();
                let from = Selection {
                    file: file.clone(),
                    root,
                    attribute: package.attribute,
                    program: None,
                };
                let candidate = Candidate::evaluate(context, from)?;
                let name = candidate.name();
                candidate.add_to(&mut candidates, name)?;
            }
        }
        let (_store, programs) = self.installing.build(context, candidates, &Programs::new())?;
        let names: Vec<_> = programs.keys().map(Name::as_str).collect();
        context.tell(&format!("added to the PATH: {}", names.join(", ")));
        Ok(context.profile()?.lend(programs)?)
    }
}
