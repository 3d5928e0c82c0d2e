//! Finds the group of each pinned tool. A project can pin tools from all groups that its users have
//! joined.

use std::collections::BTreeMap;

use super::tool_sets::ToolSets;
use crate::{
    machine::{Call, Machine, Result, group::choosing::Group},
    tools::{Source, Stored},
};

pub(crate) struct ToolGroups {
    first: ToolSets,
    /// The further groups that the project or the user names, by their labels.
    further: BTreeMap<String, ToolSets>,
}

/// Returns the joined group to which a source belongs.
fn group_of(machine: &Machine, source: &Source) -> Result<Option<Group>> {
    for group in machine.all_groups()? {
        if machine.in_group(&group).group()?.is_some_and(|own| source.set.origin.is_of(&own)) {
            return Ok(Some(group));
        }
    }
    Ok(None)
}

/// Returns the newest link of a group that the project pins, and that the user has not joined.
pub fn unjoined_link(machine: &Machine, stored: &Stored) -> Result<Option<String>> {
    let mut unjoined = Vec::new();
    for tool in stored.all().filter(|tool| tool.source.group.is_some()) {
        if group_of(machine, &tool.source)?.is_none() {
            unjoined.push(tool);
        }
    }
    Ok(crate::tools::newest_link(unjoined).cloned())
}

impl ToolGroups {
    /// `typed` has the groups that the user has named in the command.
    pub(crate) fn new(call: &Call, pinned: Vec<Source>, typed: &[&Group]) -> Result<Self> {
        let mut of_first = pinned;
        let mut further = BTreeMap::new();
        for group in call.machine.all_groups()? {
            let Some(label) = group.label() else { continue };
            let call = call.in_group(&group);
            let Some(document) = call.machine.group()? else { continue };

            let own = Vec::from_iter(
                of_first.extract_if(.., |source| source.set.origin.is_of(&document)),
            );
            let is_typed = typed.contains(&&group);
            if is_typed || !own.is_empty() {
                // Tools that are already accepted must keep working without their group.
                call.tolerate(&group, call.refresh_once())?;
                let unnamed = (!is_typed).then(|| label.into());
                further.insert(label.into(), ToolSets::new(call, unnamed, own)?);
            }
        }
        Ok(Self { first: ToolSets::new(call.clone(), None, of_first)?, further })
    }

    pub(crate) fn for_source(&self, source: &Source) -> &ToolSets {
        self.further.values().find(|sets| sets.is_of_own_group(source)).unwrap_or(&self.first)
    }

    pub(crate) fn for_group(&self, group: &Group) -> &ToolSets {
        group.label().and_then(|label| self.further.get(label)).unwrap_or(&self.first)
    }
}
