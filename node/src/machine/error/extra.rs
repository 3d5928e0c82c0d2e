//! Errors for which the released enums have no variant. They travel inside [`crate::machine::Error::Io`].

use std::io;

use mirror::Address;
use protocol::plain::escape_line;

/// An error that [`crate::machine::Error`] cannot list, because programs match its variants.
#[derive(Debug, thiserror::Error)]
pub enum ExtraError {
    #[error("there is no package `{}`", escape_line(.name))]
    NoPackage { name: String, instead: Instead },
    #[error("`{}` is a pointer of Git LFS, so the result would lack that file's content", escape_line(&.0.to_string_lossy()))]
    SharesPointer(std::path::PathBuf),
    #[error("the name, version and description of `{}` exceed the limit of 1 MiB", escape_line(.0))]
    LargeOffer(String),
    #[error("the group already has a member `{name}`, with another key")]
    MemberExists { name: protocol::name::Name, key: protocol::key::AttesterKey },
    #[error("this command changes a project, and the current directory has none")]
    NoProject,
    #[error("the build has no step `{}`", escape_line(.name))]
    NoStep { name: String, phases: Vec<String>, count: usize },
    #[error("`{0}` is a download, which has no steps")]
    NoSteps(String),
    #[error(
        "nothing was built, because the mirror {0} may have the result, and cannot be read now"
    )]
    Unreached(Address),
    #[error("nothing was built, because the group's nodes may have the result, and none answers")]
    NodesUnreached,
    /// An option cannot mean what it seems to.
    #[error("{}", escape_line(.0))]
    Doubtful(String),
    #[error("the link leads only to this machine's node, which has not received the group yet")]
    LinkToOwnNode,
    #[error("no node in the link has supplied the group's document")]
    LinkUnanswered,
    #[error("no node in the link can be reached; the addresses are {}", escape_line(&.0.join(", ")))]
    LinkUnreachable(Vec<String>),
    #[error(
        "the group's admins have changed who decides, and the rule that you agreed to can no longer be met"
    )]
    RuleNotAgreed,
    #[error(
        "this store's builds are signed by the member `{0}`, and one execution must not vote twice"
    )]
    SecondSigner(protocol::name::Name),
    #[error(
        "the key is an admin of your group, and cannot pass that role on without the other admins"
    )]
    RotatesAdmin(protocol::key::AttesterKey),
    #[error(
        "a rotation needs a new version of the group, and you have already signed a draft of that version"
    )]
    RotatesBesideDraft,
    #[error("the members have failed to build `{}`, and its earlier version may lack a fix", escape_line(.0))]
    BehindWithoutConsent(String),
    #[error("cannot read the catalogue of the group's package set")]
    NoCatalogue(#[source] trust::results::table::Unavailable),
    #[error("the draft's catalogue differs from its package set about `{}`", escape_line(.0))]
    FalseCatalogue(String),
    #[error("cannot compare the draft's catalogue with its package set: {0}")]
    UncheckedCatalogue(Box<crate::machine::Error>),
    #[error(
        "the draft would take users back to an earlier package set, because a later one has come due since"
    )]
    OutdatedDraft,
    #[error("the group has no earlier package set that could replace the withdrawn one")]
    NoReplacement,
    #[error("`{}` may have a fix in the group's new package set, which too few members have acknowledged", escape_line(.0))]
    SetUnacknowledged(String),
    #[error("the name `{0}` is reserved for statements about groups")]
    ReservedName(protocol::name::Name),
    #[error(
        "the group's admins have given the name `{0}` to another key, and that change is not agreed"
    )]
    RenamedMember(protocol::name::Name),
    #[error("the group would have neither a mirror nor a node")]
    NoSource,
    #[error("this machine's node accepts no connections, because `network.listen` is empty")]
    NotListening,
    #[error(
        "the mirror {0} would publish the private group, because this store has no login for it"
    )]
    OpenMirror(String),
    #[error("the address of a group's mirror cannot contain `{1}`, as {0} does")]
    MirrorCharacter(String, char),
    #[error("nothing was pushed, because the group is private, and the destination may be public")]
    PushMayLeak,
    #[error("nothing was pushed, because {}", match .0 {
        Some(mirror) => format!("the mirror {mirror} has not demanded a login, and could publish the sources"),
        None => "private sources need a group whose mirrors demand a login".into(),
    })]
    SourcesMayLeak(Option<String>),
    #[error(
        "the votes are pushed, but not the release: this key has already published other content as `{name}` {version}"
    )]
    ReleaseTaken { name: protocol::name::Name, version: protocol::name::Name },
    #[error("the project is in no Git repository with the commit `{}`", escape_line(.0))]
    NoCommit(String),
    #[error("it is compressed or packed in a way that Assize cannot read")]
    NotUnpacked,
    #[error("it is only a placeholder of Git LFS")]
    LfsPointer,
    #[error("its files are as built, but some are missing, and Assize cannot tell whether npm's pattern `{}` leaves them out", escape_line(.0))]
    NpmPattern(String),
    #[error("`{}` is a signed release, and such a release cannot be pinned", escape_line(.0))]
    PinnedRelease(String),
    #[error("the commit lacks `{}`", escape_line(&.0.to_string_lossy()))]
    NotCommitted(std::path::PathBuf),
    #[error("the running node could make the private group's archives public")]
    LeavesWhileServing,
    #[error("no known build has produced these bytes: {}", escape_line(.0))]
    NoProducer(String),
    #[error(transparent)]
    PartialHash(protocol::id::IdError),
    #[error("you did not agree; nothing was built")]
    Declined,
    #[error("the project does not pin `{}`", escape_line(.0))]
    NotPinned(String),
    #[error("`{}` is not available in version {}", escape_line(.name), escape_line(.version))]
    NoVersion { name: String, version: String, known: KnownVersions },
    #[error("the project pins `{}` as {pinned}, but its package set gives {found}", escape_line(.name))]
    OtherTool { name: String, pinned: String, found: String },
    #[error("the project's tools come from a group that this store has not joined")]
    OtherGroup,
    #[error("a store builds, votes and serves only for its first group")]
    FurtherGroupShares,
    #[error("`{}` comes from a group that you have left", escape_line(.0))]
    LeftGroup(String),
    #[error("you have joined no group `{}`", escape_line(.0))]
    UnknownGroup(String),
    #[error("two of your groups are called `{}`", escape_line(.0))]
    AmbiguousGroup(String),
    #[error("these packages come from different groups")]
    MixedGroups,
    #[error(
        "this group claims to be the one that `{0}` comes from, but none of that group's admins has signed it"
    )]
    Impostor(protocol::name::Name),
    #[error("the contents of `{}` are unknown: its installation has not saved them, and its package has changed since; run `assize upgrade`", escape_line(.0))]
    NoBill(String),
    #[error("there is nothing to check, because no program is installed or pinned")]
    NothingInstalled,
    #[error("the project's pinned tools are unknown until you run `assize use`")]
    InactiveTools,
    #[error(transparent)]
    Crate(Box<super::crates::CrateError>),
    #[error(transparent)]
    Export(super::exports::ExportError),
    #[error(transparent)]
    Advisories(#[from] bom::osv::DataError),
}

/// The nearest thing to a package that does not exist.
#[derive(Debug)]
pub enum Instead {
    /// A question about similar names.
    Spelling(Option<String>),
    Version {
        name: String,
        version: String,
    },
    /// The group's next set has the package, and applies from this time on.
    Later(u64),
    /// The group's current set has the package, unlike the pinned one.
    Newer,
    /// Only the built-in set has the package, and the set of this group replaces it.
    Builtin(protocol::name::Name),
    /// A directory of that name has a build file.
    Project,
}

/// The versions that the sets of a group, or the built-in sets, have of a package.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct KnownVersions {
    /// The versions that can be pinned, from the newest set to the oldest.
    pub versions: Vec<String>,
    /// The version that only a waiting set has, and the time from which that set applies.
    pub waiting: Option<(String, u64)>,
    /// `true` if some sets could not be read.
    pub is_partial: bool,
}

impl ExtraError {
    pub fn inside(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }

    pub(crate) fn is_missing(&self) -> bool {
        match self {
            Self::Crate(error) => error.is_missing(),
            _ => matches!(self, Self::NoPackage { .. } | Self::NoProject),
        }
    }
}
