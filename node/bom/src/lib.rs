//! Lists what a package is made of, and finds the advisories about it. Only `node` uses this crate.
//!
//! ```text
//! derivations and notes ── graph.rs ──▶ Bill ──┬─ cyclonedx.rs, spdx.rs ──▶ document
//!                                              └─ osv.rs ─────────────────▶ advisories
//! ```
#![forbid(unsafe_code)]

mod bill;
mod component;
mod cyclonedx;
mod graph;
#[doc(hidden)]
pub mod internal;
mod licenses;
mod osv;
mod purl;
mod spdx;
