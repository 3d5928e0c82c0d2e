//! `assize use`: pins the tools of a project, and gets those that it has pinned.

use std::{collections::BTreeSet, path::PathBuf, process::ExitCode};

use node::{
    machine::{
        group::updates,
        install::{
            pin_changes,
            pinning::{self, Applied, Changes},
            tool_groups::unjoined_link,
        },
    },
    mirror::invitation::Invitation,
    tools::{FILE, Stored, Tools},
};
use protocol::plain::escape_line;
use report::{
    exit::{CliError, Code},
    output,
    updates::package,
};
use serde_json::json;

use super::{hook, join};
use crate::{confirm::can_ask, context::Context, installation::InstallArgs};

/// Pin tools for a project, or get those that it has pinned
///
/// Writes `assize-tools.json` and the directory `assize-tools` at the top of the Git checkout, or
/// else here. The packages come from your group, or else from the built-in set. Without arguments,
/// shows what the project asks for, and gets the tools if you agree. Also finishes a merge of the
/// tools. `assize hook` or `assize shell` puts the tools on the PATH.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize use numbers.numbers"))]
pub(crate) struct Use {
    /// Packages to add, or NAME@VERSION for a version from the current set or an earlier one
    #[arg(value_name = "ATTR")]
    add: Vec<String>,

    /// Packages to remove
    #[arg(long, value_name = "NAME", num_args = 1..)]
    remove: Vec<String>,

    /// Move the named tools to the current package set, or all tools if none of them is pinned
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
        if self.forget
            && let projects @ [_, ..] = &pinning::nearest_projects()[..]
        {
            for project in projects {
                pinning::forget(&context.machine, project)?;
            }
            context.tell("the project's tools are no longer active");
            return Ok(ExitCode::SUCCESS);
        }

        let old = pinning::find(&changes)?;
        if old.is_none() && changes.add.is_empty() {
            tell_changes(context, None, &changes);
            return Err(CliError::new(
                Code::NotFound,
                format!("there is no `{FILE}` in this directory or above it"),
            )
            .hint("name the tools to pin, as in `assize use jq`"));
        }

        let (applied, bin) = get(context, old, &changes, &self.installing)?;
        let Applied { tools, moved, .. } = &applied;
        tell_changes(context, Some(tools), &changes);

        if context.json {
            let file = tools.path();
            let data = json!({ "file": file.to_string_lossy(), "path": bin.to_string_lossy(), "tools": tools.tools, "moved": moved });
            output::json("tools", &data)?;
        } else if self.path {
            output::say(&bin.to_string_lossy())?;
        } else {
            print_tools(context, &applied, &changes)?;
        }

        if self.update {
            updates::tell_waiting(&context.call())?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Lists the pinned tools, and tells the user what has changed and what to do next.
fn print_tools(context: &Context, applied: &Applied, changes: &Changes) -> Result<(), CliError> {
    let Applied { tools, moved, written, .. } = applied;
    for (name, tool) in &tools.tools {
        output::say(&format!("{}  {}", escape_line(name), tool.short()))?;
    }

    if !changes.is_empty() {
        for tool in moved {
            context.tell(&format!("changed {}", package(tool)));
        }
    }
    if changes.update && moved.is_empty() && changes.add.is_empty() {
        let rest = if written.is_empty() { "" } else { "; only the set or the link is new" };
        context.tell(&format!("no tool has a newer build{rest}"));
    }

    tell_written(context, written);
    if let Some(advice) = hook::advice() {
        context.tell(&output::hint(&advice));
    }
    Ok(())
}

fn tell_written(context: &Context, written: &[PathBuf]) {
    let paths = Vec::from_iter(written.iter().map(|path| format!("`{}`", path.display())));
    if !paths.is_empty() {
        let text = format!("pinned the tools; add {} to your next commit", paths.join(" and "));
        context.tell(&escape_line(&text));
    }
}

/// Gets the pinned tools, after asking for any consent that is missing. Returns the tools with the
/// directory of their commands.
pub(super) fn get(
    context: &Context,
    old: Option<Stored>,
    changes: &Changes,
    installing: &InstallArgs,
) -> Result<(Applied, PathBuf), CliError> {
    // The group's latest votes may dispute a tool. Tools that are already accepted must keep
    // working without the group, so a failed refresh does not stop the command.
    let _ = context.call().refresh_once();

    let machine = &context.machine;
    let inactive = old.as_ref().filter(|old| pinning::active(machine, &old.tools).is_none());
    // A link can lead to another group than its pin names, so each is followed only once.
    let mut followed = BTreeSet::new();
    while let Some(stored) = inactive
        && let Some(link) =
            unjoined_link(machine, stored)?.filter(|link| followed.insert(link.clone()))
    {
        join_group(context, &link.parse()?, installing.yes)?;
    }

    let call = context.call();
    let plan = pinning::plan(&call, old, changes)?;
    ask(context, installing, &plan.requests)?;

    let applied = pinning::apply(&call, plan, &installing.building.options())?;
    let bin = pinning::active(machine, &applied.tools)
        .ok_or_else(|| CliError::new(Code::Failed, "another command has removed the tools"))?;
    Ok((applied, bin))
}

/// Fails unless the user agrees to the commands and to their access.
pub(super) fn ask(
    context: &Context,
    installing: &InstallArgs,
    requests: &BTreeSet<String>,
) -> Result<(), CliError> {
    if requests.is_empty() {
        return Ok(());
    }

    let lines = Vec::from_iter(requests.iter().map(|request| escape_line(request)));
    join::review(context, installing.yes, "the project's tools need your consent", &lines).map_err(
        |error| with_yes_hint(error, context, "allow this whenever you are in the project"),
    )
}

/// Names the commands that have gone or changed, except by `changes`.
pub(super) fn tell_changes(context: &Context, tools: Option<&Tools>, changes: &Changes) {
    // Each change is reported only once, so a quiet command leaves the changes for the next one.
    if context.quiet && changes.is_empty() {
        return;
    }

    for command in pin_changes::take(&context.machine, tools, |attribute: &str, is_removed| {
        changes.covers(attribute, is_removed)
    }) {
        context.tell(&hook::describe(&command));
    }
}

fn join_group(context: &Context, link: &Invitation, yes: bool) -> Result<(), CliError> {
    let addresses = link.addresses().into_iter();
    let lines = Vec::from_iter(
        addresses
            .map(|address| escape_line(&format!("the group's document is read from {address}"))),
    );

    // Even the request needs consent, because the address may be in the user's own network.
    let request = "the project's tools come from a group that you have not joined";
    let trust =
        if context.machine.group()?.is_none() { "all your packages" } else { "these tools" };
    let effect = &format!(
        "join that group, trust it with {trust}, and get the tools; at a terminal, you can review each step"
    );
    join::review(context, yes, request, &lines)
        .map_err(|error| with_yes_hint(error, context, effect))?;

    let joining = context.call().plan_any_link(link)?;
    if !joining.plan.is_new() {
        return Ok(());
    }

    join::consent(context, &joining.plan, joining.group.is_none(), join::Detail::Names, yes)?;
    // A project's file has chosen this version, so a member must not sign an approval of it.
    context.call().join_any(joining.without_agreeing())?;
    Ok(())
}

/// Says what `--yes` would agree to, if the user could not be asked.
fn with_yes_hint(error: CliError, context: &Context, effect: &str) -> CliError {
    if can_ask(context.json) { error } else { error.hint(format!("add `--yes` to {effect}")) }
}
