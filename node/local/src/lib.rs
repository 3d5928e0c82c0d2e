//! Keeps files outside the store: sources, the cache and small documents.
#![forbid(unsafe_code)]

pub mod builtin;
pub mod cache;
pub mod document;
pub mod ignored;
pub mod originals;
#[doc(hidden)]
pub mod records;
pub mod source;
#[doc(hidden)]
pub mod staging;
pub mod tree;
pub mod verified;
#[doc(hidden)]
pub mod written;
