//! Rewrites a module for an engine that cannot be configured, such as that of a browser
//! (SPEC §7.10).
//!
//! * Arithmetic returns canonical NaNs.
//! * A memory or a table that cannot grow within its declared maximum traps. Returning -1 would let
//!   the guest observe the machine.
//! * The start function becomes the export [`START`], because the host must first know the memory.
//! * Features that are not part of the ABI are refused.
//!
//! No index changes. The engine validates the result, which is invalid if the original is.

use std::ops::Range;

use wasm_encoder::{BlockType as Block, Encode as _, Ieee32, Ieee64, InstructionSink};
use wasmparser::{
    BinaryReaderError, BlockType, CompositeInnerType, ElementItems, ExternalKind, FuncType,
    FunctionBody, Parser, Payload, RefType, TableInit, TypeRef, ValType, VisitOperator,
    VisitSimdOperator, WasmFeatures,
};

use crate::module::Refused;

/// The export that replaces the start function.
pub const START: &str = "assize:start";

const EXPORT_SECTION: u8 = 7;
const CODE_SECTION: u8 = 10;

type Result<T> = std::result::Result<T, Refused>;

/// The result of [`rewrite`].
#[derive(Default)]
pub struct Rewritten {
    pub wasm: Vec<u8>,
    /// `true` if the host must call [`START`] before `_start`.
    pub has_start: bool,
    /// `true` if the module exports `_call` with the type of SPEC §7.8.
    pub has_call: bool,
}

/// The declared maximum of a memory or a table.
#[derive(Clone, Copy)]
struct Maximum {
    size: u64,
    is_64: bool,
}

/// The declarations that precede the code.
#[derive(Default)]
struct Declarations {
    types: Vec<FuncType>,
    /// The type index of each function.
    functions: Vec<u32>,
    imports: usize,
    memories: Vec<Maximum>,
    tables: Vec<Maximum>,
    start: Option<u32>,
}

impl From<BinaryReaderError> for Refused {
    fn from(error: BinaryReaderError) -> Self {
        Self::Invalid(error.to_string())
    }
}

fn unsupported() -> Refused {
    Refused::Invalid("it uses a feature that is not part of the ABI".into())
}

fn unknown_index() -> Refused {
    Refused::Invalid("an index is out of bounds".into())
}

/// Returns a parser that refuses the encodings of later proposals, which a browser might accept.
fn parser() -> Parser {
    let mut parser = Parser::new(0);
    // Legacy exceptions have an error of their own.
    parser.set_features(WasmFeatures::WASM3 | WasmFeatures::LEGACY_EXCEPTIONS);
    parser
}

/// Returns the bytes at a range that the parser has reported.
fn slice(wasm: &[u8], range: Range<u64>) -> Result<&[u8]> {
    let index = |offset: u64| usize::try_from(offset).map_err(|_| unknown_index());
    wasm.get(index(range.start)?..index(range.end)?).ok_or_else(unknown_index)
}

fn is_supported(ty: ValType) -> bool {
    let references = [RefType::FUNCREF, RefType::EXTERNREF, RefType::EXNREF, RefType::NULLEXNREF];
    ty.as_reference_type().is_none_or(|ty| references.contains(&ty))
}

fn require(is_supported: bool) -> Result<()> {
    is_supported.ok_or_else(unsupported)
}

/// Returns `true` if a browser's message proves that a rewritten module would trap on every engine.
pub fn is_own_trap(message: &str) -> bool {
    let message = message.to_ascii_lowercase();
    ["unreachable", "out of bounds", "by zero", "null", "signature", "uncaught exception"]
        .iter()
        .any(|kind| message.contains(kind))
        && !message.contains("error:")
}

/// Rewrites a module that has passed [`crate::module::check`]. Custom sections are removed.
pub fn rewrite(wasm: &[u8]) -> Result<Rewritten> {
    let mut declared = Declarations::default();
    for payload in parser().parse_all(wasm) {
        match payload? {
            Payload::CodeSectionStart { .. } => break,
            payload => declared.add(payload)?,
        }
    }
    let mut result = Rewritten { has_start: declared.start.is_some(), ..Rewritten::default() };
    let to = &mut result.wasm;
    to.reserve(wasm.len() + wasm.len() / 16);
    let mut function = declared.imports as u32;
    // The position of the code section's length, and the section's end in the original.
    let mut length_at = 0;
    let mut code_end = 0;
    for payload in parser().parse_all(wasm) {
        match payload? {
            Payload::Version { range, .. } => to.extend(slice(wasm, range)?),
            Payload::ExportSection(exports) => {
                let mut section = Vec::new();
                exports.count().saturating_add(result.has_start.into()).encode(&mut section);
                section.extend(slice(wasm, exports.original_position()..exports.range().end)?);
                if let Some(start) = declared.start {
                    START.encode(&mut section);
                    section.push(0);
                    start.encode(&mut section);
                }
                to.push(EXPORT_SECTION);
                section.encode(to);
                for export in exports {
                    let export = export?;
                    if export.kind != ExternalKind::Func {
                        continue;
                    }
                    let ty = declared.type_of(export.index)?;
                    let has = |types: &[ValType]| ty.params() == types && ty.results() == types;
                    result.has_call |= export.name == "_call" && has(&[ValType::I64]);
                    if export.name == "_start" && !has(&[]) {
                        return Err(Refused::Export { name: "_start".into() });
                    }
                }
            }
            Payload::StartSection { func, .. } => {
                let ty = declared.type_of(func)?;
                if !ty.params().is_empty() || !ty.results().is_empty() {
                    return Err(Refused::Invalid("invalid start function type".into()));
                }
            }
            Payload::CodeSectionStart { count, unchecked_range, .. } if count > 0 => {
                to.push(CODE_SECTION);
                (length_at, code_end) = (to.len(), unchecked_range.end);
                to.extend([0; LENGTH_BYTES]);
                count.encode(to);
            }
            Payload::CodeSectionEntry(body) => {
                declared.rewrite(function, &body, wasm)?.encode(to);
                function += 1;
                if body.range().end == code_end {
                    write_length(&mut to[length_at..]);
                }
            }
            Payload::CustomSection(_) => {}
            other => {
                if let Some((id, range)) = other.as_section() {
                    to.push(id);
                    slice(wasm, range)?.encode(to);
                }
            }
        }
    }
    Ok(result)
}

/// The width of the code section's length, which is written after the section's content.
const LENGTH_BYTES: usize = 5;

/// Fills the start of `section` with the length of the rest, as a LEB128 number with a fixed width.
fn write_length(section: &mut [u8]) {
    let (field, content) = section.split_at_mut(LENGTH_BYTES);
    for (n, byte) in field.iter_mut().enumerate() {
        let continuation = if n < LENGTH_BYTES - 1 { 0x80 } else { 0 };
        *byte = (content.len() >> (7 * n)) as u8 & 0x7f | continuation;
    }
}

impl Declarations {
    fn add(&mut self, payload: Payload<'_>) -> Result<()> {
        match payload {
            Payload::TypeSection(groups) => {
                for group in groups {
                    let group = group?;
                    require(!group.is_explicit_rec_group())?;
                    for ty in group.into_types() {
                        require(ty.is_final && ty.supertype_idxs.is_empty())?;
                        let CompositeInnerType::Func(ty) = ty.composite_type.inner else {
                            return Err(unsupported());
                        };
                        require(
                            ty.params()
                                .iter()
                                .chain(ty.results())
                                .all(|value_type| is_supported(*value_type)),
                        )?;
                        self.types.push(ty);
                    }
                }
            }
            Payload::ImportSection(imports) => {
                for import in imports.into_imports() {
                    let TypeRef::Func(ty) = import?.ty else { return Err(unsupported()) };
                    self.functions.push(ty);
                    self.imports += 1;
                }
            }
            Payload::FunctionSection(types) => {
                types.into_iter().try_for_each(|ty| ty.map(|ty| self.functions.push(ty)))?;
            }
            Payload::TableSection(tables) => {
                for table in tables {
                    let wasmparser::Table { ty, init } = table?;
                    require(
                        is_supported(ty.element_type.into()) && matches!(init, TableInit::RefNull),
                    )?;
                    let all = if ty.table64 { u64::MAX } else { u32::MAX.into() };
                    self.tables
                        .push(Maximum { size: ty.maximum.unwrap_or(all), is_64: ty.table64 });
                }
            }
            Payload::MemorySection(memories) => {
                for ty in memories {
                    let ty = ty?;
                    require(ty.page_size_log2.is_none())?;
                    let all = if ty.memory64 { 1 << 48 } else { 1 << 16 };
                    self.memories
                        .push(Maximum { size: ty.maximum.unwrap_or(all), is_64: ty.memory64 });
                }
            }
            Payload::GlobalSection(globals) => {
                for global in globals {
                    require(is_supported(global?.ty.content_type))?;
                }
            }
            Payload::ElementSection(elements) => {
                for element in elements {
                    if let ElementItems::Expressions(ty, _) = element?.items {
                        require(is_supported(ty.into()))?;
                    }
                }
            }
            Payload::StartSection { func, .. } => self.start = Some(func),
            _ => {}
        }
        Ok(())
    }

    fn type_of(&self, function: u32) -> Result<&FuncType> {
        let ty = self.functions.get(function as usize).and_then(|ty| self.types.get(*ty as usize));
        ty.ok_or_else(unknown_index)
    }

    /// Returns the new body of a function.
    fn rewrite(&self, function: u32, body: &FunctionBody<'_>, wasm: &[u8]) -> Result<Vec<u8>> {
        let mut groups = body.get_locals_reader()?;
        let (count, begin) = (groups.get_count(), groups.original_position());
        let mut locals =
            Locals { declared: self.type_of(function)?.params().len() as u32, added: Vec::new() };
        for _ in 0..count {
            let (count, ty) = groups.read()?;
            require(is_supported(ty))?;
            locals.declared = locals.declared.saturating_add(count);
        }
        let mut copied = groups.original_position();
        let groups = slice(wasm, begin..copied)?;
        let mut code = Vec::new();
        let mut operators = body.get_operators_reader()?;
        while !operators.eof() {
            let at = operators.original_position();
            let kind = operators.visit_operator(&mut Classifier)?;
            let end = operators.original_position();
            let (maximum, index, is_table) = match kind {
                Kind::Other => continue,
                Kind::Local(index) if index < locals.declared => continue,
                // An added local must not make this instruction valid.
                Kind::Local(_) => return Err(unknown_index()),
                Kind::Unsupported => return Err(unsupported()),
                Kind::RelaxedSimd => return Err(Refused::RelaxedSimd),
                Kind::LegacyException => return Err(Refused::LegacyExceptions),
                Kind::Float(float) => {
                    code.extend(slice(wasm, copied..end)?);
                    copied = end;
                    canonicalize(&mut InstructionSink::new(&mut code), float, &mut locals);
                    continue;
                }
                Kind::MemoryGrow(index) => (self.memories.get(index as usize), index, false),
                Kind::TableGrow(index) => (self.tables.get(index as usize), index, true),
            };
            code.extend(slice(wasm, copied..at)?);
            copied = end;
            let maximum = *maximum.ok_or_else(unknown_index)?;
            grow(&mut InstructionSink::new(&mut code), index, is_table, maximum, &mut locals);
        }
        let mut head = Vec::new();
        count.saturating_add(locals.added.len() as u32).encode(&mut head);
        head.extend(groups);
        for (ty, _) in &locals.added {
            head.push(1);
            ty.encode(&mut head);
        }
        Ok([&head, &code, slice(wasm, copied..body.range().end)?].concat())
    }
}

struct Locals {
    declared: u32,
    added: Vec<(wasm_encoder::ValType, u8)>,
}

impl Locals {
    /// Returns the index of the `n`th added local of a type.
    fn get(&mut self, ty: wasm_encoder::ValType, n: u8) -> u32 {
        let at = self.added.iter().position(|local| *local == (ty, n)).unwrap_or_else(|| {
            self.added.push((ty, n));
            self.added.len() - 1
        });
        self.declared.saturating_add(at as u32)
    }
}

/// Replaces `x` by `select(x, canonical NaN, x == x)`, in each lane.
fn canonicalize(code: &mut InstructionSink<'_>, float: Float, locals: &mut Locals) {
    use wasm_encoder::ValType::{F32, F64, V128};
    const SINGLE: u32 = 0x7fc0_0000;
    const DOUBLE: u64 = 0x7ff8 << 48;
    let x = locals.get(
        match float {
            Float::F32 => F32,
            Float::F64 => F64,
            Float::F32x4 | Float::F64x2 => V128,
        },
        0,
    );
    code.local_tee(x);
    match float {
        Float::F32 => code.f32_const(Ieee32::new(SINGLE)),
        Float::F64 => code.f64_const(Ieee64::new(DOUBLE)),
        Float::F32x4 => code.v128_const(i128::from(SINGLE) * 0x1_0000_0001_0000_0001_0000_0001),
        Float::F64x2 => code.v128_const(i128::from(DOUBLE) * (1 << 64 | 1)),
    };
    code.local_get(x).local_get(x);
    match float {
        Float::F32 => code.f32_eq().select(),
        Float::F64 => code.f64_eq().select(),
        Float::F32x4 => code.f32x4_eq().v128_bitselect(),
        Float::F64x2 => code.f64x2_eq().v128_bitselect(),
    };
}

/// Grows a memory or a table. Traps if that fails although `delta <= maximum - size`.
fn grow(
    code: &mut InstructionSink<'_>,
    index: u32,
    is_table: bool,
    maximum: Maximum,
    locals: &mut Locals,
) {
    let ty = if maximum.is_64 { wasm_encoder::ValType::I64 } else { wasm_encoder::ValType::I32 };
    let (delta, result) = (locals.get(ty, 0), locals.get(ty, 1));
    let widen = |code: &mut InstructionSink<'_>| {
        if !maximum.is_64 {
            code.i64_extend_i32_u();
        }
    };
    code.local_tee(delta);
    if is_table { code.table_grow(index) } else { code.memory_grow(index) }.local_tee(result);
    if maximum.is_64 {
        code.i64_const(-1).i64_eq()
    } else {
        code.i32_const(-1).i32_eq()
    };
    widen(code.if_(Block::Empty).local_get(delta));
    code.i64_const(maximum.size as i64);
    widen(if is_table { code.table_size(index) } else { code.memory_size(index) });
    code.i64_sub().i64_le_u().if_(Block::Empty);
    // An overflow is not among the traps of `is_own_trap`.
    code.i32_const(i32::MIN).i32_const(-1).i32_div_s().br_if(0).unreachable();
    code.end().end().local_get(result);
}

/// The type of a result that can be any NaN.
#[derive(Clone, Copy)]
enum Float {
    F32,
    F64,
    F32x4,
    F64x2,
}

/// The treatment that an instruction needs.
enum Kind {
    Other,
    Local(u32),
    Float(Float),
    MemoryGrow(u32),
    TableGrow(u32),
    RelaxedSimd,
    LegacyException,
    Unsupported,
}

impl Kind {
    /// Classifies an instruction by its proposal and its name in `wasmparser`.
    const fn from_name(proposal: &str, name: &str) -> Self {
        match proposal.as_bytes() {
            b"mvp" | b"sign_extension" | b"saturating_float_to_int" | b"bulk_memory" | b"simd" => {}
            b"reference_types" | b"tail_call" | b"threads" | b"exceptions" => {}
            b"relaxed_simd" => return Self::RelaxedSimd,
            b"legacy_exceptions" => return Self::LegacyException,
            _ => return Self::Unsupported,
        }
        let (float, operation) = match name.as_bytes() {
            [b'F', b'3', b'2', b'x', b'4', rest @ ..] => (Float::F32x4, rest),
            [b'F', b'6', b'4', b'x', b'2', rest @ ..] => (Float::F64x2, rest),
            [b'F', b'3', b'2', rest @ ..] => (Float::F32, rest),
            [b'F', b'6', b'4', rest @ ..] => (Float::F64, rest),
            _ => return Self::Other,
        };
        match operation {
            b"Add" | b"Sub" | b"Mul" | b"Div" | b"Sqrt" | b"Min" | b"Max" => Self::Float(float),
            b"Ceil" | b"Floor" | b"Trunc" | b"Nearest" => Self::Float(float),
            b"DemoteF64" | b"DemoteF64x2Zero" | b"PromoteF32" | b"PromoteLowF32x4" => {
                Self::Float(float)
            }
            _ => Self::Other,
        }
    }

    fn from_type(ty: BlockType) -> Self {
        match ty {
            BlockType::Type(ty) if !is_supported(ty) => Self::Unsupported,
            _ => Self::Other,
        }
    }
}

macro_rules! kind {
    ($proposal:ident LocalGet $index:ident) => { Kind::Local($index) };
    ($proposal:ident LocalSet $index:ident) => { Kind::Local($index) };
    ($proposal:ident LocalTee $index:ident) => { Kind::Local($index) };
    ($proposal:ident MemoryGrow $index:ident) => { Kind::MemoryGrow($index) };
    ($proposal:ident TableGrow $index:ident) => { Kind::TableGrow($index) };
    ($proposal:ident Block $ty:ident) => { Kind::from_type($ty) };
    ($proposal:ident Loop $ty:ident) => { Kind::from_type($ty) };
    ($proposal:ident If $ty:ident) => { Kind::from_type($ty) };
    ($proposal:ident TryTable $table:ident) => { Kind::from_type($table.ty) };
    ($proposal:ident TypedSelect $ty:ident) => { Kind::from_type(BlockType::Type($ty)) };
    ($proposal:ident RefNull $ty:ident) => {
        RefType::new(true, $ty).map_or(Kind::Unsupported, |ty| Kind::from_type(BlockType::Type(ty.into())))
    };
    ($proposal:ident $name:ident $($argument:ident)*) => {{
        let _ = ($($argument,)*);
        const { Kind::from_name(stringify!($proposal), stringify!($name)) }
    }};
}

/// Refuses an alignment that is too large, because later proposals put flags into its upper bits.
/// For example, a browser might read `1 << 4` as the sign that a memory ordering follows.
macro_rules! check_alignment {
    (memarg $access:ident) => {
        if $access.align > $access.max_align {
            return Kind::Unsupported;
        }
    };
    ($other:ident $argument:ident) => {};
}

macro_rules! visit {
    ($(@$proposal:ident $name:ident $({ $($argument:ident: $type:ty),* })? => $visit:ident ($($arity:tt)*))*) => {$(
        fn $visit(&mut self $($(, $argument: $type)*)?) -> Kind {
            $($(check_alignment!($argument $argument);)*)?
            kind!($proposal $name $($($argument)*)?)
        }
    )*};
}

struct Classifier;

impl<'a> VisitOperator<'a> for Classifier {
    type Output = Kind;

    fn simd_visitor(&mut self) -> Option<&mut dyn VisitSimdOperator<'a, Output = Kind>> {
        Some(self)
    }

    wasmparser::for_each_visit_operator!(visit);
}

impl VisitSimdOperator<'_> for Classifier {
    wasmparser::for_each_visit_simd_operator!(visit);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use wasmparser::{Validator, WasmFeatures};

    use super::*;

    const EVERYTHING: &str = r#"(module
        (import "wasi_snapshot_preview1" "sched_yield" (func (result i32)))
        (memory (export "memory") 1 2) (memory $wide i64 1) (table $table 1 funcref)
        (func $init (local i32) (local.set 0 (memory.grow (i32.const 1))))
        (start $init)
        (func (export "_call") (param i64) (result i64) (memory.grow $wide (local.get 0)))
        (func (export "_start") (local f32 v128)
          (drop (table.grow $table (ref.null func) (i32.const 1)))
          (drop (f64.sqrt (f64.promote_f32 (f32.add (local.get 0) (local.get 0)))))
          (drop (f64x2.neg (f32x4.div (local.get 1) (local.get 1))))))"#;

    #[test]
    fn error_of_the_engine_is_no_own_trap() {
        assert!(is_own_trap("indirect call signature mismatch"));
        assert!(!is_own_trap("LinkError: imported function 'a.b' signature mismatch"));
    }

    fn is_valid(wasm: &[u8], features: WasmFeatures) -> bool {
        Validator::new_with_features(features).validate_all(wasm).is_ok()
    }

    #[test]
    fn result_is_valid() {
        let rewritten = rewrite(&wat::parse_str(EVERYTHING).unwrap()).unwrap();
        assert!(rewritten.has_start && rewritten.has_call);
        Validator::new().validate_all(&rewritten.wasm).unwrap();
    }

    #[test]
    fn other_features_are_refused() {
        for field in [
            "(type (struct))",
            "(type (sub (func)))",
            "(rec (type (func)) (type (func)))",
            "(func (param anyref))",
            "(type $f (func)) (func (local (ref null $f)))",
            "(global i31ref (ref.null i31))",
            "(table 1 eqref)",
            "(func (drop (ref.i31 (i32.const 0))))",
            "(func (drop (ref.null any)))",
            "(func (drop (block (result anyref) unreachable)))",
            "(func (drop (ref.as_non_null (ref.null func))))",
            "(func (param v128) (drop (i8x16.relaxed_swizzle (local.get 0) (local.get 0))))",
            "(func try catch_all end)",
            "(func (export \"_start\") (param i32))",
        ] {
            let wasm = wat::parse_str(format!("(module {field})")).unwrap();
            assert!(is_valid(&wasm, WasmFeatures::all()), "{field}");
            assert!(rewrite(&wasm).is_err(), "{field}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(20_000))]

        #[test]
        fn validity_is_preserved(at: prop::sample::Index, byte: u8) {
            let mut wasm = wat::parse_str(EVERYTHING).unwrap();
            // The module ends with a custom section.
            let end = wasm.windows(5).position(|bytes| bytes == b"\x04name").unwrap() - 2;
            wasm.truncate(end);
            wasm[8 + at.index(end - 8)] = byte;
            if let Ok(rewritten) = rewrite(&wasm) {
                let features = WasmFeatures::WASM3;
                prop_assert_eq!(is_valid(&rewritten.wasm, features), is_valid(&wasm, features));
            }
        }
    }
}
