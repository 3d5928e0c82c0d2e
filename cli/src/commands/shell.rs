//! `assize shell`: starts a shell with packaged programs on its `PATH`.

use std::{
    env,
    ffi::OsString,
    fs::File,
    io,
    path::PathBuf,
    process::{Command, ExitCode},
};

use node::{machine::InstallPlan, shell::search_path};
use report::{
    Context,
    exit::{CliError, Code},
};

use crate::{args::ProjectArgs, installation::InstallArgs};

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
    project: ProjectArgs,

    #[command(flatten)]
    installing: InstallArgs,

    /// Command to run [default: $SHELL]
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl Shell {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let (bin, held) = self.prepare(context)?;
        let path = env::join_paths([bin.clone()].into_iter().chain(search_path()))
            .map_err(io::Error::other)?;
        let mut words = self.command.into_iter();
        let program = words.next().unwrap_or_else(platform::shell::preferred);
        let other =
            program.to_str().filter(|it| !bin.join(platform::shell::executable_name(it)).exists());
        let mut command = other.map_or_else(|| Command::new(&program), platform::shell::command);
        let error =
            platform::process::run_in_place(command.args(words).env("PATH", path), Some(held));
        Err(CliError::new(Code::Failed, format!("cannot run `{}`: {error}", program.display()))
            .hint("name an existing command after `--`"))
    }

    /// Creates the commands. Closes the store before returning.
    fn prepare(&self, context: &Context) -> Result<(PathBuf, File), CliError> {
        let mut plan = InstallPlan::default();
        for attribute in &self.attributes {
            let planned = context.machine.plan_lending(&mut plan, &self.project.get(), attribute);
            planned.map_err(CliError::from).map_err(|error| match error.code {
                Code::NotFound if attribute == "shell" => {
                    error.hint("name the packages, as in `assize shell jq`")
                }
                _ => error,
            })?;
        }
        let names: Vec<_> = plan.commands().map(|(name, _)| name.to_string()).collect();
        let options = self.installing.approve(context, &plan)?;
        let lent = context.machine.lend(plan, &options)?;
        context.tell(&format!("added to the PATH: {}", names.join(", ")));
        Ok(lent)
    }
}
