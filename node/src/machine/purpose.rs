//! The reason for a call, and the origin of the code that it evaluates.

use protocol::name::Name;

/// The reason for a call. It decides what the call may build, and what it waits for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Purpose {
    /// Describes packages. Builds nothing, and does not wait for a mirror if votes are missing.
    Describe,
    /// Judges and downloads outputs. An evaluation fails if it reads one that is not known yet.
    Judge,
    /// Evaluates projects, and builds the outputs that the evaluations read.
    #[default]
    Evaluate,
    /// Evaluates and then builds, so a missing compiler can end the evaluation early.
    Build,
    /// Builds for a member whose key is not in the store. The push signs the results.
    BuildForKeyFile,
}

impl Purpose {
    pub(crate) fn may_build(self) -> bool {
        !matches!(self, Self::Describe | Self::Judge)
    }
}

/// The author of the code that a call evaluates.
#[derive(Debug, Clone, Default)]
pub(crate) enum Authorship {
    /// The user, or a package set.
    #[default]
    Own,
    /// A publisher, whose name qualifies those of the derivations.
    Foreign(Name),
    /// A publisher that may also name the repositories which only this user can read.
    Confidant(Name),
}

impl Authorship {
    pub(crate) fn is_own(&self) -> bool {
        matches!(self, Self::Own)
    }

    pub(crate) fn publisher(&self) -> Option<&Name> {
        match self {
            Self::Own => None,
            Self::Foreign(publisher) | Self::Confidant(publisher) => Some(publisher),
        }
    }
}

/// The sets from which a package of the group may come (SPEC §24.7).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SetChoice {
    #[default]
    Current,
    /// The last set in which the package is accepted. The user is asked if that may lack a fix.
    Installing,
    /// The set that an installation with `--yes` would take.
    Describing,
}
