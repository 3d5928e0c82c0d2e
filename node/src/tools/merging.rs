//! Finishes a merge that Git has left with conflict markers.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use super::{Conflicts, Tool, formats::Named};

/// Minimum length of a conflict marker.
const MARKER_CHARS_MIN: usize = 7;

/// The texts of a file on both sides of a merge, and before it.
#[derive(Default)]
pub(super) struct Sides {
    pub(super) ours: String,
    pub(super) theirs: String,
    /// `None` unless the markers have the style `diff3`.
    pub(super) base: Option<String>,
}

#[derive(Clone, Copy, PartialEq)]
enum Part {
    Common,
    Ours,
    Base,
    Theirs,
}

/// Returns `true` if a text has the beginning of a conflict. No line of valid JSON looks like that.
pub(super) fn has_markers(text: &str) -> bool {
    text.lines().any(|line| run_length(line, '<') >= MARKER_CHARS_MIN)
}

fn run_length(line: &str, character: char) -> usize {
    line.len() - line.trim_start_matches(character).len()
}

impl Sides {
    /// Splits a text at its markers. Without any, all sides are equal.
    pub(super) fn split(text: &str) -> io::Result<Self> {
        let mut sides = Self { base: Some(String::new()), ..Self::default() };
        let mut part = Part::Common;
        // The base can contain a conflict of its own, whose markers are longer.
        let mut length = 0;
        for line in text.split_inclusive('\n') {
            part = match part {
                Part::Common if run_length(line, '<') >= MARKER_CHARS_MIN => {
                    length = run_length(line, '<');
                    Part::Ours
                }
                Part::Ours if run_length(line, '|') == length => Part::Base,
                Part::Ours if run_length(line, '=') == length => {
                    sides.base = None;
                    Part::Theirs
                }
                Part::Base if run_length(line, '=') == length => Part::Theirs,
                Part::Theirs if run_length(line, '>') == length => Part::Common,
                _ => {
                    sides.push(part, line);
                    part
                }
            };
        }
        match part {
            Part::Common => Ok(sides),
            _ => Err(io::Error::other("a merge conflict lacks some of its markers")),
        }
    }

    fn push(&mut self, part: Part, line: &str) {
        if matches!(part, Part::Common | Part::Ours) {
            self.ours.push_str(line);
        }
        if matches!(part, Part::Common | Part::Theirs) {
            self.theirs.push_str(line);
        }
        if matches!(part, Part::Common | Part::Base)
            && let Some(base) = &mut self.base
        {
            base.push_str(line);
        }
    }
}

/// The result of a merge.
#[derive(Default)]
pub(super) struct Merged {
    pub(super) tools: BTreeMap<String, Tool>,
    pub(super) conflicts: Conflicts,
}

/// Merges the pinned tools of two sides. Without a base, a tool that only one side has is kept.
pub(super) fn merge(ours: &[Named], theirs: &[Named], base: Option<&[Named]>) -> Merged {
    let mut merged = Merged::default();
    for name in BTreeSet::from_iter(ours.iter().chain(theirs).map(|named| &named.name)) {
        let [ours, theirs] = [ours, theirs].map(|side| pins(side, name));
        let base = base.map(|base| pins(base, name));

        let candidates =
            match (is_unchanged(base.as_deref(), &ours), is_unchanged(base.as_deref(), &theirs)) {
                (true, false) => theirs,
                (false, true) => ours,
                _ => [ours, theirs].concat(),
            };

        let mut builds = distinct(&candidates);
        if builds.len() > 1 {
            merged.conflicts.insert(name.clone(), builds);
        } else {
            merged.tools.extend(builds.pop().map(|tool| (name.clone(), tool)));
        }
    }
    merged
}

/// Returns `true` if a side is known to have the same builds of a tool as the base.
fn is_unchanged(base: Option<&[&Tool]>, side: &[&Tool]) -> bool {
    let Some(base) = base else { return false };
    base.len() == side.len() && base.iter().zip(side).all(|(old, new)| old.is_same_build(new))
}

fn pins<'s>(side: &'s [Named], name: &str) -> Vec<&'s Tool> {
    side.iter().filter(|named| named.name == name).map(|named| &named.tool).collect()
}

/// Returns one pinned tool for each build: the one with the latest link.
fn distinct(candidates: &[&Tool]) -> Vec<Tool> {
    let mut builds: Vec<Tool> = Vec::new();
    for &tool in candidates {
        match builds.iter_mut().find(|known| known.is_same_build(tool)) {
            None => builds.push(tool.clone()),
            Some(known)
                if known != tool && known.source.link_number() < tool.source.link_number() =>
            {
                *known = tool.clone();
            }
            Some(_) => {}
        }
    }
    builds
}
