//! Metadata nodes, and their attachment to instructions, globals and the module.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    fmt::{self, Display},
    io, ptr,
};

use rustc_hash::FxHashMap;

use crate::{
    ffi::{Array, Text, Unused},
    leak,
    syntax::{list, quoted},
    types::Shape,
    value::{self, Kind, Value},
};

pub(crate) type Metadata = &'static Node;

pub(crate) struct Node {
    /// `None` for strings and constants, which are written where they are used.
    number: Option<usize>,
    pub(crate) text: Cell<&'static str>,
}

/// The kind of an attachment with debug information.
pub(crate) const DEBUG: usize = 0;

/// The kinds of attachments whose numbers are fixed, in order.
const FIXED_KINDS: &str = "dbg tbaa prof fpmath range tbaa.struct invariant.load alias.scope \
    noalias nontemporal llvm.mem.parallel_loop_access nonnull dereferenceable \
    dereferenceable_or_null make.implicit unpredictable invariant.group align llvm.loop type \
    section_prefix absolute_symbol associated callees irr_loop llvm.access.group callback \
    llvm.preserve.access.index vcall_visibility noundef annotation nosanitize func_sanitize \
    exclude memprof callsite kcfi_type";

thread_local! {
    static NUMBERED: RefCell<Vec<Metadata>> = RefCell::default();
    static INTERNED: RefCell<FxHashMap<&'static str, Metadata>> = RefCell::default();
    static NAMED: RefCell<BTreeMap<String, Vec<Metadata>>> = RefCell::default();
    static KINDS: RefCell<Vec<&'static str>> = RefCell::new(FIXED_KINDS.split(' ').collect());
}

/// Creates a node that is not shared, so that its text can be changed.
pub(crate) fn unique(text: &str) -> Metadata {
    NUMBERED.with_borrow_mut(|nodes| {
        let node =
            leak(Node { number: Some(nodes.len()), text: Cell::new(text.to_owned().leak()) });
        nodes.push(node);
        node
    })
}

fn intern(text: &str, create: fn(&str) -> Metadata) -> Metadata {
    INTERNED.with_borrow_mut(|interned| {
        interned.get(text).copied().unwrap_or_else(|| {
            let node = create(text);
            interned.insert(node.text.get(), node);
            node
        })
    })
}

pub(crate) fn node(text: &str) -> Metadata {
    intern(text, unique)
}

pub(crate) fn inline(text: &str) -> Metadata {
    intern(text, |text| leak(Node { number: None, text: Cell::new(text.to_owned().leak()) }))
}

pub(crate) fn tuple(elements: &[Option<Metadata>]) -> Metadata {
    node(&format!("!{{{}}}", list(elements.iter().map(|it| or_null(*it)))))
}

pub(crate) fn or_null(node: Option<Metadata>) -> Metadata {
    node.unwrap_or_else(|| inline("null"))
}

pub(crate) fn as_value(node: Metadata) -> Value {
    value::new(Shape::Metadata.intern(), Kind::Metadata(node), node.to_string().leak())
}

fn from_value(value: Value) -> Metadata {
    let Kind::Metadata(node) = value.kind else { panic!("`{value}` is not metadata") };
    node
}

pub(crate) fn add_named(name: &str, node: Metadata) {
    NAMED.with_borrow_mut(|named| {
        let nodes = named.entry(name.into()).or_default();
        // rustc sets all flags again for the allocator shim.
        if !nodes.iter().any(|known| ptr::eq(*known, node)) {
            nodes.push(node);
        }
    });
}

fn add_flag(merging: u32, name: &[u8], value: &str) {
    add_named(
        "llvm.module.flags",
        node(&format!("!{{i32 {merging}, !{}, {value}}}", quoted(name))),
    );
}

pub(crate) fn write(to: &mut impl io::Write) -> io::Result<()> {
    for (name, nodes) in NAMED.take() {
        writeln!(to, "!{name} = !{{{}}}", list(&nodes))?;
    }
    NUMBERED.take().iter().try_for_each(|node| writeln!(to, "{node} = {}", node.text.get()))
}

impl Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.number {
            Some(number) => write!(f, "!{number}"),
            None => f.write_str(self.text.get()),
        }
    }
}

/// The nodes that are attached to an instruction or a global, each with its kind.
#[derive(Default)]
pub(crate) struct Attachments(RefCell<Vec<(usize, Metadata)>>);

impl Attachments {
    pub(crate) fn set(&self, kind: usize, node: Metadata) {
        self.0.borrow_mut().retain(|(other, _)| *other != kind);
        self.0.borrow_mut().push((kind, node));
    }

    /// Displays each attachment after `separator`.
    pub(crate) fn after(&self, separator: &str) -> impl Display {
        fmt::from_fn(move |f| {
            self.0.borrow().iter().try_for_each(|(kind, node)| {
                write!(f, "{separator}!{} {node}", KINDS.with_borrow(|kinds| kinds[*kind]))
            })
        })
    }
}

api! {
    fn LLVMValueAsMetadata(value: Value) -> Metadata { inline(&value.typed().to_string()) }
    fn LLVMMetadataAsValue(_: Unused, node: Metadata) -> Value { as_value(node) }

    fn LLVMMDStringInContext2(_: Unused, text: Text, len: usize) -> Metadata {
        inline(&format!("!{}", quoted(text.get(len))))
    }

    fn LLVMMDNodeInContext2(_: Unused, elements: Array<Option<Metadata>>, len: usize) -> Metadata {
        tuple(elements.get(len))
    }

    fn LLVMGetMDKindIDInContext(_: Unused, name: Text, len: usize) -> usize {
        KINDS.with_borrow_mut(|kinds| {
            kinds.iter().position(|kind| *kind == name.str(len)).unwrap_or_else(|| {
                kinds.push(name.str(len).to_owned().leak());
                kinds.len() - 1
            })
        })
    }

    fn LLVMSetMetadata(value: Value, kind: usize, node: Value) {
        if let Some(instruction) = value.instruction() {
            instruction.attachments.set(kind, from_value(node));
        }
    }

    fn LLVMGlobalSetMetadata(value: Value, kind: usize, node: Metadata) {
        value.global().attachments.set(kind, node)
    }

    fn LLVMRustGlobalAddMetadata(value: Value, kind: usize, node: Metadata) {
        value.global().attachments.0.borrow_mut().push((kind, node))
    }

    fn LLVMAddNamedMetadataOperand(_: Unused, name: Text, node: Value) {
        let mut node = from_value(node);
        // Equal nodes would be merged, but a section needs each of its pieces.
        if name.until_nul() == "wasm.custom_sections" {
            node = unique(&format!("distinct {}", node.text.get()));
        }
        add_named(name.until_nul(), node)
    }

    fn LLVMRustAddModuleFlagU32(_: Unused, merging: u32, name: Text, len: usize, value: u32) {
        add_flag(merging, name.get(len), &format!("i32 {value}"))
    }

    fn LLVMRustAddModuleFlagString(
        _: Unused, merging: u32, name: Text, name_len: usize, value: Text, value_len: usize,
    ) {
        add_flag(merging, name.get(name_len), &format!("!{}", quoted(value.get(value_len))))
    }

    fn LLVMRustSetModulePICLevel(_: Unused) { add_flag(8, b"PIC Level", "i32 2") }
    fn LLVMRustSetModulePIELevel(_: Unused) { add_flag(7, b"PIE Level", "i32 2") }
}
