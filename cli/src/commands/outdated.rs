//! `assize outdated`: lists the installed programs and the pinned tools that have a newer build.

use std::process::ExitCode;

use node::{
    machine::{Call, Error, group::updates, install::outdated_pins, purpose::SetChoice},
    tools::Tools,
};
use protocol::{name::Name, plain::escape_line};
use report::{
    exit::{CliError, Code},
    output,
    updates::step,
};
use serde::Serialize;

use super::install::{follows_group, refresh_groups};
use crate::context::Context;

/// List what `assize upgrade` and `assize use --update` would change
///
/// Checks the installed programs and the project's pinned tools, and shows a package set that is
/// waiting. Builds nothing. Exits with 1 if a program could not be checked.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize outdated", "assize outdated --json"))]
pub(crate) struct Outdated {
    /// Commands or pinned tools to check [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<Name>,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

/// An installed program or a pinned tool. The versions are equal if only its build has changed.
#[derive(Serialize)]
struct Row {
    name: String,
    installed: Option<String>,
    current: Option<String>,
    pinned: bool,
}

impl Outdated {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        // If the group cannot be updated, programs from other projects can still be checked.
        let refreshed = refresh_groups(&context.call(), &self.names, Call::refresh_for_listing);
        let call = refreshed.as_ref().ok().cloned().flatten().unwrap_or_else(|| context.call());

        let installed = context.machine.profile()?.programs()?;
        let pinned = self.selected_tools();
        let mut names = self.names.clone();
        // An error in the project's file is returned at the end, after the installed programs.
        if let Ok(Some(pinned)) = &pinned {
            names.retain(|name| {
                installed.contains_key(name) || !pinned.tools.contains_key(name.as_str())
            });
        }

        // An empty list would select all installed programs.
        let names_only_pinned_tools = names.is_empty() && !self.names.is_empty();
        let (programs, is_complete) = if names_only_pinned_tools {
            (Vec::new(), true)
        } else {
            call.with_set_choice(SetChoice::Describing).outdated(&names)?
        };
        let mut rows = Vec::from_iter(programs.into_iter().map(|program| Row {
            name: program.name.to_string(),
            installed: program.installed.map(|version| version.to_string()),
            current: program.current,
            pinned: false,
        }));
        let has_pins = matches!(pinned, Ok(Some(_)));
        let checked = pinned.and_then(|pinned| add_pinned_rows(&call, pinned, &mut rows));

        // A program that could not be checked has already reported the cause.
        let uses_group = has_pins || follows_group(context, &self.names)?;
        let failure = refreshed.err().filter(|_| is_complete && uses_group);
        let checked = failure.map_or(checked, Err);

        print(context, &rows, is_complete && checked.is_ok())?;
        node::machine::votes::programs::warn_of_commands(&call, None);
        updates::tell_waiting(&call)?;

        if !is_complete {
            let hint = match context.machine.group()? {
                Some(_) => {
                    "run `assize group show` to check your group, or fix the programs' projects"
                }
                None => "fix their projects, or remove them with `assize remove NAME`",
            };
            return Err(
                CliError::new(Code::Failed, "some programs could not be checked").hint(hint)
            );
        }

        checked.map(|()| ExitCode::SUCCESS).map_err(|error| match error {
            Error::Interrupted => error.into(),
            error => {
                let mut error =
                    CliError::from(error).detail("the project's pinned tools could not be checked");
                error.code = Code::Failed;
                error
            }
        })
    }

    /// Returns the project's pinned tools. If the user has named some, returns only these tools.
    fn selected_tools(&self) -> Result<Option<Tools>, Error> {
        let Some(mut pinned) = Tools::find()? else { return Ok(None) };
        if !self.names.is_empty() {
            pinned.tools.retain(|tool, _| self.names.iter().any(|name| name.as_str() == tool));
        }
        Ok(Some(pinned))
    }
}

fn add_pinned_rows(call: &Call, pinned: Option<Tools>, rows: &mut Vec<Row>) -> Result<(), Error> {
    let Some(pinned) = pinned else { return Ok(()) };
    for tool in outdated_pins::find(call, &pinned)? {
        rows.push(Row {
            name: tool.name,
            installed: tool.before,
            current: tool.after,
            pinned: true,
        });
    }
    Ok(())
}

fn print(context: &Context, rows: &[Row], is_complete: bool) -> Result<(), CliError> {
    if context.json {
        return Ok(output::json("outdated", &rows)?);
    }

    if rows.is_empty() && is_complete {
        context.tell("all programs are up to date");
    }
    for Row { name, installed, current, pinned } in rows {
        let change = step(installed.as_deref(), current.as_deref());
        let mark = if *pinned { "  (pinned)" } else { "" };
        output::say(&format!("{}  {change}{mark}", escape_line(name)))?;
    }

    if rows.iter().any(|row| row.pinned) {
        let advice = "run `assize use --update NAME` to move a pinned tool, or `assize use --update` to move all";
        context.tell(&output::hint(advice));
    }
    Ok(())
}
