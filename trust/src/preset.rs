//! The built-in policies (SPEC §14.3), with their default settings for dissent and execution
//! proofs.

use std::fmt;

use serde::Serialize;

/// A built-in policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Preset {
    /// Accepts only what this machine has built.
    LocalOnly,
    /// Accepts what this machine or any attester in the group `mine` has built.
    Solo,
    /// Accepts what any single voter has built.
    One,
    /// Requires more than half of all voters to agree, with a minimum of two.
    Majority,
    /// Requires two thirds of all voters to agree, with a minimum of two.
    TwoThirds,
    /// Like [`Preset::TwoThirds`], but also requires three operators, two architectures and two
    /// engines.
    Strict,
}

impl Preset {
    /// All presets. The first one trusts no other attester, and the rest are in ascending order of
    /// strictness.
    pub const ALL: [Self; 6] =
        [Self::LocalOnly, Self::Solo, Self::One, Self::Majority, Self::TwoThirds, Self::Strict];

    /// Returns the name of the preset, as used in policies.
    pub const fn name(self) -> &'static str {
        match self {
            Self::LocalOnly => "local-only",
            Self::Solo => "solo",
            Self::One => "one",
            Self::Majority => "majority",
            Self::TwoThirds => "two-thirds",
            Self::Strict => "strict",
        }
    }

    /// Returns the preset with the given name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|preset| preset.name() == name)
    }

    /// Returns the default effect of dissent, which a policy can change.
    pub(crate) const fn dissent(self) -> Dissent {
        match self {
            Self::LocalOnly | Self::Solo | Self::Majority => Dissent::Alarm,
            // These presets hold back the outputs because the dissenting voter may be right.
            Self::One | Self::TwoThirds | Self::Strict => Dissent::Hold,
        }
    }

    /// Returns the default requirement for execution proofs, which a policy can change.
    pub(crate) const fn execution_proof(self) -> ProofRule {
        match self {
            Self::LocalOnly | Self::Solo | Self::One | Self::Majority | Self::TwoThirds => {
                ProofRule::Any
            }
            Self::Strict => ProofRule::Present,
        }
    }
}

impl fmt::Display for Preset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The effect of dissent, which is a vote for outputs other than those that would be accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Dissent {
    /// No outputs are accepted until the dispute is settled.
    Hold,
    /// The outputs are accepted, but an alarm is raised.
    Alarm,
    /// The outputs are accepted, and no alarm is raised.
    Ignore,
}

/// The requirement for a vote's execution proof. A vote whose proof is known to be wrong never
/// counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ProofRule {
    /// No proof is required.
    Any,
    /// A proof is required.
    Present,
    /// A proof is required, and the voter must be known. This means that this machine has verified
    /// another proof by the voter, and has found none of the voter's proofs to be wrong.
    Known,
    /// A proof is required, and this machine must have verified it.
    Verified,
}
