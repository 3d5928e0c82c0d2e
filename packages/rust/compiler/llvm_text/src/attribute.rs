//! Attributes of functions, calls, parameters and results.

use std::{
    cell::RefCell,
    fmt::{self, Display},
};

use rustc_hash::FxHashMap;

use crate::{
    constant::{from_words, signed},
    ffi::{Array, Text, Unused},
    leak,
    syntax::quoted,
    types::Type,
    value::Value,
};

/// The position of attributes that apply to the result. Parameters follow, counted from 1.
pub(crate) const RESULT: usize = 0;

/// The position of attributes that apply to the whole function or call.
pub(crate) const FUNCTION: usize = u32::MAX as usize;

/// The spelling of each `AttributeKind` of rustc. `-` marks an unused number.
#[rustfmt::skip]
const SIMPLE: [&str; 51] = [
    "alwaysinline", "byval", "cold", "inlinehint", "minsize", "naked", "noalias",
    "captures(address)", "noinline", "nonnull", "noredzone", "noreturn", "nounwind", "optsize",
    "readonly", "signext", "sret", "uwtable", "zeroext", "inreg", "sanitize_thread",
    "sanitize_address", "sanitize_memory", "nonlazybind", "optnone", "-", "readnone", "-",
    "sanitize_hwaddress", "willreturn", "sspreq", "sspstrong", "ssp", "noundef", "sanitize_memtag",
    "nocf_check", "shadowcallstack", "allocsize", "allocptr", "allocalign", "safestack",
    "fn_ret_thunk_extern", "writable", "dead_on_unwind", "dead_on_return",
    "captures(address, read_provenance)", "captures(none)", "sanitize_realtime",
    "sanitize_realtime_blocking", "convergent", "nofree",
];

type Attribute = &'static &'static str;

thread_local! {
    static INTERNED: RefCell<FxHashMap<String, Attribute>> = RefCell::default();
}

pub(crate) fn intern(text: String) -> Attribute {
    INTERNED
        .with_borrow_mut(|all| *all.entry(text).or_insert_with_key(|it| leak(&*it.clone().leak())))
}

/// The attributes of a function or a call, each with its position. If a kind of attribute occurs
/// twice, LLVM uses the later one.
#[derive(Default)]
pub(crate) struct Attributes(RefCell<Vec<(usize, Attribute)>>);

impl Attributes {
    pub(crate) fn add(&self, position: usize, new: &[Attribute]) {
        self.0.borrow_mut().extend(new.iter().map(|attribute| (position, *attribute)));
    }

    /// Displays the attributes at one position, each followed by a space.
    pub(crate) fn at(&self, position: usize) -> impl Display {
        fmt::from_fn(move |f| {
            let all = self.0.borrow();
            let mut found = all.iter().filter(|(at, _)| *at == position);
            found.try_for_each(|(_, text)| f.write_str(text).and(f.write_str(" ")))
        })
    }
}

api! {
    fn LLVMRustCreateAttrNoValue(_: Unused, kind: usize) -> Attribute {
        let all: &'static [&str] = &SIMPLE;
        &all[kind]
    }

    fn LLVMCreateStringAttribute(
        _: Unused, name: Text, name_len: usize, value: Text, value_len: usize,
    ) -> Attribute {
        intern(format!("{}={}", quoted(name.get(name_len)), quoted(value.get(value_len))))
    }

    fn LLVMRustCreateAlignmentAttr(_: Unused, bytes: u64) -> Attribute {
        intern(format!("align {bytes}"))
    }

    // LLVM's parser refuses a size of 0, which its API ignores.
    fn LLVMRustCreateDereferenceableAttr(_: Unused, bytes: u64) -> Attribute {
        if bytes == 0 { &"" } else { intern(format!("dereferenceable({bytes})")) }
    }

    fn LLVMRustCreateDereferenceableOrNullAttr(_: Unused, bytes: u64) -> Attribute {
        if bytes == 0 { &"" } else { intern(format!("dereferenceable_or_null({bytes})")) }
    }

    fn LLVMRustCreateByValAttr(_: Unused, ty: Type) -> Attribute { intern(format!("byval({ty})")) }
    fn LLVMRustCreateByRefAttr(_: Unused, ty: Type) -> Attribute { intern(format!("byref({ty})")) }
    fn LLVMRustCreateStructRetAttr(_: Unused, ty: Type) -> Attribute {
        intern(format!("sret({ty})"))
    }

    fn LLVMRustCreateElementTypeAttr(_: Unused, ty: Type) -> Attribute {
        intern(format!("elementtype({ty})"))
    }

    fn LLVMRustCreateUWTableAttr(_: Unused, is_async: bool) -> Attribute {
        if is_async { &"uwtable" } else { &"uwtable(sync)" }
    }

    fn LLVMRustCreateAllocSizeAttr(_: Unused, parameter: u32) -> Attribute {
        intern(format!("allocsize({parameter})"))
    }

    fn LLVMRustCreateAllocKindAttr(_: Unused, flags: u64) -> Attribute {
        let kinds = (0..).zip(["alloc", "realloc", "free", "uninitialized", "zeroed", "aligned"]);
        let kinds: Vec<_> = kinds.filter(|(bit, _)| flags >> bit & 1 == 1).map(|it| it.1).collect();
        intern(format!("allockind(\"{}\")", kinds.join(",")))
    }

    fn LLVMRustCreateMemoryEffectsAttr(_: Unused, kind: usize) -> Attribute {
        let kinds =
            ["none", "read", "inaccessiblemem: readwrite", "read, inaccessiblemem: readwrite"];
        intern(format!("memory({})", kinds[kind]))
    }

    fn LLVMRustCreateRangeAttribute(
        _: Unused, bits: u32, start: Array<u64>, end: Array<u64>,
    ) -> Attribute {
        let [start, end] = [start, end].map(|words| signed(from_words(&words, bits), bits));
        intern(format!("range(i{bits} {start}, {end})"))
    }

    fn LLVMRustAddFunctionAttributes(
        function: Value, at: usize, new: Array<Attribute>, len: usize,
    ) {
        function.global().attributes.add(at, new.get(len))
    }

    fn LLVMRustAddCallSiteAttributes(call: Value, at: usize, new: Array<Attribute>, len: usize) {
        call.instruction().expect("calls are not folded").details().attributes.add(at, new.get(len))
    }

    // Only intrinsics for ARM have such an argument.
    fn LLVMRustGetElementTypeArgIndex(_: Value) -> i32 { -1 }
}
