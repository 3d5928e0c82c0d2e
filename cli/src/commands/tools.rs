//! `assize use`: pins the tools of a project, and gets those that it has pinned.

use std::{path::PathBuf, process::ExitCode};

use node::{
    internal::{
        pinning::{self, Changes},
        tools::{FILE, Tools},
    },
    mirror::internal::Invitation,
};
use protocol::plain::escape_line;
use report::{
    Context,
    exit::{CliError, Code},
    output,
};
use serde_json::json;

use super::{hook, join};
use crate::installation::InstallArgs;

/// Pin tools for a project, or get those that it has pinned
///
/// Writes `assize-tools.json` at the top of the Git checkout, or else here. The packages come from
/// your group, or else from the built-in set. Without arguments, shows what the file asks for, and
/// gets the tools if you agree. `assize hook` or `assize shell` puts them on the PATH.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize use numbers.numbers"))]
pub(crate) struct Use {
    /// Packages to add
    #[arg(value_name = "ATTR")]
    add: Vec<String>,

    /// Packages to remove
    #[arg(long, value_name = "NAME", num_args = 1..)]
    remove: Vec<String>,

    /// Move all tools to the newest package set
    #[arg(long)]
    update: bool,

    /// Print only the directory of the commands, for the PATH of a CI job
    #[arg(long)]
    path: bool,

    /// Withdraw your approval of this project, and delete its commands
    #[arg(long, conflicts_with_all = ["add", "remove", "update", "path"])]
    forget: bool,

    #[command(flatten)]
    installing: InstallArgs,
}

impl Use {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let changes = Changes { add: self.add, remove: self.remove, update: self.update };
        let old = pinning::find(&changes)?;
        match &old {
            None if changes.add.is_empty() => {
                return Err(CliError::new(
                    Code::NotFound,
                    format!("there is no `{FILE}` in this directory or above it"),
                )
                .hint("name the tools to pin, as in `assize use jq`"));
            }
            Some(old) if self.forget => {
                context
                    .machine
                    .profile()?
                    .forget_projects(|directory| directory == old.directory)?;
                context.tell("the project's tools are no longer active");
                return Ok(ExitCode::SUCCESS);
            }
            // The news may have a dissent. Tools that were accepted do not depend on it.
            _ => _ = context.call().latest_group(),
        }
        let (tools, bin) = get(context, old.clone(), &changes, &self.installing)?;
        if context.json {
            output::json(
                "tools",
                &json!({ "file": tools.path().to_string_lossy(), "path": bin.to_string_lossy(), "tools": tools.tools }),
            )?;
        } else if self.path {
            output::say(&bin.to_string_lossy())?;
        } else {
            for (name, tool) in &tools.tools {
                let version = tool
                    .version
                    .as_ref()
                    .map_or_else(|| format!("{:.16}", tool.nar.to_string()), ToString::to_string);
                output::say(&format!("{}  {version}", escape_line(name)))?;
            }
            if old.as_ref() != Some(&tools) {
                context.tell(&escape_line(&format!(
                    "wrote `{}`; add it to your next commit",
                    tools.path().display()
                )));
            }
            hook::advice().iter().for_each(|advice| context.tell(&output::hint(advice)));
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Asks for what is new, and returns the tools with the directory of their commands.
pub(super) fn get(
    context: &Context,
    old: Option<Tools>,
    changes: &Changes,
    installing: &InstallArgs,
) -> Result<(Tools, PathBuf), CliError> {
    let machine = &context.machine;
    let wanted = old.as_ref().filter(|tools| pinning::active(machine, tools).is_none());
    if let Some(link) = wanted.and_then(|tools| tools.group.as_ref())
        && machine.group()?.is_none()
    {
        let link: Invitation = link.parse()?;
        // Even the request needs consent, because the address may be in the user's own network.
        join::review(
            context,
            installing.yes,
            "the project's tools come from a group",
            &Vec::from_iter(
                link.addresses().iter().map(|address| format!("asking {address} about the group")),
            ),
        )?;
        join::apply(context, join::plan_link(context, &link)?, installing.yes)?;
    }
    let call = context.call();
    let plan = pinning::plan(&call, old, changes)?;
    if !plan.requests.is_empty() {
        let lines = Vec::from_iter(plan.requests.iter().map(|request| escape_line(request)));
        join::review(context, installing.yes, "the project's tools need your consent", &lines)?;
    }
    let tools = pinning::apply(&call, plan, &installing.building.options())?;
    let bin = pinning::active(machine, &tools)
        .ok_or_else(|| CliError::new(Code::Failed, "another command has removed the tools"))?;
    Ok((tools, bin))
}
