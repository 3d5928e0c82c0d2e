//! Finds the pinned tools that an update would change.

use crate::{
    machine::{
        Call, Result, error::extra::ExtraError, install::tool_groups::ToolGroups, notice::Notice,
    },
    set_updates::{ChangeKind, PackageChange},
    tools::Tools,
};

/// Compares the pinned tools with the current set. A checkout needs no approval for this, because
/// its own sets are neither downloaded nor evaluated.
pub fn find(call: &Call, tools: &Tools) -> Result<Vec<PackageChange>> {
    let sources = tools.tools.values().map(|tool| tool.source.clone());
    let groups = ToolGroups::new(call, sources.collect(), &[])?;

    let mut found = Vec::new();
    for (name, tool) in &tools.tools {
        let sets = groups.for_source(&tool.source);
        let call = &sets.call;
        if tool.source.group.is_some() && call.current_set()?.is_none() {
            return Err(ExtraError::InactiveTools.into());
        }

        let current = sets.current()?;
        if current.set.nar == tool.source.set.nar {
            continue;
        }
        if !sets.has(&current, name)? {
            call.machine.tell(Notice::DroppedTool(name));
            continue;
        }

        let origin = sets.package_origin(&current)?;
        if let Some(package) = call.current_package(&origin, name, tool.version.as_ref())?
            && package.differs_from(tool.version.as_ref(), tool.nar)
        {
            found.push(PackageChange {
                name: name.clone(),
                change: ChangeKind::Changed,
                before: tool.version.as_ref().map(ToString::to_string),
                after: package.version,
            });
        }
    }
    Ok(found)
}
