//! The facts that a machine tells its user beside [`super::Event`], which cannot grow. The crate
//! `report` has their texts.

use std::{
    io,
    path::{Path, PathBuf},
};

use fetch::FetchError;
use protocol::{
    id::{ActionId, NarHash},
    key::AttesterKey,
    name::Name,
};
use trust::{group::Document, verdict::Verdict};

use super::Error;
use crate::{
    crates::CrateName, install_records::Fault, lag::Lag, realise::RealiseError,
    set_updates::SetUpdate, setup::Setup,
};

/// Something that the user should know, and that does not make an operation fail. All texts may
/// come from other people.
pub enum Notice<'n> {
    /// A value in a file or a signed document cannot mean what it seems to.
    Doubt(&'n str),

    // Projects.
    /// A warning of the build file.
    FromBuildFile(&'n str),
    /// The build file in a directory above the current one has the attribute.
    UsingProjectAbove {
        attribute: &'n str,
        file: &'n Path,
    },
    /// Like [`Notice::UsingProjectAbove`], but the package set has the attribute too.
    ShadowsSet {
        attribute: &'n str,
        file: &'n Path,
    },
    /// A build file is not used, because it is in the home directory, or outside the checkout.
    DistantProject(&'n Path),
    BrokenProjectAbove {
        file: &'n Path,
        cause: &'n Error,
    },
    /// The project pins the package already, under this name.
    PinnedAs(&'n str),
    /// The project declares access for a command that it does not pin.
    AccessWithoutTool(&'n Name),
    FetchingCommit {
        repository: &'n str,
        revision: &'n str,
    },
    /// Cargo would use this variable, but a build does not.
    IgnoredCargoVariable(&'n str),
    /// Cargo would use this file, but the source lacks it.
    IgnoredCargoFile {
        file: &'n Path,
        reason: Omission,
    },
    /// `newer` is the registry's newest version, if that needs a later compiler than `rust`.
    ChoseCrate {
        name: &'n CrateName,
        version: &'n str,
        newer: Option<&'n str>,
        rust: &'n str,
    },
    CrateWithoutVotes {
        name: &'n CrateName,
        has_group: bool,
    },
    /// The group's set lists crates for the first time.
    CratesNeedNewMembers,
    LockedCrates,
    CratesNotLocked(&'n Error),
    /// An update does not consult Debian's security archive, because it has no mirror.
    NoSecurityArchive,

    // Builds and votes.
    /// A fetch has new locations, none of which has confirmed its old hash.
    UnconfirmedFetch {
        action: &'n ActionId,
        name: &'n Name,
        cause: &'n FetchError,
    },
    /// A build needs a compiler that only `assize bootstrap ARGUMENT` can make.
    MissingCompiler {
        argument: &'n str,
        needs: &'n str,
    },
    /// A build needs these tools, which are not in the store.
    MissingTools {
        names: Vec<&'n str>,
        cpu_seconds: u64,
    },
    Disputed {
        action: &'n ActionId,
        name: &'n Name,
        /// The package, if `name` is one of its earlier steps.
        package: Option<&'n Name>,
        verdict: &'n Verdict,
    },
    /// These voters have got other outputs than those that a command uses.
    Dissent {
        action: &'n ActionId,
        name: &'n Name,
        package: Option<&'n Name>,
        voters: &'n [&'n str],
    },
    DissentUnknown(&'n Error),
    /// A step is accepted only with the votes of builders that this machine has caught cheating.
    CheatInQuorum {
        name: &'n Name,
        voters: &'n [&'n Name],
    },
    /// The bytes of an installed or pinned program are not accepted.
    FaultyProgram(&'n Fault),
    /// The group's packages are being evaluated, to find the one that has an action.
    SearchingSet,
    SearchUnfinished,
    /// A set of the group is not available, so its actions have no names.
    SetWithoutNames(&'n Error),

    /// The store has adopted a new version of its group, with these updates of its packages.
    GroupNews {
        old: &'n Document,
        new: &'n Document,
        updates: &'n [SetUpdate],
    },
    /// This machine has no network. The group has answered for the last time at `answered_at`.
    Offline {
        answered_at: Option<u64>,
    },

    // Programs.
    /// Several new commands have the names of other programs on the `PATH`.
    HidesCommands {
        names: &'n [&'n Name],
        is_effective: bool,
    },
    /// A new command has the name of another program on the `PATH`.
    HidesCommand(HiddenCommand<'n>),
    SecurityGap {
        program: &'n Name,
        gap: &'n str,
    },
    /// The project's package is described instead of the installed program with its name.
    ShadowsInstalled(&'n str),
    /// The command stays as it is, because the user has left its group.
    LeftGroup(&'n Name),
    /// The further group with this label could not be asked.
    FurtherGroupFailed {
        label: &'n str,
        cause: &'n Error,
    },
    UnreadablePins(&'n io::Error),
    /// The project pins a tool, but the user has not approved the pins.
    InactivePin {
        tool: &'n str,
        file: &'n Path,
    },
    /// The current set lacks a tool that the project pins.
    DroppedTool(&'n str),
    /// The components of packages are about to be sent to this address.
    AskingForAdvisories(&'n str),
    /// An accepted advisory or component is not in the result.
    UnusedAcceptance(&'n str),
    ExpiredAcceptance {
        id: &'n str,
        until: trust::date::Day,
    },
    /// Records in a copy of OSV's data name no package.
    UnmatchableRecords {
        first: &'n Path,
        count: usize,
    },
    UpgradeNotChecked {
        program: &'n str,
        cause: &'n Error,
    },

    // Verification.
    /// A commit keeps this file in Git LFS, whose content is not downloaded.
    LfsPointer(&'n std::path::Path),
    /// The sources that become public differ from their commit.
    SharingUnlikeCommit(&'n [local::ignored::differences::Difference]),
    /// This version's packages replace a built-in set that it does not know.
    UnknownBuiltinSet(&'n Name),
    /// A foreign source pins a set that is not part of Assize.
    ForeignSet(&'n Name),
    /// The source has no build file, so this one is used.
    DerivedBuildFile(&'n Setup),
    /// The subject looks like an archive, but is compared only as a file.
    NotUnpacked(&'n io::Error),
    SourceContainsText,
    SourceContainsFile,

    // Groups.
    WaitingForMirror(&'n mirror::Address),
    NoNodeAnswers,
    /// A listing uses what the store knows, because no source has answered in time.
    OldKnowledge {
        /// The last time at which one has, if that is known.
        answered_at: Option<u64>,
    },
    FalseIndex {
        key: &'n AttesterKey,
        name: Option<&'n Name>,
    },
    FalseEntry(&'n FalseEntry),
    /// The group has a new package set, which may still be waiting.
    SetUpdate(&'n SetUpdate),
    /// The user keeps an earlier set, because too few members have acknowledged the due one.
    HeldSet(&'n sync::HeldSet),
    SetAlert(&'n SetAlert),
    /// A package comes from an earlier set.
    Behind(&'n Lag),
    /// The described version is not accepted, and an installation would offer an earlier one.
    EarlierByConsent(&'n Lag),
    /// The members have yet to build a package whose version has not changed.
    AwaitsResults(&'n str),
    /// No node of the group has fetched the pages of this member's report.
    ReportUndelivered,
    /// A draft has a delay, but no new package set.
    UselessDelay,
    /// A draft makes a private group public through this mirror.
    OpenMirror(&'n str),
    /// The group has become private, so the remembered mirror is forgotten.
    PushesStopped,
    /// A member stops building, because the push needs the rest of the disk.
    DiskNeededForPush,
}

/// The reason why a file is not in a project's source.
#[derive(Debug, Clone, Copy)]
pub enum Omission {
    OutsideProject,
    Symlink,
    IgnoredByGit,
}

/// A program that a new command can hide.
pub struct HiddenCommand<'h> {
    pub name: &'h Name,
    pub other: &'h Path,
    pub attribute: &'h str,
    pub description: Option<&'h str>,
    /// `false` while the installed commands are not on the `PATH`.
    pub is_effective: bool,
}

/// The reason why a program must be built.
pub enum BuildReason {
    NoGroup,
    Unaccepted { step: Name, verdict: Verdict },
    Undelivered(RealiseError),
}

/// A script that makes a compiler on this machine.
pub struct Recipe {
    pub name: &'static str,
    /// The argument by which `assize bootstrap` finds the recipe.
    pub argument: String,
    pub needs: &'static str,
    pub script: PathBuf,
    /// The directory for its files. An interrupted run continues there.
    pub work: PathBuf,
    pub paths: super::Paths,
}

/// An entry that its signer's votes, or the set, do not bear out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FalseEntry {
    pub key: AttesterKey,
    pub member: Name,
    pub package: String,
}

/// A fault that keeps a member from reviewing a set.
pub struct SetAlert {
    pub set: NarHash,
    pub fault: SetFault,
}

pub enum SetFault {
    /// The set or its catalogue cannot be downloaded or evaluated.
    Unavailable(Error),
    /// The catalogue differs from the set about this name.
    Catalogue(String),
    /// The set was already due when the member learned of it.
    Unreviewed,
}
