//! The errors of a group's client.

use std::io;

use protocol::{key::AttesterKey, name::Name, plain::escape_line};

use crate::{Cancellation, supplier::UpdateError};

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the operation was cancelled")]
    Cancelled(Cancellation),
    #[error("network access is disabled")]
    Offline,
    #[error("no group has been joined")]
    NoGroup,
    #[error("version {number} of `{name}` does not lead to this document")]
    OtherGroup { name: Name, number: u64 },
    #[error("too few members of `{0}` have signed recently")]
    NoQuorum(Name),
    #[error("the agreed rule can no longer be met")]
    RuleNotAgreed,
    #[error("no source has the whole feed of {0}")]
    PartialFeed(AttesterKey),
    #[error("no node in the link has the group's document")]
    LinkUnanswered,
    #[error("the link names only this machine's node")]
    LinkToOwnNode,
    #[error("cannot reach {}", escape_line(&.0.join(", ")))]
    LinkUnreachable(Vec<String>),
    /// Contains the mirror that demands no login, if one is known.
    #[error("a mirror may be public")]
    Unguarded(Option<String>),
    #[error("a running node serves the private group")]
    LeavesWhileServing,
    #[error("the user's policy would become invalid")]
    BreaksPolicy(#[source] Box<trust::policy::PolicyError>),
    #[error(transparent)]
    Group(#[from] trust::group::GroupError),
    #[error(transparent)]
    Mirror(#[from] Box<mirror::Fault>),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Lookup(#[from] store::LookupError),
    #[error(transparent)]
    Ingest(#[from] store::IngestError),
    #[error(transparent)]
    KeyFile(#[from] attest::key::KeyFileError),
    #[error(transparent)]
    Trust(#[from] attest::judgement::TrustStateError),
    #[error(transparent)]
    Peers(#[from] net::peers::PeersError),
    #[error(transparent)]
    Driver(#[from] net::driver::DriverError),
    #[error(transparent)]
    Control(#[from] net::control::ControlError),
}

impl From<UpdateError> for Error {
    fn from(error: UpdateError) -> Self {
        match error {
            UpdateError::Node(error) => error.into(),
            UpdateError::Store(error) => error.into(),
        }
    }
}

impl From<attest::skipped_feed::RememberError> for Error {
    fn from(error: attest::skipped_feed::RememberError) -> Self {
        use attest::skipped_feed::RememberError;

        match error {
            RememberError::Io(error) => error.into(),
            RememberError::Ingest(error) => error.into(),
        }
    }
}
