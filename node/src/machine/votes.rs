//! Collects, judges and signs votes.

mod cache_keys;
pub(crate) mod dissent;
pub mod judging;
pub(crate) mod lineage;
pub mod listings;
pub mod marks;
pub mod packages;
pub mod producers;
pub mod programs;
pub(crate) mod roster;
mod signed_programs;
pub(crate) mod signing;
pub mod summaries;
