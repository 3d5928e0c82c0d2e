//! The types of values.

use std::{
    cell::{OnceCell, RefCell},
    fmt,
    hash::{Hash, Hasher},
    ptr,
};

use rustc_hash::FxHashMap;

use crate::{
    ffi::{Array, Bool, RustString, Text, Unused},
    leak, module,
    syntax::{identifier, list},
};

#[derive(Clone, Copy)]
#[repr(transparent)]
pub(crate) struct Type(&'static Data);

struct Data {
    shape: Shape,
    text: String,
    /// The definition of a named struct.
    body: OnceCell<Type>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Shape {
    Void,
    Label,
    Token,
    Metadata,
    Float { bits: u32 },
    BFloat,
    Integer { bits: u32 },
    Pointer { space: u32 },
    Function { result: Type, parameters: Vec<Type>, is_variadic: bool },
    Struct { fields: Vec<Type>, is_packed: bool },
    Named(String),
    Array(Type, u64),
    Vector(Type, u32),
}

thread_local! {
    static TYPES: RefCell<FxHashMap<Shape, Type>> = RefCell::default();
}

impl Shape {
    pub(crate) fn intern(self) -> Type {
        let create = |shape: &Self| {
            Type(leak(Data { shape: shape.clone(), text: shape.text(), body: OnceCell::new() }))
        };
        TYPES.with_borrow_mut(|types| *types.entry(self).or_insert_with_key(create))
    }

    fn text(&self) -> String {
        match self {
            Self::Void => "void".into(),
            Self::Label => "label".into(),
            Self::Token => "token".into(),
            Self::Metadata => "metadata".into(),
            Self::BFloat => "bfloat".into(),
            Self::Float { bits: 16 } => "half".into(),
            Self::Float { bits: 32 } => "float".into(),
            Self::Float { bits: 64 } => "double".into(),
            Self::Float { bits } => format!("fp{bits}"),
            Self::Integer { bits } => format!("i{bits}"),
            Self::Pointer { space: 0 } => "ptr".into(),
            Self::Pointer { space } => format!("ptr addrspace({space})"),
            Self::Function { result, parameters, is_variadic } => {
                let parameters = parameters.iter().map(|it| it.0.text.as_str());
                format!("{result} ({})", list(parameters.chain(is_variadic.then_some("..."))))
            }
            Self::Struct { fields, is_packed: false } => format!("{{ {} }}", list(fields)),
            Self::Struct { fields, is_packed: true } => format!("<{{ {} }}>", list(fields)),
            Self::Named(name) => identifier('%', name),
            Self::Array(element, len) => format!("[{len} x {element}]"),
            Self::Vector(element, len) => format!("<{len} x {element}>"),
        }
    }
}

impl Type {
    pub(crate) fn integer(bits: u32) -> Self {
        Shape::Integer { bits }.intern()
    }

    pub(crate) fn pointer() -> Self {
        Shape::Pointer { space: 0 }.intern()
    }

    pub(crate) fn pair(first: Self, second: Self) -> Self {
        Shape::Struct { fields: vec![first, second], is_packed: false }.intern()
    }

    /// Returns the shape. For a named struct, this is the shape of its definition.
    pub(crate) fn shape(self) -> &'static Shape {
        &self.0.body.get().unwrap_or(&self).0.shape
    }

    /// Returns the width of an integer or of the integers in a vector, and 0 for other types.
    pub(crate) fn bits(self) -> u32 {
        match self.shape() {
            Shape::Integer { bits } => *bits,
            Shape::Vector(element, _) => element.bits(),
            _ => 0,
        }
    }

    pub(crate) fn element(self, index: usize) -> Self {
        match self.shape() {
            Shape::Struct { fields, .. } => fields[index],
            Shape::Array(element, _) | Shape::Vector(element, _) => *element,
            _ => panic!("`{self}` has no elements"),
        }
    }

    fn fields(self) -> &'static [Self] {
        let Shape::Struct { fields, .. } = self.shape() else { panic!("`{self}` is not a struct") };
        fields
    }

    pub(crate) fn lanes(self) -> Option<u32> {
        if let Shape::Vector(_, len) = self.shape() { Some(*len) } else { None }
    }

    /// Returns a vector of `scalar` if this type is a vector, and `scalar` otherwise.
    pub(crate) fn with_scalar(self, scalar: Self) -> Self {
        self.lanes().map_or(scalar, |len| Shape::Vector(scalar, len).intern())
    }

    /// Returns the result and the parameters of a function, and `true` if it is variadic.
    pub(crate) fn signature(self) -> (Self, &'static [Self], bool) {
        match self.shape() {
            Shape::Function { result, parameters, is_variadic } => {
                (*result, parameters, *is_variadic)
            }
            _ => panic!("`{self}` is not a function"),
        }
    }
}

impl PartialEq for Type {
    fn eq(&self, other: &Self) -> bool {
        ptr::eq(self.0, other.0)
    }
}

impl Eq for Type {}

impl Hash for Type {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        ptr::hash(self.0, hasher);
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.text)
    }
}

api! {
    fn LLVMVoidTypeInContext(_: Unused) -> Type { Shape::Void.intern() }
    fn LLVMInt1TypeInContext(_: Unused) -> Type { Type::integer(1) }
    fn LLVMInt8TypeInContext(_: Unused) -> Type { Type::integer(8) }
    fn LLVMInt16TypeInContext(_: Unused) -> Type { Type::integer(16) }
    fn LLVMInt32TypeInContext(_: Unused) -> Type { Type::integer(32) }
    fn LLVMInt64TypeInContext(_: Unused) -> Type { Type::integer(64) }
    fn LLVMIntTypeInContext(_: Unused, bits: u32) -> Type { Type::integer(bits) }
    fn LLVMHalfTypeInContext(_: Unused) -> Type { Shape::Float { bits: 16 }.intern() }
    fn LLVMBFloatTypeInContext(_: Unused) -> Type { Shape::BFloat.intern() }
    fn LLVMFloatTypeInContext(_: Unused) -> Type { Shape::Float { bits: 32 }.intern() }
    fn LLVMDoubleTypeInContext(_: Unused) -> Type { Shape::Float { bits: 64 }.intern() }
    fn LLVMFP128TypeInContext(_: Unused) -> Type { Shape::Float { bits: 128 }.intern() }
    fn LLVMPointerTypeInContext(_: Unused, space: u32) -> Type { Shape::Pointer { space }.intern() }
    fn LLVMArrayType2(element: Type, len: u64) -> Type { Shape::Array(element, len).intern() }
    fn LLVMVectorType(element: Type, len: u32) -> Type { Shape::Vector(element, len).intern() }

    fn LLVMFunctionType(result: Type, parameters: Array<Type>, len: usize, variadic: Bool) -> Type {
        let parameters = parameters.get(len).into();
        Shape::Function { result, parameters, is_variadic: variadic.get() }.intern()
    }

    fn LLVMStructTypeInContext(_: Unused, fields: Array<Type>, len: usize, packed: Bool) -> Type {
        Shape::Struct { fields: fields.get(len).into(), is_packed: packed.get() }.intern()
    }

    fn LLVMStructCreateNamed(_: Unused, name: Text) -> Type {
        // Different Rust types can have the same name.
        let mut name = name.until_nul().to_owned();
        TYPES.with_borrow(|types| {
            if name.is_empty() || types.contains_key(&Shape::Named(name.clone())) {
                name += &format!(".{}", types.len());
            }
        });
        Shape::Named(name).intern()
    }

    fn LLVMStructSetBody(named: Type, fields: Array<Type>, len: usize, packed: Bool) {
        let shape = Shape::Struct { fields: fields.get(len).into(), is_packed: packed.get() };
        module::declare(format!("{named} = type {}", named.0.body.get_or_init(|| shape.intern())));
    }

    fn LLVMGetElementType(ty: Type) -> Type { ty.element(0) }
    fn LLVMGetVectorSize(ty: Type) -> u32 { ty.lanes().expect("the type is a vector") }
    fn LLVMGetIntTypeWidth(ty: Type) -> u32 { ty.bits() }
    fn LLVMGetReturnType(ty: Type) -> Type { ty.signature().0 }
    fn LLVMIsFunctionVarArg(ty: Type) -> Bool { ty.signature().2.into() }
    fn LLVMCountStructElementTypes(ty: Type) -> usize { ty.fields().len() }
    fn LLVMGetStructElementTypes(ty: Type, to: Array<Type>) { to.fill(ty.fields()) }
    fn LLVMCountParamTypes(ty: Type) -> usize { ty.signature().1.len() }
    fn LLVMGetParamTypes(ty: Type, to: Array<Type>) { to.fill(ty.signature().1) }
    fn LLVMRustWriteTypeToString(ty: Type, to: RustString) { to.write(&ty.0.text) }

    fn LLVMGetTypeKind(ty: Type) -> u32 {
        match ty.shape() {
            Shape::Void => 0,
            Shape::Float { bits: 16 } => 1,
            Shape::Float { bits: 32 } => 2,
            Shape::Float { bits: 64 } => 3,
            Shape::Float { .. } => 5,
            Shape::Label => 7,
            Shape::Integer { .. } => 8,
            Shape::Function { .. } => 9,
            Shape::Struct { .. } | Shape::Named(_) => 10,
            Shape::Array(..) => 11,
            Shape::Pointer { .. } => 12,
            Shape::Vector(..) => 13,
            Shape::Metadata => 14,
            Shape::Token => 16,
            Shape::BFloat => 18,
        }
    }
}
