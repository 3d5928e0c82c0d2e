//! Finds the pinned tools that are active in the current directory.

use std::{io::ErrorKind, path::PathBuf};

use protocol::name::Name;
use run::profile::{CURRENT, Installed, ProfileError};
use tracing::debug;

use crate::{
    machine::{Machine, Project, Result, notice::Notice},
    tools::Tools,
};

/// Returns the directory of the commands, if the user has approved these tools and has them.
pub fn active(machine: &Machine, tools: &Tools) -> Option<PathBuf> {
    let bin = store::roots::directory(machine.owner_home()).join(tools.generation()).join("bin");
    if !bin.is_dir() {
        return None;
    }

    // Commands must not reach the `PATH` from a store that fails its checks.
    if let Err(error) = machine.create_home() {
        debug!(%error, "cannot use the store of the pinned tools");
        return None;
    }
    Some(bin)
}

/// Returns the program that a command starts: a pinned tool, or else an installed program. The
/// caller can still look for a package of that name, so errors are only logged.
pub fn started_by(machine: &Machine, command: &str) -> Option<Installed> {
    started_in_any_group(machine, command).filter(|program| machine.follows(program))
}

/// Like [`started_by`], for a caller that needs only the saved facts about the program.
pub(crate) fn started_in_any_group(machine: &Machine, command: &str) -> Option<Installed> {
    let mut generations = Vec::new();
    match Tools::find() {
        Ok(Some(tools)) if active(machine, &tools).is_some() => {
            generations.push(tools.generation())
        }
        Ok(_) => {}
        Err(error) => debug!(%error, "cannot read the pinned tools"),
    }
    generations.push(CURRENT.into());

    let profile =
        machine.profile().inspect_err(|error| debug!(%error, "cannot open the profile")).ok()?;
    // A text such as `alice/tally` is not a valid name, so it is no command either.
    let command: Name = command.parse().ok()?;

    for generation in generations {
        match profile.command(&generation, &command) {
            Ok((_, program)) => return Some(program),
            Err(ProfileError::NotInstalled(_)) => {}
            // The current generation does not exist until a program is installed.
            Err(ProfileError::Damaged(_, cause)) if cause.kind() == ErrorKind::NotFound => {}
            Err(error) => debug!(%error, "cannot read a generation"),
        }
    }
    None
}

/// Returns the pinned tool with this command or attribute, if the user has approved it.
pub fn pinned(machine: &Machine, project: &Project, name: &str) -> Result<Option<Installed>> {
    if project.is_named() {
        return Ok(None);
    }

    let tools = Tools::find().unwrap_or_else(|error| {
        machine.tell(Notice::UnreadablePins(&error));
        None
    });
    let Some(tools) = tools else { return Ok(None) };
    if active(machine, &tools).is_none() {
        if tools.tools.contains_key(name) {
            machine.tell(Notice::InactivePin { tool: name, file: &tools.path() });
        }
        return Ok(None);
    }

    let mut programs = machine.profile()?.read(&tools.generation())?.programs;
    Ok(programs
        .remove(name)
        .or_else(|| programs.into_values().find(|program| program.from.attribute == name)))
}
