//! The client of a group. It asks the group's mirrors and nodes, verifies their answers, and
//! downloads archives. It can neither evaluate, build nor run anything.
//!
//! ```text
//! mirrors, nodes ── refresh ──▶ the group's files, the store ── view ──▶ View
//!                ── download ─▶ the store
//! ```
//!
//! Only a refresh adopts a new version of the group. Begin with `GroupClient` in `client.rs`.
#![forbid(unsafe_code)]
#![deny(clippy::print_stdout, clippy::print_stderr, clippy::exit)]

mod agreement;
mod bases;
#[doc(hidden)]
pub mod catalogue;
mod checkpoints;
mod client;
mod confirmation;
mod disputes;
mod downloads;
mod error;
mod events;
mod excerpts;
mod files;
mod joining;
mod links;
mod pages;
mod peers;
mod privacy;
mod refresh;
mod sets;
mod standing;
mod state;
pub mod supplier;
mod view;
mod voters;

#[doc(hidden)]
pub use self::{
    agreement::{MissingApprovals, OpenChange},
    client::{Author, GroupClient, Settings, Terms},
    confirmation::Outstanding,
    downloads::Connection,
    error::{Error, Result},
    events::{Cancellation, Event, HeldSet, Observer},
    files::GroupFiles,
    pages::PageStore,
    peers::{NodeGuard, Peers},
    refresh::{CurrentMirrors, News},
    sets::{DeliveredSets, RECENT_SETS, is_hurried},
    state::{Depth, LastRefresh, Patience, SyncState, Unreached},
    view::{
        View,
        reports::{Accepted, Reports},
    },
};
pub use self::{
    joining::JoinPlan,
    peers::{COMMAND_CAPACITY, LocalNode, Reach},
    standing::Standing,
};
