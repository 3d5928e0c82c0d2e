//! The differences between an archive and its unpacked files, which the user must see.

use std::collections::BTreeMap;

/// Maximum number of entries that one notice names.
const NAMES_MAX: usize = 20;

/// The affected entries for each kind of difference.
#[derive(Default)]
pub(crate) struct Notices(BTreeMap<&'static str, (Vec<String>, usize)>);

impl Notices {
    pub(crate) fn add(&mut self, kind: &'static str, entry: impl ToString) {
        let (names, more) = self.0.entry(kind).or_default();
        if names.len() < NAMES_MAX { names.push(entry.to_string()) } else { *more += 1 }
    }

    pub(crate) fn into_lines(self) -> Vec<String> {
        let lines = self.0.into_iter().map(|(kind, (names, more))| match more {
            0 => format!("{kind}: {}", names.join(", ")),
            _ => format!("{kind}: {}, and {more} more", names.join(", ")),
        });
        lines.collect()
    }
}
