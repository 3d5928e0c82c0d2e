//! Debug information. clang converts these nodes to DWARF.

use std::{cell::RefCell, ptr};

use rustc_hash::FxHashMap;

use crate::{
    builder::Builder,
    constant::{from_words, signed},
    ffi::{Array, Bool, Text, Unused},
    metadata::{self, DEBUG, Metadata, Node, as_value, or_null, tuple},
    syntax::{list, quoted},
    value::Value,
};

/// The state of one compile unit.
#[derive(Default)]
struct Unit {
    node: Option<Metadata>,
    enums: Vec<Option<Metadata>>,
    globals: Vec<Option<Metadata>>,
}

type Optional = Option<Metadata>;

thread_local! {
    /// The file of each scope, by the way in which other nodes refer to the scope.
    static FILES: RefCell<FxHashMap<String, Metadata>> = RefCell::default();
    /// The text of each struct, union and variant part without its members.
    static COMPOSITES: RefCell<FxHashMap<*const Node, &'static str>> = RefCell::default();
}

/// Formats a node. A field without a value gets the variable of the same name.
macro_rules! text {
    ($kind:literal, $first:ident $(: $value:expr)? $(, $field:ident $(: $values:expr)?)* $(,)?) => {
        &format!(
            concat!(
                $kind, "(", stringify!($first), ": {}", $(", ", stringify!($field), ": {}",)* ")"
            ),
            text!(@ $first $($value)?) $(, text!(@ $field $($values)?))*
        )
    };
    (@ $field:ident) => { $field };
    (@ $field:ident $value:expr) => { $value };
}

macro_rules! node {
    ($($content:tt)*) => { metadata::node(text!($($content)*)) };
}

macro_rules! unique {
    ($($content:tt)*) => { metadata::unique(text!($($content)*)) };
}

/// Returns the text of a node with additional fields.
fn extended(text: &str, fields: &str) -> &'static str {
    format!("{}, {}", &text[..text.len() - 1], &fields[1..]).leak()
}

fn in_file(file: Metadata, scope: Metadata) -> Metadata {
    FILES.with_borrow_mut(|files| files.insert(scope.to_string(), file));
    scope
}

fn with_members(node: Metadata, elements: Optional, parameters: Optional) -> Metadata {
    let bare = COMPOSITES
        .with_borrow_mut(|all| *all.entry(ptr::from_ref(node)).or_insert(node.text.get()));
    let members = text!("", elements: or_null(elements), templateParams: or_null(parameters));
    node.text.set(extended(bare, members));
    node
}

/// Converts rustc's `DISPFlags`. Only the flag for `main` has another value in LLVM.
fn subprogram_flags(flags: u32) -> u32 {
    flags & 0x1f | (flags & 0x20) << 3
}

fn record(kind: &'static str, value: Value, nodes: [Metadata; 3], block: Value) -> Value {
    let operands = [&[value][..], &nodes.map(as_value)].concat();
    Builder::before_terminator(block).effect(kind, "($, %, %, %)", &operands)
}

// Compile units and scopes.
api! {
    fn LLVMCreateDIBuilder(_: Unused) -> Box<Unit> { Box::default() }
    fn LLVMDisposeDIBuilder(_: Box<Unit>) {}

    fn LLVMDIBuilderFinalize(unit: &Unit) {
        if let Some(node) = unit.node {
            let lists = text!("", enums: tuple(&unit.enums), globals: tuple(&unit.globals));
            node.text.set(extended(node.text.get(), lists));
            metadata::add_named("llvm.dbg.cu", node);
        }
    }

    fn LLVMRustDIBuilderCreateCompileUnit(
        unit: &mut Unit, language: u32, file: Metadata, producer: Text, len: usize,
        is_optimized: bool, _flags: Text, _runtime: u32, _split: Text, _: usize, kind: u32,
        _split_id: u64, _split_inlining: bool, name_table: u32,
    ) -> Metadata {
        unit.node.insert(unique!(
            "distinct !DICompileUnit", language, file, producer: quoted(producer.get(len)),
            isOptimized: is_optimized, emissionKind: kind, nameTableKind: name_table,
        ))
    }

    fn LLVMRustDIBuilderCreateFile(
        _: &Unit, name: Text, len: usize, directory: Text, directory_len: usize, algorithm: usize,
        checksum: Text, checksum_len: usize, _source: Text, _: usize,
    ) -> Metadata {
        let filename = quoted(name.get(len));
        let directory = quoted(directory.get(directory_len));
        match ["", "CSK_MD5", "CSK_SHA1", "CSK_SHA256"][algorithm] {
            "" => node!("!DIFile", filename, directory),
            checksumkind => node!(
                "!DIFile", filename, directory, checksumkind,
                checksum: quoted(checksum.get(checksum_len)),
            ),
        }
    }

    fn LLVMDIBuilderCreateNameSpace(
        _: &Unit, scope: Optional, name: Text, len: usize, _: Bool,
    ) -> Metadata {
        node!("!DINamespace", name: quoted(name.get(len)), scope: or_null(scope))
    }

    fn LLVMDIBuilderCreateLexicalBlock(
        _: &Unit, scope: Metadata, file: Metadata, line: u32, column: u32,
    ) -> Metadata {
        let column = u16::try_from(column).unwrap_or(0);
        in_file(file, unique!("distinct !DILexicalBlock", scope, file, line, column))
    }

    fn LLVMDIBuilderCreateLexicalBlockFile(
        _: &Unit, scope: Metadata, file: Metadata, discriminator: u32,
    ) -> Metadata {
        in_file(file, node!("!DILexicalBlockFile", scope, file, discriminator))
    }

    fn LLVMRustDIBuilderCreateFunction(
        unit: &Unit, scope: Metadata, name: Text, len: usize, symbol: Text, symbol_len: usize,
        file: Metadata, line: u32, ty: Metadata, scope_line: u32, flags: u32, more_flags: u32,
        function: Option<Value>, parameters: Metadata, declaration: Optional,
    ) -> Metadata {
        let node = unique!(
            "distinct !DISubprogram", name: quoted(name.get(len)),
            linkageName: quoted(symbol.get(symbol_len)), scope, file, line, type: ty,
            scopeLine: scope_line, flags, spFlags: subprogram_flags(more_flags),
            unit: or_null(unit.node), templateParams: parameters, declaration: or_null(declaration),
        );
        if let Some(function) = function {
            function.global().attachments.set(DEBUG, node);
        }
        in_file(file, node)
    }

    fn LLVMRustDIBuilderCreateMethod(
        _: &Unit, scope: Metadata, name: Text, len: usize, symbol: Text, symbol_len: usize,
        file: Metadata, line: u32, ty: Metadata, flags: u32, more_flags: u32, parameters: Metadata,
    ) -> Metadata {
        node!(
            "!DISubprogram", name: quoted(name.get(len)),
            linkageName: quoted(symbol.get(symbol_len)), scope, file, line, type: ty,
            scopeLine: line, flags, spFlags: subprogram_flags(more_flags),
            templateParams: parameters,
        )
    }

    fn LLVMDIBuilderCreateDebugLocation(
        _: Unused, line: u32, column: u32, scope: Metadata, caller: Optional,
    ) -> Metadata {
        let column = u16::try_from(column).unwrap_or(0);
        node!("!DILocation", line, column, inlinedAt: or_null(caller), scope)
    }

    fn LLVMRustDILocationCloneWithBaseDiscriminator(location: Metadata, base: u32) -> Optional {
        // LLVM's prefix encoding, which has a short and a long form.
        let discriminator = match base {
            ..0x20 => base << 1,
            0x20..0x1000 => ((base & 0xfe0) << 1 | 0x20 | base & 0x1f) << 1,
            _ => return None,
        };
        let (position, scope) = location.text.get().strip_suffix(')')?.split_once("scope: ")?;
        let file = FILES.with_borrow(|files| files[scope]);
        let scope = in_file(file, node!("!DILexicalBlockFile", scope, file, discriminator));
        Some(metadata::node(&format!("{position}scope: {scope})")))
    }
}

// Types.
api! {
    fn LLVMDIBuilderGetOrCreateArray(_: &Unit, elements: Array<Optional>, len: usize) -> Metadata {
        tuple(elements.get(len))
    }

    fn LLVMDIBuilderGetOrCreateSubrange(_: &Unit, start: i64, count: i64) -> Metadata {
        node!("!DISubrange", count, lowerBound: start)
    }

    fn LLVMDIBuilderCreateSubroutineType(
        _: &Unit, _file: Optional, types: Array<Optional>, len: usize, flags: u32,
    ) -> Metadata {
        node!("!DISubroutineType", types: tuple(types.get(len)), flags)
    }

    fn LLVMDIBuilderCreateBasicType(
        _: &Unit, name: Text, len: usize, size: u64, encoding: u32, flags: u32,
    ) -> Metadata {
        node!("!DIBasicType", name: quoted(name.get(len)), size, encoding, flags)
    }

    fn LLVMDIBuilderCreatePointerType(
        _: &Unit, base: Metadata, size: u64, align: u32, space: u32, name: Text, len: usize,
    ) -> Metadata {
        node!(
            "!DIDerivedType", tag: "DW_TAG_pointer_type", name: quoted(name.get(len)),
            baseType: base, size, align, dwarfAddressSpace: space,
        )
    }

    fn LLVMDIBuilderCreateQualifiedType(_: &Unit, tag: u32, base: Metadata) -> Metadata {
        node!("!DIDerivedType", tag, baseType: base)
    }

    fn LLVMDIBuilderCreateArrayType(
        _: &Unit, size: u64, align: u32, base: Metadata, ranges: Array<Optional>, len: usize,
    ) -> Metadata {
        let elements = tuple(ranges.get(len));
        node!("!DICompositeType", tag: "DW_TAG_array_type", baseType: base, size, align, elements)
    }

    fn LLVMDIBuilderCreateStructType(
        _: &Unit, scope: Optional, name: Text, len: usize, file: Metadata, line: u32, size: u64,
        align: u32, flags: u32, _base: Optional, elements: Array<Optional>, elements_len: usize,
        _runtime: u32, holder: Optional, id: Text, id_len: usize,
    ) -> Metadata {
        let node = unique!(
            "!DICompositeType", tag: "DW_TAG_structure_type", name: quoted(name.get(len)),
            scope: or_null(scope), file, line, size, align, flags, vtableHolder: or_null(holder),
            identifier: quoted(id.get(id_len)),
        );
        with_members(node, Some(tuple(elements.get(elements_len))), None)
    }

    fn LLVMDIBuilderCreateUnionType(
        _: &Unit, scope: Optional, name: Text, len: usize, file: Metadata, line: u32, size: u64,
        align: u32, flags: u32, elements: Array<Optional>, elements_len: usize, _runtime: u32,
        id: Text, id_len: usize,
    ) -> Metadata {
        let node = unique!(
            "!DICompositeType", tag: "DW_TAG_union_type", name: quoted(name.get(len)),
            scope: or_null(scope), file, line, size, align, flags,
            identifier: quoted(id.get(id_len)),
        );
        with_members(node, Some(tuple(elements.get(elements_len))), None)
    }

    fn LLVMRustDIBuilderCreateVariantPart(
        _: &Unit, scope: Metadata, name: Text, len: usize, file: Metadata, line: u32, size: u64,
        align: u32, flags: u32, tag: Optional, elements: Metadata, id: Text, id_len: usize,
    ) -> Metadata {
        let node = unique!(
            "!DICompositeType", tag: "DW_TAG_variant_part", name: quoted(name.get(len)), scope,
            file, line, size, align, flags, discriminator: or_null(tag),
            identifier: quoted(id.get(id_len)),
        );
        with_members(node, Some(elements), None)
    }

    fn LLVMRustDICompositeTypeReplaceArrays(
        _: &Unit, node: Metadata, elements: Optional, parameters: Optional,
    ) {
        with_members(node, elements, parameters);
    }

    fn LLVMDIBuilderCreateMemberType(
        _: &Unit, scope: Metadata, name: Text, len: usize, file: Metadata, line: u32, size: u64,
        align: u32, offset: u64, flags: u32, base: Metadata,
    ) -> Metadata {
        node!(
            "!DIDerivedType", tag: "DW_TAG_member", name: quoted(name.get(len)), scope, file, line,
            baseType: base, size, align, offset, flags,
        )
    }

    fn LLVMRustDIBuilderCreateVariantMemberType(
        _: &Unit, scope: Metadata, name: Text, len: usize, file: Metadata, line: u32, size: u64,
        align: u32, offset: u64, discriminant: Option<Value>, flags: u32, base: Metadata,
    ) -> Metadata {
        node!(
            "!DIDerivedType", tag: "DW_TAG_member", name: quoted(name.get(len)), scope, file, line,
            baseType: base, size, align, offset, flags,
            extraData: discriminant.map_or("null".into(), |value| value.typed().to_string()),
        )
    }

    fn LLVMDIBuilderCreateEnumeratorOfArbitraryPrecision(
        _: &Unit, name: Text, len: usize, bits: u64, words: Array<u64>, is_unsigned: Bool,
    ) -> Metadata {
        let (bits, is_unsigned) = (bits as u32, is_unsigned.get());
        let value = from_words(&words, bits);
        let value = if is_unsigned { value.to_string() } else { signed(value, bits).to_string() };
        node!("!DIEnumerator", name: quoted(name.get(len)), value, isUnsigned: is_unsigned)
    }

    fn LLVMRustDIBuilderCreateEnumerationType(
        unit: &mut Unit, scope: Metadata, name: Text, len: usize, file: Metadata, line: u32,
        size: u64, align: u32, elements: Metadata, base: Metadata, is_scoped: bool,
    ) -> Metadata {
        let node = node!(
            "!DICompositeType", tag: "DW_TAG_enumeration_type", name: quoted(name.get(len)), scope,
            file, line, baseType: base, size, align, elements,
            flags: if is_scoped { "DIFlagEnumClass" } else { "0" },
        );
        unit.enums.push(Some(node));
        node
    }

    fn LLVMRustDIBuilderCreateTemplateTypeParameter(
        _: &Unit, _scope: Optional, name: Text, len: usize, ty: Metadata,
    ) -> Metadata {
        node!("!DITemplateTypeParameter", name: quoted(name.get(len)), type: ty)
    }
}

// Variables.
api! {
    fn LLVMDIBuilderCreateExpression(_: &Unit, operations: Array<u64>, len: usize) -> Metadata {
        metadata::inline(&format!("!DIExpression({})", list(operations.get(len))))
    }

    fn LLVMDIBuilderCreateGlobalVariableExpression(
        unit: &mut Unit, scope: Optional, name: Text, len: usize, symbol: Text, symbol_len: usize,
        file: Metadata, line: u32, ty: Metadata, is_local: Bool, expr: Metadata,
        declaration: Optional, align: u32,
    ) -> Metadata {
        let var = unique!(
            "distinct !DIGlobalVariable", name: quoted(name.get(len)),
            linkageName: quoted(symbol.get(symbol_len)), scope: or_null(scope), file, line,
            type: ty, isLocal: is_local.get(), isDefinition: true,
            declaration: or_null(declaration), align,
        );
        let node = node!("!DIGlobalVariableExpression", var, expr);
        unit.globals.push(Some(node));
        node
    }

    fn LLVMDIBuilderCreateAutoVariable(
        _: &Unit, scope: Metadata, name: Text, len: usize, file: Metadata, line: u32, ty: Metadata,
        _preserve: Bool, flags: u32, align: u32,
    ) -> Metadata {
        node!(
            "!DILocalVariable", name: quoted(name.get(len)), scope, file, line, type: ty, flags,
            align,
        )
    }

    fn LLVMDIBuilderCreateParameterVariable(
        _: &Unit, scope: Metadata, name: Text, len: usize, arg: u32, file: Metadata, line: u32,
        ty: Metadata, _preserve: Bool, flags: u32,
    ) -> Metadata {
        node!(
            "!DILocalVariable", name: quoted(name.get(len)), arg, scope, file, line, type: ty,
            flags,
        )
    }

    fn LLVMDIBuilderInsertDeclareRecordAtEnd(
        _: &Unit, address: Value, variable: Metadata, expression: Metadata, at: Metadata,
        block: Value,
    ) -> Value {
        record("#dbg_declare", address, [variable, expression, at], block)
    }

    fn LLVMDIBuilderInsertDbgValueRecordAtEnd(
        _: &Unit, value: Value, variable: Metadata, expression: Metadata, at: Metadata,
        block: Value,
    ) -> Value {
        record("#dbg_value", value, [variable, expression, at], block)
    }
}
