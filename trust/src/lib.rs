//! Decides which outputs of an action this machine accepts, and explains why.
//!
//! ```text
//! trust.json ─▶ roster ───┬──────────▶ policy ── PackagePolicy ─┐
//! evidence ─▶ key_status ─┴▶ ledger ── Claims ──────────────────┴▶ verdict ─┬▶ resolve
//!                            ▲                                              └▶ coalition
//!                            └ claims about one action
//! ```
//!
//! * [`limits`]: all limits, and the reasons for them.
//! * [`roster`]: the attesters that this machine knows by name.
//! * [`group`]: a roster, a policy and a package set in one signed document.
//! * [`key_status`]: the status of each key, which depends on revocations, equivocations,
//!   retractions and successions.
//! * [`ledger`]: turns claims about an action into at most one vote per voter.
//! * [`policy`]: the rules that decide which voters, and how many, must agree.
//! * [`verdict`]: decides whether outputs are accepted. No other module makes this decision.
//! * [`resolve`]: finds the outputs of a whole derivation graph, using only hashes.
//! * [`provenance`]: finds the sources from which an action was built.
//! * [`coalition`]: finds the fewest operators that could make this machine accept wrong outputs.
//! * [`rebuild`]: decides which action a rebuilder executes next.
//! * [`audit`]: finds disagreements about an action, and rates their severity.
//! * [`agreement`]: compares executions of one action.
//!
//! This crate has no I/O, no async code, no clock and no randomness. It compiles for
//! `wasm32-unknown-unknown`, so a browser can reach the same verdicts as a node.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod agreement;
pub mod audit;
pub mod coalition;
#[doc(hidden)]
pub mod collections;
mod compat;
pub mod date;
pub mod group;
pub mod key_status;
pub mod ledger;
pub mod limits;
pub mod policy;
mod preset;
pub mod provenance;
pub mod rebuild;
pub mod release;
pub mod resolve;
#[doc(hidden)]
pub mod results;
pub mod roster;
#[doc(hidden)]
pub mod turns;
pub mod verdict;
mod voter_index;
