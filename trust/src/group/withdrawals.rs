//! The sets that the admins have withdrawn (SPEC §24.9).
//!
//! A withdrawal is a word in the note of a member. Notes are no part of a version's rule, so a
//! withdrawal needs no approval, and every release of Assize can adopt its version.

use std::collections::BTreeSet;

use protocol::id::{NarHash, bare};

use super::{Chain, Document};
use crate::limits::NOTE_BYTES_MAX;

const PREFIX: &str = "withdrawn:";

/// Maximum number of withdrawals that one version repeats.
pub const REPEATED_MAX: usize = 16;

/// The length of a withdrawal with its separator, in bytes.
const WORD_BYTES: usize = PREFIX.len() + 52 + 1;

const _: () = assert!(REPEATED_MAX * WORD_BYTES <= NOTE_BYTES_MAX, "one note has room for all");

fn parse(word: &str) -> Option<NarHash> {
    format!("nar:{}", word.strip_prefix(PREFIX)?).parse().ok()
}

/// Returns a note in which `sets` replace its withdrawals. If there is no room for all, the last
/// ones stay.
pub fn with_withdrawals(note: Option<&str>, sets: &[NarHash]) -> Option<String> {
    let words = note.into_iter().flat_map(|note| note.split(' '));
    let mut text = Vec::from_iter(words.filter(|word| parse(word).is_none())).join(" ");

    let room = REPEATED_MAX.min(NOTE_BYTES_MAX.saturating_sub(text.len()) / WORD_BYTES);
    for set in &sets[sets.len().saturating_sub(room)..] {
        let separator = if text.is_empty() { "" } else { " " };
        text += &format!("{separator}{PREFIX}{}", bare(set));
    }
    Some(text).filter(|text| !text.is_empty())
}

#[doc(hidden)]
impl Document {
    /// Returns the sets that this version withdraws.
    pub fn withdrawals(&self) -> Vec<NarHash> {
        let notes = self.members().iter().filter_map(|(_, member)| member.note.as_deref());
        let named = notes.flat_map(|note| note.split(' ')).filter_map(parse);
        named.filter(|nar| self.terms().packages.iter().all(|set| set.nar != *nar)).collect()
    }
}

#[doc(hidden)]
impl Chain {
    /// Returns the sets that a version has withdrawn, and that no later one lists.
    pub fn withdrawn_sets(&self) -> BTreeSet<NarHash> {
        let mut withdrawn = BTreeSet::new();
        for version in self.versions() {
            for set in &version.terms().packages {
                withdrawn.remove(&set.nar);
            }
            withdrawn.extend(version.withdrawals());
        }
        withdrawn
    }
}
