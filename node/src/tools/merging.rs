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
            let is_marker = |character| run_length(line, character) == length;
            part = match part {
                Part::Common if run_length(line, '<') >= MARKER_CHARS_MIN => {
                    length = run_length(line, '<');
                    Part::Ours
                }
                Part::Ours if is_marker('|') => Part::Base,
                Part::Ours if is_marker('=') => {
                    sides.base = None;
                    Part::Theirs
                }
                Part::Base if is_marker('=') => Part::Theirs,
                Part::Theirs if is_marker('>') => Part::Common,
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
        let texts = [
            (Part::Ours, Some(&mut self.ours)),
            (Part::Theirs, Some(&mut self.theirs)),
            (Part::Base, self.base.as_mut()),
        ];
        for (own, text) in texts {
            if let Some(text) = text.filter(|_| part == own || part == Part::Common) {
                text.push_str(line);
            }
        }
    }
}

/// The result of a merge.
#[derive(Default)]
pub(super) struct Merged {
    pub(super) tools: BTreeMap<String, Tool>,
    pub(super) conflicts: Conflicts,
}

/// Merges the pins of two sides. Without a base, a tool that only one side has is kept.
pub(super) fn merge(ours: &[Named], theirs: &[Named], base: Option<&[Named]>) -> Merged {
    let mut merged = Merged::default();
    for name in BTreeSet::from_iter(ours.iter().chain(theirs).map(|named| &named.name)) {
        let [ours, theirs] = [ours, theirs].map(|side| pins(side, name));
        let base = base.map(|base| pins(base, name));
        let is_unchanged = |side: &[&Tool]| {
            base.as_ref().is_some_and(|base| {
                base.len() == side.len()
                    && base.iter().zip(side).all(|(old, new)| old.is_same_build(new))
            })
        };
        let candidates = match (is_unchanged(&ours), is_unchanged(&theirs)) {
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

fn pins<'s>(side: &'s [Named], name: &str) -> Vec<&'s Tool> {
    side.iter().filter(|named| named.name == name).map(|named| &named.tool).collect()
}

/// Returns one pin for each build: the one with the latest link.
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
