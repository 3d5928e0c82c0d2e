//! The exit codes and hints for the errors of the store, the keys, the network and other parts.

use std::{error::Error, path::Path};

use node::{
    attest::AttestError,
    control::ControlError,
    driver::DriverError,
    judgement::TrustStateError,
    key::{Doubt, KeyFileError},
    net::peers::PeersError,
    profile::ProfileError,
    provenance::ProvenanceError,
    sets::LockError,
    shell::quote_path,
    watch,
};
use protocol::{format::Newer, statement::SignError};
use store::{AppendSignedError, OpenError};

use super::execution::not_deterministic;
use crate::exit::{CliError, Code, UPGRADE_HINT};

/// The hint for a key that cannot sign without its passphrase or ssh-agent.
pub const UNLOCK_HINT: &str = "add the key to ssh-agent with `ssh-add FILE`; for an encrypted key, you can also set `ASSIZE_PASSPHRASE_FILE`";

impl From<std::io::Error> for CliError {
    fn from(error: std::io::Error) -> Self {
        let fault = node::tools::Fault::inside(&error);
        fault.map_or_else(|| Self::from_error(Code::Failed, &error), super::pins::fault)
    }
}

impl From<store::LookupError> for CliError {
    fn from(error: store::LookupError) -> Self {
        lookup_error(&error)
    }
}

/// Converts an error from a store lookup.
fn lookup_error(error: &store::LookupError) -> CliError {
    match error {
        // This error already says what to do, so it needs no hint.
        store::LookupError::Served(served) if !is_store_failure(served) => {
            CliError::from_error(Code::Failed, error)
        }
        _ => CliError::from_error(Code::StoreDamaged, error)
            .hint("run `assize store verify` to check the store"),
    }
}

/// Returns `true` if the process that has the store open reports a failure of the store itself,
/// such as a full disk.
fn is_store_failure(error: &store::ServedError) -> bool {
    error.fault().is_some_and(|fault| fault != store::Fault::Refused)
}

impl From<store::RecordError> for CliError {
    fn from(error: store::RecordError) -> Self {
        match &error {
            store::RecordError::Pin(_) => Self::from_error(Code::Usage, &error)
                .hint("choose a name of 1 to 1,024 bytes without control characters"),
            // This error already says what to do, so it needs no hint.
            store::RecordError::Served(served) if !is_store_failure(served) => {
                Self::from_error(Code::Failed, &error)
            }
            _ => Self::from_error(Code::Failed, &error)
                .hint("run `assize doctor` to check the free disk space"),
        }
    }
}

impl From<store::GetError> for CliError {
    fn from(error: store::GetError) -> Self {
        match &error {
            store::GetError::Missing { .. } => Self::from_error(Code::NotFound, &error),
            store::GetError::Damaged { .. } => Self::from_error(Code::StoreDamaged, &error).hint(
                "run `assize store verify --repair` to move corrupted archives to the quarantine",
            ),
            store::GetError::Disk(_) => Self::from_error(Code::Failed, &error),
        }
    }
}

impl From<KeyFileError> for CliError {
    fn from(error: KeyFileError) -> Self {
        let hint = match &error {
            KeyFileError::Exposed { path, .. } => {
                format!(
                    "run `chmod 600 {}`; if someone else may have read the key, run `assize key rotate` next",
                    node::shell::quote(&path.to_string_lossy())
                )
            }
            KeyFileError::Content { .. } => {
                "move the file away, then restore the key from a backup with `assize key restore DIR`".into()
            }
            KeyFileError::Exists { path, .. } => {
                format!(
                    "keep `{}`; to use another key, choose another store with `--home DIR`",
                    path.display()
                )
            }
            KeyFileError::WrongPassphrase { .. } | KeyFileError::EmptyPassphrase => "try again with another passphrase".into(),
            KeyFileError::Io { .. } | KeyFileError::Foreign { .. } | KeyFileError::Random(_) => {
                return Self::from_error(Code::Failed, &error);
            }
        };
        Self::from_error(Code::Key, &error).hint(hint)
    }
}

impl From<TrustStateError> for CliError {
    fn from(error: TrustStateError) -> Self {
        if matches!(&error, TrustStateError::Io { what: "read", path, .. } if path.ends_with("group.json"))
        {
            return Self::from_error(Code::Failed, &error)
                .hint("run `assize group leave`, and join again");
        }
        if let TrustStateError::Io { what: "use", source, .. } = &error
            && let Some(clash) =
                source.get_ref().and_then(|inner| inner.downcast_ref::<trust::group::GroupError>())
        {
            return clash.into();
        }

        match &error {
            TrustStateError::Io { .. } => Self::from_error(Code::Failed, &error),
            TrustStateError::Roster { path, .. } => {
                Self::from_error(Code::Policy, &error).hint(format!("fix or remove `{}`", path.display()))
            }
            TrustStateError::Own(_) => Self::from_error(Code::Policy, &error)
                .hint("this machine is `self`; remove the other name with `assize trust remove NAME`"),
            TrustStateError::Policy(_) => Self::from_error(Code::Policy, &error).hint(
                "run `assize trust list` to see the names that rules can use, which a new version of your group may have changed, then fix `policy` in the configuration",
            ),
            TrustStateError::Lookup(lookup) => lookup_error(lookup),
        }
    }
}

impl From<trust::roster::RosterError> for CliError {
    fn from(error: trust::roster::RosterError) -> Self {
        Self::from_error(Code::Policy, &error).hint("run `assize trust list` to see the roster")
    }
}

impl From<store::IngestError> for CliError {
    fn from(error: store::IngestError) -> Self {
        match error {
            store::IngestError::Lookup(error) => error.into(),
            store::IngestError::Record(error) => error.into(),
        }
    }
}

impl From<AppendSignedError> for CliError {
    fn from(error: AppendSignedError) -> Self {
        match error {
            AppendSignedError::Ingest(error) => error.into(),
            AppendSignedError::Feed(_) => Self::from_error(Code::Failed, &error)
                .hint("this key has been replaced; run `assize key show` to see the current one"),
            AppendSignedError::Sign(SignError::Signer(error)) => error.into(),
            AppendSignedError::Sign(_) => Self::from_error(Code::Failed, &error),
        }
    }
}

impl From<AttestError> for CliError {
    fn from(error: AttestError) -> Self {
        match error {
            AttestError::Lookup(error) => error.into(),
            AttestError::Append(error) => error.into(),
            AttestError::Key(error) => error.into(),
            _ => {
                Self::new(Code::Failed, format!("cannot sign: {error}")).hint(signing_hint(&error))
            }
        }
    }
}

impl From<protocol::key::SignerError> for CliError {
    fn from(error: protocol::key::SignerError) -> Self {
        Self::from_error(Code::Key, &error).hint(UNLOCK_HINT)
    }
}

impl From<node::eval::EvalError> for CliError {
    fn from(error: node::eval::EvalError) -> Self {
        let code = if error.is_missing() { Code::NotFound } else { Code::Evaluation };
        let mut this = Self::new(code, &error);
        this.details = error.trace.iter().take(8).cloned().collect();
        this.hint = error.hint();
        this
    }
}

impl<E: Error + 'static> From<node::schedule::ScheduleError<E>> for CliError {
    fn from(error: node::schedule::ScheduleError<E>) -> Self {
        use node::schedule::ScheduleError;
        match &error {
            ScheduleError::NotDeterministic { action, .. } => {
                Self::from_error(Code::NotDeterministic, &error).hint(not_deterministic(action))
            }
            ScheduleError::Graph(_) => Self::from_error(Code::Evaluation, &error),
            ScheduleError::Source { .. } => Self::from_error(Code::NotFound, &error),
            ScheduleError::Unresolved(_) => Self::from_error(Code::BuildFailed, &error),
            ScheduleError::Known(_) => Self::from_error(Code::StoreDamaged, &error)
                .hint("run `assize store verify` to check the store"),
        }
    }
}

impl From<trust::resolve::ResolveError<store::LookupError>> for CliError {
    fn from(error: trust::resolve::ResolveError<store::LookupError>) -> Self {
        use trust::resolve::ResolveError;
        match error {
            ResolveError::Lookup(error) => error.into(),
            ResolveError::Graph(_) => Self::from_error(Code::Evaluation, &error),
        }
    }
}

/// Returns a hint for resolving a signing error.
pub fn signing_hint(error: &AttestError) -> &'static str {
    match error {
        _ if CliError::from_error(Code::Failed, error).summary().0.contains(Newer::WORDS) => {
            UPGRADE_HINT
        }
        AttestError::LaterHead => {
            "check the clock; if it was wrong, the next signed build resolves this"
        }
        AttestError::Void { .. } => {
            "run `assize key rotate`, then share the new key with the people who trust you"
        }
        AttestError::Doubt(Doubt::UsedElsewhere { .. }) => {
            "if the key was stolen, see `assize key revoke --help`; otherwise, stop the other machine and run `assize attest publish --force`"
        }
        AttestError::Doubt(_) | AttestError::Sync(_) => {
            "run `assize attest publish` when a peer is reachable, or with `--force` if the key has signed nothing that this store lacks"
        }
        AttestError::Append(AppendSignedError::Sign(SignError::Signer(_))) => UNLOCK_HINT,
        AttestError::Append(_) | AttestError::Key(_) | AttestError::Lookup(_) => {
            "run `assize doctor` to check the key and the free disk space"
        }
    }
}

pub(super) fn open_error(directory: &Path, error: &OpenError) -> CliError {
    let code = match error {
        OpenError::Index(_) => Code::StoreDamaged,
        _ => Code::Failed,
    };
    let described = CliError::from_error(code, error);
    let home = directory.display();
    match error {
        // These errors already say what to do, so they need no hint.
        OpenError::Connect(_) | OpenError::Served(_) => described,
        OpenError::Busy { .. } => CliError::new(code, "a node is already running")
            .hint("run `assize node status` to see it, or `assize node stop` to stop it"),
        OpenError::Foreign { .. } => described
            .hint("run the command as that user, or choose another store with `--home DIR`"),
        OpenError::Writable { .. } => described.hint(format!(
            "if you trust the files in it, run `chmod 700 {}`; otherwise, remove them",
            quote_path(directory)
        )),
        _ => described.hint(format!(
            "run `assize doctor` to check that `{home}` is writable and has free space"
        )),
    }
}

impl From<ProfileError> for CliError {
    fn from(error: ProfileError) -> Self {
        let (code, hint) = match &error {
            ProfileError::Io(..) | ProfileError::Lock(_) => {
                (Code::Failed, "run `assize doctor` to check the store")
            }
            ProfileError::Damaged(path, _) => {
                let current = path.ancestors().find(|at| at.ends_with("current"));
                let anew =
                    current.map(|link| format!(", or remove `{}` to start again", link.display()));
                return Self::from_error(Code::StoreDamaged, &error).hint(format!(
                    "choose another of `assize generations` with `assize rollback NUMBER`{}",
                    anew.unwrap_or_default()
                ));
            }
            ProfileError::NotInstalled(_) => (
                Code::NotFound,
                "run `assize list` to see the installed programs; `assize use` manages a project's pinned tools",
            ),
            ProfileError::Changed(_) => (Code::Failed, "run the command again"),
            ProfileError::NoGeneration(_) | ProfileError::NoParent => {
                (Code::NotFound, "run `assize generations` to list the generations")
            }
        };
        Self::from_error(code, &error).hint(hint)
    }
}

impl From<LockError> for CliError {
    fn from(error: LockError) -> Self {
        Self::from_error(Code::Evaluation, &error)
            .hint("fix the file, or remove it and add the sets again with `assize add NAME ORIGIN`")
    }
}

impl From<ProvenanceError> for CliError {
    fn from(error: ProvenanceError) -> Self {
        let (code, hint) = match &error {
            ProvenanceError::TooLong { .. } => {
                (Code::Failed, "use an attribute of the project instead of the action")
            }
            ProvenanceError::Node(_) => {
                (Code::Unreachable, "run `assize node status` to see the connected peers")
            }
            ProvenanceError::Lookup(_) | ProvenanceError::Record(_) => {
                (Code::Failed, "run `assize doctor` to check the free disk space")
            }
        };
        Self::from_error(code, &error).hint(hint)
    }
}

impl From<PeersError> for CliError {
    fn from(error: PeersError) -> Self {
        match &error {
            PeersError::MissingPeerId(_) => Self::from_error(Code::Usage, &error).hint(
                "copy the whole address that `assize node status` prints on the other machine",
            ),
            PeersError::Io { .. } | PeersError::Content { .. } | PeersError::TooMany { .. } => {
                Self::from_error(Code::Failed, &error)
            }
        }
    }
}

impl From<DriverError> for CliError {
    fn from(error: DriverError) -> Self {
        match &error {
            DriverError::Net(_) => Self::from_error(Code::Failed, &error).hint(
                "stop the program that uses the port, or choose a free port with `--listen /ip4/0.0.0.0/tcp/0`",
            ),
            DriverError::Lookup(_) => {
                Self::from_error(Code::StoreDamaged, &error).hint("run `assize store verify` to check the store")
            }
            DriverError::Key(_) => Self::from_error(Code::Key, &error),
            DriverError::TrustState(_) | DriverError::Peers(_) | DriverError::UnknownFeeds(_) => Self::from_error(Code::Failed, &error),
        }
    }
}

impl From<ControlError> for CliError {
    fn from(error: ControlError) -> Self {
        match &error {
            ControlError::NotRunning { .. } => {
                Self::new(Code::Unreachable, &error).hint("run `assize node start` to start one")
            }
            ControlError::Address { .. } => Self::from_error(Code::Failed, &error)
                .hint("choose a free port with `--metrics 127.0.0.1:0`"),
            ControlError::Socket(_) | ControlError::Response(_) => {
                Self::from_error(Code::Unreachable, &error)
            }
        }
    }
}

impl From<watch::WatchError> for CliError {
    fn from(error: watch::WatchError) -> Self {
        match error {
            watch::WatchError::TrustState(error) => error.into(),
            watch::WatchError::Lookup(error) => error.into(),
        }
    }
}
