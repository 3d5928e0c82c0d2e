//! Lists what a package is made of, and finds the advisories about it. Only `node` uses this crate.
//!
//! ```text
//! derivations and notes ── graph.rs ──▶ Bill ──┬─ document.rs ── cyclonedx.rs, spdx.rs ──▶ JSON
//!                                              ├─ dependencies.rs ──▶ SLSA provenance
//!                                              └─ osv.rs ───────────▶ advisories
//! ```
#![forbid(unsafe_code)]

mod bill;
mod component;
mod cyclonedx;
mod dependencies;
mod document;
mod graph;
#[doc(hidden)]
pub mod internal;
mod licenses;
mod osv;
mod purl;
mod spdx;
