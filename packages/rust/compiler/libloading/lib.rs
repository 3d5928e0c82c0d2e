//! Replaces the `libloading` crate, which does not compile for WASI. No library can be loaded.

use std::{convert::Infallible, ffi::c_void, fmt, marker::PhantomData, ops::Deref};

#[derive(Debug)]
pub enum Error {
    Unsupported,
    /// Never occurs, but rustc checks for it.
    LoadLibraryExW,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WASI has no dynamic libraries")
    }
}

impl std::error::Error for Error {}

pub struct Library(Infallible);

impl Library {
    pub fn new<P>(_path: P) -> Result<Self, Error> {
        Err(Error::Unsupported)
    }

    pub fn get<T>(&self, _name: &[u8]) -> Result<Symbol<'static, T>, Error> {
        match self.0 {}
    }
}

pub struct Symbol<'l, T>(Infallible, PhantomData<(&'l (), T)>);

impl<T> Symbol<'_, T> {
    pub fn into_raw(self) -> Self {
        self
    }

    pub fn try_as_raw_ptr(self) -> Option<*mut c_void> {
        match self.0 {}
    }
}

impl<T> Deref for Symbol<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        match self.0 {}
    }
}
