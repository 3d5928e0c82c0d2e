//! Values: constants, globals, arguments, blocks and instructions.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    fmt::{self, Display},
};

use crate::{
    ffi::{RustString, Text},
    global::Global,
    instruction::Instruction,
    leak,
    metadata::Metadata,
    types::Type,
};

pub(crate) type Value = &'static Data;

pub(crate) struct Data {
    pub(crate) ty: Type,
    pub(crate) kind: Kind,
    /// The spelling of a constant or a global. For other values, the name that rustc has given
    /// them, until their function is written.
    pub(crate) text: Cell<&'static str>,
    /// The number of a local value without a name.
    pub(crate) number: Cell<u32>,
}

pub(crate) enum Kind {
    Integer(Box<u128>),
    Aggregate(Vec<Value>),
    /// `zeroinitializer`, `undef` or `poison`.
    Uniform,
    /// Any other constant.
    Constant,
    Metadata(Metadata),
    Global(Box<Global>),
    Argument,
    Block(Block),
    Instruction(Instruction),
}

pub(crate) struct Block {
    pub(crate) function: Value,
    pub(crate) instructions: RefCell<VecDeque<Value>>,
}

pub(crate) fn new(ty: Type, kind: Kind, text: &'static str) -> Value {
    leak(Data { ty, kind, text: text.into(), number: 0.into() })
}

impl Data {
    pub(crate) fn integer(&self) -> Option<u128> {
        if let Kind::Integer(value) = &self.kind { Some(**value) } else { None }
    }

    /// Returns `None` if the builder has folded the instruction to a constant.
    pub(crate) fn instruction(&self) -> Option<&Instruction> {
        if let Kind::Instruction(instruction) = &self.kind { Some(instruction) } else { None }
    }

    pub(crate) fn global(&self) -> &Global {
        let Kind::Global(global) = &self.kind else { panic!("`{self}` is not a global") };
        global
    }

    pub(crate) fn block(&self) -> &Block {
        let Kind::Block(block) = &self.kind else { panic!("`{self}` is not a block") };
        block
    }

    /// Displays the value after its type.
    pub(crate) fn typed(&self) -> impl Display {
        fmt::from_fn(move |f| self.ty.fmt(f).and(f.write_str(" ")).and(self.fmt(f)))
    }

    fn is_local(&self) -> bool {
        matches!(self.kind, Kind::Argument | Kind::Block(_) | Kind::Instruction(_))
    }
}

impl Display for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.text.get() {
            "" => f.write_str("%").and(self.number.get().fmt(f)),
            text => f.write_str(text),
        }
    }
}

api! {
    fn LLVMTypeOf(value: Value) -> Type { value.ty }
    fn LLVMRustStripPointerCasts(value: Value) -> Value { value }
    fn LLVMIsAInstruction(value: Value) -> Option<Value> { value.instruction().map(|_| value) }
    fn LLVMIsAConstantInt(value: Value) -> Option<Value> { value.integer().map(|_| value) }

    fn LLVMIsAArgument(value: Value) -> Option<Value> {
        matches!(value.kind, Kind::Argument).then_some(value)
    }

    fn LLVMRustWriteValueToString(value: Value, to: RustString) {
        to.write(&value.typed().to_string())
    }

    fn LLVMGetValueName2(value: Value, len: &mut usize) -> *const u8 {
        let name = match &value.kind {
            Kind::Global(global) => global.name,
            _ if value.is_local() => value.text.get(),
            _ => "",
        };
        *len = name.len();
        name.as_ptr()
    }

    fn LLVMSetValueName2(value: Value, name: Text, len: usize) {
        match &value.kind {
            Kind::Global(global) => global.rename(name.str(len)),
            _ if value.is_local() => value.text.set(name.str(len).to_owned().leak()),
            _ => {}
        }
    }
}
