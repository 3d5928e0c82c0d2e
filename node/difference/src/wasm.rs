//! Compares WebAssembly modules: their sections, their parts such as imports and functions, and the
//! instructions of functions.
//!
//! ```text
//! module.rs       reads a module and locates its parts
//! matching.rs     pairs the parts of two modules
//! reference.rs    finds references from functions to other parts
//! code.rs         finds the first instruction that differs
//! words.rs        describes parts as text
//! instruction.rs  formats an instruction as text
//! ```
//!
//! An inserted function shifts the indices of all functions after it. Functions are therefore
//! paired by name, by their instructions or by their position, and not by index. Two calls are the
//! same if they call paired functions.

mod code;
mod instruction;
mod matching;
mod module;
mod reference;
mod words;

use protocol::plain;
use serde::Serialize;

pub use code::{Code, Instruction};
pub(super) use module::{Damage, Module};

use self::{matching::Matching, module::Segment};
use super::{Bytes, Sides, bytes, limits};

/// The differences between two modules.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Wasm {
    /// Sections whose bytes differ.
    pub sections: Vec<Section>,
    /// Number of additional sections that differ but are not listed.
    pub omitted_sections: u64,
    /// Parts that differ, ordered by kind. Only a limited number of each kind is listed.
    pub items: Vec<Item>,
    /// Total number of parts that differ, for each kind.
    pub tallies: Vec<Tally>,
}

/// A section that differs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Section {
    /// Name of a custom section, escaped by `protocol::plain`. For any other section, a description
    /// of its contents.
    pub name: String,
    pub custom: bool,
    /// Length of the section in bytes, or `None` if it does not exist on that side.
    pub lengths: Sides<Option<u64>>,
    /// `true` if both sides have the same parts in the section, and only their indices or positions
    /// differ.
    pub renumbered: bool,
    /// The byte-level difference, or `None` if `items` already describes the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<Bytes>,
}

/// The kind of a part that is compared individually.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ItemKind {
    /// An import of any type.
    Import,
    /// A function that the module defines.
    Function,
    /// A global that the module defines.
    Global,
    Export,
    /// An element segment, which initializes a table.
    Element,
    /// A data segment, which initializes memory.
    Data,
}

/// A part that differs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Item {
    pub kind: ItemKind,
    /// Name of the part, escaped by `protocol::plain`. Empty if the part has no name.
    pub name: String,
    /// Index of the part, or `None` if it does not exist on that side. Indices of functions and
    /// globals include imports.
    pub indices: Sides<Option<u32>>,
    /// The differences. Empty if only one side has the part.
    pub details: Vec<Detail>,
}

/// A difference between two parts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Detail {
    /// The declarations differ, for instance in a type, a location or the target of an export.
    Declared(Sides<String>),
    /// The bytes differ.
    Bytes(Bytes),
    /// The instructions differ.
    Code(Code),
    /// The instructions differ, but are not shown because the maximum number of disassembled
    /// functions has been reached. Contains the lengths of the functions.
    Length(Sides<u64>),
}

/// The number of differing parts of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Tally {
    pub kind: ItemKind,
    /// Number of differing parts that exist on both sides.
    pub differ: u64,
    /// Number of parts that exist on only one side.
    pub only: Sides<u64>,
}

/// Returns `true` if a file starts with the magic bytes of a WebAssembly module.
pub(super) fn is_module(bytes: &[u8]) -> bool {
    bytes.starts_with(b"\0asm\x01\0\0\0")
}

/// Compares two modules. Returns `None` if the difference is outside all sections.
pub(super) fn compare(left: &Module<'_>, right: &Module<'_>) -> Option<Wasm> {
    let matching = Matching::new(left, right);
    let mut comparison =
        Comparison { left, right, matching, items: Vec::new(), tallies: Vec::new() };
    comparison.compare_imports();
    comparison.compare_functions();
    comparison.compare_globals();
    comparison.compare_exports();
    comparison.compare_elements();
    comparison.compare_segments();
    let (sections, omitted_sections) = comparison.compare_sections();
    let found =
        Wasm { sections, omitted_sections, items: comparison.items, tallies: comparison.tallies };
    (!found.sections.is_empty()).then_some(found)
}

struct Comparison<'m, 'a> {
    left: &'m Module<'a>,
    right: &'m Module<'a>,
    matching: Matching,
    items: Vec<Item>,
    tallies: Vec<Tally>,
}

/// Index of a part on each side, or `None` if the part does not exist on that side.
type IndexPair = Sides<Option<u32>>;

impl Comparison<'_, '_> {
    /// Counts a part that differs, and lists it unless the limit has been reached. All parts of one
    /// kind must be reported consecutively.
    fn report(&mut self, kind: ItemKind, indices: IndexPair, name: &str, details: Vec<Detail>) {
        let (mut tally, known) = match self.tallies.pop() {
            Some(tally) if tally.kind == kind => (tally, tally.count()),
            other => {
                self.tallies.extend(other);
                (Tally { kind, differ: 0, only: Sides { left: 0, right: 0 } }, 0)
            }
        };
        match (indices.left, indices.right) {
            (Some(_), None) => tally.only.left += 1,
            (None, Some(_)) => tally.only.right += 1,
            _ => tally.differ += 1,
        }
        self.tallies.push(tally);
        if known < limits::SHOWN_ITEMS_MAX as u64 {
            let name = plain::escape_name(name.as_bytes(), limits::NAME_BYTES_MAX);
            self.items.push(Item { kind, name, indices, details });
        }
    }

    fn compare_imports(&mut self) {
        let (left, right) = (self.left, self.right);
        for pair in matching::pair_keys(&left.import_keys(), &right.import_keys()) {
            let l = pair.left.and_then(|at| left.imports.get(at as usize));
            let r = pair.right.and_then(|at| right.imports.get(at as usize));
            let details = match (l, r) {
                (Some(l), Some(r)) if self.matching.same_type_ref(&l.ty, &r.ty) => continue,
                (Some(l), Some(r)) => {
                    vec![Detail::Declared(Sides {
                        left: left.type_ref(&l.ty),
                        right: right.type_ref(&r.ty),
                    })]
                }
                _ => Vec::new(),
            };
            let name = l.or(r).map(|import| format!("{}.{}", import.module, import.name));
            self.report(ItemKind::Import, pair, &name.unwrap_or_default(), details);
        }
    }

    fn compare_functions(&mut self) {
        let (left, right) = (self.left, self.right);
        let mut shown = 0;
        for pair in
            self.matching.functions.index_pairs(left.imported_functions, right.imported_functions)
        {
            let details = match (pair.left, pair.right) {
                (Some(l), Some(r)) => {
                    let details = code::compare(
                        left,
                        right,
                        &self.matching,
                        (l, r),
                        shown < limits::DISASSEMBLED_FUNCTIONS_MAX,
                    );
                    if details.is_empty() {
                        continue;
                    }
                    shown +=
                        usize::from(details.iter().any(|detail| matches!(detail, Detail::Code(_))));
                    details
                }
                _ => Vec::new(),
            };
            let name = pair.left.and_then(|at| left.function_name(at));
            let name = name.or_else(|| pair.right.and_then(|at| right.function_name(at)));
            self.report(ItemKind::Function, pair, name.unwrap_or_default(), details);
        }
    }

    fn compare_globals(&mut self) {
        let (left, right) = (self.left, self.right);
        for pair in self.matching.globals.index_pairs(left.imported_globals, right.imported_globals)
        {
            let details = match (
                pair.left.and_then(|at| left.global(at)),
                pair.right.and_then(|at| right.global(at)),
            ) {
                (Some(l), Some(r)) if self.matching.same_global(l, r) => continue,
                (Some(l), Some(r)) => {
                    vec![Detail::Declared(Sides {
                        left: left.global_text(l),
                        right: right.global_text(r),
                    })]
                }
                _ => Vec::new(),
            };
            let name = pair.left.and_then(|at| left.global_name(at));
            let name = name.or_else(|| pair.right.and_then(|at| right.global_name(at)));
            self.report(ItemKind::Global, pair, name.unwrap_or_default(), details);
        }
    }

    fn compare_exports(&mut self) {
        let (left, right) = (self.left, self.right);
        for pair in matching::pair_keys(&left.export_keys(), &right.export_keys()) {
            let l = pair.left.and_then(|at| left.exports.get(at as usize));
            let r = pair.right.and_then(|at| right.exports.get(at as usize));
            let details = match (l, r) {
                (Some(l), Some(r)) if self.matching.same_export(l, r) => continue,
                (Some(l), Some(r)) => {
                    vec![Detail::Declared(Sides {
                        left: left.export_text(l),
                        right: right.export_text(r),
                    })]
                }
                _ => Vec::new(),
            };
            let name = l.or(r).map(|export| export.name).unwrap_or_default();
            self.report(ItemKind::Export, pair, name, details);
        }
    }

    fn compare_elements(&mut self) {
        let (left, right) = (self.left, self.right);
        for pair in pair_by_index(left.elements.len(), right.elements.len()) {
            let l = pair.left.and_then(|at| left.element(at));
            let r = pair.right.and_then(|at| right.element(at));
            let details = match (l, r) {
                (Some(l), Some(r)) => {
                    match code::compare_elements(left, right, &self.matching, &l, &r) {
                        Some(declarations) => vec![Detail::Declared(declarations)],
                        None => continue,
                    }
                }
                _ => Vec::new(),
            };
            self.report(ItemKind::Element, pair, "", details);
        }
    }

    fn compare_segments(&mut self) {
        let (left, right) = (self.left, self.right);
        for pair in pair_by_index(left.segments.len(), right.segments.len()) {
            let l = pair.left.and_then(|at| left.segments.get(at as usize));
            let r = pair.right.and_then(|at| right.segments.get(at as usize));
            let details = match (l, r) {
                (Some(l), Some(r)) => compare_segment(l, r),
                _ => Vec::new(),
            };
            if !details.is_empty() || l.is_none() || r.is_none() {
                self.report(ItemKind::Data, pair, "", details);
            }
        }
    }

    /// Returns the sections that differ, and the number of omitted sections. The bytes of a section
    /// are compared only if no reported part explains the difference.
    fn compare_sections(&self) -> (Vec<Section>, u64) {
        let (left, right) = (self.left, self.right);
        let (mut sections, mut omitted) = (Vec::new(), 0);
        for pair in matching::pair_keys(&left.section_keys(), &right.section_keys()) {
            let l = pair.left.and_then(|at| left.sections.get(at as usize));
            let r = pair.right.and_then(|at| right.sections.get(at as usize));
            let (a, b) =
                (l.map(|section| left.section(section)), r.map(|section| right.section(section)));
            let Some(section) = l.or(r).filter(|_| a != b) else { continue };
            if sections.len() >= limits::SHOWN_SECTIONS_MAX {
                omitted += 1;
                continue;
            }
            let differs = |kind: &ItemKind| self.tallies.iter().any(|tally| tally.kind == *kind);
            let (has_items, renumbered) = match section.item_kind() {
                Some(kind) => (differs(&kind), !differs(&kind) && self.matching.renumbered),
                None => (false, false),
            };
            sections.push(Section {
                name: plain::escape_name(section.name().as_bytes(), limits::NAME_BYTES_MAX),
                custom: section.custom.is_some(),
                lengths: Sides { left: a, right: b }
                    .map(|bytes| bytes.map(|bytes| bytes.len() as u64)),
                renumbered,
                bytes: a
                    .zip(b)
                    .filter(|_| !has_items && !renumbered)
                    .and_then(|(a, b)| bytes::compare(a, b)),
            });
        }
        (sections, omitted)
    }
}

impl Tally {
    /// Returns the total number of parts that differ.
    pub fn count(&self) -> u64 {
        self.differ + self.only.left + self.only.right
    }
}

/// Pairs parts with the same index.
fn pair_by_index(left: usize, right: usize) -> impl Iterator<Item = IndexPair> {
    let at = |index: usize, count: usize| (index < count).then_some(index as u32);
    (0..left.max(right)).map(move |index| Sides { left: at(index, left), right: at(index, right) })
}

fn compare_segment(left: &Segment<'_>, right: &Segment<'_>) -> Vec<Detail> {
    let location = Sides::differing(left.location(), right.location()).map(Detail::Declared);
    let bytes = bytes::compare(left.bytes, right.bytes).map(Detail::Bytes);
    location.into_iter().chain(bytes).collect()
}
