//! Compares the contents of two files according to their format.

use protocol::nar;
use serde::Serialize;

use super::{
    Budget, Bytes, Difference, Member, MemberChange, Members, Side, Sides, Text, Wasm, archive,
    bytes, elf, limits, text, tree, wasm,
};

/// The difference between the contents of two files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Content {
    /// Both files are text.
    Text(Text),
    /// Both files are WebAssembly modules.
    Wasm(Wasm),
    /// Both files are `ar` archives (static libraries), or executables for Linux. The members of an
    /// executable are called `function NAME` and `section NAME`.
    Members(Members),
    /// Both files are NARs.
    Tree(Difference),
    /// The files do not have a supported format in common, or one of them is corrupted.
    Bytes(Bytes),
    /// The contents were not compared, because the maximum number of compared files had been
    /// reached.
    Unopened {
        /// Lengths of the files, in bytes.
        lengths: Sides<u64>,
    },
}

/// The reason why files are shown as bytes, although they appear to have a supported format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Unread {
    #[error("the {side} file is not a valid WebAssembly module")]
    Wasm { side: Side, source: wasm::Damage },
    #[error("the {side} file is not a valid `ar` archive")]
    Members { side: Side, source: archive::Damage },
    #[error("the {side} file is not a valid executable")]
    Executable { side: Side, source: elf::Damage },
    #[error("the {side} file is not a valid NAR")]
    Tree { side: Side, source: nar::ReadError },
    #[error("a nested archive of {length} bytes exceeds the limit of {max} bytes", max = limits::NESTED_BYTES_MAX)]
    Large { length: usize },
    #[error("archives are nested too deeply")]
    Deep,
}

/// Compares the contents of two files. Returns `None` if they are equal.
pub(super) fn compare(left: &[u8], right: &[u8], budget: &mut Budget) -> Option<Content> {
    if left == right {
        return None;
    }
    if !budget.take_file() {
        return Some(Content::Unopened { lengths: bytes::lengths(left, right) });
    }
    match compare_by_format(left, right, budget) {
        Ok(Some(content)) => Some(content),
        Ok(None) => bytes::compare(left, right).map(Content::Bytes),
        Err(error) => {
            let unread = Some(chain(&error));
            bytes::compare(left, right).map(|bytes| Content::Bytes(Bytes { unread, ..bytes }))
        }
    }
}

/// Describes the parts of an executable like the members of an archive. Returns `None` if no part
/// is listed.
fn as_members(changes: elf::Changes<'_>) -> Option<Members> {
    if changes.listed.is_empty() {
        return None;
    }

    let mut members = Vec::new();
    for elf::Listed { title, contents } in changes.listed {
        let Sides { left, right } = contents.map(Option::unwrap_or_default);
        let change = if contents.right.is_none() {
            MemberChange::Only { side: Side::Left, size: left.len() as u64 }
        } else if contents.left.is_none() {
            MemberChange::Only { side: Side::Right, size: right.len() as u64 }
        } else if members.len() < limits::DISASSEMBLED_FUNCTIONS_MAX {
            let content = bytes::compare(left, right).map(Content::Bytes);
            MemberChange::Differs { fields: Vec::new(), content }
        } else {
            let content = Some(Content::Unopened { lengths: bytes::lengths(left, right) });
            MemberChange::Differs { fields: Vec::new(), content }
        };
        members.push(Member { name: title, change });
    }
    Some(Members { members, omitted: changes.omitted, reordered: false })
}

/// Compares two files according to their common format. Returns `Ok(None)` if they have none, or if
/// this comparison finds no difference.
fn compare_by_format(
    left: &[u8],
    right: &[u8],
    budget: &mut Budget,
) -> Result<Option<Content>, Unread> {
    let both = |test: fn(&[u8]) -> bool| test(left) && test(right);
    if both(wasm::is_module) {
        let (left, right) =
            read(left, right, wasm::Module::read, |side, source| Unread::Wasm { side, source })?;
        Ok(wasm::compare(&left, &right).map(Content::Wasm))
    } else if both(archive::is_archive) {
        let (left, right) =
            read(left, right, archive::read, |side, source| Unread::Members { side, source })?;
        let found = budget.nested(|budget| archive::compare(&left, &right, budget));
        Ok(found.ok_or(Unread::Deep)?.map(Content::Members))
    } else if both(elf::is_executable) {
        let (left, right) = read(left, right, elf::Executable::read, |side, source| {
            Unread::Executable { side, source }
        })?;
        Ok(as_members(elf::compare(&left, &right, budget)).map(Content::Members))
    } else if both(is_nar) {
        let length = left.len().max(right.len());
        if length > limits::NESTED_BYTES_MAX {
            return Err(Unread::Large { length });
        }
        let (left, right) =
            read(left, right, tree::Archive::read, |side, source| Unread::Tree { side, source })?;
        let found = budget.nested(|budget| tree::compare(&left, &right, budget));
        found.map(Content::Tree).map(Some).ok_or(Unread::Deep)
    } else if both(text::is_text) {
        Ok(text::compare(left, right).map(Content::Text))
    } else {
        Ok(None)
    }
}

fn read<'a, T, E>(
    left: &'a [u8],
    right: &'a [u8],
    read: impl Fn(&'a [u8]) -> Result<T, E>,
    unread: impl Fn(Side, E) -> Unread,
) -> Result<(T, T), Unread> {
    let left = read(left).map_err(|error| unread(Side::Left, error))?;
    let right = read(right).map_err(|error| unread(Side::Right, error))?;
    Ok((left, right))
}

/// Returns `true` if a file starts with the magic bytes of a NAR.
fn is_nar(bytes: &[u8]) -> bool {
    bytes.starts_with(b"\x0d\0\0\0\0\0\0\0nix-archive-1\0\0\0")
}

/// Returns an error and its causes as a single, escaped line.
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    protocol::plain::escape_line(&text)
}
