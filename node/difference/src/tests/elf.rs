//! Tests for the comparison of native executables.

use object::{
    Architecture, BinaryFormat, Endianness, SymbolFlags, SymbolKind, SymbolScope,
    write::{Object, StandardSection, Symbol, SymbolSection},
};

use super::{difference, file};

/// Creates an ELF file. Each function has all names in its list, so an empty list strips it.
fn elf(functions: &[(&[&str], &[u8])]) -> Vec<u8> {
    let mut object = Object::new(BinaryFormat::Elf, Architecture::X86_64, Endianness::Little);
    let text = object.section_id(StandardSection::Text);
    for (names, code) in functions {
        let value = object.append_section_data(text, code, 1);
        for name in *names {
            object.add_symbol(Symbol {
                name: name.as_bytes().into(),
                value,
                size: code.len() as u64,
                kind: SymbolKind::Text,
                scope: SymbolScope::Compilation,
                weak: false,
                section: SymbolSection::Section(text),
                flags: SymbolFlags::None,
            });
        }
    }
    object.write().unwrap()
}

fn headings(left: &[u8], right: &[u8]) -> Vec<String> {
    let rows = difference(&file(left), &file(right)).rows();
    rows.into_iter().filter(|row| row.depth == 1).map(|row| row.text).collect()
}

#[test]
fn changed_function_is_named_as_in_its_source() {
    let build = |code| elf(&[(&["main"], b"same"), (&["_RNvNtCs1234_2rg6search4walk"], code)]);
    assert_eq!(
        headings(&build(b"good"), &build(b"evil")),
        ["function rg::search::walk", "section .text"]
    );
}

#[test]
fn resized_function_precedes_many_moved_callers() {
    let build = |caller: &[u8], login: &[u8]| {
        elf(&[vec![(&["caller"][..], caller); 30], vec![(&["login"][..], login)]].concat())
    };
    let shown = headings(&build(b"call 1", b"check"), &build(b"call 2", b"back door"));
    assert_eq!(shown[..2], ["function login", "function caller"]);
    assert!(shown.last().unwrap().starts_with("… and 21 more functions"), "{shown:?}");
}

#[test]
fn stripped_executable_shows_its_sections() {
    assert_eq!(headings(&elf(&[(&[], b"good")]), &elf(&[(&[], b"evil")])), ["section .text"]);
}

#[test]
fn hostile_name_is_escaped() {
    let shown = headings(&elf(&[(&["a"], b"1")]), &elf(&[(&["a"], b"1"), (&["\x1b[2J\n"], b"2")]));
    assert!(shown[0].contains("[2J") && !shown[0].contains(['\x1b', '\n']), "{shown:?}");
}

#[test]
fn overlapping_functions_are_shown_as_bytes() {
    let build = |byte| elf(&[(&["alias"; 100], &[byte; 10_000])]);
    assert!(headings(&build(1), &build(2))[0].contains("they overlap"));
}

#[test]
fn any_damage_is_a_difference() {
    let whole = elf(&[(&["main"], b"code")]);
    for position in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[position] ^= 0xff;
        assert!(!headings(&whole, &damaged).is_empty(), "{position}");
        assert!(!headings(&whole, &whole[..position]).is_empty(), "{position}");
    }
}
