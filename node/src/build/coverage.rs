//! Shortens the first build with clang by compiling only the functions that C builds usually need.
//!
//! All other functions are replaced by traps. A guest cannot catch a trap, so a build that ends in
//! any other way has executed only original code. A build that traps is repeated with the whole
//! module. Wrong coverage data can therefore cost time, but cannot change a result.

use std::collections::BTreeMap;

use wasm_encoder::{
    CodeSection, ConstExpr, ElementSection, Elements, Encode as _, ExportKind, ExportSection,
    FunctionSection, Module, RawSection,
};
use wasmparser::{
    ElementItems, ElementKind, ElementSectionReader, ExportSectionReader, ExternalKind,
    FunctionBody, Operator, Parser, Payload,
};

/// The hash of `llvm.core.wasm` in `packages/clang.libsonnet`.
const CLANG: &str = "16b80ffe6ea4f9287eb231a054ee90c540d70665af269fe4c09283fc8a15603c";

/// A function body without locals: `unreachable`, `end`.
const TRAP: [u8; 3] = [0, 0, 0x0b];

/// One bit for each function that a module defines. It is set if the function is likely to run.
#[derive(Clone, Copy)]
pub(super) struct Coverage(&'static [u8]);

impl Coverage {
    /// Returns the coverage of a module. `tests/make_clang_coverage.py` records it.
    pub(super) fn of(module: &blake3::Hash) -> Option<Self> {
        (module.to_hex().as_str() == CLANG).then_some(Self(include_bytes!("clang.coverage")))
    }

    /// Returns the name under which the result of [`Coverage::reduce`] is cached.
    pub(super) fn id(self, module: &blake3::Hash) -> blake3::Hash {
        blake3::keyed_hash(module.as_bytes(), self.0)
    }

    fn keeps(self, function: usize) -> bool {
        self.0.get(function / 8).is_some_and(|bits| bits >> (function % 8) & 1 == 1)
    }

    /// Replaces all other functions with one trapping function per type. Only modules like clang
    /// are supported: they import only functions, and have no start function, tail calls or global references.
    pub(super) fn reduce(self, wasm: &[u8]) -> Option<Vec<u8>> {
        let (mut module, mut code) = (Module::new(), CodeSection::new());
        // The new index of each function, including the imported ones.
        let mut indices = Vec::new();
        let (mut imports, mut bodies) = (0, 0);
        for payload in Parser::new(0).parse_all(wasm) {
            match payload.ok()? {
                Payload::FunctionSection(types) => {
                    let (mut functions, mut traps) = (FunctionSection::new(), BTreeMap::new());
                    indices.extend(0..imports);
                    for (n, ty) in types.into_iter().enumerate() {
                        let ty = ty.ok()?;
                        let mut add = || imports + functions.function(ty).len() - 1;
                        indices.push(if self.keeps(n) {
                            add()
                        } else {
                            *traps.entry(ty).or_insert_with(add)
                        });
                    }
                    module.section(&functions);
                }
                Payload::ExportSection(all) => _ = module.section(&exports(all, &indices)?),
                Payload::ElementSection(all) => _ = module.section(&elements(all, &indices)?),
                Payload::CodeSectionStart { .. } => {}
                Payload::CodeSectionEntry(body) => {
                    if self.keeps(bodies) {
                        code.raw(&calls(&body, wasm, &indices)?);
                    } else if indices[imports as usize + bodies] == imports + code.len() {
                        code.raw(&TRAP);
                    }
                    bodies += 1;
                    if imports as usize + bodies == indices.len() {
                        module.section(&code);
                    }
                }
                other => {
                    if let Payload::ImportSection(section) = &other {
                        imports = section.count();
                    }
                    if let Some((id, range)) = other.as_section() {
                        module.section(&RawSection { id, data: &wasm[range] });
                    }
                }
            }
        }
        Some(module.finish())
    }
}

/// Copies a function body, with new indices in its calls.
fn calls(body: &FunctionBody<'_>, wasm: &[u8], indices: &[u32]) -> Option<Vec<u8>> {
    let (mut new, mut copied) = (Vec::new(), body.range().start);
    let mut operators = body.get_operators_reader().ok()?;
    while !operators.eof() {
        let (operator, opcode) = operators.read_with_offset().ok()?;
        if let Operator::Call { function_index } | Operator::RefFunc { function_index } = operator {
            new.extend_from_slice(&wasm[copied..=opcode]);
            indices[function_index as usize].encode(&mut new);
            copied = operators.original_position();
        }
    }
    new.extend_from_slice(&wasm[copied..body.range().end]);
    Some(new)
}

fn exports(all: ExportSectionReader<'_>, indices: &[u32]) -> Option<ExportSection> {
    let mut section = ExportSection::new();
    for export in all {
        let wasmparser::Export { name, kind, index } = export.ok()?;
        match kind {
            ExternalKind::Func => section.export(name, ExportKind::Func, indices[index as usize]),
            ExternalKind::Memory => section.export(name, ExportKind::Memory, index),
            _ => return None,
        };
    }
    Some(section)
}

fn elements(all: ElementSectionReader<'_>, indices: &[u32]) -> Option<ElementSection> {
    let mut section = ElementSection::new();
    for element in all {
        let element = element.ok()?;
        let ElementKind::Active { table_index, offset_expr } = element.kind else { return None };
        let ElementItems::Functions(items) = element.items else { return None };
        let Operator::I32Const { value } = offset_expr.get_operators_reader().read().ok()? else {
            return None;
        };
        let items = items.into_iter().map(|item| Some(indices[item.ok()? as usize]));
        let items = Elements::Functions(items.collect::<Option<_>>()?);
        section.active(table_index, &ConstExpr::i32_const(value), items);
    }
    Some(section)
}
