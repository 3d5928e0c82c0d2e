//! Assize's data formats, in the order in which a build uses them.
//!
//! ```text
//! derivation ── resolve ──▶ action ── execute ──▶ NAR ── hash ──▶ NarHash
//! (author)                  (input hash)          (output)        (output hash)
//!                               └─────── statement: "I executed it and got this", signed ──▶ feed
//! ```
//!
//! * [`limits`]: the size and count limits of all formats.
//! * [`id`]: typed hashes.
//! * [`encode`]: the canonical encoding.
//! * [`mod@format`]: the versions of stored formats.
//! * [`compat`]: names and encodings of earlier releases.
//! * [`plain`]: escaping of untrusted text for display.
//! * [`name`]: validated names and guest paths.
//! * [`glob`]: patterns for excluded and executable files.
//! * [`sri`]: the expected hash of a fetched file.
//! * [`location`]: the URLs and packages from which a file can be fetched.
//! * [`derivation`]: a build as its author wrote it. Its inputs may be outputs of other
//!   derivations.
//! * [`graph`]: the dependency graph of derivations.
//! * [`action`]: a derivation with every input replaced by its hash.
//! * [`output`]: the outputs of an execution.
//! * [`nar`]: the archive format of inputs and outputs.
//! * [`execution_proof`]: transcripts and execution proofs.
//! * [`trace`]: an execution's host calls, used to find where two executions diverge.
//! * [`key`]: keys, signatures and signing contexts.
//! * [`statement`]: statements signed by attesters.
//! * [`feed`]: the append-only log of one attester's statements.
//! * [`intoto`]: attestations in the in-toto format, for use by other tools.
//! * [`evidence`]: proofs against keys, and the file format for statements and proofs.
//! * [`message`]: requests, responses and gossip between nodes.
//! * [`rebuild_request`]: signed requests to execute actions.
//! * [`site`]: the files that a web server provides to browsers.
//! * [`time`]: timestamps for state machines, which have no clock.
//! * [`ticket`]: strings that tell others how to reach a node.
//!
//! This crate has no I/O, no clock, no randomness and no async code. It compiles for
//! `wasm32-unknown-unknown`, so that a browser can perform the same checks as a node.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod action;
#[doc(hidden)]
pub mod capitals;
pub mod compat;
#[doc(hidden)]
pub mod compressed;
pub mod derivation;
pub mod encode;
pub mod evidence;
pub mod execution_proof;
pub mod feed;
pub mod format;
pub mod glob;
pub mod graph;
pub mod id;
pub mod intoto;
pub mod json;
pub mod key;
pub mod limits;
pub mod location;
pub mod message;
pub mod name;
pub mod nar;
pub mod output;
pub mod plain;
pub mod rebuild_request;
mod recipe;
pub mod release;
#[doc(hidden)]
pub mod secret;
pub mod site;
#[doc(hidden)]
pub mod spelling;
pub mod sri;
pub mod statement;
#[doc(hidden)]
pub mod swarm;
pub mod text;
pub mod ticket;
pub mod time;
pub mod trace;
pub mod wrapper;
