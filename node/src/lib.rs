//! Combines evaluation, builds, fetches, votes and the network. Trust decisions are made in the
//! `trust` crate. Begin with [`Machine`].
//!
//! ```text
//! eval ─▶ derivations ─▶ schedule.rs ─▶ realise.rs ─┬▶ exec            runs WebAssembly in a worker
//!                                                   ├▶ fetch           gets a file, checks its hash
//!                                                   └▶ substitute.rs   downloads accepted outputs
//! ```
//!
//! The crates in the subdirectories are re-exported under their public paths.
#![forbid(unsafe_code)]
#![deny(clippy::print_stdout, clippy::print_stderr, clippy::exit)]

#[doc(hidden)]
pub mod admin;
mod archives;
mod builders;
pub mod compat;
pub mod config;
#[doc(hidden)]
pub mod crates;
#[doc(hidden)]
pub mod daemon;
#[doc(hidden)]
pub mod duties;
pub mod evidence;
#[doc(hidden)]
pub mod fault_marks;
#[doc(hidden)]
pub mod further_groups;
#[doc(hidden)]
pub mod install_records;
#[doc(hidden)]
pub mod known_stores;
#[doc(hidden)]
pub mod lag;
pub mod machine;
#[doc(hidden)]
pub mod member;
#[doc(hidden)]
pub mod namesake;
mod notices;
pub mod provenance;
pub mod realise;
pub mod rebuild;
pub mod release;
pub mod running;
pub mod schedule;
#[doc(hidden)]
pub mod set_updates;
pub mod sets;
mod setup;
pub mod substitute;
pub mod template;
#[doc(hidden)]
pub mod tools;
#[doc(hidden)]
pub mod typed;
pub mod watch;

#[doc(inline)]
pub use machine::Machine;
#[doc(inline)]
pub use {
    access, attest,
    attest::{intoto, judgement, key, sharing},
    eval, fetch,
    local::{builtin, cache, document, ignored, source, tree},
    mirror, net,
    net::{control, driver},
    platform::{confine, shell},
    run,
    run::{profile, program},
    sync::supplier,
};
#[doc(hidden)]
pub use {
    bom,
    exec::probe,
    local::{records, staging},
    sync,
};

/// Executes actions. The rest of `exec` exposes wasmtime, and is meant only for `run`.
pub mod build {
    pub use exec::{
        Abort, BuildError, Builder, Built, Call, Failure, FrameError, Limits, ModuleError, Modules,
        Options, Progress, Refused, Region, Tier, Usage, check, compile, fingerprint,
        function_name, optimize, worker_main,
    };
}

/// The processors of this machine.
pub mod priority {
    pub use platform::priority::processors;

    /// Does nothing.
    #[deprecated = "workers have a low priority, and need no announcement"]
    pub fn announce(_: &local::cache::Cache) {}
}
