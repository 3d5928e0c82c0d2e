//! Deliberate bugs, to test whether the scenarios detect them.
//!
//! No variant changes the code of `trust`. Instead, each variant changes the simulated node around
//! [`replication::Replicator`], so that the node behaves as if `trust`, the store or the driver had
//! the bug.

/// A deliberate bug that is injected into every honest node in a world.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Variant {
    /// The compiled policy requires one voter fewer than it should.
    ThresholdOffByOne,
    /// The node ignores proofs of equivocation in its verdicts.
    EquivocatorCounts,
    /// The node ignores revocations in its verdicts.
    RevokedCounts,
    /// The node does not follow the successors of a key.
    FollowsNobodyNew,
    /// The driver drops a request if it has already sent the same request to the same peer.
    NeverAsksAgain,
    /// The node relays all gossip, including messages that it must ignore or reject.
    RelaysEverything,
    /// The node publishes its own statements before they are on disk.
    SpeaksBeforeDisk,
    /// The node does not verify signatures.
    BelievesForgeries,
}

impl Variant {
    pub const ALL: [Self; 8] = [
        Self::ThresholdOffByOne,
        Self::EquivocatorCounts,
        Self::RevokedCounts,
        Self::FollowsNobodyNew,
        Self::NeverAsksAgain,
        Self::RelaysEverything,
        Self::SpeaksBeforeDisk,
        Self::BelievesForgeries,
    ];

    /// Returns the variant's command-line name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ThresholdOffByOne => "threshold-off-by-one",
            Self::EquivocatorCounts => "equivocator-counts",
            Self::RevokedCounts => "revoked-counts",
            Self::FollowsNobodyNew => "follows-nobody-new",
            Self::NeverAsksAgain => "never-asks-again",
            Self::RelaysEverything => "relays-everything",
            Self::SpeaksBeforeDisk => "speaks-before-disk",
            Self::BelievesForgeries => "believes-forgeries",
        }
    }

    /// Returns the variant with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|variant| variant.name() == name)
    }
}
