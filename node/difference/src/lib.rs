//! Finds the differences between two outputs of the same action.
//!
//! ```text
//! two NARs ─▶ tree.rs ─▶ content.rs ─┬▶ text.rs      lines
//!              ▲                     ├▶ wasm.rs      sections, functions, instructions
//!              │                     ├▶ elf.rs       functions and sections of a native executable
//!              └── nested NAR ───────┼▶ archive.rs   members of a static library, each compared again
//!                                    └▶ bytes.rs     everything else, and corrupted files
//! Difference ─▶ render.rs ─▶ rows and text for people; serde creates JSON
//! ```
//!
//! This crate does no I/O. The archives come from builders that disagree, so at least one of them
//! may be hostile. All text from the archives is escaped by [`protocol::plain`] before it is shown.
//! `limits.rs` bounds the work and the size of the result. File contents are never copied in full.
//!
//! A difference is always reported if two archives are not identical. If the format-aware
//! comparison finds none, the raw bytes are shown.
//!
//! Compressed archives are shown as bytes. Decompressing them is deliberately not supported.

mod archive;
mod bytes;
#[doc(hidden)]
pub mod component;
mod content;
mod elf;
mod limits;
mod render;
#[cfg(test)]
mod tests;
mod text;
mod tree;
mod wasm;

use std::fmt;

use protocol::nar;
use serde::Serialize;

pub use archive::{Field, Member, MemberChange, Members};
pub use bytes::{Bytes, Window};
pub use content::Content;
pub use render::{Row, RowKind};
pub use text::{Hunk, Line, LineKind, Text};
pub use tree::{Change, Entry, Kind};
pub use wasm::{Code, Detail, Instruction, Item, ItemKind, Section, Tally, Wasm};

/// A value for each of the two archives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Sides<T> {
    /// Value for the first archive.
    pub left: T,
    /// Value for the second archive.
    pub right: T,
}

impl<T> Sides<T> {
    fn map<U>(self, convert: impl Fn(T) -> U) -> Sides<U> {
        Sides { left: convert(self.left), right: convert(self.right) }
    }
}

impl<T: PartialEq> Sides<T> {
    /// Returns both values, or `None` if they are equal.
    fn differing(left: T, right: T) -> Option<Self> {
        (left != right).then_some(Self { left, right })
    }
}

/// One of the two archives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Side {
    /// The first archive.
    Left,
    /// The second archive.
    Right,
}

impl fmt::Display for Side {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str(match self {
            Self::Left => "left",
            Self::Right => "right",
        })
    }
}

/// The differences between two archives.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Difference {
    /// Lengths of the archives, in bytes.
    pub lengths: Sides<u64>,
    /// Entries that differ, in the same order as in the archives.
    pub entries: Vec<Entry>,
    /// Number of additional entries that differ but are not listed.
    pub omitted: u64,
}

impl Difference {
    /// Returns `true` if the archives are identical.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.omitted == 0
    }
}

/// The reason why two archives cannot be compared.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CompareError {
    /// The first file is not a NAR (SPEC §8).
    #[error("the first file is not an archive")]
    Left(#[source] nar::ReadError),
    /// The second file is not a NAR (SPEC §8).
    #[error("the second file is not an archive")]
    Right(#[source] nar::ReadError),
}

/// Compares two archives. Each slice must contain exactly one archive.
///
/// # Errors
///
/// Returns [`CompareError`] if one of the files is not a NAR. Files in the archives may be
/// corrupted or hostile, but never cause a panic. Comparing archives of 1 GiB takes at most 512 MiB
/// of memory. This does not include the archives themselves, which may be memory-mapped.
pub fn compare(left: &[u8], right: &[u8]) -> Result<Difference, CompareError> {
    let left = tree::Archive::read(left).map_err(CompareError::Left)?;
    let right = tree::Archive::read(right).map_err(CompareError::Right)?;
    Ok(tree::compare(&left, &right, &mut Budget::new()))
}

/// The number of entries, files and nesting levels that a comparison may still process.
struct Budget {
    entries: usize,
    opened: usize,
    depth: usize,
}

impl Budget {
    fn new() -> Self {
        Self {
            entries: limits::ENTRIES_MAX,
            opened: limits::COMPARED_FILES_MAX,
            depth: limits::DEPTH_MAX,
        }
    }

    /// Counts a reported entry. Returns `false` if the limit has been reached.
    fn take_entry(&mut self) -> bool {
        take(&mut self.entries)
    }

    fn take_file(&mut self) -> bool {
        take(&mut self.opened)
    }

    /// Calls `body` for a nested archive. Returns `None` if the archives are nested too deeply.
    fn nested<T>(&mut self, body: impl FnOnce(&mut Self) -> T) -> Option<T> {
        if !take(&mut self.depth) {
            return None;
        }
        let done = body(self);
        self.depth += 1;
        Some(done)
    }
}

fn take(left: &mut usize) -> bool {
    let some = *left > 0;
    *left = left.saturating_sub(1);
    some
}
