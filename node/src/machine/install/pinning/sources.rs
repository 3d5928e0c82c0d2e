//! Decides from which package set each of a project's tools is pinned.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use super::{Changes, TypedGroups};
use crate::{
    machine::{
        Result, error::extra::ExtraError, group::choosing::Group, install::tool_groups::ToolGroups,
        notice::Notice,
    },
    tools::{Fault, Source, Stored, Tools},
};

/// The facts on which the decision about one tool rests.
#[derive(Debug, Clone, Copy)]
struct Situation<'s> {
    mention: Mention<'s>,
    state: State,
    update: Update,
}

/// The way in which the user's command names the tool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mention<'m> {
    Absent,
    Name,
    Version(&'m str),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    New,
    Pinned,
    /// The sides of a merge have different builds of the tool.
    Conflicted,
}

/// The tools that are to move to the current set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Update {
    Nothing,
    Named,
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Decision<'d> {
    Keep,
    /// Use the newest set that has this version.
    FindVersion(&'d str),
    UseCurrentSet,
    /// Use the current set, but keep the tool if that set no longer has it.
    UpdateIfPossible,
    /// Prefer the set of the project's other tools.
    FollowProject,
    ReportConflicts,
}

fn decide(situation: Situation<'_>) -> Decision<'_> {
    match (situation.mention, situation.update, situation.state) {
        (Mention::Version(version), _, _) => Decision::FindVersion(version),
        (Mention::Absent, Update::All, State::Pinned) => Decision::UpdateIfPossible,
        (Mention::Name, Update::Named, _) | (_, Update::All, _) => Decision::UseCurrentSet,
        (_, _, State::Pinned) => Decision::Keep,
        (_, _, State::Conflicted) => Decision::ReportConflicts,
        (_, _, State::New) => Decision::FollowProject,
    }
}

/// Returns the source of each tool that the project will have. Afterwards, `tools` contains only
/// the tools whose builds stay as they are.
pub(super) fn choose(
    groups: &ToolGroups,
    old: Option<&Stored>,
    changes: &Changes,
    typed: &TypedGroups,
    tools: &mut Tools,
) -> Result<BTreeMap<String, Source>> {
    let conflicts = old.map(|old| old.conflicts.clone()).unwrap_or_default();
    let named = changes.named();
    let mut names = BTreeSet::from_iter(tools.tools.keys().chain(conflicts.keys()).cloned());
    let update = if !changes.update {
        Update::Nothing
    } else if named.keys().any(|name| names.contains(*name)) {
        Update::Named
    } else {
        Update::All
    };

    names.extend(named.keys().map(ToString::to_string));
    for name in &changes.remove {
        if !names.remove(name) {
            return Err(ExtraError::NotPinned(name.clone()).into());
        }
    }
    tools.tools.retain(|name, _| names.contains(name));

    let mut sources = BTreeMap::new();
    for name in names {
        let mention = match named.get(name.as_str()) {
            Some(Some(version)) => Mention::Version(version),
            Some(None) => Mention::Name,
            None => Mention::Absent,
        };

        // A pinned tool stays with its group, unless the user names another one.
        let side = conflicts.get(&name).and_then(|sides| sides.first());
        let old_sets = tools.tools.get(&name).or(side).map(|tool| groups.for_source(&tool.source));
        let typed_sets = typed.get(&name).map(|group| groups.for_group(group));
        let sets = typed_sets.or(old_sets).unwrap_or(groups.for_group(&Group::First));
        let call = &sets.call;
        if old_sets.is_some_and(|old| old.call.machine.home() != call.machine.home()) {
            tools.tools.remove(&name);
        }

        let state = if tools.tools.contains_key(&name) {
            State::Pinned
        } else if conflicts.contains_key(&name) {
            State::Conflicted
        } else {
            State::New
        };

        let source = match decide(Situation { mention, state, update }) {
            Decision::Keep => continue,
            Decision::UpdateIfPossible if !sets.has(&sets.current()?, &name)? => {
                call.machine.tell(Notice::DroppedTool(&name));
                let tool = tools.tools.get_mut(&name).expect("only a pinned tool is updated");
                tool.source = sets.with_current_link(&tool.source)?;
                continue;
            }
            Decision::UpdateIfPossible | Decision::UseCurrentSet => sets.current()?,
            Decision::FindVersion(version) => sets.with_version(&name, version)?,
            Decision::FollowProject => sets.for_new_tool(&name)?,
            // The error lists all conflicts, because one command must settle them together.
            Decision::ReportConflicts => {
                return Err(io::Error::from(Fault::Conflicts(conflicts)).into());
            }
        };
        if !source.is_exact
            && let Some(current) = call.current_set()?.filter(|set| set.nar == source.set.nar)
        {
            call.check_earlier_set(&current, &name)?;
        }

        tools.tools.remove(&name);
        sources.insert(name, source);
    }

    sources.extend(tools.tools.iter().map(|(name, kept)| (name.clone(), kept.source.clone())));
    Ok(sources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_situation_has_its_decision() {
        use {
            Mention::{Absent, Name, Version},
            State::{Conflicted, New, Pinned},
        };

        for (mention, state, update, expected) in [
            (Name, New, Update::Nothing, Decision::FollowProject),
            (Name, Pinned, Update::Nothing, Decision::Keep),
            (Name, Pinned, Update::Named, Decision::UseCurrentSet),
            (Absent, Pinned, Update::Named, Decision::Keep),
            (Absent, Pinned, Update::All, Decision::UpdateIfPossible),
            (Name, New, Update::All, Decision::UseCurrentSet),
            (Version("1.7"), New, Update::All, Decision::FindVersion("1.7")),
            // Only a version or an update settles a conflict.
            (Name, Conflicted, Update::Nothing, Decision::ReportConflicts),
            (Absent, Conflicted, Update::Named, Decision::ReportConflicts),
            (Absent, Conflicted, Update::All, Decision::UseCurrentSet),
            (Version("1.7"), Conflicted, Update::Nothing, Decision::FindVersion("1.7")),
        ] {
            let situation = Situation { mention, state, update };
            assert_eq!(decide(situation), expected, "{situation:?}");
        }
    }
}
