//! `assize list`, `remove`, `rollback` and `generations`. These commands work without the store.

use std::{collections::BTreeSet, fmt::Display, process::ExitCode};

use node::{
    install_records::{Fault, FaultKind},
    machine::{
        Call, Error,
        group::choosing::Group,
        votes::{
            listings::{self, Listing},
            programs,
        },
    },
    profile::{Installed, Programs},
    tools::Tools,
};
use protocol::{name::Name, plain::escape_line};
use report::{
    exit::CliError,
    installed::{origin, short},
    output::{self, Line, Style},
    packages,
};
use serde_json::json;
use trust::{date::Day, group::Document};

use crate::{context::Context, installation::print_switch};

/// List the installed programs, and the access that you have granted them
///
/// Asks the group for new votes, and warns about each program whose bytes are no longer accepted.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize list", "assize list --json"))]
pub(crate) struct List {
    /// Run without network access
    #[arg(long)]
    offline: bool,
}

impl List {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let profile = context.machine.profile()?;
        let mut programs = profile.programs()?;
        for (name, program) in &mut programs {
            program.access.extend(profile.allowed(name, program)?);
        }

        if context.json {
            output::json("installed", &to_json(context, &programs))?;
            return Ok(ExitCode::SUCCESS);
        }

        if programs.is_empty() {
            context.tell("no programs are installed; run `assize search` to see the packages");
        }
        print_programs(context, &programs)?;
        tell_pinned_tools(context);

        for fault in faults(context) {
            let warning = format!(" {}", packages::warning(&fault));
            Line::styled(Style::Error, "✘").and(warning).print_data()?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn to_json(context: &Context, programs: &Programs) -> serde_json::Value {
    let mut data = json!(programs);
    for (name, program) in programs {
        if let Ok(Some(Group::Further(group))) = context.machine.group_of(program) {
            data[name.as_str()]["group"] = json!(group.label);
        }
    }

    for fault in faults(context) {
        if fault.pinned_attribute.is_none()
            && let Some(program) = data.get_mut(&fault.command)
        {
            program["fault"] = json!(fault.kind);
            if fault.kind <= FaultKind::Disputed {
                program["disputed"] = json!({ "dissenters": fault.dissenters });
            }
        }
    }
    data
}

fn print_programs(context: &Context, programs: &Programs) -> Result<(), CliError> {
    // A damaged group must not hide the programs.
    let group = context.machine.group().unwrap_or_else(|error| {
        warn(context, "cannot read the group", error);
        None
    });

    let width = programs.keys().map(|name| name.as_str().len()).max().unwrap_or(0);
    for (name, program) in programs {
        let mut columns = vec![format!("{:width$}", name.as_str()), short(program)];
        columns.extend(program.description.as_deref().map(escape_line));
        let origin = describe_origin(context, program, group.as_ref());
        output::say(&format!("{}  ({origin})", columns.join("  ")))?;

        for permission in
            program.access.iter().filter(|permission| !permission.is_current_directory())
        {
            output::say(&format!("  may {permission}"))?;
        }
    }
    Ok(())
}

/// Describes the package of a program. `first` is the document of the first group.
pub(super) fn describe_origin(
    context: &Context,
    program: &Installed,
    first: Option<&Document>,
) -> String {
    let attribute = escape_line(&program.from.attribute);
    match context.machine.group_of(program) {
        Ok(Some(Group::Further(group))) => format!("{attribute} from the group {}", group.label),
        Ok(Some(_)) => origin(&program.from, first),
        Ok(None) => format!("{attribute} from a group that you have left"),
        Err(_) => format!("{attribute} from an unknown group"),
    }
}

fn tell_pinned_tools(context: &Context) {
    match Tools::find() {
        Ok(Some(pinned)) if !pinned.tools.is_empty() => {
            let names = Vec::from_iter(pinned.tools.keys().map(String::as_str)).join(", ");
            let note = format!("this project pins {names}; `assize use` shows their versions");
            context.tell(&escape_line(&note));
        }
        Ok(_) => {}
        // The installed programs do not depend on the project, so listing them still succeeds.
        Err(error) => warn(context, "cannot read the project's pinned tools", error),
    }
}

fn warn(context: &Context, failure: &str, error: impl Display) {
    context.tell(&escape_line(&format!("warning: {failure}: {error}")));
}

/// Returns the faults of the programs. A failure is only a warning, because the list must also work
/// with a damaged store or group.
fn faults(context: &Context) -> Vec<Fault> {
    let look = |call: Call| {
        let all = listings::all_programs(&call)?;
        let groups = call.groups_of(all.iter().filter_map(Listing::program))?;
        let results = call.for_each_group(&groups, |call| {
            let mut call = call.clone();
            if programs::depend_on_votes(&call)? {
                call = call.refresh_quietly_for_listing()?;
            }
            programs::own_faults(&call)
        });

        let mut faults = Vec::new();
        for (group, result) in groups.iter().zip(results) {
            faults.extend(call.tolerate(group, result)?.unwrap_or_default());
        }
        Ok::<_, Error>(faults)
    };
    look(context.call()).unwrap_or_else(|error| {
        warn(context, "cannot look for dissent", error);
        Vec::new()
    })
}

/// Remove installed programs
///
/// Earlier generations keep the programs, so `assize rollback` can bring them back.
#[derive(clap::Args, Debug)]
#[command(alias = "uninstall", after_help = examples!("assize remove lua"))]
pub(crate) struct Remove {
    /// Commands to remove
    #[arg(value_name = "NAME", required_unless_present = "all")]
    names: Vec<Name>,

    /// Remove all installed programs
    #[arg(long, conflicts_with = "names")]
    all: bool,
}

impl Remove {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let profile = context.machine.profile()?;
        let names = if self.all {
            profile.programs()?.into_keys().collect()
        } else {
            installed_names(&profile, self.names)?
        };
        print_switch(context, &profile.remove(&names)?)?;
        tell_kept_programs(context);
        Ok(ExitCode::SUCCESS)
    }
}

/// Replaces the other names of installed programs, such as `sqlite3`, by those of their commands.
pub(super) fn installed_names(
    profile: &node::profile::Profile,
    names: Vec<Name>,
) -> Result<Vec<Name>, CliError> {
    let programs = profile.programs()?;
    let typed = profile.typed_owners()?;
    let own_name = |name: Name| {
        let mut asked_for =
            programs.iter().filter(|(_, program)| program.from.attribute == name.as_str());
        match (asked_for.next(), asked_for.next()) {
            _ if programs.contains_key(&name) => name,
            (Some((only, _)), None) => only.clone(),
            _ => typed.get(&name).cloned().unwrap_or(name),
        }
    };
    Ok(names.into_iter().map(own_name).collect())
}

/// Names the programs that take up space only because another generation has them.
pub(super) fn tell_kept_programs(context: &Context) {
    // The removal or the garbage collection has succeeded, so a damaged profile is only a warning.
    let kept = match kept_programs(context) {
        Ok(kept) => kept,
        Err(error) => return warn(context, "cannot read the generations", error),
    };

    if !kept.is_empty() && !context.json {
        context
            .tell(&format!("other generations keep {}, for `assize rollback`", output::list(kept)));
        context.tell(&output::hint(
            "to free that space, run `assize generations --keep 1`, and then `assize store gc`",
        ));
    }
}

fn kept_programs(context: &Context) -> Result<BTreeSet<String>, CliError> {
    let profile = context.machine.profile()?;
    let installed = profile.programs()?;

    let mut kept = BTreeSet::new();
    for number in profile.numbers()? {
        let generation = match profile.read(&number.to_string()) {
            Ok(generation) => generation,
            Err(error) => {
                warn(context, &format!("cannot read generation {number}"), error);
                continue;
            }
        };

        for (name, old) in generation.programs {
            if installed.values().any(|program| program.nar == old.nar) {
                continue;
            }
            if installed.contains_key(&name) {
                kept.insert(format!("another build of {name}"));
            } else {
                kept.insert(name.to_string());
            }
        }
    }
    Ok(kept)
}

/// Undo the last installation, upgrade or removal
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize rollback", "assize rollback 1"))]
pub(crate) struct Rollback {
    /// Generation to switch to, which can also be a later one [default: the one before the last
    /// change]
    #[arg(value_name = "NUMBER")]
    generation: Option<u32>,
}

impl Rollback {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let switch = context.call().rollback(self.generation)?;
        print_switch(context, &switch)?;
        if let Some(number) = switch.generation.filter(|_| !context.json) {
            context.tell(&format!("now at generation {number}"));
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// List or delete the generations of installed programs
///
/// Each installation, upgrade and removal creates a generation. Garbage collection keeps the
/// programs of all generations.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize generations", "assize generations --keep 3"))]
pub(crate) struct Generations {
    /// Delete all but N generations, keeping the current one and the newest of the rest
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    keep: Option<u16>,
}

impl Generations {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let profile = context.machine.profile()?;
        if let Some(keep) = self.keep {
            let deleted = output::count(profile.prune(usize::from(keep) - 1)?, "generation");
            context.machine.admit_earlier_releases()?;
            context
                .tell(&format!("deleted {deleted}; run `assize store gc` to free the disk space"));
        }

        // Even if the profile is damaged, list the generations that the user can roll back to.
        let current = profile.current().unwrap_or_else(|error| {
            warn(context, "cannot find the current generation", error);
            None
        });

        let mut all = Vec::new();
        for number in profile.numbers()? {
            let is_current = current == Some(number);
            let generation = match profile.read(&number.to_string()) {
                Ok(generation) => generation,
                Err(error) => {
                    context.tell(&error.to_string());
                    continue;
                }
            };

            let created = generation.created;
            let names: Vec<_> = generation.programs.keys().map(Name::as_str).collect();
            all.push(json!({ "number": number, "current": is_current, "created": created, "programs": names }));
            if !context.json {
                let mark = if is_current { '*' } else { ' ' };
                let names = if names.is_empty() { "(empty)".into() } else { names.join(", ") };
                output::say(&format!("{mark} {number}  {}  {names}", Day::from_time(created)))?;
            }
        }

        if context.json {
            output::json("generations", &all)?;
        }
        Ok(ExitCode::SUCCESS)
    }
}
