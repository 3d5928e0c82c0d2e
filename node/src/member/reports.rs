//! Signs a member's results, and checks those of the others (SPEC §26).

pub mod checking;
mod delivery;
pub(crate) mod notes;
pub(crate) mod signing;
