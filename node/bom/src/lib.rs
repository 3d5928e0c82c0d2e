//! Lists what a package is made of, and finds the advisories about it. Only `node` uses this crate.
//!
//! ```text
//! derivations and notes ── graph.rs ──▶ Bill ──┬─ document.rs ── cyclonedx.rs, spdx.rs ──▶ JSON
//!                                              ├─ dependencies.rs ──▶ SLSA provenance
//!                                              └─ osv.rs ───────────▶ advisories
//! ```
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod bill;
mod component;
#[doc(hidden)]
pub mod cyclonedx;
#[doc(hidden)]
pub mod dependencies;
#[doc(hidden)]
pub mod document;
#[doc(hidden)]
pub mod graph;
mod licenses;
#[doc(hidden)]
pub mod osv;
mod purl;
#[doc(hidden)]
pub mod spdx;
