//! Cargo's files as they are written, before inheritance and defaults.
//!
//! These types have only the keys that a plan depends on. Any TOML document can be read as any of
//! them, as `lenient.rs` explains.

pub(crate) mod config;
pub(crate) mod lenient;
pub(crate) mod lock;
pub(crate) mod manifest;
pub(crate) mod profile;
