//! Compares native executables for Linux by their functions and their sections.
//!
//! A function that grows moves all later ones, and thereby changes the addresses in their callers.
//! Without a disassembler, such a caller looks like a changed function. The functions are therefore
//! ranked by how much they differ, and only the first are listed.

use std::{cmp::Reverse, collections::BTreeMap};

use object::{
    Object as _, ObjectSection as _, ObjectSymbol as _, SymbolKind, read::elf::ElfFile64,
};
use protocol::plain;

use super::{Budget, Sides, limits};

/// The words with which the titles of an executable's parts begin.
pub(super) const FUNCTION: &str = "function ";
pub(super) const SECTION: &str = "section ";

/// The reason why a file cannot be read as an executable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Damage {
    #[error("{0}")]
    Format(object::Error),
    #[error("it has too many functions or sections, or they overlap")]
    TooLarge,
}

impl From<object::Error> for Damage {
    fn from(error: object::Error) -> Self {
        Self::Format(error)
    }
}

/// The contents of functions or sections, by their names. Private functions can share a name.
type Parts<'a> = BTreeMap<&'a [u8], Vec<&'a [u8]>>;

pub(super) struct Executable<'a> {
    functions: Parts<'a>,
    sections: Parts<'a>,
}

/// The functions and the sections that differ between two executables.
pub(super) struct Changes<'a> {
    pub(super) listed: Vec<Listed<'a>>,
    pub(super) omitted: u64,
}

pub(super) struct Listed<'a> {
    /// A text such as `function main`, escaped by `protocol::plain`.
    pub(super) title: String,
    pub(super) contents: Sides<Option<&'a [u8]>>,
}

/// A function or a section that differs.
struct Changed<'a> {
    name: &'a [u8],
    contents: Sides<Option<&'a [u8]>>,
}

/// The extent of a change. Later variants are less likely to follow from moved addresses.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Extent {
    SameSize { changed_per_mille: u64 },
    OneSide,
    Resized,
}

/// Returns `true` if a file starts with the magic bytes of a 64-bit ELF file.
pub(super) fn is_executable(bytes: &[u8]) -> bool {
    bytes.starts_with(b"\x7fELF\x02")
}

impl<'a> Executable<'a> {
    pub(super) fn read(bytes: &'a [u8]) -> Result<Self, Damage> {
        let file: ElfFile64<'_> = ElfFile64::parse(bytes)?;
        if file.elf_section_table().len() > limits::SECTIONS_MAX
            || file.elf_symbol_table().len() > limits::FUNCTIONS_MAX
        {
            return Err(Damage::TooLarge);
        }

        let mut allowance = bytes.len().saturating_mul(limits::OVERLAP_MAX);
        let mut sections = Parts::new();
        for section in file.sections() {
            add(&mut sections, section.name_bytes()?, section.data()?, &mut allowance)?;
        }

        let mut functions = Parts::new();
        for symbol in file.symbols().filter(|symbol| symbol.kind() == SymbolKind::Text) {
            let Some(index) = symbol.section_index() else { continue };
            let section = file.section_by_index(index)?;
            if let Some(code) = section.data_range(symbol.address(), symbol.size())? {
                add(&mut functions, symbol.name_bytes()?, code, &mut allowance)?;
            }
        }
        Ok(Self { functions, sections })
    }
}

fn add<'a>(
    parts: &mut Parts<'a>,
    name: &'a [u8],
    content: &'a [u8],
    allowance: &mut usize,
) -> Result<(), Damage> {
    *allowance = allowance.checked_sub(name.len() + content.len()).ok_or(Damage::TooLarge)?;
    parts.entry(name).or_insert_with(|| Vec::with_capacity(1)).push(content);
    Ok(())
}

/// Compares two executables. A difference outside all sections gives no changes.
pub(super) fn compare<'a>(
    left: &Executable<'a>,
    right: &Executable<'a>,
    budget: &mut Budget,
) -> Changes<'a> {
    let mut functions = changed(&left.functions, &right.functions);
    functions.sort_by_cached_key(|function| Reverse(function.extent()));
    let sections = changed(&left.sections, &right.sections);

    let mut changes = Changes { listed: Vec::new(), omitted: 0 };
    for (noun, parts) in [(FUNCTION, functions), (SECTION, sections)] {
        for (rank, part) in parts.iter().enumerate() {
            if rank < limits::SHOWN_NATIVE_PARTS_MAX && budget.take_entry() {
                changes.listed.push(Listed { title: part.title(noun), contents: part.contents });
            } else {
                changes.omitted += 1;
            }
        }
    }
    changes
}

fn changed<'a>(left: &Parts<'a>, right: &Parts<'a>) -> Vec<Changed<'a>> {
    let added = right.keys().filter(|name| !left.contains_key(*name));

    let mut changed = Vec::new();
    for name in left.keys().chain(added) {
        let named =
            Sides { left, right }.map(|parts| parts.get(name).map_or(&[][..], Vec::as_slice));
        for position in 0..named.left.len().max(named.right.len()) {
            let contents = named.map(|contents| contents.get(position).copied());
            if contents.left != contents.right {
                changed.push(Changed { name, contents });
            }
        }
    }
    changed
}

impl Changed<'_> {
    fn extent(&self) -> Extent {
        let Sides { left: Some(left), right: Some(right) } = self.contents else {
            return Extent::OneSide;
        };
        if left.len() != right.len() {
            return Extent::Resized;
        }

        let changed = left.iter().zip(right).filter(|(left, right)| left != right).count();
        Extent::SameSize { changed_per_mille: 1000 * changed as u64 / left.len() as u64 }
    }

    fn title(&self, noun: &str) -> String {
        let symbol = &self.name[..self.name.len().min(limits::SYMBOL_BYTES_MAX)];
        let title =
            format!("{noun}{:#}", rustc_demangle::demangle(&String::from_utf8_lossy(symbol)));
        plain::escape_name(title.as_bytes(), limits::NAME_BYTES_MAX)
    }
}
