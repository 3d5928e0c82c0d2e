//! Figures, which plot the measurements of many simulated worlds.
//!
//! * `judged.rs`: verdicts when attesters lie or share a bug. No network is simulated for these
//!   figures, because the network does not affect the verdict of a node that has all statements.
//! * `measured.rs`: latency and traffic in fully simulated worlds.
//!
//! Figures are reproducible byte for byte. The tests draw small versions. The complete
//! figures are in `docs/figures/`.

mod judged;
mod measured;

use crate::{plot::Plot, world::Failure};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Figure {
    /// The verdicts for different proportions of liars, under several policies.
    Liars,
    /// The benefit of using different engines when one of them produces wrong results.
    Diversity,
    /// The time until acceptance, by number of nodes, by proportion of lost messages, and by
    /// proportion of nodes that join or leave.
    Acceptance,
    /// The time from the end of a partition until acceptance.
    Healing,
    /// The number of bytes and messages that a node receives, by number of nodes and by number of
    /// attestations.
    Traffic,
    /// The number of bytes and messages per attestation, for up to a million attestations.
    Attestations,
    /// The time it takes to detect copied attestations.
    Copycats,
    /// Another name of [`Figure::Copycats`]. Commitments were a remedy that the protocol does not use.
    Commitments,
}

/// The size of a figure, which determines how long it takes to draw.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    /// A version that takes only about a second to draw.
    Small,
    /// The complete figure.
    Whole,
}

impl Figure {
    pub const ALL: [Self; 8] = [
        Self::Liars,
        Self::Diversity,
        Self::Acceptance,
        Self::Healing,
        Self::Traffic,
        Self::Attestations,
        Self::Copycats,
        Self::Commitments,
    ];

    /// Returns the figure's command-line name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Liars => "liars",
            Self::Diversity => "diversity",
            Self::Acceptance => "acceptance",
            Self::Healing => "healing",
            Self::Traffic => "traffic",
            Self::Attestations => "attestations",
            Self::Copycats => "copycats",
            Self::Commitments => "commitments",
        }
    }

    /// Returns the figure with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|figure| figure.name() == name)
    }

    /// Runs the simulations and draws the figure.
    pub fn draw(self, extent: Extent) -> Result<Plot, Failure> {
        match self {
            Self::Liars => Ok(judged::liars(extent)),
            Self::Diversity => Ok(judged::diversity(extent)),
            Self::Acceptance => measured::acceptance(extent),
            Self::Healing => measured::healing(extent),
            Self::Traffic => measured::traffic(extent),
            Self::Attestations => measured::attestations(extent),
            Self::Copycats | Self::Commitments => measured::copycats(extent),
        }
    }
}

impl Extent {
    /// Returns `small` or `whole`, depending on the size.
    fn select<T>(self, small: T, whole: T) -> T {
        match self {
            Self::Small => small,
            Self::Whole => whole,
        }
    }
}
