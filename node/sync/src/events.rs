//! The connection from a client to its user.

use futures::future::LocalBoxFuture;
use mirror::{Address, Fault};
use net::driver::NodeEvent;
use protocol::{key::AttesterKey, name::Name};
use trust::group::{Document, PackageSet};

use crate::Standing;

/// Receives the events of a client, and can cancel its operations. The methods are called from
/// several threads.
pub trait Observer: Send + Sync {
    fn notify(&self, event: Event<'_>);

    /// Completes when the running operation must end. It is polled in a tokio runtime.
    fn cancellation(&self) -> LocalBoxFuture<'_, Cancellation> {
        Box::pin(std::future::pending())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cancellation {
    Interrupted,
    TimeUp,
}

/// Something that the user should know, and that does not make an operation fail.
pub enum Event<'e> {
    /// The user has interrupted an operation.
    Interrupted,
    /// An event of the temporary node.
    Node(&'e NodeEvent),
    /// Peers have statements that did not arrive in time.
    NotSynced,
    /// These peers are not connected. Each is named by its owner, or else by its id.
    PeersDown(&'e [String]),
    NoNodeAnswers,
    /// Like [`Event::NoNodeAnswers`], on a machine without a network.
    Offline {
        answered_at: Option<u64>,
    },
    HeldSet(&'e HeldSet),
    /// The first fault of a mirror in one refresh.
    Mirror(&'e Fault),
    WaitingForMirror(&'e Address),
    /// A part of a long feed is needed, but cannot be downloaded.
    VotesUnavailable {
        key: &'e AttesterKey,
        name: Option<&'e Name>,
    },
    /// The index of a long feed contradicts that feed.
    FalseIndex {
        key: &'e AttesterKey,
        name: Option<&'e Name>,
    },
    /// The state of the group after a refresh.
    Standing(&'e Standing),
    GroupChanged {
        old: &'e Document,
        new: &'e Document,
    },
    /// The group has become private, so the remembered mirror is forgotten.
    PushesStopped,
}

/// Drops the events of another observer, but still obeys its cancellation.
pub(crate) struct Muted(pub(crate) std::sync::Arc<dyn Observer>);

impl Observer for Muted {
    fn notify(&self, event: Event<'_>) {
        if let Event::Interrupted = event {
            self.0.notify(event);
        }
    }

    fn cancellation(&self) -> LocalBoxFuture<'_, Cancellation> {
        self.0.cancellation()
    }
}

/// A due set that users do not take yet.
pub struct HeldSet {
    pub set: PackageSet,
    /// The agreed members that have not acknowledged the set.
    pub missing: Vec<Name>,
}
