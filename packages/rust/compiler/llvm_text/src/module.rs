//! The module as a whole.

use std::{
    cell::{Cell, RefCell},
    ffi::c_char,
    io,
};

use crate::{
    ffi::{Bool, HANDLE, Text, Unused},
    global, metadata,
    syntax::quoted,
    target::Architecture,
};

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
    writeln!(to, "target datalayout = {}", quoted(Architecture::current().layout().to_bytes()))?;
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
    fn LLVMGetDataLayoutStr(_: Unused) -> *const c_char {
        Architecture::current().layout().as_ptr()
    }
    fn LLVMSetDataLayout(_: Unused, _: Text) {}
    fn LLVMRustSetDataLayoutFromTargetMachine(_: Unused, _: Unused) {}
    fn LLVMRustSetModuleCodeModel(_: Unused, _: Unused) {}

    fn LLVMRustSetNormalizedTarget(_: Unused, triple: Text) {
        TRIPLE.set(triple.until_nul().replace("wasm32-wasi", "wasm32-unknown-wasi"))
    }

    // LLVM 22 has no syntax for the features and the processor of such code.
    fn LLVMRustAppendModuleInlineAsm(
        _: Unused, code: Text, len: usize, _features: Text, _: usize, _processor: Text, _: usize,
    ) {
        declare(format!("module asm {}", quoted(code.get(len))))
    }
}
