//! Splits a component, so that the modules in it can be compared as modules.

use std::collections::BTreeMap;

use wasmparser::{BinaryReader, Parser};

/// The names of the kinds of sections, by their ids.
const KINDS: [&str; 12] = [
    "custom",
    "module",
    "core-instance",
    "core-type",
    "component",
    "instance",
    "alias",
    "type",
    "canon",
    "start",
    "import",
    "export",
];

/// Maximum number of sections in a component that is split.
const SECTIONS_MAX: usize = 1 << 16;

/// Returns the sections of a component by names such as `module-0`, or `None` for any other file.
pub fn sections(file: &[u8]) -> Option<BTreeMap<String, &[u8]>> {
    let mut reader = BinaryReader::new(file.get(8..).filter(|_| Parser::is_component(file))?, 0);
    let mut counts = [0; KINDS.len()];
    let mut sections = BTreeMap::new();
    while !reader.eof() && sections.len() < SECTIONS_MAX {
        let id = usize::from(reader.read_u8().ok()?);
        let name = format!("{}-{}", KINDS.get(id)?, counts[id]);
        counts[id] += 1;
        let length = reader.read_var_u32().ok()?;
        sections.insert(name, reader.read_bytes(length as usize).ok()?);
    }
    reader.eof().then_some(sections)
}
