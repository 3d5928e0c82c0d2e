//! Asks for the permissions of programs before they are installed, and reports the changes.

use std::collections::BTreeSet;

use node::{
    machine::{BuildOptions, InstallPlan},
    profile::Switch,
};
use protocol::name::Name;
use report::{exit::CliError, installed::short, output};
use serde_json::json;

use crate::{args::BuildArgs, confirm::confirm, context::Context};

/// Options for commands that install programs.
#[derive(clap::Args, Debug)]
pub(crate) struct InstallArgs {
    /// Agree to everything that the command would ask, such as the access that packages declare
    #[arg(short, long)]
    pub(crate) yes: bool,

    #[command(flatten)]
    pub(crate) building: BuildArgs,
}

impl InstallArgs {
    /// Fails unless the user approves the new permissions in a plan. Returns the options to apply
    /// it with.
    pub(crate) fn approve(
        &self,
        context: &Context,
        plan: &InstallPlan,
    ) -> Result<BuildOptions, CliError> {
        for (name, new) in plan.commands() {
            let authors = plan.authors().filter(|(command, _)| *command == name);
            let authors = authors.map(|(_, author)| {
                format!("rely on the build of its author alone, {}", author.key)
            });
            self.ask(context, name, authors.chain(new.iter().map(ToString::to_string)).collect())?;
        }
        Ok(self.building.options())
    }

    fn ask(&self, context: &Context, name: &Name, new: Vec<String>) -> Result<(), CliError> {
        if new.is_empty() || self.yes {
            new.iter().for_each(|permission| context.tell(&format!("`{name}` may {permission}")));
            return Ok(());
        }
        confirm(context, &format!("`{name}` needs your permission to"), &new)
    }
}

/// Prints the programs that have changed.
pub(crate) fn print_switch(context: &Context, switch: &Switch) -> Result<(), CliError> {
    let Switch { generation, before, after } = switch;
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let mut changes = Vec::new();
    let mut lines = Vec::new();
    for name in names.into_iter().filter(|name| before.get(*name) != after.get(*name)) {
        let [old, new] = [before, after].map(|programs| programs.get(name));
        changes.push(
            json!({ "name": name, "before": old.map(|program| program.nar), "after": new.map(|program| program.nar) }),
        );
        lines.push(match (old, new) {
            (_, None) => format!("removed {name}"),
            (None, Some(new)) => format!("installed {name}  {}", short(new)),
            (Some(old), Some(new)) if (old.nar, &old.version) == (new.nar, &new.version) => {
                format!("changed the settings of {name}")
            }
            (Some(old), Some(new)) if short(old) == short(new) => {
                format!("changed {name}  {}, another build", short(new))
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
    if lines.is_empty() {
        context.tell(if after.is_empty() {
            "no programs are installed"
        } else {
            "nothing to change"
        });
    }
    Ok(())
}
