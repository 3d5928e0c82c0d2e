//! Collects, judges and signs votes.

mod dissent;
pub(crate) mod judging;
pub(crate) mod lineage;
pub(crate) mod listings;
pub(crate) mod packages;
pub(crate) mod peers;
pub(crate) mod producers;
pub(crate) mod roster;
pub(crate) mod signing;
pub(crate) mod summaries;
