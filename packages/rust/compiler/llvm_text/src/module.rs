//! The module as a whole.

use std::{
    cell::{Cell, RefCell},
    ffi::{CStr, c_char},
    io,
};

use crate::{
    ffi::{Bool, HANDLE, Text, Unused},
    global, metadata,
    syntax::quoted,
};

/// The data layout of `wasm32`. rustc refuses any target that has another one.
const LAYOUT: &CStr = c"e-m:e-p:32:32-p10:8:8-p20:8:8-i64:64-i128:128-n32:64-S128-ni:1:10:20";

thread_local! {
    static TRIPLE: RefCell<String> = RefCell::default();
    static DECLARATIONS: RefCell<Vec<String>> = RefCell::default();
    pub(crate) static DISCARDS_NAMES: Cell<bool> = const { Cell::new(true) };
}

/// Adds a line that comes before all globals.
pub(crate) fn declare(line: String) {
    DECLARATIONS.with_borrow_mut(|lines| lines.push(line));
}

/// Writes everything that rustc has built. This function can be called only once.
pub fn write(mut to: impl io::Write) -> io::Result<()> {
    writeln!(to, "target datalayout = {}", quoted(LAYOUT.to_bytes()))?;
    writeln!(to, "target triple = {}", quoted(TRIPLE.take().as_bytes()))?;
    DECLARATIONS.take().iter().try_for_each(|line| writeln!(to, "{line}"))?;
    global::write(&mut to)?;
    metadata::write(&mut to)?;
    to.flush()
}

api! {
    fn LLVMContextCreate() -> Unused { HANDLE }
    fn LLVMContextDispose(_: Unused) {}
    fn LLVMContextSetDiscardValueNames(_: Unused, discards: Bool) {
        DISCARDS_NAMES.set(discards.get())
    }
    fn LLVMModuleCreateWithNameInContext(_: Text, _: Unused) -> Unused { HANDLE }
    fn LLVMGetDataLayoutStr(_: Unused) -> *const c_char { LAYOUT.as_ptr() }
    fn LLVMSetDataLayout(_: Unused, _: Text) {}
    fn LLVMRustSetDataLayoutFromTargetMachine(_: Unused, _: Unused) {}
    fn LLVMRustSetModuleCodeModel(_: Unused, _: Unused) {}

    fn LLVMRustSetNormalizedTarget(_: Unused, triple: Text) {
        TRIPLE.set(triple.until_nul().replace("wasm32-wasi", "wasm32-unknown-wasi"))
    }

    fn LLVMAppendModuleInlineAsm(_: Unused, code: Text, len: usize) {
        declare(format!("module asm {}", quoted(code.get(len))))
    }
}
