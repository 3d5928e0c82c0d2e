//! Keeps files outside the store: sources, the cache and small documents.
#![forbid(unsafe_code)]

pub mod builtin;
pub mod cache;
pub mod document;
pub mod ignored;
#[doc(hidden)]
pub mod internal;
pub mod originals;
mod records;
pub mod source;
mod staging;
pub mod tree;
pub mod verified;
