//! Shortens the first build with clang by compiling only the functions that C builds usually need.
//!
//! All other functions are replaced by traps. A guest cannot catch a trap, so a build that ends in
//! any other way has executed only original code. A build that traps is repeated with the whole
//! module. Wrong coverage data can therefore cost time, but cannot change a result.

use wasm_encoder::{CodeSection, ConstExpr, ElementSection, Elements, Module, RawSection};
use wasmparser::{ElementItems, ElementKind, ElementSectionReader, Operator, Parser, Payload};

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

    /// Replaces each function that is not kept with a trap. The module must import only functions.
    pub(super) fn reduce(self, wasm: &[u8]) -> Option<Vec<u8>> {
        let (mut module, mut code) = (Module::new(), CodeSection::new());
        let (mut imports, mut functions) = (0, 0);
        for payload in Parser::new(0).parse_all(wasm) {
            match payload.ok()? {
                Payload::CodeSectionStart { count, .. } => functions = count,
                Payload::CodeSectionEntry(body) => {
                    code.raw(if self.keeps(code.len() as usize) { body.as_bytes() } else { &TRAP });
                    if code.len() == functions {
                        module.section(&code);
                    }
                }
                Payload::ElementSection(elements) => {
                    _ = module.section(&self.table(elements, imports)?)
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

    /// Makes all table entries for replaced functions refer to the same one, because each function
    /// in a table needs additional code. A call with another signature traps, too.
    fn table(self, elements: ElementSectionReader<'_>, imports: u32) -> Option<ElementSection> {
        let mut section = ElementSection::new();
        let mut trap = None;
        for element in elements {
            let element = element.ok()?;
            let ElementKind::Active { table_index, offset_expr } = element.kind else {
                return None;
            };
            let ElementItems::Functions(items) = element.items else { return None };
            let Operator::I32Const { value } = offset_expr.get_operators_reader().read().ok()?
            else {
                return None;
            };
            let mut items: Vec<u32> = items.into_iter().collect::<Result<_, _>>().ok()?;
            for item in &mut items {
                if item.checked_sub(imports).is_some_and(|own| !self.keeps(own as usize)) {
                    *item = *trap.get_or_insert(*item);
                }
            }
            section.active(
                table_index,
                &ConstExpr::i32_const(value),
                Elements::Functions(items.into()),
            );
        }
        Some(section)
    }
}
