//! Everything that a build can observe (SPEC §7). A node connects this crate to wasmtime, and a web
//! page connects it to the browser's engine.
//!
//! ```text
//! action ─▶ execution ── steps ──▶ Engine ── calls ──▶ wasi ─▶ vfs ─▶ outputs
//!                                    ▲                   └───▶ recorder ─▶ transcript
//!                             module, rewrite
//! ```
//!
//! This crate has no engine, no files, no clock and no randomness. It compiles for
//! `wasm32-unknown-unknown`.
#![forbid(unsafe_code)]

mod content;
pub mod errno;
pub mod execution;
pub mod failure;
mod imports;
pub mod memory;
pub mod module;
pub mod recorder;
pub mod rewrite;
pub mod spawn;
pub mod vfs;
pub mod wasi;

pub use content::{Disk, DiskFile};
