//! The connection from a machine to its user.

use std::{path::Path, pin::Pin, sync::Arc};

use net::driver::NodeEvent;
use protocol::{
    id::{ActionId, DerivationId},
    location::Location,
    name::Name,
};
use store::StoreEvent;
use trust::{group::Document, verdict::Verdict};

use super::{
    Standing,
    notice::{BuildReason, Notice, Recipe},
};
use crate::{
    compat::{self, MigrationError},
    lag::Lag,
    realise::{self, Observer},
    release::Judged,
    schedule::Counts,
    sets::Origin,
};

/// Shows what a [`super::Machine`] does, and asks its user. The methods are called from several
/// threads. By default, they show nothing and answer nothing.
pub trait Frontend: Send + Sync {
    fn notify(&self, _event: Event<'_>) {}

    /// Like [`Frontend::notify`], for an event that has only a text.
    fn note(&self, _text: &str) {}

    /// Like [`Frontend::note`]. One operation may send the same warning several times.
    fn warn(&self, _text: &str) {}

    /// Like [`Frontend::warn`], for an output that may be the wrong one.
    fn doubt(&self, _action: &ActionId, text: &str) {
        self.warn(text);
    }

    /// Returns the observer for one build of these packages. [`Observer::on_end`] is called last.
    fn building(&self, _packages: &[String]) -> Arc<dyn Observer> {
        Arc::new(Unattended)
    }

    /// Returns a function that receives the progress of compiling a module, in percent. It is never
    /// called if the machine code is cached.
    fn compiling(&self, _name: &str, _bytes: usize) -> Box<dyn FnMut(u8)> {
        Box::new(|_| {})
    }

    /// Returns a text whose first line is the passphrase. The machine passes an error on as
    /// [`super::Error::Passphrase`].
    fn passphrase(&self) -> std::result::Result<Vec<u8>, Box<dyn std::error::Error + Send + Sync>> {
        Err("the key needs a passphrase".into())
    }

    /// Returns `true` if [`Frontend::passphrase`] would not disturb the user.
    fn knows_passphrase(&self) -> bool {
        false
    }

    /// Completes when the user wants to stop the running operation. It is polled in a tokio
    /// runtime.
    fn interruption(&self) -> Pin<Box<dyn Future<Output = ()>>> {
        Box::pin(std::future::pending())
    }

    /// Like [`Frontend::notify`], for the events that [`Event`] lacks. One operation may send the same
    /// notice several times.
    #[doc(hidden)]
    fn notice(&self, notice: Notice<'_>) {
        compat::notices::send_as_text(self, &notice);
    }

    /// Like [`Frontend::passphrase`], for the key of a group's admin. Only a person may supply it.
    #[doc(hidden)]
    fn admin_passphrase(
        &self,
    ) -> std::result::Result<Vec<u8>, Box<dyn std::error::Error + Send + Sync>> {
        Err("the admin's key needs a passphrase".into())
    }

    /// Shows a failure other than the first one, which becomes the error of the operation.
    #[doc(hidden)]
    fn also_failed(&self, _failed: &realise::Failed) {}

    /// Runs the recipe of a missing compiler, if the user agrees.
    #[doc(hidden)]
    fn offer_recipe(&self, _recipe: &Recipe) {}

    /// Returns `true` if the user takes an earlier version of a package, although it may lack a fix.
    #[doc(hidden)]
    fn accepts_lag(&self, _lag: &Lag) -> bool {
        false
    }

    /// Returns `false` if the user declines a build with this CPU time, which they have not asked for.
    #[doc(hidden)]
    fn accepts_build(&self, _seconds: f64, _reasons: &[BuildReason]) -> bool {
        true
    }
}

/// A front end without a user.
#[derive(Debug)]
pub struct Unattended;

impl Frontend for Unattended {}

impl Observer for Unattended {
    fn on_event(&self, _: &DerivationId, _: realise::Event<'_>) {}

    fn on_progress(&self, _: &Counts<'_>) {}
}

/// Something that the user should know, and that does not make an operation fail. All texts may
/// come from other people.
pub enum Event<'e> {
    /// An operation was stopped, and fails with [`super::Error::Interrupted`] as its error or cause.
    Interrupted,
    Store(StoreEvent<'e>),
    /// An event of the temporary node.
    Node(&'e NodeEvent),
    /// Peers have statements that did not arrive in time.
    NotSynced,
    /// These peers are not connected. Each has its id, and its owner's name if that is known.
    PeersDown(&'e [String]),
    /// Crates are fetched although this compiler is not in the store.
    CompilerMissing(&'e Name),
    /// A package is about to be built for an installation.
    WillBuild {
        name: &'e Name,
        cost: &'e Cost,
    },
    /// The current version of an installed program is unknown.
    NotChecked {
        name: &'e Name,
        cause: &'e super::Error,
    },
    /// Builders are configured, but cannot be asked without a running node.
    BuildersNeedNode,
    /// A local build of this derivation has contradicted the cluster, whose results are discarded.
    ClusterRefuted(&'e Name),
    Mirror(&'e mirror::Fault),
    /// A part of a long feed is needed, but cannot be downloaded. Its actions are not accepted.
    VotesUnavailable {
        key: &'e protocol::key::AttesterKey,
        name: Option<&'e Name>,
    },
    /// The state of the group, after the mirrors were asked. Sent again during long operations.
    Standing(&'e Standing),
    /// The store has adopted a later version of its group.
    GroupChanged {
        old: &'e Document,
        new: &'e Document,
    },
    /// A store in which all builds were public is being migrated.
    Migrating,
    NotMigrated(&'e MigrationError),
    /// The store's configuration `own` replaces some of the user's settings. Sent each time they
    /// are read.
    HiddenSettings {
        keys: &'e [String],
        user: &'e Path,
        own: &'e Path,
    },
    /// A line from `std.trace`.
    Trace(&'e str),
    /// The project's attribute is used instead of the release with this name.
    ShadowsRelease(&'e str),
    /// The project's attribute is used instead of the built-in package with this name.
    ShadowsBuiltin(&'e str),
    DownloadingSet(&'e Name),
    /// A package set lacks these paths, which Git ignores.
    Omitted(&'e [protocol::glob::Glob]),
    /// A part of this source is not checked out.
    Incomplete(&'e std::path::Path, local::ignored::Gap),
    /// A notice of the build that has unpacked a package set.
    Unpacked(&'e str),
    /// A set was not updated, because its origin has only an older version.
    KeptNewerSet {
        name: &'e Name,
        origin: &'e Origin,
    },
    /// A fetch was not updated, because its version and its hash are not unique string literals.
    FetchNotEditable(&'e Location),
    /// A release is about to be installed. Unless it is accepted, it is built from its sources.
    ReleaseJudged {
        label: &'e str,
        judged: &'e Judged,
    },
    /// A program was not upgraded, because it comes from a release file.
    NotUpgradable(&'e Name),
    /// A build was not signed, because its statement was retracted.
    Retracted(&'e ActionId),
    /// An action is accepted although some voters got other outputs.
    Alarm {
        action: &'e ActionId,
        verdict: &'e Verdict,
    },
}

/// The measured cost of building a package and its dependencies in an empty store.
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Cost {
    pub builds: u64,
    pub cpu_seconds: f64,
    #[serde(rename = "memoryMiB")]
    pub memory_mib: u64,
    #[serde(rename = "sizeMiB")]
    pub size_mib: f64,
}
