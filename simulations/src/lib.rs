//! A simulator that runs many nodes in one thread, in virtual time, from a seed. Scenarios state
//! what must hold while networks fail and peers lie, and after the faults have ended.
//!
//! ```text
//! scenarios/*.toml ─▶ scenario ─▶ World ─▶ Report or Failure
//!                        seed ──┘   └─▶ Trace
//! ```
//!
//! * [`scenario`]: scenario files, each of which describes nodes, liars and faults, and states the
//!   claim that it demonstrates.
//! * [`world`]: the nodes, the messages between them, and the faults.
//! * [`invariants`]: the conditions that must hold, checked from outside the nodes.
//! * [`variant`]: deliberate bugs that the scenarios must detect.
//! * [`trace`]: a log of all events.
//! * [`builds`]: simulated actions, and the results of executing them with and without a fault.
//! * [`figures`]: plots of measurements from many worlds.
//! * [`measures`]: the measurements taken in one world.
//! * [`plot`]: line charts, as SVG and as tables.
//! * [`seed`]: random numbers that are the same on every machine.
//!
//! Replication, the ledger, policies and verdicts use the same code as real nodes. Everything
//! around them is a model. `docs/contributing/simulations.md` lists what the model omits. This
//! crate depends only on the workspace crates `protocol`, `trust` and `replication`.
#![forbid(unsafe_code)]

pub mod builds;
mod disk;
mod faults;
pub mod figures;
pub mod invariants;
mod judge;
pub mod measures;
mod network;
mod node;
mod notary;
pub mod plot;
pub mod scenario;
pub mod seed;
#[doc(hidden)]
pub mod swarm;
pub mod trace;
pub mod variant;
pub mod world;
