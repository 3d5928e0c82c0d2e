//! Lists what a package is made of, and finds the advisories about it. Only `node` uses this crate.
//!
//! ```text
//! derivations and notes ── graph.rs ──▶ Bill ──┬─ cyclonedx.rs, spdx.rs ──▶ document
//!                                              └─ osv.rs ─────────────────▶ advisories
//! ```
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod bill;
mod component;
#[doc(hidden)]
pub mod cyclonedx;
mod graph;
mod licenses;
#[doc(hidden)]
pub mod osv;
mod purl;
#[doc(hidden)]
pub mod spdx;
