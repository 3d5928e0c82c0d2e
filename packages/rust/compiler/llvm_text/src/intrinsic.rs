//! Declarations of the intrinsics that rustc looks up by name.

use std::cell::RefCell;

use crate::{
    attribute,
    builder::Builder,
    constant::integer,
    ffi::{Array, Bool, Text, Unused},
    global::{self, Class},
    instruction::details,
    types::{Shape, Type},
    value::Value,
};

thread_local! {
    /// The names that have been looked up. The id of a name is its position, counted from 1.
    static NAMES: RefCell<Vec<String>> = RefCell::default();
}

/// Returns the result and the parameters of an intrinsic. `types` are its type parameters.
fn signature(name: &str, types: &[Type]) -> (Type, Vec<Type>) {
    let void = Shape::Void.intern();
    let [flag, byte, int] = [1, 8, 32].map(Type::integer);
    let [t, u] = [0, 1].map(|n| types.get(n).copied().unwrap_or(void));
    let mask = t.with_scalar(flag);
    match name.trim_start_matches("llvm.") {
        "trap" | "debugtrap" => (void, vec![]),
        "assume" => (void, vec![flag]),
        "lifetime.start" | "lifetime.end" | "va_start" | "va_end" => (void, vec![t]),
        "prefetch" => (void, vec![t, int, int, int]),
        "memcpy" | "memmove" => (void, [types, &[flag]].concat()),
        "memset" => (void, vec![t, byte, u, flag]),
        "masked.store" | "masked.scatter" => (void, vec![t, u, mask]),
        "masked.load" | "masked.gather" => (t, vec![u, mask, t]),
        "returnaddress" => (Type::pointer(), vec![int]),
        "is.constant" => (flag, vec![t]),
        "wasm.get.exception" => (Type::pointer(), vec![Shape::Token.intern()]),
        "wasm.get.ehselector" => (int, vec![Shape::Token.intern()]),
        "wasm.trunc.signed" | "wasm.trunc.unsigned" | "fptosi.sat" | "fptoui.sat" => (t, vec![u]),
        "scmp" | "ucmp" => (t, vec![u, u]),
        "ptrmask" | "powi" => (t, vec![t, u]),
        "ctlz" | "cttz" => (t, vec![t, flag]),
        "ctpop"
        | "bswap"
        | "bitreverse"
        | "threadlocal.address"
        | "sqrt"
        | "sin"
        | "cos"
        | "exp"
        | "exp2"
        | "log"
        | "log2"
        | "log10"
        | "fabs"
        | "floor"
        | "ceil"
        | "trunc"
        | "rint"
        | "round" => (t, vec![t]),
        "expect" | "sadd.sat" | "uadd.sat" | "ssub.sat" | "usub.sat" | "pow" | "minnum"
        | "maxnum" | "minimum" | "maximum" | "minimumnum" | "maximumnum" | "smin" | "smax"
        | "umin" | "umax" | "copysign" | "clmul" => (t, vec![t, t]),
        "fshl" | "fshr" | "fma" | "fmuladd" => (t, vec![t, t, t]),
        "vector.reduce.fadd" | "vector.reduce.fmul" => (t.element(0), vec![t.element(0), t]),
        other if other.starts_with("vector.reduce.") => (t.element(0), vec![t]),
        other if other.ends_with(".with.overflow") => (Type::pair(t, mask), vec![t, t]),
        _ => crate::target::unsupported(name),
    }
}

fn suffix(ty: Type) -> String {
    match ty.shape() {
        Shape::Float { bits } => format!("f{bits}"),
        Shape::Pointer { space } => format!("p{space}"),
        Shape::Vector(element, len) => format!("v{len}{}", suffix(*element)),
        _ => ty.to_string(),
    }
}

fn declare(name: &str, types: &[Type]) -> Value {
    // rustc names one intrinsic with the suffix of its pointer.
    let name = name.trim_end_matches(".p0");
    let (result, parameters) = signature(name, types);
    let ty = Shape::Function { result, parameters, is_variadic: false }.intern();
    let name = types.iter().fold(name.to_owned(), |name, ty| name + "." + &suffix(*ty));
    global::find_or_add(Class::Function, ty, &name)
}

/// Calls `memcpy`, `memmove` or `memset`. `aligns` has the alignment of each pointer.
fn bulk(
    builder: &mut Builder,
    name: &str,
    [to, from, len]: [Value; 3],
    aligns: &[u32],
    is_volatile: bool,
) -> Value {
    let function = declare(name, &[&[to.ty, from.ty][..aligns.len()], &[len.ty]].concat());
    let arguments = [to, from, len, integer(Type::integer(1), is_volatile.into())];
    let call = builder.call(function.global().content, function, &arguments);
    for (position, bytes) in (1..).zip(aligns) {
        details(call).attributes.add(position, &[attribute::intern(format!("align {bytes}"))]);
    }
    call
}

api! {
    fn LLVMLookupIntrinsicID(name: Text, len: usize) -> usize {
        NAMES.with_borrow_mut(|names| {
            names.push(name.str(len).into());
            names.len()
        })
    }

    // A crate declares the intrinsics of processors. With these answers, rustc believes that
    // declaration, and clang checks it later.
    fn LLVMIntrinsicIsOverloaded(_id: usize) -> Bool { true.into() }
    fn LLVMRustIsTargetIntrinsic(_id: usize) -> bool { false }
    fn LLVMRustUpgradeIntrinsicFunction(_: Value, _: Unused) -> bool { false }

    fn LLVMGetIntrinsicDeclaration(_: Unused, id: usize, types: Array<Type>, len: usize) -> Value {
        NAMES.with_borrow(|names| declare(&names[id - 1], types.get(len)))
    }

    fn LLVMRustBuildMemCpy(
        builder: &mut Builder, to: Value, to_align: u32, from: Value, from_align: u32, len: Value,
        is_volatile: bool,
    ) -> Value {
        bulk(builder, "llvm.memcpy", [to, from, len], &[to_align, from_align], is_volatile)
    }

    fn LLVMRustBuildMemMove(
        builder: &mut Builder, to: Value, to_align: u32, from: Value, from_align: u32, len: Value,
        is_volatile: bool,
    ) -> Value {
        bulk(builder, "llvm.memmove", [to, from, len], &[to_align, from_align], is_volatile)
    }

    fn LLVMRustBuildMemSet(
        builder: &mut Builder, to: Value, align: u32, byte: Value, len: Value, is_volatile: bool,
    ) -> Value {
        bulk(builder, "llvm.memset", [to, byte, len], &[align], is_volatile)
    }
}
