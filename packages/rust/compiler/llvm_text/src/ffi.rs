//! The types and macros that connect the API to safe code.

use std::{
    ffi::{CStr, c_void},
    ptr, slice,
};

/// Defines functions of the API.
macro_rules! api {
    ($(fn $name:ident $parameters:tt $(-> $result:ty)? $body:block)*) => {$(
        #[allow(unsafe_code)]
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name $parameters $(-> $result)? $body
    )*};
}

/// Pointer-sized or smaller arguments that do not affect the IR, such as contexts.
pub(crate) type Unused = usize;

/// Stands for an object without state. rustc requires that it is not null.
pub(crate) const HANDLE: Unused = 8;

/// An `LLVMBool`.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub(crate) struct Bool(i32);

impl Bool {
    pub(crate) fn get(self) -> bool {
        self.0 != 0
    }
}

impl From<bool> for Bool {
    fn from(value: bool) -> Self {
        Self(value.into())
    }
}

/// An array argument. Its methods must be given the length that rustc has passed along with it.
#[repr(transparent)]
pub(crate) struct Array<T>(*mut T);

pub(crate) type Text = Array<u8>;

impl<T: Copy> Array<T> {
    pub(crate) fn get(&self, len: usize) -> &[T] {
        // SAFETY: rustc passes a slice that lives until the call returns.
        if len == 0 { &[] } else { unsafe { slice::from_raw_parts(self.0, len) } }
    }

    /// Fills an array whose length rustc has asked for in an earlier call.
    pub(crate) fn fill(self, items: &[T]) {
        // SAFETY: the array has room for the items.
        unsafe { ptr::copy_nonoverlapping(items.as_ptr(), self.0, items.len()) }
    }
}

impl Text {
    pub(crate) fn str(&self, len: usize) -> &str {
        str::from_utf8(self.get(len)).expect("rustc's names are UTF-8")
    }

    pub(crate) fn until_nul(&self) -> &str {
        // SAFETY: a string without a length ends with a NUL.
        self.str(unsafe { CStr::from_ptr(self.0.cast()) }.count_bytes())
    }
}

/// A buffer in which rustc receives a string.
#[repr(transparent)]
pub(crate) struct RustString(*const c_void);

impl RustString {
    pub(crate) fn write(self, text: &str) {
        unsafe extern "C" {
            fn LLVMRustStringWriteImpl(to: RustString, text: *const u8, len: usize);
        }
        // SAFETY: the buffer lives until the call returns.
        unsafe { LLVMRustStringWriteImpl(self, text.as_ptr(), text.len()) }
    }
}
