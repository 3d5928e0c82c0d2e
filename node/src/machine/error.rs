//! The errors of a machine. Exit codes and hints are left to the front end.

pub mod crates;
pub(crate) mod exports;
pub mod extra;

use std::{io, path::PathBuf};

use eval::BUILD_FILE;
use fetch::FetchError;
use local::source::SourceError;
use platform::shell::quote;
use protocol::{
    derivation::DerivationError,
    id::{ActionId, NarHash},
    key::{AttesterKey, KeyError},
    name::Name,
};
use run::{
    profile::{ProfileError, Selection},
    program::ProgramError,
};
use store::{LookupError, OpenError};

use self::extra::ExtraError;
use crate::{
    config::ConfigError,
    realise::Failed,
    release::{Reference, ReleaseFileError},
    schedule::ScheduleError,
    sets::{Origin, Pin},
    substitute::SubstituteError,
    supplier::UpdateError,
};

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The error type of [`super::Machine`].
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Project(#[from] ProjectError),
    #[error(transparent)]
    Package(#[from] PackageError),
    #[error(transparent)]
    Release(#[from] ReleaseError),
    #[error(transparent)]
    Set(#[from] SetError),
    #[error(transparent)]
    Install(#[from] InstallError),
    #[error(transparent)]
    Publish(#[from] PublishError),
    #[error(transparent)]
    Member(#[from] MemberError),
    #[error(transparent)]
    Group(#[from] trust::group::GroupError),
    #[error(transparent)]
    Link(#[from] mirror::LinkError),
    #[error(transparent)]
    Mirror(#[from] Box<mirror::Fault>),
    #[error(transparent)]
    Push(#[from] mirror::PushError),
    #[error("the time is up")]
    TimeUp,
    #[error("interrupted")]
    Interrupted,
    #[error("cannot read `{path}`")]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("cannot open the store `{home}`")]
    Open { home: PathBuf, source: OpenError },
    #[error("cannot use `{path}`")]
    Config { path: PathBuf, source: Box<ConfigError> },
    #[error(transparent)]
    Passphrase(Box<dyn std::error::Error + Send + Sync>),
    #[error("ssh-agent does not have {0}")]
    NotInAgent(AttesterKey),
    #[error("unknown builder `{0}`")]
    UnknownAttester(String),
    #[error("nothing was changed, because your policy would become invalid")]
    BreaksPolicy(#[source] Box<trust::policy::PolicyError>),
    #[error("cannot execute the builds of others without a sandbox")]
    Unconfined(#[source] platform::confine::Unsupported),
    #[error("cannot realise `{}`: {}", .0.name, .0.error)]
    Failed(Box<Failed>),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Serve(#[from] store::ServeError),
    #[error(transparent)]
    Lookup(#[from] LookupError),
    #[error(transparent)]
    Record(#[from] store::RecordError),
    #[error(transparent)]
    Get(#[from] store::GetError),
    #[error(transparent)]
    Ingest(#[from] store::IngestError),
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Eval(#[from] eval::EvalError),
    #[error(transparent)]
    Fetch(Box<FetchError>),
    #[error(transparent)]
    Schedule(Box<ScheduleError<LookupError>>),
    #[error(transparent)]
    Resolve(#[from] trust::resolve::ResolveError<LookupError>),
    #[error(transparent)]
    Provenance(#[from] crate::provenance::ProvenanceError),
    #[error(transparent)]
    Lock(#[from] crate::sets::LockError),
    #[error(transparent)]
    Profile(#[from] ProfileError),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    KeyFile(#[from] attest::key::KeyFileError),
    #[error(transparent)]
    Signer(#[from] protocol::key::SignerError),
    #[error(transparent)]
    Attest(#[from] attest::AttestError),
    #[error(transparent)]
    Trust(#[from] attest::judgement::TrustStateError),
    #[error(transparent)]
    Peers(#[from] net::peers::PeersError),
    #[error(transparent)]
    Driver(#[from] net::driver::DriverError),
    #[error(transparent)]
    Control(#[from] net::control::ControlError),
}

impl Error {
    /// Returns `true` if the requested file or attribute does not exist.
    pub fn is_missing(&self) -> bool {
        match self {
            Self::Eval(error) => error.is_missing(),
            Self::Io(error) => ExtraError::inside(error).is_some_and(ExtraError::is_missing),
            Self::Unreadable { source, .. }
            | Self::Project(ProjectError::Unreadable { source, .. }) => {
                source.kind() == io::ErrorKind::NotFound
            }
            _ => false,
        }
    }
}

impl From<UpdateError> for Error {
    fn from(error: UpdateError) -> Self {
        match error {
            UpdateError::Node(error) => error.into(),
            UpdateError::Store(error) => error.into(),
        }
    }
}

impl From<ScheduleError<LookupError>> for Error {
    fn from(error: ScheduleError<LookupError>) -> Self {
        Self::Schedule(error.into())
    }
}

/// The reason why a project cannot be found or evaluated.
#[derive(Debug, thiserror::Error)]
pub enum ProjectError {
    #[error("cannot unpack the built-in packages: {0}")]
    Builtin(io::Error),
    #[error("cannot read `{path}`")]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("`{file}` is outside of `{root}`")]
    OutsideRoot { file: PathBuf, root: PathBuf },
    #[error("the built-in packages cannot be changed or published")]
    NotOwn,
    #[error("`./{BUILD_FILE}` belongs to another user")]
    Foreign,
    #[error("cannot tell whether the project has its own `{name}`")]
    Shadowing { name: String, source: Box<Error> },
    #[error("the evaluation still needs more sources after {0} rounds")]
    TooManyRounds(usize),
    #[error("some sources have not been fetched yet")]
    NotFetched(Box<eval::Evaluation>),
    #[error("new statements have changed an output that the evaluation read")]
    ReadChanged,
    #[error(transparent)]
    SourceChanged(SourceError),
    #[error("the project has {0} packages; choose one")]
    SeveralInProject(usize),
    #[error("`{attribute}` contains {count} packages; choose one")]
    Several { attribute: String, count: usize },
}

/// The reason why an action, its output or its program cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PackageError {
    #[error("`{0}` matches several actions")]
    AmbiguousAction(String),
    #[error("unknown action `{0}`")]
    UnknownAction(String),
    #[error("the inputs of `{0}` have not been built yet")]
    InputsUnknown(String),
    #[error("the output of {action} is not accepted")]
    NotAccepted { action: ActionId, is_disputed: bool },
    #[error("the output of {0} is not in the store")]
    NotStored(ActionId),
    #[error("`{0}` is disputed; nothing was downloaded")]
    Disputed(String),
    #[error("there are not enough votes yet; nothing was downloaded")]
    Pending,
    #[error(transparent)]
    Download(SubstituteError),
    /// Voters agree on a fetched file that does not have the hash in its derivation.
    #[error(transparent)]
    WrongFile(SubstituteError),
    #[error("the package has no outputs")]
    NoOutputs,
    #[error("`{label}` has no main program")]
    NoMainProgram { label: String, programs: Vec<String> },
    #[error("{error} in `{label}`")]
    NoProgram { label: String, error: ProgramError, programs: Vec<String> },
    #[error("cannot run `{label}`")]
    Program { label: String, source: ProgramError },
    #[error("cannot run `{label}`")]
    Module { label: String, source: exec::ModuleError },
}

/// The reason why a release cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ReleaseError {
    /// Contains a name or a key.
    #[error("the publisher `{0}` is not in your roster")]
    UnknownPublisher(String),
    #[error("there is no valid signed release `{reference}`")]
    Missing { reference: Reference, publisher: Name },
    #[error("cannot use `{path}`")]
    File { path: PathBuf, source: ReleaseFileError },
    #[error("{publisher}/{name} {version} was withdrawn, or its key is not valid")]
    Withdrawn { publisher: Name, name: Name, version: Name },
    #[error("the sources have {0} bytes, which exceeds the limit")]
    TooLarge(u64),
    #[error("{0} is a private archive")]
    Private(NarHash),
    #[error(transparent)]
    Download(SubstituteError),
    #[error("`{publisher}/{name}` is a package set")]
    IsSet { publisher: Name, name: Name },
    #[error(transparent)]
    Derivation(DerivationError),
    #[error("`{label}` was not built from its sources")]
    WrongOutput { label: String, publisher: Name, released: NarHash, built: NarHash },
    #[error("`{0}` is not accepted")]
    NotAccepted(String),
}

/// The reason why a package set cannot be used or updated.
#[derive(Debug, thiserror::Error)]
pub enum SetError {
    #[error("cannot get the pinned version of `{name}` from {origin}")]
    Unavailable { name: Name, origin: Box<Origin>, source: Box<Error> },
    #[error("the files of `{name}` have changed")]
    Changed { name: Name, pin: Box<Pin>, found: NarHash },
    #[error("the files of `{name}` have changed, but its version has not")]
    SameVersion { name: Name, origin: Box<Origin> },
    #[error("{repository} has no branch or tag `{reference}`")]
    NoReference { repository: String, reference: String },
    #[error("`{0}` is not a package set")]
    IsPackage(Reference),
    #[error("cannot unpack `{name}`")]
    Unpack { name: Name, source: io::Error },
    #[error("the project has no package set or fetch `{0}`")]
    Unknown(String),
    #[error("cannot evaluate the project with the new versions")]
    Evaluation(#[source] Box<Error>),
}

/// The reason why a program cannot be installed.
#[derive(Debug, thiserror::Error)]
pub enum InstallError {
    #[error("only single packages can be installed")]
    Several { packages: Vec<String>, source: Box<Error> },
    /// The current directory has a project, which may have the package.
    #[error("there is no built-in package `{}`", quote(.0))]
    NotBuiltin(String),
    #[error("the name `{name}` is taken, so `{attribute}` cannot have it")]
    NameTaken { name: Name, attribute: String },
    #[error("`{name}` is already installed")]
    Installed { name: Name, from: Box<Selection> },
    #[error("`{attribute}` would hide the command `{command}`")]
    WouldHide { name: Name, attribute: String, command: PathBuf },
    #[error("cannot upgrade `{name}`")]
    Upgrade { name: Name, from: Box<Selection>, source: Box<Error> },
}

/// The reason why something cannot be made public.
#[derive(Debug, thiserror::Error)]
pub enum PublishError {
    #[error("files that Git ignores would become public")]
    Ignored(Vec<PathBuf>),
    #[error("the hidden file `{0}` would become public")]
    Hidden(String),
    #[error("`{0}` has no valid version")]
    NoVersion(Name),
    #[error("cannot publish from `{0}`")]
    NotBuildFile(PathBuf),
    #[error("a copy of the project does not give the same package")]
    NotSelfContained(#[source] Option<Box<Error>>),
    #[error("{name} {version} is already published")]
    Taken { name: Name, version: Name },
}

/// The reason why this machine cannot act in a group.
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    #[error("this store has not joined a group")]
    NoGroup,
    #[error(
        "this store has joined `{name}`, and its version {number} does not lead to this document"
    )]
    OtherGroup { name: Name, number: u64 },
    #[error("a new group needs a name")]
    NoName,
    #[error("a group needs at least one member")]
    NoMembers,
    #[error("this machine is not a member of `{0}`")]
    NotMember(Name),
    #[error("this machine's key, {0}, is not among the admins")]
    NotAdmin(AttesterKey),
    #[error("the group has no {kind} `{name}`")]
    Unknown { kind: &'static str, name: String },
    #[error("too few members of `{0}` have signed recently, so nothing is accepted")]
    NoQuorum(Name),
    #[error("this machine has only a part of the feed of {0}, and cannot get the rest")]
    PartialFeed(protocol::key::AttesterKey),
    #[error("cannot get the group's package set")]
    Set(#[source] Box<Error>),
    #[error("this store shares only with its peers, but anyone may read a mirror")]
    PeersOnly,
    #[error("network access is disabled")]
    Offline,
    #[error("{0} belongs to an admin or to this store")]
    KeyInUse(AttesterKey),
    #[error("the key file `{0}` would become public")]
    KeyInMirror(PathBuf),
    #[error("cannot create the key file `{0}`")]
    KeyFile(PathBuf, #[source] io::Error),
}

impl From<ExtraError> for Error {
    fn from(error: ExtraError) -> Self {
        Self::Io(io::Error::other(error))
    }
}

impl From<crates::CrateError> for Error {
    fn from(error: crates::CrateError) -> Self {
        ExtraError::Crate(error.into()).into()
    }
}
