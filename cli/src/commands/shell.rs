//! `assize shell`: starts a shell with packaged programs on its `PATH`.

use std::{
    env,
    ffi::OsString,
    fs::File,
    io,
    path::PathBuf,
    process::{Command, ExitCode},
};

use node::{
    eval::Mode,
    machine::{
        InstallPlan,
        install::{
            consent::Consent,
            pinning::{self, Changes},
        },
    },
    shell::search_path,
    tools::{Stored, Tools},
};
use report::exit::{CliError, Code};

use super::tools;
use crate::{args::ProjectArgs, context::Context, installation::InstallArgs};

/// Start a shell with programs on its PATH, without installing them
///
/// Asks for new commands and their access as `assize use` does. The programs have the same access as
/// installed ones. The shell itself is not restricted. For a shell with the tools of a build, run
/// `assize build --shell`.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize shell lua", "assize shell lua -- lua -v"))]
pub(crate) struct Shell {
    /// Packages, or objects that contain packages [default: the project's pinned tools, and its
    /// attribute `shell`]
    #[arg(value_name = "ATTR")]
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
    pub(crate) fn run(mut self, context: &Context) -> Result<ExitCode, CliError> {
        let node = context.machine.keep_node();
        let typed = self.attributes.clone();
        let pinned = self.take_pinned(context)?;
        let (lent, held) = (!self.attributes.is_empty())
            .then(|| self.prepare(context, &typed))
            .transpose()?
            .unzip();
        drop(node);

        let bins = Vec::from_iter(lent.into_iter().chain(pinned));
        let path =
            env::join_paths(bins.iter().cloned().chain(search_path())).map_err(io::Error::other)?;
        let mut words = self.command.into_iter();
        let program = words.next().unwrap_or_else(platform::shell::preferred);
        let other = program.to_str().filter(|name| {
            !bins.iter().any(|bin| bin.join(platform::shell::executable_name(name)).exists())
        });
        let mut command = other.map_or_else(|| Command::new(&program), platform::shell::command);
        let error = platform::process::run_in_place(command.args(words).env("PATH", path), held);
        Err(CliError::new(Code::Failed, format!("cannot run `{}`: {error}", program.display()))
            .hint("name an existing command after `--`"))
    }

    /// Returns the directory of the pinned tools if any is meant, and leaves the other attributes.
    fn take_pinned(&mut self, context: &Context) -> Result<Option<PathBuf>, CliError> {
        let machine = &context.machine;
        let project = self.project.get();
        let is_default = self.attributes.is_empty();
        let stored = if project.is_named() { None } else { Stored::find()? };
        // A native command may be about to run in the place of a pinned one.
        let loud = context.loud();
        let tell_changes =
            |tools: Option<&Tools>| tools::tell_changes(&loud, tools, &Changes::default());
        if stored.is_none() && !project.is_named() {
            tell_changes(None);
        }
        let tools = stored.clone().map(Stored::into_tools).transpose()?;
        let tools = tools.filter(|tools| {
            is_default || self.attributes.iter().any(|name| tools.tools.contains_key(name))
        });
        let call = context.call();
        let has_shell = || {
            let refreshed = call.refresh_for_program(&project);
            let nearest = refreshed.and_then(|()| call.project_for_program(&project, "shell"));
            if nearest.as_ref().is_ok_and(|project| call.lacks_offer(project, "shell")) {
                return false;
            }
            let found =
                nearest.and_then(|project| call.evaluate(&project, Some("shell"), Mode::List));
            !found.is_err_and(|error| error.is_missing())
        };
        if is_default && (tools.is_none() || has_shell()) {
            self.attributes.push("shell".into());
        }
        let Some(tools) = tools else { return Ok(None) };
        self.attributes.retain(|attribute| !tools.tools.contains_key(attribute));
        let Some(bin) = pinning::active(machine, &tools) else {
            let (applied, bin) =
                tools::get(context, stored, &Changes::default(), &self.installing)?;
            tell_changes(Some(&applied.tools));
            return Ok(Some(bin));
        };
        tell_changes(Some(&tools));
        pinning::warn_of_faults(&call, &machine.profile()?.read(&tools.generation())?.programs);
        Ok(Some(bin))
    }

    /// Creates the commands. Closes the store before returning.
    fn prepare(&self, context: &Context, typed: &[String]) -> Result<(PathBuf, File), CliError> {
        let mut plan = InstallPlan::default();
        let call = self.installing.building.for_programs(&context.call());
        call.refresh_for_program(&self.project.get())?;

        for attribute in &self.attributes {
            let planned = call.plan_lending(&mut plan, &self.project.get(), attribute);
            planned.map_err(CliError::from).map_err(|error| match error.code {
                Code::NotFound if attribute == "shell" => {
                    error.hint("name the packages, as in `assize shell jq`")
                }
                _ => error,
            })?;
        }
        let names: Vec<_> = plan.commands().map(|(name, _)| name.to_string()).collect();
        let consent = Consent::for_shell(&call, &self.project.get(), &plan, typed)?;
        tools::ask(context, &self.installing, &consent.questions(&context.machine)?)?;
        let lent = call.lend(plan, &self.installing.building.options())?;
        consent.grant(&context.machine)?;
        context.tell(&format!("added to the PATH: {}", names.join(", ")));
        Ok(lent)
    }
}
