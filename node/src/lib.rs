//! Evaluates derivations, fetches files, runs builds and programs, and connects to other nodes.
//!
//! This crate contains the asynchronous code and the heavy dependencies. Trust decisions are made
//! in the `trust` crate.
//!
//! ```text
//! eval.rs ─▶ derivations ─▶ schedule.rs ─▶ realise.rs ─┬▶ build.rs   runs WebAssembly in a worker process
//!                                                      └▶ fetch.rs   gets a file and checks its hash
//! net.rs (peers) ◀─▶ driver.rs ◀─▶ Replicator        control.rs (other processes) ─▶ driver.rs
//! ```
//!
//! * [`eval`]: evaluates Jsonnet files to derivations, in a separate process.
//! * [`builtin`]: unpacks the packages that are embedded in the executable.
//! * [`sets`]: pins the package sets that a project imports; [`tree`] keeps their files.
//! * [`release`]: collects the sources of a release, and reads and writes release files.
//! * [`template`]: creates a new project.
//! * [`source`]: packs the source files of a project.
//! * [`build`]: executes an action in a separate process.
//! * [`fetch`]: gets a file from its origin.
//! * [`key`]: stores the secret keys.
//! * [`attest`]: signs the results of local builds.
//! * [`sharing`]: decides what other nodes may see.
//! * [`judgement`]: applies the policy to the roster and the store.
//! * [`schedule`]: decides what to build next, without doing any I/O.
//! * [`realise`]: executes the scheduled tasks.
//! * [`substitute`]: downloads outputs that enough trusted builders agree on.
//! * [`provenance`]: judges an action together with everything that it was built from.
//! * [`rebuild`]: executes actions from other attesters to check their results; [`watch`] does so
//!   continuously.
//! * [`confine`]: confines the worker processes of [`eval`] and [`build`].
//! * [`priority`]: makes the worker processes give way to other commands.
//! * [`program`]: finds the program in an output.
//! * [`run`]: runs a built program with the access that its user grants.
//! * [`profile`]: manages the installed programs and the [`access`] that the user has granted them.
//! * [`cache`]: keeps the data that all stores of a user share.
//! * [`compat`]: keeps the names and the stores of earlier releases working.
//! * [`ignored`]: finds the files in a source that Git ignores.
//! * [`config`]: reads the configuration.
//! * [`net`]: configures libp2p and its limits.
//! * [`driver`]: the event loop, which connects the state machine in `replication` to the network
//!   and the store.
//! * [`control`]: lets other processes talk to a running node.
#![deny(unsafe_code)]

pub mod access;
mod address;
pub mod attest;
pub mod build;
pub mod builtin;
pub mod cache;
pub mod compat;
pub mod config;
pub mod confine;
pub mod control;
pub mod document;
pub mod driver;
pub mod eval;
pub mod fetch;
pub mod ignored;
pub mod intoto;
pub mod judgement;
pub mod key;
pub mod net;
pub mod priority;
mod process;
pub mod profile;
pub mod program;
pub mod provenance;
pub mod realise;
pub mod rebuild;
pub mod release;
pub mod run;
pub mod running;
pub mod schedule;
pub mod sets;
pub mod sharing;
pub mod shell;
pub mod source;
pub mod substitute;
pub mod template;
mod text;
pub mod tree;
pub mod watch;
