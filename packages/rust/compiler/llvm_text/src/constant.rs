//! Constants. Each is converted to text when it is created.

use std::cell::RefCell;

use rustc_hash::FxHashMap;

use crate::{
    ffi::{Array, Bool, Text, Unused},
    syntax::{keyword, list, quoted},
    target::Architecture,
    types::{Shape, Type},
    value::{self, Kind, Value},
};

thread_local! {
    static CONSTANTS: RefCell<FxHashMap<(Type, &'static str), Value>> = RefCell::default();
}

fn intern(ty: Type, kind: Kind, text: &str) -> Value {
    CONSTANTS.with_borrow_mut(|constants| {
        constants.get(&(ty, text)).copied().unwrap_or_else(|| {
            let value = value::new(ty, kind, text.to_owned().leak());
            constants.insert((ty, value.text.get()), value);
            value
        })
    })
}

/// Returns a constant that is spelled as `text`.
pub(crate) fn literal(ty: Type, text: &str) -> Value {
    intern(ty, Kind::Constant, text)
}

/// Returns an integer, or a vector with that integer in every lane.
pub(crate) fn integer(ty: Type, value: u128) -> Value {
    if let Some(lanes) = ty.lanes() {
        return aggregate(ty, &vec![integer(ty.element(0), value); lanes as usize]);
    }
    let value = value & u128::MAX >> 128_u32.saturating_sub(ty.bits());
    intern(ty, Kind::Integer(value.into()), &value.to_string())
}

/// Extends the sign of an integer that is `bits` wide.
pub(crate) fn signed(value: u128, bits: u32) -> i128 {
    let unused = 128_u32.saturating_sub(bits);
    (value << unused).cast_signed() >> unused
}

/// Computes an operation or a comparison of two constant integers. rustc leaves out branches and
/// bounds checks whose conditions are constant.
pub(crate) fn fold(operation: &str, left: Value, right: Value) -> Option<u128> {
    let (a, b) = left.integer().zip(right.integer()).filter(|_| left.ty.bits() <= 128)?;
    let order = match operation.starts_with('s') {
        true => signed(a, left.ty.bits()).cmp(&signed(b, left.ty.bits())),
        false => a.cmp(&b),
    };
    Some(match operation {
        "add" => a.wrapping_add(b),
        "sub" => a.wrapping_sub(b),
        "mul" => a.wrapping_mul(b),
        "and" => a & b,
        "or" => a | b,
        "xor" => a ^ b,
        "eq" => order.is_eq().into(),
        "ne" => order.is_ne().into(),
        "ult" | "slt" => order.is_lt().into(),
        "ule" | "sle" => order.is_le().into(),
        "ugt" | "sgt" => order.is_gt().into(),
        "uge" | "sge" => order.is_ge().into(),
        _ if Architecture::current() == Architecture::Wasm32 => return None,
        _ => return fold_for_intrinsics(operation, a, b, left.ty.bits()),
    })
}

/// Computes a shift or a division. Functions such as `_mm_prefetch` pass the result to an intrinsic
/// that accepts only a constant.
fn fold_for_intrinsics(operation: &str, a: u128, b: u128, bits: u32) -> Option<u128> {
    let is_valid_shift = b < u128::from(bits);
    match operation {
        "shl" if is_valid_shift => Some(a << b),
        "lshr" if is_valid_shift => Some(a >> b),
        "ashr" if is_valid_shift => Some((signed(a, bits) >> b).cast_unsigned()),
        "udiv" => a.checked_div(b),
        "urem" => a.checked_rem(b),
        "sdiv" => signed(a, bits).checked_div(signed(b, bits)).map(i128::cast_unsigned),
        "srem" => signed(a, bits).checked_rem(signed(b, bits)).map(i128::cast_unsigned),
        _ => None,
    }
}

/// Reads an integer from its 64-bit words, least significant first.
pub(crate) fn from_words(words: &Array<u64>, bits: u32) -> u128 {
    words.get(bits.div_ceil(64) as usize).iter().rfold(0, |high, low| high << 64 | u128::from(*low))
}

fn uniform(ty: Type, text: &str) -> Value {
    match (ty.shape(), text) {
        (Shape::Integer { .. }, "zeroinitializer") => integer(ty, 0),
        _ => intern(ty, Kind::Uniform, text),
    }
}

fn aggregate(ty: Type, elements: &[Value]) -> Value {
    let (open, close) = match ty.shape() {
        Shape::Array(..) => ("[", "]"),
        Shape::Vector(..) => ("<", ">"),
        Shape::Struct { is_packed: true, .. } => ("<{", "}>"),
        _ => ("{", "}"),
    };
    let text = format!("{open}{}{close}", list(elements.iter().map(|it| it.typed())));
    intern(ty, Kind::Aggregate(elements.into()), &text)
}

fn cast(opcode: &str, value: Value, to: Type) -> Value {
    if value.ty == to {
        value
    } else {
        literal(to, &format!("{opcode} ({} to {to})", value.typed()))
    }
}

api! {
    fn LLVMConstNull(ty: Type) -> Value { uniform(ty, "zeroinitializer") }
    fn LLVMGetUndef(ty: Type) -> Value { uniform(ty, "undef") }
    fn LLVMGetPoison(ty: Type) -> Value { uniform(ty, "poison") }
    fn LLVMConstPtrToInt(value: Value, to: Type) -> Value { cast("ptrtoint", value, to) }
    fn LLVMConstIntToPtr(value: Value, to: Type) -> Value { cast("inttoptr", value, to) }
    fn LLVMConstBitCast(value: Value, to: Type) -> Value { cast("bitcast", value, to) }
    fn LLVMConstPointerCast(value: Value, to: Type) -> Value { cast("addrspacecast", value, to) }

    fn LLVMConstInt(ty: Type, value: u64, is_signed: Bool) -> Value {
        integer(ty, signed(value.into(), if is_signed.get() { 64 } else { 128 }).cast_unsigned())
    }

    fn LLVMConstIntOfArbitraryPrecision(ty: Type, len: u32, words: Array<u64>) -> Value {
        integer(ty, from_words(&words, 64 * len))
    }

    // rustc passes only numbers such as 1.0, which every float type can represent.
    fn LLVMConstReal(ty: Type, value: f64) -> Value {
        literal(ty, &format!("0x{:016X}", value.to_bits()))
    }

    fn LLVMConstStringInContext2(_: Unused, text: Text, len: usize, omits_nul: Bool) -> Value {
        let bytes = [text.get(len), if omits_nul.get() { b"" } else { b"\0" }].concat();
        let ty = Shape::Array(Type::integer(8), bytes.len() as u64).intern();
        match bytes.iter().all(|byte| *byte == 0) {
            true => uniform(ty, "zeroinitializer"),
            false => literal(ty, &format!("c{}", quoted(&bytes))),
        }
    }

    fn LLVMConstArray2(ty: Type, elements: Array<Value>, len: u64) -> Value {
        aggregate(Shape::Array(ty, len).intern(), elements.get(len as usize))
    }

    fn LLVMConstVector(elements: Array<Value>, len: u32) -> Value {
        let elements = elements.get(len as usize);
        aggregate(Shape::Vector(elements[0].ty, len).intern(), elements)
    }

    fn LLVMConstNamedStruct(ty: Type, values: Array<Value>, len: usize) -> Value {
        aggregate(ty, values.get(len))
    }

    fn LLVMConstStructInContext(
        _: Unused, values: Array<Value>, len: usize, packed: Bool,
    ) -> Value {
        let fields = values.get(len).iter().map(|value| value.ty).collect();
        aggregate(Shape::Struct { fields, is_packed: packed.get() }.intern(), values.get(len))
    }

    fn LLVMConstInBoundsGEP2(ty: Type, base: Value, indices: Array<Value>, len: usize) -> Value {
        let indices = indices.get(len);
        if indices.iter().all(|index| index.integer() == Some(0)) {
            return base;
        }
        let indices = list(indices.iter().map(|index| index.typed()));
        literal(base.ty, &format!("getelementptr inbounds ({ty}, {}, {indices})", base.typed()))
    }

    fn LLVMGetAggregateElement(value: Value, index: usize) -> Option<Value> {
        match &value.kind {
            Kind::Aggregate(elements) => elements.get(index).copied(),
            Kind::Uniform => Some(uniform(value.ty.element(index), value.text.get())),
            _ => None,
        }
    }

    fn LLVMRustConstIntGetZExtValue(value: Value, to: &mut u64) -> bool {
        value.integer().and_then(|it| it.try_into().ok()).map(|it| *to = it).is_some()
    }

    fn LLVMRustConstInt128Get(
        value: Value, is_signed: bool, high: &mut u64, low: &mut u64,
    ) -> bool {
        let Some(number) = value.integer().filter(|_| value.ty.bits() <= 128) else { return false };
        let number = signed(number, if is_signed { value.ty.bits() } else { 128 });
        *high = (number >> 64) as u64;
        *low = number as u64;
        true
    }

    // rustc only looks for casts between address spaces, and Rust code has only one.
    fn LLVMIsAConstantExpr(_: Value) -> Option<Value> { None }

    // clang checks the constraints later.
    fn LLVMRustInlineAsmVerify(_: Type, _: Text, _: usize) -> bool { true }

    fn LLVMGetInlineAsm(
        _: Type, code: Text, code_len: usize, constraints: Text, constraints_len: usize,
        has_effects: Bool, aligns_stack: Bool, is_intel: Bool, can_throw: Bool,
    ) -> Value {
        let text = format!(
            "asm {}{}{}{}{}, {}",
            keyword(has_effects.get(), "sideeffect"),
            keyword(aligns_stack.get(), "alignstack"),
            keyword(is_intel.get(), "inteldialect"),
            keyword(can_throw.get(), "unwind"),
            quoted(code.get(code_len)),
            quoted(constraints.get(constraints_len)),
        );
        literal(Type::pointer(), &text)
    }
}
