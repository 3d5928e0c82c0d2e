//! The part of LLVM's C API that rustc uses to build IR, without LLVM. The result is textual IR,
//! which clang compiles in a later step.
//!
//! A process builds one module, so all contexts are the same and nothing is ever freed. A handle is
//! a `&'static` reference. rustc compares handles, so types and constants are interned.
//!
//! The signatures follow `rustc_codegen_llvm/src/llvm/ffi.rs`. The linker checks them.
#![deny(unsafe_code)]

#[macro_use]
#[allow(unsafe_code)]
mod ffi;

mod attribute;
mod builder;
mod constant;
mod debug;
mod global;
mod instruction;
mod intrinsic;
mod metadata;
mod module;
mod syntax;
mod target;
mod types;
mod value;

pub use global::add_alias;
pub use module::write;

fn leak<T>(value: T) -> &'static T {
    Box::leak(Box::new(value))
}
