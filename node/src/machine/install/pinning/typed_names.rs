//! Decides which further commands a project has, because it has asked for its tools by other names.

use std::collections::{BTreeMap, BTreeSet};

use protocol::name::Name;

use super::Changes;
use crate::{
    machine::{
        Result,
        install::{candidates::command_for, tool_groups::ToolGroups},
    },
    tools::{Source, Stored, Tools},
};

/// The typed attributes whose packages have a pin under another name, each with that name.
pub(super) type Namesakes = BTreeMap<String, String>;

/// Removes the new tools from `sources` that the project pins already, as `sqlite` after `sqlite3`.
pub(super) fn take_namesakes(
    groups: &ToolGroups,
    old: Option<&Stored>,
    sources: &mut BTreeMap<String, Source>,
) -> Result<Namesakes> {
    let is_pinned = |name: &str| old.is_some_and(|old| old.tools.tools.contains_key(name));
    let (pinned, new): (Vec<_>, Vec<_>) = sources.keys().cloned().partition(|name| is_pinned(name));

    let mut namesakes = Namesakes::new();
    for name in new.into_iter().filter(|_| !pinned.is_empty()) {
        let source = &sources[&name];
        let sets = groups.for_source(source);
        let other_names = sets.call.other_names(&sets.package_origin(source)?, &name)?;

        // With a version, the user wants more than a further name.
        if let Some(namesake) = pinned.iter().find(|pinned| other_names.contains(pinned))
            && !source.is_exact
        {
            sources.remove(&name);
            namesakes.insert(name, namesake.clone());
        }
    }
    Ok(namesakes)
}

/// Adds the names that the user has typed now, and returns them. `commands` has the command of each
/// tool by its attribute, and the names of other tools are dropped.
pub(super) fn update(
    tools: &mut Tools,
    changes: &Changes,
    old: Option<&Stored>,
    commands: &BTreeMap<&str, &Name>,
    namesakes: &Namesakes,
) -> BTreeSet<Name> {
    let is_command = |name: &Name| commands.values().any(|command| *command == name);
    tools.typed.retain(|_, owner| is_command(owner));

    let mut added = BTreeSet::new();
    for attribute in changes.named().into_keys() {
        let is_update =
            changes.update && old.is_some_and(|old| old.tools.tools.contains_key(attribute));
        let pinned_as = namesakes.get(attribute).map_or(attribute, String::as_str);
        if let Some(name) = command_for(attribute).filter(|name| !is_update && !is_command(name))
            && let Some(owner) = commands.get(pinned_as)
        {
            tools.typed.insert(name.clone(), (*owner).clone());
            added.insert(name);
        }
    }
    added
}
