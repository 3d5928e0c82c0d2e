//! Does the work of a group's member.
//!
//! * `agenda.rs` orders the packages that lack the member's vote, and `builds.rs` builds them.
//! * `patches.rs` prepares the patches for each finished package.
//! * `reports.rs` signs the member's results, and checks those of the others.
//! * `statements.rs` finds the acknowledgements and approvals that are due.
//! * `set_review.rs` examines the sets that the member acknowledges. It compares each with the
//!   catalogue from `cataloguing.rs`, which admins use too.
//! * `pushing.rs` writes all that to a mirror.
//! * `inventory.rs` lists the group's archives, and `upkeep.rs` plans which ones the store keeps.

pub(crate) mod agenda;
pub mod builder_keys;
pub mod builds;
pub(crate) mod cataloguing;
mod disk_space;
pub(crate) mod inventory;
mod patches;
pub mod pushing;
pub mod reports;
pub mod set_review;
pub(crate) mod statements;
mod tables;
pub(crate) mod upkeep;

use std::sync::Arc;

use protocol::name::Name;
use serde_json::json;
use store::Store;
use tokio::time::Instant;
use trust::group::Document;

use crate::machine::{BuildOptions, Call, purpose::Purpose};

/// A member that builds for one version of its group.
#[derive(Clone)]
pub(crate) struct Member {
    /// Shares its builds, and counts only this member's votes.
    pub(crate) call: Call,
    pub(crate) store: Arc<Store>,
    pub(crate) group: Document,
    pub(crate) name: Name,
}

impl Member {
    pub(crate) fn new(call: &Call, store: &Arc<Store>, group: Document, name: Name) -> Self {
        let call = call.with(|request| {
            request.policy = Some(json!({ "rule": name, "dissent": "ignore" }));
            request.is_for_others = true;
            request.reading = BuildOptions { share: true, ..BuildOptions::default() };
            request.limit.deadline = None;
        });
        Self { call, store: store.clone(), group, name }
    }

    /// Returns the member with a number of parallel builds, and a time at which they stop.
    pub(crate) fn with_limits(&self, jobs: Option<usize>, deadline: Option<Instant>) -> Self {
        let mut member = self.clone();
        member.call.request.reading.jobs = jobs;
        member.call.request.limit.deadline = deadline;
        member
    }

    /// Returns `true` for a job whose key is in a file. It begins with an empty store, its mirror
    /// keeps the archives, and its push signs.
    fn is_diskless(&self) -> bool {
        self.call.request.purpose == Purpose::BuildForKeyFile
    }
}
