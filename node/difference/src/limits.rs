//! Limits on the time and memory that a comparison takes, and on the size of its result.
//!
//! The compared files come from untrusted builders, which may try to make the comparison fail.
//! Anything that exceeds a limit is only counted, or is shown as bytes.

/// Maximum number of reported differences, counting both directory entries and members of `ar`
/// archives.
pub(super) const ENTRIES_MAX: usize = 1000;

/// Maximum number of files whose contents are compared. For the remaining files, only the lengths
/// are reported.
pub(super) const COMPARED_FILES_MAX: usize = 32;

/// Maximum nesting depth of archives. A typical case is an object file in a static library in an
/// archive.
pub(super) const DEPTH_MAX: usize = 4;

/// Maximum size of a nested archive, in bytes. An archive's in-memory index can be up to a third as
/// large as the archive.
pub(super) const NESTED_BYTES_MAX: usize = 128 << 20;

/// Maximum length of a displayed path, in bytes.
pub(super) const PATH_BYTES_MAX: usize = 1024;

/// Maximum length of any other displayed name, in bytes.
pub(super) const NAME_BYTES_MAX: usize = 256;

/// Maximum number of lines compared on each side, excluding common leading and trailing lines.
/// Comparing this many lines takes a second at worst.
pub(super) const COMPARED_LINES_MAX: usize = 100_000;

/// Maximum number of changed lines shown for a text file.
pub(super) const SHOWN_LINES_MAX: usize = 200;

/// Maximum length of a displayed line, in bytes.
pub(super) const LINE_BYTES_MAX: usize = 240;

/// Number of unchanged lines shown before and after a change.
pub(super) const CONTEXT_LINES: usize = 3;

/// Number of bytes shown around the first difference: four rows of 16 bytes.
pub(super) const WINDOW_BYTES: usize = 64;

/// Maximum number of members in an `ar` archive.
pub(super) const MEMBERS_MAX: usize = 1 << 16;

/// Maximum number of sections in a module.
pub(super) const SECTIONS_MAX: usize = 1 << 14;

/// Maximum number of functions in a module. WebAssembly engines have the same limit.
pub(super) const FUNCTIONS_MAX: usize = 1_000_000;

/// Maximum number of imports in a module. The same limit applies to its exports, globals, types and
/// segments.
///
/// With this limit, a comparison stays within the 512 MiB that [`super::compare`] documents, even
/// if the modules have a million functions and the archives have the maximum number of entries.
/// This bound was calculated, not measured.
pub(super) const ITEMS_MAX: usize = 1 << 16;

/// Maximum size of a module, in bytes. While an expression is being read, each open block takes one
/// byte of memory. A block is at least two bytes long, so this overhead can reach half the module's
/// size.
pub(super) const MODULE_BYTES_MAX: usize = 512 << 20;

/// Maximum size of a section, in bytes. This limit does not apply to code, data and custom
/// sections.
pub(super) const SECTION_BYTES_MAX: usize = 64 << 20;

/// Maximum size of a type section, in bytes. While a type is being read, it can take up twenty
/// times its encoded size.
pub(super) const TYPES_BYTES_MAX: usize = 4 << 20;

/// Maximum size of a function, in bytes. WebAssembly engines have the same limit.
pub(super) const FUNCTION_BYTES_MAX: usize = 7_654_321;

/// Maximum number of differing sections that are reported for a module.
pub(super) const SHOWN_SECTIONS_MAX: usize = 100;

/// Maximum number of differing parts of each kind that are reported for a module.
pub(super) const SHOWN_ITEMS_MAX: usize = 50;

/// Maximum number of differing functions, and of sections, that are reported for an executable.
pub(super) const SHOWN_NATIVE_PARTS_MAX: usize = 10;

/// Maximum total size of an executable's functions, sections and names, as a multiple of its own
/// size. A hostile file could otherwise have a million functions that each cover all of it.
pub(super) const OVERLAP_MAX: usize = 8;

/// Maximum length of a symbol that is turned back into a Rust path, in bytes.
pub(super) const SYMBOL_BYTES_MAX: usize = 4096;

/// Maximum number of functions that are disassembled around their first difference.
pub(super) const DISASSEMBLED_FUNCTIONS_MAX: usize = 3;

/// Number of instructions shown before the first one that differs.
pub(super) const INSTRUCTIONS_BEFORE: usize = 5;

/// Number of instructions shown, starting with the first one that differs.
pub(super) const INSTRUCTIONS_AFTER: usize = 8;

/// Maximum length of a displayed instruction, in bytes.
pub(super) const INSTRUCTION_BYTES_MAX: usize = 160;
